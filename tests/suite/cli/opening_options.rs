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

/// Runs each `boltfs` command that a hint of `report` has. Returns their number.
fn follow_all(case: &Case, report: &str) -> usize {
    let hints = report.lines().filter(|line| line.starts_with("hint: "));
    let commands: Vec<_> =
        hints.filter_map(|hint| Some(&hint[hint.find(": boltfs ")? + 2..])).collect();
    for command in &commands {
        case.sh_ok(command);
    }
    commands.len()
}

#[test]
fn advice_after_a_copy_edits_the_copy() {
    const KEYS: [&str; 2] = ["/registry/configmaps/shop/app", "/registry/namespaces/default"];
    for database in ["db", "d"] {
        let case = Case::cluster();
        let value = |file: &str, key: &str| case.sh_ok(&format!("boltfs cat {file} {key}")).stdout;
        let values = KEYS.map(|key| value("db", key));
        case.sh_ok(&format!(
            "boltfs rm db {}; boltfs rm db {}; boltfs etcd restore db d --keep-revisions",
            KEYS[0], KEYS[1]
        ));
        let files = || case.sh_ok("ls d; cksum db d/member/snap/db").text();
        let before = files();

        let undelete = format!("boltfs etcd undelete {database} --incident 84 --output out");
        assert!(follow_all(&case, &case.sh_ok(&undelete).stderr) > 0);
        assert!(KEYS.map(|key| value("out", key)) == values);

        let compacted = case.sh_ok(&format!("boltfs compact {database} small")).stderr;
        assert_eq!(follow_all(&case, &compacted), 1, "{compacted}");
        let keys = |file: &str| case.sh_ok(&format!("boltfs etcd get {file} -o keys")).text();
        assert_eq!(keys("small"), keys(database));

        let repaired = case.sh_ok(&format!("boltfs repair {database} --output repaired")).stderr;
        follow_all(&case, &repaired);
        assert_eq!(keys("repaired"), keys(database));
        assert_eq!(files(), before);
    }
}
