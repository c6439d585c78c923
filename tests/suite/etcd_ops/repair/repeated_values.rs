//! Applications put the same values again. A record that equals a put of the WAL therefore shows
//! neither the age of a backup, nor the revision at which the WAL begins.

use serde_json::json;

use super::damage::{MemberFiles, remove};
use super::{
    assert_healthy, boltfs, call, fill, put, read_keys, read_revision, save, wrong_values,
};
use crate::etcd::support::assert_contains;
use crate::etcd::support::data_dirs::{DataDirs, RARE_COMMITS};
use crate::etcd::support::gateway::{Gateway, number, text};
use crate::etcd::support::keys::Keys;
use crate::etcd::wal::history::purge_wal_before;

type Client = fn(&Gateway);

/// Puts `value` if `key` has this `mod_revision`.
fn put_if(etcd: &Gateway, key: &str, revision: i64, value: &str) {
    let compare = json!({"key": text(key), "target": "MOD", "mod_revision": revision});
    let put = json!({"request_put": {"key": text(key), "value": text(value)}});
    call(etcd, "kv/txn", json!({"compare": [compare], "success": [put]}));
}

/// Reads `key`, and puts `value` if the key is unchanged, as kube-apiserver does.
fn update(etcd: &Gateway, key: &str, value: &str) {
    let revision = read_keys(etcd).get(key.as_bytes()).map_or(0, |state| state.mod_revision);
    put_if(etcd, key, revision, value);
}

fn allocate_and_release(etcd: &Gateway) {
    update(etcd, "/ports", &format!("taken at {}", read_revision(etcd)));
    update(etcd, "/ports", "free");
}

fn put_settings(etcd: &Gateway) {
    for n in 0..12 {
        put(etcd, &format!("/setting{n}"), "on");
    }
}

fn create_defaults(etcd: &Gateway) {
    for n in 0..8 {
        put_if(etcd, &format!("/default{n}"), 0, "on");
    }
}

/// The clients that send the same values at each call.
const REPEATERS: [(&str, Client); 3] = [
    ("updates", allocate_and_release),
    ("unconditional puts", put_settings),
    ("failing creates", create_defaults),
];

fn create_keys(etcd: &Gateway) {
    for n in 0..20 {
        put_if(etcd, &format!("/today{n}"), 0, "new");
    }
}

fn overwrite_keys(etcd: &Gateway) {
    for n in 0..20 {
        put(etcd, &format!("/app/k{n:03}"), "new");
    }
}

fn compact(etcd: &Gateway) {
    call(etcd, "kv/compaction", json!({"revision": read_revision(etcd), "physical": true}));
}

/// The reason why the WAL does not reach back to `nightly.db`.
#[derive(Debug, Clone, Copy, PartialEq)]
enum Break {
    Purge,
    /// The cluster was restored from that backup, with new member IDs.
    Restore,
}

/// Creates `nightly.db`, and `d` without its database. The WAL has the requests of `work` and
/// `repeater`, and `last.db` has their result. Returns the last keys.
fn lose_database(dirs: &DataDirs, cause: Break, work: Client, repeater: Client) -> Keys {
    let mut etcd = dirs.start("d");
    let gateway = Gateway::new(&etcd);
    fill(&gateway, 0..50);
    repeater(&gateway);
    compact(&gateway);
    save(&etcd, "nightly.db");
    if cause == Break::Restore {
        etcd.stop();
        dirs.sh("boltfs etcd restore nightly.db d --keep-revisions; rm -r d/member.old-*");
        etcd = dirs.start("d");
    }
    let gateway = Gateway::new(&etcd);
    // These entries change no value, so the backup and the rest of the WAL have all values.
    for _ in 0..3 {
        fill(&gateway, 49..50);
    }
    let index = number(&call(&gateway, "maintenance/status", json!({}))["raftIndex"]);
    work(&gateway);
    repeater(&gateway);
    save(&etcd, "last.db");
    let truth = read_keys(&gateway);
    etcd.stop();
    if cause == Break::Purge {
        purge_wal_before(&dirs.case.join("d"), index.unsigned_abs() + 1);
    }
    remove(&MemberFiles(dirs.case.join("d")).db());
    truth
}

/// Runs a repair into `new`. Returns its report if etcd then serves other values than `truth`.
fn failure_of(dirs: &DataDirs, options: &str, truth: &Keys) -> Option<String> {
    dirs.sh("rm -rf new");
    let report = boltfs(&dirs.case, &format!("repair d --output new {options}"));
    if !report.text().contains("Repaired") {
        return Some(report.to_string());
    }
    let wrong = wrong_values(truth, &dirs.keys_served("new"));
    (!wrong.is_empty()).then(|| format!("wrong keys: {wrong:?}\n{report}"))
}

/// Checks that the repair with `options` has all values, for each kind of client. `prepare` is a
/// command that runs first.
fn assert_wal_is_kept(cause: Break, prepare: &str, options: &str) {
    let mut failures = Vec::new();
    for (name, repeater) in REPEATERS {
        for work in [create_keys, overwrite_keys] {
            let dirs = DataDirs::new();
            let truth = lose_database(&dirs, cause, work, repeater);
            dirs.sh(prepare);
            failures.extend(failure_of(&dirs, options, &truth).map(|it| format!("{name}: {it}")));
        }
    }
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}

#[test]
#[ignore = "slow: scripts/test --all"]
fn an_older_backup_does_not_displace_the_writes_of_the_wal() {
    assert_wal_is_kept(Break::Purge, ":", "--from nightly.db");
}

#[test]
#[ignore = "slow: scripts/test --all"]
fn a_backup_in_place_of_the_database_does_not_displace_them() {
    assert_wal_is_kept(Break::Purge, "cp nightly.db d/member/snap/db", "");
}

#[test]
#[ignore = "slow: scripts/test --all"]
fn the_backup_from_which_the_cluster_was_restored_does_not_displace_them() {
    // With other member IDs and without a database, little ties the backup to the directory.
    assert_wal_is_kept(Break::Restore, ":", "--from nightly.db --force");
}

#[test]
#[ignore = "slow: scripts/test --all"]
fn a_backup_from_after_a_restore_is_newer_despite_its_low_raft_index() {
    let dirs = DataDirs::new();
    lose_database(&dirs, Break::Purge, create_keys, put_settings);
    dirs.restore("last.db", "restored");
    let etcd = dirs.start("restored");
    let gateway = Gateway::new(&etcd);
    call(&gateway, "kv/deleterange", json!({"key": text("/today7")}));
    put(&gateway, "/today8", "newer");
    save(&etcd, "newer.db");
    let truth = read_keys(&gateway);
    etcd.stop();
    assert_eq!(failure_of(&dirs, "--from newer.db", &truth), None);
}

#[test]
#[ignore = "slow: scripts/test --all"]
fn updates_after_a_restore_do_not_tie_the_old_raft_index_to_the_new_wal() {
    let toggle = |etcd: &Gateway, count: usize| {
        for n in 0..count {
            update(etcd, &format!("/switch{}", n % 5), ["on", "off"][n % 2]);
        }
    };
    let dirs = DataDirs::stopped_after(&[], |etcd| {
        toggle(&Gateway::new(etcd), 20);
        save(etcd, "nightly.db");
    });
    dirs.sh("rm -r d");
    dirs.restore("nightly.db", "d");
    let etcd = dirs.start("d");
    toggle(&Gateway::new(&etcd), 65);
    let truth = read_keys(&Gateway::new(&etcd));
    etcd.stop();
    dirs.sh("rm d/member/snap/db");
    assert_eq!(failure_of(&dirs, "--from nightly.db", &truth), None);
}

#[test]
#[ignore = "slow: scripts/test --all"]
fn a_later_backup_of_a_restored_cluster_stays_later_if_it_has_compacted_most_puts() {
    let dirs = DataDirs::new();
    let work = |etcd: &Gateway| {
        overwrite_keys(etcd);
        put(etcd, "/today", "new");
    };
    lose_database(&dirs, Break::Restore, work, put_settings);
    dirs.copy("d", "later");
    dirs.sh("head -c -32 last.db >later/member/snap/db");
    let etcd = dirs.start("later");
    let gateway = Gateway::new(&etcd);
    fill(&gateway, 0..20);
    compact(&gateway);
    save(&etcd, "newer.db");
    let truth = read_keys(&gateway);
    etcd.stop();
    assert_eq!(failure_of(&dirs, "--from newer.db", &truth), None);
}

// Proves K40.
#[test]
#[ignore = "slow: scripts/test --all"]
fn repeated_requests_do_not_make_an_old_edit_look_like_damage() {
    for (name, repeater) in REPEATERS {
        println!("{name}");
        let dirs = DataDirs::stopped_after(&[], |etcd| {
            repeater(&Gateway::new(etcd));
            fill(&Gateway::new(etcd), 0..50);
        });
        let removal = dirs.sh(&format!("boltfs rm --no-strict d key/0x{:016x}5f{:016x}", 30, 0));
        assert_contains(&removal, "committed");

        // First only the WAL has the requests, and then the database has applied them.
        let etcd = dirs.start_with("d", RARE_COMMITS);
        repeater(&Gateway::new(&etcd));
        fill(&Gateway::new(&etcd), 100..102);
        etcd.kill();
        assert_healthy(&dirs.case, "d");
        dirs.start("d").stop();
        assert_healthy(&dirs.case, "d");
    }
}
