//! Offline compactions in a cluster that runs etcd's periodic corruption check.

use serde_json::json;

use super::{Cluster, WAIT_LIMIT};
use crate::common::Etcd;
use crate::common::process::wait_until;
use crate::datadir::put_keys;
use crate::etcd::support::assert_contains;
use crate::etcd::support::gateway::Gateway;

/// Starts three members that have old revisions. The last revision is a deletion, because releases
/// of etcd differ on whether a compaction keeps that tombstone.
fn checked_cluster() -> (Cluster, [Etcd; 3]) {
    let cluster = Cluster::new(&["--experimental-corrupt-check-time=1s", "--logger=zap"]);
    let members = cluster.grow(cluster.start(0));
    put_keys(&members[2], "/a", 3);
    put_keys(&members[2], "/a", 3);
    members[2].ask(&["del", "/a/1"]);
    (cluster, members)
}

/// Runs the commands in the hints of `report`. etcdctl talks to `running`.
fn follow_hints(cluster: &Cluster, report: &str, running: &Etcd) {
    let hints = report.lines().filter_map(|line| line.strip_prefix("hint: ")?.split_once(": "));
    for (_, command) in hints {
        cluster.sh(&format!("ETCDCTL_ENDPOINTS={} {command}", running.client()));
    }
}

/// Waits until the leader has compared all members twice more, and asserts that no alarm is active.
#[track_caller]
fn assert_passes_corruption_check(members: &[Etcd; 3]) {
    let checks = || -> usize {
        members.iter().map(|it| it.log().matches(r#""number-of-peers-checked":2"#).count()).sum()
    };
    let before = checks();
    wait_until("the leader has checked its peers", WAIT_LIMIT, || checks() >= before + 2);
    assert_eq!(members[0].ask(&["alarm", "list"]).trim(), "");
    for member in members {
        member.ask(&["put", "/after", "1"]);
    }
}

/// Runs the boltfs `command` on a stopped member, follows its hints, and starts the member again.
fn rejoin_after(command: &str) {
    let (cluster, [first, second, third]) = checked_cluster();
    third.stop();
    first.wait_until_healthy();
    // Older releases cannot hash their keys while the latest revision is the compact revision.
    put_keys(&first, "/b", 1);
    follow_hints(&cluster, &cluster.sh(&format!("boltfs {command} m2")), &first);
    assert_passes_corruption_check(&[first, second, cluster.launch(2)]);
}

// Proves K5.
#[test]
#[ignore = "slow: scripts/test --all"]
fn a_compacted_member_rejoins_without_an_alarm() {
    rejoin_after("etcd compact");
}

#[test]
#[ignore = "slow: scripts/test --all"]
fn a_defragmented_member_rejoins_without_an_alarm() {
    rejoin_after("compact --in-place");
}

#[test]
#[ignore = "slow: scripts/test --all"]
fn a_wiped_member_rejoins_without_an_alarm() {
    rejoin_after("wipe");
}

// Proves K5.
#[test]
#[ignore = "slow: scripts/test --all"]
fn stopped_members_that_are_compacted_at_the_lowest_revision_raise_no_alarm() {
    let (cluster, [first, second, lagging]) = checked_cluster();
    lagging.stop();
    first.wait_until_healthy();
    put_keys(&first, "/a", 3);
    second.stop();
    first.stop();
    assert_contains(&cluster.sh("boltfs etcd compact m0 --dry-run"), "the lowest");
    assert_contains(&cluster.sh("boltfs etcd compact m0 --output copy"), "only for a restore");
    cluster.sh(
        "lowest=$(boltfs check m0 m1 m2 --json | jq '[.. | .database_revision? | numbers] | min')
         for member in m0 m1 m2; do boltfs etcd compact $member --revision $lowest; done",
    );
    assert_passes_corruption_check(&[0, 1, 2].map(|n| cluster.launch(n)));
}

#[test]
#[ignore = "slow: scripts/test --all"]
fn the_hints_of_check_under_nospace_compact_all_members_at_one_revision() {
    let (cluster, [first, second, lagging]) = checked_cluster();
    lagging.stop();
    first.wait_until_healthy();
    put_keys(&first, "/a", 3);
    let alarm = json!({"action": "ACTIVATE", "memberID": 1, "alarm": "NOSPACE"});
    Gateway::new(&first).call("maintenance/alarm", &alarm).unwrap().unwrap();
    second.stop();
    first.stop();
    cluster.sh(r"commands() { boltfs check $@ | grep -oP '^hint: .*: \Kboltfs .*'; }
         commands m0 m1 m2 >all
         test $(wc -l <all) = 3
         revision=$(grep -oP -- '--revision \K\d+' all | uniq)
         test $(wc -w <<<$revision) = 1
         commands m0 | sed s/REV/$revision/ >one
         test $(wc -l <one) = 2
         sh -e one
         sh -e all");
    let members = [0, 1, 2].map(|n| cluster.launch(n));
    wait_until("the members have joined", WAIT_LIMIT, || members.iter().all(Etcd::is_ready));
    members[0].ask(&["alarm", "disarm"]);
    assert_passes_corruption_check(&members);
}

/// Follows docs/etcd/errors.md, after the member has started without the printed compaction.
#[test]
#[ignore = "slow: scripts/test --all"]
fn the_alarm_after_a_skipped_compaction_can_be_cleared() {
    let (cluster, [first, second, third]) = checked_cluster();
    third.stop();
    first.wait_until_healthy();
    put_keys(&first, "/b", 1);
    let report = cluster.sh("boltfs etcd compact m2");
    let third = cluster.launch(2);
    let has_alarm = || first.ctl(&["alarm", "list"]).text().contains("CORRUPT");
    wait_until("the leader raises the alarm", WAIT_LIMIT, has_alarm);

    third.stop();
    // A check that is under way can still raise the alarm, so wait for one without that member.
    let checks = || -> usize {
        let logs = first.log() + &second.log();
        logs.matches(r#""number-of-peers-checked":1"#).count()
    };
    let before = checks();
    wait_until("the leader has checked its other peer", WAIT_LIMIT, || checks() > before);
    first.ask(&["alarm", "disarm"]);
    follow_hints(&cluster, &report, &first);
    assert_passes_corruption_check(&[first, second, cluster.launch(2)]);
}
