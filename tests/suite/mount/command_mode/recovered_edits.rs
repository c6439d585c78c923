//! Recovered edits in the mount of a command that fails.

use std::fs;

use crate::common::case::{Case, assert_failed};
use crate::common::process::Output;

/// Creates a case whose killed mount has left the key `b/kept` in the journal.
fn case_with_journal() -> Case {
    let case = Case::rich();
    case.sh_ok("boltfs db mnt; echo kept > mnt/b/kept");
    case.kill();
    case
}

fn journal_listing(case: &Case) -> String {
    case.boltfs(&["journal", "db.boltfs-journal"]).expect_success().text()
}

// Proves T29.
#[test]
fn a_failed_command_keeps_the_recovered_edits() {
    let case = case_with_journal();
    let before = fs::read(case.db()).unwrap();
    let edits = journal_listing(&case);
    // A command that cannot be run, one that fails, and one that is killed.
    for (command, status) in [
        ("no-such-program -r foo", 127),
        (
            "sh -c 'cat mnt/b/kept
                    echo more > mnt/b/more
                    rm -r mnt/b/kept mnt/c
                    mkdir mnt/new
                    exit 3'",
            3,
        ),
        ("sh -c 'echo more >> mnt/b/kept; kill -KILL $$'", 137),
    ] {
        let output = case.sh(&format!("boltfs --recover db mnt -- {command}"));
        assert_failed(&output, status, "discarded the command's edits");
        assert_failed(&output, status, "still in db.boltfs-journal");
        assert_eq!(journal_listing(&case), edits, "{command}");
        assert!(fs::read(case.db()).unwrap() == before);
    }
    // A mount without `--recover` is still refused.
    assert_failed(&case.boltfs(&["db", "mnt"]), 1, ": boltfs --recover db mnt\n");
    case.sh_ok("boltfs --recover db mnt -- sh -c 'rm mnt/b/text'");
    assert_eq!(case.value("b", "kept").as_deref(), Some("kept\n"));
    assert_eq!(case.value("b", "text"), None);
    assert!(!case.join("db.boltfs-journal").exists());
}

// Proves T29.
#[test]
fn a_commit_or_discard_by_the_command_settles_the_recovered_edits() {
    let case = case_with_journal();
    let output = case.sh("
        boltfs --recover db mnt -- sh -c '
            echo commit > mnt/.boltfs/control
            echo more > mnt/b/more
            exit 3'
    ");
    assert_failed(&output, 3, "discarded 1 change, ");
    assert_eq!(case.value("b", "kept").as_deref(), Some("kept\n"));
    assert_eq!(case.value("b", "more"), None);
    assert!(!case.join("db.boltfs-journal").exists());

    let case = case_with_journal();
    let output = case.sh("
        boltfs --recover db mnt -- sh -c '
            echo discard > mnt/.boltfs/control
            echo more > mnt/b/more
            exit 3'
    ");
    assert_failed(&output, 3, "discarded 1 change, ");
    assert_eq!(case.value("b", "kept"), None);
    assert!(!case.join("db.boltfs-journal").exists());
}

const RECOVERY_ADVICE: &[&str] = &["left out", "boltfs --recover "];

/// Asserts that a command succeeded, and that its stderr contains all of `parts`.
#[track_caller]
fn assert_warns(output: Output, parts: &[&str]) {
    let output = output.expect_success();
    for part in parts {
        assert!(output.stderr.contains(part), "{part}: {output}");
    }
}

// Proves T106.
#[test]
#[ignore = "slow: scripts/test --all"]
fn commands_report_an_existing_journal() {
    let case = case_with_journal();
    let refused = case.boltfs(&["db", "mnt"]);
    for part in [
        "db has uncommitted edits of an earlier mount: 1 change\n  b/kept\n",
        ": boltfs journal db.boltfs-journal\n",
        ": boltfs --recover db mnt\n",
        ": boltfs discard db\n",
    ] {
        assert_failed(&refused, 1, part);
    }
    for command in ["check db", "stats db", "compact db a", "snapshot db b", "salvage db c"] {
        assert_warns(case.sh(&format!("boltfs {command}")), RECOVERY_ADVICE);
    }
    for option in ["-r", "--dry-run"] {
        let output = case.sh(&format!("boltfs {option} db mnt; boltfs umount mnt"));
        assert_warns(output, RECOVERY_ADVICE);
    }
    let output = case.sh("boltfs --recover db mnt; rm mnt/b/kept; boltfs umount mnt");
    assert_warns(output, &["recovered 2 operations", "1 change is pending"]);
    case.sh_ok("boltfs db mnt; rm mnt/b/text");
    case.kill();
    let output = case.sh("boltfs --recover db mnt; boltfs umount mnt");
    assert_warns(output, &["recovered 1 operation ", "1 change is pending"]);
}
