//! Recovery from `mvcc: database space exceeded`.

use super::generations::ids;
use super::recipe;
use crate::common::Etcd;
use crate::common::process::needs_root;
use crate::etcd::support::assert_contains;
use crate::etcd::support::data_dirs::DataDirs;
use crate::etcd::support::keys::served_state;

pub const QUOTA: &str = "--quota-backend-bytes=2000000";

pub fn large_value() -> String {
    "x".repeat(50_000)
}

/// Overwrites one key until etcd raises the alarm.
pub fn fill_to_quota(etcd: &Etcd) {
    let is_full = (0..500).any(|_| !etcd.ctl(&["put", "/large", &large_value()]).is_success());
    assert!(is_full && etcd.ask(&["alarm", "list"]).contains("NOSPACE"));
}

// Proves K5.
#[test]
#[ignore = "slow: scripts/test --all"]
fn the_documented_command_clears_the_nospace_alarm() {
    let recipe = recipe("6. etcd is full", "d").join("\n");
    let dirs = DataDirs::stopped_after(&[QUOTA], |_| {});
    for is_killed in [false, true] {
        let etcd = dirs.start("d");
        fill_to_quota(&etcd);
        let before = served_state(&etcd);
        let ids_before = ids(&etcd);
        if is_killed {
            etcd.kill()
        } else {
            etcd.stop()
        }
        dirs.sh(&recipe);
        for _ in 0..2 {
            let etcd = dirs.start("d");
            assert_eq!(etcd.ask(&["alarm", "list"]).trim(), "");
            assert_eq!((served_state(&etcd), ids(&etcd)), (before.clone(), ids_before));
        }
        let etcd = dirs.start("d");
        for _ in 0..5 {
            etcd.ask(&["put", "/large", &large_value()]);
        }
        etcd.stop();
    }
}

// Proves K5.
#[test]
fn compaction_needs_space_only_for_the_result_and_reports_how_much_as_root() {
    needs_root!();
    let dirs = DataDirs::stopped_after(&[QUOTA], fill_to_quota);
    // Unlike a disk, tmpfs allocates a hole that is read through a mapping. etcd 3.5 leaves the end
    // of its database sparse, so the copy is written in full.
    let output = dirs.case.sh_in_namespace(
        "exec 2>&1
         mkdir small
         mount -t tmpfs -o size=16m tmpfs small
         cp -a --sparse=always d small
         cp --sparse=never d/member/snap/db small/d/member/snap/db
         # Fill the disk. Removing `spare` later frees enough for the result.
         head -c 300K /dev/zero > small/spare
         not dd if=/dev/zero of=small/filler bs=4K status=none
         not boltfs etcd compact small/d
         cmp d/member/snap/db small/d/member/snap/db
         rm small/spare
         boltfs etcd compact small/d",
    );
    let report = output.expect_success().text();
    assert_contains(&report, "with its WAL");
    let (_, needed) = report.split_once("the compacted database needs ").expect(&report);
    let (needed, _) = needed.split_once(" of free room").expect(&report);
    assert_contains(&report, &format!(" before, {needed} after"));
}

// Proves K36.
#[test]
#[ignore = "slow: scripts/test --all"]
fn an_alarm_that_a_new_cluster_inherits_is_reported() {
    let dirs = DataDirs::stopped_after(&[QUOTA], fill_to_quota);
    for line in ["boltfs etcd restore d new", "boltfs rm d .etcd/large"] {
        assert_contains(&dirs.sh(line), "the alarm NOSPACE is still active");
    }
    dirs.sh("boltfs etcd compact d");
    dirs.start("d").ask(&["put", "/after", "1"]);
}
