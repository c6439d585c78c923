//! `--backup`, `--output`, `--dry-run`: what is kept, what is left alone, what is only told.

use std::fs;
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::Path;

use crate::common::case::{Case, assert_failed};
use crate::common::{Oracle, Tree};

fn dump(file: &Path) -> Tree {
    Oracle::shared().assert_sound(file);
    Oracle::shared().dump(file).expect("bbolt reads it")
}

pub fn value(file: &Path, key: &str) -> Option<String> {
    let tree = dump(file);
    let value = tree.value(&[b"b".to_vec()], key.as_bytes())?;
    Some(String::from_utf8_lossy(value).into_owned())
}

// Proves T13.
#[test]
fn a_backup_is_from_before_the_first_commit() {
    let case = Case::rich();
    let before = fs::read(case.db()).unwrap();
    for (number, options) in ["--backup", "-o backup="].into_iter().enumerate() {
        let bak = case.join(&format!("bak{number}"));
        let space = if options.ends_with('=') { "" } else { " " };
        let option = format!("{options}{space}bak{number}");
        case.sh(&format!(
            "chmod 640 db; boltfs {option} db mnt; echo one > mnt/b/new"
        ))
        .expect_success();
        assert!(!bak.exists(), "nothing is committed yet");
        let now = fs::read(case.db()).unwrap();
        case.sh("echo commit > mnt/.boltfs/control")
            .expect_success();
        assert!(fs::read(&bak).unwrap() == now);
        case.sh("echo two > mnt/b/new").expect_success();
        let output = case.boltfs(&["umount", "mnt"]).expect_success();
        // It is told once, with the commit before which it was made.
        assert!(!output.stderr.contains("is kept in"), "{output}");
        assert!(
            fs::read(&bak).unwrap() == now,
            "only the first commit makes one"
        );
        let metadata = fs::metadata(&bak).unwrap();
        let db = fs::metadata(case.db()).unwrap();
        assert_eq!(metadata.mode() & 0o7777, 0o640);
        assert_eq!((metadata.uid(), metadata.gid()), (db.uid(), db.gid()));
        assert_eq!(case.value("b", "new").as_deref(), Some("two\n"));
        case.sh("boltfs db mnt; rm mnt/b/new; boltfs umount mnt")
            .expect_success();
    }
    assert!(fs::read(case.join("bak0")).unwrap() == before);
    // What it says of itself, and no backup where nothing is committed.
    let quiet = case.sh(
        "boltfs --backup none db mnt; grep -c '\"backup\": \".*/none\"' mnt/.boltfs/info; \
         boltfs umount mnt
         boltfs --backup none db mnt; echo x > mnt/b/y; boltfs umount --discard mnt; \
         boltfs -o ro,backup=none db mnt; boltfs umount mnt",
    );
    assert_eq!(quiet.expect_success().text(), "1\n");
    assert!(!case.join("none").exists());
    // With a command.
    case.sh(
        "boltfs --backup cmd db -- sh -c 'echo z > $BOLTFS_MOUNT/b/z'; \
         boltfs --backup failed db -- false || true",
    )
    .expect_success();
    assert!(case.join("cmd").exists() && !case.join("failed").exists());
}

// Proves T13.
#[test]
fn an_existing_file_is_never_replaced() {
    let case = Case::rich();
    case.sh("echo mine > there; ln -s nowhere link; mkdir dir ro; ln -s dir linked")
        .expect_success();
    let before = fs::read(case.db()).unwrap();
    for option in ["--backup", "--output"] {
        for file in [
            "there",
            "link",
            "dir",
            "db",
            "./mnt/../db",
            "db.boltfs-journal",
        ] {
            assert_failed(&case.boltfs(&[option, file, "db", "mnt"]), 1, "exists");
            assert!(case.mount_entry().is_none() && !case.is_locked());
        }
        for other in ["--read-only", "--create"] {
            let output = case.boltfs(&[option, "new", other, "db", "mnt"]);
            assert_eq!(output.code(), Some(2), "{output}");
        }
        // One that appears while it is mounted.
        let output = case.sh(&format!(
            "boltfs {option} new db mnt; echo x > mnt/b/text; ln -s there new
             not sh -c 'echo commit > mnt/.boltfs/control'; cat mnt/.boltfs/control; \
             cat mnt/.boltfs/pending; rm new
             boltfs umount mnt; [ -f new ]; rm new"
        ));
        let output = output.expect_success();
        let text = output.text();
        assert!(text.starts_with("NOT COMMITTED: "), "{output}");
        assert!(text.contains("still pending, and kept in "), "{output}");
        assert!(text.contains("\nchanged\tb/text\t9\t1\t"), "{output}");
        if option == "--output" {
            assert!(
                fs::read(case.db()).unwrap() != before,
                "the backup's commit was made"
            );
        } else {
            case.sh("boltfs db mnt; printf 'some text' > mnt/b/text; boltfs umount mnt")
                .expect_success();
        }
    }
    assert_eq!(fs::read_to_string(case.join("there")).unwrap(), "mine\n");
    assert!(!case.join("nowhere").exists());
}

// Proves T14.
#[test]
fn output_leaves_the_database_byte_for_byte() {
    let case = Case::rich();
    let (before, time) = (
        fs::read(case.db()).unwrap(),
        fs::metadata(case.db()).unwrap().modified().unwrap(),
    );
    let out = case.join("out");
    case.sh(
        "chmod 440 db; boltfs --output out db mnt; rm mnt/b/text; echo 1 > mnt/b/new; \
         mv mnt/c/deep mnt/moved",
    )
    .expect_success();
    assert!(!out.exists());
    assert!(case.join("out.boltfs-journal").exists() && !case.join("db.boltfs-journal").exists());
    // Others may look at the database meanwhile.
    case.sh("mkdir two; boltfs -r db two; cat two/b/text; boltfs umount two")
        .expect_success();
    case.sh("echo commit > mnt/.boltfs/control; grep -q '/out, a copy of ' mnt/.boltfs/control")
        .expect_success();
    // Locked like a database in use, and whole.
    assert!(fs::File::open(&out).unwrap().try_lock_shared().is_err());
    case.sh("echo 2 > mnt/b/new; rmdir mnt/d").expect_success();
    case.boltfs(&["umount", "mnt"]).expect_success();
    assert!(fs::read(case.db()).unwrap() == before);
    assert_eq!(fs::metadata(case.db()).unwrap().modified().unwrap(), time);
    assert_eq!(
        fs::metadata(&out).unwrap().permissions().mode() & 0o7777,
        0o440
    );
    assert_eq!(value(&out, "text"), None);
    assert_eq!(value(&out, "new").as_deref(), Some("2\n"));
    assert!(dump(&out).bucket(&[b"d".to_vec()]).is_none());
    let names = case.sh("ls -A").text();
    assert_eq!(names, "db\nmnt\nout\ntwo\n", "something is left");

    // Discarded: no copy.
    case.sh(
        "boltfs --output none db mnt; rm mnt/b/text; boltfs umount --discard mnt
         boltfs --output none db -- sh -c 'rm $BOLTFS_MOUNT/b/text; exit 3' || [ $? = 3 ]",
    )
    .expect_success();
    assert!(!case.join("none").exists());
    case.sh("boltfs --output cmd db -- sh -c 'rm $BOLTFS_MOUNT/b/text'")
        .expect_success();
    assert_eq!(value(&case.join("cmd"), "text"), None);
    assert!(fs::read(case.db()).unwrap() == before);
}

/// A script relies on the file, whether there was something to change or not.
// Proves T14.
#[test]
fn an_output_is_made_without_changes() {
    let case = Case::rich();
    let output = case.sh("boltfs --output one db -- true; cmp one db
         boltfs --output two db mnt; boltfs umount mnt; cmp two db; [ -w two ]
         boltfs --output three db mnt; fusermount3 -u mnt; until cmp three db; do sleep 0.05; done
         not boltfs --output none db -- false; not [ -e none ]
         boltfs --dry-run db -- true; ls -A");
    let output = output.expect_success();
    assert_eq!(output.text(), "db\nmnt\none\nthree\ntwo\n", "{output}");
    // Of an older state, it is that state.
    case.sh("boltfs db mnt; rm mnt/b/text; boltfs umount mnt")
        .expect_success();
    let meta = [0, 1].map(|meta| {
        let out = format!("old{meta}");
        case.sh(&format!("boltfs --meta {meta} --output {out} db -- true"))
            .expect_success();
        value(&case.join(&out), "text")
    });
    assert!(
        meta.contains(&None) && meta.contains(&Some("some text".to_owned())),
        "{meta:?}"
    );
}

// Proves T14.
#[test]
fn backup_and_output_work_together() {
    let case = Case::rich();
    let before = fs::read(case.db()).unwrap();
    case.sh("boltfs --backup bak --output out db -- sh -c 'rm $BOLTFS_MOUNT/b/text'")
        .expect_success();
    assert!(
        fs::read(case.db()).unwrap() == before && fs::read(case.join("bak")).unwrap() == before
    );
    assert_eq!(value(&case.join("out"), "text"), None);
    case.sh(
        "rm out bak; boltfs -o backup=bak --output out db -- sh -c 'rm $BOLTFS_MOUNT/b/text'; \
         [ -s bak -a -s out ]",
    )
    .expect_success();
}

// Proves T15.
#[test]
fn a_dry_run_writes_nothing() {
    let case = Case::rich();
    let before = fs::read(case.db()).unwrap();
    case.sh(
        "chmod 440 db; boltfs --dry-run db mnt; rm mnt/b/text; echo x > mnt/b/4913; mkdir mnt/new",
    )
    .expect_success();
    assert!(!case.join("db.boltfs-journal").exists());
    let counts = "1 key added, 1 deleted; 1 bucket added";
    let told = format!(
        "dry run: would commit transaction 3 to {}: \
         {counts}\nboltfs: warning: b/4913: looks like an editor's leftover; delete it if you did \
         not mean it\n",
        case.db().display()
    );
    let control = case.sh(
        "echo commit > mnt/.boltfs/control; cat mnt/.boltfs/control; wc -l < mnt/.boltfs/pending",
    );
    assert_eq!(control.expect_success().text(), format!("{told}3\n"));
    let output = case.boltfs(&["umount", "mnt"]).expect_success();
    assert_eq!(output.stderr, format!("boltfs: {told}"));
    // A command line is tried by adding --dry-run to it.
    case.sh(
        "boltfs --dry-run --output out --backup bak db -- sh -c 'rm $BOLTFS_MOUNT/b/text'
         boltfs --dry-run db -- sh -c 'rm -r $BOLTFS_MOUNT/b; exit 4' || [ $? = 4 ]
         boltfs --dry-run -o backup=bak db -- true; not ls out bak 2> /dev/null",
    )
    .expect_success();
    assert!(fs::read(case.db()).unwrap() == before);
    // A commit of the same is told with the same numbers.
    let output = case.sh(
        "chmod 640 db; boltfs db -- sh -c 'rm $BOLTFS_MOUNT/b/text; \
         echo x > $BOLTFS_MOUNT/b/4913; mkdir $BOLTFS_MOUNT/new'",
    );
    assert!(output.expect_success().stderr.contains(&format!(
        "committed transaction 3 to {}: {counts}\n",
        case.db().display()
    )));
}

/// As root, on a disk of its own: every step that a full disk can stop leaves the edits and the
/// database.
// Proves T10, T13.
#[test]
fn a_full_disk_leaves_the_edits_safe_as_root() {
    for (option, said) in [
        ("--backup /full/bak", "the backup"),
        ("--output /full/out", "cannot create a new file for"),
    ] {
        let case = Case::rich();
        let option = option.replace("/full", &case.join("full").display().to_string());
        case.sh(&format!(
            "mkdir full; $as_root mount -t tmpfs -o size=1m,mode=777 tmpfs full; boltfs {option} \
             db mnt; echo new > mnt/b/text
             head -c 2M /dev/zero > full/filler || true"
        ))
        .expect_success();
        let before = fs::read(case.db()).unwrap();
        let output = case.sh(
            "not sh -c 'echo commit > mnt/.boltfs/control'; cat mnt/.boltfs/control; \
             cat mnt/.boltfs/pending",
        );
        let text = output.expect_success().text();
        assert!(
            text.starts_with("NOT COMMITTED: ") && text.contains(said),
            "{text}"
        );
        assert!(text.contains("Make room on its disk."), "{text}");
        assert!(text.contains("Your edits are still pending"), "{text}");
        assert!(text.contains("changed\tb/text\t9\t3\t"), "{text}");
        assert!(fs::read(case.db()).unwrap() == before);
        // The edit arrives: in the database with --backup, in the copy with --output.
        let edited = if said == "the backup" {
            "db"
        } else {
            "full/out"
        };
        let output = case.sh(&format!(
            "rm full/filler; boltfs umount mnt; ls -A full | wc -l; boltfs cat {edited} b/text
             $as_root umount full"
        ));
        assert_eq!(output.expect_success().text(), "1\nnew");
    }
}

/// The database's own disk is full when it is committed, in mid-mount and at the end.
// Proves T17.
#[test]
fn a_commit_without_room_works_later_as_root() {
    let case = Case::rich();
    case.sh(
        "mkdir full; $as_root mount -t tmpfs -o size=2m,mode=777 tmpfs full; cp db full/db; \
         boltfs full/db mnt
         head -c 600K /dev/urandom > mnt/b/large; echo new > mnt/b/text; \
         head -c 3M /dev/zero > full/filler || true",
    )
    .expect_success();
    let db = case.join("full/db");
    let before = dump(&case.db());
    // Pages that nothing reaches may have been written to.
    let assert_as_it_was = || {
        case.sh("cp full/db now").expect_success();
        before.assert_same(&dump(&case.join("now")), "the database");
    };
    assert_as_it_was();
    let output = case.sh(
        "not sh -c 'echo commit > mnt/.boltfs/control'; cat mnt/.boltfs/control; \
         wc -l < mnt/.boltfs/pending",
    );
    let text = output.expect_success().text();
    assert!(text.starts_with("NOT COMMITTED: "), "{text}");
    assert!(
        text.contains(&format!(
            "{} is as it was. Make room on its disk.",
            db.display()
        )),
        "{text}"
    );
    let journal = format!("{}.boltfs-journal", db.display());
    let safe = format!(
        "Your edits are still pending, and kept in {journal}; \
         fix the cause, then commit again.\n2\n"
    );
    assert!(text.ends_with(&safe), "{text}");
    assert_as_it_was();
    let output = case.boltfs(&["umount", "mnt"]);
    assert_failed(&output, 1, "NOT COMMITTED: ");
    assert_failed(
        &output,
        1,
        &format!("Your edits are safe in {journal}: mount again with --recover."),
    );
    assert_as_it_was();
    let output = case.sh(
        "rm full/filler; boltfs --recover full/db mnt; boltfs umount mnt; \
         cp full/db db; ls -A full; $as_root umount full",
    );
    assert_eq!(output.expect_success().text(), "db\n");
    assert_eq!(case.value("b", "text").as_deref(), Some("new"));
    let large = case.content();
    assert_eq!(
        large.value(&[b"b".to_vec()], b"large").map(<[u8]>::len),
        Some(600 << 10)
    );
}
