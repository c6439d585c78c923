//! Uses strace to fail, delay or kill the mount daemon at each system call of a commit.

use std::ffi::OsStr;
use std::path::Path;

use crate::common::case::{Case, Running, assert_failed, signal};
use crate::common::process::{needs_root, processes_with};
use crate::common::{Oracle, Tree};
use crate::create_database;

/// The system calls with which a commit changes the disk.
const CALLS: [&str; 6] = [
    "pwrite64",
    "ftruncate",
    "fallocate",
    "fdatasync",
    "fsync",
    "unlink",
];

/// The two ways to commit: while the mount continues, and at the unmount.
const COMMITS: [&str; 2] = ["echo commit > mnt/.boltfs/control", "boltfs umount mnt"];

/// Edits whose commit reuses free pages and also grows the file.
const EDIT: &str =
    "echo hello > mnt/b/k; rm mnt/b/key01?; head -c 20000 /dev/zero > mnt/b/large; mkdir mnt/n";

fn content(file: &Path) -> Tree {
    Oracle::shared().assert_sound(file);
    Oracle::shared().dump(file).unwrap()
}

/// Attaches strace to the mount daemon, and injects the fault `how` into the system calls `call`.
///
/// A set-user-id program that a traced process starts does not become root. So `fusermount3` cannot
/// unmount a traced mount of an ordinary user, and a test that unmounts one needs root.
pub fn inject(case: &Case, call: &str, how: &str) -> Running {
    let daemon = case.daemon();
    let strace = case.start(&format!(
        "strace -f -p {daemon} -o trace -e trace={call} -e inject={call}:{how}"
    ));
    case.sh(&format!(
        "for task in /proc/{daemon}/task/*; do \
         while grep -q 'TracerPid:[^0-9]*0' $task/status; do sleep 0.01; done; done 2>&-"
    ))
    .expect_success();
    strace
}

/// The content of the database before and after [`EDIT`].
struct States {
    old: Tree,
    new: Tree,
}

impl States {
    fn record() -> States {
        let case = Case::with(create_database);
        let old = content(&case.db());
        case.sh(&format!("boltfs db mnt; {EDIT}; boltfs umount mnt"))
            .expect_success();
        let new = content(&case.db());
        States { old, new }
    }

    /// Asserts that a failed commit has left the state that its `message` claims. The new state is
    /// only possible if the message says that the outcome is unknown.
    #[track_caller]
    fn assert_old_unless_unknown(&self, found: &Tree, message: &str, what: &str) {
        if !message.contains("it is not known whether the commit of transaction ") {
            assert!(message.contains(" is as it was."), "{what}: {message}");
            self.old.assert_same(found, what);
        } else if message.contains("The file shows transaction 4;") {
            self.old.assert_same(found, what);
        } else {
            self.new.assert_same(found, what);
        }
    }
}

// Proves T2, T20.
#[test]
fn a_kill_at_any_step_leaves_one_of_two_states_as_root() {
    needs_root!();
    let States { old, new } = States::record();
    let case = Case::with(create_database);
    let original = std::fs::read(case.db()).unwrap();
    let mut old_count = 0;
    let mut new_count = 0;
    for commit in COMMITS {
        for call in CALLS {
            for number in 1.. {
                assert!(number < 100, "too many system calls");
                std::fs::write(case.db(), &original).unwrap();
                case.sh(&format!("boltfs db mnt; {EDIT}")).expect_success();
                let strace = inject(&case, call, &format!("signal=KILL:when={number}"));
                if case.sh(commit).is_success() {
                    drop(strace);
                    let _ = case.boltfs(&["umount", "mnt"]);
                    case.await_end();
                    break;
                }
                case.await_unlocked();
                drop(strace);
                let what = format!("{commit}, {call} {number}");
                let found = content(&case.db());
                if commit == COMMITS[0] {
                    let dead = case.sh("ls mnt");
                    assert!(
                        dead.stderr.contains("Transport endpoint is not connected"),
                        "{what}: {dead}"
                    );
                    assert_failed(&case.boltfs(&["umount", "mnt"]), 1, " has died; ");
                }
                assert!(case.mount_entry().is_none(), "{what}");
                let has_journal = case.join("db.boltfs-journal").exists();
                if found.difference(&old).is_none() {
                    old_count += 1;
                    assert!(has_journal, "{what}: the edits are lost");
                    case.sh("boltfs --recover db mnt; boltfs umount mnt")
                        .expect_success();
                } else {
                    new_count += 1;
                    new.assert_same(&found, &what);
                    // The journal is recognized as committed, and is removed without `--recover`.
                    case.sh("boltfs db mnt; [ -z \"$(cat mnt/.boltfs/pending)\" ]; \
                             boltfs umount mnt; [ \"$(echo db*)\" = db ]")
                        .expect_success();
                }
                new.assert_same(&content(&case.db()), &what);
            }
        }
    }
    println!(
        "killed at {} steps: {old_count} times the old state, {new_count} times the new one",
        old_count + new_count
    );
    assert!(old_count > 8 && new_count > 2);
}

/// Two histories from one backup can have identical meta pages. The meta alone must therefore not
/// mark the journal of a daemon that died after its commit as committed.
// Proves T108.
#[test]
fn a_restored_database_with_the_same_meta_keeps_the_journal_as_root() {
    needs_root!();
    let case = Case::with(create_database);
    case.sh(
        "cp db other; boltfs other mnt; printf theirs > mnt/b/k; boltfs umount mnt
         boltfs db mnt; printf edited > mnt/b/k",
    )
    .expect_success();
    let strace = inject(&case, "unlink", "signal=KILL:when=1");
    assert_failed(&case.sh("boltfs commit mnt"), 1, "");
    case.await_unlocked();
    drop(strace);
    let _ = case.boltfs(&["umount", "mnt"]);
    let metas = "for f in db other; do head -c 8192 $f | sha256sum; done | uniq | wc -l";
    assert_eq!(case.sh(metas).text(), "1\n");
    assert_eq!(case.value("b", "k").as_deref(), Some("edited"));
    case.sh("cp db committed; cat other > db; not boltfs db mnt; [ -e db.boltfs-journal ]")
        .expect_success();
    assert_eq!(case.value("b", "k").as_deref(), Some("theirs"));
    case.sh("cat committed > db; boltfs db mnt; boltfs umount mnt; [ ! -e db.boltfs-journal ]")
        .expect_success();
}

/// Returns true if a commit succeeds although the call with this `number` fails with `error`.
fn is_harmless(call: &str, number: usize, error: &str) -> bool {
    match (call, number) {
        // The last call only syncs the removal of the journal, after the commit. A journal whose
        // own sync fails is continued in a new file.
        ("fsync", 1) | ("fdatasync", 2) => true,
        // On a full disk, the commit record is written to the journal's reserve.
        ("pwrite64", 5) => error != "EIO",
        _ => false,
    }
}

// Proves T5, T21.
#[test]
fn an_error_at_any_step_keeps_the_edits_as_root() {
    needs_root!();
    let states = States::record();
    let new = &states.new;
    let case = Case::with(create_database);
    let original = std::fs::read(case.db()).unwrap();
    let mut failed = 0;
    let mut unknown = 0;
    for commit in COMMITS {
        for (call, error, reason) in [
            ("pwrite64", "EIO", "Input/output error"),
            ("pwrite64", "ENOSPC", "Make room on its disk."),
            ("pwrite64", "EDQUOT", "Make room on its disk."),
            ("ftruncate", "EIO", "Input/output error"),
            ("fdatasync", "EIO", "Input/output error"),
            ("fsync", "EIO", "Input/output error"),
        ] {
            for number in 1.. {
                assert!(number < 100, "too many system calls");
                std::fs::write(case.db(), &original).unwrap();
                case.sh(&format!("boltfs db mnt; {EDIT}")).expect_success();
                let strace = inject(&case, call, &format!("error={error}:when={number}"));
                let output = case.sh(commit);
                let what = format!("{commit}, {error} at {call} {number}");
                let trace = std::fs::read_to_string(case.join("trace")).unwrap();
                drop(strace);
                if !trace.contains("(INJECTED)") {
                    assert!(output.is_success(), "{what}: {output}");
                    let _ = case.boltfs(&["umount", "mnt"]);
                    case.await_end();
                    break;
                }
                if output.is_success() {
                    assert!(is_harmless(call, number, error), "{what}: {output}");
                    let _ = case.boltfs(&["umount", "mnt"]);
                    case.await_end();
                    new.assert_same(&content(&case.db()), &what);
                    continue;
                }
                failed += 1;
                assert!(case.join("db.boltfs-journal").exists(), "{what}");
                case.sh("cp db copy").expect_success();
                let found = content(&case.join("copy"));
                if commit == COMMITS[0] {
                    assert_eq!(output.code(), Some(1), "{what}: {output}");
                    let message = verify_failed_commit(&case, reason, &states, &found, &what);
                    unknown += u32::from(message.contains("it is not known whether"));
                } else {
                    assert_failed(&output, 1, "boltfs: NOT COMMITTED: ");
                    assert_failed(&output, 1, reason);
                    assert_failed(
                        &output,
                        1,
                        "/db.boltfs-journal: mount again with --recover.",
                    );
                    states.assert_old_unless_unknown(&found, &output.stderr, &what);
                    case.sh("boltfs --recover db mnt; boltfs umount mnt")
                        .expect_success();
                }
                new.assert_same(&content(&case.db()), &what);
                assert!(!case.join("db.boltfs-journal").exists(), "{what}");
            }
        }
    }
    println!("{failed} calls have failed, {unknown} of them with an unknown outcome");
    assert!(failed > 30 && unknown > 0);
}

/// Verifies a mount after a failed commit that left the content `found`: either a retry commits all
/// edits, or the mount is read-only. Returns the message of the commit.
fn verify_failed_commit(
    case: &Case,
    reason: &str,
    states: &States,
    found: &Tree,
    what: &str,
) -> String {
    let output = case.sh("cat mnt/.boltfs/control; wc -l < mnt/.boltfs/pending");
    let text = output.expect_success().text();
    assert!(text.starts_with("NOT COMMITTED: "), "{what}: {text}");
    assert!(text.contains(reason), "{what}: {text}");
    // If the last step failed, the commit can neither be undone nor serve as a base.
    let is_visible = text.contains("The file shows transaction 5;");
    let kept = if is_visible {
        " Your edits are still visible, and kept in "
    } else {
        " Your edits are still pending, and kept in "
    };
    assert!(text.contains(kept), "{what}: {text}");
    assert!(text.ends_with("\n13\n"), "{what}: {text}");
    states.assert_old_unless_unknown(found, &text, what);
    if is_visible {
        let refused = case.sh("not sh -c 'echo x > mnt/b/k'; \
                               not sh -c 'echo commit > mnt/.boltfs/control'; \
                               cat mnt/.boltfs/control");
        assert!(
            refused.stderr.contains("Read-only file system"),
            "{what}: {refused}"
        );
        assert_eq!(refused.text(), text.trim_end_matches("13\n"), "{what}");
        assert_failed(
            &case.boltfs(&["umount", "mnt"]),
            1,
            "it is not known whether",
        );
        case.sh("boltfs db mnt; [ -z \"$(cat mnt/.boltfs/pending)\" ]; boltfs umount mnt")
            .expect_success();
        return text;
    }
    // The fault is gone, so a retry commits all edits.
    case.sh(
        "echo commit > mnt/.boltfs/control || { cat mnt/.boltfs/control; exit 1; }; \
         boltfs umount mnt",
    )
    .expect_success();
    text
}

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
    case.sh(
        "boltfs db mnt; mkdir mnt/c mnt/d; echo x > mnt/c/k; echo commit > mnt/.boltfs/control",
    )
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
        case.sh("until [ -e over ]; do sleep 0.05; done; rm over")
            .expect_success();
    }
    case.sh(
        "until [ -e mnt/c/six ] && [ -e mnt/c/five ] && not [ -e mnt/d/three ]; \
         do sleep 0.05; done; boltfs umount mnt",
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
    case.sh(
        "for n in 1 2 3 4 5 6 7 8; do head -c 5000000 /dev/urandom > large$n
             boltfs put db b/large$n large$n; done
             boltfs put db b/text <(echo text)
             mkdir disk; boltfs --create outer disk; mkdir disk/b; cp db disk/b/db
             boltfs umount disk; boltfs -r outer disk
             boltfs -r disk/b/db mnt; ls -lR mnt > listed; cat mnt/b/text",
    )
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
         timeout 20 ls -lR mnt | cmp - listed; timeout 20 cat mnt/b/text mnt/.boltfs/pending");
    signal("CONT", &outer_daemon);
    assert_eq!(others.expect_success().text(), "text\n");
    assert_eq!(reading.end(), (0, String::new()));
    case.sh("boltfs umount mnt; boltfs umount disk")
        .expect_success();
}

#[test]
fn a_slow_commit_shows_progress_on_a_terminal() {
    let case = Case::with(create_database);
    case.sh("boltfs db mnt; for n in $(seq 9); do head -c 1M /dev/zero > mnt/b/large$n; done")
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
        "boltfs umount mnt & until grep -q pwrite64 trace; do sleep 0.01; done; mv new db; wait $!",
    );
    assert_failed(&output, 1, "it was moved or replaced meanwhile");
    assert_failed(&output, 1, "Your edits are safe");
}

/// Before Linux 4.5, /dev/fuse cannot be cloned.
#[test]
fn a_kernel_without_fuse_device_cloning_works_as_root() {
    needs_root!();
    let case = Case::with(create_database);
    let output = case.sh(
        "strace -f -qq -o trace -e trace=ioctl -e inject=ioctl:error=ENOTTY \
           boltfs -f db mnt & for n in $(seq 500); do [ -e mnt/b/k ] && break; sleep 0.02; done
         echo new > mnt/b/k; cat mnt/b/k; boltfs umount mnt; wait; grep -c 'FUSE\\|0xe5' trace",
    );
    assert_eq!(output.expect_success().text(), "new\n1\n");
    assert_eq!(case.value("b", "k").as_deref(), Some("new"));
}
