//! A system call of the commit fails, or the process is killed at it: each call, of each kind that
//! a commit makes.

use std::ffi::OsStr;
use std::path::Path;

use crate::common::case::{Case, Running, assert_failed, signal};
use crate::common::process::{needs_root, processes_with};
use crate::common::{Oracle, Tree};
use crate::database;

/// The calls by which a commit changes something on disk.
const CALLS: [&str; 6] = [
    "pwrite64",
    "ftruncate",
    "fallocate",
    "fdatasync",
    "fsync",
    "unlink",
];

/// How a commit comes about.
const COMMITS: [&str; 2] = ["echo commit > mnt/.boltfs/control", "boltfs umount mnt"];

/// An edit that takes pages from the list and adds some.
const EDIT: &str =
    "echo hello > mnt/b/k; rm mnt/b/key01?; head -c 20000 /dev/zero > mnt/b/large; mkdir mnt/n";

fn content(file: &Path) -> Tree {
    Oracle::shared().assert_sound(file);
    Oracle::shared().dump(file).expect("bbolt reads it")
}

/// Traces the process that serves the mount, and has its calls end as `how` says.
///
/// A set-user-id program that a traced process starts does not become root. So `fusermount3` cannot
/// unmount a traced mount of an ordinary user, and a test that unmounts one needs root.
pub fn inject(case: &Case, call: &str, how: &str) -> Running {
    let server = case.daemon();
    let strace = case.start(&format!(
        "strace -f -p {server} -o trace -e trace={call} -e inject={call}:{how}"
    ));
    case.sh(&format!(
        "for task in /proc/{server}/task/*; do \
         while grep -q 'TracerPid:[^0-9]*0' $task/status; do sleep 0.01; done; done 2>&-"
    ))
    .expect_success();
    strace
}

/// The state without the edit, and with it.
fn old_and_new() -> (Tree, Tree) {
    let case = Case::with(database);
    let old = content(&case.db());
    case.sh(&format!("boltfs db mnt; {EDIT}; boltfs umount mnt"))
        .expect_success();
    (old, content(&case.db()))
}

// Proves T20.
#[test]
fn a_kill_at_any_step_leaves_one_of_two_states_as_root() {
    needs_root!();
    let (old, new) = old_and_new();
    let case = Case::with(database);
    let original = std::fs::read(case.db()).unwrap();
    let (mut olds, mut news) = (0, 0);
    for commit in COMMITS {
        for call in CALLS {
            for number in 1.. {
                assert!(number < 100, "it never ends");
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
                let is = content(&case.db());
                if commit == COMMITS[0] {
                    let dead = case.sh("ls mnt");
                    assert!(
                        dead.stderr.contains("Transport endpoint is not connected"),
                        "{what}: {dead}"
                    );
                    assert_failed(&case.boltfs(&["umount", "mnt"]), 1, " has died; ");
                }
                assert!(case.mount_entry().is_none(), "{what}");
                let journal = case.join("db.boltfs-journal").exists();
                if is.difference(&old).is_none() {
                    olds += 1;
                    assert!(journal, "{what}: the edits are lost");
                    case.sh("boltfs --recover db mnt; boltfs umount mnt")
                        .expect_success();
                } else {
                    news += 1;
                    new.assert_same(&is, &what);
                    // Nothing is asked: it is known to be committed. The journal goes.
                    case.sh("boltfs db mnt; [ -z \"$(cat mnt/.boltfs/pending)\" ]; \
                             boltfs umount mnt; [ \"$(echo db*)\" = db ]")
                        .expect_success();
                }
                new.assert_same(&content(&case.db()), &what);
            }
        }
    }
    println!(
        "killed at {} steps: {olds} times the old state, {news} times the new one",
        olds + news
    );
    assert!(olds > 8 && news > 2);
}

/// Two histories from one backup can have the same meta: the journal of a mount that died after its
/// commit is not taken for done by that alone.
// Proves T38.
#[test]
fn a_restored_database_with_the_same_meta_has_not_the_edits_as_root() {
    needs_root!();
    let case = Case::with(database);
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
        // The last call makes the removal of the journal durable, after the commit. A journal that
        // cannot be made durable goes on in a fresh file.
        ("fsync", 1) | ("fdatasync", 2) => true,
        // On a full disk, the journal's note of the commit goes into the journal's reserve.
        ("pwrite64", 5) => error != "EIO",
        _ => false,
    }
}

// Proves T5, T21.
#[test]
fn an_error_at_any_step_keeps_the_edits_as_root() {
    needs_root!();
    let (old, new) = old_and_new();
    let case = Case::with(database);
    let original = std::fs::read(case.db()).unwrap();
    let (mut failed, mut unknown) = (0, 0);
    for commit in COMMITS {
        for (call, error, said) in [
            ("pwrite64", "EIO", "Input/output error"),
            ("pwrite64", "ENOSPC", "Make room on its disk."),
            ("pwrite64", "EDQUOT", "Make room on its disk."),
            ("ftruncate", "EIO", "Input/output error"),
            ("fdatasync", "EIO", "Input/output error"),
            ("fsync", "EIO", "Input/output error"),
        ] {
            for number in 1.. {
                assert!(number < 100, "it never ends");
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
                let is = content(&case.join("copy"));
                if commit == COMMITS[0] {
                    assert_eq!(output.code(), Some(1), "{what}: {output}");
                    let told = fails_while_mounted(&case, said, (&is, &old, &new), &what);
                    unknown += u32::from(told.contains("it is not known whether"));
                } else {
                    assert_failed(&output, 1, "boltfs: NOT COMMITTED: ");
                    assert_failed(&output, 1, said);
                    assert_failed(
                        &output,
                        1,
                        "/db.boltfs-journal: mount again with --recover.",
                    );
                    assert_old_unless_unknown(&is, &old, &new, &output.stderr, &what);
                    case.sh("boltfs --recover db mnt; boltfs umount mnt")
                        .expect_success();
                }
                new.assert_same(&content(&case.db()), &what);
                assert!(!case.join("db.boltfs-journal").exists(), "{what}");
            }
        }
    }
    println!(
        "{failed} calls have failed, after {unknown} of them it was not known what is durable"
    );
    assert!(failed > 30 && unknown > 0);
}

/// What a commit says that fails while the database stays mounted. Then the next one takes it all,
/// or no more edits are taken. `is`: the content of the file after it.
fn fails_while_mounted(
    case: &Case,
    said: &str,
    (is, old, new): (&Tree, &Tree, &Tree),
    what: &str,
) -> String {
    let told = case.sh("cat mnt/.boltfs/control; wc -l < mnt/.boltfs/pending");
    let text = told.expect_success().text();
    assert!(text.starts_with("NOT COMMITTED: "), "{what}: {text}");
    assert!(text.contains(said), "{what}: {text}");
    // The last step of all: what has been done cannot be taken back, nor built on.
    let made = text.contains("The file shows transaction 5;");
    let kept = match made {
        true => " Your edits are still visible, and kept in ",
        false => " Your edits are still pending, and kept in ",
    };
    assert!(text.contains(kept), "{what}: {text}");
    assert!(text.ends_with("\n13\n"), "{what}: {text}");
    assert_old_unless_unknown(is, old, new, &text, what);
    if made {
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
    // What was in the way is gone: the next try takes it all.
    case.sh(
        "echo commit > mnt/.boltfs/control || { cat mnt/.boltfs/control; exit 1; }; \
         boltfs umount mnt",
    )
    .expect_success();
    text
}

/// Only where the last step failed, and that is told, it may be that the commit was made.
#[track_caller]
fn assert_old_unless_unknown(is: &Tree, old: &Tree, new: &Tree, told: &str, what: &str) {
    if told.contains("it is not known whether the commit of transaction ") {
        let shown = match told.contains("The file shows transaction 4;") {
            true => old,
            false => new,
        };
        shown.assert_same(is, what);
    } else {
        assert!(told.contains(" is as it was."), "{what}: {told}");
        old.assert_same(is, what);
    }
}

// Proves T2.
#[test]
fn a_commit_that_takes_long_says_so_as_root() {
    needs_root!();
    let case = Case::with(database);
    case.sh("boltfs db mnt; printf hello > mnt/b/k")
        .expect_success();
    let strace = inject(&case, "fdatasync", "delay_enter=3s:when=1");
    let output = case.boltfs(&["umount", "mnt"]).expect_success();
    drop(strace);
    let lines: Vec<_> = output.stderr.lines().collect();
    assert_eq!(lines.len(), 2, "{output}");
    assert!(
        // A small database is read in no time: that is not the reason.
        lines[0].starts_with("boltfs: still at work on ") && lines[0].ends_with("/db"),
        "{output}"
    );
    assert!(
        lines[1].starts_with("boltfs: committed transaction "),
        "{output}"
    );
}

/// Who drops the edits waits for no commit, and is told of none.
// Proves T4.
#[test]
fn a_slow_discard_does_not_speak_of_a_commit_as_root() {
    needs_root!();
    let case = Case::with(database);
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

/// The disk takes six seconds for each sync, from before the first edit on. Whoever reads goes on,
/// whatever is being synced or committed: all of it is done before the first sync is.
// Proves T6.
#[test]
fn readers_do_not_wait_for_a_slow_disk() {
    let case = Case::with(database);
    case.sh(
        "boltfs db mnt; mkdir mnt/c mnt/d; echo x > mnt/c/k; echo commit > mnt/.boltfs/control",
    )
    .expect_success();
    // The first edit, for which a journal is begun, and two more; syncs, and an edit beside them; a
    // commit, and edits that wait for it.
    for (waits, others) in [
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
        let said = case.sh(&format!(
            "exec 3>&1 > /dev/null 2>&1
             {{ ( {waits}; echo over > over ) & {others}
             }} 3>&-
             sleep 0.5
             for i in 1 2 3; do ls -l mnt/b; cat mnt/b/key02?; ls mnt; done
             cat mnt/.boltfs/pending; stat mnt/b/key030
             [ -e over ] && echo waited >&3; true"
        ));
        assert_eq!(said.expect_success().text(), "");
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

/// A disk that fails can take half a minute for each read. Here it is a value in another database,
/// whose process is stopped: more programs wait for it than threads answer requests.
#[test]
fn who_needs_no_disk_does_not_wait_for_those_who_do() {
    let case = Case::with(database);
    case.sh(
        "for n in 1 2 3 4 5 6 7 8; do head -c 5000000 /dev/urandom > large$n
             boltfs put db b/large$n large$n; done
             boltfs put db b/text <(echo text)
             mkdir disk; boltfs --create outer disk; mkdir disk/b; cp db disk/b/db
             boltfs umount disk; boltfs -r outer disk
             boltfs -r disk/b/db mnt; ls -lR mnt > listed; cat mnt/b/text",
    )
    .expect_success();
    let disk = processes_with(&[OsStr::new("--serving"), OsStr::new("outer")]);
    let disk = disk.iter().find(|pid| case.daemons().contains(pid));
    let disk = disk.expect("it is served").to_string();
    signal("STOP", &disk);
    let reading =
        case.start("sh -c 'for n in 1 2 3 4 5 6 7 8; do cmp mnt/b/large$n large$n & done; wait'");
    let others = case.sh("sleep 1
         timeout 20 ls -lR mnt | cmp - listed; timeout 20 cat mnt/b/text mnt/.boltfs/pending");
    signal("CONT", &disk);
    assert_eq!(others.expect_success().text(), "text\n");
    assert_eq!(reading.end(), (0, String::new()));
    case.sh("boltfs umount mnt; boltfs umount disk")
        .expect_success();
}

#[test]
fn a_commit_that_takes_long_says_how_far_it_has_come() {
    let case = Case::with(database);
    case.sh("boltfs db mnt; for n in $(seq 9); do head -c 1M /dev/zero > mnt/b/large$n; done")
        .expect_success();
    let _strace = inject(&case, "pwrite64", "delay_enter=200000");
    let output = case.sh("script -qec 'boltfs commit mnt' said; tr '\\r' '\\n' < said");
    let said = output.expect_success().text();
    assert!(said.contains("writing db: "), "{said}");
    assert!(said.contains("committed transaction"), "{said}");
}

/// As by a copy that is renamed over the database while a commit writes.
#[test]
fn a_database_that_is_replaced_during_a_commit_is_left_alone_as_root() {
    needs_root!();
    let case = Case::with(database);
    case.sh("cp db new; boltfs db mnt; echo edited > mnt/b/k")
        .expect_success();
    let _strace = inject(&case, "pwrite64", "delay_enter=1000000");
    let output = case.sh("boltfs umount mnt & sleep 0.5; mv new db; wait $!");
    assert_failed(&output, 1, "it was moved or replaced meanwhile");
    assert_failed(&output, 1, "Your edits are safe");
}

/// As before Linux 4.5.
#[test]
fn a_kernel_with_one_queue_of_requests_is_served_as_root() {
    needs_root!();
    let case = Case::with(database);
    let output = case.sh(
        "strace -f -qq -o trace -e trace=ioctl -e inject=ioctl:error=ENOTTY \
           boltfs -f db mnt & for n in $(seq 500); do [ -e mnt/b/k ] && break; sleep 0.02; done
         echo new > mnt/b/k; cat mnt/b/k; boltfs umount mnt; wait; grep -c 'FUSE\\|0xe5' trace",
    );
    assert_eq!(output.expect_success().text(), "new\n1\n");
    assert_eq!(case.value("b", "k").as_deref(), Some("new"));
}
