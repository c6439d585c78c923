//! Files that are deleted under a running etcd.

use super::printed;
use crate::common::Etcd;
use crate::repair::{Site, assert_contains, assert_exact, boltfs, fill, read, save};
use crate::support::gateway::Gateway;

/// A path that needs quoting.
const DATA: &str = "etcd's data";
const QUOTED: &str = "\"etcd's data\"";

/// Starts a cluster whose first keys are only in its database.
fn running(site: &Site, flags: &[&str]) -> Etcd {
    let first = site.start("first", &[]);
    fill(&Gateway::new(&first), 0..20);
    save(&first, "old.db");
    drop(first);
    site.restore("old.db", DATA);
    let etcd = site.start(DATA, flags);
    fill(&Gateway::new(&etcd), 20..30);
    etcd
}

/// Runs lines of bash that must fail. Returns all that they print.
#[track_caller]
fn refused(site: &Site, line: &str) -> String {
    site.sh(&format!("not {line}"))
}

// Proves K52.
#[test]
fn the_printed_command_saves_every_write() {
    for deletion in [
        "rm member/snap/db",
        "rm member/wal/*.wal",
        "rm member/snap/db; cp ../old.db member/snap/db",
        "rm -r member",
        "rm -r \"$PWD\"",
    ] {
        println!("{deletion}");
        let site = Site::new();
        let etcd = running(&site, &[]);
        site.sh(&format!("cd {QUOTED}; {deletion}"));
        let report = refused(&site, &format!("boltfs check {QUOTED}"));
        // etcd goes on while the operator reads.
        fill(&Gateway::new(&etcd), 30..40);
        let (truth, _) = read(&Gateway::new(&etcd));
        site.sh(printed(&report, "kill -STOP"));
        etcd.wait_for_exit();

        // etcd keeps no .snap file open, so those that were deleted are lost.
        let report = site.sh(&format!("boltfs check {QUOTED} || true"));
        if report.contains("boltfs repair") {
            site.sh(printed(&report, "boltfs repair"));
        }
        assert_exact(&truth, &read(&Gateway::new(&site.start(DATA, &[]))).0);
    }
}

// Proves K52.
#[test]
fn a_separate_wal_is_saved_to_its_own_directory() {
    let site = Site::new();
    let flag = format!("--wal-dir={}", site.case.join("wal").display());
    let etcd = site.start("d", &[&flag]);
    fill(&Gateway::new(&etcd), 0..10);
    let (truth, _) = read(&Gateway::new(&etcd));
    site.sh("rm -r wal");
    site.sh(printed(&site.exits(2, "check d"), "kill -STOP"));
    etcd.wait_for_exit();
    site.exits(0, "check d --wal-dir wal");
    assert_exact(&truth, &read(&Gateway::new(&site.start("d", &[&flag]))).0);
}

// Proves K52.
#[test]
fn no_command_advises_to_stop_etcd_or_replaces_its_directory() {
    const COMMANDS: [&str; 17] = [
        "-r d mnt",
        "d mnt",
        "check d",
        "check d/member/snap/db",
        "repair d --force",
        "repair d --ignore-wal",
        "salvage d out",
        "ls d",
        "rm d .etcd/app/k000",
        "export d out",
        "compact --in-place d",
        "wipe d",
        "stats d",
        "etcd get d",
        "etcd compact d",
        "etcd restore d d --force",
        "etcd restore old.db d --force",
    ];
    for deleted in ["snap/db", "wal", "*"] {
        let site = Site::new();
        let etcd = site.start("d", &[]);
        fill(&Gateway::new(&etcd), 0..5);
        save(&etcd, "old.db");
        assert_contains(&site.exits(2, "check d"), "Stop etcd first");
        let before = site.sh(&format!("rm -r d/member/{deleted}; find d"));
        for command in COMMANDS {
            let output = boltfs(&site.case, command);
            let is_right = !output.is_success() && output.stderr.contains("kill -STOP");
            assert!(is_right, "{deleted}: {command}: {output}");
        }
        assert_eq!(site.sh("find d"), before);
        // Another directory is not concerned.
        site.exits(0, "etcd restore old.db other");
    }
}
