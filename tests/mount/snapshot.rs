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
    case.sh("mkdir tmp other").expect_success();
    // Start a bbolt process that commits continuously.
    let writer = case.start(&format!("{} churn live 16", oracle::program().display()));
    wait_until("bbolt writes", WAIT_LIMIT, || {
        fs::metadata(case.join("live")).is_ok_and(|file| file.len() > 1 << 16)
    });
    case.sh("TMPDIR=$PWD/tmp boltfs --wait 120 -r --snapshot live mnt")
        .expect_success();
    let marks = "cat mnt/b/*-mark | sha256sum";
    let before = case.sh(marks).expect_success().text();
    case.sh("not touch mnt/b/new").expect_success();
    case.sh("ls mnt/b | wc -l | grep -qx 24").expect_success();
    assert_eq!(before, case.sh(marks).expect_success().text());
    let status = case.boltfs(&["status", "mnt"]).expect_success();
    assert!(status.text().contains("live"), "{status}");
    // The writer has the lock, not the mount.
    let refused = case.boltfs(&["live", "other"]);
    assert!(refused.stderr.contains("is in use by oracle"), "{refused}");
    assert!(
        refused.stderr.contains("boltfs -r --snapshot /"),
        "{refused}"
    );
    case.boltfs(&["umount", "mnt"]).expect_success();
    case.sh("rmdir tmp").expect_success();
    drop(writer);
    Oracle::shared().assert_sound(&case.join("live"));
}

// Proves R7.
#[test]
fn a_snapshot_mount_does_not_lock_the_database() {
    let case = Case::new();
    case.boltfs(&["-r", "--snapshot", "db", "mnt"])
        .expect_success();
    assert!(!case.is_locked());
    case.sh("grep -qx value mnt/b/k").expect_success();
    case.boltfs(&["umount", "mnt"]).expect_success();
    let editable = case.boltfs(&["--snapshot", "db", "mnt"]);
    assert_eq!(editable.code(), Some(2), "{editable}");
}

// Proves R30.
#[test]
fn a_snapshot_of_a_mounted_database_has_its_committed_state() {
    let case = Case::new();
    case.sh("mkdir copy other").expect_success();
    case.boltfs(&["db", "mnt"]).expect_success();
    case.sh("
        printf edited > mnt/b/k
        sync mnt/b/k
        cp db.boltfs-journal journal
    ")
        .expect_success();
    let mounted = case.boltfs(&["-r", "--snapshot", "db", "copy"]);
    let warning = mounted.expect_success().stderr;
    assert!(
        warning.contains("db is mounted for editing now. "),
        "{warning}"
    );
    assert!(!warning.contains("earlier"), "{warning}");
    case.sh("grep -qx value copy/b/k").expect_success();
    // The error names the mount that has the lock, not the mount of the copy.
    let refused = case.boltfs(&["db", "other"]);
    let advice = format!(
        "unmount it first: boltfs umount {}\n",
        case.join("mnt").display()
    );
    assert!(refused.stderr.ends_with(&advice), "{refused}");
    case.boltfs(&["umount", "copy"]).expect_success();
    case.sh("cmp db.boltfs-journal journal").expect_success();
    case.boltfs(&["umount", "mnt"]).expect_success();
    case.boltfs(&["-r", "db", "mnt"]).expect_success();
    case.sh("grep -qx edited mnt/b/k").expect_success();
    case.boltfs(&["umount", "mnt"]).expect_success();
}
