//! The advice names what has survived a lost database: an old `member`, or a separate WAL.

use crate::etcd::support::assert_contains;
use crate::etcd::support::data_dirs::DataDirs;
use crate::etcd::support::gateway::Gateway;
use crate::etcd::support::keys::Keys;
use crate::etcd_ops::repair::{
    assert_exact, exits_unchanged, fill, printed_after, printed_command, read_keys, save,
    wrong_values,
};

/// Creates `d` with 10 keys, of which `nightly.db` has 5. Returns all keys.
fn with_nightly_backup(flags: &[&str]) -> (DataDirs, Keys) {
    let mut truth = Keys::default();
    let dirs = DataDirs::stopped_after(flags, |etcd| {
        let gateway = Gateway::new(etcd);
        fill(&gateway, 0..5);
        save(etcd, "nightly.db");
        fill(&gateway, 5..10);
        truth = read_keys(&gateway);
    });
    (dirs, truth)
}

// Proves K457.
#[test]
#[ignore = "slow: scripts/test --all"]
fn a_repair_offers_the_member_that_a_commit_has_replaced() {
    let (dirs, _) = with_nightly_backup(&[]);
    assert_contains(&dirs.exits(0, "rm d /app/k000"), "new snapshot");
    let etcd = dirs.start("d");
    fill(&Gateway::new(&etcd), 10..13);
    save(&etcd, "later.db");
    let truth = read_keys(&Gateway::new(&etcd));
    etcd.stop();
    dirs.sh("rm d/member/snap/db; mv d lost");
    for (options, result) in
        [("", "d"), ("--from nightly.db --force -n", "d"), ("--from nightly.db --force", "NEWDIR")]
    {
        dirs.copy("lost", "d");
        let report = dirs.exits(1, &format!("repair d {options}"));
        assert_contains(&report, "lacks the edits");
        assert_contains(&report, "note: with ");
        dirs.sh("not boltfs cat d /app/k007");
        dirs.refused(printed_after(&report, "a repair gives 13 keys"));
        assert_eq!(wrong_values(&truth, &dirs.keys_served(result)), ["/app/k000"]);
    }
    assert!(!dirs.exits(0, "repair lost --from later.db").contains("lacks the edits"));
}

// Proves K458.
#[test]
#[ignore = "slow: scripts/test --all"]
fn a_surviving_wal_marks_only_an_empty_directory_as_a_data_directory() {
    let (dirs, truth) = with_nightly_backup(&["--wal-dir={}/wal"]);
    dirs.sh("rm -r d/member; mkdir d/lost+found other; touch other/file");
    for wrong in ["other", "missing"] {
        exits_unchanged(&dirs.case, "wal", 1, &format!("repair {wrong} --wal-dir wal --force"));
    }
    let report = exits_unchanged(&dirs.case, "d", 1, "check d --wal-dir wal");
    exits_unchanged(&dirs.case, "d", 0, "repair d --wal-dir wal --dry-run");
    let report = dirs.sh(printed_after(&report, "to repair it"));
    assert!(!report.contains("warning"), "{report}");
    assert_exact(&truth, &read_keys(&Gateway::new(&dirs.start("d"))));
    dirs.sh("boltfs repair d/member.old-* --from nightly.db --output again");
}

// Proves K458.
#[test]
#[ignore = "slow: scripts/test --all"]
fn a_restore_after_a_lost_data_disk_is_refused_with_the_steps_that_keep_the_later_writes() {
    let (dirs, truth) = with_nightly_backup(&["--wal-dir={}/wal"]);
    let restore = "etcd restore nightly.db d --wal-dir wal";
    dirs.sh("rm -r d/member");
    let refusal = exits_unchanged(&dirs.case, "wal", 1, restore);
    assert_eq!(dirs.sh("ls -A d"), "");

    dirs.sh(printed_after(&refusal, "and restore again"));
    dirs.exits(0, &format!("{restore} {}", printed_command(&refusal, "--wal ")));
    assert_exact(&truth, &read_keys(&Gateway::new(&dirs.start("d"))));
}

// Proves K457.
#[test]
#[ignore = "slow: scripts/test --all"]
fn a_repair_after_a_lost_data_disk_offers_the_wal_that_a_commit_has_replaced() {
    let (dirs, _) = with_nightly_backup(&["--wal-dir={}/wal"]);
    dirs.exits(0, "rm d /app/k000 --wal-dir wal");
    let etcd = dirs.start("d");
    fill(&Gateway::new(&etcd), 10..13);
    let truth = read_keys(&Gateway::new(&etcd));
    etcd.stop();
    dirs.sh("rm -r d/*");
    let check = dirs.exits(1, "check d --wal-dir wal");
    let report = dirs.exits(1, "repair d --wal-dir wal");
    for text in [&check, &report] {
        let first_hint = text.lines().find(|line| line.starts_with("hint: ")).expect(text);
        assert_contains(first_hint, "a repair gives 13 keys");
    }
    dirs.refused(printed_after(&report, "a repair gives 13 keys"));
    assert_eq!(wrong_values(&truth, &read_keys(&Gateway::new(&dirs.start("d")))), ["/app/k000"]);
}
