//! `--snapshot`: every command that only reads works on a database in use. A new command fails this
//! test until it has a row.

mod memory;
mod reserve;

use std::collections::BTreeSet;
use std::fs;

use crate::common::case::{Case, while_in_use};
use crate::common::commands::LIST_COMMANDS;
use crate::common::environment::commit_unsafe_edits;
use crate::common::rng::{Floor, assert_floor, seeded};
use crate::common::{Node, Options, Oracle, Rng, Tree};

/// The command as `--help` lists it, and its arguments.
const READERS: [(&str, &str); 26] = [
    ("ls", "db members"),
    ("cat", "db /registry/configmaps/shop/app"),
    ("grep", "db -l 10.0.0.99 .etcd"),
    ("query", "db .metadata.name /registry/configmaps"),
    ("dump", "db"),
    ("diff", "db db"),
    ("stats", "db"),
    ("du", "db"),
    ("info", "db"),
    ("tree", "db members"),
    ("buckets", "db"),
    ("keys", "db members"),
    ("get", "db cluster clusterVersion"),
    ("sequence", "db key"),
    ("export", "db out members"),
    ("check", "db"),
    ("salvage", "db out"),
    ("compact", "db out"),
    ("redact", "db out"),
    ("etcd status", "db"),
    ("etcd get", "db -o keys"),
    ("etcd log", "db"),
    ("etcd undelete", "db"),
    ("etcd shell", "db -- echo 'two words'"),
    ("etcd du", "db"),
    ("undo", "db"),
];

/// The commands that write a database or a data directory, or open none, and `snapshot` itself.
const OTHERS: [&str; 26] = [
    "apply",
    "commit",
    "create",
    "discard",
    "edit",
    "etcd compact",
    "etcd decode",
    "etcd encode",
    "etcd put",
    "etcd restore",
    "generate",
    "journal",
    "key",
    "load",
    "mkdir",
    "mv",
    "name",
    "put",
    "repair",
    "rm",
    "snapshot",
    "status",
    "umount",
    "update",
    "value",
    "wipe",
];

const HINT: &str = "to read a copy meanwhile";

#[test]
fn each_command_has_a_row() {
    let help = Case::new().sh_ok(LIST_COMMANDS).text();
    let rows = READERS.iter().map(|(name, _)| *name).chain(OTHERS);
    assert_eq!(help.lines().collect::<BTreeSet<_>>(), rows.collect());
}

/// The commands of [`OTHERS`] that commit no edits.
const WITHOUT_EDITS: [&str; 15] = [
    "create",
    "discard",
    "etcd compact",
    "etcd decode",
    "etcd encode",
    "etcd restore",
    "generate",
    "journal",
    "key",
    "name",
    "repair",
    "snapshot",
    "status",
    "value",
    "wipe",
];

// Proves T43.
#[test]
fn each_command_that_commits_accepts_strict_and_force() {
    let case = Case::new();
    let committers = OTHERS.into_iter().filter(|name| !WITHOUT_EDITS.contains(name));
    for name in committers.chain(["sequence", "undo", "etcd undelete"]) {
        case.sh_ok(&format!("boltfs {name} --strict --force --help"));
    }
}

// Proves R7.
#[test]
fn the_hint_of_each_reader_gives_the_result_of_an_idle_database() {
    commit_unsafe_edits();
    let case = Case::cluster();
    for (command, arguments) in READERS {
        // The last row needs a transaction to show.
        if command == "undo" {
            case.sh_ok("boltfs mkdir db notes");
        }
        let line = format!("rm -rf out; boltfs {command} {arguments}");
        let idle = case.sh(&line);
        while_in_use(&case.db(), || {
            let refused = case.sh(&line).expect_failure();
            let hint = refused.advice(HINT);
            assert_eq!(hint.replace(" --snapshot", ""), format!("boltfs {command} {arguments}"));
            let copied = case.sh(&format!("rm -rf out; {hint}"));
            assert_eq!((copied.code(), copied.text()), (idle.code(), idle.text()), "{copied}");
            assert!(copied.is_success(), "{copied}");
        });
    }
}

// Proves R7.
#[test]
fn a_form_that_writes_has_neither_the_option_nor_the_hint() {
    let case = Case::cluster();
    let writers = [
        "sequence db key 9",
        "compact --in-place db",
        "etcd undelete db /a",
        "check db --meta 0",
        "undo db 42",
    ];
    while_in_use(&case.db(), || {
        for line in writers {
            let refused = case.sh(&format!("boltfs {line}")).expect_failure();
            assert!(refused.stderr.contains("is in use"), "{refused}");
            assert!(!refused.stderr.contains(HINT), "{refused}");
            assert_eq!(case.sh(&format!("boltfs {line} --snapshot")).code(), Some(2), "{line}");
        }
    });
}

/// Returns a bucket with text, binary and long keys, which spans many pages.
fn random_bucket(rng: &mut Rng, depth: usize) -> Tree {
    let mut tree = Tree::default();
    for _ in 0..*rng.pick(&[0, 5, 400]) {
        let number = rng.below(300);
        let key = match rng.below(40) {
            0 => format!("{}{number}", "long".repeat(70)).into_bytes(),
            1..4 => format!("a/{number}").into_bytes(),
            4..12 => (number as u64).to_be_bytes().to_vec(),
            _ => format!("k{number}").into_bytes(),
        };
        tree.nodes.insert(key, Node::Value(format!("v{number} ").repeat(20).into_bytes()));
    }
    for name in ["b1", "k15x"].iter().filter(|_| depth > 0) {
        tree.nodes.insert(name.as_bytes().to_vec(), Node::Bucket(random_bucket(rng, depth - 1)));
    }
    tree
}

/// Returns a path that a user might type, which need not exist.
fn random_path(rng: &mut Rng, listed: &[&str]) -> String {
    let path = rng.pick(listed).trim_end_matches('/');
    let parent = path.rsplit_once('/').map_or(path, |(parent, _)| parent);
    match rng.below(9) {
        0 => parent.to_owned(),
        1 => format!("{}*", &path[..rng.range(1, path.len())]),
        2 => format!("{parent}/k{}*", rng.below(30)),
        3 => format!("{parent}/{}", rng.below(300)),
        4 => format!("{parent}/a/{}", rng.below(300)),
        5 => format!("/{path}x"),
        6 => format!("{parent}/k1*/k2?"),
        _ => path.to_owned(),
    }
}

// Proves R7.
#[test]
fn a_copy_of_the_paths_alone_gives_the_same_output() {
    let mut with_output = 0;
    seeded(6500, 10, |_, rng| {
        let bucket = |rng: &mut Rng, name: &str| (name.into(), Node::Bucket(random_bucket(rng, 2)));
        let tree =
            Tree { nodes: [bucket(rng, "one"), bucket(rng, "two")].into(), ..Tree::default() };
        let options = Options { page_size: Some(1024), ..Options::default() };
        let case = Case::with(|db| Oracle::shared().create(db, &tree, options).unwrap());
        let listed = case.sh_ok("boltfs ls -R db").text();
        let listed: Vec<_> = listed.lines().collect();
        let commands = [
            "cat db",
            "cat --decoded db",
            "ls db",
            "ls -dl db",
            "ls --json db",
            "ls -R db",
            "grep db v1",
        ];
        for _ in 0..40 {
            let paths = [random_path(rng, &listed), random_path(rng, &listed)];
            let mut arguments: Vec<_> = rng.pick(&commands).split(' ').collect();
            arguments.extend(paths.iter().take(1 + rng.below(2)).map(String::as_str));
            let idle = case.boltfs(&arguments);
            arguments.push("--snapshot");
            let copied = while_in_use(&case.db(), || case.boltfs(&arguments));
            // The advice keeps the option.
            let stderr = copied.stderr.replace(" --snapshot", "");
            assert_eq!((copied.code(), &stderr), (idle.code(), &idle.stderr), "{arguments:?}");
            assert!(copied.stdout == idle.stdout, "{arguments:?}");
            with_output += usize::from(copied.is_success() && !copied.stdout.is_empty());
        }
    });
    assert_floor("commands with output", with_output, Floor { quick: 8, full: 80 });
}

// Proves R7, R22.
#[test]
fn a_damaged_database_in_use_is_copied_with_its_damage() {
    let case = Case::of_fixture("page-zeroed.db");
    let idle = case.sh("boltfs ls -R db").expect_failure();
    while_in_use(&case.db(), || {
        assert_eq!(case.sh("boltfs ls -R db --snapshot").expect_failure().text(), idle.text());
        for command in ["check db --snapshot", "snapshot db copy"] {
            let output = case.sh(&format!("boltfs {command}"));
            assert_eq!(output.code(), Some(1), "{output}");
            let advice = output.advice("save what is readable");
            assert_eq!(case.sh(&format!("rm -f OUT; {advice}")).code(), Some(1));
            Oracle::shared().assert_sound(&case.join("OUT"));
        }
    });
    assert_eq!(case.sh("boltfs ls -R copy").expect_failure().text(), idle.text());
}

// Proves R6.
#[test]
fn a_deleted_database_is_saved_through_its_descriptor() {
    let case = Case::rich();
    let content = case.content();
    let holder = fs::File::open(case.db()).unwrap();
    holder.lock().unwrap();
    fs::remove_file(case.db()).unwrap();
    let descriptor = std::os::fd::AsRawFd::as_raw_fd(&holder);
    let path = format!("/proc/{}/fd/{descriptor}", std::process::id());

    case.sh_ok(&format!("boltfs ls --snapshot {path}"));
    for command in ["ls", "check", "wipe"] {
        let refused = case.sh(&format!("boltfs {command} {path}")).expect_failure();
        let advice = refused.advice("before that process ends");
        case.sh_ok(&format!("rm -f saved.db; {advice}"));
        content.assert_same(&Oracle::shared().dump(&case.join("saved.db")).unwrap(), command);
    }
}
