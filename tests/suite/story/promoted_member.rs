//! The accident that boltfs was written for: a second member joins as a learner and is promoted, and
//! then its machine is deleted.

use std::time::Duration;

use crate::common::case::Case;
use crate::common::etcd::{DEFAULT_ELECTION, Etcd};
use crate::common::process::{free_url, wait_until};

/// The files of the first member after the accident.
struct Accident {
    /// Has the data directory `DIR`, and `db`, a copy of its database.
    case: Case,
    peer: String,
    /// The ID of the member that is gone.
    lost_id: String,
    /// The keys before the accident.
    content: serde_json::Value,
}

impl Accident {
    fn new() -> Accident {
        let case = Case::with(|_| {});
        let first = Etcd::start_new_with(&case.join("DIR"), "cp1", &DEFAULT_ELECTION);
        first.ask(&["put", "/before", "1"]);
        let second_peer = free_url();
        let added = first.add_member("cp2", &second_peer, &["--learner"]);
        let lost_id = added.split_whitespace().nth(1).expect("the member ID").to_owned();
        let members = format!("--initial-cluster=cp1={},cp2={second_peer}", first.peer());
        let flags = [&members[..], "--initial-cluster-state=existing"];
        let second = Etcd::launch(&case.join("lost"), "cp2", &second_peer, &flags);
        // etcd refuses the promotion until the learner has caught up.
        wait_until("the learner is promoted", Duration::from_secs(120), || {
            second.is_ready() && first.ctl(&["member", "promote", &lost_id]).is_success()
        });
        second.wait_until_healthy();
        first.ask(&["put", "/after", "2"]);
        let content = first.everything();

        second.kill();
        first.ctl(&["--command-timeout=1s", "get", "/after"]).expect_failure();
        let peer = first.peer().to_owned();
        first.stop();
        case.sh_ok("rm -r lost; cp DIR/member/snap/db db");
        Accident { case, peer, lost_id, content }
    }

    /// Deletes the lost member in a mount of `database`. Returns the report of the commit.
    fn delete_member(&self, database: &str) -> String {
        for command in ["check", "etcd status"] {
            let report = self.case.sh(&format!("boltfs {command} {database}")).to_string();
            assert!(!report.contains("never started") && !report.contains("a learner"), "{report}");
        }
        let id = &self.lost_id;
        let script = format!("boltfs {database} mnt; rm mnt/members/{id}; boltfs umount mnt 2>&1");
        self.case.sh_ok(&script).text()
    }

    /// Takes the steps of `report` for the data `directory`, and then writes a key.
    fn follow(&self, report: &str, directory: &str) {
        let mut running = None;
        for step in report.lines().filter_map(|line| line.strip_prefix("hint: ")) {
            if step.contains("still exists, stop etcd there") {
                // The machine is gone.
            } else if step.contains("if etcd uses another data directory") {
                // etcd is started on `directory`.
            } else if let Some((_, arguments)) = step.split_once(": etcdctl ") {
                let etcd: &Etcd = running.as_ref().expect("etcd runs");
                etcd.ask(&arguments.split(' ').collect::<Vec<_>>());
            } else {
                assert!(step.contains("start etcd "), "an unknown step: {step}");
                running = Some(Etcd::start_existing(&self.case.join(directory), "cp1", &self.peer));
            }
        }
        let etcd = running.expect(report);
        assert_eq!(etcd.everything(), self.content);
        etcd.ask(&["put", "/again", "writable"]);
        assert_eq!(etcd.ask(&["member", "list"]).lines().count(), 1);
    }
}

// Proves K721.
#[test]
fn the_printed_steps_restore_quorum_from_the_directory_and_from_the_copied_file() {
    let accident = Accident::new();
    let report = accident.delete_member("DIR");
    assert!(report.contains("hint: 1. if cp2 ("), "{report}");
    accident.follow(&report, "DIR");

    accident.delete_member("db");
    let report = accident.case.sh_ok("boltfs etcd restore db NEW 2>&1").text();
    accident.follow(&report, "NEW");
}
