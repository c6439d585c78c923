//! Random edits with `--int`, through a mount, a recovered journal, an export and the commands. The
//! model has the names and values that the manual promises.

use std::collections::BTreeMap;

use super::{case_of, id};
use crate::common::environment::commit_unsafe_edits;
use crate::common::rng::{Rng, seeded};
use crate::common::tree::{Node, Tree};

const LIMIT: u64 = 1 << 56;

/// The sequence of each bucket. No generated ID is a little above it, so no commit may raise it.
const SEQUENCE: u64 = 1000;

type Bucket = BTreeMap<Vec<u8>, Vec<u8>>;

fn random_number(rng: &mut Rng) -> u64 {
    match rng.below(4) {
        0 => LIMIT - 1 - rng.below(2) as u64,
        1 => rng.next() >> 8,
        _ => rng.below(6) as u64,
    }
}

fn as_number(bytes: &[u8]) -> Option<u64> {
    Some(u64::from_be_bytes(bytes.try_into().ok()?)).filter(|number| *number < LIMIT)
}

/// Returns a key, and its name.
fn random_key(rng: &mut Rng) -> (Vec<u8>, String) {
    let number = random_number(rng);
    let key = match rng.below(7) {
        0 | 1 => number.to_string().into_bytes(),
        2 => rng.pick(&["007", "-1", "+1", "1.5", "72057594037927936", "k"]).as_bytes().to_vec(),
        3 => id(u64::MAX - rng.below(3) as u64),
        _ => id(number),
    };
    let name = name_of(&key);
    (key, name)
}

fn name_of(key: &[u8]) -> String {
    if let Some(number) = as_number(key) {
        return number.to_string();
    }
    let Ok(text) = str::from_utf8(key) else {
        return format!("0x{}", crate::common::tree::to_hex(key));
    };
    match text.parse::<u64>() {
        Ok(number) if number < LIMIT && number.to_string() == text => format!("%3{text}"),
        _ => text.to_owned(),
    }
}

/// Returns a bucket whose values are all numbers, all text, or both.
fn random_bucket(rng: &mut Rng) -> Bucket {
    let numbers_in_four = *rng.pick(&[0, 2, 4]);
    let entries = (0..rng.below(8)).map(|_| {
        let number = random_number(rng);
        let is_number = rng.below(4) < numbers_in_four;
        (random_key(rng).0, if is_number { id(number) } else { number.to_string().into_bytes() })
    });
    entries.collect()
}

fn tree_of(buckets: &[Bucket]) -> Tree {
    let node = |bucket: &Bucket| {
        let nodes = bucket.iter().map(|(key, value)| (key.clone(), Node::Value(value.clone())));
        Node::Bucket(Tree { seq: SEQUENCE, nodes: nodes.collect() })
    };
    Tree { seq: 0, nodes: (0..).zip(buckets).map(|(n, bucket)| (id(n), node(bucket))).collect() }
}

/// Returns the output of `grep -r ''` on `buckets`, sorted.
fn listing(buckets: &[Bucket]) -> Vec<String> {
    let mut lines = Vec::new();
    for (index, bucket) in buckets.iter().enumerate() {
        for (key, value) in bucket {
            let text = as_number(value).map(|number| number.to_string());
            let text = text.unwrap_or_else(|| String::from_utf8_lossy(value).into_owned());
            lines.push(format!("{index}/{}:{text}", name_of(key)));
        }
    }
    lines.sort();
    lines
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Way {
    Mount,
    Recovery,
    PartialRecovery,
    Export,
    Commands,
}

/// Makes one edit in the model `buckets`, whose last commit has `committed`. Returns its command.
fn random_edit(rng: &mut Rng, way: Way, committed: &[Bucket], buckets: &mut [Bucket]) -> String {
    let index = rng.below(buckets.len());
    let (before, bucket) = (&committed[index], &mut buckets[index]);
    let (mut key, mut name) = random_key(rng);
    let unedited: Vec<_> =
        before.keys().filter(|key| bucket.get(*key) == before.get(*key)).collect();
    if !unedited.is_empty() && rng.one_in(2) {
        key = rng.pick(&unedited).to_vec();
        name = name_of(&key);
        if rng.one_in(3) {
            bucket.remove(&key);
            let rm = if way == Way::Commands { "boltfs rm --int db " } else { "rm dir/" };
            return format!("{rm}{index}/{name}");
        }
    }
    // An operand finds an existing key by its spelling, which other tests cover.
    let has_twin = bucket.keys().any(|other| name_of(other) == format!("%3{name}"));
    if way == Way::Commands && has_twin && !bucket.contains_key(&key) {
        return String::new();
    }
    let number = random_number(rng);
    let is_number = match before.get(&key) {
        Some(old) => as_number(old).is_some(),
        None => before.is_empty() || before.values().any(|value| as_number(value).is_some()),
    };
    bucket.insert(key, if is_number { id(number) } else { number.to_string().into_bytes() });
    let write = if way == Way::Commands { "| boltfs put --int db " } else { ">dir/" };
    format!("printf {number} {write}{index}/{name}")
}

fn edit_in(way: Way, first_seed: u64) {
    seeded(first_seed, 20, |_, rng| {
        let mut committed: Vec<_> = (0..3).map(|_| random_bucket(rng)).collect();
        let case = case_of(&tree_of(&committed));
        let flags = *rng.pick(&["--int", "--int --values all", "--int --names hex"]);
        let (open, show) = match way {
            Way::Commands => (String::new(), format!("boltfs grep {flags} db ''")),
            Way::Export => (format!("boltfs export {flags} db dir"), "cd dir; grep -r '' *".into()),
            _ => (format!("boltfs {flags} db mnt; ln -s mnt dir"), "cd dir; grep -r '' *".into()),
        };
        let shown = case.sh_ok(&format!("{open}\n{show} || test $? = 1")).text();
        let mut lines: Vec<_> = shown.lines().collect();
        lines.sort_unstable();
        assert_eq!(lines, listing(&committed));

        let mut buckets = committed.clone();
        let mut script = Vec::new();
        for _ in 0..rng.range(1, 12) {
            script.push(random_edit(rng, way, &committed, &mut buckets));
            if way == Way::Commands {
                committed.clone_from(&buckets);
            }
        }
        case.sh_ok(&script.join("\n"));
        let values = if flags.contains("--values") { "--values all" } else { "" };
        let finish = match way {
            Way::Mount => "boltfs umount mnt".to_owned(),
            Way::Recovery | Way::PartialRecovery => {
                case.kill();
                let how = if way == Way::Recovery { "--recover" } else { "--recover-partial" };
                format!("boltfs {how} {values} db mnt; boltfs umount mnt")
            }
            Way::Export => "boltfs apply dir".to_owned(),
            Way::Commands => String::new(),
        };
        case.sh_ok(&finish);
        tree_of(&buckets).assert_same(&case.content(), &script.join("; "));
    });
}

// Proves N8, V330.
#[test]
fn edits_in_a_mount_and_by_commands_match_the_model() {
    commit_unsafe_edits();
    edit_in(Way::Mount, 0x1a7_0000);
    edit_in(Way::Commands, 0x1a7_1000);
}

// Proves V333.
#[test]
fn recovered_and_applied_edits_match_the_model() {
    commit_unsafe_edits();
    edit_in(Way::Recovery, 0x1a7_2000);
    edit_in(Way::PartialRecovery, 0x1a7_3000);
    edit_in(Way::Export, 0x1a7_4000);
}
