//! Every command fails on a missing database with an error that has the path as it was typed, and
//! with a hint. A new command fails this test until it has a row.

use std::collections::BTreeSet;

use crate::common::case::Case;
use crate::common::commands::LIST_COMMANDS;

/// The command as `--help` lists it (empty for a mount), and its arguments. `$db` does not exist.
const TABLE: &[(&str, &str)] = &[
    ("", "$db mnt"),
    ("", "$db -- true"),
    ("edit", "$db b/k"),
    ("du", "$db"),
    ("info", "$db"),
    ("tree", "$db"),
    ("buckets", "$db"),
    ("keys", "$db b"),
    ("get", "$db b k"),
    ("ls", "$db"),
    ("cat", "$db b/k"),
    ("grep", "$db value"),
    ("query", "$db ."),
    ("update", "$db . b"),
    ("dump", "$db"),
    ("diff", "$db db"),
    ("diff", "db $db"),
    ("stats", "$db"),
    ("status", "$db"),
    ("journal", "$db"),
    ("put", "$db b/k /dev/null"),
    ("mv", "$db b/k b/l"),
    ("rm", "$db b/k"),
    ("mkdir", "$db new"),
    ("sequence", "$db b"),
    ("export", "$db out"),
    ("apply", "$db"),
    ("commit", "$db"),
    ("discard", "$db"),
    ("umount", "$db"),
    ("check", "$db"),
    ("repair", "$db"),
    ("undo", "$db"),
    ("salvage", "$db out"),
    ("snapshot", "$db out"),
    ("compact", "$db out"),
    ("wipe", "$db"),
    ("redact", "$db out"),
    ("etcd status", "$db"),
    ("etcd get", "$db"),
    ("etcd shell", "$db -- true"),
    ("etcd log", "$db"),
    ("etcd put", "$db - <<<'{apiVersion: v1, kind: Node, metadata: {name: a}}'"),
    ("etcd undelete", "$db"),
    ("etcd compact", "$db"),
    ("etcd restore", "$db out"),
    ("etcd du", "$db"),
    ("etcd decode", "$db"),
    ("etcd encode", "$db"),
];

/// The commands that open no file, and those that create a missing database.
const WITHOUT_ROW: [&str; 6] = ["create", "generate", "key", "load", "name", "value"];

#[test]
fn each_command_has_a_row() {
    let help = Case::new().sh_ok(LIST_COMMANDS).text();
    let rows = TABLE.iter().map(|(name, _)| *name).chain(WITHOUT_ROW);
    assert_eq!(help.lines().chain([""]).collect::<BTreeSet<_>>(), rows.collect());
}

#[test]
fn every_command_names_the_path_as_typed_and_gives_a_hint() {
    let case = Case::new();
    let mut failures = Vec::new();
    for typed in ["gone.db", "./mnt/../gone.db"] {
        for (command, arguments) in TABLE {
            let output = case.sh(&format!("db={typed}; boltfs {command} {arguments}"));
            let output = output.expect_failure();
            let error = output.stderr.lines().next().unwrap_or_default();
            let is_right = error.starts_with("boltfs: error: ")
                && error.split([' ', ':']).any(|word| word == typed)
                && output.stderr.contains("\nhint: ")
                && output.stdout.is_empty();
            if !is_right {
                failures.push(format!("{command} {arguments}\n{}", output.stderr));
            }
        }
    }
    assert!(failures.is_empty(), "{}", failures.join("\n"));
    assert_eq!(case.sh_ok("ls -A").text(), "db\nmnt\n");
}
