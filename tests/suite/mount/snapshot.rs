//! `-r --snapshot`: mounting a copy of a database that another program has open.

use std::fs;

use crate::common::Oracle;
use crate::common::case::Case;
use crate::common::oracle;
use crate::common::process::{WAIT_LIMIT, wait_until};

// Proves R7.
#[test]
fn a_database_in_use_can_be_mounted_as_a_snapshot() {
    let case = Case::new();
    case.sh_ok("mkdir tmp other");
    // Start a bbolt process that commits continuously.
    let writer = case.start(&format!("'{}' churn live 16 >ready", oracle::program().display()));
    wait_until("bbolt commits", WAIT_LIMIT, || {
        fs::read(case.join("ready")).is_ok_and(|text| !text.is_empty())
    });
    case.sh_ok("TMPDIR=$PWD/tmp boltfs --wait 120 -r --snapshot live mnt");
    let marks = "cat mnt/b/*-mark | sha256sum";
    let before = case.sh_ok(marks).text();
    case.sh_ok("not touch mnt/b/new");
    case.sh_ok("ls mnt/b | wc -l | grep -qx 24");
    assert_eq!(before, case.sh_ok(marks).text());
    let status = case.boltfs(&["status", "mnt"]).expect_success();
    assert!(status.text().contains("live"), "{status}");
    // The writer has the lock, not the mount.
    let refused = case.boltfs(&["live", "other"]);
    assert!(refused.stderr.contains("is in use by oracle"), "{refused}");
    assert!(refused.stderr.contains(": boltfs -r --snapshot live other\n"), "{refused}");
    case.boltfs(&["umount", "mnt"]).expect_success();
    case.sh_ok("rmdir tmp");
    drop(writer);
    Oracle::shared().assert_sound(&case.join("live"));
}

// Proves R7.
#[test]
fn a_snapshot_mount_does_not_lock_the_database() {
    let case = Case::new();
    case.boltfs(&["-r", "--snapshot", "db", "mnt"]).expect_success();
    assert!(!case.is_locked());
    case.sh_ok("grep -qx value mnt/b/k");
    case.boltfs(&["umount", "mnt"]).expect_success();
}

// Proves R7.
#[test]
fn a_snapshot_of_a_mounted_database_has_its_committed_state() {
    let case = Case::new();
    case.sh_ok("mkdir copy other");
    case.boltfs(&["db", "mnt"]).expect_success();
    case.sh_ok(
        "
        printf edited > mnt/b/k
        sync mnt/b/k
        cp db.boltfs-journal journal
    ",
    );
    let mounted = case.boltfs(&["-r", "--snapshot", "db", "copy"]);
    let warning = mounted.expect_success().stderr;
    assert!(warning.contains("db is mounted for editing now; "), "{warning}");
    assert!(!warning.contains("earlier"), "{warning}");
    case.sh_ok("grep -qx value copy/b/k");
    // The error names the mount that has the lock, not the mount of the copy.
    let refused = case.boltfs(&["db", "other"]);
    assert_eq!(refused.advice("unmount it first"), "boltfs umount mnt");
    case.boltfs(&["umount", "copy"]).expect_success();
    case.sh_ok("cmp db.boltfs-journal journal");
    case.boltfs(&["umount", "mnt"]).expect_success();
    case.boltfs(&["-r", "db", "mnt"]).expect_success();
    case.sh_ok("grep -qx edited mnt/b/k");
    case.boltfs(&["umount", "mnt"]).expect_success();
}
