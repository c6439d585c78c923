//! Mounts that end without an ordinary unmount: only finished work is committed.

use super::ordinary_user::FUSE_FOR_EVERYONE;
use crate::common::case::{Case, assert_failed};
use crate::common::process::{Output, needs_root};

/// Mounts in the foreground, as the process `$daemon`. Files appear before the daemon is ready, but
/// an answer on its socket does not.
const MOUNT: &str = "
    ${user-} ./boltfs -f --strict db mnt &
    daemon=$!
    until ${user-} ./boltfs status mnt &>/dev/null; do sleep 0.02; done
";

fn new_case() -> Case {
    let case = Case::new();
    case.sh_ok(r#"ln -s "$boltfs" boltfs"#);
    case
}

/// Asserts that nothing was committed, and that the advice recovers `half` as the value of `b/k`.
#[track_caller]
fn assert_kept(case: &Case, output: &Output, status: i32) {
    assert_failed(output, status, "cut off");
    assert_eq!(case.value("b", "k").as_deref(), Some("value"));
    case.sh_ok(&format!("{}; boltfs umount mnt", output.advice("mount again")));
    assert_eq!(case.value("b", "k").as_deref(), Some("half"));
}

// Proves T130.
// Quick tier: needs bbolt, fuse.
#[test]
fn a_hangup_or_a_signal_during_a_write_commits_nothing() {
    for end in ["exec 3>&-; kill -HUP", "kill -TERM", "kill -INT"] {
        let case = new_case();
        let lines = format!("{MOUNT} exec 3>mnt/b/k; printf half >&3; {end} $daemon; wait $daemon");
        assert_kept(&case, &case.sh(&lines), 1);
    }
}

/// The stop lets the edit reach the daemon before its main thread has seen the signal.
// Proves T130.
#[test]
fn an_edit_right_after_a_signal_commits_nothing() {
    for _ in 0..5 {
        let case = new_case();
        let output = case.sh(&format!(
            r#"{MOUNT} printf half >mnt/b/k
               kill -STOP $daemon
               until grep -q stopped /proc/$daemon/status; do sleep 0.01; done
               kill $daemon
               : >mnt/b/new &
               until grep -q 'State:.[SD]' /proc/$!/status; do sleep 0.01; done
               kill -CONT $daemon; wait $daemon"#
        ));
        assert_kept(&case, &output, 1);
    }
}

// Proves T130.
#[test]
fn a_writer_is_seen_in_a_detached_mount() {
    let case = new_case();
    let output = case.sh(&format!(
        "{MOUNT} exec 3>mnt/b/k; printf half >&3; fusermount3 -uz mnt; kill $daemon; wait $daemon"
    ));
    assert_kept(&case, &output, 1);
}

// Proves T130.
#[test]
fn a_writable_mapping_counts_as_an_open_file() {
    let case = new_case();
    let program = "import mmap, os, time; \
        m = mmap.mmap(os.open('mnt/b/k', os.O_RDWR), 0); os.closerange(3, 99); \
        os.mkdir('mapped'); time.sleep(600)";
    let output = case.sh(&format!(
        r#"{MOUNT} printf half >mnt/b/k
           python3 -c "{program}" &
           trap "kill $!" EXIT
           until test -e mapped; do sleep 0.02; done
           kill $daemon; wait $daemon"#
    ));
    assert_kept(&case, &output, 1);
}

// Proves T130.
#[test]
fn a_writer_that_outlives_the_command_prevents_the_commit() {
    let case = new_case();
    let output = case.sh("
        trap 'kill $(cat pid)' EXIT
        boltfs db mnt -- sh -c 'exec >mnt/b/k; printf half; sleep 600 & echo $! >pid'");
    assert_kept(&case, &output, 125);
}

// Proves T130.
#[test]
fn an_aborted_connection_commits_nothing_as_root() {
    needs_root!();
    for abort in [
        "mkdir ctl; mount -t fusectl none ctl; echo 1 >ctl/$(mountpoint -d mnt | cut -d: -f2)/abort",
        "exec 3<mnt/b/k; not 32 umount -if mnt",
        "exec 3>>mnt/b/k; umount -ifl mnt",
    ] {
        let case = new_case();
        let lines = format!("{MOUNT} printf half >mnt/b/k; {abort}; wait $daemon");
        assert_kept(&case, &case.sh_in_namespace(&lines), 1);
    }
}

// Proves T130.
#[test]
fn an_ordinary_user_commits_nothing_beside_a_writer_as_root() {
    needs_root!();
    // The user cannot see the open files of a program that only root may read.
    for (program, cause) in [("sleep", "open for writing"), ("./sleep", "cannot be seen")] {
        let case = Case::new();
        let output = case.sh_in_namespace(&format!(
            r#"cp "$boltfs" .
               chown -R 65534:65534 .
               install -m 711 /bin/sleep .
               {FUSE_FOR_EVERYONE}
               user="setpriv --reuid=65534 --regid=65534 --clear-groups"
               {MOUNT}
               $user sh -c 'exec >mnt/b/k; printf half; exec {program} 600' &
               trap "kill $!" EXIT
               until grep -q sleep /proc/$!/comm; do sleep 0.02; done
               kill $daemon
               wait $daemon"#
        ));
        assert_failed(&output, 1, cause);
        assert_kept(&case, &output, 1);
    }
}

// Proves T130.
#[test]
fn without_a_journal_the_edits_are_rescued() {
    let case = new_case();
    case.sh_ok(&format!(
        "{MOUNT} printf half >mnt/b/k; rm db.boltfs-journal; kill -HUP $daemon; not wait $daemon"
    ));
    assert_eq!(case.value("b", "k").as_deref(), Some("value"));
    case.sh_ok("mv db.rescued-* db");
    assert_eq!(case.value("b", "k").as_deref(), Some("half"));
}

// Proves T2.
#[test]
fn the_commit_after_a_signal_can_be_undone() {
    let case = new_case();
    let output = case.sh_ok(&format!("{MOUNT} printf new >mnt/b/k; kill $daemon; wait $daemon"));
    assert_eq!(case.value("b", "k").as_deref(), Some("new"));
    let (_, operands) = output.stderr.rsplit_once(": boltfs undo ").expect("no undo command");
    case.sh_ok(&format!("boltfs undo {}", operands.lines().next().unwrap()));
    assert_eq!(case.value("b", "k").as_deref(), Some("value"));
}

// Proves T8.
#[test]
fn the_command_after_a_signal_waits_for_the_commit() {
    for next in [
        "boltfs cat db b/k",
        "boltfs mv db b/k b/moved; boltfs cat db b/moved",
        "boltfs export db out; cat out/b/k",
        "boltfs compact db copy >&2; boltfs cat copy b/k",
        "boltfs check db >&2; boltfs cat db b/k",
        "boltfs db mnt -- cat mnt/b/k",
        "boltfs db mnt; cat mnt/b/k; boltfs umount mnt",
    ] {
        let lines = format!("{MOUNT} printf new >mnt/b/k; kill $daemon; {next}; wait $daemon");
        assert_eq!(new_case().sh_ok(&lines).text(), "new", "{next}");
    }
}

/// The lookups keep the mount busy without an open file. The other loop uses one descriptor number
/// for the file that it reads and for one that it writes. In a namespace of its own, no other test can
/// copy the mount and keep it alive, as a hidden writer would.
// Proves T130.
#[test]
#[ignore = "slow: scripts/test --all"]
fn a_loop_that_only_reads_prevents_no_commit_as_root() {
    needs_root!();
    let case = new_case();
    let lookups = "test -e mnt/b/k; do test -e mnt/b/$((++i)) || test -e log$n || : >log$n";
    let reads = "exec 3<mnt/b/k; do read -n 1 -u 3; exec 3>log$n";
    for (round, body) in [lookups, reads].repeat(5).into_iter().enumerate() {
        case.sh_in_namespace(&format!(
            "{MOUNT} printf {round} >mnt/b/k
             for n in 1 2; do
                 rm -f log$n
                 i=0; while {body}; done 2>/dev/null &
                 until test -e log$n; do sleep 0.01; done
             done
             kill $daemon; wait $daemon; wait"
        ))
        .expect_success();
        assert_eq!(case.value("b", "k"), Some(round.to_string()));
    }
}

/// The kernel delivers a pending SIGHUP first, because it has the lowest number.
#[test]
fn a_hangup_that_was_ignored_stays_ignored() {
    for lines in [
        &format!(
            "user=nohup {MOUNT} printf new >mnt/b/k; kill -HUP $daemon; kill -INT $daemon; wait $daemon"
        ),
        "nohup boltfs db mnt -- sh -c 'kill -HUP $PPID; printf new >mnt/b/k'",
        r#"echo 'kill -HUP $(cat pid); printf new >"$1"' >editor
           EDITOR='sh editor' sh -c 'echo $$ >pid; exec nohup boltfs edit db b/k'"#,
    ] {
        let case = new_case();
        case.sh_ok(lines);
        assert_eq!(case.value("b", "k").as_deref(), Some("new"), "{lines}");
    }
}

#[test]
fn a_command_that_is_hung_up_says_why_nothing_is_committed() {
    let case = new_case();
    let output = case.sh("boltfs db mnt -- sh -c 'printf half >mnt/b/k; kill -HUP $$'");
    assert_kept(&case, &output, 125);
}

#[test]
fn the_holder_of_a_detached_mount_is_named() {
    for (holder, advice, value) in [
        ("env -C mnt/b", "a program is writing", "new"),
        ("env <mnt/b/k", "keep the journal", "value"),
    ] {
        let case = Case::new();
        case.sh_ok("boltfs db mnt; printf new >mnt/b/k");
        let holder = case.start(&format!("{holder} sleep 600"));
        let pid = holder.id();
        let output = case.sh(&format!(
            "until grep -q sleep /proc/{pid}/comm; do sleep 0.02; done
             fusermount3 -uz mnt
             boltfs umount db"
        ));
        assert_failed(&output, 1, &format!("sleep (pid {pid})"));
        case.sh_ok(output.advice(advice));
        assert_eq!(case.value("b", "k").as_deref(), Some(value));
    }
}
