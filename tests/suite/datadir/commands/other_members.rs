//! Every command, on the member of three that was stopped first: each that makes a new cluster
//! says that the others may have later writes, and that they must not boot again.

use super::TABLE;
use crate::common::case::Case;
use crate::datadir::cluster::Cluster;
use crate::datadir::put_keys;
use crate::etcd::support::assert_contains;

const WARNING: &str = "2 other members may have later writes";
/// The placeholders for the directories of the other members.
const OTHERS: &str = "DIR2 DIR3";

/// The ways to a new cluster that [`TABLE`] lacks, or that have another exit status here.
const SPLITS: [&str; 8] = [
    "not boltfs repair d --force-new-cluster",
    "not boltfs repair d --force-new-cluster --output new",
    "not boltfs etcd restore before.db d --wal d",
    "not boltfs etcd restore before.db new --wal d",
    "rm d/member/snap/db; not boltfs etcd restore d d --wal d",
    "boltfs etcd restore before.db new --wal d --revision 4",
    "boltfs etcd restore before.db d --name m0",
    "boltfs etcd restore d new --name a --bump-revision 9 \
     --initial-cluster a=http://127.0.0.1:1,b=http://127.0.0.1:2",
];

/// Returns the last command in `report` that compares the members.
#[track_caller]
fn last_comparison(report: &str) -> &str {
    let line = report.lines().rfind(|line| line.ends_with(OTHERS));
    let (_, command) = line.and_then(|line| line.rsplit_once(": ")).expect(report);
    command
}

// Proves K318.
#[test]
#[ignore = "slow: scripts/test --all"]
fn every_command_that_makes_a_new_cluster_warns_of_the_other_members() {
    let cluster = Cluster::new(&[]);
    let [first, second, third] = cluster.grow(cluster.start(0));
    put_keys(&first, "/old", 2);
    first.ask(&["snapshot", "save", cluster.case.join("before.db").to_str().unwrap()]);
    put_keys(&first, "/new", 3);
    first.stop();
    second.wait_until_healthy();
    put_keys(&second, "/late", 1);
    second.kill();
    third.kill();

    // Only the effect of a row counts: its exit status is that for a single member.
    let rows = TABLE.iter().map(|(_, lines, _)| format!("(:; {lines}) || true"));
    for lines in rows.chain(SPLITS.map(str::to_owned)) {
        println!("{lines}");
        let fresh = "rm -rf d new out files; cp -a --sparse=always m0 d";
        let report = cluster.sh(&format!("{fresh}; {lines}"));
        if !cluster.case.join("new").exists() && !cluster.sh("ls d").contains("member.old") {
            assert!(!SPLITS.contains(&&lines[..]), "{report}");
            continue;
        }
        assert_contains(&report, WARNING);
        let is_split = !lines.contains("--initial-cluster");
        assert_eq!(report.contains("can form a second cluster"), is_split, "{report}");
        assert!(!report.contains(OTHERS), "{report}");
    }
}

// Proves K318.
#[test]
fn a_dry_run_warns_too_and_a_single_member_does_not() {
    let case = Case::with(|_| {});
    let archive = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/fixtures/etcd/releases/3.6.tar.xz");
    case.sh_ok(&format!("tar --no-same-owner -xSf '{archive}' ./three; mv three/m1 d"));
    let dry_runs = ["boltfs sequence d cluster 7 --dry-run", "boltfs etcd restore d new --dry-run"];
    for line in dry_runs {
        let report = case.sh_ok(line).stderr;
        assert_contains(&report, WARNING);
        assert_contains(last_comparison(&report), "boltfs check ");
    }
    case.sh_ok("boltfs etcd restore d d");
    for line in dry_runs {
        assert!(!case.sh_ok(line).stderr.contains("later writes"), "{line}");
    }
}
