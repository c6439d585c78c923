//! Edits of many records in a bucket that exists. The baseline is a Go program that makes the same edits
//! in one transaction; see tests/oracle/migrate.go.

use super::data::Place;
use super::measure::{sh, time};
use super::mount::{BOLTFS, run};
use super::runner::{Runner, text, thousand};
use std::process::Command;

/// The oracle's name for each kind of records, and the name in a row.
const KINDS: [(&str, &str); 3] = [
    ("json-orders", "JSON orders"),
    ("gob-orders", "gob orders"),
    ("bucket-orders", "small buckets"),
];

#[derive(Clone, Copy)]
enum Migration {
    Change,
    Fill,
    Halve,
}

/// `load` and `rm --files-from`.
pub fn migrating(place: &Place, runner: &mut Runner<'_>) {
    for (migration, edit) in [
        (Migration::Change, "load changes"),
        (Migration::Fill, "load fills an empty bucket with"),
        (Migration::Halve, "rm --files-from deletes half of"),
    ] {
        for (kind, records) in KINDS {
            let name = format!("migration: {edit} {} {records}", thousand(place.keys));
            if runner.wants(&[&name]) {
                measure(place, runner, &name, migration, kind);
            }
        }
    }
}

fn measure(place: &Place, runner: &mut Runner<'_>, name: &str, migration: Migration, kind: &str) {
    let full = place.orders(kind, place.keys);
    let [start, ours, theirs, input] =
        ["start.copy", "ours.copy", "theirs.copy", "input"].map(|name| place.disk(name));
    place.copy(&full, &start);
    if let Migration::Fill = migration {
        place.oracle_with("migrate-clear", &[&start]);
    }
    let mut in_go = || {
        place.copy(&start, &theirs);
        time(None, || {
            match migration {
                Migration::Change => place.oracle_with("migrate-change", &[&theirs]),
                Migration::Fill => place.oracle_with("migrate-fill", &[&theirs, &full]),
                Migration::Halve => place.oracle_with("migrate-halve", &[&theirs]),
            };
        })
    };

    // The input of `load` is the dump of the Go program's result.
    in_go();
    let (database, input) = (text(&ours), text(&input));
    let arguments = match migration {
        Migration::Change | Migration::Fill => {
            sh(&format!("{BOLTFS} dump {} >{input} || exit 2", text(&theirs)));
            vec!["load", &database, &input]
        }
        Migration::Halve => {
            sh(&format!("{BOLTFS} ls {} bucket-000000 | sed -n 'p;n' >{input}", text(&full)));
            vec!["rm", "-r", &database, "--files-from", &input]
        }
    };
    let mut in_boltfs = || {
        place.copy(&start, &ours);
        time(None, || drop(run(Command::new(BOLTFS).args(&arguments))))
    };
    runner.row(name, &mut in_boltfs, Some(("Go program", &mut in_go)));
    let [ours, theirs] = [&ours, &theirs].map(|file| place.oracle_with("dump", &[file]));
    assert!(ours == theirs, "{name}: the results differ");
}
