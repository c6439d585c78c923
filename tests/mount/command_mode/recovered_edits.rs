//! Edits that were recovered, under a command that fails.

use std::fs;

use crate::common::case::{Case, assert_failed};

/// A killed mount that has left key `b/kept` in the journal.
fn killed() -> Case {
    let case = Case::rich();
    case.sh("boltfs db mnt; echo kept > mnt/b/kept")
        .expect_success();
    case.kill();
    case
}

fn journal(case: &Case) -> String {
    case.boltfs(&["journal", "db.boltfs-journal"])
        .expect_success()
        .text()
}

// Proves T25.
#[test]
fn a_failed_command_leaves_them() {
    let case = killed();
    let (before, edits) = (fs::read(case.db()).unwrap(), journal(&case));
    let kept = format!(
        "boltfs: discarded the command's edits, {} is unchanged. The edits that were recovered \
         are still in {}: mount again with --recover.\n",
        case.db().display(),
        case.join("db.boltfs-journal").display()
    );
    // A command that cannot be run, one that fails, and one that is killed.
    for (command, status) in [
        ("no-such-program -r foo", 127),
        (
            "sh -c 'cat mnt/b/kept; echo more > mnt/b/more; rm -r mnt/b/kept mnt/c; \
             mkdir mnt/new; exit 3'",
            3,
        ),
        ("sh -c 'echo more >> mnt/b/kept; kill -KILL $$'", 137),
    ] {
        let output = case.sh(&format!("boltfs --recover db mnt -- {command}"));
        assert_failed(&output, status, &kept);
        assert_eq!(journal(&case), edits, "{command}");
        assert!(fs::read(case.db()).unwrap() == before);
    }
    // Who does not ask for them is told of them, as before.
    assert_failed(&case.boltfs(&["db", "mnt"]), 1, "Mount with --recover");
    let output = case.sh("boltfs --recover db mnt -- sh -c 'rm mnt/b/text'");
    output.expect_success();
    assert_eq!(case.value("b", "kept").as_deref(), Some("kept\n"));
    assert_eq!(case.value("b", "text"), None);
    assert!(!case.join("db.boltfs-journal").exists());
}

// Proves T25.
#[test]
fn what_the_command_committed_is_done() {
    let case = killed();
    let output = case.sh(
        "boltfs --recover db mnt -- sh -c 'echo commit > mnt/.boltfs/control; \
         echo more > mnt/b/more; exit 3'",
    );
    assert_failed(&output, 3, "discarded 1 change, ");
    assert_eq!(case.value("b", "kept").as_deref(), Some("kept\n"));
    assert_eq!(case.value("b", "more"), None);
    assert!(!case.join("db.boltfs-journal").exists());

    let case = killed();
    let output = case.sh(
        "boltfs --recover db mnt -- sh -c 'echo discard > mnt/.boltfs/control; \
         echo more > mnt/b/more; exit 3'",
    );
    assert_failed(&output, 3, "discarded 1 change, ");
    assert_eq!(case.value("b", "kept"), None);
    assert!(!case.join("db.boltfs-journal").exists());
}

// Proves T35.
#[test]
fn a_waiting_journal_is_explained() {
    let case = killed();
    let holds = format!(
        "boltfs: {} holds 2 edits of an earlier mount (create b/kept; write b/kept: 5 bytes at 0), \
         never committed. Mount with --recover to make them pending again, or with --discard to \
         drop them.",
        case.join("db.boltfs-journal").display()
    );
    assert_failed(&case.boltfs(&["db", "mnt"]), 1, &holds);
    for command in [
        "check db",
        "stats db",
        "compact db a",
        "snapshot db b",
        "salvage db c",
    ] {
        let output = case.sh(&format!("boltfs {command}")).expect_success();
        let told = "they are left out here. To recover them: boltfs --recover ";
        assert!(output.stderr.contains(told), "{command}: {output}");
    }
    for option in ["-r", "--dry-run"] {
        let output = case.sh(&format!("boltfs {option} db mnt; boltfs umount mnt"));
        let told = "they are left out here. To recover them: boltfs --recover ";
        assert!(
            output.clone().expect_success().stderr.contains(told),
            "{output}"
        );
    }
    let output = case.sh("boltfs --recover db mnt; rm mnt/b/kept; boltfs umount mnt");
    let told = "boltfs: warning: recovered 2 operations of an earlier mount: 1 change is pending\n";
    assert!(
        output.clone().expect_success().stderr.contains(told),
        "{output}"
    );
    case.sh("boltfs db mnt; rm mnt/b/text").expect_success();
    case.kill();
    let output = case.sh("boltfs --recover db mnt; boltfs umount mnt");
    let told = "recovered 1 operation of an earlier mount: 1 change is pending\n";
    assert!(
        output.clone().expect_success().stderr.contains(told),
        "{output}"
    );
}
