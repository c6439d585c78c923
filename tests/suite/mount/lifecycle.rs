//! The lifecycle of a mount: starting, locking, signals and unmounting.

use std::fs;
use std::path::Path;

use crate::common::case::{Case, assert_failed, signal};
use crate::common::process::{WAIT_LIMIT, is_root, needs_root, wait_until};
use crate::common::{Oracle, Tree};
use crate::mount::lock_holder::await_waiting_for_lock;

// Proves T8, T10.
#[test]
fn mount_and_umount_return_when_they_are_done() {
    let case = Case::new();
    let before = fs::metadata(case.db()).unwrap();
    let content = fs::read(case.db()).unwrap();
    let output = case.boltfs(&["db", "mnt"]).expect_success();
    assert_eq!((output.text().as_str(), output.stderr.as_str()), ("", ""));
    let line = case.mount_entry().expect("not mounted when the command returns");
    let source = format!(" - fuse.boltfs {} rw,", case.db().display());
    assert!(line.contains(&source), "{line}");
    assert!(line.contains(" rw,nosuid,nodev,"), "{line}");
    // If only root has access, the kernel need not check permissions.
    let checks_permissions = line.contains(",default_permissions");
    assert_eq!(checks_permissions, !is_root(), "{line}");
    assert!(case.is_locked());
    assert_eq!(case.sh("cat mnt/b/k").text(), "value");
    // The daemon has left the caller's working directory and session.
    let daemon = case.daemon();
    let directory = fs::read_link(format!("/proc/{daemon}/cwd")).unwrap();
    assert_eq!(directory, Path::new("/"));
    let stat = fs::read_to_string(format!("/proc/{daemon}/stat")).unwrap();
    assert!(stat.starts_with(&format!("{daemon} (boltfs) ")), "{stat}");
    let session = stat.split(' ').nth(5).unwrap();
    assert_eq!(session, daemon.to_string());

    case.boltfs(&["umount", "mnt"]).expect_success();
    // The lock is released before `umount` returns.
    assert!(!case.is_locked());
    assert!(case.mount_entry().is_none());
    let after = fs::metadata(case.db()).unwrap();
    assert_eq!(fs::read(case.db()).unwrap(), content);
    assert_eq!(before.modified().unwrap(), after.modified().unwrap());
}

// Proves T2.
#[test]
fn umount_commits() {
    let case = Case::new();
    case.boltfs(&["db", "mnt"]).expect_success();
    case.sh_ok(
        "
        rm mnt/b/k
        printf new > mnt/b/n
        mkdir mnt/c
        echo x > mnt/c/4913
    ",
    );
    // Nothing is written before the unmount.
    let before = fs::read(case.db()).unwrap();
    case.boltfs(&["umount", "mnt"]).expect_success();
    assert_ne!(fs::read(case.db()).unwrap(), before);
    assert_eq!(case.value("b", "k"), None);
    assert_eq!(case.value("b", "n").as_deref(), Some("new"));
    assert_eq!(case.value("c", "4913").as_deref(), Some("x\n"));
}

// Proves T3.
#[test]
fn umount_discard_drops_everything() {
    let case = Case::new();
    let before = fs::read(case.db()).unwrap();
    case.sh_ok("boltfs db mnt; rm mnt/b/k; echo new > mnt/b/n");
    case.boltfs(&["umount", "--discard", "mnt"]).expect_success();
    assert_eq!(fs::read(case.db()).unwrap(), before);
    assert!(case.mount_entry().is_none() && !case.is_locked());
}

#[test]
fn a_refused_discard_is_forgotten() {
    let case = Case::new();
    case.sh_ok("boltfs db mnt; echo new > mnt/b/n");
    let user = case.start("env -C mnt sleep 600");
    user.await_program("sleep");
    let output = case.boltfs(&["umount", "--discard", "mnt"]);
    assert_failed(&output, 1, "is in use");
    drop(user);
    let output = case.boltfs(&["umount", "mnt"]).expect_success();
    assert!(output.stderr.contains("committed transaction"), "{output}");
    assert_eq!(case.value("b", "n").as_deref(), Some("new\n"));
}

#[test]
fn relative_paths_are_resolved_in_the_callers_directory() {
    let case = Case::new();
    case.sh_ok(
        "
        mkdir sub
        ln -s ../mnt sub/link
        cd sub
        boltfs ../db link/
    ",
    );
    assert!(case.mount_entry().is_some());
    case.sh_ok("cd sub; boltfs umount link");
    assert!(case.mount_entry().is_none());
}

#[test]
fn a_database_named_like_a_command_can_be_given_as_a_path() {
    let case = Case::new();
    case.sh_ok(
        "
        mv db umount
        boltfs ./umount mnt
        grep -qx value mnt/b/k
        boltfs umount mnt
        mv umount db
    ",
    );
}

// Proves T8.
#[test]
fn readers_share_the_lock() {
    let case = Case::new();
    case.boltfs(&["-r", "db", "mnt"]).expect_success();
    let line = case.mount_entry().unwrap();
    assert!(line.contains(" ro,nosuid,nodev,"), "{line}");
    case.sh_ok("mkdir two three");
    case.boltfs(&["-o", "ro", "db", "two"]).expect_success();
    assert_failed(&case.boltfs(&["db", "three"]), 1, "is mounted on");
    assert_failed(&case.sh("echo x > mnt/b/k"), 1, "Read-only file system");
    assert_failed(&case.sh("rm mnt/b/k"), 1, "Read-only file system");
    case.boltfs(&["umount", "mnt"]).expect_success();
    assert!(case.is_locked());
    case.boltfs(&["umount", "two"]).expect_success();
    assert!(!case.is_locked());
}

// Proves T2.
#[test]
fn every_kind_of_unmount_commits() {
    let case = Case::new();
    let unmounts = if is_root() {
        &["umount mnt", "umount -l mnt", "fusermount3 -u mnt"][..]
    } else {
        &["fusermount3 -u mnt", "fusermount3 -uz mnt"]
    };
    for unmount in unmounts {
        case.sh_ok(&format!("boltfs db mnt; echo '{unmount}' > mnt/b/k; {unmount}"));
        case.await_end();
        // The value had no final newline, so the one from `echo` is stripped.
        assert_eq!(case.value("b", "k").as_deref(), Some(*unmount));
    }
}

// Proves T2.
#[test]
#[ignore = "slow: scripts/test --all"]
fn signals_commit() {
    let case = Case::new();
    for name in ["INT", "TERM"] {
        let foreground = case.start("boltfs -f db mnt");
        case.await_mounted();
        case.sh_ok(&format!("printf {name} > mnt/b/k"));
        foreground.signal(name);
        let (status, stderr) = foreground.end();
        assert_eq!(status, 0, "{stderr}");
        assert!(stderr.contains("committed transaction"), "{stderr}");
        assert!(case.mount_entry().is_none());
        assert_eq!(case.value("b", "k").as_deref(), Some(name));
    }
    // A daemon in the background commits too.
    case.sh_ok("boltfs db mnt; echo background > mnt/b/k");
    signal("TERM", &case.daemon().to_string());
    case.await_end();
    assert_eq!(case.value("b", "k").as_deref(), Some("background"));
}

// Proves T67.
#[test]
fn a_signal_ends_a_busy_mount_too() {
    let case = Case::new();
    let foreground = case.start("boltfs -f db mnt");
    case.await_mounted();
    let user = case.start("sleep 600 < mnt/b/k");
    case.sh_ok(&format!(
        "until readlink /proc/{}/fd/0 | grep mnt/b/k; do sleep 0.05; done; echo more > mnt/b/more",
        user.id()
    ));
    foreground.signal("TERM");
    let (status, stderr) = foreground.end();
    assert_eq!(status, 0, "{stderr}");
    // The daemon did not wait for the end of the FUSE session.
    assert!(!stderr.contains("is still used"), "{stderr}");
    let busy = format!("is in use: sleep (pid {})", user.id());
    assert!(stderr.contains(&busy), "{stderr}");
    assert!(stderr.contains("committed transaction"), "{stderr}");
    assert!(case.mount_entry().is_none());
    assert_eq!(case.value("b", "more").as_deref(), Some("more\n"));
}

// Proves T69.
#[test]
fn a_killed_discard_leaves_the_edits_in_the_journal_as_root() {
    needs_root!();
    let case = Case::new();
    let before = fs::read(case.db()).unwrap();
    // A copy of the mount in another namespace delays the end of the session.
    let lines = r#"
        boltfs db mnt
        echo new > mnt/b/k
        unshare -m --propagation private sleep 600 > /dev/null 2>&1 &
        ns=$!
        until grep -q sleep /proc/$ns/comm; do sleep 0.05; done
        boltfs umount --discard mnt &
        umount=$!
        while grep -q "fuse.boltfs $PWD/db " /proc/self/mountinfo; do
            sleep 0.01
        done
        kill -9 $umount
        wait $umount || true
        kill $ns"#;
    case.sh_ok(lines);
    case.await_end();
    assert!(fs::read(case.db()).unwrap() == before);
    case.sh_ok("boltfs --recover db mnt; boltfs umount mnt");
    assert_eq!(case.value("b", "k").as_deref(), Some("new"));
}

// Proves T84.
#[test]
fn edits_are_rescued_if_the_database_was_replaced() {
    let case = Case::new();
    case.sh_ok(
        "
        boltfs db mnt
        printf mine > mnt/b/k
        cp db other
        mv other db
    ",
    );
    let before = fs::read(case.db()).unwrap();
    let output = case.boltfs(&["umount", "mnt"]);
    assert_failed(&output, 1, "NOT COMMITTED: ");
    assert_eq!(fs::read(case.db()).unwrap(), before);
    // A mount of the rescued file recognizes that it has the edits of the journal.
    assert!(case.join("db.boltfs-journal").exists());
    case.sh_ok("cp db other; mv db.rescued-* db");
    assert_eq!(case.value("b", "k").as_deref(), Some("mine"));
    case.sh_ok(
        "
        cp db.boltfs-journal other.boltfs-journal
        boltfs db mnt
        boltfs umount mnt
    ",
    );
    assert!(!case.join("db.boltfs-journal").exists());
    // With the original database, the journal can still be recovered.
    case.sh_ok(
        "
        boltfs --recover other mnt
        grep -q mine mnt/b/k
        boltfs umount mnt
    ",
    );
}

#[test]
fn an_interrupted_start_leaves_nothing() {
    let case = Case::new();
    let holder = case.start("flock --no-fork db sleep 600");
    case.await_locked();
    let waiting = case.start("boltfs --wait 600 db mnt");
    await_waiting_for_lock(&case, &waiting);
    waiting.signal_group("INT");
    let (status, stderr) = waiting.end();
    assert_eq!(status, 128 + 2, "{stderr}");
    // No process is left that could mount once the lock is free.
    wait_until("no daemon is left", WAIT_LIMIT, || case.daemons().is_empty());
    drop(holder);
    assert!(case.mount_entry().is_none() && !case.is_locked());
}

#[test]
fn no_file_of_the_caller_stays_open() {
    let case = Case::new();
    // This would hang if the daemon kept stderr open, and fail if it kept descriptor 9.
    let output = case.sh(r#"
        exec 9>lock
        flock 9
        out=$(boltfs db mnt 2>&1)
        echo "[$out]"
        exec 9>&-
        flock -n lock echo free
        grep -qx value mnt/b/k
        boltfs umount mnt
    "#);
    assert_eq!(output.expect_success().text(), "[]\nfree\n");
}

#[test]
fn a_dead_mount_is_replaced() {
    let case = Case::new();
    case.sh_ok("boltfs db mnt; printf edited > mnt/b/k");
    signal("KILL", &case.daemon().to_string());
    case.await_unlocked();
    let output = case.boltfs(&["--recover", "db", "mnt"]).expect_success();
    assert!(output.stderr.contains("removed a stale mount"), "{output}");
    case.boltfs(&["umount", "mnt"]).expect_success();
    assert!(case.mount_entry().is_none());
    assert_eq!(case.value("b", "k").as_deref(), Some("edited"));
}

#[test]
fn umount_fails_without_a_report_as_root() {
    needs_root!();
    let case = Case::new();
    // A copy of the mount in another namespace delays the end of the session.
    case.sh_ok(
        "
        boltfs db mnt
        unshare -m --propagation private sleep 600 > /dev/null 2>&1 &
        echo $! > ns
        until grep -q sleep /proc/$(cat ns)/comm || pgrep -P $(cat ns) sleep; do
            sleep 0.05
        done
    ",
    );
    let daemon = case.daemon().to_string();
    let client = case.start("boltfs umount mnt 2> msgs");
    // Wait until umount reports that it is waiting for the daemon.
    let read_stderr = || fs::read_to_string(case.join("msgs")).unwrap_or_default();
    wait_until("umount waits for the daemon", WAIT_LIMIT, || {
        read_stderr().contains("another mount namespace")
    });
    signal("KILL", &daemon);
    let (status, _) = client.end();
    let stderr = read_stderr();
    case.sh_ok("kill $(cat ns)");
    assert_eq!(status, 1, "{stderr}");
    let expected = "ended without saying whether the edits were committed";
    assert!(stderr.contains(expected), "{stderr}");
}

#[test]
fn create_makes_a_new_database() {
    let case = Case::with(|_| ());
    case.sh_ok(
        "
        boltfs --create db mnt
        mkdir mnt/first
        echo x > mnt/first/key
        boltfs umount mnt
    ",
    );
    assert_eq!(case.value("first", "key").as_deref(), Some("x\n"));
    case.refuses(&["--create", "db", "mnt"]);
    case.sh_ok("boltfs --create empty mnt; boltfs umount mnt");
    let empty = Oracle::shared().dump(&case.join("empty")).unwrap();
    Tree::default().assert_same(&empty, "a new database");
    // If the mount fails, the new file is removed.
    case.refuses(&["--create", "other", "none"]);
    assert!(!case.join("other").exists());
}

#[test]
fn a_second_mount_point_is_named_as_root() {
    let case = Case::new();
    let output = case.sh("
        boltfs db mnt
        mkdir second
        $as_root mount --bind mnt second
        not boltfs umount mnt 2> msgs
        cat msgs
        $as_root umount second
        boltfs umount mnt
    ");
    assert!(output.expect_success().text().contains("/second as well"));
}

#[test]
#[ignore = "slow: scripts/test --all"]
fn a_copy_in_another_namespace_does_not_delay_the_commit_as_root() {
    needs_root!();
    let case = Case::new();
    let lines = "
        boltfs db mnt
        echo new > mnt/b/k
        unshare -m --propagation private sleep 600 > /dev/null 2>&1 &
        ns=$!
        until grep -q sleep /proc/$ns/comm; do sleep 0.05; done
        boltfs umount mnt
        kill $ns";
    let output = case.sh_ok(lines);
    assert!(output.stderr.contains("committed transaction"), "{output}");
    assert!(case.mount_entry().is_none() && !case.is_locked());
    assert_eq!(case.value("b", "k").as_deref(), Some("new"));
}

#[test]
fn root_cannot_execute_a_file_without_execute_bits() {
    let case = Case::new();
    case.boltfs(&["db", "mnt"]).expect_success();
    case.sh_ok("test -x mnt/b && test -r mnt/b/k && test -w mnt/b/k && cd mnt/b");
    assert_eq!(case.sh("test -x mnt/b/k").code(), Some(1));
    assert_failed(
        &case.sh("printf '#!/bin/sh\necho ran' > mnt/b/k; mnt/b/k"),
        126,
        "Permission denied",
    );
    let ran = case.sh("chmod u+x mnt/b/k && test -x mnt/b/k && mnt/b/k && chmod a-x mnt/b/k");
    assert_eq!(ran.expect_success().text(), "ran\n");
    assert_eq!(case.sh("test -x mnt/b/k").code(), Some(1));
    case.boltfs(&["umount", "--discard", "mnt"]).expect_success();
}

#[test]
#[ignore = "slow: scripts/test --all"]
fn small_files_are_prefetched_unless_noprefetch() {
    for option in ["", "-r", "-o noprefetch"] {
        let case = Case::new();
        case.sh_ok(&format!("boltfs {option} db mnt"));
        let status = case.sh_ok("boltfs status mnt").text();
        let is_disabled = option == "-o noprefetch";
        assert_eq!(status.contains("not read ahead: -o noprefetch"), is_disabled, "{status}");

        let threads = fs::read_dir(format!("/proc/{}/task", case.daemon())).unwrap();
        let has_thread = threads
            .flatten()
            .filter_map(|thread| fs::read_to_string(thread.path().join("comm")).ok())
            .any(|name| name == "prefetch\n");
        assert_eq!(has_thread, !is_disabled, "{status}");

        assert_eq!(case.sh("cat mnt/b/k").text(), "value");
        case.boltfs(&["umount", "mnt"]).expect_success();
    }
}
