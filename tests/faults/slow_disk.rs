//! A slow disk: commands report their progress, and readers do not wait for it.

use std::ffi::OsStr;
use std::fs;

use crate::common::case::{Case, Running, signal};
use crate::common::process::{WAIT_LIMIT, needs_root, processes_with, wait_until};
use crate::common::steps::inject;
use crate::create_database;

/// Blocks the daemon's system calls `calls` until the returned strace is dropped.
fn block_calls(case: &Case, calls: &str) -> Running {
    inject(case, calls, &format!("delay_enter={}s", WAIT_LIMIT.as_secs()))
}

/// Waits until the daemon has entered a traced system call whose name contains `name`.
fn await_call(case: &Case, name: &str) {
    wait_until("the daemon enters the call", WAIT_LIMIT, || {
        fs::read_to_string(case.join("trace")).unwrap().contains(name)
    });
}

/// Starts a simple shell command, and waits until it is blocked or has exited.
fn start_until_blocked(case: &Case, command: &str) -> Running {
    /// A short wait for the disk during `exec` must not count as blocked.
    const QUIET_POLLS: u32 = 40;
    let process = case.start(&format!("bash -c '{command}'"));
    let mut previous = String::new();
    let mut quiet_polls = 0;
    wait_until("the command is blocked", WAIT_LIMIT, || {
        // The status counts context switches, so it changes whenever the process wakes up.
        let status = fs::read_to_string(format!("/proc/{}/status", process.id())).unwrap();
        // `SigQ` counts the signals of all processes of the user, so it changes on a busy machine.
        let status: String = status.lines().filter(|line| !line.starts_with("SigQ:")).collect();
        let is_quiet = status == previous && !status.contains("(running)");
        quiet_polls = if is_quiet { quiet_polls + 1 } else { 0 };
        previous = status;
        quiet_polls == QUIET_POLLS
    });
    process
}

#[test]
#[ignore = "slow: scripts/test --all"]
fn a_slow_commit_prints_a_notice_as_root() {
    needs_root!();
    let case = Case::with(create_database);
    case.sh_ok("boltfs db mnt; printf hello > mnt/b/k");
    let strace = inject(&case, "fdatasync", "delay_enter=3s:when=1");
    let output = case.boltfs(&["umount", "mnt"]).expect_success();
    drop(strace);
    let lines: Vec<_> = output.stderr.lines().collect();
    assert_eq!(lines.len(), 2, "{output}");
    // A small database is checked at once, so the message must not blame the check.
    assert_eq!(lines[0], "boltfs: still at work on db", "{output}");
    assert!(lines[1].starts_with("boltfs: committed transaction "), "{output}");
}

/// A discard involves no commit, so it prints no progress message about one.
#[test]
#[ignore = "slow: scripts/test --all"]
fn a_slow_discard_prints_no_commit_notice_as_root() {
    needs_root!();
    let case = Case::with(create_database);
    case.sh_ok("boltfs db mnt; echo hello > mnt/b/k");
    let strace = inject(&case, "unlink,unlinkat", "delay_enter=3s:when=1");
    let output = case.boltfs(&["umount", "--discard", "mnt"]).expect_success();
    drop(strace);
    let trace = std::fs::read_to_string(case.join("trace")).unwrap();
    assert!(trace.contains("db.boltfs-journal"), "{trace}");
    assert_eq!(output.stderr.lines().count(), 1, "{output}");
    assert!(!output.stderr.contains("at work"), "{output}");
}

/// A command that waits for a sync, and the commands that run meanwhile.
struct Stall {
    cause: &'static str,
    /// The commands that may wait behind `cause`.
    queued: &'static [&'static str],
    /// The edits that must not wait.
    unaffected: &'static [&'static str],
}

/// The creation of the journal, an fsync, and a commit. Each uses the files of the earlier ones.
const STALLS: [Stall; 3] = [
    Stall {
        cause: "echo 1 > mnt/c/one",
        queued: &["echo 2 > mnt/c/two", "echo 3 > mnt/d/three"],
        unaffected: &[],
    },
    Stall {
        cause: "sync mnt/c/one",
        queued: &["sync mnt/c/k", "sync mnt/d/three"],
        unaffected: &["echo 4 > mnt/d/four"],
    },
    Stall {
        cause: "echo commit > mnt/.boltfs/control",
        queued: &["echo 5 > mnt/c/five", "echo 6 > mnt/c/six", "rm mnt/d/three", "sync mnt/c/k"],
        unaffected: &[],
    },
];

// Proves T92.
#[test]
#[ignore = "slow: scripts/test --all"]
fn readers_do_not_wait_for_a_slow_disk() {
    let case = Case::with(create_database);
    case.sh_ok(
        "boltfs db mnt
         mkdir mnt/c mnt/d
         echo x > mnt/c/k
         echo commit > mnt/.boltfs/control",
    );
    for stall in STALLS {
        let strace = block_calls(&case, "fdatasync,fsync");
        let mut cause = start_until_blocked(&case, stall.cause);
        await_call(&case, "sync");
        let queued: Vec<_> =
            stall.queued.iter().map(|command| start_until_blocked(&case, command)).collect();

        let edits = case.sh(&stall.unaffected.join("\n"));
        let reads = case.sh("for i in 1 2 3; do
                 ls -l mnt/b
                 cat mnt/b/key02?
                 ls mnt
             done
             cat mnt/.boltfs/pending
             stat mnt/b/key030");
        let is_still_blocked = cause.is_running();
        drop(strace);

        edits.expect_success();
        reads.expect_success();
        assert!(is_still_blocked, "the reads waited for `{}`", stall.cause);
        for command in queued.into_iter().chain([cause]) {
            assert_eq!(command.end(), (0, String::new()), "{}", stall.cause);
        }
    }
    case.boltfs(&["umount", "mnt"]).expect_success();
    assert_eq!(case.value("c", "five").as_deref(), Some("5\n"));
    assert_eq!(case.value("c", "six").as_deref(), Some("6\n"));
    assert_eq!(case.value("d", "three"), None);
}

/// A failing disk can take half a minute for each read. Here the database is a value in a second
/// mount, whose daemon is stopped. More readers block on it than there are FUSE threads.
#[test]
#[ignore = "slow: scripts/test --all"]
fn cached_reads_do_not_wait_for_blocked_ones() {
    let case = Case::with(create_database);
    case.sh_ok(
        "for n in 1 2 3 4 5 6 7 8; do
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
         cat mnt/b/text",
    );
    let outer_daemon = processes_with(&[OsStr::new("--serving"), OsStr::new("outer")])
        .iter()
        .find(|pid| case.daemons().contains(pid))
        .unwrap()
        .to_string();
    signal("STOP", &outer_daemon);
    let blocked_readers: Vec<_> = (1..=8)
        .map(|n| start_until_blocked(&case, &format!("cmp mnt/b/large{n} large{n}")))
        .collect();
    let others = case.sh("timeout 20 ls -lR mnt | cmp - listed
         timeout 20 cat mnt/b/text mnt/.boltfs/pending");
    signal("CONT", &outer_daemon);
    assert_eq!(others.expect_success().text(), "text\n");
    for reader in blocked_readers {
        assert_eq!(reader.end(), (0, String::new()));
    }
    case.sh_ok("boltfs umount mnt; boltfs umount disk");
}

#[test]
#[ignore = "slow: scripts/test --all"]
fn a_slow_commit_shows_progress_on_a_terminal() {
    let case = Case::with(create_database);
    case.sh_ok(
        "boltfs db mnt
         for n in $(seq 9); do
             head -c 1M /dev/zero > mnt/b/large$n
         done",
    );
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
    case.sh_ok("cp db new; boltfs db mnt; echo edited > mnt/b/k");
    let strace = block_calls(&case, "pwrite64");
    let umount = case.start("boltfs umount mnt");
    await_call(&case, "pwrite64");
    fs::rename(case.join("new"), case.db()).unwrap();
    drop(strace);

    let (status, stderr) = umount.end();
    assert_eq!(status, 1, "{stderr}");
    assert!(stderr.contains("it was moved or replaced meanwhile"), "{stderr}");
    assert!(stderr.contains("your edits are safe"), "{stderr}");
}
