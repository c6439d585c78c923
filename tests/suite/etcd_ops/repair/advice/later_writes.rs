//! `boltfs etcd restore` over a directory that has later writes than the snapshot.

use super::printed_command;
use crate::etcd::support::assert_contains;
use crate::etcd::support::data_dirs::{DataDirs, RARE_COMMITS};
use crate::etcd::support::gateway::Gateway;
use crate::etcd_ops::repair::{assert_exact, fill, printed_after, read_keys, save};

// Proves K270.
#[test]
#[ignore = "slow: scripts/test --all"]
fn later_writes_are_counted_and_the_printed_command_keeps_them() {
    let dirs = DataDirs::new();
    let wal = format!("--wal-dir={}", dirs.case.join("the wal").display());
    let etcd = dirs.start_with("d", &[&wal]);
    fill(&Gateway::new(&etcd), 0..10);
    save(&etcd, "old.db");
    fill(&Gateway::new(&etcd), 10..14);
    etcd.stop();
    let etcd = dirs.start_with("d", &[RARE_COMMITS, &[&wal]].concat());
    fill(&Gateway::new(&etcd), 14..17);
    let truth = read_keys(&Gateway::new(&etcd));
    etcd.kill();
    dirs.sh("mkdir killed; cp -a --sparse=always d 'the wal' killed");

    for (damage, flag) in [("", ""), ("", "--dry-run"), ("rm d/member/snap/db", "")] {
        let report = dirs.sh(&format!(
            "rm -r d the*
             cp -a --sparse=always killed/* .
             touch the*/*
             {damage}
             boltfs etcd restore old.db d --wal-dir 'the wal' {flag}"
        ));
        assert_contains(&report, " has 7 later writes");
        let kept = dirs.sh(printed_command(&report, "boltfs etcd restore old.db"));
        assert!(!kept.contains("later write"), "{kept}");
        assert_exact(&truth, &read_keys(&Gateway::new(&dirs.start_with("d", &[&wal]))));
    }
}

// Proves K270.
#[test]
fn later_writes_are_counted_if_the_wal_does_not_continue_the_snapshot() {
    let dirs = DataDirs::new();
    let etcd = dirs.start("d");
    fill(&Gateway::new(&etcd), 0..10);
    save(&etcd, "old.db");
    etcd.stop();
    for _ in 0..2 {
        let report = dirs.exits(0, "etcd restore old.db d");
        assert!(!report.contains("later write"), "{report}");
    }
    let etcd = dirs.start_with("d", RARE_COMMITS);
    fill(&Gateway::new(&etcd), 10..15);
    etcd.kill();
    let report = dirs.exits(0, "etcd restore old.db d --dry-run");
    assert_contains(&report, "d has at least 5 later writes");
    assert!(!report.contains("--wal "), "{report}");
    dirs.sh(printed_command(&report, "boltfs check"));
}

// Proves K319.
#[test]
fn no_later_writes_are_counted_over_the_snapshot_of_another_cluster() {
    let dirs = DataDirs::new();
    let other = dirs.start("other");
    fill(&Gateway::new(&other), 500..510);
    save(&other, "other.db");
    other.stop();
    let etcd = dirs.start("d");
    fill(&Gateway::new(&etcd), 0..30);
    let truth = read_keys(&Gateway::new(&etcd));
    etcd.stop();

    let reports =
        ["--dry-run", ""].map(|flag| dirs.sh(&format!("boltfs etcd restore other.db d {flag}")));
    for report in &reports {
        assert!(!report.contains("later write") && !report.contains("repair"), "{report}");
        assert_contains(report, "another cluster: this restore replaces all keys of d");
    }
    dirs.sh(printed_after(&reports[1], "stop etcd and run"));
    assert_exact(&truth, &read_keys(&Gateway::new(&dirs.start("d"))));
}
