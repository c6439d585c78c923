//! `--meta N`: mounting the older of a database's two states, and committing over it.

use std::fs;

use boltfs::bolt::Metas;
use serde_json::Value;

use crate::common::case::{Case, assert_failed};
use crate::common::tree::Edit;
use crate::common::{Options, Oracle, Tree};

/// Creates a database with transaction 3 in meta page 1, and transaction 2, the content of
/// [`Case::rich`], in meta page 0.
fn case_with_two_states() -> Case {
    let case = Case::rich();
    let put = |key: &str, value: &str| Edit::Put {
        path: vec![b"b".to_vec()],
        key: key.into(),
        value: value.into(),
    };
    let newer = vec![
        put("text", "newer"),
        put("more", "in the newer state alone"),
        Edit::DeleteBucket { path: vec![b"d".to_vec()] },
    ];
    Oracle::shared().edit(&case.db(), &[newer], Options::default()).unwrap();
    case
}

/// Returns the content of transaction 2.
fn older_content() -> Tree {
    Case::rich().content()
}

/// Returns the content of transaction 2 after [`EDITS`].
fn edited_content() -> Tree {
    let mut tree = older_content();
    let path = || vec![b"b".to_vec()];
    for edit in [
        Edit::Put { path: path(), key: b"line".to_vec(), value: b"edited\n".to_vec() },
        Edit::Delete { path: path(), key: b"binary".to_vec() },
        Edit::CreateBucket { path: vec![b"new".to_vec()] },
    ] {
        tree.apply(&edit).unwrap();
    }
    tree
}

const EDITS: &str = "echo edited > mnt/b/line; rm mnt/b/binary; mkdir mnt/new";

/// Asserts that no page of the two earlier states was overwritten, except the meta page `slot`.
#[track_caller]
fn assert_old_pages_kept(case: &Case, before: &[u8], slot: usize) {
    let after = fs::read(case.db()).unwrap();
    let metas = Metas::find(before).unwrap().slots;
    let pages = metas.iter().map(|meta| meta.unwrap().hwm).max().unwrap();
    for page in (0..pages as usize).filter(|page| *page != slot) {
        let bytes = page * 4096..(page + 1) * 4096;
        assert!(after[bytes.clone()] == before[bytes], "page {page} was written to");
    }
}

// Proves T19.
#[test]
fn the_older_state_is_shown_and_nothing_is_touched() {
    let case = case_with_two_states();
    let before = fs::read(case.db()).unwrap();
    for option in ["--meta 0 -r", "-o ro,meta=0", "-r -o meta=0 --meta=0"] {
        let output = case.sh_ok(&format!(
            "boltfs {option} db mnt
                 cat mnt/b/text
                 ls mnt mnt/b
                 boltfs status mnt
                 cat mnt/.boltfs/info >&2
                 boltfs umount mnt"
        ));
        let text = output.text();
        let listing = "mnt:\nb\nc\nd\n\nmnt/b:\nbinary\nempty\njson\nline\ntext\n";
        assert!(text.starts_with(&format!("some text{listing}")), "{output}");
        assert!(text.contains("older"), "{output}");
        assert!(output.stderr.contains("\"newer\": 3,"), "{output}");
    }
    // Selecting the current state causes no warning.
    let output = case.sh_ok(
        "
            boltfs --meta 1 db mnt
            cat mnt/b/text
            boltfs status mnt
            boltfs umount mnt
        ",
    );
    assert!(output.text().starts_with("newer"), "{output}");
    assert!(!output.text().contains("older"), "{output}");
    let command =
        case.boltfs(&["--meta", "0", "-r", "db", "--", "sh", "-c", "cat $BOLTFS_MOUNT/b/text"]);
    assert_eq!(command.expect_success().text(), "some text");
    assert!(fs::read(case.db()).unwrap() == before);
}

#[test]
fn an_invalid_meta_option_is_a_usage_error() {
    let case = Case::new();
    for invalid in ["--meta 2", "--meta", "-o meta=2", "-o meta"] {
        assert_eq!(case.sh(&format!("boltfs {invalid} db mnt")).code(), Some(2));
    }
    for create in ["--create --meta 0", "--create -o meta=0"] {
        assert_eq!(case.sh(&format!("boltfs {create} none mnt")).code(), Some(2));
    }
    assert!(case.mount_entry().is_none() && !case.join("none").exists());
}

// Proves T19.
#[test]
fn a_commit_keeps_the_older_state_and_the_edits() {
    let case = case_with_two_states();
    let before = fs::read(case.db()).unwrap();
    case.boltfs(&["--meta", "0", "db", "mnt"]).expect_success();
    let pending = case.sh_ok(&format!("{EDITS}; cut -f1,2 mnt/.boltfs/pending")).text();
    assert_eq!(pending, "deleted\tb/binary\nchanged\tb/line\nadded\tnew/\n");
    // The older state's meta page is kept, so the new txid has the parity of the other one.
    let output = case.boltfs(&["umount", "mnt"]).expect_success();
    assert!(output.stderr.contains("transaction 5 "), "{output}");
    edited_content().assert_same(&case.content(), "the database");
    assert_old_pages_kept(&case, &before, 1);
    case.boltfs(&["check", "db"]).expect_success();
    let probe = Oracle::shared().probe(&case.db(), Options::default()).unwrap();
    assert_eq!((probe.before, probe.write, probe.after), (vec![], Ok(()), vec![]));
}

// Proves T19.
#[test]
fn the_older_state_works_with_dry_run_output_and_backup() {
    let case = case_with_two_states();
    let newer = case.content();
    let before = fs::read(case.db()).unwrap();
    let dry =
        case.sh_ok(&format!("boltfs --dry-run --meta 0 db mnt; {EDITS}; boltfs umount mnt")).stderr;
    assert!(dry.contains("transaction 5 "), "{dry}");
    assert!(fs::read(case.db()).unwrap() == before);
    case.sh_ok(&format!("boltfs --output out --meta 0 db mnt; {EDITS}; boltfs umount mnt"));
    assert!(fs::read(case.db()).unwrap() == before);
    Oracle::shared().assert_sound(&case.join("out"));
    edited_content().assert_same(&Oracle::shared().dump(&case.join("out")).unwrap(), "the copy");
    case.sh_ok(&format!("boltfs --backup bak --meta 0 db mnt; {EDITS}; boltfs umount mnt"));
    edited_content().assert_same(&case.content(), "with a backup");
    newer.assert_same(&Oracle::shared().dump(&case.join("bak")).unwrap(), "the backup");
    case.boltfs(&["--meta", "0", "db", "--", "true"]).expect_success();
}

// Proves T19.
#[test]
fn later_commits_build_on_the_first_one() {
    let case = case_with_two_states();
    case.boltfs(&["--meta", "0", "db", "mnt"]).expect_success();
    let committed = case.sh("
        echo 1 > mnt/b/one
        echo commit > mnt/.boltfs/control
        cat mnt/.boltfs/control
    ");
    let text = committed.expect_success().text();
    assert!(text.contains("and gives up transaction 3"), "{text}");
    case.sh_ok("cp db copy");
    let info: Value = serde_json::from_str(&case.sh("cat mnt/.boltfs/info").text()).unwrap();
    assert_eq!(
        [&info["newer"], &info["txid"], &info["committed"]],
        [&Value::Null, &2.into(), &5.into()]
    );
    assert!(!case.sh_ok("boltfs status mnt").text().contains("older state"));
    case.sh_ok("echo 2 > mnt/b/two; rm mnt/b/one");
    let report = case.boltfs(&["umount", "mnt"]).expect_success().stderr;
    assert!(report.contains("committed transaction 6 "), "{report}");
    assert!(!report.contains("gives up"), "{report}");
    let older_with = |key: &str, value: &str| {
        let mut tree = older_content();
        let edit = Edit::Put { path: vec![b"b".to_vec()], key: key.into(), value: value.into() };
        tree.apply(&edit).unwrap();
        tree
    };
    Oracle::shared().assert_sound(&case.join("copy"));
    older_with("one", "1\n")
        .assert_same(&Oracle::shared().dump(&case.join("copy")).unwrap(), "after the first");
    older_with("two", "2\n").assert_same(&case.content(), "after the second");
}

// Proves T19.
#[test]
#[ignore = "slow: scripts/test --all"]
fn a_killed_mount_is_recovered_with_the_same_meta_page() {
    let case = case_with_two_states();
    let edit_and_kill = |options: &str, edits: &str| {
        case.sh_ok(&format!("boltfs {options} db mnt; {edits}"));
        case.kill();
    };
    let before = fs::read(case.db()).unwrap();
    let assert_refused = |options: &str, parts: &[&str]| {
        for decision in ["", "--recover"] {
            let output = case.sh(&format!("boltfs {options} {decision} db mnt"));
            for part in parts {
                assert_failed(&output, 1, part);
            }
        }
        assert!(case.mount_entry().is_none() && case.join("db.boltfs-journal").exists());
    };
    edit_and_kill("--meta 0", EDITS);
    assert_refused(
        "",
        &[
            "from transaction 2\n  that is the older state",
            "this is transaction 3",
            ": boltfs --recover db mnt --meta 0\n",
            "discards transaction 3",
        ],
    );
    assert!(fs::read(case.db()).unwrap() == before);
    case.sh_ok("boltfs --meta 0 --recover db mnt; boltfs umount mnt");
    edited_content().assert_same(&case.content(), "recovered");
    assert_old_pages_kept(&case, &before, 1);

    // Now the journal belongs to the current state.
    fs::write(case.db(), &before).unwrap();
    edit_and_kill("", "echo x > mnt/b/x");
    assert_refused(
        "--meta 0",
        &[
            "start from transaction 3\n  that is the current state",
            "mount without --meta: boltfs --recover db mnt\n",
        ],
    );
    case.sh_ok(
        "
        boltfs --meta 0 --discard db mnt
        boltfs umount mnt
        not [ -e db.boltfs-journal ]
    ",
    );
    assert!(fs::read(case.db()).unwrap() == before);

    // After a commit, the journal starts from the committed state.
    edit_and_kill("--meta 0", "rm mnt/b/text; echo commit > mnt/.boltfs/control; echo x > mnt/b/x");
    assert_refused("--meta 0", &["start from transaction 5\n  that is the current state"]);
    case.sh_ok(
        "
        boltfs --recover db mnt
        [ -e mnt/b/x ]
        not [ -e mnt/b/text ]
        boltfs umount mnt
    ",
    );
    assert_eq!(case.value("b", "x").as_deref(), Some("x\n"));
}

#[test]
fn a_failed_commit_advises_recovery_with_the_same_meta_page() {
    let case = case_with_two_states();
    case.sh_ok(
        r"
        boltfs --meta 0 db mnt
        echo x > mnt/b/x
        # Let the clock tick, so that the next write changes the file's timestamps.
        sleep 0.02
        printf '\1' | dd of=db bs=1 seek=9000 conv=notrunc status=none
    ",
    );
    let output = case.boltfs(&["umount", "mnt"]);
    assert_failed(&output, 1, "NOT COMMITTED: ");
    let (db, mnt) = (case.db(), case.join("mnt"));
    let recover = format!("boltfs --recover {} {} --meta 0", db.display(), mnt.display());
    assert_eq!(output.advice("mount again"), recover);
}

#[test]
fn the_older_state_is_suggested_if_the_newer_one_is_corrupted() {
    let case = Case::of_fixture("shared-bucket-root.db");
    let mounted = case.boltfs(&["-r", "db", "mnt"]).expect_success();
    assert_eq!(mounted.advice("has no such error"), "boltfs --meta 1 -r db MOUNTPOINT");
    case.sh_ok(
        "
        boltfs umount mnt
        boltfs --meta 1 db mnt
        echo x > mnt/good/x
        boltfs umount mnt
        boltfs check db
    ",
    );
    Oracle::shared().assert_sound(&case.db());
}

#[test]
fn the_older_state_is_suggested_if_the_newer_root_is_invalid() {
    let case = case_with_two_states();
    let mut bytes = fs::read(case.db()).unwrap();
    let mut newer = Metas::find(&bytes).unwrap().get(1).unwrap();
    newer.root = 1 << 30;
    bytes[4096..8192].copy_from_slice(&newer.to_page(1));
    fs::write(case.db(), &bytes).unwrap();
    let advice = "to browse it: boltfs --meta 0 -r db MOUNTPOINT";
    assert_failed(&case.boltfs(&["db", "mnt"]), 1, advice);
    assert_failed(&case.boltfs(&["--meta", "1", "db", "mnt"]), 1, advice);
    case.sh_ok("boltfs --meta 0 db mnt; echo x > mnt/b/x; boltfs umount mnt");
    assert_eq!(case.value("b", "x").as_deref(), Some("x\n"));
    // The newer meta page is zeroed.
    bytes[4096..8192].fill(0);
    fs::write(case.db(), &bytes).unwrap();
    assert_failed(&case.boltfs(&["--meta", "1", "db", "mnt"]), 1, "meta page 1 is not valid");
}

#[test]
fn the_hash_of_a_snapshot_is_renewed() {
    let case = Case::of_fixture("etcd-snapshot.db");
    let before = fs::read(case.db()).unwrap();
    case.sh_ok(
        "
        boltfs --meta 1 db mnt
        echo x > mnt/cluster/x
        boltfs umount mnt
    ",
    );
    let output = case.boltfs(&["check", "db"]);
    assert!(output.text().contains("a SHA-256 that matches"), "{output}");
    let len = fs::metadata(case.db()).unwrap().len();
    assert!(len % 512 == 32 && fs::read(case.db()).unwrap() != before);
}
