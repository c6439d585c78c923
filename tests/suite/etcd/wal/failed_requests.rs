//! The WAL also holds the requests that etcd refused. Replay refuses them, too.

use std::fs;
use std::path::Path;
use std::time::Duration;

use boltfs::etcd::meta::Cluster;
use boltfs::etcd::wal::entry::{EntryData, RaftEntry};
use boltfs::etcd::wal::frame::{RecordType, WalWriter};
use boltfs::etcd::wal::read::{Segment, Wal};
use serde_json::{Value, json};

use super::encode;
use super::recovery::{
    crash_back_to, database_path, read_bucket, read_status, recover, save_backup, try_request,
};
use crate::common::mount::boltfs;
use crate::common::process::{free_url, wait_until};
use crate::common::{Etcd, TempDir};
use crate::etcd::support::gateway::{Gateway, text};
use crate::etcd::support::keys::open;

fn put_operation(key: &str) -> Value {
    json!({"request_put": {"key": text(key)}})
}

/// A transaction that puts a key and reads at a revision.
fn txn_reading_at(revision: i64) -> Value {
    let read = json!({"request_range": {"key": text("k"), "revision": revision}});
    json!({"success": [read, put_operation(&format!("read {revision}"))]})
}

// Proves K18, K212.
#[test]
fn a_transaction_that_reads_an_unavailable_revision_writes_nothing() {
    let dir = TempDir::new("etcd-wal-refused-read");
    let etcd = Etcd::start_new(&dir.join("data"), "one");
    let gateway = Gateway::new(&etcd);
    for _ in 0..3 {
        etcd.ask(&["put", "k", "v"]);
    }
    etcd.ask(&["compact", "--physical", "4"]);
    let backup = save_backup(&dir, &etcd, "backup.db", &[]);
    let outcomes =
        [2, 99, 4].map(|revision| try_request(&gateway, "kv/txn", txn_reading_at(revision)));
    assert_eq!(outcomes, [false, false, true]);
    let expected = save_backup(&dir, &etcd, "wanted.db", &[]);
    let data = crash_back_to(etcd, &backup);

    let output = recover(&backup, &data, &dir.join("new"), &[]).expect_success();
    assert!(output.stderr.contains("with a refused read"), "{output}");
    let found = database_path(&dir.join("new"));
    assert_eq!(read_bucket(&found, "key"), read_bucket(&expected, "key"));
}

/// After a restart, etcd up to 3.6 applies the transaction that it has refused before.
// Proves K212.
#[test]
fn the_database_next_to_the_wal_decides_whether_a_restart_applied_a_request() {
    let dir = TempDir::new("etcd-wal-refused-restart");
    let etcd = Etcd::start_new(&dir.join("data"), "one");
    etcd.ask(&["put", "k", "v"]);
    let backup = save_backup(&dir, &etcd, "backup.db", &[]);
    assert!(!try_request(&Gateway::new(&etcd), "kv/txn", txn_reading_at(99)));
    let peer = etcd.peer().to_owned();
    let etcd = Etcd::start_existing(&crash_back_to(etcd, &backup), "one", &peer);
    etcd.ask(&["put", "later", "v"]);
    let expected = save_backup(&dir, &etcd, "wanted.db", &[]);
    let data = crash_back_to(etcd, &expected);

    recover(&backup, &data, &dir.join("new"), &[]).expect_success();
    let found = database_path(&dir.join("new"));
    assert_eq!(read_bucket(&found, "key"), read_bucket(&expected, "key"));
}

// Proves K212.
#[test]
fn a_nested_put_without_space_is_not_guessed() {
    let dir = TempDir::new("etcd-wal-refused-nospace");
    let etcd = Etcd::start_new(&dir.join("data"), "one");
    let gateway = Gateway::new(&etcd);
    etcd.ask(&["put", "k", "v"]);
    let backup = save_backup(&dir, &etcd, "backup.db", &[]);
    let alarm = |action| json!({"action": action, "memberID": 1, "alarm": "NOSPACE"});
    assert!(try_request(&gateway, "maintenance/alarm", alarm("ACTIVATE")));
    assert!(!try_request(&gateway, "kv/txn", json!({"success": [put_operation("a")]})));
    let nested = json!({"success": [{"request_txn": {"success": [put_operation("nested")]}}]});
    try_request(&gateway, "kv/txn", nested);
    assert!(try_request(&gateway, "maintenance/alarm", alarm("DEACTIVATE")));
    etcd.ask(&["put", "later", "v"]);
    let expected = save_backup(&dir, &etcd, "wanted.db", &[]);
    let data = crash_back_to(etcd, &expected);
    let keys = |name| read_bucket(&database_path(&dir.join(name)), "key");

    recover(&backup, &data, &dir.join("new"), &[]).expect_success();
    assert_eq!(keys("new"), read_bucket(&expected, "key"));

    // Without that database only 3.4 is certain: all its releases apply the put.
    fs::copy(&backup, database_path(&data)).unwrap();
    let output = recover(&backup, &data, &dir.join("newer"), &[]);
    if Cluster::read(&open(&backup)).cluster_version.unwrap() == "3.4.0" {
        output.expect_success();
        assert_eq!(keys("newer"), read_bucket(&expected, "key"));
    } else {
        let output = output.expect_failure().stderr;
        assert!(output.contains("--revision 2"), "{output}");
        recover(&backup, &data, &dir.join("newer"), &["--revision", "2"]).expect_success();
    }
}

// Proves K18.
#[test]
fn membership_changes_are_validated() {
    let dir = TempDir::new("etcd-wal-refused-members");
    let etcd = Etcd::start_new(&dir.join("data"), "one");
    let gateway = Gateway::new(&etcd);
    etcd.ask(&["put", "k", "v"]);
    let backup = save_backup(&dir, &etcd, "backup.db", &[]);
    let urls = [(); 3].map(|()| free_url());
    let change = |path: &str, request: Value| {
        let answer = gateway.call(&format!("cluster/member/{path}"), &request).unwrap();
        etcd.await_applied();
        answer
    };
    let add = |url: &str| change("add", json!({"peerURLs": [url], "isLearner": true}));
    assert!(add(etcd.peer()).is_none());
    let added = add(&urls[0]).expect("the first learner is added");
    assert!(add(&urls[1]).is_none());
    let update = json!({"ID": added["header"]["member_id"], "peerURLs": [urls[0]]});
    assert!(change("update", update).is_none());
    let remove = json!({"ID": added["member"]["ID"]});
    assert!(change("remove", remove).is_some());
    assert!(add(&urls[2]).is_some());
    let expected = save_backup(&dir, &etcd, "wanted.db", &[]);

    let data = crash_back_to(etcd, &backup);
    assert_eq!(read_status(&data)["members"], read_status(&expected)["members"]);
    // The database of 3.4 holds membership changes from after its consistent_index.
    let mut bytes = fs::read(&expected).unwrap();
    // The hash at the end of the snapshot is cut off.
    bytes.truncate(bytes.len() / 512 * 512);
    fs::write(database_path(&data), bytes).unwrap();
    assert_eq!(read_status(&data)["members"], read_status(&expected)["members"]);
}

// Proves K18.
#[test]
#[ignore = "slow: scripts/test --all"]
fn the_members_from_before_a_restore_are_not_counted() {
    let dir = TempDir::new("etcd-wal-former-members");
    let etcd = Etcd::start_new(&dir.join("data"), "former");
    etcd.ask(&["put", "k", "v"]);
    let backup = save_backup(&dir, &etcd, "backup.db", &[]);
    let data = dir.join("second");
    let peer = free_url();
    crate::common::etcd::restore(&backup, &data, "one", &peer);
    let etcd = Etcd::start_existing_with(&data, "one", &peer, &["--snapshot-count=3"]);
    for _ in 0..8 {
        etcd.ask(&["put", "k", "w"]);
    }
    let last = save_backup(&dir, &etcd, "last.db", &[]);
    crash_back_to(etcd, &last);
    let names = || {
        let members = read_status(&data)["members"].take();
        members
            .as_array()
            .expect("a list")
            .iter()
            .map(|member| member["name"].clone())
            .collect::<Vec<_>>()
    };
    assert_eq!(names(), ["one"]);
    // Once the first entries are purged, the .snap file has the members.
    super::history::purge_wal_before(&data, 4);
    assert_eq!(names(), ["one"]);
    let restore = boltfs().args(&["etcd", "restore"]).arg(&data);
    restore.arg(dir.join("third")).run().expect_success();
}

// Proves K18.
#[test]
fn lease_checkpoints_are_kept() {
    let dir = TempDir::new("etcd-wal-checkpoint");
    let etcd = Etcd::start_new(&dir.join("data"), "one");
    let grant = json!({"ID": 7, "TTL": 9000});
    assert!(try_request(&Gateway::new(&etcd), "lease/grant", grant));
    etcd.ask(&["put", "k", "v"]);
    let backup = save_backup(&dir, &etcd, "backup.db", &[]);
    let peer = etcd.peer().to_owned();
    let data = crash_back_to(etcd, &backup);
    // etcd writes a checkpoint every five minutes, and no flag shortens that.
    append_checkpoint(&data, 7, 600);
    recover(&backup, &data, &dir.join("new"), &[]).expect_success();

    for data in [data, dir.join("new")] {
        let etcd = Etcd::start_existing(&data, "one", &peer);
        wait_until("the TTL is the checkpoint's", Duration::from_secs(60), || {
            let lease = etcd.ask(&["lease", "timetolive", "7", "-w", "json"]);
            let lease: Value = serde_json::from_str(&lease).unwrap();
            (300..=610).contains(&lease["ttl"].as_i64().unwrap())
        });
    }
}

/// Rewrites the only WAL file of a data directory, with a lease checkpoint at its end.
fn append_checkpoint(data: &Path, lease: i64, remaining: i64) {
    let file = data.join("member/wal/0000000000000000-0000000000000000.wal");
    let bytes = &fs::read(&file).unwrap()[..];
    let wal = Wal::read(vec![Segment { name: "", bytes }]);
    let request_id = encode::numbers(&[1]);
    let request = [request_id, encode::lease_checkpoint(lease, remaining)].concat();
    let last = RaftEntry {
        index: wal.range().unwrap().last + 1,
        term: wal.hard_state.term,
        content: EntryData::Request(&request),
    };
    let mut writer = WalWriter::after(0);
    let metadata = encode::numbers(&[wal.metadata.member, wal.metadata.cluster]);
    writer.record(RecordType::Metadata, &metadata);
    // The WAL of a new cluster starts with a snapshot record of index 0 and term 0.
    writer.record(RecordType::Snapshot, &encode::numbers(&[0, 0]));
    for entry in wal.after(0).chain([last]) {
        writer.record(RecordType::Entry, &encode::entry(&entry));
    }
    let state = encode::numbers(&[last.term, wal.hard_state.vote, last.index]);
    writer.record(RecordType::HardState, &state);
    fs::write(file, writer.into_bytes()).unwrap();
}
