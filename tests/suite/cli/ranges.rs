//! `boltfs ls` lists ranges of keys as bbolt's cursor does.

use boltfs::value::name::{self, Parent};
use sha2::{Digest, Sha256};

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
            let mut options = options_of(&range, rng);
            // Some random keys look like numbers.
            if case.sh(&format!("boltfs ls db b {options}")).stderr.contains("add --force") {
                options += " --force";
            }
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

/// Creates the bucket `b` with `keys`.
fn case_with_keys(keys: impl Iterator<Item = Vec<u8>>) -> Case {
    let bucket = Tree { seq: 0, nodes: keys.map(|key| (key, Node::Value(vec![0; 200]))).collect() };
    let root = Tree { seq: 0, nodes: [(b"b".to_vec(), Node::Bucket(bucket))].into() };
    Case::with(|db| {
        drop(Oracle::shared().edit(db, &[root.as_edits()], Options::default()).unwrap())
    })
}

fn count_listed(case: &Case, operands: &str) -> usize {
    case.sh_ok(&format!("boltfs ls db {operands}")).text().lines().count()
}

/// Returns the key of the record with this number.
type KeyOf = fn(u64) -> Vec<u8>;

/// Returns the Unix time at the start of a day of 2026, counted from 1.
fn day(number: u64) -> u64 {
    1_767_225_600 + (number - 1) * 86_400
}

#[test]
fn the_hint_for_a_bound_of_another_form_selects_the_intended_keys() {
    let go_time =
        |n| [&[1][..], &(day(n) + 62_135_596_800).to_be_bytes(), b"\0\0\0\0\xff\xff"].concat();
    let forms: [(KeyOf, &[&str]); 9] = [
        (|n| n.to_be_bytes().into(), &["10", "b/10", "0x0a", "0x0000000a"]),
        (|n| (n as u32).to_be_bytes().into(), &["10", "$(boltfs name --int 10)"]),
        (|n| if n < 20 { n.to_be_bytes().into() } else { format!("name{n}").into() }, &["10"]),
        (|n| [&n.to_be_bytes()[..], b"alice"].concat(), &["10"]),
        (|n| day(n).to_be_bytes().into(), &["2026-01-10", "1768003200"]),
        (
            |n| (day(n) as u32).to_be_bytes().into(),
            &["2026-01-10", "$(boltfs name --int 1768003200)"],
        ),
        (
            |n| (day(n) * 1_000_000_000).to_be_bytes().into(),
            &["2026-01-10T01:00+01:00", "1768003200"],
        ),
        (|n| [&(day(n) as u32).to_be_bytes()[..], b"sensor"].concat(), &["1768003200"]),
        (go_time, &["2026-01-10"]),
    ];
    for (key, bounds) in forms {
        let case = case_with_keys((1..=600).map(key));
        for bound in bounds {
            for (operands, expected) in
                [("b --to", 10), ("'b/*' --from", 591), ("--snapshot b --to", 10)]
            {
                let list = || case.sh(&format!("boltfs ls db {operands} {bound}")).expect_failure();
                let refused =
                    if operands.starts_with('-') { while_in_use(&case.db(), list) } else { list() };
                assert_eq!(refused.text(), "");
                let bound = refused.advice("use its encoded name");
                assert_eq!(
                    count_listed(&case, &format!("{operands} {bound}")),
                    expected,
                    "{refused}"
                );
            }
        }
    }
}

#[test]
fn a_date_gets_no_encoded_name_among_keys_that_only_resemble_times() {
    fn random(n: u64) -> Vec<u8> {
        Sha256::digest(n.to_be_bytes())[..16].to_vec()
    }
    let forms: [(&str, KeyOf); 7] = [
        ("UUIDv4", random),
        ("KSUID", |n| [&((day(n) - 1_400_000_000) as u32).to_be_bytes()[..], &random(n)].concat()),
        ("UUIDv7", |n| {
            [&(day(n) * 1000).to_be_bytes()[2..], b"\x7a\x18", &random(n)[8..]].concat()
        }),
        ("Snowflake, 2015", |n| (((day(n) - 1_420_070_400) * 1000) << 22).to_be_bytes().into()),
        ("Snowflake, 2010", |n| (((day(n) - 1_288_834_974) * 1000) << 22).to_be_bytes().into()),
        ("a counter, then a time", |n| if n < 50 { n } else { day(n) }.to_be_bytes().into()),
        ("a tag and an ID", |n| [&[1][..], &n.to_be_bytes(), b"suffix"].concat()),
    ];
    for (form, key) in forms {
        let case = case_with_keys((1..=100).map(key));
        for date in ["2026-02-01", "2026-02", "20260201", "2026", "01-02-2026"] {
            // Digits alone are also an ID.
            if !date.contains('-') && form != "UUIDv4" {
                continue;
            }
            let refused = case.sh(&format!("boltfs ls db b --to {date}")).expect_failure();
            assert!(!refused.stderr.contains("encoded name"), "{form}: {refused}");
        }
    }
}

#[test]
fn a_bound_that_fits_the_keys_is_accepted() {
    let id: KeyOf = |n| if n == 100 { b"meta".into() } else { n.to_be_bytes().into() };
    let rows: [(KeyOf, &str, usize); 11] = [
        (id, "--from 0x00 --to 0xffff", 100),
        (id, "--from 0x000000000000000a00", 90),
        (id, "--from meta", 1),
        (id, "--to 10 --force", 99),
        (|n| (day(n) * 1_000_000_000).to_be_bytes().into(), "--from 0x18", 100),
        (|n| [&b"u"[..], &n.to_be_bytes()].concat(), "--from u --to v", 100),
        (|n| [*b"user", (n as u32).to_be_bytes()].concat(), "--from user --to v", 100),
        (|n| [*b"2026", (n as u32).to_be_bytes()].concat(), "--from 2025", 100),
        (|n| [n.to_be_bytes(), [7; 8]].concat(), "--from 0x000000000000000b", 90),
        (|n| format!("{n:08}").into(), "--from 0000009", 11),
        (|n| if n == 1 { vec![0, 0, 0, 1] } else { format!("n{n}").into() }, "--from m", 99),
    ];
    for (key, range, expected) in rows {
        assert_eq!(
            count_listed(&case_with_keys((1..=100).map(key)), &format!("b {range}")),
            expected,
            "{range}"
        );
    }
    assert_failed(&case_with_keys((1..=100).map(id)).sh("boltfs ls db b --to m"), 1, "is text");
}

#[test]
fn hex_without_its_prefix_is_refused_among_hashes() {
    for width in [16, 20, 32] {
        let keys = || (0..300u32).map(|n| Sha256::digest(n.to_be_bytes())[..width].to_vec());
        let case = case_with_keys(keys());
        for byte in [0x80, 0xa0, 0xd4] {
            let refused = case.sh(&format!("boltfs ls db b --from {byte:x}")).expect_failure();
            let range = format!("b --from {}", refused.advice("use its encoded name"));
            assert_eq!(count_listed(&case, &range), keys().filter(|key| key[0] >= byte).count());
        }
    }
}

/// Asserts that a line of `ls OPERANDS` splits its output, also after the key has been deleted.
fn assert_line_is_a_bound(case: &Case, operands: &str, rng: &mut Rng) {
    let list = |options: &str| -> Vec<String> {
        let output = case.sh_ok(&format!("boltfs ls {options} {operands}"));
        output.text().lines().map(String::from).collect()
    };
    let all = list("db --limit 1000");
    let at = rng.below(all.len());
    let path = &all[at];
    let context = format!("{path} in ls {operands}: {all:?}");
    assert_eq!(list(&format!("db --limit 1000 --to '{path}'")), all[..=at], "{context}");
    let page =
        while_in_use(&case.db(), || list(&format!("db --snapshot --limit 3 --from '{path}'")));
    assert_eq!(page, all[at..all.len().min(at + 3)], "{context}");
    let back = list(&format!("db --reverse --limit 2 --to '{path}'"));
    assert!(back.iter().eq(all[..=at].iter().rev().take(2)), "{context}");
    if !path.ends_with('/') {
        case.sh_ok(&format!("cp db less; boltfs rm less '{path}'"));
        assert_eq!(list(&format!("less --force --from '{path}'")), all[at + 1..], "{context}");
    }
}

// Proves U121.
#[test]
fn every_printed_path_is_a_bound_of_the_same_command() {
    seeded(0x7a9f, 20, |_, rng| {
        for (root, operands) in [
            ("", &["", "p", "q p", "'*'", "'p/*'", "'*/a*'", "-d '*/*'", "--names text p"][..]),
            (".etcd/", &[".etcd", "/p", "/q /p", "'/p/*'", "'/?/a*'", "-d '.etcd/?/*'"]),
        ] {
            let (case, special) = if root.is_empty() {
                (Case::new(), ["p%2Fa", "a%2F"])
            } else {
                (Case::cluster(), ["a%", "%"])
            };
            let mut lines = String::new();
            for bucket in ["p", "q"] {
                let optional = ["a-b", "a0/k", "a%25", "b c", "ab%FF", special[0], special[1]];
                for name in optional.into_iter().filter(|_| !rng.one_in(4)).chain(["a/x", "a/y"]) {
                    let value = "v".repeat(3000);
                    lines +=
                        &format!("{{\"path\":\"{root}{bucket}/{name}\",\"text\":\"{value}\"}}\n");
                }
            }
            std::fs::write(case.join("lines"), lines).unwrap();
            case.sh_ok("boltfs load db lines");
            for operands in operands {
                assert_line_is_a_bound(&case, operands, rng);
            }
        }
    });
}

// Proves U121.
#[test]
fn a_bound_outside_the_listing_is_a_key_with_slashes() {
    let case = case_with_keys(["/a", "/c", "c/a", "c/d", "d"].map(Vec::from).into_iter());
    for (operands, expected) in
        [("b --from c/c", 2), ("'*' --from c/c", 2), ("'b/*' --to c/", 2), ("b --from /b", 4)]
    {
        assert_eq!(count_listed(&case, operands), expected, "{operands}");
    }
    let other =
        Case::cluster().sh("boltfs ls db /registry/configmaps --from /registry/secrets/shop");
    assert_failed(&other, 1, "not a path of this listing");
}

#[test]
fn a_path_whose_name_is_in_another_listed_bucket_is_refused() {
    let case = Case::new();
    case.sh_ok(
        r#"for bucket in bodies headers; do
               printf "{\"path\":\"$bucket/k%03d\",\"text\":\"%0200d\"}\n" $(seq -f '%g 0' 300)
           done | boltfs load db
           echo v | boltfs put db headers/k100x"#,
    );
    for (operands, in_each, at_position) in
        [("bodies headers --to headers/k100", 200, 400), ("'[bh]?*' --from bodies/k100", 403, 502)]
    {
        let list = |flags| case.sh(&format!("boltfs ls db {operands} {flags}")).expect_failure();
        assert_failed(&while_in_use(&case.db(), || list("--snapshot")), 1, "ambiguous");
        let refused = list("");
        assert_eq!(refused.text(), "");
        let (without_bound, _) = operands.rsplit_once(' ').unwrap();
        let name = refused.advice("to limit each bucket, give only the name");
        assert_eq!(count_listed(&case, &format!("{without_bound} {name}")), in_each);
        for flags in ["--force", "--limit 1000"] {
            assert_eq!(count_listed(&case, &format!("{operands} {flags}")), at_position);
        }
    }
    assert_eq!(count_listed(&case, "bodies headers --to headers/k100x"), 401);
}
