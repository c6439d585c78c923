//! Undamaged directories from which etcd starts, but does not serve every request.

use serde_json::{Value, json};

use super::printed_command;
use crate::common::process::needs_root;
use crate::datadir::cluster::Cluster;
use crate::etcd::support::assert_contains;
use crate::etcd::support::data_dirs::{DataDirs, RARE_COMMITS};
use crate::etcd::support::gateway::Gateway;
use crate::etcd_ops::repair::{call, exits, fill, put, set_alarm};

// Proves K41.
#[test]
fn an_alarm_is_named_even_if_only_the_wal_has_it() {
    let dirs = DataDirs::new();
    let etcd = dirs.start_with("d", RARE_COMMITS);
    fill(&Gateway::new(&etcd), 0..5);
    etcd.stop();
    let etcd = dirs.start_with("d", RARE_COMMITS);
    set_alarm(&Gateway::new(&etcd), "ACTIVATE", "NOSPACE");
    etcd.kill();
    let report = dirs.exits(0, "check d");
    assert_contains(&report, "NOSPACE");
    assert_contains(&dirs.exits(0, "repair d"), "the alarm NOSPACE is active");
    dirs.sh(printed_command(&report, "boltfs etcd compact"));
    assert!(!dirs.exits(0, "check d").contains("alarm"));

    let etcd = dirs.start("d");
    put(&Gateway::new(&etcd), "/written", "x");
    set_alarm(&Gateway::new(&etcd), "ACTIVATE", "CORRUPT");
    etcd.stop();
    assert_contains(&dirs.exits(0, "check d"), "CORRUPT");
    let etcd = dirs.start_with("d", RARE_COMMITS);
    assert!(!etcd.ctl(&["put", "/refused", "x"]).is_success());
    etcd.ask(&["alarm", "disarm"]);
    etcd.kill();
    assert!(!dirs.exits(0, "check d").contains("alarm"));
}

// Proves K40.
#[test]
fn a_full_disk_is_named_and_the_advised_space_is_enough_as_root() {
    needs_root!();
    let dirs = DataDirs::stopped_after(&[], |etcd| fill(&Gateway::new(etcd), 0..5));
    let output = dirs.case.sh_in_namespace(
        r#"exec 2>&1
         says() { not boltfs check "${@:2}" >out; cat out; grep -q "$1" out; not grep 'will start' out; }
         free() { mount -o remount,size=$(($(df -k --output=used small | tail -1) + $1))k small; }
         mkdir small
         mount -t tmpfs -o size=200m,nr_inodes=50 tmpfs small
         cp -a --sparse=always d small
         boltfs check small/d
         free 0
         says 'no space left on device' small/d
         boltfs repair small/d 2>&1 | grep 'too full'
         free $(($(grep -oP '\d+(?= MiB free, and)' out) * 1024))
         boltfs check small/d
         free 0
         says 'disk of .*small/d/member/wal is full' d --wal-dir small/d/member/wal
         mount -o remount,ro small
         boltfs check small/d | grep 'start from a writable copy'
         mount -o remount,rw,size=200m small
         not touch small/{1..50} 2>/dev/null
         says 'no inode free' small/d"#,
    );
    output.expect_success();
}

// Proves K40.
#[test]
#[ignore = "slow: scripts/test --all"]
fn the_peers_for_quorum_and_a_removed_member_are_named() {
    let cluster = Cluster::new(&[]);
    let case = &cluster.case;
    let [first, second, third] = cluster.grow(cluster.start(0));
    put(&Gateway::new(&first), "/written", "x");
    first.kill();
    let report = exits(case, 0, "check m0");
    assert_contains(&report, "needs 1 of these peers");
    for n in [1, 2] {
        assert_contains(&report, &format!("m{n} ({})", cluster.peers[n]));
    }
    let result = case.boltfs(&["check", "m0", "--json"]).text();
    let result: Value = serde_json::from_str(&result).expect("JSON");
    assert_eq!(result["data_directory"]["peers_needed"], 1);

    // The leader applies its own removal before it exits.
    let first = cluster.start(0);
    let status = |etcd| call(&Gateway::new(etcd), "maintenance/status", json!({}));
    let id = status(&third)["header"]["member_id"].clone();
    for etcd in [&first, &second] {
        if status(etcd)["leader"] == status(etcd)["header"]["member_id"] {
            let request = json!({"targetID": id});
            call(&Gateway::new(etcd), "maintenance/transfer-leadership", request);
        }
    }
    let _ = Gateway::new(&third).call("cluster/member/remove", &json!({"ID": id}));
    third.wait_for_exit();
    assert_contains(&exits(case, 1, "check m2"), "was removed");
    assert_contains(&exits(case, 0, "repair m2"), "was removed");
    drop((first, second));
    let comparison = case.boltfs(&["check", "m2", "m0", "m1"]).text();
    assert_contains(&comparison, "removed");
    assert!(!comparison.contains("will work"), "{comparison}");
}

#[test]
fn the_spare_segment_makes_room_for_a_compaction_unless_it_has_data_as_root() {
    needs_root!();
    let dirs = DataDirs::stopped_after(&[], |etcd| {
        for _ in 0..10 {
            put(&Gateway::new(etcd), "/rewritten", "x".repeat(500_000));
        }
    });
    let output = dirs.case.sh_in_namespace(
        r#"exec 2>&1
         mkdir small
         mount -t tmpfs -o size=200m tmpfs small
         cp -a --sparse=never d small
         spare=small/d/member/wal/0.tmp
         fallocate -l 64000000 $spare
         mount -o remount,size=$(($(df -k --output=used small | tail -1)))k small
         set_byte() { printf "$1" | dd of=$spare bs=1 seek=100000 conv=notrunc status=none; }
         for command in 'etcd compact' check; do
             set_byte x
             not boltfs $command small/d >out 2>&1
             not grep -F wal/0.tmp out
             set_byte '\0'
             not boltfs $command small/d >out 2>&1
             grep -F wal/0.tmp out
         done
         grep -oP '^hint: .*: \K(rm|boltfs) .*' out | sh -ex
         boltfs check small/d
         cp -a --sparse=always small/d cured
         grep -oP 'drops the old revisions: \Kboltfs .*' out | sh -ex
         test $(stat -c %s small/d/member/snap/db) -lt 2000000
         cp -a --sparse=always small/d compacted"#,
    );
    output.expect_success();
    assert_eq!(dirs.keys_served("cured").len(), 1);
    assert_eq!(dirs.keys_served("compacted"), dirs.keys_served("cured"));
}
