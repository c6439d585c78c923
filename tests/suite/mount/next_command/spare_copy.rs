//! The spare copy of a database, for a program that has failed on the lease of a commit.

use std::path::PathBuf;

use super::{during_commit, has_edit, mount_and_edit};
use crate::common::case::Case;
use crate::common::mount::BARRIER;
use crate::common::process::needs_root;

/// A backup whose failure the pipeline hides.
const FAILED_BACKUP: &str = "sh -c 'tar cf - db | cat >archive'; tar tf archive | not grep db";

/// Returns the spare copy that the report names, if any.
fn named_copy(case: &Case) -> Option<PathBuf> {
    let report = std::fs::read_to_string(case.join("report")).unwrap();
    report.split_whitespace().find(|word| word.ends_with(".db")).map(|path| case.join(path))
}

#[test]
fn a_database_that_is_deleted_after_a_failed_backup_survives() {
    for case in [Case::new(), Case::of_fixture("etcd-snapshot.db")] {
        let case = case.with_undo_records();
        let lines = format!("{FAILED_BACKUP}; finish_commit; rm db");
        during_commit(&case, "", &lines).expect_success();
        let copy = named_copy(&case).expect("the report names no copy");
        assert!(has_edit(&copy));
        case.sh_ok("boltfs wipe db");
        assert!(!copy.exists());
    }
}

#[test]
fn a_failed_commit_leaves_a_copy_on_the_volume_of_a_deleted_directory_as_root() {
    needs_root!();
    let case = Case::new().with_undo_records();
    let mount = mount_and_edit();
    case.sh_in_namespace(&format!(
        r#"{BARRIER}mkdir vol tmp; mount -t tmpfs none vol; mkdir vol/app; export TMPDIR=$PWD/tmp
           cp db vol/app; mv db original; ln -s vol/app/db db
           {mount}; hold_commit; fusermount3 -u mnt; await_commit
           not 2 tar cf archive vol/app; rm -r vol/app; not finish_commit
           test ! -e .local; cp vol/.boltfs-undo-0/*.db copy; boltfs diff copy original
           mv tmp/*/db.rescued-* rescued
           boltfs wipe vol/app/db; not compgen -G 'vol/.boltfs-undo-0/*.db'"#
    ))
    .expect_success();
    assert!(!has_edit(&case.join("copy")));
    assert!(has_edit(&case.join("rescued")));
}

/// A refused commit releases the lease early, to examine the database.
#[test]
fn a_refused_commit_leaves_a_copy() {
    let case = Case::new().with_undo_records();
    let mount = mount_and_edit();
    case.sh_ok(&format!(
        r#"{BARRIER}cp db original; options=--strict; {mount}; touch mnt/b/k~
           strace -f -p $daemon -o trace -e trace=fcntl -P "$PWD/db" \
               -e inject=fcntl:signal=STOP:when=2 2>/dev/null &
           tracer=$!; await_tracer $tracer $daemon; fusermount3 -u mnt
           until grep -q 'stopped by' trace; do sleep 0.01; done
           {FAILED_BACKUP}; kill -KILL $tracer; kill -CONT $daemon; not wait $daemon"#
    ));
    let copy = named_copy(&case).expect("the report names no copy");
    assert!(std::fs::read(copy).unwrap() == std::fs::read(case.join("original")).unwrap());
}

#[test]
fn a_copy_is_no_undo_record_and_expires_like_one() {
    let case = Case::new().with_undo_records();
    during_commit(&case, "", &format!("{FAILED_BACKUP}; finish_commit")).expect_success();
    let copy = named_copy(&case).expect("the report names no copy");
    case.sh_ok(
        "boltfs undo db 2>&1 | grep '1 recorded commit'; not boltfs undo db 0; boltfs undo db 3",
    );
    assert!(!has_edit(&case.db()) && has_edit(&copy));
    case.sh_ok("touch -d '15 days ago' .local/state/boltfs/*.db; boltfs rm db b/k");
    assert!(!copy.exists());
}

#[test]
fn a_program_that_waits_or_no_program_leaves_no_copy() {
    for next in
        [":", "cp db copy & until grep -q -e '-> LEASE.* '$!' ' /proc/locks; do sleep 0.01; done"]
    {
        let case = Case::new().with_undo_records();
        let lines = format!("{next}; finish_commit; wait; not grep -e spare -e 'failed to' report");
        during_commit(&case, "", &lines).expect_success();
        case.sh_ok("not compgen -G '.local/state/boltfs/*.db'");
    }
}

#[test]
fn without_undo_records_or_above_their_limit_the_report_only_warns() {
    // The limit of a file's size is also that of a record.
    for before in ["export BOLTFS_UNDO=0", "truncate -s 8M db; ulimit -f 4096"] {
        let case = Case::new().with_undo_records();
        let lines = format!("{FAILED_BACKUP}; finish_commit; grep 'warning: no spare copy' report");
        during_commit(&case, before, &lines).expect_success();
        assert!(has_edit(&case.db()));
        case.sh_ok("find . -name '*.db' -o -name '*.new' | not grep .");
    }
}
