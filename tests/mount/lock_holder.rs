//! A database that is in use: who holds its lock is named, whatever that is.

use std::fs;
use std::time::{Duration, Instant};

use crate::common::case::{Case, assert_failed, signal};
use crate::common::process::{needs_root, run_within, wait_until};

// Proves T8.
#[test]
fn the_holder_of_the_lock_is_named() {
    let case = Case::new();
    let holder = case.start("flock --no-fork db sleep 600");
    case.await_locked();
    let who = format!(
        "is in use by sleep (pid {}). Stop that process first.",
        holder.id()
    );
    let output = case.boltfs(&["db", "mnt"]);
    assert_failed(&output, 1, &who);
    assert!(!output.stderr.contains("It still has the lock"), "{output}");
    assert_failed(&case.boltfs(&["-r", "db", "mnt"]), 1, &who);
    let start = Instant::now();
    let look = format!(
        "To look meanwhile: boltfs -r --snapshot {} MOUNTPOINT",
        case.join("db").display()
    );
    let waited = format!("{who} It still has the lock after 1 second. {look}\n");
    assert_failed(&case.boltfs(&["--wait", "1", "db", "mnt"]), 1, &waited);
    assert!(start.elapsed() >= Duration::from_secs(1));

    let mut waiting = case.start("boltfs --wait 60 db mnt");
    std::thread::sleep(Duration::from_millis(300));
    assert!(waiting.is_running() && case.mount_entry().is_none());
    drop(holder);
    assert_eq!(waiting.end(), (0, String::new()));
    case.boltfs(&["umount", "mnt"]).expect_success();
}

// Proves T8.
/// The process that served a mount commits after a plain `umount`: the next command waits for it.
#[test]
fn the_next_command_waits_for_the_commit_after_umount() {
    let case = Case::new();
    case.sh("boltfs db mnt; echo new > mnt/b/k")
        .expect_success();
    let user = case.start("sleep 3 < mnt/b/k");
    case.sh(&format!(
        "until readlink /proc/{}/fd/0 | grep mnt/b/k; do sleep 0.05; done; fusermount3 -uz mnt
         boltfs cat db b/k",
        user.id()
    ))
    .expect_success();
    assert_eq!(case.value("b", "k").as_deref(), Some("new"));
}

#[test]
fn a_mount_is_found_by_every_name_of_its_database() {
    let case = Case::new();
    case.sh("ln db hard; mkdir other; boltfs db mnt")
        .expect_success();
    let named = format!(
        "/hard is mounted on {0} already. Work there, or unmount it first: boltfs umount {0}\n",
        case.join("mnt").display()
    );
    assert_failed(&case.boltfs(&["hard", "other"]), 1, &named);
    let server = case.daemon();
    let user = case.start("sleep 600 < mnt/b/k");
    case.sh(&format!(
        "until readlink /proc/{}/fd/0 | grep mnt/b/k; do sleep 0.05; done; fusermount3 -uz mnt",
        user.id()
    ))
    .expect_success();
    let hidden = format!(
        "/db is in use by boltfs (pid {server}). It was unmounted. Its daemon commits and \
         exits as soon as no process uses the mount any more. (--wait SECONDS \
         waits for the lock.)\n"
    );
    assert_failed(&case.boltfs(&["db", "other"]), 1, &hidden);
    drop(user);
    case.sh("boltfs --wait 60 db other; boltfs umount other")
        .expect_success();
    // A check has none.
    case.sh("cp /bin/bash boltfs; mkfifo fifo; echo 'read -r line < fifo' > check")
        .expect_success();
    let check = case.start("bash -c 'exec 9< db; flock 9; exec ./boltfs check'");
    let comm = format!("/proc/{}/comm", check.id());
    wait_until("it has the lock", Duration::from_secs(30), || {
        fs::read_to_string(&comm).is_ok_and(|comm| comm.trim() == "boltfs")
    });
    let stop = format!(
        "/db is in use by boltfs (pid {}). Stop that process first. (--wait",
        check.id()
    );
    assert_failed(&case.boltfs(&["db", "other"]), 1, &stop);
}

#[test]
fn a_mount_in_another_namespace_is_named_as_root() {
    needs_root!();
    let case = Case::new();
    case.sh_in_namespace("boltfs db mnt; mkdir other; echo edit > mnt/b/k")
        .expect_success();
    assert!(case.mount_entry().is_none());
    let server = case.daemon();
    let there = format!(
        "/db is mounted on {0} already, by boltfs (pid {server}), in another mount namespace. To \
         commit its edits and end it: kill {server}\n",
        case.join("mnt").display()
    );
    assert_failed(&case.boltfs(&["db", "other"]), 1, &there);
    signal("TERM", &server.to_string());
    case.await_end();
    assert_eq!(case.value("b", "k").as_deref(), Some("edit"));
}

#[test]
fn a_lock_left_to_another_process_is_traced() {
    let case = Case::new();
    // The process that took the lock ends; its child still has the file open.
    let pid = case.sh("exec 9<db; flock 9; sleep 600 > /dev/null 2>&1 & echo $!");
    let pid = pid.text().trim().to_owned();
    let output = case.boltfs(&["db", "mnt"]);
    signal("KILL", &pid);
    assert_failed(&output, 1, &format!("is in use by sleep (pid {pid})"));
}

// Proves T8.
#[test]
fn the_holder_is_named_while_another_file_system_hangs() {
    let hung = Case::new();
    hung.boltfs(&["db", "mnt"]).expect_success();
    let case = Case::new();
    // The process that took the lock has ended: all of them are looked at, and one has a file open
    // of which nobody answers anything.
    let pid = case.sh("exec 9<db; flock 9; sleep 600 > /dev/null 2>&1 & echo $!");
    let pid = pid.text().trim().to_owned();
    let pending = hung.join("mnt/.boltfs/pending");
    let user = case.start(&format!("sleep 600 < {}", pending.display()));
    let open = format!("/proc/{}/fd/0", user.id());
    wait_until("the file is open", Duration::from_secs(30), || {
        fs::read_link(&open).is_ok_and(|file| file == pending)
    });
    let server = hung.daemon().to_string();
    signal("STOP", &server);
    let output = run_within(
        Duration::from_secs(20),
        case.command("boltfs").args(["db", "mnt"]),
    );
    signal("CONT", &server);
    signal("KILL", &pid);
    assert_failed(&output, 1, &format!("is in use by sleep (pid {pid})"));
    drop(user);
    hung.boltfs(&["umount", "mnt"]).expect_success();
}
