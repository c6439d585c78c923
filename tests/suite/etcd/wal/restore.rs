//! `boltfs etcd restore`: a real etcd starts from the result, and other members can join it.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use super::kills;
use crate::common::etcd::DEFAULT_ELECTION;
use crate::common::mount::boltfs;
use crate::common::process::{Output, free_url};
use crate::common::{Etcd, Rng, TempDir};
use crate::etcd::support::add_second_member;
use crate::etcd::support::cluster_state::ClusterState;
use crate::etcd::support::keys::{
    save_snapshot, send_random_changes, served_keys, served_revision, served_state,
};

fn restore(arguments: &[&str], source: &Path, directory: &Path) -> Output {
    let restore = boltfs().args(&["etcd", "restore"]).arg(source).arg(directory);
    restore.args(arguments).run()
}

// Proves K20.
#[test]
#[ignore = "slow: scripts/test --all"]
fn a_snapshot_becomes_a_cluster_that_others_can_join() {
    let dir = TempDir::new("etcd-restore");
    let mut rng = Rng::new(5);
    let file = dir.join("snapshot.db");
    let (keys, revision, peer) = {
        let etcd = Etcd::start_new(&dir.join("data"), "one");
        send_random_changes(&etcd, &mut rng, 40);
        save_snapshot(&etcd, &file);
        let (keys, revision) = served_state(&etcd);
        (keys, revision, etcd.peer().to_owned())
    };
    let data = dir.join("new");
    let report = restore(&[], &file, &data).expect_success().stderr;
    assert!(report.starts_with(&format!("boltfs: restored {} keys", keys.len())), "{report}");
    assert!(report.contains("a new cluster of one member, one\n"), "{report}");
    assert!(report.contains(&format!("peer URL {peer}\n")), "{report}");
    assert!(report.ends_with("save a new snapshot\n"), "{report}");
    let mode = |name: &str| data.join(name).metadata().unwrap().permissions().mode() & 0o777;
    assert_eq!(["", "member", "member/snap", "member/wal"].map(mode), [0o700; 4]);
    assert_eq!(mode("member/snap/db"), 0o600);

    let etcd = Etcd::start_existing_with(&data, "one", &peer, &DEFAULT_ELECTION);
    let (found, raised) = served_state(&etcd);
    assert_eq!(found, keys);
    assert!(raised > revision + 1_000_000, "{raised}");
    // A client that asks for an old revision gets a compaction error.
    let old =
        etcd.ctl(&["get", "", "--from-key", &format!("--rev={revision}")]).expect_failure().stderr;
    assert!(old.contains("compacted"), "{old}");

    // A member that joins gets all keys, although no WAL entry has them.
    let joined = add_second_member(&etcd, &dir);
    let serializable = joined.ask(&["get", "", "--from-key", "--consistency=s", "--keys-only"]);
    assert_eq!(serializable, etcd.ask(&["get", "", "--from-key", "--keys-only"]));
    assert_eq!(served_keys(&joined), keys);
}

// Proves K20, K206.
#[test]
#[ignore = "slow: scripts/test --all"]
fn several_members_start_from_one_snapshot() {
    let dir = TempDir::new("etcd-restore-three");
    let mut rng = Rng::new(6);
    let file = dir.join("snapshot.db");
    let etcd = Etcd::start_new(&dir.join("data"), "old");
    send_random_changes(&etcd, &mut rng, 20);
    save_snapshot(&etcd, &file);
    let keys = served_keys(&etcd);
    drop(etcd);
    let members = ["a", "b"].map(|name| (name, free_url()));
    let cluster = members.each_ref().map(|(name, url)| format!("{name}={url}")).join(",");
    let refused =
        restore(&["--initial-cluster", &cluster], &file, &dir.join("x")).expect_failure().stderr;
    assert!(
        refused.contains("several members: a, b\nhint: say whose directory this is"),
        "{refused}"
    );
    assert!(!dir.join("x").exists());
    for (name, _) in &members {
        let options =
            ["--initial-cluster", &cluster, "--name", name, "--token", "new", "--bump-revision=9"];
        restore(&options, &file, &dir.join(name)).expect_success();
    }
    // One member alone has no quorum, so both start before either is asked.
    let [first, second] = members.map(|(name, url)| Etcd::launch(&dir.join(name), name, &url, &[]));
    first.wait_until_healthy();
    second.wait_until_healthy();
    assert_eq!(served_keys(&second), keys);
    assert_eq!(ClusterState::of(&first), ClusterState::of(&second));

    assert_a_killed_member_shows_the_acknowledged_writes(first, second);
}

/// Kills both members, and checks that the directory of the first shows every acknowledged
/// write.
fn assert_a_killed_member_shows_the_acknowledged_writes(first: Etcd, second: Etcd) {
    first.ask(&["put", "last", "1"]);
    let mut keys = served_keys(&first);
    first.ask(&["put", "last", "2"]);
    first.ask(&["put", "very last", "3"]);
    keys.insert(b"very last".to_vec(), keys[&b"last"[..]].clone());
    let data = first.data.clone();
    first.kill();
    second.kill();
    let shown =
        boltfs().args(&["etcd", "get", "-o", "keys"]).arg(&data).run().expect_success().text();
    let expected = keys.keys().map(|key| String::from_utf8_lossy(key).into_owned());
    assert!(shown.lines().eq(expected), "{shown}");
    let status = boltfs().args(&["etcd", "status", "--json"]).arg(&data).run();
    let status: serde_json::Value = serde_json::from_str(&status.expect_success().text()).unwrap();
    let wal = &status["log"];
    let number = |name: &str| wal[name].as_u64().expect("a number");
    let shown = number("lastEntry") - number("entriesLeftOut");
    assert!(shown >= number("committedEntry"), "{wal}");
    assert_eq!(status["consistentIndex"], shown, "{wal}");
    let status = boltfs().args(&["etcd", "status"]).arg(&data).run().text();
    assert!(status.contains("the others are wiped, and join"), "{status}");
}

// Proves K270.
#[test]
fn restore_keeps_the_old_member_and_refuses_a_running_etcd() {
    let dir = TempDir::new("etcd-restore-over");
    let file = dir.join("snapshot.db");
    let etcd = Etcd::start_new(&dir.join("data"), "one");
    etcd.ask(&["put", "a", "1"]);
    save_snapshot(&etcd, &file);
    let data = etcd.data.clone();
    let refused = restore(&[], &file, &data).expect_failure().stderr;
    assert!(refused.contains(&format!("etcd (pid {})", etcd.pid())), "{refused}");
    assert_eq!(fs::read_dir(&data).unwrap().count(), 1);
    etcd.ask(&["put", "b", "2"]);
    let peer = etcd.peer().to_owned();
    drop(etcd);

    restore(&[], &file, &data).expect_success();
    let mut kept: Vec<_> = fs::read_dir(&data)
        .unwrap()
        .map(|entry| entry.unwrap().file_name())
        .map(|name| name.into_string().unwrap())
        .collect();
    kept.sort();
    assert_eq!(kept.len(), 2, "{kept:?}");
    assert!(kept[1].starts_with("member.old-"), "{kept:?}");
    let etcd = Etcd::start_existing(&data, "one", &peer);
    assert_eq!(served_keys(&etcd).len(), 1);
    drop(etcd);

    // The old member is intact.
    let old = dir.join("old");
    fs::create_dir(&old).unwrap();
    fs::rename(data.join(&kept[1]), old.join("member")).unwrap();
    assert_eq!(served_keys(&Etcd::start_existing(&old, "one", &peer)).len(), 2);

    // A snapshot that was changed is refused.
    let mut bytes = fs::read(&file).unwrap();
    let last = bytes.len() - 1;
    bytes[last] ^= 1;
    fs::write(&file, bytes).unwrap();
    let refused = restore(&[], &file, &dir.join("x")).expect_failure().stderr;
    assert!(refused.contains("--skip-hash-check"), "{refused}");
    assert!(!dir.join("x").exists());
    restore(&["--skip-hash-check"], &file, &dir.join("x")).expect_success();
}

// Proves K31.
#[test]
#[ignore = "slow: scripts/test --all"]
fn a_snapshot_and_the_wal_are_restored_to_a_given_revision() {
    let dir = TempDir::new("etcd-restore-until");
    let mut rng = Rng::new(8);
    let file = dir.join("yesterday.db");
    let etcd = Etcd::start_new(&dir.join("data"), "one");
    send_random_changes(&etcd, &mut rng, 30);
    save_snapshot(&etcd, &file);
    send_random_changes(&etcd, &mut rng, 30);
    let (keys, revision) = served_state(&etcd);
    etcd.ask(&["del", "", "--from-key"]);
    let last = served_revision(&etcd);
    etcd.ask(&["compact", &last.to_string()]);
    let data = etcd.data.clone();
    let peer = etcd.peer().to_owned();
    etcd.kill();

    let wal = data.to_str().expect("a UTF-8 path");
    let restore_until = |revision: i64, target: &Path| {
        let options = ["--wal", wal, "--revision", &revision.to_string()];
        restore(&options, &file, target)
    };
    let refused = restore_until(last + 1, &dir.join("x")).expect_failure().stderr;
    assert!(refused.contains(&format!("the WAL ends at revision {last}")), "{refused}");
    assert!(!dir.join("x").exists());

    // The directory itself can take the result.
    for place in [&dir.join("new"), &data] {
        restore_until(revision, place).expect_success();
        let etcd = Etcd::start_existing(place, "one", &peer);
        assert_eq!(served_keys(&etcd), keys);
    }
}

// Proves K270.
#[test]
#[ignore = "slow: scripts/test --all"]
fn a_kill_leaves_the_old_directory_or_the_restored_one() {
    let dir = TempDir::new("etcd-restore-kill");
    let file = dir.join("snapshot.db");
    let etcd = Etcd::start_new(&dir.join("data"), "one");
    etcd.ask(&["put", "a", "1"]);
    save_snapshot(&etcd, &file);
    etcd.ask(&["put", "b", "1"]);
    let data = etcd.data.clone();
    etcd.kill();

    let mut old_count = 0;
    let mut new_count = 0;
    let work = dir.join("work");
    let args = ["etcd", "restore", file.to_str().unwrap(), work.to_str().unwrap()];
    kills::at_each_call(&data, &work, &args, |kill| {
        let keys =
            boltfs().args(&["etcd", "get", "-o", "keys"]).arg(&work).run().expect_success().text();
        match keys.as_str() {
            "a\nb\n" => old_count += 1,
            "a\n" => new_count += 1,
            _ => panic!("{kill}: {keys}"),
        }
        // The next restore removes the temporary files of the killed one.
        restore(&[], &file, &work).expect_success();
        let mut names = fs::read_dir(&work)
            .unwrap()
            .map(|entry| entry.unwrap().file_name().into_string().unwrap());
        assert!(names.all(|name| name.starts_with("member")), "{kill}");
    });
    assert!(old_count > 0, "no kill left the old directory");
    assert!(new_count > 0, "no kill left the new directory");
}
