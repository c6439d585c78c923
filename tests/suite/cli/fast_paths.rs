//! The fast paths of `ls`, `grep`, `rm -r`, `cat`, `diff` and `redact` do not change their results.

use std::fs;

use boltfs::bolt::Meta;

use crate::common::Oracle;
use crate::common::build::{Build, paged};
use crate::common::case::{Case, assert_failed};
use crate::common::fs::{bucket, database, tree, value};
use crate::common::rng::seeded;
use crate::common::tree::{Node, Tree};
use crate::ops::assert_refused;

fn case_with_content(content: &Tree) -> Case {
    Case::with(|db| fs::write(db, database(content, 4096)).unwrap())
}

#[test]
fn rm_takes_a_bucket_and_paths_inside_it_in_any_order() {
    let inner = bucket([("k", value("1")), ("c", bucket([("k", value("2"))]))]);
    let kept = || ("z", bucket([("k", value("3"))]));
    let content = tree([("a", bucket([("k", value("0")), ("b", inner)])), kept()]);
    for paths in ["a", "a a/b/c/k a/b", "a/b/c/k a", "a/k a/b/c a", "a a"] {
        let case = case_with_content(&content);
        let output = case.sh(&format!("boltfs rm -r db {paths}"));
        let stderr = output.expect_success().stderr;
        let counts = ": 3 keys deleted; 3 buckets deleted";
        assert!(stderr.contains(counts), "{paths}: {stderr}");
        tree([kept()]).assert_same(&case.content(), paths);
        Oracle::shared().assert_sound(&case.db());
    }
}

#[test]
fn corruption_in_a_bucket_is_not_skipped() {
    let case = Case::of_fixture("page-zeroed.db");
    assert_refused(&case, "rm -r db bad", "page 9 is all zeros");
    assert_failed(&case.boltfs(&["cat", "db", "bad/*"]), 1, "boltfs check");
    assert_failed(&case.boltfs(&["diff", "db", "db"]), 2, "boltfs check");
}

/// `ls -l` takes the path of a mount.
#[test]
fn ls_and_grep_find_each_readable_key_once() {
    let case = Case::new();
    case.sh_ok(
        r#"{ seq -f '{"path":"b/key-%05g","text":"v"}' 9000
             echo '{"path":"b/key-08300x/k","text":"v"}'; } | boltfs load sound"#,
    );
    let sound = fs::read(case.join("sound")).unwrap();
    // The damage follows the first batch, and the nested bucket.
    let at = sound.windows(10).position(|bytes| bytes == b"key-08700v").unwrap();
    for (damage, byte) in [(0..0, 0), (at + 5..at + 6, b'1'), (at & !4095..at | 4095, 0)] {
        let mut bytes = sound.clone();
        bytes[damage].fill(byte);
        fs::write(case.db(), bytes).unwrap();
        let expected = case.sh("boltfs ls -lR db | cut -c15-");
        let listed = case.boltfs(&["ls", "-R", "db"]);
        assert!(listed.text().lines().count() > 8500, "{}", listed.stderr);
        assert_eq!((listed.code(), &listed.stderr), (expected.code(), &expected.stderr));
        assert!(listed.stdout == expected.stdout);
        // `grep` enters the nested bucket where it is listed, and `ls -R` at the end.
        let keys = expected.text().replace("b/key-08300x/k\n", "").replace("x/\n", "x/k\n");
        for form in ["--raw", "--decoded"] {
            let found = case.boltfs(&["grep", "-l", form, "db", ""]);
            assert_eq!((found.is_success(), &found.stderr), (listed.is_success(), &listed.stderr));
            assert!(Some(&*found.text()) == keys.strip_prefix("b/\n"), "{form}");
        }
    }
}

#[test]
fn cat_prints_values_and_messages_in_order() {
    let keys = |a, b| bucket([("1", value(a)), ("2", value(b))]);
    let case = case_with_content(&tree([("a", keys("w", "x")), ("b", keys("y", "z"))]));
    let output = case.sh("not boltfs cat db '*/*' a/none '*/2' 2>&1");
    let text = output.expect_success().text();
    let is_in_order = text.starts_with("wxyzboltfs: ") && text.ends_with("\nxz");
    assert!(is_in_order, "{text}");
    assert_failed(&case.sh("boltfs cat db a/1 > /dev/full"), 1, "No space");
}

#[test]
fn diff_names_exactly_the_keys_that_differ() {
    seeded(0x9c07_fe53_e97a, 10, |_, rng| {
        let mut old = Tree::default();
        let mut new = Tree::default();
        let mut expected = Vec::new();
        for n in 0..500 {
            let name = format!("k{n:03}");
            let same = || Some(value([b'a'; 50]));
            let inside = |text| Some(bucket([("k", value(text))]));
            let (before, after, paths): (_, _, &[&str]) = match rng.below(40) {
                0 => (same(), None, &[""]),
                1 => (None, same(), &[""]),
                2 => (same(), Some(value([b'b'; 50])), &[""]),
                3 => (inside("1"), inside("2"), &["/k"]),
                4 => (same(), inside("1"), &["", "/", "/k"]),
                5 => (inside("1"), inside("1"), &[]),
                _ => (same(), same(), &[]),
            };
            let entry = |node| (name.clone().into_bytes(), node);
            old.nodes.extend(before.map(entry));
            new.nodes.extend(after.map(entry));
            expected.extend(paths.iter().map(|end| format!("b/{name}{end}")));
        }
        let case = case_with_content(&tree([("b", Node::Bucket(old))]));
        let new = database(&tree([("b", Node::Bucket(new))]), 1024);
        fs::write(case.join("new"), new).unwrap();
        let text = case.boltfs(&["diff", "--stat", "db", "new"]).text();
        let paths = text.lines().filter_map(|line| line.split_once('|'));
        let mut found: Vec<_> = paths.map(|(path, _)| path.trim()).collect();
        found.sort_unstable();
        assert_eq!(found, expected);
    });
}

#[test]
fn cat_prints_short_and_long_values_in_order() {
    const LONG: usize = 1536 << 10;
    let length = |n: usize| if n % 300 == 7 { LONG } else { n % 500 };
    let values = (0..1000).map(|n| vec![b'a' + (n % 26) as u8; length(n)]);
    let mut keys = Tree::default();
    let mut expected = Vec::new();
    for (n, bytes) in values.enumerate() {
        expected.extend_from_slice(&bytes);
        keys.nodes.insert(format!("{n:04}").into(), value(bytes));
    }
    let case = case_with_content(&tree([("b", Node::Bucket(keys))]));
    let printed = case.boltfs(&["cat", "db", "b/*"]).expect_success();
    assert!(printed.text().as_bytes() == expected);
}

#[test]
fn redact_terminates_on_a_bucket_cycle() {
    let mut build = Build::new(4096);
    let page = build.next();
    build.leaf(&[paged(b"again", page)]);
    let root = build.leaf(&[paged(b"b", page)]);
    let meta = |txid| Meta { root, ..build.meta(txid) };
    let case = Case::with(|db| fs::write(db, build.file_with(meta(2), meta(3))).unwrap());
    let output = case.sh("ulimit -v 4000000; boltfs redact --all db out");
    assert_failed(&output, 1, "contains itself");
}
