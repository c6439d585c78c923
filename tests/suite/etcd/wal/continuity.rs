//! `boltfs etcd restore --wal` takes the WAL that continues a snapshot, up to the last committed
//! entry, and no other WAL.

use std::fs;
use std::io::Read;
use std::path::Path;
use std::thread;
use std::time::Duration;

use serde_json::json;

use super::recovery::{
    crash_back_to, database_path, read_bucket, recover, save_backup, try_request,
};
use crate::common::mount::boltfs;
use crate::common::process::{free_url, wait_until};
use crate::common::rng::seeded;
use crate::common::{Etcd, TempDir, etcd};
use crate::etcd::support::gateway::{Gateway, text};
use crate::etcd::support::traffic::Random;

fn put_keys(etcd: &Etcd, keys: impl IntoIterator<Item = String>) {
    let gateway = Gateway::new(etcd);
    for key in keys {
        assert!(try_request(&gateway, "kv/put", json!({"key": text(key)})));
    }
}

fn numbered_keys(prefix: &str, count: usize) -> impl Iterator<Item = String> {
    (0..count).map(move |number| format!("{prefix}{number}"))
}

fn list_keys(path: &Path) -> String {
    let keys = boltfs().args(&["etcd", "get", "-o", "keys"]).arg(path);
    keys.run().expect_success().text()
}

/// A restore by etcdctl with the same peer URL has the old member ID, cluster ID and term.
// Proves K31.
#[test]
#[ignore = "slow: scripts/test --all"]
fn the_wal_of_another_generation_is_refused() {
    let dir = TempDir::new("etcd-wal-generations");
    let heartbeats = |count| vec!["leader".to_owned(); count];
    let first = Etcd::start_new(&dir.join("first"), "one");
    put_keys(&first, numbered_keys("a", 10).chain(heartbeats(2)));
    let backup = save_backup(&dir, &first, "backup.db", &[]);
    put_keys(&first, numbered_keys("b", 30));
    let old = first.data.clone();
    let peer = first.peer().to_owned();
    first.kill();
    let assert_refused = |backup: &Path, data: &Path| {
        // The WAL alone must reveal the mismatch.
        fs::remove_file(database_path(data)).unwrap();
        let output = recover(backup, data, &dir.join("x"), &[]).expect_failure();
        assert!(output.stderr.contains("does not continue"), "{output}");
        assert!(!dir.join("x").exists());
    };

    let mixed = heartbeats(1).into_iter().chain(numbered_keys("c", 20)).collect();
    let elsewhere = free_url();
    let generations = [
        ("mixed", &peer, mixed),
        ("heartbeats", &peer, heartbeats(30)),
        ("short", &peer, heartbeats(1)),
        ("moved", &elsewhere, heartbeats(30)),
    ];
    for (name, peer, writes) in generations {
        etcd::restore(&backup, &dir.join(name), "one", peer);
        let later = Etcd::start_existing(&dir.join(name), "one", peer);
        put_keys(&later, writes);
        save_backup(&dir, &later, &format!("{name}.db"), &[]);
        later.kill();
        assert_refused(&backup, &dir.join(name));
    }
    assert_refused(&dir.join("mixed.db"), &old);
}

// Proves K31.
#[test]
fn a_backup_from_before_the_first_write_of_a_generation_is_continued() {
    let dir = TempDir::new("etcd-wal-own");
    let first = Etcd::start_new(&dir.join("first"), "one");
    put_keys(&first, numbered_keys("a", 1));
    let backup = save_backup(&dir, &first, "backup.db", &[]);
    let data = dir.join("data");
    let peer = first.peer().to_owned();
    first.kill();
    let restore = boltfs().args(&["etcd", "restore"]).arg(&backup).arg(&data);
    restore.run().expect_success();
    let etcd = Etcd::start_existing(&data, "one", &peer);
    let backup = save_backup(&dir, &etcd, "second.db", &[]);
    put_keys(&etcd, numbered_keys("b", 1));
    etcd.kill();
    recover(&backup, &data, &dir.join("new"), &[]).expect_success();
    assert_eq!(list_keys(&dir.join("new")), "a0\nb0\n");
}

// Proves K31.
#[test]
#[ignore = "slow: scripts/test --all"]
fn every_backup_is_continued_by_its_own_wal() {
    seeded(0x7eea_070c_6069, 2, |_, rng| {
        let dir = TempDir::new("etcd-wal-backups");
        let etcd = Etcd::start_new(&dir.join("data"), "one");
        let mut clients = Random::new(Gateway::new(&etcd), rng);
        let backups: Vec<_> = (0..10)
            .map(|number| {
                clients.send(number * 12).expect("etcd answers");
                save_backup(&dir, &etcd, &format!("{number}.db"), &[])
            })
            .collect();
        put_keys(&etcd, numbered_keys("last", 1));
        let expected = save_backup(&dir, &etcd, "wanted.db", &[]);
        let data = crash_back_to(etcd, &expected);
        for backup in backups {
            let new = backup.with_extension("new");
            recover(&backup, &data, &new, &[]).expect_success();
            let found = read_bucket(&database_path(&new), "key");
            let expected = read_bucket(&expected, "key");
            assert_eq!(found.last_key_value(), expected.last_key_value());
        }
    });
}

/// The backup has one member, and the second one joins in the replayed range.
// Proves K206, K31.
#[test]
#[ignore = "slow: scripts/test --all"]
fn replay_of_a_grown_cluster_ends_with_the_wal_or_at_the_last_committed_write() {
    let dir = TempDir::new("etcd-wal-grown");
    // The leader must outlast the loss of its follower, to append an entry without a quorum.
    let patient = ["--heartbeat-interval=100", "--election-timeout=5000"];
    let first = Etcd::start_new_with(&dir.join("one"), "one", &patient);
    put_keys(&first, numbered_keys("a", 1));
    let backup = save_backup(&dir, &first, "backup.db", &[]);
    let peer = free_url();
    first.add_member("two", &peer, &[]);
    let cluster = format!("--initial-cluster=one={},two={peer}", first.peer());
    let options = [["--initial-cluster-state=existing", &cluster], patient].concat();
    let second = Etcd::start_existing_with(&dir.join("two"), "two", &peer, &options);
    put_keys(&second, numbered_keys("b", 1));
    let last = save_backup(&dir, &second, "last.db", &[]);
    let follower = crash_back_to(second, &last);
    let gateway = Gateway::new(&first);
    let lost = thread::spawn(move || gateway.call("kv/put", &json!({"key": text("uncommitted")})));
    let segment = first.data.join("member/wal/0000000000000000-0000000000000000.wal");
    wait_until("the leader appends", Duration::from_secs(60), || {
        let mut start = Vec::new();
        let file = fs::File::open(&segment).unwrap();
        file.take(1 << 16).read_to_end(&mut start).unwrap();
        start.windows(11).any(|bytes| bytes == b"uncommitted")
    });
    let leader = first.data.clone();
    first.kill();
    assert!(!matches!(lost.join().unwrap(), Ok(Some(_))));

    let recovered = |data: &Path, name: &str, options: &[&str]| {
        let options = [&["--name", "one"], options].concat();
        let output = recover(&backup, data, &dir.join(name), &options);
        // The other member is not compared, and may have later writes.
        assert_eq!(output.code(), Some(1), "{output}");
        (list_keys(&dir.join(name)), output.stderr)
    };
    let (found, _) = recovered(&follower, "x", &[]);
    assert_eq!(found, "a0\nb0\n");
    let (found, output) = recovered(&leader, "y", &[]);
    assert_eq!(found, "a0\nb0\nuncommitted\n");
    assert!(output.contains("put: uncommitted"), "{output}");
    let (found, _) = recovered(&leader, "z", &["--committed-only"]);
    assert_eq!(found, "a0\nb0\n");
}
