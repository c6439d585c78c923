//! NOSPACE is cleared in the database of a lone member, but not in its WAL, as `etcd compact` of
//! boltfs 1.x could leave it.

use serde_json::json;

use super::damage::MemberFiles;
use super::{
    assert_exact, assert_healthy, call, fill, printed_after, put, read, read_keys, save, set_alarm,
    wrong_values,
};
use crate::common::Etcd;
use crate::common::etcd::DEFAULT_ELECTION;
use crate::common::process::free_url;
use crate::etcd::support::assert_contains;
use crate::etcd::support::data_dirs::{DataDirs, wait_until_serving};
use crate::etcd::support::gateway::{Gateway, text};
use crate::etcd::support::keys::Keys;

/// Sends puts that etcd writes to its WAL, and then refuses. Clients retry the last one.
fn send_refused_puts(etcd: &Etcd, key: &str) {
    for key in [key, "/retried"] {
        let request = json!({"key": text(key), "value": text("v")});
        assert_eq!(Gateway::new(etcd).call("kv/put", &request).unwrap(), None);
    }
}

/// Creates `nightly.db`, and `d` with the alarm. etcd has had `restarts` that did not help.
fn with_alarm(restarts: usize) -> DataDirs {
    let dirs = DataDirs::stopped_after(&[], |etcd| {
        let gateway = Gateway::new(etcd);
        fill(&gateway, 0..20);
        save(etcd, "nightly.db");
        fill(&gateway, 20..30);
        set_alarm(&gateway, "ACTIVATE", "NOSPACE");
        send_refused_puts(etcd, "/refused");
    });
    for restart in 0..restarts {
        let etcd = dirs.start("d");
        send_refused_puts(&etcd, &format!("/refused{restart}"));
        etcd.stop();
    }
    dirs
}

/// Replaces the database of `d` with a compacted copy, which has no alarm. Returns the report.
fn clear_in_database(dirs: &DataDirs) -> String {
    dirs.sh("boltfs etcd compact d --output cleared; cp cleared d/member/snap/db; rm cleared")
}

/// Lets etcd write in two runs, and saves `last.db`. Returns the last keys.
fn keep_writing(dirs: &DataDirs) -> Keys {
    let mut keys = Keys::default();
    for numbers in [30..60, 60..90] {
        let etcd = dirs.start("d");
        let gateway = Gateway::new(&etcd);
        put(&gateway, "/retried", "v");
        fill(&gateway, numbers);
        save(&etcd, "last.db");
        keys = read_keys(&gateway);
        etcd.stop();
    }
    keys
}

#[test]
#[ignore = "slow: scripts/test --all"]
fn the_database_shows_at_which_restart_the_alarm_has_ended() {
    for restarts in [0, 1] {
        let dirs = with_alarm(restarts);
        clear_in_database(&dirs);
        assert_healthy(&dirs.case, "d");
        let truth = keep_writing(&dirs);
        assert_healthy(&dirs.case, "d");

        dirs.exits(0, "etcd restore nightly.db restored --wal d");
        assert_exact(&truth, &dirs.keys_served("restored"));
        MemberFiles(dirs.case.join("d")).zero_pages_with("value085");
        dirs.exits(0, "repair d");
        assert_exact(&truth, &dirs.keys_served("d"));
    }
}

#[test]
#[ignore = "slow: scripts/test --all"]
fn a_key_from_after_the_alarm_can_be_undeleted_after_a_compaction() {
    let dirs = with_alarm(0);
    clear_in_database(&dirs);
    let truth = keep_writing(&dirs);
    let etcd = dirs.start("d");
    let gateway = Gateway::new(&etcd);
    etcd.ask(&["del", "/app/k040"]);
    let revision = put(&gateway, "/retried", "v");
    call(&gateway, "kv/compaction", json!({"revision": revision, "physical": true}));
    etcd.stop();
    dirs.exits(0, "etcd undelete d /app/k040");
    assert_eq!(wrong_values(&truth, &dirs.keys_served("d")), [""; 0]);
}

#[test]
#[ignore = "slow: scripts/test --all"]
fn without_a_database_the_later_puts_are_reported_and_can_be_kept() {
    let dirs = with_alarm(0);
    clear_in_database(&dirs);
    let truth = keep_writing(&dirs);
    dirs.sh("rm d/member/snap/db; mv d lost");
    for options in ["", "--from nightly.db"] {
        dirs.copy("lost", "d");
        let report = dirs.exits(1, &format!("repair d {options}"));
        assert_contains(&report, "62 later requests are left out");
        let command = printed_after(&report, "if the alarm was cleared, before etcd starts");
        dirs.sh(&format!("rm -rf NEWDIR; not {command}"));
        assert_eq!(wrong_values(&truth, &dirs.keys_served("NEWDIR")), [""; 0]);
    }
    dirs.exits(1, "etcd restore nightly.db restored --wal lost --keep-later");
    assert_eq!(wrong_values(&truth, &dirs.keys_served("restored")), [""; 0]);
    dirs.exits(0, "repair lost --from last.db --keep-later");
    assert_exact(&truth, &dirs.keys_served("lost"));
}

#[test]
#[ignore = "slow: scripts/test --all"]
fn a_restore_in_place_says_to_go_back_before_the_later_puts_can_be_kept() {
    let dirs = with_alarm(0);
    clear_in_database(&dirs);
    let truth = keep_writing(&dirs);
    dirs.sh("rm d/member/snap/db");
    let warning = "go back before you repeat";
    let elsewhere = dirs.exits(1, "etcd restore nightly.db restored --wal d");
    assert!(!elsewhere.contains(warning), "{elsewhere}");

    let report = dirs.exits(1, "etcd restore nightly.db d --wal d");
    assert_contains(&report, warning);
    dirs.sh(printed_after(&report, "stop etcd and run"));
    dirs.exits(1, "etcd restore nightly.db d --wal d --keep-later");
    assert_eq!(wrong_values(&truth, &dirs.keys_served("d")), [""; 0]);
}

#[test]
#[ignore = "slow: scripts/test --all"]
fn an_alarm_that_has_outlasted_a_restart_leaves_a_repair_exact() {
    let dirs = with_alarm(1);
    let truth = dirs.keys_if_started("d").unwrap();
    dirs.copy("d", "active");
    MemberFiles(dirs.case.join("active")).zero_meta_pages();
    dirs.exits(0, "repair active");
    assert_exact(&truth, &dirs.keys_if_started("active").unwrap());

    dirs.start("d").ask(&["alarm", "disarm"]);
    let truth = keep_writing(&dirs);
    dirs.sh("rm d/member/snap/db");
    dirs.exits(0, "repair d");
    assert_exact(&truth, &dirs.keys_served("d"));
}

/// Raises the alarm again, and clears it with etcdctl. Returns the keys.
fn refill_and_cure_online(dirs: &DataDirs, work: impl FnOnce(&Etcd)) -> Keys {
    let etcd = dirs.start("d");
    let gateway = Gateway::new(&etcd);
    work(&etcd);
    set_alarm(&gateway, "ACTIVATE", "NOSPACE");
    let (keys, revision) = read(&gateway);
    etcd.ask(&["compact", "--physical", &revision.to_string()]);
    etcd.ask(&["alarm", "disarm"]);
    etcd.stop();
    keys
}

#[test]
#[ignore = "slow: scripts/test --all"]
fn the_disarm_of_a_second_alarm_does_not_hide_the_end_of_the_first() {
    let dirs = with_alarm(0);
    clear_in_database(&dirs);
    let truth = refill_and_cure_online(&dirs, |etcd| fill(&Gateway::new(etcd), 30..60));
    dirs.exits(0, "etcd restore nightly.db restored --wal d");
    assert_exact(&truth, &dirs.keys_served("restored"));
    dirs.sh("rm d/member/snap/db");
    assert_contains(&dirs.exits(1, "check d"), "30 later requests are left out");
    dirs.exits(1, "repair d --keep-later");
    assert_eq!(wrong_values(&truth, &dirs.keys_served("d")), [""; 0]);

    // Without the offline compaction, the WAL has the same kinds of entries.
    let dirs = with_alarm(0);
    let truth = refill_and_cure_online(&dirs, |etcd| send_refused_puts(etcd, "/again"));
    dirs.sh("rm d/member/snap/db");
    dirs.exits(0, "repair d --keep-later");
    assert_exact(&truth, &dirs.keys_served("d"));
}

/// Starts etcd on `d`, and checks that a new member gets all of its keys.
fn assert_new_member_gets_all_keys(dirs: &DataDirs) {
    let first = dirs.start("d");
    let peer = free_url();
    first.add_member("two", &peer, &[]);
    let cluster = format!("--initial-cluster=one={},two={peer}", dirs.peer);
    let flags = [&cluster[..], "--initial-cluster-state=existing"];
    let second = Etcd::launch(&dirs.case.join("two"), "two", &peer, &flags);
    second.wait_until_healthy();
    assert_eq!(read(&Gateway::new(&second)), read(&Gateway::new(&first)));
}

#[test]
#[ignore = "slow: scripts/test --all"]
fn a_member_that_joins_after_a_repair_gets_the_later_puts() {
    let dirs = with_alarm(0);
    clear_in_database(&dirs);
    keep_writing(&dirs);
    dirs.exits(0, "repair d --force-new-cluster");
    assert_new_member_gets_all_keys(&dirs);
}

#[test]
#[ignore = "slow: scripts/test --all"]
fn after_a_raft_snapshot_a_new_member_needs_no_repair() {
    let dirs = DataDirs::stopped_after(&["--snapshot-count=20"], |etcd| {
        fill(&Gateway::new(etcd), 0..30);
        set_alarm(&Gateway::new(etcd), "ACTIVATE", "NOSPACE");
    });
    clear_in_database(&dirs);
    keep_writing(&dirs);
    assert_new_member_gets_all_keys(&dirs);
}

#[test]
#[ignore = "slow: scripts/test --all"]
fn the_alarms_of_a_backup_may_have_ended_too() {
    let dirs = with_alarm(0);
    dirs.sh("boltfs rm d /app/k000");
    dirs.copy("d", "edited");
    for has_second_alarm in [false, true] {
        dirs.copy("edited", "d");
        let etcd = dirs.start("d");
        if has_second_alarm {
            let request = json!({"action": "ACTIVATE", "memberID": 1, "alarm": "NOSPACE"});
            call(&Gateway::new(&etcd), "maintenance/alarm", request);
        }
        send_refused_puts(&etcd, "/refused");
        etcd.stop();
        dirs.copy("d", "backup");
        clear_in_database(&dirs);
        let truth = keep_writing(&dirs);
        dirs.sh("rm d/member/snap/db");
        assert_contains(&dirs.exits(1, "repair d --from backup --force -n"), "62 later requests");
        dirs.exits(1, "repair d --from backup --force --keep-later");
        assert_eq!(wrong_values(&truth, &dirs.keys_served("d")), [""; 0]);
    }
}

// Proves K460.
#[test]
#[ignore = "slow: scripts/test --all"]
fn the_puts_that_an_inherited_alarm_has_refused_are_no_damage() {
    for replacement in ["boltfs rm d /app/k000", "rm d/member/snap/db; boltfs repair d"] {
        let dirs = with_alarm(0);
        dirs.sh(replacement);
        send_refused_puts(&dirs.start("d"), "/app/k001");
        let report = clear_in_database(&dirs);
        assert!(!report.contains("damaged"), "{report}");
        assert_healthy(&dirs.case, "d");
        dirs.start("d").stop();
        assert_healthy(&dirs.case, "d");
        let truth = keep_writing(&dirs);
        assert_healthy(&dirs.case, "d");

        dirs.copy("d", "damaged");
        dirs.sh("LC_ALL=C sed -i s/value085/VALUE085/g damaged/member/snap/db");
        dirs.exits(1, "check damaged");
        dirs.exits(0, "repair d --force-new-cluster");
        assert_exact(&truth, &dirs.keys_served("d"));
    }
}

#[test]
#[ignore = "slow: scripts/test --all"]
fn an_alarm_that_the_wal_must_keep_stays_until_the_printed_command_ends_it() {
    for compaction in [
        "ln d/member/wal/*.wal link; boltfs etcd compact d; rm link",
        "mv d/member/wal wal; boltfs etcd compact d; mv wal d/member/wal",
    ] {
        let dirs = with_alarm(0);
        let report = dirs.sh(compaction);
        let etcd = dirs.start("d");
        send_refused_puts(&etcd, "/still-refused");
        let command = printed_after(&report, "start etcd, and run");
        etcd.ask(&command.split(' ').skip(1).collect::<Vec<_>>());
        // etcd 3.4 stores its consistent index only with a write. Without one, its next start would
        // replay the refused puts, and accept them.
        put(&Gateway::new(&etcd), "/retried", "v");
        etcd.stop();
        let truth = keep_writing(&dirs);

        dirs.copy("d", "lost");
        dirs.sh("rm lost/member/snap/db");
        dirs.exits(0, "repair lost --from nightly.db");
        assert_exact(&truth, &dirs.keys_served("lost"));
        assert_new_member_gets_all_keys(&dirs);
    }
}

// Proves K310.
#[test]
#[ignore = "slow: scripts/test --all"]
fn members_that_have_replayed_the_alarm_do_not_outvote_the_complete_one() {
    let dirs = with_alarm(0);
    dirs.sh("boltfs rm --glob d 'alarm/*' --output cleared; cp cleared d/member/snap/db");
    let flags = [&DEFAULT_ELECTION[..], &["--strict-reconfig-check=false"]].concat();
    let first = dirs.start_with("d", &flags);
    fill(&Gateway::new(&first), 30..40);
    let mut cluster = format!("--initial-cluster=one={}", dirs.peer);
    let others = ["two", "three"].map(|name| {
        let peer = free_url();
        first.add_member(name, &peer, &[]);
        cluster = format!("{cluster},{name}={peer}");
        let flags = [&cluster[..], "--initial-cluster-state=existing"];
        let mut etcd = Etcd::launch(&dirs.case.join(name), name, &peer, &flags);
        assert!(wait_until_serving(&mut etcd));
        etcd
    });
    others[0].ask(&["alarm", "disarm"]);
    put(&Gateway::new(&first), "/last", "v");
    for (etcd, keys) in [(&first, 41), (&others[0], 31), (&others[1], 31)] {
        assert_eq!(read_keys(&Gateway::new(etcd)).len(), keys);
        save(etcd, "flushed.db");
    }
    drop((first, others));
    assert_contains(&dirs.exits(1, "check d two three"), "2 sides");
}
