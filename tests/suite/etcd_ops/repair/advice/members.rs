//! The commands that `check` prints for members of a cluster of three.

use serde_json::Value;

use super::printed_command;
use crate::datadir::cluster::Cluster;
use crate::etcd::support::assert_contains;
use crate::etcd::support::gateway::Gateway;
use crate::etcd::support::keys::Keys;
use crate::etcd_ops::repair::damage::MemberFiles;
use crate::etcd_ops::repair::{assert_exact, exits, fill, read, read_keys};

/// Creates `m0` and `m1` with 35 keys, and `m2`, which went down after 5. Keeps them in `saved`.
fn cluster_with_stale_member() -> (Cluster, Keys) {
    let cluster = Cluster::new(&["--snapshot-count=20"]);
    let [first, second, stale] = cluster.grow(cluster.start(0));
    fill(&Gateway::new(&first), 0..5);
    read(&Gateway::new(&stale));
    stale.stop();
    first.wait_until_healthy();
    fill(&Gateway::new(&first), 5..35);
    let truth = read_keys(&Gateway::new(&second));
    first.stop();
    second.stop();
    cluster.sh("mkdir saved; cp -a --sparse=always m0 m1 m2 saved");
    (cluster, truth)
}

/// Replaces the three data directories with their saved copies, and runs the command `damage`.
#[track_caller]
fn reset_and_damage(cluster: &Cluster, damage: &str) {
    cluster.sh("rm -r m0 m1 m2; cp -a --sparse=always saved/* .");
    cluster.sh(damage);
}

/// Runs the printed repair, and returns its exit status and the keys that etcd then serves.
#[track_caller]
fn run_printed_repair(cluster: &Cluster, report: &str) -> (i32, Keys) {
    let command = printed_command(report, "boltfs repair");
    let output = cluster.case.sh(command);
    assert_contains(&output.text(), "Repaired");
    let directory = command.split(' ').nth(2).expect("a directory");
    let etcd = cluster.start(directory[1..].parse().expect("m0, m1 or m2"));
    (output.code().unwrap(), read_keys(&Gateway::new(&etcd)))
}

#[test]
#[ignore = "slow: scripts/test --all"]
fn check_chooses_the_member_with_the_latest_recoverable_state() {
    let (cluster, truth) = cluster_with_stale_member();
    for (damage, directories, status) in [
        ("", "m2 m1 m0", 0),
        ("rm m0/member/snap/db m1/member/snap/db", "m2 m1 m0", 0),
        ("rm m0/member/wal/* m1/member/snap/db", "m2 m0 m1", 0),
        ("rm m0/member/wal/* m1/member/wal/*", "m0 m1 m2", 1),
        ("rm -r m0/member/wal m1/member/wal", "m2 m1", 1),
    ] {
        println!("{damage}");
        reset_and_damage(&cluster, damage);
        let report = cluster.sh(&format!("boltfs check {directories} || test $? = 1"));
        let json = cluster.sh(&format!("boltfs check --json {directories} 2>/dev/null || true"));
        let json: Value = serde_json::from_str(&json).expect("JSON");
        let command = json["continue_with"]["command"].as_str().unwrap();
        if damage.is_empty() {
            assert_contains(&report, "no repair is needed");
        } else {
            assert_eq!(command, printed_command(&report, "boltfs repair"));
        }
        let (exited, served) = run_printed_repair(&cluster, command);
        assert_exact(&truth, &served);
        assert_eq!(exited, status, "{report}");
    }

    // The B+tree of the best member is unreadable, and only its pages show how far it is.
    reset_and_damage(&cluster, "rm m0/member/wal/*");
    MemberFiles(cluster.case.join("m0")).zero_meta_pages();
    assert_contains(&exits(&cluster.case, 1, "check m2 m0"), "continue with m0");

    // No directory identifies its member, so the operator has to supply the name.
    for directories in ["m2 m0", "m0"] {
        reset_and_damage(&cluster, "rm m?/member/wal/*");
        let report = exits(&cluster.case, 1, &format!("check {directories}"));
        assert_contains(&report, "NAME by the --name of the etcd that ran on m0\n");
        let (status, served) = run_printed_repair(&cluster, &report.replace("NAME", "m0"));
        assert_exact(&truth, &served);
        assert_eq!(status, 1, "{report}");
    }
}

#[test]
fn the_command_for_the_last_directory_keeps_the_last_acknowledged_write() {
    let cluster = Cluster::new(&[]);
    let members = cluster.grow(cluster.start(0));
    fill(&Gateway::new(&members[0]), 0..5);
    let truth = read_keys(&Gateway::new(&members[0]));
    drop(members);
    cluster.sh("rm m0/member/snap/db");
    let report = exits(&cluster.case, 1, "check m0");
    assert_contains(&report, "gives 5 keys");
    let (_, served) = run_printed_repair(&cluster, &report);
    assert_exact(&truth, &served);
}
