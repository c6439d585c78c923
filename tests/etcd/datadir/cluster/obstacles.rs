//! Every obstacle that `boltfs check DIR` finds in an undamaged member also appears in the
//! comparison of the members, and in the report of `boltfs repair`.

use std::fs;

use serde_json::Value;

use super::Cluster;
use crate::common::Etcd;
use crate::common::process::needs_root;
use crate::etcd::datadir::{key_names, put_keys};
use crate::etcd::repair::{put, set_alarm};
use crate::etcd::support::assert_contains;
use crate::etcd::support::gateway::Gateway;

const PROMISE: &str = "the cluster will work";
const SECRET: &str = "/registry/secrets/default/broken";

/// Returns a cluster that was stopped after `prepare`, with the same writes on all members.
fn stopped_after(prepare: impl FnOnce(&Gateway)) -> Cluster {
    let cluster = Cluster::new(&[]);
    let members = cluster.grow(cluster.start(0));
    put_keys(&members[0], "/app", 3);
    prepare(&Gateway::new(&members[0]));
    for member in &members {
        // A linearizable read waits until the member has applied all writes.
        assert_eq!(key_names(member), key_names(&members[0]));
    }
    members.into_iter().for_each(Etcd::stop);
    cluster
}

/// The reports on copies of the members.
struct Reports {
    /// The findings of `check` in the chosen member alone, and its alarms.
    findings: Vec<String>,
    comparison: String,
    comparison_json: Value,
    /// The dry run of a repair of the chosen member.
    repair: String,
}

impl Reports {
    /// Copies the `members` to a small disk, runs `accident` there for each of them as `$m`, and
    /// compares them. No obstacle changes the exit status of the comparison or of the repair.
    fn after(cluster: &Cluster, members: &str, accident: &str) -> Reports {
        let script = format!(
            r#"out=$PWD
            mkdir -p copies
            mount -t tmpfs -o size=400m tmpfs copies
            cp -a --sparse=always {members} copies
            cd copies
            edit() {{ mv $m/member/snap/db db; "$@"; mv db $m/member/snap/db; }}
            for m in {members}; do {accident}; done
            boltfs check {members} >"$out/comparison"
            boltfs check --json {members} >"$out/comparison.json"
            chosen=$(jq -r .continue_with.state_of "$out/comparison.json")
            boltfs check --json $chosen >"$out/alone.json" || test $? = 1
            boltfs repair --dry-run $chosen >"$out/repair" 2>&1
            jq -r '(.findings[] | select(.severity != "note").message), .data_directory.alarms[].type' \
                "$out/alone.json" >"$out/findings""#
        );
        cluster.case.sh_in_namespace(&script).expect_success();
        let read = |name| fs::read_to_string(cluster.case.join(name)).unwrap();
        Reports {
            findings: read("findings").lines().map(str::to_owned).collect(),
            comparison: read("comparison"),
            comparison_json: serde_json::from_str(&read("comparison.json")).unwrap(),
            repair: read("repair"),
        }
    }

    #[track_caller]
    fn assert_comparison_has_findings(&self) {
        let Reports { findings, comparison, .. } = self;
        assert!(!findings.is_empty(), "the accident had no effect:\n{comparison}");
        let advice = self.comparison_json["advice"].as_array().unwrap();
        let advice: String = advice.iter().filter_map(Value::as_str).collect();
        for finding in findings {
            assert!(comparison.contains(finding), "the comparison omits {finding}:\n{comparison}");
            assert_contains(&advice, finding);
        }
        assert!(!comparison.contains(PROMISE), "{comparison}");
    }

    /// Verifies that the members are still to be started, and that the repair has `word`.
    #[track_caller]
    fn assert_startable_despite(&self, word: &str) {
        self.assert_comparison_has_findings();
        assert_eq!(self.comparison_json["has_quorum"], true, "{}", self.comparison);
        assert_contains(&self.comparison, "start the members");
        assert_contains(&self.repair, word);
    }
}

const FULL_DISK: &str = "mount -o remount,size=10m .";
const NO_ACCESS: &str = "chown -R 123 $m; chown 0 $m/member/snap/db; chmod 600 $m/member/snap/db";
const CORRUPT_RECORD: &str = "printf x | edit boltfs put --force db meta/scheduledCompactRev";

// Proves K40.
#[test]
#[ignore = "slow: scripts/test --all"]
#[should_panic(expected = "the comparison omits")]
fn obstacles_in_the_files_reach_every_report_as_root() {
    needs_root!();
    let cluster = stopped_after(|_| {});
    let healthy = Reports::after(&cluster, "m0 m1 m2", "true");
    assert_eq!(healthy.findings, [""; 0]);
    assert!(healthy.comparison.starts_with(PROMISE), "{}", healthy.comparison);

    let all = [CORRUPT_RECORD, NO_ACCESS, FULL_DISK].join("; ");
    for (accident, word) in
        [(FULL_DISK, "too full"), (NO_ACCESS, "owner"), (CORRUPT_RECORD, "corrupt"), (&all, "full")]
    {
        Reports::after(&cluster, "m0 m1 m2", accident).assert_startable_despite(word);
    }
}

// Proves K40.
#[test]
#[ignore = "slow: scripts/test --all"]
#[should_panic(expected = "the comparison omits")]
fn obstacles_in_the_raft_log_reach_every_report_as_root() {
    needs_root!();
    let cluster = stopped_after(|gateway| {
        put(gateway, SECRET, b"k8s\0\xff\xff");
        set_alarm(gateway, "ACTIVATE", "NOSPACE");
    });
    let reports = Reports::after(&cluster, "m0 m1 m2", "true");
    assert_eq!(reports.findings.len(), 2);
    reports.assert_startable_despite("NOSPACE");
    assert_contains(&reports.repair, "kube-apiserver");
}
