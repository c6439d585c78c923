//! `boltfs undo DIR member.old-DATE` goes back without losing a write or serving a revision twice.

use std::fs;

use super::concurrent_restart::{start_blocked_etcd, wait_for_lock_on};
use super::generations::ids;
use super::{ALL_KEYS, advised_command, key_names, killed_etcd, put_keys};
use crate::common::environment::hours_later;
use crate::etcd::support::assert_contains;
use crate::etcd::support::data_dirs::{DataDirs, wait_until_serving};
use crate::etcd::support::keys::served_revision;

/// The keys of `before.db`.
const RESTORED_KEYS: [&str; 2] = ["/old/1", "/old/2"];

/// The place of etcd's WAL.
#[derive(Debug, Clone, Copy, PartialEq)]
enum WalPlace {
    InMember,
    BehindLink,
    InWalDir,
}

impl WalPlace {
    /// Creates the directories of [`killed_etcd`] with the WAL in this place.
    fn killed_etcd(self) -> DataDirs {
        let dirs =
            killed_etcd(if self == WalPlace::InWalDir { &["--wal-dir={}/wal"] } else { &[] });
        if self == WalPlace::BehindLink {
            dirs.sh("mv d/member/wal wal; ln -s $PWD/wal d/member/wal");
        }
        dirs
    }

    fn option(self) -> &'static str {
        if self == WalPlace::InWalDir { "--wal-dir wal" } else { "" }
    }

    /// Returns the checksums of the database and the WAL that etcd would read.
    fn checksums(self, dirs: &DataDirs) -> String {
        let wal = if self == WalPlace::InWalDir { "wal" } else { "d/member/wal" };
        dirs.sh(&format!("cksum <d/member/snap/db; head -qc 1M {wal}/*.wal | cksum"))
    }

    /// Restores `before.db` in `d`, and returns the printed way back.
    fn restore(self, dirs: &DataDirs) -> String {
        let report = dirs.sh(&format!("boltfs etcd restore before.db d {}", self.option()));
        advised_command(&report, "to go back, stop etcd and run: ").to_owned()
    }
}

// Proves K1732.
#[test]
fn before_etcd_has_run_the_kept_files_are_put_back_unchanged() {
    for place in [WalPlace::InMember, WalPlace::BehindLink, WalPlace::InWalDir] {
        let dirs = place.killed_etcd();
        let before = place.checksums(&dirs);
        let way_back = place.restore(&dirs);
        let restored = place.checksums(&dirs);
        dirs.sh(&format!("{way_back} --dry-run"));
        assert_eq!(place.checksums(&dirs), restored, "{place:?}");

        let refusal = dirs.refused(&format!("boltfs undo d {}", place.option()));
        dirs.sh(advised_command(&refusal, "commit of boltfs: "));
        assert_eq!(place.checksums(&dirs), before, "{place:?}");
        // The replaced member is complete, and a repeated command does not bring it back.
        let undone = dirs.sh("boltfs etcd get d/member.old-*.undone -o keys");
        assert!(undone.lines().eq(RESTORED_KEYS), "{undone}");
        assert_contains(&dirs.refused(&way_back), "has been put back");
        assert_eq!(key_names(&dirs.start("d")), ALL_KEYS);
    }
}

#[test]
fn the_hint_of_an_undo_without_the_wal_directory_asks_for_it() {
    let place = WalPlace::InWalDir;
    let dirs = place.killed_etcd();
    let before = place.checksums(&dirs);
    let way_back = place.restore(&dirs);
    let refusal = dirs.refused("boltfs undo d d/member.old-*");
    assert!(refusal.contains("--wal-dir") && !refusal.contains("etcd restore"), "{refusal}");

    let refusal = dirs.refused("boltfs undo d");
    let advice = advised_command(&refusal, "commit of boltfs: ");
    assert_contains(advice, "--wal-dir WAL");
    dirs.sh(&advice.replace("--wal-dir WAL", place.option()));
    assert_eq!(place.checksums(&dirs), before, "{advice} should act as {way_back}");
}

// Proves K1732.
#[test]
#[ignore = "slow: scripts/test --all"]
fn after_etcd_has_run_the_revision_falls_only_with_force() {
    let dirs = killed_etcd(&[]);
    let old_ids = ids(&dirs.start("d"));
    let way_back = WalPlace::InMember.restore(&dirs);
    let etcd = dirs.start("d");
    for option in ["", "--force"] {
        assert_contains(&dirs.refused(&format!("{way_back} {option}")), "etcd");
    }
    put_keys(&etcd, "/later", 2);
    let seen = served_revision(&etcd);
    etcd.stop();
    dirs.copy("d", "served");

    // Only in the first case does the WAL of `member` show that etcd has run.
    for mishap in [
        "true",
        "boltfs etcd restore before.db d",
        "rm -r d/member",
        "boltfs rm d .etcd/old/1 2>/dev/null; rm -r $(ls -d d/member.old-* | tail -n 1)",
    ] {
        dirs.copy("served", "d");
        let report = dirs.sh(&format!("{mishap} 2>/dev/null; {} {way_back}", hours_later(1)));
        assert!(mishap != "true" || report.contains("2 later writes"), "{report}");
        let etcd = dirs.start("d");
        assert_eq!(key_names(&etcd), ALL_KEYS, "{mishap}");
        assert!(served_revision(&etcd) > seen, "{mishap}");
    }

    dirs.copy("served", "d");
    assert_contains(&dirs.sh(&format!("{way_back} --force")), "the revision goes back");
    let etcd = dirs.start("d");
    assert_eq!((ids(&etcd), key_names(&etcd).len()), (old_ids, ALL_KEYS.len()));
}

// Proves K1732.
#[test]
fn an_undo_in_a_copy_leaves_the_wal_of_the_original_alone() {
    for place in [WalPlace::BehindLink, WalPlace::InWalDir] {
        let dirs = place.killed_etcd();
        place.restore(&dirs);
        dirs.sh("cp -a --sparse=always d copy");
        let before = place.checksums(&dirs);
        for option in ["", "--force"] {
            dirs.refused(&format!("boltfs undo copy copy/member.old-* {option}"));
        }
        assert_eq!(place.checksums(&dirs), before, "{place:?}");
    }
}

#[test]
fn an_operand_that_is_no_kept_member_of_the_directory_changes_nothing() {
    let dirs = killed_etcd(&[]);
    let way_back = WalPlace::InMember.restore(&dirs);
    dirs.sh("cp -a --sparse=always d copy; mkdir d/wal.old-1");
    let files = || dirs.sh("find d copy -printf '%p %i\\n' | sort");
    let before = files();
    for operands in ["d member.old-1", "d wal.old-1", "d copy/member.old-*", "alone.db db.old-1"] {
        assert_contains(&dirs.refused(&format!("boltfs undo {operands}")), "hint: ");
    }
    for option in ["--output out", "--backup out", "--partial", "--wal-dir mnt"] {
        dirs.refused(&format!("{way_back} {option}"));
    }
    assert_eq!(files(), before);
}

// Proves K32.
#[test]
#[ignore = "slow: scripts/test --all"]
fn an_etcd_that_waits_for_an_undo_exits_and_then_gets_the_kept_state() {
    let dirs = WalPlace::InWalDir.killed_etcd();
    let way_back = WalPlace::InWalDir.restore(&dirs);
    // The undo has the lock of `member`, and waits for that of the kept one.
    let kept = fs::File::open(dirs.backups()[0].join("snap/db")).unwrap();
    kept.lock().unwrap();
    let undo = dirs.case.start(&format!("{way_back} --wait 600"));
    wait_for_lock_on(&dirs.case.join("d/member/snap/db"));
    let first = start_blocked_etcd(&dirs);
    kept.unlock().unwrap();
    assert_contains(&first.wait_for_exit(), "invalid database");
    let (status, stderr) = undo.end();
    assert_eq!(status, 0, "{stderr}");
    assert_eq!(key_names(&dirs.start("d")), ALL_KEYS);
    assert!(dirs.sh("boltfs etcd get d/member.old-*.undone -o keys").lines().eq(RESTORED_KEYS));
}

/// Starts etcd after an interrupted undo, if need be after the step that `check` prints. Returns true
/// if that step was needed.
fn assert_old_or_new_state(dirs: &DataDirs, place: WalPlace, what: &str) -> bool {
    let mut etcd = dirs.launch("d");
    let is_guarded = !wait_until_serving(&mut etcd);
    if is_guarded {
        let report = dirs.sh(&format!("boltfs check d {} || true", place.option()));
        assert_contains(&report, "was interrupted");
        let (_, remedy) = advised_command(&report, "hint: ").split_once(": ").expect(&report);
        dirs.sh(remedy);
        etcd = dirs.start("d");
    }
    let keys = key_names(&etcd);
    assert!(keys == ALL_KEYS || keys == RESTORED_KEYS, "{what}: {keys:?}");
    is_guarded
}

/// Kills an undo before each system call that changes a directory. Returns the number of kills, and of
/// those that needed the step of `check`.
fn kill_at_each_step(place: WalPlace) -> (usize, usize) {
    let dirs = place.killed_etcd();
    let way_back = place.restore(&dirs);
    dirs.sh("mkdir saved; for name in d wal*; do test ! -e $name || mv $name saved; done");
    let (mut kills, mut guarded) = (0, 0);
    for call in ["renameat2", "?rename,?renameat", "?unlink,unlinkat", "?symlink,symlinkat"] {
        for number in 1.. {
            // A `member` that is younger than its WAL would pass for a copy.
            let status = dirs.sh(&format!(
                "rm -rf d wal*; cp -a --sparse=always saved/* .; find . -path './wal/*.wal' -exec touch {{}} +
                 status=0
                 (strace -f -o /dev/null -e inject={call}:signal=KILL:when={number} {way_back}
                  exit) >/dev/null 2>&1 || status=$?
                 echo $status"
            ));
            if status == "0\n" {
                break;
            }
            let what = format!("{place:?}, {call} {number}");
            assert_eq!(status, "137\n", "{what}");
            kills += 1;
            guarded += usize::from(assert_old_or_new_state(&dirs, place, &what));
        }
    }
    (kills, guarded)
}

// Proves K1733.
#[test]
#[ignore = "slow: scripts/test --all"]
fn a_killed_undo_leaves_the_old_or_the_new_state() {
    let (kills, guarded) = kill_at_each_step(WalPlace::InMember);
    assert!(kills >= 2 && guarded == 0, "{guarded} of {kills}");
    for place in [WalPlace::BehindLink, WalPlace::InWalDir] {
        let (kills, guarded) = kill_at_each_step(place);
        assert!(guarded >= 2 && kills > guarded, "{place:?}: {guarded} of {kills}");
    }
}
