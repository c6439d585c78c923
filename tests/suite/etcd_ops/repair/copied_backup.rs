//! A database from before a commit is copied back beside the WAL that this commit has started.

use super::damage::MemberFiles;
use super::{
    assert_exact, assert_healthy, fill, printed_after, read_keys, save, set_alarm, wrong_values,
};
use crate::common::process::free_url;
use crate::datadir::generations::ids;
use crate::etcd::support::assert_contains;
use crate::etcd::support::data_dirs::DataDirs;
use crate::etcd::support::gateway::Gateway;
use crate::etcd::support::keys::Keys;

/// Creates `backup` with 2 keys. `d` then gets 2 more, the edit `/edited`, and `puts` further keys,
/// which `later.db` has too. Returns the last keys.
fn edited_after_backup(has_alarm: bool, puts: usize) -> (DataDirs, Keys) {
    let dirs = DataDirs::stopped_after(&[], |etcd| {
        let gateway = Gateway::new(etcd);
        fill(&gateway, 0..2);
        if has_alarm {
            set_alarm(&gateway, "ACTIVATE", "NOSPACE");
        }
        save(etcd, "backup");
        etcd.ask(&["alarm", "disarm"]);
        fill(&gateway, 2..4);
    });
    dirs.sh("echo v | boltfs put d /edited");
    let etcd = dirs.start("d");
    fill(&Gateway::new(&etcd), 4..4 + puts);
    save(&etcd, "later.db");
    let truth = read_keys(&Gateway::new(&etcd));
    etcd.stop();
    (dirs, truth)
}

#[test]
#[ignore = "slow: scripts/test --all"]
fn a_repair_keeps_the_puts_of_the_wal_and_offers_the_replaced_member() {
    // With 12 puts, the WAL reaches the raft index of the backup.
    for (has_alarm, puts) in [(true, 12), (true, 1), (false, 12), (false, 0)] {
        println!("alarm: {has_alarm}, puts: {puts}");
        let (dirs, truth) = edited_after_backup(has_alarm, puts);
        dirs.sh("cp backup d/member/snap/db");
        assert_contains(&dirs.rejected("d"), "other member IDs");
        let report = dirs.exits(1, "repair d");
        let lost = wrong_values(&truth, &dirs.keys_served("d"));
        assert_eq!(lost, ["/app/k002", "/app/k003", "/edited"], "{report}");
        dirs.refused(printed_after(&report, &format!("a repair gives {} keys", 4 + puts)));
        assert_eq!(wrong_values(&truth, &dirs.keys_served("NEWDIR")), ["/edited"]);
    }
}

#[test]
#[ignore = "slow: scripts/test --all"]
fn the_alarm_of_the_backup_never_excuses_the_puts_of_the_wal() {
    let (dirs, truth) = edited_after_backup(true, 12);
    dirs.exits(1, "etcd restore backup restored --wal d --force");
    dirs.sh("cp backup d/member/snap/db");
    dirs.exits(1, "etcd compact d");
    dirs.exits(0, "repair d --from later.db --output exact");
    assert_exact(&truth, &dirs.keys_served("exact"));

    dirs.copy("d", "damaged");
    MemberFiles(dirs.case.join("damaged")).zero_meta_pages();
    dirs.exits(1, "repair damaged");

    // etcd adds its own member to the database.
    save(&dirs.start("d"), "flushed.db");
    dirs.exits(1, "check d");
    dirs.exits(1, "repair d");
    assert_eq!(wrong_values(&truth, &dirs.keys_served("d")), ["/app/k002", "/app/k003", "/edited"]);
}

#[test]
#[ignore = "slow: scripts/test --all"]
fn an_alarm_that_outlasts_a_commit_is_no_damage() {
    let dirs = DataDirs::stopped_after(&[], |etcd| {
        fill(&Gateway::new(etcd), 0..2);
        set_alarm(&Gateway::new(etcd), "ACTIVATE", "NOSPACE");
    });
    dirs.sh("boltfs rm d /app/k000");
    let etcd = dirs.start("d");
    assert!(!etcd.ctl(&["put", "/refused", "v"]).is_success());
    etcd.stop();
    assert_healthy(&dirs.case, "d");

    let etcd = dirs.start("d");
    etcd.ask(&["alarm", "disarm"]);
    etcd.add_member("learner", &free_url(), &["--learner"]);
    let id = ids(&etcd).member;
    etcd.stop();
    dirs.exits(0, "check d");
    // The database now lists only a member that the WAL has added.
    dirs.sh(&format!(
        "mv d/member/snap/db .; boltfs rm --force db members/{id:x}; mv db d/member/snap"
    ));
    dirs.exits(0, "check d");
}
