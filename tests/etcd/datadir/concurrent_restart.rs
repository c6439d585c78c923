//! systemd and kubelet restart etcd while boltfs works on its directory.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::time::Duration;

use super::{ALL, Dead, assert_says, keys};
use crate::common::Etcd;
use crate::common::process::wait_until;

/// Starts etcd, and waits until it has opened the database, whose lock it cannot get.
fn waiting(dead: &Dead) -> Etcd {
    let (etcd, database) = (dead.launch("d", &[]), dead.case.join("d/member/snap/db"));
    wait_until("etcd opens its database", Duration::from_secs(60), || {
        let open = fs::read_dir(format!("/proc/{}/fd", etcd.pid())).expect("etcd runs");
        let mut open = open
            .flatten()
            .filter_map(|fd| fs::read_link(fd.path()).ok());
        open.any(|path| path == database)
    });
    etcd
}

fn assert_backup_is_whole(dead: &Dead) {
    dead.sh("mkdir back; mv d/member.old-* back/member");
    assert_eq!(keys(&dead.start("back")), ALL);
}

// Proves K32.
#[test]
fn an_etcd_that_waits_for_a_mount_exits_and_then_gets_the_commit() {
    let dead = Dead::killed(&[]);
    dead.sh("boltfs d mnt; rm mnt/.etcd/old/1");
    let first = waiting(&dead);
    dead.sh("boltfs commit mnt; rm mnt/.etcd/old/2");
    // The lock on the old file lasts as long as the mount.
    dead.sh("boltfs umount mnt");
    assert_says(&first.wait_for_exit(), "invalid database");
    let etcd = dead.start("d");
    assert_eq!(keys(&etcd), ALL[..3]);
    etcd.ask(&["put", "/after", "1"]);
    etcd.stop();
    assert_eq!(keys(&dead.start("d")).len(), 4);
    assert_backup_is_whole(&dead);
}

// Proves K32.
#[test]
fn an_etcd_that_waits_for_a_restore_exits_and_then_gets_the_snapshot() {
    let dead = Dead::killed(&[]);
    // The restore has the lock of `d`, and waits for that of its source.
    let source = fs::File::open(dead.case.join("before.db")).unwrap();
    source.lock().unwrap();
    let restore = dead
        .case
        .start("boltfs etcd restore before.db d --wait 600");
    let database = dead.case.join("d/member/snap/db");
    let inode = format!(":{} ", fs::metadata(database).unwrap().ino());
    wait_until("the restore has the lock", Duration::from_secs(60), || {
        fs::read_to_string("/proc/locks").unwrap().contains(&inode)
    });
    let first = waiting(&dead);
    source.unlock().unwrap();
    assert_says(&first.wait_for_exit(), "invalid database");
    assert_eq!(restore.end().0, 0);
    assert_eq!(keys(&dead.start("d")), ALL[3..]);
    assert_backup_is_whole(&dead);
}

// Proves K32.
#[test]
fn a_commit_that_cannot_turn_etcd_away_is_refused_and_names_it() {
    let dead = Dead::killed(&[]);
    dead.sh("ln d/member/snap/db linked; boltfs d mnt; rm mnt/.etcd/old/1");
    let etcd = waiting(&dead);
    let said = dead.refused("boltfs commit mnt");
    assert_says(&said, &format!("etcd (pid {})", etcd.pid()));
    assert!(dead.backups().is_empty());
    etcd.kill();
    dead.sh("boltfs umount mnt");
    assert_eq!(keys(&dead.start("d")).len(), 4);
}

// Proves K32.
#[test]
fn without_a_waiting_process_the_old_database_is_not_copied() {
    let dead = Dead::killed(&[]);
    for edit in [
        "boltfs d mnt; rm mnt/.etcd/old/1; boltfs umount mnt",
        "boltfs rm d .etcd/old/2",
        "boltfs etcd restore before.db d",
        "boltfs etcd restore d d",
    ] {
        dead.sh(&format!(
            "before=$(stat -c %i d/member/snap/db); {edit}
             test $(stat -c %i d/member.old-*/snap/db) = $before; rm -r d/member.old-*"
        ));
    }
}
