//! `boltfs ls` lists ranges of keys as bbolt's cursor does.

use boltfs::value::name::{self, Parent};

use crate::common::case::{Case, assert_failed, while_in_use};
use crate::common::oracle::{Bulk, Options, Oracle, Range};
use crate::common::rng::{Floor, Rng, assert_floor, seeded};
use crate::common::tree::{Edit, Node, Tree, to_hex};

/// Returns a key from a small alphabet, so that keys are prefixes of each other, and their names
/// are text, escaped or in hex.
fn random_key(rng: &mut Rng) -> Vec<u8> {
    let len = if rng.one_in(30) { 130 } else { rng.range(1, 6) };
    (0..len).map(|_| *rng.pick(b"\x00\xff/%*0xabc-")).collect()
}

/// Creates the bucket `b` with up to three levels of pages, and a gap where keys were deleted.
fn random_database(rng: &mut Rng) -> (Case, Vec<Vec<u8>>) {
    let count = *rng.pick(&[0, 3, 60, 2500]);
    let mut node = |_| {
        let node = if rng.one_in(20) {
            Node::Bucket(Tree::default())
        } else {
            Node::Value(vec![0; rng.below(200)])
        };
        (random_key(rng), node)
    };
    let mut bucket = Tree { seq: 0, nodes: (0..count).map(&mut node).collect() };
    let keys: Vec<_> = bucket.nodes.keys().cloned().collect();
    let root = |bucket: &Tree| Tree {
        seq: 0,
        nodes: [(b"b".to_vec(), Node::Bucket(bucket.clone()))].into(),
    };
    let full = root(&bucket);
    bucket.nodes.retain(|key, _| !key.starts_with(b"a"));
    let script: [Vec<Edit>; 2] = [full.as_edits(), full.edits_to(&root(&bucket))];
    let options = Options { page_size: Some(1024), ..Options::default() };
    (Case::with(|db| drop(Oracle::shared().edit(db, &script, options).unwrap())), keys)
}

fn random_range(rng: &mut Rng, keys: &[Vec<u8>]) -> Range {
    let mut bound = || match rng.below(3) {
        0 => None,
        1 if !keys.is_empty() => Some(rng.pick(keys).clone()),
        _ => Some(random_key(rng)),
    };
    let (mut from, mut to) = (bound(), bound());
    if to.is_some() && from > to && !rng.one_in(10) {
        std::mem::swap(&mut from, &mut to);
    }
    let limit = rng.one_in(2).then(|| *rng.pick(&[0, 1, 2, 10, 300]));
    Range { from, to, reverse: rng.one_in(2), limit }
}

fn whole_name(key: &[u8]) -> String {
    let mut name = Vec::new();
    name::NameStyle::default().encode_whole_into(&mut name, key, Parent::Other);
    String::from_utf8(name).unwrap()
}

fn options_of(range: &Range, rng: &mut Rng) -> String {
    let mut options = String::new();
    for (flag, key) in [("--from", &range.from), ("--to", &range.to)] {
        let Some(key) = key else { continue };
        let spellings =
            [whole_name(key), format!("b/{}", whole_name(key)), format!("0x{}", to_hex(key))];
        options += &format!(" {flag} '{}'", rng.pick(&spellings));
    }
    options.extend(range.reverse.then_some(" --reverse"));
    options.extend(range.limit.map(|limit| format!(" --limit {limit}")));
    options
}

// Proves U101.
#[test]
fn a_range_has_the_keys_of_bbolts_cursor() {
    let mut listed = 0;
    seeded(0x7a9e, 40, |_, rng| {
        let (case, keys) = random_database(rng);
        for _ in 0..6 {
            let range = random_range(rng, &keys);
            let expected = Oracle::shared().range(&case.db(), b"b", &range).unwrap();
            let expected: Vec<_> = expected.iter().map(|key| whole_name(key)).collect();
            let options = options_of(&range, rng);
            let list = |flags: &str| -> Vec<String> {
                let lines = case.sh_ok(&format!("boltfs ls db b {options} {flags}")).text();
                lines.lines().map(|line| line["b/".len()..].replace('/', "")).collect()
            };
            assert_eq!(list(""), expected, "{options}");
            assert_eq!(while_in_use(&case.db(), || list("--snapshot")), expected, "{options}");
            listed += usize::from(!expected.is_empty());
        }
    });
    assert_floor("ranges with keys", listed, Floor { quick: 4, full: 80 });
}

// Proves U101.
#[test]
fn a_range_is_longer_than_one_seek_and_reads_no_other_leaf() {
    let bulk = Bulk { keys: 30_000, value: 1000, ..Bulk::default() };
    let case =
        Case::with(|db| Oracle::shared().create_bulk(db, &bulk, Options::default()).unwrap());
    case.sh_ok(
        r"boltfs ls db bucket-000000 --from key-00010000 --reverse |
              cmp - <(seq -f bucket-000000/key-%08g 29999 -1 10000)
          for offset in $(grep -abo key-00005000 db | cut -d: -f1); do
              dd if=/dev/zero of=db bs=4096 seek=$((offset / 4096)) count=1 conv=notrunc
          done
          not boltfs ls db bucket-000000 --to key-00006000 >/dev/null",
    );
    let list = |flags: &str| {
        case.sh_ok(&format!("boltfs ls db bucket-000000 --reverse --limit 2 {flags}")).text()
    };
    let last = "bucket-000000/key-00029999\nbucket-000000/key-00029998\n";
    assert_eq!(list(""), last);
    assert_eq!(while_in_use(&case.db(), || list("--snapshot")), last);
}

#[test]
fn a_range_applies_to_the_root_to_patterns_and_to_etcd() {
    let case = Case::rich();
    let list = |operands: &str| case.sh_ok(&format!("boltfs ls db {operands}")).text();
    assert_eq!(list("--from c --reverse"), "d/\nc/\n");
    assert_eq!(list("'b/[elt]*' --to m --reverse"), "b/line\nb/empty\n");
    assert_eq!(list("-R --limit 2"), "b/\nc/\n");
    assert_failed(&case.boltfs(&["ls", "db", "b", "--from", "0x123"]), 1, "two hex digits");
    assert_failed(&case.boltfs(&["ls", "db", "b", "--to", ""]), 1, "is a variable empty?");
    Case::cluster().sh_ok(
        "boltfs ls db /registry | tac | tail -n +2 >expected
         last=$(head -n 1 expected)
         boltfs ls db /registry --reverse --to ${last#.etcd} | cmp - expected",
    );
}
