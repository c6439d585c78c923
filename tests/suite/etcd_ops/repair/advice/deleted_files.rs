//! Files that are deleted under a running etcd.

use super::printed_command;
use crate::common::Etcd;
use crate::common::case::signal;
use crate::etcd::support::assert_contains;
use crate::etcd::support::data_dirs::DataDirs;
use crate::etcd::support::gateway::Gateway;
use crate::etcd_ops::repair::{assert_exact, boltfs, fill, read_keys, save};

/// A path that needs quoting.
const DATA: &str = "etcd's data";
const QUOTED: &str = "\"etcd's data\"";

/// Starts a cluster whose first keys are only in its database.
fn start_restored(dirs: &DataDirs, flags: &[&str]) -> Etcd {
    let first = dirs.start("first");
    fill(&Gateway::new(&first), 0..20);
    save(&first, "old.db");
    drop(first);
    dirs.restore("old.db", DATA);
    let etcd = dirs.start_with(DATA, flags);
    fill(&Gateway::new(&etcd), 20..30);
    etcd
}

/// Pauses etcd, which would exit at its next purge, within 30 seconds, if a directory is deleted.
fn pause(etcd: &Etcd) {
    signal("STOP", &etcd.pid().to_string());
}

// Proves K52.
#[test]
#[ignore = "slow: scripts/test --all"]
fn the_printed_command_saves_every_write() {
    for deletion in [
        "rm member/snap/db",
        "rm member/wal/*.wal",
        "rm member/snap/db; cp ../old.db member/snap/db",
        "rm -r member",
        "rm -r \"$PWD\"",
    ] {
        println!("{deletion}");
        let dirs = DataDirs::new();
        let etcd = start_restored(&dirs, &[]);
        let mut truth = read_keys(&Gateway::new(&etcd));
        let deletes_directory = deletion.starts_with("rm -r");
        if deletes_directory {
            pause(&etcd);
        }
        dirs.sh(&format!("cd {QUOTED}; {deletion}"));
        let report = dirs.sh(&format!("not 2 boltfs check {QUOTED}"));
        if !deletes_directory {
            // etcd goes on while the operator reads.
            fill(&Gateway::new(&etcd), 30..40);
            truth = read_keys(&Gateway::new(&etcd));
        }
        dirs.sh(printed_command(&report, "kill -STOP"));
        etcd.wait_for_exit();

        // etcd keeps no .snap file open, so those that were deleted are lost.
        let report = dirs.sh(&format!("boltfs check {QUOTED} || true"));
        if report.contains("boltfs repair") {
            dirs.sh(printed_command(&report, "boltfs repair"));
        }
        assert_exact(&truth, &read_keys(&Gateway::new(&dirs.start(DATA))));
    }
}

// Proves K52.
#[test]
fn a_separate_wal_is_saved_to_its_own_directory() {
    let dirs = DataDirs::new();
    let flag = format!("--wal-dir={}", dirs.case.join("wal").display());
    let etcd = dirs.start_with("d", &[&flag]);
    fill(&Gateway::new(&etcd), 0..10);
    let truth = read_keys(&Gateway::new(&etcd));
    pause(&etcd);
    dirs.sh("rm -r wal");
    let report = dirs.exits(2, "check d");
    assert_contains(&report, "30 seconds");
    dirs.sh(printed_command(&report, "kill -STOP"));
    etcd.wait_for_exit();
    dirs.exits(0, "check d --wal-dir wal");
    assert_exact(&truth, &read_keys(&Gateway::new(&dirs.start_with("d", &[&flag]))));
}

// Proves K52.
#[test]
#[ignore = "slow: scripts/test --all"]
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
        let dirs = DataDirs::new();
        let etcd = dirs.start("d");
        fill(&Gateway::new(&etcd), 0..5);
        save(&etcd, "old.db");
        assert_contains(&dirs.exits(2, "check d"), "stop etcd first");
        pause(&etcd);
        let before = dirs.sh(&format!("rm -r d/member/{deleted}; find d"));
        for command in COMMANDS {
            let output = boltfs(&dirs.case, command);
            let is_right = !output.is_success() && output.stderr.contains("kill -STOP");
            assert!(is_right, "{deleted}: {command}: {output}");
        }
        assert_eq!(dirs.sh("find d"), before);
        // A restore to another directory is unaffected.
        dirs.exits(0, "etcd restore old.db other");
    }
}
