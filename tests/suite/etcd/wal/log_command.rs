//! `boltfs etcd log` and `--revision` on compacted revisions, judged by a real etcd.

use std::path::Path;

use serde_json::Value;

use super::history::{History, Watch, purge_wal_before};
use crate::common::mount::boltfs;
use crate::common::rng::seeded;
use crate::common::{Etcd, TempDir};
use crate::etcd::support::data_dirs::copy_directory;
use crate::etcd::support::gateway::Gateway;
use crate::etcd::support::keys::{served_revision, served_state};
use crate::etcd::support::traffic::{Confirmed, OrderedWriters, Writers};

/// Deletes a key, and compacts at that revision, which makes etcd 3.4 drop the tombstone.
fn compact_at_a_deletion(etcd: &Etcd) -> Confirmed {
    etcd.ask(&["put", "/gone", "1"]);
    let deleted = etcd.ask(&["del", "/gone", "-w", "json"]);
    let deleted: Value = serde_json::from_str(&deleted).expect("etcdctl prints JSON");
    let revision = deleted["header"]["revision"].as_i64().expect("a revision");
    etcd.ask(&["compact", "--physical", &revision.to_string()]);
    Confirmed { revision, key: "/gone".to_owned(), is_deletion: true }
}

// Proves K29, K114.
#[test]
#[ignore = "slow: scripts/test --all"]
fn log_lists_every_write_across_compactions() {
    seeded(0x376a_ba9c_b155, 1, |seed, _| {
        let dir = TempDir::new("etcd-wal-listed");
        let etcd = Etcd::start_new(&dir.join("data"), "one");
        let gateway = Gateway::new(&etcd);
        let writers = Writers::start(&gateway, 3, seed);
        gateway.wait_for_revision(500);
        let (old, middle) = served_state(&etcd);
        gateway.wait_for_revision(middle + 500);
        let last = compact_at_a_deletion(&etcd);
        let compacted = last.revision;
        gateway.wait_for_revision(compacted + 250);
        let data = etcd.data.clone();
        etcd.kill();
        let mut confirmed = writers.join();
        confirmed.push(last);
        confirmed.sort();

        let log =
            boltfs().args(&["etcd", "log", "--json"]).arg(&data).run().expect_success().text();
        let mut listed: Vec<_> = log
            .lines()
            .map(|line| {
                let change: Value = serde_json::from_str(line).expect("a line is an object");
                Confirmed {
                    revision: change["revision"].as_i64().expect("a revision"),
                    key: change["key"].as_str().expect("a key").to_owned(),
                    is_deletion: change["type"] == "delete",
                }
            })
            .collect();
        assert!(listed.is_sorted_by(|one, other| one >= other), "newest first");
        listed.reverse();
        assert!(confirmed.first().unwrap().revision < middle && middle < compacted);
        assert!(confirmed.len() > 100, "{}", confirmed.len());
        let missing: Vec<_> =
            confirmed.iter().filter(|write| listed.binary_search(write).is_err()).collect();
        assert!(missing.is_empty(), "{} of {}: {missing:?}", missing.len(), confirmed.len());

        // All keys as they were at a revision that the database no longer has.
        let at = format!("--revision={middle}");
        let keys =
            boltfs().args(&["etcd", "get", "-o", "keys", &at]).arg(&data).run().expect_success();
        assert!(keys.stderr.contains("is compacted in the database"), "{keys}");
        let expected = old.keys().map(|key| String::from_utf8(key.clone()).unwrap());
        assert!(keys.text().lines().eq(expected), "{keys}");
    });
}

/// Checks that `etcd get` and `ls` refuse an uncertain revision for the same reason.
#[track_caller]
fn assert_get_and_ls_refuse(data: &Path, revision: i64) {
    let at = format!("--revision={revision}");
    let get = boltfs().args(&["etcd", "get", "-o", "keys", &at]).arg(data);
    let listed = boltfs().arg("ls").arg(data).arg(format!(".etcd@{revision}"));
    for refused in [get, listed] {
        let refused = refused.run().expect_failure().stderr;
        assert!(refused.contains("cannot be rebuilt exactly from the WAL"), "{refused}");
    }
}

// Proves K29, K114.
#[test]
#[ignore = "slow: scripts/test --all"]
fn log_lists_correct_revisions_wherever_the_wal_begins() {
    seeded(0x5830_3d76_7d63, 1, |seed, _| {
        let dir = TempDir::new("etcd-wal-later");
        let etcd = Etcd::start_new(&dir.join("data"), "one");
        let watch = Watch::start(&etcd, &dir);
        let gateway = Gateway::new(&etcd);
        let mut writers = OrderedWriters::new(3, seed);
        writers.write_until(&gateway, 1200);
        let compacted = served_revision(&etcd);
        watch.wait_for_revision(compacted);
        etcd.ask(&["compact", "--physical", &compacted.to_string()]);
        writers.write_until(&gateway, compacted + 200);
        let data = etcd.data.clone();
        etcd.kill();
        let history = watch.end();

        for first in [60, 400, 900] {
            let copy = dir.join(&format!("from-{first}"));
            copy_directory(&data, &copy);
            purge_wal_before(&copy, first);
            let log = boltfs().args(&["etcd", "log", "--json"]).arg(&copy).run();
            let mut listed = History::new();
            let mut uncertain = 0;
            let mut last_uncertain = None;
            for line in log.expect_success().text().lines() {
                let change: Value = serde_json::from_str(line).expect("a line is an object");
                let revision = change["revision"].as_i64().expect("a revision");
                let key = change["key"].as_str().expect("a key").to_owned();
                let change_of_key = (key, change["type"] == "delete");
                if change["revisionIsCertain"] == true {
                    listed.entry(revision).or_default().insert(change_of_key);
                } else {
                    uncertain += 1;
                    last_uncertain = last_uncertain.or(Some(revision));
                }
            }
            if let Some(revision) = last_uncertain {
                assert_get_and_ls_refuse(&copy, revision);
            }
            for (revision, changes) in listed.range(..compacted) {
                assert_eq!(Some(changes), history.get(revision), "from {first}: {revision}");
            }
            // Each revision since the first entry is in the database or in the WAL.
            let all = history.range(first as i64..compacted).count();
            let missing = all - listed.range(first as i64..compacted).count();
            assert!(missing <= uncertain, "from {first}: {missing}, {uncertain}");
            // Only the first writes in the WAL are uncertain, so their number does not grow with
            // the history. The number depends on the seed: about 55 ± 15.
            assert!(uncertain < 160, "from {first}: {uncertain} of {all}");
        }
    });
}

// Proves K114.
#[test]
fn get_finds_keys_that_were_deleted_before_a_compaction() {
    let dir = TempDir::new("etcd-wal-deleted");
    let etcd = Etcd::start_new(&dir.join("data"), "one");
    for name in ["a", "b", "c"] {
        etcd.ask(&["put", &format!("/registry/configmaps/shop/{name}"), name]);
    }
    etcd.ask(&["put", "/registry/configmaps/other/a", "1"]);
    etcd.ask(&["del", "/registry/configmaps/shop/", "--prefix"]);
    for value in 0..5 {
        etcd.ask(&["put", "/registry/configmaps/other/a", &value.to_string()]);
    }
    let last = served_revision(&etcd);
    etcd.ask(&["compact", &last.to_string()]);
    let data = etcd.data.clone();
    etcd.kill();
    let get = |arguments: &[&str]| {
        let get = boltfs().args(&["etcd", "get"]).arg(&data);
        get.args(&["/registry/configmaps/shop"]).args(arguments).run()
    };
    let hint = get(&[]).expect_failure().stderr;
    let (_, rest) = hint.split_once("--revision ").expect("a revision is named");
    let revision = rest.split_whitespace().next().expect("a number");
    let shown = get(&["--revision", revision]).expect_success().text();
    for name in ["a", "b", "c"] {
        let one = format!("# /registry/configmaps/shop/{name}\n{name}\n");
        assert!(shown.contains(&one), "{shown}");
    }
}

/// Returns the changes that `boltfs etcd log` calls certain, as revision, type and key.
fn certain_changes(data: &Path) -> Vec<String> {
    let log = boltfs().args(&["etcd", "log", "--json"]).arg(data).run().expect_success().text();
    let changes = log.lines().rev().map(|line| line.parse::<Value>().unwrap());
    let certain = changes.filter(|change| change["revisionIsCertain"] == true);
    let words =
        |change: Value| format!("{} {} {}", change["revision"], change["type"], change["key"]);
    certain.map(|change| words(change).replace('"', "")).collect()
}

// Proves K29.
#[test]
fn deleting_a_missing_key_is_no_certain_change() {
    let dir = TempDir::new("etcd-wal-missing");
    let etcd = Etcd::start_new(&dir.join("data"), "one");
    etcd.ask(&["put", "/old", "1"]);
    let data = etcd.data.clone();
    let peer = etcd.peer().to_owned();
    etcd.kill();
    // The commit starts a new WAL, whose first entry is not the start of the keys' history.
    boltfs().arg("rm").arg(&data).arg(".etcd/old").run().expect_success();
    let etcd = Etcd::start_existing(&data, "one", &peer);
    let start = served_revision(&etcd);
    let requests =
        ["put /a 1", "put /b 1", "del /c", "del /c", "put /a 2", "del /c", "del /a", "put /d 1"];
    for request in requests {
        etcd.ask(&request.split(' ').collect::<Vec<_>>());
    }
    etcd.ask(&["compact", "--physical", &(start + 5).to_string()]);
    etcd.kill();
    let changes = ["put /a", "put /b", "put /a", "delete /a", "put /d"];
    let changes = (start + 1..).zip(changes);
    let expected: Vec<_> = changes.map(|(at, what)| format!("{at} {what}")).collect();
    assert_eq!(certain_changes(&data), expected);
}

// Proves K114.
#[test]
#[ignore = "slow: scripts/test --all"]
fn only_a_lease_that_is_older_than_the_wal_can_hide_keys() {
    let dir = TempDir::new("etcd-wal-leases");
    let etcd = Etcd::start_new(&dir.join("data"), "one");
    let grant = || {
        let granted = etcd.ask(&["lease", "grant", "1000"]);
        granted.split(' ').nth(1).expect("a lease ID").to_owned()
    };
    let old = grant();
    etcd.ask(&["put", "/old", "1", "--lease", &old]);
    let status = etcd.ask(&["endpoint", "status", "-w", "json"]);
    let status: Value = serde_json::from_str(&status).expect("etcdctl prints JSON");
    let last_old = status[0]["Status"]["raftIndex"].as_u64().expect("an index");
    etcd.ask(&["put", "/a", "1"]); // revision 3
    etcd.ask(&["lease", "revoke", &old]);
    etcd.ask(&["put", "/new", "1", "--lease", &grant()]);
    let new = grant();
    etcd.ask(&["put", "/b", "1", "--lease", &new]); // revision 6
    etcd.ask(&["lease", "revoke", &new]);
    etcd.ask(&["put", "/c", "1"]);
    etcd.ask(&["compact", "--physical", "8"]);
    let data = etcd.data.clone();
    etcd.kill();
    purge_wal_before(&data, last_old + 1);
    let warns = |revision: &str| {
        let get = boltfs().args(&["etcd", "get", "--revision", revision]);
        let got = get.arg(&data).arg("/a").run().expect_success();
        got.stderr.contains("the end of a lease")
    };
    assert_eq!((warns("3"), warns("6")), (true, false));
    assert!(certain_changes(&data).contains(&"7 delete /b".to_owned()));
}
