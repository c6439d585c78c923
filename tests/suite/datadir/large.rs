//! A large database is copied for its new `member` while its directory is diagnosed.

use super::{ALL_KEYS, key_names, killed_etcd};
use crate::common::environment::commit_unsafe_edits;
use crate::etcd::support::assert_contains;
use crate::etcd::support::data_dirs::DataDirs;

const PUT: &str = "boltfs put d .etcd/x /dev/null";
const PAD: &str = "head -c 80M /dev/zero >>d/member/snap/db";

/// Creates `d` from a killed etcd, with unused space that makes its database large.
fn large_directory() -> DataDirs {
    let dirs = killed_etcd(&[]);
    dirs.sh(PAD);
    dirs
}

fn assert_serves_the_edit(dirs: &DataDirs) {
    let expected: Vec<_> = ALL_KEYS.into_iter().chain(["/x"]).collect();
    assert_eq!(key_names(&dirs.start("d")), expected);
}

#[test]
#[ignore = "slow: scripts/test --all"]
fn the_early_copy_gets_the_writes_of_the_wal_and_the_edit() {
    let dirs = large_directory();
    let trace = dirs.sh(&format!("strace -f -o trace -e trace=%file {PUT}; grep O_TMPFILE trace"));
    assert_contains(&trace, "/d\"");
    assert!(!trace.contains(".boltfs-new/snap"), "{trace}");
    assert_serves_the_edit(&dirs);
}

#[test]
#[ignore = "slow: scripts/test --all"]
fn a_refused_edit_leaves_no_copy() {
    let dirs = large_directory();
    dirs.sh("find d | sort >before");
    assert_contains(&dirs.refused("boltfs rm d .etcd/missing"), "has no");
    dirs.sh("find d | sort | cmp - before");
}

/// strace counts the calls of each thread, so the first sync of every thread fails.
#[test]
fn a_failed_sync_of_a_large_copy_changes_nothing() {
    commit_unsafe_edits();
    let dirs = killed_etcd(&[]);
    // Without writes to replay, the copy has the first sync.
    dirs.start("d").stop();
    // etcd sets the size of its file when it needs a new page, which would cut off earlier padding.
    dirs.sh(PAD);
    let failing = "strace -f -o trace -e inject=fdatasync:error=EIO:when=1";
    // A sparse copy would be too short for a sync of its parts.
    dirs.sh("cp --sparse=never d/member/snap/db before.db");
    let report = dirs.refused(&format!("{failing} {PUT} --ignore-wal"));
    assert_contains(&report, "nothing was changed");
    // A backup is synced with fsync, so only the thread that syncs its parts sees this error.
    let backup =
        dirs.refused(&format!("{failing} boltfs put -p before.db x/y /dev/null --backup out"));
    assert_contains(&backup, "the backup ");
    dirs.sh("cmp d/member/snap/db before.db; test ! -e out");
    assert!(dirs.backups().is_empty());
    dirs.sh(PUT);
    assert_serves_the_edit(&dirs);
}
