//! The options `--backup`, `--output` and `--dry-run`.

use std::fs;
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::Path;

use crate::common::case::{Case, assert_failed};
use crate::common::environment::commit_unsafe_edits;
use crate::common::{Oracle, Tree};

fn dump(file: &Path) -> Tree {
    Oracle::shared().assert_sound(file);
    Oracle::shared().dump(file).unwrap()
}

pub fn value(file: &Path, key: &str) -> Option<String> {
    let tree = dump(file);
    let value = tree.value(&[b"b".to_vec()], key.as_bytes())?;
    Some(String::from_utf8_lossy(value).into_owned())
}

// Proves T13.
#[test]
fn a_backup_has_the_state_before_the_first_commit() {
    let case = Case::rich();
    let before = fs::read(case.db()).unwrap();
    for (number, options) in ["--backup ", "-o backup="].into_iter().enumerate() {
        let bak = case.join(&format!("bak{number}"));
        let option = format!("{options}bak{number}");
        case.sh_ok(&format!("chmod 640 db; boltfs {option} db mnt; echo one > mnt/b/new"));
        assert!(!bak.exists(), "nothing is committed yet");
        let before_commit = fs::read(case.db()).unwrap();
        case.sh_ok("echo commit > mnt/.boltfs/control");
        assert!(fs::read(&bak).unwrap() == before_commit);
        case.sh_ok("echo two > mnt/b/new");
        let output = case.boltfs(&["umount", "mnt"]).expect_success();
        // Only the commit that made the backup reports it.
        assert!(!output.stderr.contains("is kept in"), "{output}");
        assert!(fs::read(&bak).unwrap() == before_commit, "only the first commit makes one");
        let metadata = fs::metadata(&bak).unwrap();
        let db = fs::metadata(case.db()).unwrap();
        assert_eq!(metadata.mode() & 0o7777, 0o640);
        assert_eq!((metadata.uid(), metadata.gid()), (db.uid(), db.gid()));
        assert_eq!(case.value("b", "new").as_deref(), Some("two\n"));
        case.sh_ok("boltfs db mnt; rm mnt/b/new; boltfs umount mnt");
    }
    assert!(fs::read(case.join("bak0")).unwrap() == before);
}

// Proves T13.
#[test]
fn only_a_commit_makes_a_backup() {
    let case = Case::rich();
    // `info` names the backup before it exists.
    let quiet = case.sh(r#"
        boltfs --backup none db mnt
        grep -c '"backup": ".*/none"' mnt/.boltfs/info
        boltfs umount mnt
        boltfs --backup none db mnt
        echo x > mnt/b/y
        boltfs umount --discard mnt
        boltfs -o ro,backup=none db mnt
        boltfs umount mnt
    "#);
    assert_eq!(quiet.expect_success().text(), "1\n");
    assert!(!case.join("none").exists());
    // The mount of a command makes a backup too.
    case.sh_ok(
        "
        boltfs --backup cmd db -- sh -c 'echo z > $BOLTFS_MOUNT/b/z'
        boltfs --backup failed db -- false || true
    ",
    );
    assert!(case.join("cmd").exists() && !case.join("failed").exists());
}

// Proves T13.
#[test]
fn an_existing_file_is_never_replaced() {
    let case = Case::rich();
    case.sh_ok(
        "
        echo mine > there
        ln -s nowhere link
        mkdir dir ro
        ln -s dir linked
    ",
    );
    for option in ["--backup", "--output"] {
        for file in ["there", "link", "dir", "db", "./mnt/../db", "db.boltfs-journal"] {
            assert_failed(&case.boltfs(&[option, file, "db", "mnt"]), 1, "exists");
            assert!(case.mount_entry().is_none() && !case.is_locked());
        }
        for other in ["--read-only", "-oro", "--create"] {
            let output = case.boltfs(&[option, "new", other, "db", "mnt"]);
            assert_eq!(output.code(), Some(2), "{output}");
        }
        // The file appears while the database is mounted.
        let mounted = fs::read(case.db()).unwrap();
        let output = case.sh_ok(&format!(
            "boltfs {option} new db mnt
                 echo x > mnt/b/text
                 ln -s there new
                 not sh -c 'echo commit > mnt/.boltfs/control'
                 cat mnt/.boltfs/control
                 cat mnt/.boltfs/pending
                 rm new
                 boltfs umount mnt
                 [ -f new ]
                 rm new"
        ));
        let text = output.text();
        assert!(text.starts_with("NOT COMMITTED: "), "{output}");
        assert!(text.contains("still pending, and kept in "), "{output}");
        assert!(text.contains("\nchanged\tb/text\t9\t1\t"), "{output}");
        let is_unchanged = fs::read(case.db()).unwrap() == mounted;
        assert_eq!(is_unchanged, option == "--output", "{option}");
        if option == "--backup" {
            case.sh_ok(
                "
                boltfs db mnt
                printf 'some text' > mnt/b/text
                boltfs umount mnt
            ",
            );
        }
    }
    assert_eq!(fs::read_to_string(case.join("there")).unwrap(), "mine\n");
    assert!(!case.join("nowhere").exists());
}

// Proves T14.
#[test]
fn output_leaves_the_database_unchanged() {
    let case = Case::rich();
    let before = fs::read(case.db()).unwrap();
    let time = fs::metadata(case.db()).unwrap().modified().unwrap();
    let out = case.join("out");
    case.sh_ok(
        "
        chmod 440 db
        boltfs --output out db mnt
        rm mnt/b/text
        echo 1 > mnt/b/new
        mv mnt/c/deep mnt/moved
    ",
    );
    assert!(!out.exists());
    assert!(case.join("out.boltfs-journal").exists() && !case.join("db.boltfs-journal").exists());
    // Other processes can read the database meanwhile.
    case.sh_ok(
        "
        mkdir two
        boltfs -r db two
        cat two/b/text
        boltfs umount two
    ",
    );
    case.sh_ok("echo commit > mnt/.boltfs/control; grep -q '/out, a copy of ' mnt/.boltfs/control");
    // The output is locked like a mounted database.
    assert!(fs::File::open(&out).unwrap().try_lock_shared().is_err());
    case.sh_ok("echo 2 > mnt/b/new; rmdir mnt/d");
    case.boltfs(&["umount", "mnt"]).expect_success();
    assert!(fs::read(case.db()).unwrap() == before);
    assert_eq!(fs::metadata(case.db()).unwrap().modified().unwrap(), time);
    assert_eq!(fs::metadata(&out).unwrap().permissions().mode() & 0o7777, 0o440);
    assert_eq!(value(&out, "text"), None);
    assert_eq!(value(&out, "new").as_deref(), Some("2\n"));
    assert!(dump(&out).bucket(&[b"d".to_vec()]).is_none());
    let names = case.sh("ls -A").text();
    assert_eq!(names, "db\nmnt\nout\ntwo\n", "stray files");

    // After a discard, there is no output.
    case.sh_ok(
        "
        boltfs --output none db mnt
        rm mnt/b/text
        boltfs umount --discard mnt
        boltfs --output none db -- sh -c 'rm $BOLTFS_MOUNT/b/text; exit 3' || [ $? = 3 ]
    ",
    );
    assert!(!case.join("none").exists());
    case.sh_ok("boltfs --output cmd db -- sh -c 'rm $BOLTFS_MOUNT/b/text'");
    assert_eq!(value(&case.join("cmd"), "text"), None);
    assert!(fs::read(case.db()).unwrap() == before);
}

/// A script can rely on the output, even if nothing was changed.
// Proves T14.
#[test]
fn an_output_is_made_without_changes() {
    let case = Case::rich();
    let output = case.sh_ok(
        "
            boltfs --output one db -- true
            cmp one db
            boltfs --output two db mnt
            boltfs umount mnt
            cmp two db
            [ -w two ]
            boltfs --output three db mnt
            fusermount3 -u mnt
            until cmp three db; do sleep 0.05; done
            not boltfs --output none db -- false
            not [ -e none ]
            boltfs --dry-run db -- true
            ls -A
        ",
    );
    assert_eq!(output.text(), "db\nmnt\none\nthree\ntwo\n", "{output}");
    // With `--meta`, the output has the selected state.
    case.sh_ok("boltfs db mnt; rm mnt/b/text; boltfs umount mnt");
    let values = [0, 1].map(|meta| {
        let out = format!("old{meta}");
        case.sh_ok(&format!("boltfs --meta {meta} --output {out} db -- true"));
        value(&case.join(&out), "text")
    });
    assert!(values.contains(&None) && values.contains(&Some("some text".to_owned())), "{values:?}");
}

// Proves T14.
#[test]
fn backup_and_output_work_together() {
    let case = Case::rich();
    let before = fs::read(case.db()).unwrap();
    case.sh_ok("boltfs --backup bak --output out db -- sh -c 'rm $BOLTFS_MOUNT/b/text'");
    assert!(
        fs::read(case.db()).unwrap() == before && fs::read(case.join("bak")).unwrap() == before
    );
    assert_eq!(value(&case.join("out"), "text"), None);
    case.sh_ok(
        "
        rm out bak
        boltfs -o backup=bak --output out db -- sh -c 'rm $BOLTFS_MOUNT/b/text'
        [ -s bak -a -s out ]
    ",
    );
}

// Proves T14.
#[test]
fn a_dry_run_writes_nothing() {
    commit_unsafe_edits();
    let case = Case::rich();
    let before = fs::read(case.db()).unwrap();
    case.sh_ok(
        "
        chmod 440 db
        boltfs --dry-run db mnt
        rm mnt/b/text
        : > mnt/b/4913
        mkdir mnt/new
    ",
    );
    assert!(!case.join("db.boltfs-journal").exists());
    let counts = "1 key added, 1 deleted; 1 bucket added";
    let control = case.sh("echo commit > mnt/.boltfs/control; cat mnt/.boltfs/control");
    let report = control.expect_success().text();
    let summary = format!("would commit transaction 3 to {}: {counts}\n", case.db().display());
    assert!(report.starts_with("dry run: ") && report.contains(&summary), "{report}");
    assert!(report.contains("warning: b/4913: "), "{report}");
    // The only hint is to delete the leftover: there is no commit to undo.
    assert_eq!(report.lines().count(), 3, "{report}");
    assert_eq!(case.sh("wc -l < mnt/.boltfs/pending").text(), "3\n");
    let output = case.boltfs(&["umount", "mnt"]).expect_success();
    assert_eq!(output.stderr, format!("boltfs: {report}"));
    // `--dry-run` can be added to any command line.
    case.sh_ok(
        "
        boltfs --dry-run --output out --backup bak db -- sh -c 'rm $BOLTFS_MOUNT/b/text'
        boltfs --dry-run db -- sh -c 'rm -r $BOLTFS_MOUNT/b; exit 4' || [ $? = 4 ]
        boltfs --dry-run -o backup=bak db -- true
        not 2 ls out bak 2> /dev/null
    ",
    );
    assert!(fs::read(case.db()).unwrap() == before);
    // The real commit reports the same numbers.
    let output = case.sh("
        chmod 640 db
        boltfs db -- sh -c '
            rm $BOLTFS_MOUNT/b/text
            : > $BOLTFS_MOUNT/b/4913
            mkdir $BOLTFS_MOUNT/new'
    ");
    assert!(
        output
            .expect_success()
            .stderr
            .contains(&format!("committed transaction 3 to db: {counts}\n"))
    );
}

/// If the disk of the backup or output is full, the edits stay pending and the database is
/// unchanged.
// Proves T10.
#[test]
fn a_full_disk_leaves_the_edits_safe_as_root() {
    for (option, message) in
        [("--backup /full/bak", "the backup"), ("--output /full/out", "cannot write a new file in")]
    {
        let case = Case::rich();
        let option = option.replace("/full", &case.join("full").display().to_string());
        case.sh_ok(&format!(
            "mkdir full
             $as_root mount -t tmpfs -o size=1m,mode=777 tmpfs full
             boltfs {option} db mnt
             echo new > mnt/b/text
             head -c 2M /dev/zero > full/filler || true"
        ));
        let before = fs::read(case.db()).unwrap();
        let output = case.sh("
            not sh -c 'echo commit > mnt/.boltfs/control'
            cat mnt/.boltfs/control
            cat mnt/.boltfs/pending
        ");
        let text = output.expect_success().text();
        assert!(text.starts_with("NOT COMMITTED: ") && text.contains(message), "{text}");
        assert!(text.contains("make room"), "{text}");
        assert!(text.contains("still pending"), "{text}");
        assert!(text.contains("changed\tb/text\t9\t3\t"), "{text}");
        assert!(fs::read(case.db()).unwrap() == before);
        // The edit is committed to the database with `--backup`, and to the copy with `--output`.
        let edited = if message == "the backup" { "db" } else { "full/out" };
        let output = case.sh(&format!(
            "rm full/filler
             boltfs umount mnt
             ls -A full | wc -l
             boltfs cat {edited} b/text
             $as_root umount full"
        ));
        assert_eq!(output.expect_success().text(), "1\nnew");
    }
}

/// The disk of the database is full, both for a commit in the live mount and at the unmount.
// Proves T5.
#[test]
fn a_commit_on_a_full_disk_can_be_retried_as_root() {
    let case = Case::rich();
    case.sh_ok(
        "
        mkdir full
        $as_root mount -t tmpfs -o size=2m,mode=777 tmpfs full
        cp db full/db
        boltfs full/db mnt
        head -c 600K /dev/urandom > mnt/b/large
        echo new > mnt/b/text
        head -c 3M /dev/zero > full/filler || true
    ",
    );
    let db = case.join("full/db");
    let before = dump(&case.db());
    // Compare the content, because unreachable pages may have been written.
    let assert_unchanged = || {
        case.sh_ok("cp full/db now");
        before.assert_same(&dump(&case.join("now")), "the database");
    };
    assert_unchanged();
    let output = case.sh("
        not sh -c 'echo commit > mnt/.boltfs/control'
        cat mnt/.boltfs/control
        wc -l < mnt/.boltfs/pending
    ");
    let text = output.expect_success().text();
    assert!(text.starts_with("NOT COMMITTED: "), "{text}");
    assert!(text.contains(&format!("{} is as it was", db.display())), "{text}");
    assert!(text.contains("make room"), "{text}");
    let journal = format!("{}.boltfs-journal", db.display());
    assert!(text.contains(&format!("pending, and kept in {journal}")), "{text}");
    assert!(text.ends_with("\n2\n"), "{text}");
    assert_unchanged();
    let output = case.boltfs(&["umount", "mnt"]);
    assert_failed(&output, 1, "NOT COMMITTED: ");
    assert_failed(&output, 1, &format!("safe in {journal}"));
    assert_failed(&output, 1, "--recover");
    assert_unchanged();
    let output = case.sh("
        rm full/filler
        boltfs --recover full/db mnt
        boltfs umount mnt
        cp full/db db
        ls -A full
        $as_root umount full
    ");
    assert_eq!(output.expect_success().text(), "db\n");
    assert_eq!(case.value("b", "text").as_deref(), Some("new"));
    let content = case.content();
    assert_eq!(content.value(&[b"b".to_vec()], b"large").map(<[u8]>::len), Some(600 << 10));
}

// Proves T13.
#[test]
fn unchanged_copies_have_the_modification_time_of_the_database() {
    let output = Case::new().sh("touch -d @1000000000 db
         boltfs --output out db -- true
         boltfs put --backup backup db b/new /dev/null
         stat -c %Y out backup");
    assert_eq!(output.expect_success().text(), "1000000000\n1000000000\n");
}

#[test]
fn a_dash_is_not_silently_taken_for_the_name_of_a_new_file() {
    for (command, operands) in [
        ("snapshot", "db -"),
        ("compact", "db -"),
        ("compact", "-o - db"),
        ("salvage", "db -"),
        ("salvage", "db out --report -"),
        ("redact", "db - members"),
        ("rm", "-r db alarm --output -"),
        ("rm", "-r db alarm --backup -"),
        ("etcd compact", "db --output -"),
        ("", "db --output - -- true"),
        ("export", "db -"),
        ("create", "-"),
        ("etcd restore", "db -"),
    ] {
        let case = Case::cluster();
        assert_failed(&case.sh(&format!("boltfs {command} {operands}")), 2, "standard output");
        let named = format!(" {operands} ").replace(" - ", " ./- ");
        let force = if matches!(command, "create" | "export") { "" } else { "--force" };
        case.sh_ok(&format!(
            "not 2 boltfs {command} {force} {operands}
             test ! -e ./-
             boltfs {command} {force} {named}
             test -e ./-"
        ));
    }
}
