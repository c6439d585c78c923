//! The error for a locked database names the process that holds the lock.

use std::fs;
use std::time::{Duration, Instant};

use boltfs::bolt::{DbFile, Disk};

use crate::common::case::{Case, Running, assert_failed, signal};
use crate::common::process::{WAIT_LIMIT, needs_root, run_within, wait_until};

/// Waits until `boltfs --wait` or its daemon sleeps with the database open, as it does between two
/// attempts to take the lock.
pub fn await_waiting_for_lock(case: &Case, boltfs: &Running) {
    let is_waiting = |pid| sleeps_with_database(case, pid);
    wait_until("boltfs waits for the lock", WAIT_LIMIT, || {
        is_waiting(boltfs.id().cast_signed()) || case.daemons().into_iter().any(is_waiting)
    });
}

fn sleeps_with_database(case: &Case, pid: i32) -> bool {
    let Ok(files) = fs::read_dir(format!("/proc/{pid}/fd")) else {
        return false;
    };
    let has_database =
        files.flatten().any(|file| fs::read_link(file.path()).is_ok_and(|path| path == case.db()));
    let stat = fs::read_to_string(format!("/proc/{pid}/stat")).unwrap_or_default();
    has_database && stat.contains(") S ")
}

#[test]
fn the_holder_of_the_lock_is_named() {
    let case = Case::new();
    let holder = case.start("flock --no-fork db sleep 600");
    holder.await_program("sleep");
    let in_use = format!("is in use by sleep (pid {})", holder.id());
    let output = case.boltfs(&["db", "mnt"]);
    assert_failed(&output, 1, &in_use);
    assert_failed(&output, 1, "stop sleep first");
    assert!(!output.stderr.contains("still has the lock"), "{output}");
    assert_failed(&case.boltfs(&["-r", "db", "mnt"]), 1, &in_use);
    let start = Instant::now();
    let waited = case.boltfs(&["--wait", "1", "db", "mnt"]);
    for part in [&in_use, "after 1 second", ": boltfs -r --snapshot db mnt\n"] {
        assert_failed(&waited, 1, part);
    }
    assert!(start.elapsed() >= Duration::from_secs(1));

    let mut waiting = case.start("boltfs --wait 60 db mnt");
    await_waiting_for_lock(&case, &waiting);
    assert!(waiting.is_running() && case.mount_entry().is_none());
    drop(holder);
    assert_eq!(waiting.end(), (0, String::new()));
    case.boltfs(&["umount", "mnt"]).expect_success();
}

/// A mount daemon is in this state between the end of its mount and its exit.
#[test]
fn a_process_that_has_released_the_lock_does_not_block() {
    let case = Case::new();
    let file = DbFile::open(&case.db(), true).unwrap();
    assert!(file.try_lock().unwrap());
    let _map = file.map().unwrap();
    case.sh_ok("not boltfs mkdir db one");
    file.file().unlock().unwrap();
    case.sh_ok("boltfs mkdir db one; boltfs db mnt; printf new >mnt/one/k; boltfs umount mnt");
    assert_eq!(case.value("one", "k").as_deref(), Some("new"));
}

/// After a plain `umount`, the daemon still has to commit.
// Proves T8.
#[test]
#[ignore = "slow: scripts/test --all"]
fn the_next_command_waits_for_the_commit_after_umount() {
    let case = Case::new();
    case.sh_ok("boltfs db mnt; echo new > mnt/b/k");
    let user = case.start("sleep 600 < mnt/b/k");
    case.sh_ok(&format!(
        "until readlink /proc/{}/fd/0 | grep mnt/b/k; do sleep 0.05; done
         fusermount3 -uz mnt",
        user.id()
    ));
    let reader = case.start("boltfs cat db b/k >read");
    wait_until("cat waits for the lock", WAIT_LIMIT, || {
        sleeps_with_database(&case, reader.id().cast_signed())
    });
    drop(user);
    let (status, message) = reader.end();
    assert_eq!(status, 0, "{message}");
    assert_eq!(fs::read_to_string(case.join("read")).unwrap(), "new");
    assert_eq!(case.value("b", "k").as_deref(), Some("new"));
}

#[test]
#[ignore = "slow: scripts/test --all"]
fn a_mount_is_found_by_every_name_of_its_database() {
    let case = Case::new();
    case.sh_ok("ln db hard; mkdir other; boltfs db mnt");
    let refused = case.boltfs(&["hard", "other"]);
    assert_failed(&refused, 1, "hard is mounted on mnt ");
    assert_failed(&refused, 1, "boltfs umount mnt\n");
    let daemon = case.daemon();
    let user = case.start("sleep 600 < mnt/b/k");
    case.sh_ok(&format!(
        "until readlink /proc/{}/fd/0 | grep mnt/b/k; do sleep 0.05; done; fusermount3 -uz mnt",
        user.id()
    ));
    let refused = case.boltfs(&["db", "other"]);
    assert_failed(&refused, 1, &format!("in use by boltfs (pid {daemon})"));
    assert_failed(&refused, 1, "was unmounted");
    assert_failed(&refused, 1, "--wait");
    drop(user);
    case.sh_ok("boltfs --wait 60 db other; boltfs umount other");
}

// Proves U71.
#[test]
#[ignore = "slow: scripts/test --all"]
fn an_idle_boltfs_command_without_a_mount_is_named() {
    let case = Case::new();
    // A renamed bash stands in for `boltfs check`.
    case.sh_ok(
        "
        cp /bin/bash boltfs
        mkfifo fifo
        echo 'read -r line < fifo' > check
    ",
    );
    let check = case.start("bash -c 'exec 9< db; flock 9; exec ./boltfs check'");
    let comm = format!("/proc/{}/comm", check.id());
    wait_until("the process has the lock", WAIT_LIMIT, || {
        fs::read_to_string(&comm).is_ok_and(|comm| comm.trim() == "boltfs")
    });
    let refused = case.boltfs(&["db", "mnt"]);
    let holder = format!("in use by boltfs (pid {})", check.id());
    for part in [&holder, "or stop it", "--wait"] {
        assert_failed(&refused, 1, part);
    }
}

#[test]
fn a_mount_in_another_namespace_is_named_as_root() {
    needs_root!();
    let case = Case::new();
    case.sh_in_namespace("boltfs db mnt; mkdir other; echo edit > mnt/b/k").expect_success();
    assert!(case.mount_entry().is_none());
    let daemon = case.daemon();
    let refused = case.boltfs(&["db", "other"]);
    for part in [
        &format!("db is mounted on {} ", case.join("mnt").display()),
        &format!("(pid {daemon})"),
        "another mount namespace",
        &format!("kill {daemon}\n"),
    ] {
        assert_failed(&refused, 1, part);
    }
    signal("TERM", &daemon.to_string());
    case.await_end();
    assert_eq!(case.value("b", "k").as_deref(), Some("edit"));
}

#[test]
fn a_child_that_inherited_the_lock_is_named() {
    let case = Case::new();
    // The process that took the lock exits, but its child still has the file open.
    let pid = case.sh("
        exec 9<db
        flock 9
        sleep 600 > /dev/null 2>&1 &
        echo $!
    ");
    let pid = pid.text().trim().to_owned();
    let output = case.boltfs(&["db", "mnt"]);
    signal("KILL", &pid);
    assert_failed(&output, 1, &format!("is in use by sleep (pid {pid})"));
}

#[test]
fn the_holder_is_named_while_another_file_system_hangs() {
    let hung = Case::new();
    hung.boltfs(&["db", "mnt"]).expect_success();
    let case = Case::new();
    // The process that took the lock has exited, so boltfs scans all processes. One of them has a
    // file open in a mount that does not respond.
    let pid = case.sh("
        exec 9<db
        flock 9
        sleep 600 > /dev/null 2>&1 &
        echo $!
    ");
    let pid = pid.text().trim().to_owned();
    let pending = hung.join("mnt/.boltfs/pending");
    let user = case.start(&format!("sleep 600 < {}", pending.display()));
    let open = format!("/proc/{}/fd/0", user.id());
    wait_until("the file is open", WAIT_LIMIT, || {
        fs::read_link(&open).is_ok_and(|file| file == pending)
    });
    let daemon = hung.daemon().to_string();
    signal("STOP", &daemon);
    let output = run_within(Duration::from_secs(20), case.command("boltfs").args(["db", "mnt"]));
    signal("CONT", &daemon);
    signal("KILL", &pid);
    assert_failed(&output, 1, &format!("is in use by sleep (pid {pid})"));
    drop(user);
    hung.boltfs(&["umount", "mnt"]).expect_success();
}

// Proves U71.
#[test]
fn a_command_waits_for_any_other_command() {
    let case = Case::new();
    case.sh_ok("mkfifo fifo; printf '#!/bin/sh\\nread -r line <fifo' >editor; chmod +x editor");
    let editor =
        case.start(&format!("env EDITOR={}/editor boltfs edit db b/k", case.dir().display()));
    case.await_locked();
    let waiting = case.start("boltfs rm db b/k");
    await_waiting_for_lock(&case, &waiting);
    case.sh_ok("echo >fifo");
    assert_eq!((editor.end().0, waiting.end().0), (0, 0));
    assert_eq!(case.value("b", "k"), None);
}

// Proves U71.
#[test]
#[ignore = "slow: scripts/test --all"]
fn the_wait_lasts_as_long_as_the_other_command_works() {
    let case = Case::new();
    // A renamed bash works until the waiting command has said so, after the limit for idle ones.
    case.sh_ok("cp /bin/bash boltfs; echo 'until [ -s notice ]; do :; done' >compact");
    let holder = case.start("bash -c 'exec flock --no-fork db ./boltfs compact'");
    holder.await_program("boltfs");
    case.sh_ok(&format!("boltfs rm db b/k 2>notice; grep 'pid {}' notice", holder.id()));
    assert_eq!(case.value("b", "k"), None);
}
