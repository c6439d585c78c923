//! A restore starts above every revision that etcd has served: by the files if they show that
//! revision, and otherwise by the clock.

use super::{killed_etcd, put_keys};
use crate::common::environment::{TIME_VARIABLE, hours_later};
use crate::etcd::support::data_dirs::DataDirs;
use crate::etcd::support::keys::served_revision;

const BUMP: i64 = 1_000_000_000;

/// The revision of `before.db`.
const RESTORED: i64 = 3;

/// The revision of the clock at the time of the tests, 151 days after the start of 2026.
const CLOCK: i64 = 151 * 24 * 3600 * 100_000;

/// Returns the revision that `boltfs etcd restore ARGUMENTS` would give. `time` is an assignment.
fn planned_revision(dirs: &DataDirs, time: &str, arguments: &str) -> i64 {
    let report = dirs.sh(&format!("{time} boltfs etcd restore --dry-run {arguments}"));
    let (_, rest) = report.split_once("the revision is raised to ").expect(&report);
    rest.split(',').next().unwrap().parse().expect(&report)
}

// Proves K1601.
#[test]
fn the_clock_counts_only_where_no_file_shows_the_last_revision() {
    let dirs = killed_etcd(&[]);
    dirs.copy("d", "first");
    dirs.start("empty").stop();
    let other = dirs.start("other");
    put_keys(&other, "/other", 4);
    other.stop();
    dirs.sh("boltfs etcd restore before.db d");
    dirs.start("d").stop();
    dirs.copy("d", "second");

    let several = "before.db new --name a --initial-cluster a=http://a:1,b=http://b:1";
    for (start, mishap, arguments, expected) in [
        ("first", "true", "before.db d", RESTORED + BUMP),
        ("second", "true", "before.db d", RESTORED + 2 * BUMP),
        // The WAL starts from an empty cluster.
        ("first", "rm d/member/snap/db", "before.db d", RESTORED + BUMP),
        ("second", "rm d/member/snap/db", "before.db d", CLOCK),
        (
            "second",
            "dd if=/dev/zero of=d/member/snap/db bs=4K count=2 conv=notrunc",
            "before.db d",
            CLOCK,
        ),
        // An old generation does not show the revisions of the `member` that has replaced it.
        ("second", "rm -r d/member", "before.db d", CLOCK),
        ("first", "boltfs etcd restore before.db d", "before.db d", RESTORED + BUMP),
        ("first", "true", "before.db new", CLOCK),
        ("first", "true", "d new", CLOCK),
        ("first", "true", "before.db other", CLOCK),
        ("first", "true", "before.db empty", CLOCK),
        ("first", "true", several, RESTORED + BUMP),
        ("first", "true", "before.db new --bump-revision 7", RESTORED + 7),
    ] {
        dirs.copy(start, "d");
        dirs.sh(mishap);
        assert_eq!(
            planned_revision(&dirs, "", arguments),
            expected,
            "{start}: {mishap}; {arguments}"
        );
    }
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
    dirs.start("new").stop();
    dirs.sh("rm new/member/snap/db");
    assert!(planned_revision(&dirs, "", "before.db new") > ahead + BUMP);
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
