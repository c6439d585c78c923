//! The options and the refusals of `boltfs repair DIR`.

use serde_json::json;

use super::damage::{MemberFiles, remove};
use super::load::{Source, small_etcd};
use super::{
    assert_exact, assert_healthy, boltfs, call, exits_unchanged, fill, fingerprint, printed_after,
    put, read_keys, save, wrong_values,
};
use crate::etcd::support::assert_contains;
use crate::etcd::support::data_dirs::DataDirs;
use crate::etcd::support::data_dirs::WalSpan::{Recent, Whole};
use crate::etcd::support::gateway::{Gateway, text};

/// Adds the users `root` and `guest`, with the password `pw`, and enables authentication.
pub fn enable_authentication(gateway: &Gateway) {
    for name in ["root", "guest"] {
        let user = json!({"name": name, "password": "pw"});
        call(gateway, "auth/user/add", user);
    }
    call(gateway, "auth/role/add", json!({"name": "root"}));
    let grant = json!({"user": "root", "role": "root"});
    call(gateway, "auth/user/grant", grant);
    call(gateway, "auth/enable", json!({}));
}

// Proves K42.
#[test]
#[ignore = "slow: scripts/test --all"]
fn dry_run_and_output_leave_the_directory_unchanged() {
    let (dirs, source, d) = small_etcd(Whole);
    d.roll_back(&dirs.case.join("early.db"));
    exits_unchanged(&dirs.case, "d", 0, "repair d --dry-run");
    exits_unchanged(&dirs.case, "d", 0, "repair d --dry-run --output new");
    assert!(!dirs.case.join("new").exists());
    for own in ["d", "d/member"] {
        let report = exits_unchanged(&dirs.case, "d", 1, &format!("repair d --output {own}"));
        assert_contains(&report, "exists");
    }
    exits_unchanged(&dirs.case, "d", 0, "repair d --output new");
    assert_healthy(&dirs.case, "new");
    assert_exact(&source.keys, &dirs.keys_served("new"));

    // The exit status of a dry run is that of the repair.
    remove(&d.wal());
    exits_unchanged(&dirs.case, "d", 1, "repair d --dry-run");
    exits_unchanged(&dirs.case, "d", 1, "repair d --output inexact");
    assert_eq!(dirs.keys_served("inexact").len(), 30);
}

// Proves K42.
#[test]
fn the_old_member_is_kept_and_a_second_repair_changes_nothing() {
    let (dirs, _, d) = small_etcd(Whole);
    d.zero_meta_pages();
    d.corrupt_record("value099-");
    let before = fingerprint(&dirs.case, "d/member");
    boltfs(&dirs.case, "repair d");
    let report = exits_unchanged(&dirs.case, "d", 0, "repair d");
    assert_contains(&report, "nothing to repair");
    dirs.sh("rm -r d/member; mv d/member.old-* d/member");
    assert_eq!(fingerprint(&dirs.case, "d/member"), before);
}

// Proves K42.
#[test]
fn the_directory_of_a_running_etcd_is_refused() {
    let (dirs, source, d) = small_etcd(Whole);
    let etcd = dirs.start("d");
    d.corrupt_record("value048-");
    assert_contains(&dirs.exits(1, "repair d"), "in use");
    assert_contains(&dirs.exits(2, "check d"), "in use");
    // etcd keeps running on a database that was deleted.
    remove(&d.db());
    assert_contains(&dirs.exits(1, "repair d --force"), "in use");
    assert_eq!(dirs.sh("ls -A d"), "member\n");
    assert_exact(&source.keys, &read_keys(&Gateway::new(&etcd)));
}

// Proves K238.
#[test]
#[ignore = "slow: scripts/test --all"]
fn a_lost_database_with_a_recent_wal_needs_a_snapshot_or_force() {
    let (dirs, source, d) = small_etcd(Recent);
    remove(&d.db());
    let report = exits_unchanged(&dirs.case, "d", 1, "repair d");
    assert_contains(&report, "--from");
    assert_contains(&report, "--force");

    dirs.exits(1, "repair d --force --output forced");
    let (keys, revision) = dirs.serve("forced");
    let lost: Vec<_> = (100..120).map(|n| format!("/app/k{n}")).collect();
    assert_eq!(wrong_values(&source.keys, &keys), lost);
    assert!(revision > source.revision);

    dirs.exits(0, "repair d --from early.snapshot");
    assert_exact(&source.keys, &dirs.keys_served("d"));
}

// Proves K42, K238.
#[test]
#[ignore = "slow: scripts/test --all"]
fn a_snapshot_that_the_wal_continues_fills_the_gaps_exactly() {
    let (dirs, source, d) = small_etcd(Recent);
    d.zero_pages_with("value110-");
    let snapshot = fingerprint(&dirs.case, "early.snapshot");
    dirs.exits(1, "repair d --dry-run");
    dirs.exits(0, "repair d --from early.snapshot");
    assert_exact(&source.keys, &dirs.keys_served("d"));
    assert_eq!(fingerprint(&dirs.case, "early.snapshot"), snapshot);
}

#[test]
#[ignore = "slow: scripts/test --all"]
fn a_snapshot_of_another_cluster_is_never_merged() {
    let (dirs, _, d) = small_etcd(Recent);
    let other = DataDirs::new();
    let etcd = other.start("d");
    for number in 0..40 {
        put(&Gateway::new(&etcd), &format!("/other/{number}"), "v");
    }
    save(&etcd, "other.snapshot");
    let foreign = other.case.join("other.snapshot");
    d.zero_pages_with("value110-");
    for snapshot in ["absent", "d.log"] {
        let report = exits_unchanged(&dirs.case, "d", 1, &format!("repair d --from {snapshot}"));
        assert_contains(&report, snapshot);
    }
    dirs.exits(1, &format!("repair d --from {}", foreign.display()));
    let keys = dirs.keys_served("d");
    assert!(!keys.keys().any(|key| key.starts_with(b"/other")));
}

#[test]
#[ignore = "slow: scripts/test --all"]
fn a_separate_wal_directory_is_read_and_replaced() {
    let dirs = DataDirs::new();
    let flag = format!("--wal-dir={}", dirs.case.join("wal").display());
    let etcd = dirs.start_with("d", &[&flag, "--snapshot-count=20"]);
    fill(&Gateway::new(&etcd), 0..50);
    let source = Source::killed("d", etcd);
    // Without the option the WAL seems to be lost.
    assert_contains(&dirs.exits(1, "check d"), "--wal-dir");
    remove(&MemberFiles(dirs.case.join("d")).db());
    assert_contains(&dirs.exits(1, "check d --wal-dir wal"), "--wal-dir");
    exits_unchanged(&dirs.case, "wal", 0, "repair d --wal-dir wal --output new");
    assert_exact(&source.keys, &dirs.keys_served("new"));
    dirs.exits(0, "repair d --wal-dir wal");
    assert_healthy(&dirs.case, "d --wal-dir wal");
    let etcd = dirs.start_with("d", &[&flag]);
    assert_exact(&source.keys, &read_keys(&Gateway::new(&etcd)));
    put(&Gateway::new(&etcd), "/written", "x");
}

/// Checks that etcd serves `count` keys from a directory to root, and to nobody else.
#[track_caller]
fn assert_protected(dirs: &DataDirs, directory: &str, count: usize) {
    let etcd = dirs.start(directory);
    let gateway = Gateway::new(&etcd);
    let guest = gateway.log_in("guest", "pw").expect("guest logs in");
    for client in [&gateway, &guest] {
        let answer = client.call("kv/range", &json!({"key": text("/app/k001")}));
        assert_eq!(answer.expect("etcd answers"), None);
    }
    let root = gateway.log_in("root", "pw").expect("root logs in");
    assert_eq!(read_keys(&root).len(), count);
}

// Proves K243.
#[test]
#[ignore = "slow: scripts/test --all"]
fn authentication_stays_enabled_or_the_repair_is_refused() {
    let dirs = DataDirs::new();
    let write = |directory, numbers| {
        let etcd = dirs.start_with(directory, &["--snapshot-count=20"]);
        let gateway = Gateway::new(&etcd);
        if directory == "whole" {
            // So many users do not fit into an inline bucket.
            for n in 0..30 {
                let user = json!({"name": format!("user-{n}"), "password": "pw"});
                call(&gateway, "auth/user/add", user);
            }
            enable_authentication(&gateway);
        }
        fill(&gateway.log_in("root", "pw").expect("root"), numbers);
        etcd.stop();
    };
    write("whole", 0..30);
    dirs.restore("whole/member/snap/db", "recent");
    write("recent", 30..60);

    remove(&MemberFiles(dirs.case.join("whole")).db());
    dirs.exits(0, "repair whole");
    assert_protected(&dirs, "whole", 30);

    let d = MemberFiles(dirs.case.join("d"));
    dirs.copy("recent", "d");
    d.zero_pages_with("value045-");
    boltfs(&dirs.case, "repair d");
    assert_protected(&dirs, "d", 60);

    // A snapshot from before authentication was enabled does not supply the users.
    let etcd = dirs.start("open");
    save(&etcd, "open.snapshot");
    etcd.kill();
    dirs.copy("recent", "d");
    remove(&d.db());
    let report = exits_unchanged(&dirs.case, "d", 1, "repair d --force --from open.snapshot");
    assert_contains(&report, "authentication");

    for lost in ["authEnabled", "user-17"] {
        dirs.copy("recent", "d");
        d.zero_pages_with(lost);
        dirs.rejected("d");
        for force in ["", "--force"] {
            let report = exits_unchanged(&dirs.case, "d", 1, &format!("repair d {force}"));
            assert_contains(&report.to_lowercase(), "authentication");
        }
    }
}

#[test]
#[ignore = "slow: scripts/test --all"]
fn a_snapshot_after_an_inexact_repair_leads_to_the_old_member() {
    let (dirs, source, d) = small_etcd(Recent);
    d.zero_pages_with("value110-");
    dirs.exits(1, "repair d");
    let refusal = exits_unchanged(&dirs.case, "d", 1, "repair d --from early.snapshot");
    dirs.sh(printed_after(&refusal, "with it"));
    assert_exact(&source.keys, &dirs.keys_served("NEWDIR"));
}

#[test]
#[ignore = "slow: scripts/test --all"]
fn a_database_that_has_lost_only_its_roots_needs_no_force() {
    let (dirs, source, d) = small_etcd(Recent);
    d.zero_pages_with("members_removed");
    dirs.exits(1, "repair d");
    assert_eq!(wrong_values(&source.keys, &dirs.keys_served("d")), [""; 0]);
}

#[test]
#[ignore = "slow: scripts/test --all"]
fn a_missing_wal_directory_needs_force() {
    let (dirs, source, _) = small_etcd(Whole);
    dirs.sh("rm -r d/member/wal");
    let refusal = exits_unchanged(&dirs.case, "d", 1, "repair d");
    assert_contains(&refusal, "has no WAL directory");
    assert_contains(&dirs.exits(1, "repair d --force"), "Repaired");
    assert_exact(&source.keys, &dirs.keys_served("d"));
}
