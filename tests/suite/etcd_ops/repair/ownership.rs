//! Whose backup is it? `repair --from`, `etcd restore --wal` and `etcd undelete --from` give one
//! answer.

use serde_json::json;

use super::damage::{MemberFiles, remove, truncate};
use super::load::small_etcd;
use super::{assert_exact, call, exits_unchanged, fill, put, read_keys, save, wrong_values};
use crate::etcd::support::assert_contains;
use crate::etcd::support::data_dirs::{DataDirs, WalSpan};
use crate::etcd::support::gateway::{Gateway, text};
use crate::etcd::support::keys::Keys;

/// Runs `work` on the etcd of `directory`, and stops it. Returns its keys.
fn run(dirs: &DataDirs, directory: &str, snapshot: &str, work: impl FnOnce(&Gateway)) -> Keys {
    let etcd = dirs.start(directory);
    let gateway = Gateway::new(&etcd);
    work(&gateway);
    save(&etcd, snapshot);
    let keys = read_keys(&gateway);
    etcd.stop();
    keys
}

#[test]
fn a_backup_from_before_a_repair_supplies_its_records() {
    let dirs = DataDirs::new();
    run(&dirs, "d", "nightly.db", |etcd| fill(etcd, 0..100));
    let d = MemberFiles(dirs.case.join("d"));
    remove(&d.db());
    dirs.exits(0, "repair d");
    let truth = run(&dirs, "d", "late.db", |etcd| fill(etcd, 100..120));
    d.zero_pages_with("value050-");

    assert_contains(&dirs.exits(1, "repair d --from nightly.db"), "Repaired");
    assert_exact(&truth, &dirs.keys_served("d"));
}

#[test]
#[ignore = "slow: scripts/test --all"]
fn a_backup_of_an_abandoned_history_never_replaces_newer_writes() {
    for rollback in ["etcdutl", "boltfs", "file backup"] {
        let dirs = DataDirs::new();
        run(&dirs, "d", "monday.db", |etcd| fill(etcd, 0..40));
        dirs.copy("d", "monday");
        run(&dirs, "d", "tuesday.db", |etcd| fill(etcd, 40..140));
        dirs.sh("rm -r d");
        match rollback {
            "etcdutl" => dirs.restore("monday.db", "d"),
            "boltfs" => drop(dirs.exits(0, "etcd restore monday.db d")),
            _ => dirs.copy("monday", "d"),
        }
        let truth = run(&dirs, "d", "wednesday.db", |etcd| {
            fill(etcd, 500..520);
            call(etcd, "kv/deleterange", json!({"key": text("/app/k001")}));
        });
        let refusal = dirs.exits(2, "etcd undelete d /app/k001 --from tuesday.db");
        assert_contains(&refusal, "diverged");
        dirs.exits(0, "etcd undelete d /app/k001 --from monday.db --dry-run");
        dirs.exits(1, "etcd restore tuesday.db new --wal d");
        assert_contains(&dirs.exits(1, "repair d --from tuesday.db"), "diverged");

        let d = MemberFiles(dirs.case.join("d"));
        d.zero_meta_pages();
        let refusal = exits_unchanged(&dirs.case, "d", 1, "repair d --from tuesday.db");
        assert_contains(&refusal, "diverged");
        super::boltfs(&dirs.case, "repair d --from tuesday.db --force --output new");
        assert_eq!(dirs.keys_served("new").len(), truth.len(), "{rollback}");

        // Without pages, less shows the rollback, but nothing ties the backup either.
        remove(&d.db());
        exits_unchanged(&dirs.case, "d", 1, "repair d --from tuesday.db");
    }
}

#[test]
#[ignore = "slow: scripts/test --all"]
fn a_cluster_with_the_same_member_id_supplies_nothing() {
    let dirs = DataDirs::new();
    let write_users = |directory: &'static str| {
        move |etcd: &Gateway| {
            // So many users do not fit into an inline bucket.
            for n in 0..30 {
                let user = json!({"name": format!("{directory}-user-{n}"), "password": "pw"});
                call(etcd, "auth/user/add", user);
            }
            put(etcd, &format!("/{directory}"), "v");
            put(etcd, "/shared", directory);
        }
    };
    for directory in ["other", "first"] {
        let etcd = dirs.start(directory);
        write_users(directory)(&Gateway::new(&etcd));
        super::options::enable_authentication(&Gateway::new(&etcd));
        etcd.stop();
        dirs.sh(&format!("cp {directory}/member/snap/db {directory}.db"));
    }
    dirs.exits(0, "etcd restore first.db d");
    let refusal = dirs.exits(2, "etcd undelete first /other --from other.db");
    assert_contains(&refusal, "two clusters");
    let refusal = dirs.exits(1, "etcd restore other.db new --wal first");
    assert_contains(&refusal, "does not continue");

    MemberFiles(dirs.case.join("d")).zero_pages_with("first-user-17");
    let refusal = exits_unchanged(&dirs.case, "d", 1, "repair d --from other.db --force");
    assert_contains(&refusal, "two clusters");
    assert_contains(&dirs.exits(1, "repair d --from first.db"), "Repaired");
    assert_contains(&dirs.exits(0, "ls d authUsers"), "first-user-17");
}

#[test]
#[ignore = "slow: scripts/test --all"]
fn a_backup_that_nothing_ties_to_the_directory_needs_force() {
    let dirs = DataDirs::new();
    run(&dirs, "first", "first.db", |etcd| fill(etcd, 0..20));
    dirs.restore("first.db", "d");
    run(&dirs, "d", "backup.db", |_| {});
    let truth = run(&dirs, "d", "late.db", |etcd| fill(etcd, 20..30));
    dirs.exits(0, "etcd restore backup.db proved --wal d");

    remove(&MemberFiles(dirs.case.join("d")).db());
    for (command, result) in
        [("etcd restore backup.db new --wal d", "new"), ("repair d --from backup.db", "d")]
    {
        let refusal = exits_unchanged(&dirs.case, "d", 1, command);
        assert_contains(&refusal, "may not belong");
        assert!(!dirs.case.join("new/member").exists() || result == "d");
        let report = dirs.exits(1, &format!("{command} --force"));
        assert_contains(&report, "not proved");
        assert_exact(&truth, &dirs.keys_served(result));
    }
}

// Proves K31.
#[test]
#[ignore = "slow: scripts/test --all"]
fn a_restore_with_a_wal_that_has_lost_its_end_never_exits_with_0() {
    let (dirs, source, d) = small_etcd(WalSpan::Whole);
    truncate(&d.wal(), d.record_with("value060-").offset + 100);
    let restore = "etcd restore early.snapshot d --wal d";
    let refusal = exits_unchanged(&dirs.case, "d", 1, restore);
    assert_contains(&refusal, "early.snapshot --dry-run");
    dirs.exits(0, "etcd restore early.snapshot until --wal d --revision 50");

    dirs.exits(1, "etcd restore early.snapshot forced --wal d --force");
    remove(&d.db());
    assert_contains(&dirs.exits(1, restore), "the end of the WAL is lost");
    for directory in ["forced", "d"] {
        let wrong = wrong_values(&source.keys, &dirs.keys_served(directory));
        assert_eq!(wrong.len(), 40);
    }
}

// Proves K319.
#[test]
#[ignore = "slow: scripts/test --all"]
fn a_restore_warns_only_of_the_snapshot_of_another_cluster() {
    let dirs = DataDirs::new();
    let foreign_keys = run(&dirs, "other", "other.db", |etcd| fill(etcd, 500..530));
    run(&dirs, "sound", "early.db", |etcd| fill(etcd, 0..20));
    run(&dirs, "sound", "late.db", |etcd| fill(etcd, 20..40));
    let no_meta_pages = "dd if=/dev/zero of=d/member/snap/db bs=8K count=1 conv=notrunc";
    let only_pages = format!("rm d/member/wal/*; {no_meta_pages}");
    for damage in ["true", "rm d/member/snap/db", "rm d/member/wal/*", &only_pages] {
        for snapshot in ["early.db", "late.db", "other.db"] {
            dirs.copy("sound", "d");
            let report = dirs.sh(&format!("{damage}; boltfs etcd restore {snapshot} d"));
            let has_warning = report.contains("another cluster");
            assert_eq!(has_warning, snapshot == "other.db", "{damage}: {report}");
        }
    }
    assert_exact(&foreign_keys, &dirs.keys_served("d"));
}
