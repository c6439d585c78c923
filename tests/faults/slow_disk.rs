//! A slow disk: commands report their progress, and readers do not wait for it.

use std::ffi::OsStr;

use crate::common::case::{Case, assert_failed, signal};
use crate::common::process::{needs_root, processes_with};
use crate::create_database;
use crate::syscall_errors::inject;

// Proves T64.
#[test]
fn a_slow_commit_prints_a_notice_as_root() {
    needs_root!();
    let case = Case::with(create_database);
    case.sh("boltfs db mnt; printf hello > mnt/b/k")
        .expect_success();
    let strace = inject(&case, "fdatasync", "delay_enter=3s:when=1");
    let output = case.boltfs(&["umount", "mnt"]).expect_success();
    drop(strace);
    let lines: Vec<_> = output.stderr.lines().collect();
    assert_eq!(lines.len(), 2, "{output}");
    assert!(
        // A small database is checked at once, so the message must not blame the check.
        lines[0].starts_with("boltfs: still at work on ") && lines[0].ends_with("/db"),
        "{output}"
    );
    assert!(
        lines[1].starts_with("boltfs: committed transaction "),
        "{output}"
    );
}

/// A discard involves no commit, so it prints no progress message about one.
#[test]
fn a_slow_discard_prints_no_commit_notice_as_root() {
    needs_root!();
    let case = Case::with(create_database);
    case.sh("boltfs db mnt; echo hello > mnt/b/k")
        .expect_success();
    let strace = inject(&case, "unlink,unlinkat", "delay_enter=3s:when=1");
    let output = case
        .boltfs(&["umount", "--discard", "mnt"])
        .expect_success();
    drop(strace);
    let trace = std::fs::read_to_string(case.join("trace")).unwrap();
    assert!(trace.contains("db.boltfs-journal"), "{trace}");
    assert_eq!(output.stderr.lines().count(), 1, "{output}");
    assert!(!output.stderr.contains("at work"), "{output}");
}

/// Each sync takes six seconds. All reads must finish before the first sync or commit does.
// Proves C14, T92.
#[test]
fn readers_do_not_wait_for_a_slow_disk() {
    let case = Case::with(create_database);
    case.sh("boltfs db mnt
         mkdir mnt/c mnt/d
         echo x > mnt/c/k
         echo commit > mnt/.boltfs/control")
        .expect_success();
    // The rounds block on the creation of the journal, on an fsync, and on a commit. Other edits
    // wait behind each of them.
    for (blocking_edit, others) in [
        (
            "echo 1 > mnt/c/one",
            "echo 2 > mnt/c/two & echo 3 > mnt/d/three &",
        ),
        (
            "sync mnt/c/one",
            "sync mnt/c/k & sync mnt/d/three & echo 4 > mnt/d/four",
        ),
        (
            "echo commit > mnt/.boltfs/control",
            "sleep 0.5; echo 5 > mnt/c/five & echo 6 > mnt/c/six & rm mnt/d/three & sync mnt/c/k &",
        ),
    ] {
        let slow = inject(&case, "fdatasync,fsync", "delay_enter=6000000");
        let output = case.sh(&format!(
            "exec 3>&1 > /dev/null 2>&1
             {{ ( {blocking_edit}; echo over > over ) & {others}
             }} 3>&-
             sleep 0.5
             for i in 1 2 3; do ls -l mnt/b; cat mnt/b/key02?; ls mnt; done
             cat mnt/.boltfs/pending; stat mnt/b/key030
             [ -e over ] && echo waited >&3; true"
        ));
        assert_eq!(output.expect_success().text(), "");
        drop(slow);
        case.sh("until [ -e over ]; do sleep 0.05; done
             rm over")
            .expect_success();
    }
    case.sh(
        "until [ -e mnt/c/six ] && [ -e mnt/c/five ] && not [ -e mnt/d/three ]; do sleep 0.05; done
         boltfs umount mnt",
    )
    .expect_success();
    assert_eq!(case.value("c", "six").as_deref(), Some("6\n"));
    assert_eq!(case.value("d", "three"), None);
}

/// A failing disk can take half a minute for each read. Here the database is a value in a second
/// mount, whose daemon is stopped. More readers block on it than there are FUSE threads.
#[test]
fn cached_reads_do_not_wait_for_blocked_ones() {
    let case = Case::with(create_database);
    case.sh("for n in 1 2 3 4 5 6 7 8; do
             head -c 5000000 /dev/urandom > large$n
             boltfs put db b/large$n large$n
         done
         boltfs put db b/text <(echo text)
         mkdir disk
         boltfs --create outer disk
         mkdir disk/b
         cp db disk/b/db
         boltfs umount disk
         boltfs -r outer disk
         boltfs -r disk/b/db mnt
         ls -lR mnt > listed
         cat mnt/b/text")
        .expect_success();
    let outer_daemon = processes_with(&[OsStr::new("--serving"), OsStr::new("outer")])
        .iter()
        .find(|pid| case.daemons().contains(pid))
        .unwrap()
        .to_string();
    signal("STOP", &outer_daemon);
    let reading =
        case.start("sh -c 'for n in 1 2 3 4 5 6 7 8; do cmp mnt/b/large$n large$n & done; wait'");
    let others = case.sh("sleep 1
         timeout 20 ls -lR mnt | cmp - listed
         timeout 20 cat mnt/b/text mnt/.boltfs/pending");
    signal("CONT", &outer_daemon);
    assert_eq!(others.expect_success().text(), "text\n");
    assert_eq!(reading.end(), (0, String::new()));
    case.sh("boltfs umount mnt; boltfs umount disk")
        .expect_success();
}

#[test]
fn a_slow_commit_shows_progress_on_a_terminal() {
    let case = Case::with(create_database);
    case.sh("boltfs db mnt
         for n in $(seq 9); do
             head -c 1M /dev/zero > mnt/b/large$n
         done")
        .expect_success();
    let _strace = inject(&case, "pwrite64", "delay_enter=200000");
    let output = case.sh("script -qec 'boltfs commit mnt' typescript; tr '\\r' '\\n' < typescript");
    let text = output.expect_success().text();
    assert!(text.contains("writing db: "), "{text}");
    assert!(text.contains("committed transaction"), "{text}");
}

/// Another file is renamed over the database while a commit writes.
#[test]
fn a_database_that_is_replaced_during_a_commit_is_left_alone_as_root() {
    needs_root!();
    let case = Case::with(create_database);
    case.sh("cp db new; boltfs db mnt; echo edited > mnt/b/k")
        .expect_success();
    let _strace = inject(&case, "pwrite64", "delay_enter=1000000");
    let output = case.sh(
        "boltfs umount mnt & until grep -q pwrite64 trace; do sleep 0.01; done
         mv new db
         wait $!",
    );
    assert_failed(&output, 1, "it was moved or replaced meanwhile");
    assert_failed(&output, 1, "Your edits are safe");
}
