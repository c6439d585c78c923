//! `boltfs etcd restore` over a directory that has later writes than the snapshot.

use super::printed;
use crate::repair::{Site, assert_contains, assert_exact, fill, read, save};
use crate::support::gateway::Gateway;
use crate::wal::replay::RARELY;

// Proves K56.
#[test]
fn later_writes_are_counted_and_the_printed_command_keeps_them() {
    let site = Site::new();
    let wal = format!("--wal-dir={}", site.case.join("the wal").display());
    let etcd = site.start("d", &[&wal]);
    fill(&Gateway::new(&etcd), 0..10);
    save(&etcd, "old.db");
    fill(&Gateway::new(&etcd), 10..14);
    etcd.stop();
    let etcd = site.start("d", &[RARELY, &[&wal]].concat());
    fill(&Gateway::new(&etcd), 14..17);
    let (truth, _) = read(&Gateway::new(&etcd));
    etcd.kill();
    site.sh("mkdir killed; cp -a --sparse=always d 'the wal' killed");

    for (damage, flag) in [("", ""), ("", "--dry-run"), ("rm d/member/snap/db", "")] {
        let report = site.sh(&format!(
            "rm -r d the*; cp -a --sparse=always killed/* .; touch the*/*; {damage}
             boltfs etcd restore old.db d --wal-dir 'the wal' {flag}"
        ));
        assert_contains(&report, "d has 7 later writes");
        let kept = site.sh(printed(&report, "boltfs etcd restore old.db"));
        assert!(!kept.contains("later write"), "{kept}");
        assert_exact(&truth, &read(&Gateway::new(&site.start("d", &[&wal]))).0);
    }
}

// Proves K56.
#[test]
fn later_writes_are_counted_if_the_wal_does_not_continue_the_snapshot() {
    let site = Site::new();
    let etcd = site.start("d", &[]);
    fill(&Gateway::new(&etcd), 0..10);
    save(&etcd, "old.db");
    etcd.stop();
    for _ in 0..2 {
        let report = site.exits(0, "etcd restore old.db d");
        assert!(!report.contains("later write"), "{report}");
    }
    let etcd = site.start("d", RARELY);
    fill(&Gateway::new(&etcd), 10..15);
    etcd.kill();
    let report = site.exits(0, "etcd restore old.db d --dry-run");
    assert_contains(&report, "d has at least 5 later writes");
    assert!(!report.contains("--log"), "{report}");
    site.sh(printed(&report, "boltfs check"));
}
