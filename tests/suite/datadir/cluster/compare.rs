//! `boltfs check DIR1 DIR2 DIR3` on the directories of real three-member clusters.

use std::fs;
use std::thread;

use serde_json::{Value, json};

use super::{Cluster, WAIT_LIMIT};
use crate::common::Etcd;
use crate::common::etcd::etcdctl;
use crate::common::process::{free_url, run, wait_until};
use crate::datadir::{advised_command, key_names, put_keys};
use crate::etcd::support::assert_contains;
use crate::etcd::support::data_dirs::RARE_COMMITS;
use crate::etcd::support::gateway::{Gateway, text};

/// etcd's longest election timeout: a leader stays in office, also without a quorum.
const NO_ELECTIONS: &str = "--election-timeout=50000";

/// The last line of the advice for a healthy cluster.
const START: &str = "\nhint: start the members; no repair is needed\n";

impl Cluster {
    /// Starts three members, and makes `m1` the leader for the rest of the test.
    pub fn start_with_stable_leader(&self) -> [Etcd; 3] {
        let [a, b, c] = &self.peers;
        let initial = format!("--initial-cluster=m0={a},m1={b},m2={c}");
        // The first election takes up to one election timeout, so `m0` has a short one.
        let timeouts = ["--election-timeout=3000", NO_ELECTIONS, NO_ELECTIONS];
        let members = [0, 1, 2].map(|n| {
            let name = format!("m{n}");
            let flags = [&initial, timeouts[n]];
            let flags = [&self.flags[..], &flags].concat();
            Etcd::launch(&self.case.join(&name), &name, &self.peers[n], &flags)
        });
        members.iter().for_each(Etcd::wait_until_healthy);
        let status = members[1].ask(&["endpoint", "status"]);
        let id = status.split(", ").nth(1).expect("a member ID");
        let endpoints = members.each_ref().map(Etcd::client).join(",");
        run(etcdctl().args(["--endpoints", &endpoints, "move-leader", id])).expect_success();
        members
    }

    /// Runs `boltfs check` on `directories`, as text and as JSON, and verifies the exit status.
    #[track_caller]
    fn compare(&self, directories: &str, status: i32) -> (String, Value) {
        let [text, json] = ["", "--json"].map(|flag| {
            let output = self.case.sh(&format!("boltfs check {flag} {directories}"));
            assert_eq!(output.code(), Some(status), "{output}");
            output.text()
        });
        (text, serde_json::from_str(&json).expect("JSON"))
    }

    /// Verifies that `boltfs check` refuses `arguments` with a message that has `words`.
    #[track_caller]
    fn assert_check_refuses(&self, arguments: &str, words: &str) {
        let output = self.case.sh(&format!("boltfs check {arguments}"));
        assert_eq!((output.code(), &*output.text()), (Some(2), ""), "{output}");
        assert_contains(&output.stderr, words);
    }
}

/// Returns one field of each element of a JSON array.
fn column(rows: &Value, field: &str) -> Value {
    rows.as_array().expect("an array").iter().map(|row| row[field].clone()).collect()
}

/// Sends 30 writes to a leader without a quorum, and kills it when its WAL has them all.
pub fn write_without_quorum(cluster: &Cluster, leader: Etcd) {
    let gateway = Gateway::new(&leader);
    thread::scope(|scope| {
        for number in 0..30 {
            let request = json!({"key": text(format!("/unanswered/{number}/"))});
            let gateway = &gateway;
            scope.spawn(move || assert!(!matches!(gateway.call("kv/put", &request), Ok(Some(_)))));
        }
        wait_until("the leader has appended the writes", WAIT_LIMIT, || {
            let start = cluster.sh("head -c 1M m1/member/wal/*.wal | tr -cd a-z/");
            start.matches("/unanswered/").count() == 30
        });
        leader.kill();
    });
}

#[test]
fn a_cut_off_leader_with_the_longest_wal_is_not_chosen() {
    let mut cluster = Cluster::new(&[]);
    let [first, leader, third] = cluster.start_with_stable_leader();
    put_keys(&leader, "/a", 2);
    for follower in [&first, &third] {
        assert_eq!(key_names(follower).len(), 2);
    }
    drop((first, third));
    write_without_quorum(&cluster, leader);

    let (message, report) = cluster.compare("m0 m1 m2", 0);
    assert!(message.ends_with(START), "{message}");
    assert_contains(&message, "m1 is furthest ahead");
    // The followers could be older copies, so the leader's last requests are kept.
    let kept = json!({"committed": 0, "undecided": 30, "uncommitted": 0});
    assert_eq!(report["continue_with"]["last_requests"], kept);
    assert_eq!(
        report["continue_with"]["command"],
        "boltfs repair m1 --force-new-cluster --from m0 --from m2"
    );

    // The followers elect a leader, and are killed before they store that the last write is
    // committed.
    cluster.flags = RARE_COMMITS.to_vec();
    let majority = [0, 2].map(|n| cluster.launch(n));
    majority.iter().for_each(Etcd::wait_until_healthy);
    put_keys(&majority[0], "/b", 3);
    drop(majority);

    let (message, report) = cluster.compare("m0 m1 m2", 0);
    let indexes = column(&report["members"], "last_index");
    assert!(indexes[1].as_u64() > indexes[0].as_u64(), "{message}");
    assert_eq!(column(&report["members"], "name"), json!(["m0", "m1", "m2"]));
    let kinds = column(&report["differences"], "kind");
    assert_eq!(kinds, json!(["uncommitted", "uncommitted"]), "{message}");
    assert_contains(&message, "m1 has uncommitted entries");
    let command = "boltfs repair m0 --force-new-cluster";
    assert_contains(report["continue_with"]["command"].as_str().unwrap(), command);
    let proved = json!({"committed": 1, "undecided": 0, "uncommitted": 0});
    assert_eq!(report["continue_with"]["last_requests"], proved, "{message}");

    // Without m2, the last write cannot be proved, and must be kept all the same.
    let (message, report) = cluster.compare("m1 m0", 0);
    assert_contains(&message, command);
    assert_eq!(report["continue_with"]["last_requests"]["undecided"], 1);
}

// Proves K310.
#[test]
#[ignore = "slow: scripts/test --all"]
fn a_majority_does_not_outvote_a_new_user() {
    let cluster = Cluster::new(&[]);
    let members = cluster.grow(cluster.start(0));
    put_keys(&members[0], "/a", 3);
    // A second request makes each WAL record that the keys are committed.
    members[0].ask(&["lease", "grant", "600"]);
    for member in &members {
        assert_eq!(key_names(member).len(), 3);
    }
    drop(members);
    let flags = ["--force-new-cluster"];
    let forced =
        Etcd::start_existing_with(&cluster.case.join("m0"), "m0", &cluster.peers[0], &flags);
    forced.ask(&["user", "add", "root:secret"]);
    forced.stop();

    let (message, report) = cluster.compare("m0 m1 m2", 1);
    assert_eq!(report["sides"].as_array().map(Vec::len), Some(2), "{message}");
}

// Proves K405.
#[test]
#[ignore = "slow: scripts/test --all"]
fn a_stopped_member_that_a_quorum_has_removed_only_lags() {
    let cluster = Cluster::new(&[]);
    let [first, leader, third] = cluster.start_with_stable_leader();
    put_keys(&leader, "/a", 3);
    assert_eq!(key_names(&third).len(), 3);
    let status = third.ask(&["endpoint", "status"]);
    let id = status.split(", ").nth(1).expect("a member ID");
    drop(third);
    // etcd removes a member only if the others have been connected for five seconds.
    wait_until("the member is removed", WAIT_LIMIT, || {
        let remove = ["--endpoints", leader.client(), "member", "remove", id];
        run(etcdctl().args(remove)).code() == Some(0)
    });
    put_keys(&leader, "/b", 3);
    drop((first, leader));

    for directories in ["m1 m2", "m2 m1", "m0 m1 m2"] {
        let (message, report) = cluster.compare(directories, 0);
        assert_eq!(report["differences"], json!([]), "{message}");
        let command = report["continue_with"]["command"].as_str().expect(&message);
        assert!(!command.starts_with("boltfs repair m2"), "{message}");
    }
}

#[test]
#[ignore = "slow: scripts/test --all"]
fn a_quorum_of_older_copies_is_not_started() {
    let cluster = Cluster::new(&[]);
    let members = cluster.grow(cluster.start(0));
    put_keys(&members[0], "/a", 3);
    drop(members);
    let (message, _) = cluster.compare("m0 m1 m2", 0);
    assert!(message.ends_with(START), "{message}");
    cluster.sh("mkdir old; cp -a --sparse=always m0 m1 old");

    let members = [0, 1, 2].map(|n| cluster.launch(n));
    members.iter().for_each(Etcd::wait_until_healthy);
    put_keys(&members[2], "/b", 5);
    drop(members);
    cluster.sh("rm -r m0 m1; mv old/* .");
    // Without m1, the WALs cannot show whether m0 is a copy or has only lagged.
    for (directories, status) in [("m0 m2", 0), ("m0 m1 m2", 1)] {
        let (message, report) = cluster.compare(directories, status);
        assert_eq!(report["has_quorum"], false, "{message}");
        assert_contains(&message, "no quorum of these WALs has the committed raft index");
        assert_contains(message.lines().next().unwrap(), "may lose writes");
        assert!(!message.contains("start them") && !message.contains(START), "{message}");
    }
    let (message, _) = cluster.compare("m0 m1 m2", 1);
    let repair = cluster.case.sh(&format!("boltfs {}", advised_command(&message, "run: boltfs ")));
    assert_eq!(repair.code(), Some(1), "m0 and m1 had more: {repair}");
    assert_eq!(key_names(&cluster.start(2)).len(), 8);
}

/// Returns a stopped cluster in which `m2` lags: it lacks the last writes and a compaction.
fn cluster_with_lagging_member() -> Cluster {
    let cluster = Cluster::new(&["--snapshot-count=5"]);
    let [first, leader, lagging] = cluster.start_with_stable_leader();
    first.ask(&["put", "/kept", "the-first-value"]);
    put_keys(&first, "/a", 3);
    first.ask(&["del", "/a/3"]);
    put_keys(&lagging, "/a", 2);
    lagging.stop();
    put_keys(&first, "/a", 1);
    leader.ask(&["compact", "--physical", "8"]);
    put_keys(&first, "/b", 2);
    first.stop();
    leader.kill();
    cluster
}

// Proves K405, K406.
#[test]
#[ignore = "slow: scripts/test --all"]
fn check_accepts_lag_and_reports_divergence_and_damage() {
    let cluster = cluster_with_lagging_member();
    let (message, report) = cluster.compare("m2 m1/member m0", 0);
    assert_eq!(report["differences"], json!([]), "{message}");
    assert_eq!(report["continue_with"]["directory"], "m1/member");
    assert!(message.ends_with(START), "{message}");
    assert_different_records_are_found(&cluster);
    assert_damage_hides_no_other_member(&cluster);
    assert_separate_histories_are_found(&cluster);
    assert_other_clusters_are_sides(&cluster);
    assert_other_paths_are_refused(&cluster);
}

fn assert_different_records_are_found(cluster: &Cluster) {
    cluster.sh("cp -a m0 rotten");
    cluster.sh("LC_ALL=C sed -i s/the-first-value/the-wrong-value/g rotten/member/snap/db");
    let (message, report) = cluster.compare("rotten m1 m2", 1);
    assert_eq!(report["members"][0]["verdict"], "damaged", "{message}");
    assert_contains(&message, "m1 and rotten have diverged in 1 MVCC record, first at revision 2");
    assert_eq!(column(&report["differences"], "kind"), json!(["mvcc", "mvcc"]));
    assert_eq!(report["continue_with"]["directory"], "m1");
    assert_contains(&message, "rotten differs from the other members");
    assert_contains(&message, "start the members m1, m2, and replace rotten");
    assert!(!message.contains("--from rotten"), "{message}");
}

fn assert_damage_hides_no_other_member(cluster: &Cluster) {
    for damage in ["rm snap/db", ": >snap/db", "rm -r wal"] {
        cluster.sh(&format!(
            "rm -rf broken
             cp -a m0 broken
             cd broken/member
             {damage}"
        ));
        let (message, report) = cluster.compare("broken m2 m1", 1);
        let verdicts = column(&report["members"], "verdict");
        assert_eq!(verdicts, json!(["damaged", "sound", "sound"]), "{message}");
        assert_eq!(report["continue_with"]["directory"], "m1", "{message}");
    }
    let database = fs::File::open(cluster.case.join("m0/member/snap/db")).unwrap();
    database.lock().unwrap();
    let (message, report) = cluster.compare("m0 m1 m2", 2);
    let verdicts = column(&report["members"], "verdict");
    assert_eq!(verdicts, json!(["unchecked", "sound", "sound"]), "{message}");
    assert_eq!(report["members"][0]["failure"], "in_use");
}

/// etcd's `--force-new-cluster` keeps the cluster ID.
fn assert_separate_histories_are_found(cluster: &Cluster) {
    cluster.sh("cp -a m2 forced");
    let forced = cluster.case.join("forced");
    let flags = ["--force-new-cluster"];
    let etcd = Etcd::start_existing_with(&forced, "m2", &cluster.peers[2], &flags);
    put_keys(&etcd, "/other", 1);
    etcd.stop();
    let (message, report) = cluster.compare("m1 forced", 1);
    let kinds = column(&report["differences"], "kind");
    assert_eq!(kinds, json!(["wal", "mvcc", "cluster"]), "{message}");
    assert_contains(&message, "1 key, first /other/1");
    assert_contains(&message, "2 keys, first /b/1");
}

fn assert_other_clusters_are_sides(cluster: &Cluster) {
    cluster.sh("boltfs etcd restore m1/member/snap/db restored");
    for (damage, cause) in
        [(":", "different cluster IDs"), ("rm -r restored/member/wal", "no member in common")]
    {
        cluster.sh(damage);
        let (message, report) = cluster.compare("m0 restored", 1);
        assert_contains(&message, cause);
        assert_eq!(column(&report["sides"], "state_of"), json!(["m0", "restored"]), "{message}");
        assert_eq!(column(&report["sides"], "shares_no_history_with"), json!([[], []]));
    }

    let stranger = Etcd::launch(&cluster.case.join("stranger"), "one", &free_url(), &[]);
    stranger.wait_until_healthy();
    put_keys(&stranger, "/strange", 12);
    stranger.stop();
    let (message, _) = cluster.compare("m0 m1 stranger", 1);
    assert_contains(&message, "share no history");
    assert!(!message.contains("boltfs repair") && !message.contains("start the "), "{message}");
}

fn assert_other_paths_are_refused(cluster: &Cluster) {
    cluster.sh("mkdir empty");
    cluster.assert_check_refuses("m0 m1 rotten", "m0 and rotten are both member");
    cluster.assert_check_refuses("broken broken/member", "the same directory");
    cluster.assert_check_refuses("m0 m1/member/snap/db", "is not a directory");
    cluster.assert_check_refuses("m0 empty", "not an etcd data directory");
    cluster.assert_check_refuses("m0 absent", "absent: No such file");
    cluster.assert_check_refuses("m0 m1 --wal-dir m0/member/wal", "the WAL of one member");
    cluster.assert_check_refuses("m0 m1 --meta 0", "cannot be used with");
}

// Proves K310.
#[test]
#[ignore = "slow: scripts/test --all"]
fn a_member_that_has_skipped_entries_of_the_common_raft_log_is_no_side() {
    let cluster = Cluster::new(&[]);
    let [first, second, third] = cluster.grow(cluster.start(0));
    put_keys(&second, "/early", 3);
    second.stop();
    cluster.sh("cp m1/member/snap/db early.db");
    let second = cluster.start(1);
    put_keys(&second, "/skipped", 3);
    second.stop();
    // As etcd 3.5.0 to 3.5.2 could leave it: the consistent index is ahead of the data.
    cluster.sh("cp m1/member/snap/db late.db
         boltfs cat late.db meta/consistent_index | boltfs put early.db meta/consistent_index --force
         cp early.db m1/member/snap/db");
    let second = cluster.start(1);
    put_keys(&second, "/late", 5);
    let expected = key_names(&first);
    assert_ne!(key_names(&second), expected);
    [first, second, third].into_iter().for_each(Etcd::stop);

    assert_contains(
        &cluster.sh("not boltfs check m0 m1 m2"),
        "the members m0, m2, and replace m1:",
    );
    let report = cluster.sh("not boltfs check m1 m0");
    cluster.sh(&format!("{} || test $? = 1", advised_command(&report, "and run: ")));
    assert_eq!(key_names(&cluster.start(0)), expected);
}
