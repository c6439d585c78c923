//! Every obstacle that `boltfs check DIR` finds in an undamaged member also appears in the
//! comparison of the members, and in the report of `boltfs repair`.

use std::fs;

use serde_json::{Value, json};

use super::{Cluster, WAIT_LIMIT};
use crate::common::Etcd;
use crate::common::oracle::Oracle;
use crate::common::process::{needs_root, wait_until};
use crate::datadir::{key_names, put_keys};
use crate::etcd::support::assert_contains;
use crate::etcd::support::gateway::{Gateway, text};
use crate::etcd_ops::repair::{call, put, set_alarm};

const PROMISE: &str = "the cluster will work";
const SECRET: &str = "/registry/secrets/default/broken";

/// Returns a cluster that was stopped after `prepare`, with the same writes on all members.
fn stopped_after(prepare: impl FnOnce(&Gateway)) -> Cluster {
    let cluster = Cluster::new(&[]);
    let members = cluster.grow(cluster.start(0));
    put_keys(&members[0], "/app", 3);
    prepare(&Gateway::new(&members[0]));
    stop_level(members);
    cluster
}

/// Stops the members when all have applied the same writes. A linearizable read waits for that.
fn stop_level(members: [Etcd; 3]) {
    for member in &members {
        assert_eq!(key_names(member), key_names(&members[0]));
    }
    members.into_iter().for_each(Etcd::stop);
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
    /// compares them. The comparison must exit with `status`.
    fn after(cluster: &Cluster, members: &str, accident: &str, status: u8) -> Reports {
        let script = format!(
            r#"out=$PWD
            mkdir -p copies
            mount -t tmpfs -o size=600m tmpfs copies
            cp -a --sparse=always {members} copies
            # On tmpfs, a mapped hole takes a page until the kernel reclaims it. The free space would vary.
            for m in {members}; do cp --sparse=never $m/member/snap/db copies/$m/member/snap; done
            cd copies
            edit() {{ mv $m/member/snap/db db; "$@"; mv db $m/member/snap/db; }}
            for m in {members}; do {accident}; done
            boltfs check {members} >"$out/comparison" || test $? = {status}
            boltfs check --json {members} >"$out/comparison.json" && status=0 || status=$?
            test $status = {status}
            chosen=$(jq -r '.sides[0].state_of' "$out/comparison.json")
            boltfs check --json $chosen >"$out/alone.json" || test $? = 1
            boltfs repair --dry-run $chosen >"$out/repair" 2>&1 || grep -q freelist "$out/repair"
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
            // Paths are absolute only in JSON.
            let end = finding.rsplit("/copies/").next().unwrap();
            assert!(comparison.contains(end), "the comparison omits {finding}:\n{comparison}");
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

const FULL_DISK: &str = "test $m != m2 || not cat /dev/zero >filler";
const NO_ACCESS: &str = "chown -R 123 $m; chown 0 $m/member/snap/db; chmod 600 $m/member/snap/db";
const CORRUPT_RECORD: &str = "printf x | edit boltfs put --force db meta/scheduledCompactRev";

#[test]
#[ignore = "slow: scripts/test --all"]
fn obstacles_in_the_files_reach_every_report_as_root() {
    needs_root!();
    let cluster = stopped_after(|_| {});
    let healthy = Reports::after(&cluster, "m0 m1 m2", "true", 0);
    assert_eq!(healthy.findings, [""; 0]);
    assert!(healthy.comparison.starts_with(PROMISE), "{}", healthy.comparison);

    // The real bbolt stores a freelist, which then gets the flags of a leaf.
    for member in ["m0", "m1", "m2"] {
        let copy = cluster.case.join(&format!("{member}.db"));
        let oracle = Oracle::shared();
        oracle.compact(&cluster.case.join(&format!("{member}/member/snap/db")), &copy).unwrap();
        let mut bytes = fs::read(&copy).unwrap();
        for page in bytes.chunks_mut(rustix::param::page_size()) {
            if page[8..10] == [0x10, 0] {
                page[8] = 0x02;
            }
        }
        fs::write(copy, bytes).unwrap();
    }
    let several = [CORRUPT_RECORD, NO_ACCESS, FULL_DISK].join("; ");
    for (accident, word) in [
        (FULL_DISK, "too full"),
        (NO_ACCESS, "owner"),
        ("cp ../$m.db $m/member/snap/db", "would repair"),
        (CORRUPT_RECORD, "corrupt"),
        (&several, "corrupt"),
    ] {
        Reports::after(&cluster, "m0 m1 m2", accident, 0).assert_startable_despite(word);
    }
}

#[test]
#[ignore = "slow: scripts/test --all"]
fn obstacles_in_the_raft_log_reach_every_report_as_root() {
    needs_root!();
    let cluster = stopped_after(|gateway| {
        put(gateway, SECRET, b"k8s\0\xff\xff");
        set_alarm(gateway, "ACTIVATE", "NOSPACE");
    });
    let reports = Reports::after(&cluster, "m0 m1 m2", "true", 0);
    assert_eq!(reports.findings.len(), 2);
    reports.assert_startable_despite("NOSPACE");
    assert_contains(&reports.repair, "kube-apiserver");

    // The comparison has the findings also if it advises a repair, or shows two sides.
    let lose_peer = "test $m = m0 || rm -r $m/member/wal";
    Reports::after(&cluster, "m0 m1", lose_peer, 1).assert_comparison_has_findings();
    let split = "test $m != m2 || not boltfs repair m2 --force-new-cluster";
    Reports::after(&cluster, "m0 m1 m2", split, 1).assert_comparison_has_findings();

    // Whichever member is ahead, its damage does not hide the object.
    for member in ["m0", "m1", "m2"] {
        let report = cluster.sh(&format!(
            "mv {member}/member/snap/db lost; not boltfs check m0 m1 m2; mv lost {member}/member/snap/db"
        ));
        assert_contains(&report, SECRET);
        assert_contains(&report, "NOSPACE");
    }

    let members = [0, 1, 2].map(|n| cluster.launch(n));
    wait_until("the members have a leader", WAIT_LIMIT, || {
        members[0].ctl(&["get", SECRET]).is_success()
    });
    for line in reports.comparison.lines().filter(|line| line.contains("when they run")) {
        let command = line.split_once(": etcdctl ").unwrap().1.replace("KEY", SECRET);
        members[0].ask(&command.split(' ').collect::<Vec<_>>());
    }
    stop_level(members);
    assert_contains(&cluster.sh("boltfs check m0 m1 m2"), PROMISE);
}

#[test]
#[ignore = "slow: scripts/test --all"]
fn a_missing_lease_reaches_every_report_as_root() {
    needs_root!();
    let cluster = stopped_after(|gateway| {
        call(gateway, "lease/grant", json!({"ID": 7, "TTL": 9000}));
        call(gateway, "kv/put", json!({"key": text("/leased"), "lease": 7}));
    });
    // A new WAL does not show the grant, so the loss of the lease is no damage.
    let restore = r#"cp ../m0/member/snap/db db; boltfs rm --force db 'lease/*'; rm -r $m
        boltfs etcd restore db $m --force --keep-revisions --name $m \
            --initial-cluster m0=http://127.0.0.1:1,m1=http://127.0.0.1:2,m2=http://127.0.0.1:3"#;
    Reports::after(&cluster, "m0 m1 m2", restore, 0).assert_startable_despite("inconsistent");
}
