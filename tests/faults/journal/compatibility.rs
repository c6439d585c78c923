//! Journals of an earlier release, and journals of a database that was restored from a backup.

use std::fs;

use crate::common::case::{Case, assert_failed};

/// Version 0.1.0 wrote this database and its journal, in format 1. That mount had committed once
/// before it was killed, so the journal starts with content that the database has.
// Proves T37.
#[test]
fn a_journal_of_format_1_is_recovered_and_upgraded() {
    let released = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/released/0.1.0/killed-1.db");
    let case = Case::with(|db| {
        fs::copy(released, db).unwrap();
    });
    let journal = case.join("db.boltfs-journal");
    fs::copy(format!("{released}.boltfs-journal"), &journal).unwrap();
    let assert_format = |version: &str| {
        let journal = fs::read(&journal).unwrap();
        assert!(journal.starts_with(format!("boltfs journal {version}").as_bytes()));
    };
    assert_format("1");
    case.boltfs(&["--recover", "db", "mnt"]).expect_success();
    let seen = case.sh("cd mnt/b; tail -n +1 appended kept to sub/new; ls -p .. .");
    let expected = [
        "==> appended <==\nold value and more\n==> kept <==\nfir\n==> to <==\nmoved\n",
        "==> sub/new <==\ninside.:\nappended\njson\nkept\nsub/\nto\n\n..:\nb/\n",
    ];
    assert_eq!(seen.expect_success().text(), expected.concat());
    assert_format("2");
    case.sh_ok("printf ' and again' >> mnt/b/appended; printf 2 > mnt/b/second");
    case.kill();

    case.boltfs(&["--recover", "db", "mnt"]).expect_success();
    case.boltfs(&["umount", "mnt"]).expect_success();
    let value = |key| case.value("b", key);
    assert_eq!(value("appended").as_deref(), Some("old value and more and again"));
    assert_eq!(value("second").as_deref(), Some("2"));
    assert_eq!(value("json").as_deref(), Some("{\"a\":7,\"b\":[2,3]}"));
    assert_eq!(value("removed"), None);
}

/// Both states have the same transaction ID and identical meta pages.
// Proves T40.
#[test]
#[ignore = "slow: scripts/test --all"]
fn edits_are_not_replayed_over_a_restored_and_changed_value() {
    for edit in [
        "printf x >> mnt/b/k",
        "printf mine > mnt/b/k",
        "rm mnt/b/k",
        "printf mine > mnt/b/new; mv mnt/b/new mnt/b/k",
    ] {
        let case = Case::new();
        case.sh_ok("cp db copy; printf AAAA | boltfs put db b/k");
        case.boltfs(&["db", "mnt"]).expect_success();
        case.sh_ok(edit);
        case.kill();
        case.sh_ok(
            "cp db killed
             cp copy db
             mv db.boltfs-journal journal
             printf BBBB | boltfs put db b/k
             mv journal db.boltfs-journal",
        );
        let metas = |name| fs::read(case.join(name)).unwrap()[..8192].to_vec();
        assert_eq!(metas("db"), metas("killed"), "the test needs the same meta");

        let refused = case.boltfs(&["--recover", "db", "mnt"]);
        assert_failed(&refused, 1, "has another value at b/k");
        assert_eq!(case.value("b", "k").as_deref(), Some("BBBB"), "{edit}");

        // The journal still fits the state on which the edits were made.
        case.sh_ok("cp killed db");
        case.boltfs(&["--recover", "db", "mnt"]).expect_success();
        case.boltfs(&["umount", "mnt"]).expect_success();
        assert_ne!(case.value("b", "k").as_deref(), Some("AAAA"), "{edit}");
    }
}
