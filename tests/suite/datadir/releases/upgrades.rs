//! `boltfs check` warns of upgrade blockers, and each remedy removes its warning.

use serde_json::{Value, json};

use super::{read_keys, run_json, unpack};
use crate::common::Etcd;
use crate::common::process::{free_port, run};
use crate::datadir::{advised_command, put_keys};
use crate::etcd::support::assert_contains;
use crate::etcd::support::data_dirs::DataDirs;
use crate::etcd::support::keys::served_state;

fn blockers(dirs: &DataDirs, directory: &str) -> Vec<Value> {
    let check = run_json(dirs, &format!("check {directory}"));
    let blockers = check["data_directory"]["upgrade_blockers"].as_array();
    assert_eq!(check["warnings"], blockers.unwrap().len(), "{check}");
    blockers.unwrap().clone()
}

// Proves K71.
#[test]
#[ignore = "slow: scripts/test --all"]
fn each_upgrade_blocker_is_reported_and_the_printed_command_removes_it() {
    let dirs = unpack("upgrades");
    for (name, kind, release, words) in [
        ("v2-keys", "v2_store", "3.6", "the v2 store has 1 key"),
        ("two-learners", "learners", "3.6", "--max-learners=2"),
        ("v2-requests-in-wal", "v2_requests", "3.7", "2 v2 requests"),
        ("zombies-35", "former_members", "3.7", "1 old1, 2 old2"),
        ("zombies-36", "former_members", "3.7", "1 old1, 2 old2"),
    ] {
        let report = dirs.sh(&format!("boltfs check {name}"));
        assert_contains(&report, "etcd will start");
        assert!(!report.contains("only with quorum"), "{report}");
        assert!(!report.contains(&format!(" or {release}")), "{report}");
        let warning = report.lines().find(|line| line.starts_with("warning")).expect("a warning");
        assert_contains(warning, &format!("etcd {release} "));
        assert_contains(warning, words);
        let (_, command) = advised_command(&report, "hint: ").split_once(": ").expect("a command");
        let reported: Vec<_> = blockers(&dirs, name)
            .into_iter()
            .map(|blocker| json!([blocker["kind"], blocker["release"], blocker["command"]]))
            .collect();
        assert_eq!(reported, [json!([kind, release, command])]);

        let keys_before = read_keys(&dirs, name);
        let status_before = run_json(&dirs, &format!("etcd status {name}"));
        dirs.sh(command);
        assert!(blockers(&dirs, name).is_empty());
        let (keys, revision) = served_state(&dirs.start(name));
        assert_eq!(keys, keys_before);
        assert_eq!(status_before["revision"], revision);
    }
}

// Proves K71.
#[test]
fn no_release_after_the_next_one_is_said_to_start() {
    // 3.7 panics on the v2 requests that 3.4 and 3.5 write at every start.
    let dirs = DataDirs::new();
    Etcd::start_new(&dirs.case.join("d"), "one").stop();
    let found = run_json(&dirs, "check d")["data_directory"].take();
    let releases = ["oldest_release", "newest_release"].map(|key| found[key].as_str().unwrap());
    assert!(matches!(releases, ["3.4", "3.5"] | ["3.5", "3.6"]), "{found}");
    let sentence = format!("use release {}\n", releases.join(" or "));
    assert_contains(&dirs.sh("boltfs check d"), &sentence);
}

#[test]
fn etcd_itself_removes_the_blockers_of_a_multi_member_cluster() {
    let v2 = |etcd: &Etcd, arguments: &str| {
        let mut etcdctl = crate::common::etcd::etcdctl();
        etcdctl.env("ETCDCTL_API", "2");
        etcdctl.args(["--no-sync", "--endpoints", etcd.client()]);
        run(etcdctl.args(arguments.split(' '))).expect_success();
    };
    let dirs = DataDirs::stopped_after(&["--enable-v2"], |etcd| {
        let url = format!("--peer-urls=http://127.0.0.1:{}", free_port());
        etcd.ask(&["member", "add", "two", "--learner", &url]);
        put_keys(etcd, "/old", 1);
        v2(etcd, "set /network/config x");
    });
    let restart = |flags: &[&str], requests: &[&str]| {
        let etcd = dirs.start_with("d", flags);
        requests.iter().for_each(|request| v2(&etcd, request));
        etcd.stop();
    };
    let assert_warns = |words: &str| {
        let found = blockers(&dirs, "d");
        assert_eq!(found.len(), 1, "{found:?}");
        assert_contains(found[0]["message"].as_str().unwrap(), words);
        assert_contains(found[0]["cure"].as_str().unwrap(), "--snapshot-count=1");
        assert!(found[0]["command"].is_null());
    };
    let take_snapshot = || restart(&["--snapshot-count=1"], &[]);
    assert_warns("1 key");
    restart(&[], &["rm /network/config"]);
    assert_warns("2 v2 requests");
    take_snapshot();
    assert_warns("directories");
    restart(&[], &["rm --recursive /network"]);
    take_snapshot();
    assert!(blockers(&dirs, "d").is_empty());
}
