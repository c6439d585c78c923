//! A program waits for an etcd snapshot that the commit replaces. Whatever becomes of the commit,
//! `mv` to another file system must leave the user with the database and the edits.

use std::fs;

use super::{EDIT, during_commit, has_edit, mount_and_edit};
use crate::common::case::Case;
use crate::common::environment::commit_unsafe_edits;
use crate::common::mount::BARRIER;
use crate::common::oracle::{self, Oracle};
use crate::common::process::needs_root;

const AWAIT_OPEN: &str = "until has_waiting_open; do sleep 0.01; done";
const KEPT: &str = "db.boltfs-journal.committed";

/// Returns a case with a snapshot, and a copy of it in the file `old`.
fn snapshot_case() -> Case {
    let case = Case::of_fixture("etcd-snapshot.db").with_undo_records();
    fs::copy(case.db(), case.join("old")).unwrap();
    case
}

/// Asserts that bbolt reads the old state in `db`, and that the journal turns it into the new one.
#[track_caller]
fn assert_edits_are_recovered(case: &Case) {
    let old = Oracle::shared().dump(&case.join("old")).unwrap();
    old.assert_same(&case.content(), "the moved file");
    case.sh_ok("boltfs --recover db mnt; boltfs umount mnt");
    assert!(has_edit(&case.db()));
}

#[test]
fn etcd_restores_the_edits_and_accepts_their_hash() {
    commit_unsafe_edits();
    for earlier_commit in [":", &format!("mv mnt/new mnt/earlier; boltfs commit mnt; {EDIT}")] {
        // etcd 3.4 decodes the records in a restore, so they must be real ones.
        let case = Case::cluster().with_undo_records();
        case.sh_ok(
            r#"hash=$(sha256sum db | cut -c -64); printf "$(sed 's/../\\x&/g' <<<$hash)" >>db"#,
        );
        let mount = mount_and_edit();
        case.sh_ok(&format!(
            "{BARRIER}{mount}; {earlier_commit}; hold_commit; fusermount3 -u mnt; await_commit
             etcdctl snapshot restore db --data-dir d &
             {AWAIT_OPEN}; finish_commit; wait $!; not compgen -G 'db.boltfs-*'"
        ));
        assert!(has_edit(&case.join("d/member/snap/db")));
    }
}

/// Returns a script that unmounts, and runs the command `next` during a commit that meets strace's
/// `fault`. The daemon stops at the lock of the new file, until that command waits.
fn commit_with_fault(fault: &str, next: &str) -> String {
    let mount = mount_and_edit();
    format!(
        "{BARRIER}{mount}
         strace -f -p $daemon -o trace -e inject=flock:signal=STOP:when=1 -e inject={fault} &
         tracer=$!
         await_tracer $tracer $daemon; fusermount3 -u mnt
         until grep -q 'stopped by SIGSTOP' trace; do sleep 0.01; done
         {next} &
         {AWAIT_OPEN}; kill -CONT $daemon; wait $!"
    )
}

/// Moves the snapshot away and back during a commit that meets `fault`. Returns false if the commit
/// has ended before the fault.
fn move_during_fault(case: &Case, fault: &str) -> bool {
    let commit = commit_with_fault(fault, "mv db other/db");
    case.sh_in_namespace(&format!(
        "mkdir other; mount -t tmpfs none other; {commit}; wait; mv other/db db"
    ))
    .expect_success();
    let trace = fs::read_to_string(case.join("trace")).unwrap();
    trace.contains("(INJECTED)") || trace.contains("killed by SIGKILL")
}

#[test]
#[ignore = "slow: scripts/test --all"]
fn a_kill_or_an_error_at_any_write_loses_nothing_as_root() {
    needs_root!();
    let mut interrupted_fills = 0;
    for call in ["pwrite64", "fallocate", "ftruncate", "?unlink,unlinkat"] {
        for how in ["signal=KILL", "error=ENOSPC"] {
            for number in 1.. {
                assert!(number < 100, "too many calls of {call}");
                let fault = format!("{call}:{how}:when={number}");
                println!("{fault}");
                let case = snapshot_case();
                if !move_during_fault(&case, &fault) {
                    assert!(has_edit(&case.db()));
                    break;
                }
                if !has_edit(&case.db()) {
                    interrupted_fills += usize::from(!case.sh("cmp db old").is_success());
                    assert_edits_are_recovered(&case);
                }
            }
        }
    }
    assert!(interrupted_fills >= 4, "{interrupted_fills}");
}

/// The disk has space for the new file, but for only half of the growth of the old one.
#[test]
fn a_full_disk_leaves_the_old_file_and_the_journal_as_root() {
    needs_root!();
    let case = snapshot_case();
    let mount = mount_and_edit();
    case.sh_in_namespace(&format!(
        "{BARRIER}mkdir small; mount -t tmpfs -o size=16m none small
         mv db small; ln -s small/db db; {mount}
         head -c $(($(wc -c <db) + $(wc -c <mnt/new/key) * 3 / 2)) /dev/zero >small/spare
         not cat /dev/zero >small/rest; rm small/spare
         hold_commit; fusermount3 -u mnt; await_commit
         mv small/db moved &
         {AWAIT_OPEN}; finish_commit; wait $!
         mv moved db; cmp db old; mv small/{KEPT} ."
    ))
    .expect_success();
    assert_edits_are_recovered(&case);
}

/// The test waits for the kernel, because a shorter lease would be a setting of the whole machine.
#[test]
#[ignore = "slow: scripts/test --all"]
fn a_reader_after_an_expired_lease_keeps_the_old_file_and_the_journal() {
    let case = snapshot_case();
    // These are the steps of a slow `mv`.
    let lines = "exec 9<db; finish_commit; cat <&9 >copy; mv copy db; cmp db old";
    during_commit(&case, "", lines).expect_success();
    assert_edits_are_recovered(&case);
}

// Proves T80.
#[test]
fn a_waiting_writer_gets_an_invalid_file() {
    let case = snapshot_case();
    let bbolt = oracle::program().display();
    let lines = format!(
        r#"{{ flock 9; cat <&9 >copy; }} 9<>db &
           {AWAIT_OPEN}; finish_commit; wait $!; test -e {KEPT}; "{bbolt}" compact copy out"#
    );
    let refusal = during_commit(&case, "", &lines).expect_failure();
    assert!(refusal.stderr.contains("invalid database"), "{refusal}");
    assert!(has_edit(&case.db()));
}

// Proves T80.
#[test]
fn another_hard_link_keeps_the_old_content() {
    let case = snapshot_case();
    let lines = format!("cp db copy & {AWAIT_OPEN}; finish_commit; wait $!");
    during_commit(&case, "ln db link", &lines).expect_success();
    case.sh_ok("cmp link old; mv copy db");
    assert_edits_are_recovered(&case);
}

#[test]
fn without_a_reader_no_journal_is_kept() {
    let case = snapshot_case();
    during_commit(&case, "", "finish_commit; not compgen -G 'db.boltfs-*'").expect_success();
    assert!(has_edit(&case.db()));
}

/// strace extends the daemon's pause for the writer, so that the load of the machine does not matter.
#[test]
fn a_backup_that_is_copied_over_the_snapshot_stays() {
    let case = snapshot_case();
    let commit = commit_with_fault("clock_nanosleep:delay_enter=600s", "cp old db");
    case.sh_ok(&format!("{commit}; not finish_commit; cmp old db; grep 'NOT COMMITTED' report"));
    assert_edits_are_recovered(&case);
}

// Proves T172.
#[test]
fn without_a_lease_an_earlier_reader_gets_an_invalid_file() {
    let case = snapshot_case();
    let bbolt = oracle::program().display();
    // The open file keeps the kernel from granting a lease.
    let lines = format!(
        r#"finish_commit; wait $daemon; cat <&9 >copy; test -e {KEPT}; "{bbolt}" compact copy out"#
    );
    let refusal = during_commit(&case, "exec 9<db", &lines).expect_failure();
    assert!(refusal.stderr.contains("invalid database"), "{refusal}");
    assert!(has_edit(&case.db()));
}
