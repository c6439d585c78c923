//! A restore, a repair and a commit start above every revision that etcd has served: at that of the
//! clock, unless the clock is wrong or behind the files.

use super::{advised_command, killed_etcd, put_keys};
use crate::common::environment::{TIME_VARIABLE, hours_later};
use crate::etcd::support::assert_contains;
use crate::etcd::support::data_dirs::DataDirs;
use crate::etcd::support::keys::served_revision;

const BUMP: i64 = 1_000_000_000;

/// The revision of `before.db`.
const RESTORED: i64 = 3;

/// The revision of the clock at the time of the tests, 151 days after the start of 2026.
const CLOCK: i64 = 151 * 24 * 3600 * 100_000;

/// The revisions that the clock counts in an hour.
const HOUR: i64 = 3600 * 100_000;

/// Returns the revision that `boltfs etcd restore ARGUMENTS` would give. `time` is an assignment.
fn planned_revision(dirs: &DataDirs, time: &str, arguments: &str) -> i64 {
    let report = dirs.sh(&format!("{time} boltfs etcd restore --dry-run {arguments}"));
    let (_, rest) = report.split_once("the revision is raised to ").expect(&report);
    rest.split(',').next().unwrap().parse().expect(&report)
}

// Proves K1601, K1730.
#[test]
fn every_restore_goes_to_the_clock_unless_the_user_or_several_members_need_a_number() {
    let dirs = killed_etcd(&[]);
    dirs.copy("d", "first");
    dirs.sh("boltfs etcd restore before.db d");
    dirs.start("d").stop();
    dirs.copy("d", "second");

    let several = "before.db new --name a --initial-cluster a=http://a:1,b=http://b:1";
    let clock = CLOCK + HOUR;
    for (start, mishap, arguments, expected) in [
        ("first", "true", "before.db d", clock),
        ("first", "true", "d new", clock),
        ("first", "rm d/member/snap/db", "before.db d", clock),
        ("second", "true", "before.db d", clock),
        ("second", "rm -r d/member", "before.db d", clock),
        ("first", "true", "before.db new --bump-revision 7", RESTORED + 7),
        ("first", "true", &format!("{several} --bump-revision 7"), RESTORED + 7),
        ("first", "true", &format!("{several} --force"), RESTORED + BUMP),
    ] {
        dirs.copy(start, "d");
        dirs.sh(mishap);
        assert_eq!(
            planned_revision(&dirs, &hours_later(1), arguments),
            expected,
            "{start}: {mishap}; {arguments}"
        );
    }

    let refusal = dirs.refused(&format!("boltfs etcd restore {several}"));
    assert_contains(&refusal, &format!("--bump-revision {}", CLOCK - RESTORED));
    dirs.sh(&format!("test ! -e new; boltfs etcd restore {several} --keep-revisions"));
}

// Proves K1601, K1734.
#[test]
fn a_commit_and_a_repair_go_to_the_clock_or_skip_the_given_number() {
    let dirs = killed_etcd(&[]);
    dirs.copy("d", "killed");
    let lose_wal = "rm d/member/wal/*";
    for (line, expected) in [
        ("boltfs rm d /old/1 --ignore-wal".to_owned(), CLOCK + 1),
        (format!("{lose_wal}; not boltfs repair d"), CLOCK),
        (format!("{lose_wal}; not boltfs repair d --bump-revision 50"), RESTORED + 50),
    ] {
        dirs.copy("killed", "d");
        dirs.sh(&line);
        assert_eq!(served_revision(&dirs.start("d")), expected, "{line}");
    }

    // The advice of a refusal keeps the number.
    dirs.copy("killed", "d");
    let sound = dirs.refused("boltfs repair d --bump-revision 50");
    assert_contains(advised_command(&sound, "in a new cluster: "), "--bump-revision 50");
    let damaged = dirs.refused("rm -r d/member/wal; boltfs repair d --bump-revision 50");
    assert_contains(advised_command(&damaged, "boltfs repair "), "--bump-revision 50");
    dirs.refused("boltfs repair alone.db --bump-revision 50");
}

// Proves K1601.
#[test]
fn a_clock_that_is_wrong_or_behind_the_files_is_ignored() {
    let dirs = killed_etcd(&[]);
    // The years 1970 and 2065.
    for seconds in [0, 3_000_000_000_u32] {
        let time = format!("{TIME_VARIABLE}={seconds}");
        assert_eq!(planned_revision(&dirs, &time, "before.db new"), RESTORED + BUMP);
    }
    dirs.sh(&format!("{} boltfs etcd restore before.db new", hours_later(100)));
    let ahead = served_revision(&dirs.start("new"));
    dirs.sh("boltfs etcd restore before.db new");
    let second = served_revision(&dirs.start("new"));
    assert!(second > ahead && (second - RESTORED) % BUMP == 0, "{second} after {ahead}");
    assert!(planned_revision(&dirs, "", "before.db new") > second);
}

// Proves K1601.
#[test]
#[ignore = "slow: scripts/test --all"]
fn a_watch_that_resumes_after_a_second_restore_into_a_new_directory_gets_an_error() {
    let dirs = killed_etcd(&[]);
    dirs.sh("mv d away1; boltfs etcd restore before.db d");
    let etcd = dirs.start("d");
    put_keys(&etcd, "/first", 3);
    let seen = served_revision(&etcd);
    etcd.stop();

    dirs.sh(&format!("mv d away2; {} boltfs etcd restore before.db d", hours_later(1)));
    let etcd = dirs.start("d");
    assert!(served_revision(&etcd) > seen);
    let watch = etcd.ctl(&["watch", "--prefix", "/", &format!("--rev={}", seen + 1)]);
    assert!(watch.stderr.contains("compacted"), "{watch}");
}
