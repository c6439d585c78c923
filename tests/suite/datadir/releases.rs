//! The data directories of etcd 3.6 to 3.8, compared with the keys that those releases served.
//!
//! The installed etcd is older. It ignores the versions in a database, so it can still judge the
//! keys of a new `member`.

mod upgrades;

use std::collections::BTreeSet;
use std::fs;

use boltfs::etcd::meta::Cluster;
use boltfs::etcd::mvcc::index::Index;
use boltfs::etcd::wal::read::{Segment, Wal};
use serde_json::Value;

use super::{advised_command, key_names, put_keys};
use crate::common::process::free_port;
use crate::etcd::support::assert_contains;
use crate::etcd::support::data_dirs::{DataDirs, RARE_COMMITS};
use crate::etcd::support::keys::{KeyState, Keys, indexed_keys, open, served_keys};

const RELEASES: [&str; 3] = ["3.6", "3.7", "3.8"];
const BEHIND: &str = "failed to find database snapshot file";

/// Unpacks the fixture `name`.
fn unpack(name: &str) -> DataDirs {
    println!("{name}");
    let dirs = DataDirs::new();
    let fixtures = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/fixtures/etcd/releases");
    dirs.sh(&format!("tar --no-same-owner -xSf '{fixtures}/{name}.tar.xz'"));
    dirs
}

/// Makes `d` a copy of the directory `name`, and runs `lines`.
fn copy_and_run(dirs: &DataDirs, name: &str, lines: &str) {
    dirs.sh(&format!(
        "rm -rf d
         cp -a --sparse=always {name} d
         {lines}"
    ));
}

fn run_json(dirs: &DataDirs, arguments: &str) -> Value {
    let text = dirs.sh(&format!("boltfs {arguments} --json 2>/dev/null"));
    serde_json::from_str(&text).expect("JSON")
}

/// Returns the state that the release served from `name`, and its keys.
fn expected_state(dirs: &DataDirs, name: &str) -> (Value, Keys) {
    let file = fs::read(dirs.case.join(&format!("{name}.expected.json"))).unwrap();
    let state: Value = serde_json::from_slice(&file).unwrap();
    let keys = state["keys"]
        .as_array()
        .unwrap()
        .iter()
        .map(|kv| {
            let bytes = |name: &str| kv[name].as_str().unwrap().as_bytes().to_vec();
            let number = |name: &str| kv[name].as_i64().unwrap();
            let key_state = KeyState {
                value: bytes("value"),
                create_revision: number("create_revision"),
                mod_revision: number("mod_revision"),
                version: number("version"),
                lease: number("lease"),
            };
            (bytes("key"), key_state)
        })
        .collect();
    (state, keys)
}

/// Returns the keys that boltfs reads from `path`.
fn read_keys(dirs: &DataDirs, path: &str) -> Keys {
    dirs.sh(&format!("rm -f read.db; boltfs snapshot {path} read.db"));
    let state = open(&dirs.case.join("read.db"));
    indexed_keys(&state, &Index::latest(&state).unwrap())
}

/// Checks that the new `member` of `d` has `keys`, and all that `release` needs for its start.
/// Since 3.7 that is a committed snapshot record with the members, at the database's index.
#[track_caller]
fn assert_new_member(dirs: &DataDirs, release: &str, keys: &Keys) {
    let name = "0000000000000000-0000000000000000.wal";
    dirs.sh(&format!("head -c 64K d/member/wal/{name} >start.wal"));
    let bytes = &fs::read(dirs.case.join("start.wal")).unwrap();
    let wal = Wal::read(vec![Segment { name, bytes }]);
    let cluster = Cluster::read(&open(&dirs.case.join("d/member/snap/db")));
    let ids: Vec<_> = cluster.members.iter().map(|member| member.id).collect();
    assert_eq!(ids, [wal.metadata.member]);
    let recorded = wal.members_at_snapshot(wal.hard_state.commit);
    assert_eq!(recorded, Some((cluster.consistent_index.unwrap(), ids)));
    assert_eq!(cluster.term, Some(1));
    assert_eq!(cluster.cluster_version, Some(format!("{release}.0")));
    assert_eq!(run_json(dirs, "check d")["warnings"], 0);
    assert_eq!(&served_keys(&dirs.start("d")), keys);
}

// Proves K69, K71.
#[test]
#[ignore = "slow: scripts/test --all"]
fn readers_show_what_each_release_served() {
    for release in RELEASES {
        let dirs = unpack(release);
        for name in ["single", "restored", "purged", "auth", "learner-updated"] {
            println!("{name}");
            let (state, keys) = expected_state(&dirs, name);
            assert_eq!(read_keys(&dirs, name), keys);
            let listed = dirs.sh(&format!("boltfs etcd get {name} -o keys"));
            assert!(listed.lines().map(str::as_bytes).eq(keys.keys()), "{listed}");
            let status = run_json(&dirs, &format!("etcd status {name}"));
            assert_eq!(status["revision"], state["revision"]);
            assert_eq!(status["leases"], state["leases"].as_array().unwrap().len());
            let members = |list: &Value, learner: &str| {
                list["members"]
                    .as_array()
                    .unwrap()
                    .iter()
                    .map(|member| {
                        format!("{} {} {}", member["id"], member["name"], member[learner])
                    })
                    .collect::<BTreeSet<_>>()
            };
            assert_eq!(members(&status, "isLearner"), members(&state, "learner"));
            let check = run_json(&dirs, &format!("check {name}"));
            assert_eq!(check["warnings"], 0, "{check}");
            assert_eq!(check["data_directory"]["oldest_release"], release);
        }
        let report = dirs.sh("boltfs check single");
        let releases = match release {
            "3.6" => "3.6 or 3.7",
            "3.7" => "3.7 or 3.8",
            newest => newest,
        };
        assert_contains(&report, &format!("use release {releases}\n"));
    }
}

// Proves K69.
#[test]
#[ignore = "slow: scripts/test --all"]
fn edits_and_restores_make_a_member_for_each_release() {
    for release in RELEASES {
        let dirs = unpack(release);
        let (_, mut keys) = expected_state(&dirs, "single");
        dirs.sh("boltfs etcd restore single.snapshot.db d --wal single");
        assert_new_member(&dirs, release, &keys);

        let (removed, _) = keys.pop_first().unwrap();
        let removed = String::from_utf8(removed).unwrap();
        copy_and_run(&dirs, "single", &format!("boltfs rm d .etcd{removed}"));
        assert_new_member(&dirs, release, &keys);
    }
}

// Proves K69.
#[test]
#[ignore = "slow: scripts/test --all"]
fn a_lost_or_outdated_database_is_repaired_exactly() {
    for release in RELEASES {
        let dirs = unpack(release);
        let (_, keys) = expected_state(&dirs, "single");
        for damage in ["cp single.early-db d/member/snap/db", "rm d/member/snap/db"] {
            copy_and_run(&dirs, "single", damage);
            if release != "3.6" {
                // Later releases need no .snap files.
                dirs.sh("find d -name '*.snap' -delete");
            }
            assert_contains(&dirs.refused("boltfs check d"), BEHIND);
            dirs.sh("boltfs repair d");
            assert_new_member(&dirs, release, &keys);
        }
    }
}

// Proves K69.
#[test]
#[ignore = "slow: scripts/test --all"]
fn only_releases_before_3_7_need_snap_files() {
    for release in RELEASES {
        let dirs = unpack(release);
        let without_snap_files = |name| copy_and_run(&dirs, name, "find d -name '*.snap' -delete");
        without_snap_files("restored");
        dirs.sh("boltfs check d");
        without_snap_files("purged");
        if release == "3.6" {
            assert_contains(&dirs.refused("boltfs check d"), "wal: file not found");
        } else {
            dirs.sh("boltfs check d");
            assert_contains(&dirs.sh("boltfs repair d"), "nothing to repair");
        }
        // Nothing is left that names the release.
        dirs.sh("rm d/member/snap/db");
        let report = dirs.refused("boltfs check d");
        assert_contains(&report, BEHIND);
        assert!(!report.contains(".snap file"), "{report}");
    }
}

// Proves K69.
#[test]
#[ignore = "slow: scripts/test --all"]
fn a_cluster_of_each_release_continues_with_every_acknowledged_write() {
    for release in RELEASES {
        let dirs = unpack(release);
        for member in ["m0", "m1", "m2"] {
            let check = run_json(&dirs, &format!("check three/{member}"));
            assert_eq!(check["warnings"], 0, "{check}");
        }
        let report = run_json(&dirs, "check three/m0 three/m1 three/m2");
        let command = report["continue_with"]["command"].as_str().unwrap();
        dirs.sh(&format!("{command} --output d"));
        let found = read_keys(&dirs, "d");
        let (_, served) = expected_state(&dirs, "three");
        for key in dirs.sh("cat three.acknowledged.txt").lines() {
            assert_eq!(found[key.as_bytes()], served[key.as_bytes()]);
        }
        assert_new_member(&dirs, release, &found);
    }
}

#[test]
fn a_restored_database_is_intact_although_its_wal_repeats_its_writes() {
    let dirs = DataDirs::stopped_after(&[], |etcd| put_keys(etcd, "/old", 3));
    dirs.sh("boltfs etcd restore d d --keep-revisions");
    let etcd = dirs.start("d");
    put_keys(&etcd, "/old", 2);
    etcd.stop();
    dirs.sh("rm d/member/snap/*.snap; boltfs check d");
    assert_eq!(key_names(&dirs.start("d")), ["/old/1", "/old/2", "/old/3"]);
}

// Proves K69.
#[test]
fn an_updated_learner_does_not_count_for_quorum() {
    let dirs = DataDirs::stopped_after(&[], |etcd| put_keys(etcd, "/old", 1));
    let etcd = dirs.start_with("d", RARE_COMMITS);
    let url = || format!("--peer-urls=http://127.0.0.1:{}", free_port());
    let added = etcd.ask(&["member", "add", "two", "--learner", &url()]);
    let id = advised_command(&added, "Member ").split_whitespace().next().unwrap();
    etcd.await_applied();
    etcd.ask(&["member", "update", id, &url()]);
    put_keys(&etcd, "/new", 2);
    etcd.kill();
    let listed = dirs.sh("boltfs check d >/dev/null 2>&1; boltfs etcd get d -o keys");
    assert!(listed.lines().eq(key_names(&dirs.start("d"))), "{listed}");
}
