//! The journal of a killed mount of a released version is recovered completely.
//!
//! The migration of format 1 is tested with the other faults of a journal, in `tests/faults/`.

use std::fs;

use super::{
    RELEASED, assert_commits_the_edits_of, assert_commits_the_edits_of_0_4_0,
    assert_commits_the_edits_of_0_5_0, assert_commits_the_times_of_2_1_0,
};
use crate::common::case::Case;
use crate::common::environment::commit_unsafe_edits;

/// Returns a database and its journal, as a killed mount of `version` left them.
fn killed_mount(version: &str) -> Case {
    let directory = format!("{RELEASED}/{version}/killed");
    let case = Case::with(|db| {
        fs::copy(format!("{directory}/db"), db).unwrap();
    });
    let journal = fs::read(format!("{directory}/db.boltfs-journal")).unwrap();
    assert!(journal.starts_with(b"boltfs journal 2"));
    fs::write(case.join("db.boltfs-journal"), journal).unwrap();
    case
}

/// Recovers and commits the edits, and lets bbolt read the result. The mount of `version` had
/// committed `b/committed`, and had then edited buckets and an etcd key.
fn assert_recovers_all_edits(version: &str, option: &str) {
    let case = killed_mount(version);
    case.boltfs(&[option, "db", "mnt"]).expect_success();
    case.boltfs(&["umount", "mnt"]).expect_success();

    assert_eq!(case.value("b", "committed").as_deref(), Some("first"));
    assert_eq!(case.value("b", "appended").as_deref(), Some("old and new"));
    assert_eq!(case.value("b", "json").as_deref(), Some(r#"{"a":2}"#));
    assert_eq!(case.value("b", "removed"), None);
    assert_eq!(case.value("members", "dd212e7b59732e04"), None);

    let content = case.content();
    let sequence = |path: &[&str]| {
        let path: Vec<_> = path.iter().map(|name| name.as_bytes().to_vec()).collect();
        content.bucket(&path).map(|bucket| bucket.seq)
    };
    assert_eq!(sequence(&["b"]), Some(42));
    assert_eq!(sequence(&["b", "old"]), None);
    assert_eq!(sequence(&["b", "new"]), Some(7));
    let moved = case.boltfs(&["cat", "db", "b/new/key"]);
    assert_eq!(moved.expect_success().text(), "moved");

    let object = case
        .boltfs(&["etcd", "get", "db", "/registry/configmaps/shop/app"])
        .expect_success()
        .text();
    assert!(object.contains("database: 10.0.0.11"), "{object}");
}

#[test]
fn a_journal_of_0_2_0_is_recovered() {
    assert_recovers_all_edits("0.2.0", "--recover");
}

#[test]
fn a_partial_recovery_of_a_journal_of_0_2_0_skips_nothing() {
    assert_recovers_all_edits("0.2.0", "--recover-partial");
}

#[test]
fn a_journal_of_0_3_0_is_recovered() {
    assert_recovers_all_edits("0.3.0", "--recover");
}

#[test]
fn a_partial_recovery_of_a_journal_of_0_3_0_skips_nothing() {
    assert_recovers_all_edits("0.3.0", "--recover-partial");
}

/// The mount had `--values json`, and overwrote six bytes in the middle of a gob value. That offset
/// has another meaning in the JSON.
// Proves V22.
#[test]
fn a_partial_write_to_gob_of_0_4_0_is_never_replayed_onto_json() {
    for recover in ["--recover", "--recover-partial"] {
        let lines = format!(
            "not boltfs {recover} --values all db mnt 2>msgs
             grep -e '--values json' msgs
             boltfs {recover} --values json db mnt
             boltfs umount mnt"
        );
        assert_commits_the_edits_of_0_4_0(&killed_mount("0.4.0"), &lines);
    }
}

// Proves T37, V22.
#[test]
fn a_journal_of_0_5_0_encodes_its_json_again() {
    for recover in ["--recover", "--recover-partial"] {
        let lines = format!(
            "not boltfs {recover} --values json db mnt 2>msgs
             grep -e '--values all' msgs
             boltfs {recover} --values all db mnt
             not boltfs umount mnt; boltfs umount --force mnt"
        );
        assert_commits_the_edits_of_0_5_0(&killed_mount("0.5.0"), &lines);
    }
}

#[test]
fn a_journal_of_0_6_0_or_later_is_recovered() {
    for version in ["0.6.0", "0.7.0"] {
        for recover in ["--recover", "--recover-partial"] {
            let lines = format!("boltfs {recover} --values all db mnt; boltfs umount --force mnt");
            assert_commits_the_edits_of(version, &killed_mount(version), &lines);
        }
    }
}

/// The mount had `--int`, which a recovery adopts from the journal.
#[test]
fn a_journal_of_0_8_0_or_later_encodes_its_numbers_again() {
    commit_unsafe_edits();
    for version in ["0.8.0", "0.9.0", "1.0.0", "1.1.0", "1.2.0", "1.3.0", "2.0.0"] {
        for options in ["--recover", "--recover --int", "--recover-partial"] {
            let lines = format!("boltfs {options} --values all db mnt; boltfs umount mnt");
            assert_commits_the_edits_of(version, &killed_mount(version), &lines);
        }
    }
}

/// Returns the database and the journal of a killed mount of `version`. The values `b/large` and
/// `b/other` have 2 MiB of zeros around the word "old". The mount has written "mine" to both of them,
/// and to `b/small`.
fn killed_mount_with_large_values(version: &str) -> Case {
    let case = Case::with(|_| {});
    let directory = format!("{RELEASED}/{version}/large-values");
    case.sh_ok(&format!(
        "gzip -dc '{directory}/db.gz' >db; cat '{directory}/journal' >db.boltfs-journal"
    ));
    case
}

fn values_that_are_mine(case: &Case) -> Vec<&'static str> {
    let is_mine = |key: &&str| case.value("b", key).as_deref() == Some("mine");
    ["large", "other", "small"].into_iter().filter(is_mine).collect()
}

// Proves T40.
#[test]
fn edits_of_large_values_are_recovered_with_either_fingerprint() {
    for version in ["1.3.0", "2.0.0"] {
        let case = killed_mount_with_large_values(version);
        case.sh_ok("boltfs --recover db mnt; boltfs umount mnt");
        assert_eq!(values_that_are_mine(&case), ["large", "other", "small"], "{version}");
    }
}

/// The fingerprints of 1.3.0 cannot tell which of the large values the application has changed.
// Proves T623.
#[test]
fn a_partial_recovery_keeps_a_large_value_that_was_changed_in_the_middle() {
    for (version, recovered) in [("1.3.0", &["small"][..]), ("2.0.0", &["other", "small"])] {
        let case = killed_mount_with_large_values(version);
        case.sh_ok(
            "boltfs cat --raw db b/large | sed s/old/app/ >theirs; mv db.boltfs-journal aside
             boltfs put --raw db b/large theirs; mv aside db.boltfs-journal
             boltfs --recover-partial db mnt; boltfs umount mnt; test -e db.boltfs-journal.kept",
        );
        assert_eq!(values_that_are_mine(&case), recovered, "{version}");
        assert!(case.value("b", "large").unwrap().contains("app"), "{version}");
    }
}

/// Up to 2.0, a refusal renamed the journal to one of ten names, and stored no reason.
#[test]
fn the_refused_journals_of_earlier_releases_stay_readable_until_a_wipe() {
    killed_mount("0.2.0").with_undo_records().sh_ok(
        r#"for end in refused{,-2,-10}; do cp db.boltfs-journal db.boltfs-journal.$end; done
           rm db.boltfs-journal; touch -d '1 year ago' db.boltfs-journal.*
           not boltfs db mnt -- sh -c 'echo new >mnt/b/new; false'; boltfs rm db b/committed
           boltfs journal db.boltfs-journal.refused-10 --save saved; grep -r 10.0.0.11 saved
           [ $(ls db.boltfs-journal.* | wc -l) = 3 ]
           boltfs wipe db; not compgen -G 'db.boltfs-journal*'"#,
    );
}

/// The mount had `--names times`, so a recovery refuses the time in another unit.
#[test]
fn a_journal_of_2_1_0_keeps_its_names_of_times() {
    for recover in ["--recover", "--recover-partial"] {
        let lines = format!(
            "boltfs {recover} db mnt; not boltfs commit mnt
             rm mnt/events/2025-01-04T00:00:00.000Z%; boltfs umount mnt"
        );
        assert_commits_the_times_of_2_1_0(&killed_mount("2.1.0"), &lines);
    }
}
