//! The options of `boltfs repair DIR`, and what it refuses.

use serde_json::json;

use super::damage::{Victim, remove};
use super::faults::small;
use super::load::Source;
use super::{
    Site, assert_contains, assert_exact, assert_healthy, call, fill, fingerprint, leaves_alone,
    put, read, save, wrong_values,
};
use crate::support::gateway::{Gateway, text};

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
fn a_dry_run_and_an_output_leave_the_directory_alone() {
    let (site, source, d) = small(true);
    d.roll_back(&site.case.join("early.db"));
    leaves_alone(&site.case, "d", 0, "repair d --dry-run");
    leaves_alone(&site.case, "d", 0, "repair d --dry-run --output new");
    assert!(!site.case.join("new").exists());
    for own in ["d", "d/member"] {
        let report = leaves_alone(&site.case, "d", 1, &format!("repair d --output {own}"));
        assert_contains(&report, "exists");
    }
    leaves_alone(&site.case, "d", 0, "repair d --output new");
    assert_healthy(&site.case, "new");
    assert_exact(&source.keys, &site.serve("new").0);

    // The exit status of a dry run is that of the repair.
    remove(&d.wal());
    leaves_alone(&site.case, "d", 1, "repair d --dry-run");
    leaves_alone(&site.case, "d", 1, "repair d --output inexact");
    assert_eq!(site.serve("inexact").0.len(), 30);
}

#[test]
fn the_old_member_is_kept_and_a_second_repair_changes_nothing() {
    let (site, _, d) = small(true);
    d.zero_meta_pages();
    d.garble_record("value099-");
    let before = fingerprint(&site.case, "d/member");
    super::boltfs(&site.case, "repair d");
    let report = leaves_alone(&site.case, "d", 0, "repair d");
    assert_contains(&report, "nothing to repair");
    site.sh("rm -r d/member; mv d/member.old-* d/member");
    assert_eq!(fingerprint(&site.case, "d/member"), before);
}

// Proves K44.
#[test]
fn the_directory_of_a_running_etcd_is_refused() {
    let (site, source, d) = small(true);
    let etcd = site.start("d", &[]);
    d.garble_record("value048-");
    assert_contains(&site.exits(1, "repair d"), "in use");
    assert_contains(&site.exits(2, "check d"), "in use");
    // etcd keeps running on a database that was deleted.
    remove(&d.db());
    assert_contains(&site.exits(1, "repair d --force"), "in use");
    assert_eq!(site.sh("ls -A d"), "member\n");
    assert_exact(&source.keys, &read(&Gateway::new(&etcd)).0);
}

// Proves K43, K44.
#[test]
fn a_lost_database_with_a_recent_wal_needs_a_snapshot_or_force() {
    let (site, source, d) = small(false);
    remove(&d.db());
    let report = leaves_alone(&site.case, "d", 1, "repair d");
    assert_contains(&report, "--from");
    assert_contains(&report, "--force");

    site.exits(1, "repair d --force --output forced");
    let (keys, revision) = site.serve("forced");
    let lost: Vec<_> = (100..120).map(|n| format!("/app/k{n}")).collect();
    assert_eq!(wrong_values(&source.keys, &keys), lost);
    assert!(revision > source.revision);

    site.exits(0, "repair d --from early.snapshot");
    assert_exact(&source.keys, &site.serve("d").0);
}

#[test]
fn a_snapshot_that_the_wal_continues_fills_the_gaps_exactly() {
    let (site, source, d) = small(false);
    d.zero_pages_with("value110-");
    let snapshot = fingerprint(&site.case, "early.snapshot");
    site.exits(1, "repair d --dry-run");
    site.exits(0, "repair d --from early.snapshot");
    assert_exact(&source.keys, &site.serve("d").0);
    assert_eq!(fingerprint(&site.case, "early.snapshot"), snapshot);
}

#[test]
fn a_snapshot_of_another_cluster_is_never_merged() {
    let (site, _, d) = small(false);
    let other = Site::new();
    let etcd = other.start("d", &[]);
    for number in 0..40 {
        put(&Gateway::new(&etcd), &format!("/other/{number}"), "v");
    }
    save(&etcd, "other.snapshot");
    let foreign = other.case.join("other.snapshot");
    d.zero_pages_with("value110-");
    for snapshot in ["absent", "d.log"] {
        let report = leaves_alone(&site.case, "d", 1, &format!("repair d --from {snapshot}"));
        assert_contains(&report, snapshot);
    }
    site.exits(1, &format!("repair d --from {}", foreign.display()));
    let keys = site.keys_if_started("d").unwrap_or_default();
    assert!(!keys.keys().any(|key| key.starts_with(b"/other")));
}

#[test]
fn a_separate_wal_directory_is_read_and_replaced() {
    let site = Site::new();
    let flag = format!("--wal-dir={}", site.case.join("wal").display());
    let etcd = site.start("d", &[&flag, "--snapshot-count=20"]);
    fill(&Gateway::new(&etcd), 0..50);
    let source = Source::killed("d", etcd);
    // Without the option the WAL seems to be lost.
    assert_contains(&site.exits(1, "check d"), "--wal-dir");
    remove(&Victim(site.case.join("d")).db());
    assert_contains(&site.exits(1, "check d --wal-dir wal"), "--wal-dir");
    leaves_alone(&site.case, "wal", 0, "repair d --wal-dir wal --output new");
    assert_exact(&source.keys, &site.serve("new").0);
    site.exits(0, "repair d --wal-dir wal");
    assert_healthy(&site.case, "d --wal-dir wal");
    let etcd = site.start("d", &[&flag]);
    assert_exact(&source.keys, &read(&Gateway::new(&etcd)).0);
    put(&Gateway::new(&etcd), "/written", "x");
}

/// Checks that etcd serves `count` keys from a directory to root, and to nobody else.
#[track_caller]
fn assert_protected(site: &Site, directory: &str, count: usize) {
    let etcd = site.start(directory, &[]);
    let gateway = Gateway::new(&etcd);
    let guest = gateway.log_in("guest", "pw").expect("guest logs in");
    for client in [&gateway, &guest] {
        let answer = client.call("kv/range", &json!({"key": text("/app/k001")}));
        assert_eq!(answer.expect("etcd answers"), None);
    }
    let root = gateway.log_in("root", "pw").expect("root logs in");
    assert_eq!(read(&root).0.len(), count);
}

// Proves K44.
#[test]
fn authentication_stays_enabled_or_the_repair_is_refused() {
    let site = Site::new();
    let write = |directory, numbers| {
        let etcd = site.start(directory, &["--snapshot-count=20"]);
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
    site.restore("whole/member/snap/db", "recent");
    write("recent", 30..60);

    remove(&Victim(site.case.join("whole")).db());
    site.exits(0, "repair whole");
    assert_protected(&site, "whole", 30);

    let d = Victim(site.case.join("d"));
    site.copy("recent", "d");
    d.zero_pages_with("value045-");
    super::boltfs(&site.case, "repair d");
    assert_protected(&site, "d", 60);

    // A snapshot from before authentication was enabled does not supply the users.
    let etcd = site.start("open", &[]);
    save(&etcd, "open.snapshot");
    etcd.kill();
    site.copy("recent", "d");
    remove(&d.db());
    let report = leaves_alone(&site.case, "d", 1, "repair d --force --from open.snapshot");
    assert_contains(&report, "authentication");

    for lost in ["authEnabled", "user-17"] {
        site.copy("recent", "d");
        d.zero_pages_with(lost);
        site.rejected("d");
        for force in ["", "--force"] {
            let report = leaves_alone(&site.case, "d", 1, &format!("repair d {force}"));
            assert_contains(&report.to_lowercase(), "authentication");
        }
    }
}

#[test]
fn a_snapshot_after_an_inexact_repair_leads_to_the_old_member() {
    let (site, source, d) = small(false);
    d.zero_pages_with("value110-");
    site.exits(1, "repair d");
    let refusal = leaves_alone(&site.case, "d", 1, "repair d --from early.snapshot");
    let (_, command) = refusal.rsplit_once("with it: ").expect("a command");
    site.sh(command);
    assert_exact(&source.keys, &site.serve("NEWDIR").0);
}

// Proves K44.
#[test]
fn a_database_that_has_lost_only_its_roots_needs_no_force() {
    let (site, source, d) = small(false);
    d.zero_pages_with("members_removed");
    site.exits(1, "repair d");
    assert_eq!(wrong_values(&source.keys, &site.serve("d").0), [""; 0]);
}
