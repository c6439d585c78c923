//! `boltfs DB -- COMMAND`: the mount lasts as long as the command, whose exit status decides
//! whether the edits are committed.

mod failed_command;
mod recovered_edits;
mod set_aside;
mod shell;
mod small_volume;

use std::path::Path;

use crate::common::case::{Case, assert_failed};
use crate::common::process::script;

// Proves T29.
// Quick tier: needs bbolt.
#[test]
fn edits_are_committed_only_if_the_command_succeeds() {
    let case = Case::new();
    let output = case
        .boltfs(&["db", "--", "sh", "-c", "cd \"$BOLTFS_MOUNT\" && echo one > b/k && pwd"])
        .expect_success();
    let mount_point = output.text();
    assert!(!Path::new(mount_point.trim()).exists(), "{mount_point} is left");
    assert_eq!(case.value("b", "k").as_deref(), Some("one"));

    let output = case.sh("boltfs db mnt -- sh -c 'echo two > mnt/b/k; exit 7'");
    assert_eq!(output.code(), Some(7), "{output}");
    assert!(case.mount_entry().is_none() && !case.is_locked());
    let output = case.sh("boltfs db mnt -- sh -c 'echo two > mnt/b/k; kill -TERM $$'");
    assert_eq!(output.code(), Some(128 + 15), "{output}");
    assert_eq!(case.value("b", "k").as_deref(), Some("one"));

    // A failed commit has its own exit status.
    let output = case.sh("boltfs db mnt -- sh -c 'echo two > mnt/b/k; mv db away'");
    assert_eq!(output.code(), Some(125), "{output}");
    case.sh_ok("mv away db");
    assert_eq!(case.value("b", "k").as_deref(), Some("one"));
}

#[test]
fn a_command_that_ignores_the_mount_gets_a_hint() {
    const HINT: &str = "has not looked into";
    let case = Case::new();
    let output = case.boltfs(&["db", "--", "ls"]).expect_success();
    assert!(output.stderr.contains(HINT), "{output}");
    for script in ["ls \"$BOLTFS_MOUNT\"", "cat \"$BOLTFS_MOUNT\"/b/k", "no-such-program"] {
        let output = case.boltfs(&["db", "--", "sh", "-c", script]);
        assert!(!output.stderr.contains(HINT), "{output}");
    }
    let output = case.sh("SHELL=true boltfs db --shell");
    assert!(!output.stderr.contains(HINT), "{output}");
}

#[test]
fn signals_reach_the_command_and_not_the_mount() {
    let case = Case::new();
    let running = case.start("boltfs db mnt -- sh -c 'echo x > mnt/b/k; exec sleep 600'");
    case.await_mounted();
    case.sh_ok("until grep -q x mnt/b/k; do sleep 0.05; done");
    // Ctrl-C goes to the whole process group.
    running.signal_group("INT");
    let (status, stderr) = running.end();
    assert_eq!(status, 128 + 2, "{stderr}");
    assert!(stderr.contains("discarded 1 change"), "{stderr}");
    let running = case.start("boltfs db mnt -- sleep 600");
    running.await_program("sleep");
    running.signal("TERM");
    let (status, stderr) = running.end();
    assert_eq!(status, 128 + 15, "{stderr}");
    assert!(case.mount_entry().is_none() && !case.is_locked());
    assert_eq!(case.value("b", "k").as_deref(), Some("value"));
}

// Proves T29.
#[test]
fn after_an_unmount_the_command_still_decides() {
    let case = Case::new();
    let output = case.sh("boltfs db mnt -- sh -c 'echo x > mnt/b/k; fusermount3 -u mnt; exit 3'");
    assert_failed(&output, 3, "discarded 1 change");
    // The command keeps running until the warning appears.
    let command = r#"
        echo x > mnt/b/k
        fusermount3 -u mnt
        until grep "was unmounted while the command runs" msgs; do sleep 0.05; done"#;
    let output = case.sh_ok(&format!("boltfs db mnt -- sh -c '{command}' 2> msgs; cat msgs"));
    assert!(output.text().contains("committed"), "{output}");
    assert_eq!(case.value("b", "k").as_deref(), Some("x"));
}

// Proves T29.
#[test]
fn umount_is_refused_while_the_command_runs() {
    let case = Case::new();
    let command = script(
        "
        echo x > mnt/b/k
        not boltfs umount mnt
        not boltfs umount --discard mnt
        echo commit > mnt/.boltfs/control
        echo y > mnt/b/k
        not timeout 10 boltfs umount --discard mnt
        test -e mnt/b
        exit 3",
    );
    let output = case.boltfs(&["db", "mnt", "--", "bash", "-ec", &command]);
    assert_eq!(output.code(), Some(3), "{output}");
    let refusal = "belongs to a running command";
    assert_eq!(output.stderr.matches(refusal).count(), 3, "{output}");
    assert_eq!(case.value("b", "k").as_deref(), Some("x"));
    // The same holds from outside the command, and a refused discard has no later effect.
    let running = case
        .start("boltfs db mnt -- bash -c 'echo z > mnt/b/k; until [ -e go ]; do sleep 0.05; done'");
    case.await_mounted();
    case.sh_ok("until grep -q z mnt/b/k; do sleep 0.05; done");
    let discard = case.boltfs(&["umount", "--discard", "mnt"]);
    assert_failed(&discard, 1, refusal);
    assert!(case.mount_entry().is_some());
    case.sh_ok("touch go");
    let (status, stderr) = running.end();
    assert_eq!(status, 0, "{stderr}");
    assert_eq!(case.value("b", "k").as_deref(), Some("z"));
}
