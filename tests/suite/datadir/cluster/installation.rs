//! The steps for the data directories of k3s and RKE2, whose servers add themselves to a cluster.

use crate::common::case::Case;
use crate::etcd::support::assert_contains;
use crate::etcd::support::grown::grown_cluster;

const K3S: &str = "k3s/server/db/etcd";

/// The scripts that print how a member joins. They work on the data directory `$d`.
const ADVISERS: [&str; 6] = [
    "echo x | boltfs put $d cluster/x",
    "boltfs etcd restore fresh.db $d",
    "not boltfs repair $d --force-new-cluster",
    "not boltfs repair $d --force-new-cluster --output new",
    "rm $d/member/snap/db; not boltfs check $d",
    "rm $d/member/snap/db; not boltfs check m1 $d m2",
];

/// Moves `m0` of a cluster of three to `directory`, and runs `script` on it. Returns the output.
fn run_on(directory: &str, script: &str) -> (Case, String) {
    let case = grown_cluster("3-whole");
    let setup = format!("exec 2>&1; d={directory}; mkdir -p $(dirname $d); mv m0 $d");
    let report = case.sh_ok(&format!("{setup}; {script}")).text();
    (case, report)
}

#[test]
#[ignore = "slow: scripts/test --all"]
fn only_a_plain_directory_is_advised_to_add_a_member_and_never_a_learner() {
    for script in ADVISERS {
        for (directory, files, is_k3s) in
            [(K3S, "other", true), ("copy", "{name,config}", true), ("etcd", "config", false)]
        {
            let (_, report) = run_on(directory, &format!("touch $d/{files}; {script}"));
            assert_eq!(report.contains("member add"), !is_k3s, "{script}: {report}");
            assert_eq!(report.contains("`server:`"), is_k3s, "{script}: {report}");
            assert!(!report.contains("--learner") && !report.contains("tombstone"), "{report}");
        }
    }
}

#[test]
fn the_removal_of_a_tombstone_is_printed_before_the_start() {
    for script in &ADVISERS[..3] {
        let (case, report) = run_on(K3S, &format!("touch $d/tombstone; {script}"));
        let (before_start, _) = report.split_once(". start etcd").expect(&report);
        assert_contains(before_start, ": rm ");
        let tombstone = case.join(K3S).join("tombstone");
        assert!(tombstone.exists(), "boltfs has removed the file itself");
        let (_, path) = before_start.split_once(": rm ").unwrap();
        case.sh_ok(&format!("rm {}", path.lines().next().unwrap()));
        assert!(!tombstone.exists(), "{report}");
    }
}
