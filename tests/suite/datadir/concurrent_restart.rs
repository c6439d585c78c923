//! systemd and kubelet restart etcd while boltfs works on its directory.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::time::Duration;

use super::{ALL_KEYS, key_names, killed_etcd};
use crate::common::Etcd;
use crate::common::process::wait_until;
use crate::etcd::support::assert_contains;
use crate::etcd::support::data_dirs::DataDirs;

/// Starts etcd, and waits until it has opened the database, whose lock it cannot get.
pub(super) fn start_blocked_etcd(dirs: &DataDirs) -> Etcd {
    let etcd = dirs.launch("d");
    let database = dirs.case.join("d/member/snap/db");
    wait_until("etcd opens its database", Duration::from_secs(60), || {
        fs::read_dir(format!("/proc/{}/fd", etcd.pid()))
            .expect("etcd runs")
            .flatten()
            .filter_map(|fd| fs::read_link(fd.path()).ok())
            .any(|path| path == database)
    });
    etcd
}

/// Waits until a process has locked `database`.
pub(super) fn wait_for_lock_on(database: &Path) {
    let inode = format!(":{} ", fs::metadata(database).unwrap().ino());
    wait_until("boltfs has the lock", Duration::from_secs(60), || {
        fs::read_to_string("/proc/locks").unwrap().contains(&inode)
    });
}

fn assert_backup_is_whole(dirs: &DataDirs) {
    dirs.sh("mkdir back; mv d/member.old-* back/member");
    assert_eq!(key_names(&dirs.start("back")), ALL_KEYS);
}

// Proves K32.
#[test]
#[ignore = "slow: scripts/test --all"]
fn an_etcd_that_waits_for_a_mount_exits_and_then_gets_the_commit() {
    let dirs = killed_etcd(&[]);
    dirs.sh("boltfs d mnt; rm mnt/.etcd/old/1");
    let first = start_blocked_etcd(&dirs);
    dirs.sh("boltfs commit mnt; rm mnt/.etcd/old/2");
    // The lock on the old file lasts as long as the mount.
    dirs.sh("boltfs umount mnt");
    assert_contains(&first.wait_for_exit(), "invalid database");
    let etcd = dirs.start("d");
    assert_eq!(key_names(&etcd), ALL_KEYS[..3]);
    etcd.ask(&["put", "/after", "1"]);
    etcd.stop();
    assert_eq!(key_names(&dirs.start("d")).len(), 4);
    assert_backup_is_whole(&dirs);
}

// Proves K32.
#[test]
#[ignore = "slow: scripts/test --all"]
fn an_etcd_that_waits_for_a_restore_exits_and_then_gets_the_snapshot() {
    let dirs = killed_etcd(&[]);
    // The restore has the lock of `d`, and waits for that of its source.
    let source = fs::File::open(dirs.case.join("before.db")).unwrap();
    source.lock().unwrap();
    let restore = dirs.case.start("boltfs etcd restore before.db d --wait 600");
    wait_for_lock_on(&dirs.case.join("d/member/snap/db"));
    let first = start_blocked_etcd(&dirs);
    source.unlock().unwrap();
    assert_contains(&first.wait_for_exit(), "invalid database");
    let (status, stderr) = restore.end();
    assert_eq!(status, 0, "{stderr}");
    assert_eq!(key_names(&dirs.start("d")), ALL_KEYS[3..]);
    assert_backup_is_whole(&dirs);
}

// Proves K32.
#[test]
fn a_commit_that_cannot_invalidate_a_waiting_etcd_is_refused_with_its_pid() {
    let dirs = killed_etcd(&[]);
    dirs.sh("ln d/member/snap/db linked
         boltfs d mnt
         rm mnt/.etcd/old/1");
    let etcd = start_blocked_etcd(&dirs);
    let report = dirs.refused("boltfs commit mnt");
    assert_contains(&report, &format!("etcd (pid {})", etcd.pid()));
    assert!(dirs.backups().is_empty());
    etcd.kill();
    dirs.sh("boltfs umount mnt");
    assert_eq!(key_names(&dirs.start("d")).len(), 4);
}

// Proves K32.
#[test]
#[ignore = "slow: scripts/test --all"]
fn without_a_waiting_process_the_old_database_is_not_copied() {
    let dirs = killed_etcd(&[]);
    for edit in [
        "boltfs d mnt
         rm mnt/.etcd/old/1
         boltfs umount mnt",
        "boltfs rm d .etcd/old/2",
        "boltfs etcd restore before.db d",
        "boltfs etcd restore d d",
    ] {
        dirs.sh(&format!(
            "before=$(stat -c %i d/member/snap/db)
             {edit}
             test $(stat -c %i d/member.old-*/snap/db) = $before
             rm -r d/member.old-*"
        ));
    }
}
