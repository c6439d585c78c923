//! Sound members that lack quorum, members that never started, and the alarms of a database file.

use std::time::Duration;

use serde_json::{Value, json};

use crate::common::Etcd;
use crate::common::case::Case;
use crate::common::process::{free_url, wait_until};
use crate::datadir::cluster::Cluster;
use crate::etcd::support::assert_contains;
use crate::etcd::support::data_dirs::DataDirs;
use crate::etcd::support::gateway::Gateway;
use crate::etcd::support::keys::Keys;
use crate::etcd_ops::repair::{
    assert_exact, boltfs, exits, exits_unchanged, fill, printed_after, printed_command, put,
    read_keys, save, set_alarm,
};

fn json_of(case: &Case, arguments: &str) -> Value {
    serde_json::from_str(&boltfs(case, &format!("{arguments} --json")).text()).expect("JSON")
}

/// Follows `check m0` to the command for the only member that is left, after which etcd must serve
/// `truth`, and take a write. Returns the hints of the report with that command.
fn recover_alone(cluster: &Cluster, truth: &Keys) -> Vec<String> {
    let check = exits(&cluster.case, 0, "check m0");
    assert_contains(check.lines().next().unwrap(), "for quorum");
    let repair = printed_after(&check, "the steps").strip_prefix("boltfs ").unwrap();
    let steps = exits_unchanged(&cluster.case, "m0", 0, repair);
    let repaired = cluster.case.sh(printed_after(&steps, "make a new cluster of it"));
    assert_contains(&repaired.text(), "Repaired");

    let etcd = cluster.start(0);
    assert_exact(truth, &read_keys(&Gateway::new(&etcd)));
    put(&Gateway::new(&etcd), "/written", "x");
    steps.lines().filter_map(|line| line.strip_prefix("hint: ")).map(str::to_owned).collect()
}

/// Starts `m0` with `--force-new-cluster`, and kills it when it has removed its two peers.
fn interrupt_forced_start(cluster: &Cluster) {
    // Each write is committed to the database at once, and the election is at least 50 s away.
    let flags = [
        "--force-new-cluster",
        "--backend-batch-limit=1",
        "--election-timeout=50000",
        "--initial-election-tick-advance=false",
    ];
    let forced = Etcd::launch(&cluster.case.join("m0"), "m0", &cluster.peers[0], &flags);
    wait_until("etcd removes its peers", Duration::from_secs(120), || {
        forced.log().matches("removed member").count() >= 2
    });
    forced.kill();
}

#[test]
fn a_member_whose_only_peer_is_gone_gets_the_steps_to_a_new_cluster() {
    let cluster = Cluster::new(&[]);
    let first = cluster.start(0);
    first.add_member("m1", &cluster.peers[1], &[]);
    let second = cluster.start(1);
    fill(&Gateway::new(&first), 0..5);
    let truth = read_keys(&Gateway::new(&first));
    drop((first, second));
    cluster.sh("rm -r m1");

    let check = exits(&cluster.case, 0, "check m0");
    for alarm in ["--force", "warning", "hint", "never"] {
        assert!(!check.contains(alarm), "{check}");
    }
    let copied = exits(&cluster.case, 0, "repair m0 --output copy.db --force");
    let to_output = printed_after(&copied, "make a new cluster of it").strip_prefix("boltfs ");
    assert_contains(&exits_unchanged(&cluster.case, "m0", 1, to_output.unwrap()), "Repaired");

    let [compare, alone, start] = recover_alone(&cluster, &truth).try_into().unwrap();
    assert_contains(&compare, "boltfs check DIR1 DIR2");
    assert_contains(&alone, "--force-new-cluster");
    assert_contains(&start, "as it is");
}

#[test]
#[ignore = "slow: scripts/test --all"]
fn a_forced_start_that_ends_before_its_election_still_needs_the_peers() {
    let cluster = Cluster::new(&[]);
    let members = cluster.grow(cluster.start(0));
    fill(&Gateway::new(&members[0]), 0..5);
    let truth = read_keys(&Gateway::new(&members[0]));
    members.into_iter().for_each(Etcd::stop);

    interrupt_forced_start(&cluster);

    assert_eq!(json_of(&cluster.case, "check m0")["data_directory"]["peers_needed"], 1);
    let hints = recover_alone(&cluster, &truth);
    assert_contains(hints.last().unwrap(), "replace this one");
}

// Proves K40.
#[test]
#[ignore = "slow: scripts/test --all"]
fn an_interrupted_forced_start_does_not_cure_a_voter_that_never_started() {
    let cluster = Cluster::new(&[]);
    let first = cluster.start(0);
    fill(&Gateway::new(&first), 0..5);
    let truth = read_keys(&Gateway::new(&first));
    let learner = first.add_member("m1", &cluster.peers[1], &["--learner"]);
    let voter = first.add_member("m2", &cluster.peers[2], &[]);
    first.stop();
    let report = exits(&cluster.case, 1, "check m0");
    for added in [learner, voter] {
        assert_contains(&report, added.split_whitespace().nth(1).unwrap());
    }

    interrupt_forced_start(&cluster);
    let report = exits(&cluster.case, 1, "check m0");
    cluster.sh(printed_command(&report, "boltfs repair"));
    let etcd = cluster.start(0);
    assert_exact(&truth, &read_keys(&Gateway::new(&etcd)));
    put(&Gateway::new(&etcd), "/written", "x");
}

#[test]
#[ignore = "slow: scripts/test --all"]
fn each_form_of_check_names_the_member_that_never_started() {
    let cluster = Cluster::new(&[]);
    let case = &cluster.case;
    let members = cluster.grow(cluster.start(0));
    let absent = free_url();
    let added = members[0].add_member("m3", &absent, &[]);
    let id = added.split_whitespace().nth(1).unwrap();
    for etcd in &members {
        put(&Gateway::new(etcd), "/written", "x");
    }
    save(&members[0], "snapshot.db");
    drop(members);
    cluster.sh("cp -a --sparse=always m0 damaged; rm damaged/member/snap/db");

    for (operands, status) in [
        ("m0", 0),
        ("m0 m1", 0),
        ("m0 m1 m2", 0),
        ("damaged", 1),
        ("damaged m1 m2", 1),
        ("snapshot.db", 0),
        ("snapshot.db snapshot.db", 0),
    ] {
        let report = exits(case, status, &format!("check {operands}"));
        assert!(report.lines().any(|line| line.contains("never") && line.contains(id)), "{report}");
    }
    let expected = json!([
        {"member_id": id, "peer_urls": [absent], "is_learner": false, "may_have_started": false}
    ]);
    assert_eq!(json_of(case, "check m0")["data_directory"]["unstarted_members"], expected);
    assert_eq!(json_of(case, "check m0 m1 m2")["continue_with"]["unstarted_members"], expected);
    assert_eq!(json_of(case, "check m0 m1")["has_quorum"], false);
    // A file can lack the names of m1 and m2 too, so it proves nothing.
    assert!(!exits(case, 0, "check snapshot.db").contains("warning"));

    let report = exits(case, 0, "check m0 m1 m2");
    let removal: Vec<_> = printed_after(&report, "when the cluster runs").split(' ').collect();
    let members = [0, 1, 2].map(|n| cluster.launch(n));
    members.iter().for_each(Etcd::wait_until_healthy);
    members[0].ask(&removal[1..]);
    for etcd in &members {
        put(&Gateway::new(etcd), "/written", "y");
    }
    drop(members);
    assert!(!exits(case, 0, "check m0 m1 m2").contains("never"));
}

#[test]
fn the_alarm_of_a_file_is_named_and_its_hint_works_after_a_restore() {
    let dirs = DataDirs::stopped_after(&[], |etcd| {
        save(etcd, "before.db");
        put(&Gateway::new(etcd), "/later", "x");
        set_alarm(&Gateway::new(etcd), "ACTIVATE", "CORRUPT");
    });
    dirs.sh("boltfs snapshot d alarm.db");
    assert!(!dirs.exits(0, "check before.db").contains("alarm"));
    assert_eq!(json_of(&dirs.case, "check alarm.db")["etcd"]["alarms"][0]["type"], "CORRUPT");

    let several = dirs.exits(0, "check before.db alarm.db");
    assert_contains(&several, "CORRUPT");
    assert_contains(&dirs.refused(printed_after(&several, "to compare two")), "/later");
    let report = dirs.sh(printed_after(&several, "see what to do"));
    assert_contains(&report, "CORRUPT");

    dirs.restore("alarm.db", "new");
    let etcd = dirs.start("new");
    assert!(!etcd.ctl(&["put", "/refused", "x"]).is_success());
    let disarm: Vec<_> = printed_after(&report, "is fixed, run").split(' ').collect();
    etcd.ask(&disarm[1..]);
    put(&Gateway::new(&etcd), "/written", "x");
}
