//! Every command ends on every damaged or deeply nested database, within a limit on memory and CPU
//! time.

use std::collections::BTreeSet;
use std::fs;
use std::sync::LazyLock;

use boltfs::bolt::{Snapshot, empty_database};

use crate::common::Fixture;
use crate::common::build::{Build, Item, inline, paged, plain};
use crate::common::case::{Case, assert_failed};
use crate::common::commands::LIST_COMMANDS;
use crate::common::tier::sampled;

/// 150 MB of heap and stacks, 60 s of CPU time, files of 200 MB, and no core dump.
const LIMITS: &str = "ulimit -d 150000 -t 60 -f 200000 -c 0";

/// The forms that walk a whole tree or edit etcd's buckets, where the example in the help does not.
const RECURSIVE: &[&str] = &[
    "boltfs ls -R db",
    "boltfs ls db '*' --from 10 --to a/k",
    "script -qec 'boltfs tree db' /dev/null",
    "boltfs cat db '*/*/*/*'",
    "boltfs diff empty db",
    "boltfs diff db empty",
    "boltfs diff db original",
    "boltfs stats db",
    "boltfs query db length",
    "boltfs update --glob db 'objects | .x = 1' '*'",
    "boltfs put db cluster/note note.txt",
    "boltfs edit db members/dd212e7b59732e04",
    "boltfs rm db members/dd212e7b59732e04",
    "boltfs rm -r db '*'",
    "boltfs mv db a moved",
    "boltfs compact --force db copy",
    "boltfs wipe --force db",
    "boltfs redact db copy",
    "boltfs redact --all db copy",
    "boltfs -r db -- sh -c 'find $BOLTFS_MOUNT'",
];

/// The example of each command that takes a database, and [`RECURSIVE`].
static LINES: LazyLock<BTreeSet<String>> = LazyLock::new(|| {
    let mut lines: BTreeSet<_> = RECURSIVE.iter().map(|&line| line.to_owned()).collect();
    let case = Case::new();
    for name in case.sh_ok(LIST_COMMANDS).text().lines() {
        let help = case.sh_ok(&format!("boltfs {name} --help")).text();
        let example = help.lines().find_map(|line| line.strip_prefix("Example: "));
        let commands = example.unwrap().split("; ");
        let with_database = commands.filter(|line| line.split(' ').any(|word| word == "db"));
        lines.extend(with_database.map(str::to_owned));
    }
    assert!(lines.len() > 30, "{lines:?}");
    lines
});

/// Runs each of [`LINES`] on its own copy of `database`. A command may fail, but only by itself:
/// with 1, 2, or the 125 of a command that runs another one.
fn assert_all_commands_end(name: &str, database: &[u8]) {
    let case = Case::with(|db| fs::write(db, database).unwrap());
    fs::write(case.join("empty"), empty_database(4096)).unwrap();
    for line in &*LINES {
        let output = case.sh(&format!(
            "rm -rf work; mkdir work; cp db empty work; cd work; cp db original; touch note.txt f
             export EDITOR=true
             {LIMITS}
             {{ {line}; }} >/dev/null"
        ));
        let has_crashed = ["panicked", "memory allocation", "overflowed its stack"]
            .iter()
            .any(|words| output.stderr.contains(words));
        assert!(
            matches!(output.code(), Some(0..=2 | 125)) && !has_crashed,
            "{name}: {line}: {output}"
        );
    }
}

// Proves D5.
#[test]
#[ignore = "slow: scripts/test --all"]
fn every_command_ends_on_each_damaged_fixture() {
    for fixture in sampled(Fixture::of_class("corrupt").chain(Fixture::of_class("recoverable"))) {
        let (_directory, path) = fixture.copy();
        assert_all_commands_end(fixture.name(), &fs::read(path).unwrap());
    }
}

// Proves D5.
#[test]
#[ignore = "slow: scripts/test --all"]
fn every_command_ends_on_a_damaged_etcd_database() {
    let sound = fs::read(Case::cluster().db()).unwrap();
    let state = Snapshot::open(sound.clone().into(), Default::default()).unwrap();
    let top = state.root().bucket(b"key").unwrap().unwrap().at().root;
    let start = top as usize * state.page_size();
    let mut zeroed = sound.clone();
    zeroed[start..][..state.page_size()].fill(0);
    assert_all_commands_end("zeroed", &zeroed);
    // The first child of the branch page is the page itself.
    let mut cycle = sound.clone();
    cycle[start + 24..][..8].copy_from_slice(&top.to_le_bytes());
    assert_all_commands_end("cycle", &cycle);
    assert_all_commands_end("truncated", &sound[..sound.len() / 2]);
}

/// Returns a database of `depth` nested buckets. `level` gives the content of each, from the root
/// page of the next one.
fn nested(depth: usize, level: impl Fn(u64) -> Vec<Item>) -> Vec<u8> {
    let mut build = Build::new(512);
    let mut below = build.leaf(&[plain(b"k", b"v")]);
    for _ in 0..depth {
        below = build.leaf(&level(below));
    }
    build.root = below;
    build.list(&[]);
    build.file()
}

/// Returns a database whose bucket `a` has the root page of the database.
fn cycle() -> Vec<u8> {
    nested(1, |below| vec![paged(b"a", below + 1), paged(b"b", below)])
}

/// Returns a database in which each of 60 buckets has two parents: 2^60 paths.
fn shared_buckets() -> Vec<u8> {
    nested(60, |below| vec![paged(b"a", below), paged(b"b", below)])
}

/// Like [`shared_buckets`], with inline buckets whose elements overlap.
fn shared_inline_buckets() -> Vec<u8> {
    /// The offsets of the two elements in the value of an inline bucket.
    const FIRST: usize = 32;
    const SECOND: usize = 48;
    let mut bucket = inline(b"a", &[plain(b"k", b"v")]);
    for _ in 0..60 {
        // The keys "ab" and "b" end at the same byte, and share the value after it.
        bucket.key = b"ab".to_vec();
        bucket = inline(b"a", &[bucket, plain(b"", b"")]);
        bucket.value.copy_within(FIRST..SECOND, SECOND);
        let (pos, key_size) = (SECOND + 4, SECOND + 8);
        bucket.value[pos] = 17;
        bucket.value[key_size] = 1;
    }
    nested(1, |_| vec![bucket.clone()])
}

// Proves D5.
#[test]
fn every_command_ends_on_buckets_that_contain_themselves_or_have_several_parents() {
    for (name, database, reason) in [
        ("cycle", cycle(), "contains itself"),
        ("shared", shared_buckets(), "used in two places"),
        ("inline", shared_inline_buckets(), "used in two places"),
    ] {
        assert_all_commands_end(name, &database);
        let case = Case::with(|db| fs::write(db, database).unwrap());
        for line in ["ls -R db", "export db files", "redact --all db copy"] {
            let output = case.sh(&format!("{LIMITS}; boltfs {line} >/dev/null"));
            assert_failed(&output, 1, "boltfs: ");
            assert!(line != "ls -R db" || output.stderr.contains(reason));
        }
        case.sh_ok("test ! -e files; test ! -e copy");
    }
}

/// A depth at which a path for each level takes more than the limit on memory.
const DEPTH: usize = 5000;

// Proves D5.
#[test]
#[ignore = "slow: scripts/test --all"]
fn deep_nesting_is_no_damage_and_takes_little_memory() {
    let chain = |depth| nested(depth, |below| vec![paged(b"a", below)]);
    // The output of some commands is quadratic in the depth.
    assert_all_commands_end("deep", &chain(DEPTH / 10));
    Case::with(|db| fs::write(db, chain(DEPTH)).unwrap()).sh_ok(&format!(
        "{LIMITS}
         boltfs check db | grep ': sound'
         boltfs compact db compacted
         boltfs salvage db saved
         boltfs redact --all db redacted
         test $(boltfs ls -R saved | wc -l) = {}
         boltfs rm -r db a",
        DEPTH + 1
    ));
}

// Proves D5.
#[test]
#[ignore = "slow: scripts/test --all"]
fn damage_at_each_level_of_deep_nesting_takes_little_memory() {
    let outside = 1 << 30;
    let level = |below| vec![paged(b"a", below), paged(b"b", outside + below)];
    assert_all_commands_end("deep and damaged", &nested(DEPTH / 50, level));
    let case = Case::with(|db| fs::write(db, nested(DEPTH, level)).unwrap());
    for line in ["check db", "salvage db saved", "compact db compacted"] {
        let output = case.sh(&format!("{LIMITS}; boltfs {line} >/dev/null"));
        assert_eq!(output.code(), Some(1), "{output}");
    }
}
