//! Advice names the database as the user did, keeps the options that open it, and runs as printed.

use crate::common::case::{Case, while_in_use};
use crate::common::process::Output;

/// Runs the failing `line`, asserts that its hint `words` advises `expected`, and runs that.
#[track_caller]
fn follow(case: &Case, line: &str, words: &str, expected: &str) -> Output {
    let failed = case.sh(line).expect_failure();
    assert_eq!(failed.advice(words), expected, "{failed}");
    case.sh_ok(expected)
}

#[test]
fn advice_keeps_snapshot() {
    let case = Case::new();
    while_in_use(&case.db(), || {
        let line = "boltfs cat --snapshot db b/none";
        let listed = follow(&case, line, "list the bucket", "boltfs ls db b --snapshot");
        assert_eq!(listed.text(), "b/k\n");
        case.sh("boltfs ls db b").expect_failure();
    });
}

#[test]
fn advice_keeps_wal_dir() {
    let case = Case::cluster();
    case.sh_ok(r#"boltfs etcd restore db d --wal-dir "$PWD/my wal""#);
    let expected = "boltfs ls d cluster --wal-dir 'my wal'";
    for command in ["cat", "rm"] {
        let line = format!("boltfs {command} --wal-dir 'my wal' d cluster/none");
        let listed = follow(&case, &line, "list the bucket", expected);
        assert_eq!((&*listed.text(), &*listed.stderr), ("cluster/clusterVersion\n", ""));
    }
    let without = case.sh("boltfs ls d cluster");
    assert!(without.stderr.contains("WAL"), "{without}");
}

#[test]
fn advice_keeps_values() {
    let case = Case::new();
    let line = "boltfs cat --values all db b/none";
    let listed = follow(&case, line, "list the bucket", "boltfs ls db b --values all");
    assert_eq!(listed.text(), "b/k\n");
}

#[test]
fn advice_keeps_the_name_of_a_symbolic_link() {
    let case = Case::new();
    case.sh_ok("mkdir data; mv db data/real; ln -s data/real 'my link'");
    let line = "boltfs rm 'my link' b/none";
    assert_eq!(follow(&case, line, "list the bucket", "boltfs ls 'my link' b").text(), "b/k\n");

    let removed = case.sh_ok("boltfs rm -r 'my link' b");
    let undo = removed.advice("before anything else is committed");
    assert_eq!(undo, "boltfs undo 'my link' 3");
    assert_eq!(case.sh_ok(&format!("{undo}; boltfs cat data/real b/k")).text(), "value");
}
