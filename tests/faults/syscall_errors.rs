//! Uses strace to fail, delay or kill the mount daemon at each system call of a commit.

use std::path::Path;

use crate::common::case::{Case, assert_failed};
use crate::common::mount::BARRIER;
use crate::common::process::needs_root;
use crate::common::steps::inject;
use crate::common::{Oracle, Tree};
use crate::{assert_edits_are_in_journal, create_database};

/// The system calls with which a commit changes the disk.
const CALLS: [&str; 6] = ["pwrite64", "ftruncate", "fallocate", "fdatasync", "fsync", "unlink"];

/// Commits while the mount continues.
const INTERMEDIATE_COMMIT: &str = "echo commit > mnt/.boltfs/control";
/// The two ways to commit.
const COMMITS: [&str; 2] = [INTERMEDIATE_COMMIT, "boltfs umount mnt"];

/// Edits whose commit reuses free pages and also grows the file.
const EDIT: &str = "echo hello > mnt/b/k
    rm mnt/b/key01?
    head -c 20000 /dev/zero > mnt/b/large
    mkdir mnt/n";
/// The number of changes that [`EDIT`] makes: ten deletions and three others.
const CHANGES: usize = 13;

fn content(file: &Path) -> Tree {
    Oracle::shared().assert_sound(file);
    Oracle::shared().dump(file).unwrap()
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
        case.sh_ok(&format!("boltfs db mnt; {EDIT}; boltfs umount mnt"));
        let new = content(&case.db());
        States { old, new }
    }

    /// Asserts that a failed commit has left the state that its `message` claims. The new state is
    /// only possible if the message says that the outcome is unknown.
    #[track_caller]
    fn assert_old_unless_unknown(&self, found: &Tree, message: &str, what: &str) {
        let outcome = message.rsplit("boltfs: error: ").next().unwrap();
        if !message.contains("it is not known whether transaction ") {
            assert!(outcome.starts_with("NOT COMMITTED: "), "{what}: {message}");
            assert!(message.contains(" is as it was"), "{what}: {message}");
            self.old.assert_same(found, what);
            return;
        }
        assert!(outcome.starts_with("OUTCOME UNKNOWN: "), "{what}: {message}");
        if message.contains("the file shows transaction 4\n") {
            self.old.assert_same(found, what);
        } else {
            self.new.assert_same(found, what);
        }
    }
}

// Proves T2, T20.
#[test]
#[ignore = "slow: scripts/test --all"]
fn a_kill_at_any_step_leaves_one_of_two_states_as_root() {
    needs_root!();
    let States { old, new } = States::record();
    let case = Case::with(create_database).with_undo_records();
    let original = std::fs::read(case.db()).unwrap();
    let mut old_count = 0;
    let mut new_count = 0;
    for commit in COMMITS {
        for call in CALLS {
            for number in 1.. {
                assert!(number < 100, "too many system calls");
                std::fs::write(case.db(), &original).unwrap();
                case.sh_ok(&format!("boltfs db mnt; {EDIT}"));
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
                if commit == INTERMEDIATE_COMMIT {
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
                    case.sh_ok("boltfs --recover db mnt; boltfs umount mnt");
                } else {
                    new_count += 1;
                    new.assert_same(&found, &what);
                    // The journal is recognized as committed, and is removed without `--recover`.
                    case.sh_ok(
                        r#"boltfs db mnt
                         [ -z "$(cat mnt/.boltfs/pending)" ]
                         boltfs umount mnt
                         [ "$(echo db*)" = db ]"#,
                    );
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
// Proves T20.
#[test]
fn a_restored_database_with_the_same_meta_keeps_the_journal_as_root() {
    needs_root!();
    let case = Case::with(create_database);
    case.sh_ok(
        "cp db other
         boltfs other mnt
         printf theirs > mnt/b/k
         boltfs umount mnt
         boltfs db mnt
         printf edited > mnt/b/k",
    );
    let strace = inject(&case, "unlink", "signal=KILL:when=1");
    let killed = case.sh("boltfs commit mnt");
    assert_eq!(killed.code(), Some(1), "{killed}");
    case.await_unlocked();
    drop(strace);
    let _ = case.boltfs(&["umount", "mnt"]);
    let metas = "for f in db other; do head -c 8192 $f | sha256sum; done | uniq | wc -l";
    assert_eq!(case.sh(metas).text(), "1\n");
    assert_eq!(case.value("b", "k").as_deref(), Some("edited"));
    case.sh_ok(
        "cp db committed
         cat other > db
         not boltfs db mnt
         [ -e db.boltfs-journal ]",
    );
    assert_eq!(case.value("b", "k").as_deref(), Some("theirs"));
    case.sh_ok(
        "cat committed > db
         boltfs db mnt
         boltfs umount mnt
         [ ! -e db.boltfs-journal ]",
    );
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
#[ignore = "slow: scripts/test --all"]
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
            ("pwrite64", "ENOSPC", "make room on its disk"),
            ("pwrite64", "EDQUOT", "make room on its disk"),
            ("ftruncate", "EIO", "Input/output error"),
            ("fdatasync", "EIO", "Input/output error"),
            ("fsync", "EIO", "Input/output error"),
        ] {
            for number in 1.. {
                assert!(number < 100, "too many system calls");
                std::fs::write(case.db(), &original).unwrap();
                case.sh_ok(&format!("boltfs db mnt; {EDIT}"));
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
                case.sh_ok("cp db copy");
                let found = content(&case.join("copy"));
                if commit == INTERMEDIATE_COMMIT {
                    assert_eq!(output.code(), Some(1), "{what}: {output}");
                    let message = verify_failed_commit(&case, reason, &states, &found, &what);
                    unknown += u32::from(message.contains("it is not known whether"));
                } else {
                    assert_failed(&output, 1, reason);
                    assert_edits_are_in_journal(&output, &case.join("db.boltfs-journal"));
                    states.assert_old_unless_unknown(&found, &output.stderr, &what);
                    case.sh_ok("boltfs --recover db mnt; boltfs umount mnt");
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
    let text = case.sh_ok("cat mnt/.boltfs/control").text();
    assert!(text.contains(reason), "{what}: {text}");
    // If the last step failed, the commit can neither be undone nor serve as a base.
    let is_visible = text.contains("the file shows transaction 5\n");
    let kept = if is_visible {
        "your edits are still visible, and kept in "
    } else {
        "your edits are still pending, and kept in "
    };
    assert!(text.contains(kept), "{what}: {text}");
    let pending = case.sh_ok("cat mnt/.boltfs/pending").text();
    assert_eq!(pending.lines().count(), CHANGES, "{what}: {pending}");
    states.assert_old_unless_unknown(found, &text, what);
    if is_visible {
        let refused = case.sh("not bash -c 'echo x > mnt/b/k'
             not bash -c 'echo commit > mnt/.boltfs/control'
             cat mnt/.boltfs/control");
        assert!(refused.stderr.contains("Read-only file system"), "{what}: {refused}");
        assert_eq!(refused.text(), text, "{what}");
        assert_failed(&case.boltfs(&["umount", "mnt"]), 1, "it is not known whether");
        case.sh_ok(
            r#"boltfs db mnt
             [ -z "$(cat mnt/.boltfs/pending)" ]
             boltfs umount mnt"#,
        );
        return text;
    }
    // The fault is gone, so a retry commits all edits.
    case.sh_ok(
        "echo commit > mnt/.boltfs/control || { cat mnt/.boltfs/control; exit 1; }
         boltfs umount mnt",
    );
    text
}

/// Before Linux 4.5, /dev/fuse cannot be cloned.
#[test]
fn a_kernel_without_fuse_device_cloning_works_as_root() {
    needs_root!();
    let case = Case::with(create_database);
    let output = case.sh(
        r"strace -f -qq -o trace -e trace=ioctl -e inject=ioctl:error=ENOTTY boltfs -f db mnt &
          until [ -e mnt/b/k ]; do kill -0 $!; sleep 0.02; done
          echo new > mnt/b/k
          cat mnt/b/k
          boltfs umount mnt
          wait
          # 0xe5 is the ioctl type of /dev/fuse, if strace does not know its name.
          grep -c 'FUSE\|0xe5' trace",
    );
    assert_eq!(output.expect_success().text(), "new\n1\n");
    assert_eq!(case.value("b", "k").as_deref(), Some("new"));
}

/// Tests the tests: on Ubuntu, an ordinary user's strace cannot attach to the mount daemon.
#[test]
fn a_tracer_that_cannot_attach_fails_the_test_as_root() {
    needs_root!();
    let lines = "setpriv --reuid=65534 strace -p $$ & await_tracer $! $$";
    assert_failed(&Case::new().sh(&format!("{BARRIER}{lines}")), 98, "ptrace_scope");
}
