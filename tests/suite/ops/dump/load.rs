//! Loads of hand-written lines, into new and existing databases.

use std::fmt::Write;

use super::{load, read_content};
use crate::common::case::{Case, assert_failed};
use crate::common::environment::commit_unsafe_edits;
use crate::common::fs::{bucket, tree, value};
use crate::common::rng::seeded;

const FIXTURE: &str = r#"{"path": "users/bob", "text": "away\n"}
{"json": {"id": 18446744073709551617, "tags": ["a b", 1.50]}, "path": "users/alice"}
{"path":"users/a%2Fb","value":"plain"}
{"path":"jobs/done/0x61","base64":"AP8="}
{"path":"empty/"}
{"path":"users/n","value":7}
"#;

// Proves U11.
#[test]
fn line_endings_and_blank_lines_do_not_affect_a_load() {
    let users = bucket([
        ("a/b", value("plain")),
        ("alice", value(r#"{"id":18446744073709551617,"tags":["a b",1.50]}"#)),
        ("bob", value("away\n")),
        ("n", value("7")),
    ]);
    let jobs = bucket([("done", bucket([("a", value([0, 0xff]))]))]);
    let expected = tree([("empty", bucket([])), ("jobs", jobs), ("users", users)]);
    for saved in [
        FIXTURE.to_owned(),
        FIXTURE.trim_end().to_owned(),
        format!("\u{feff}{}", FIXTURE.replace('\n', "\r\n")),
        format!("\n{}", FIXTURE.replace('\n', " \n\t\n")),
    ] {
        let case = Case::new();
        let created = load(&case, &["new"], &saved).expect_success();
        assert_eq!(created.stderr, "boltfs: created new: 4 buckets, 5 keys\n");
        expected.assert_same(&read_content(&case, "new"), &saved);
    }
}

// Proves U11.
#[test]
fn the_order_of_the_lines_does_not_matter() {
    let case = Case::rich();
    let dump = case.sh_ok("boltfs sequence db c 9; boltfs dump db").text();
    seeded(0xe857_c581_c6fd, 12, |seed, rng| {
        let mut lines: Vec<_> = dump.lines().collect();
        for _ in 0..rng.range(1, 6) {
            let a = rng.below(lines.len());
            let b = rng.below(lines.len());
            lines.swap(a, b);
        }
        let name = seed.to_string();
        load(&case, &[&name], lines.join("\n")).expect_success();
        case.content().assert_same(&read_content(&case, &name), &name);
    });
}

// Proves U48.
#[test]
fn load_is_one_commit_that_keeps_other_keys_and_higher_sequences() {
    let case = Case::rich();
    case.boltfs(&["sequence", "db", "b", "9"]).expect_success();
    let before = case.content();
    let long = "k".repeat(300);
    let lines = format!(
        r#"{{"path":"b","sequence":2}}
        {{"path":"b/text","text":"other\n"}}
        {{"path":"b/{long}","text":"long"}}
        {{"path":"c","sequence":5}}
        {{"path":"c/deep/new/k","json":[1]}}
        {{"path":"e/k","text":""}}"#
    );
    let dry = load(&case, &["-n", "db"], &lines).expect_success();
    assert!(dry.stderr.contains("3 keys added"), "{dry}");
    load(&case, &["-n", "new"], &lines).expect_success();
    assert!(!case.join("new").exists());
    load(&case, &["--output", "out", "db"], &lines).expect_success();
    before.assert_same(&case.content(), "the original");

    let done = load(&case, &["--backup", "old", "db"], &lines).expect_success();
    assert!(done.stderr.contains("committed transaction 4"), "{done}");
    let mut expected = before.clone();
    let b = expected.bucket_mut(&[b"b".to_vec()]).unwrap();
    b.nodes.insert(b"text".to_vec(), value("other\n"));
    b.nodes.insert(long.into(), value("long"));
    let c = expected.bucket_mut(&[b"c".to_vec()]).unwrap();
    c.seq = 5;
    let deep = bucket([("k", value("v")), ("new", bucket([("k", value("[1]"))]))]);
    c.nodes.insert(b"deep".to_vec(), deep);
    let e = bucket([("k", value(""))]);
    expected.nodes.insert(b"e".to_vec(), e);
    expected.assert_same(&case.content(), "the database");
    expected.assert_same(&read_content(&case, "out"), "the output");
    before.assert_same(&read_content(&case, "old"), "the backup");
}

// Proves V17.
#[test]
fn strict_refuses_a_rounded_number_and_accepts_ids_without_a_sequence() {
    let case = Case::rich();
    let before = case.content();
    let rounded = r#"{"path":"b/json","json":{"id":9223940723929200000,"name":"x"}}"#;
    assert_failed(&load(&case, &["--strict", "db"], rounded), 1, "b/json");
    before.assert_same(&case.content(), "refused");

    let record = r#"{"path":"jobs/0x0000000000000003","text":"x"}"#;
    for database in ["db", "new"] {
        load(&case, &["--strict", database], record).expect_success();
        assert_eq!(read_content(&case, database).bucket(&[b"jobs".to_vec()]).unwrap().seq, 3);
    }
}

// Proves V17.
#[test]
fn ids_above_the_sequence_are_reported_for_a_new_file_and_raise_it_in_another() {
    commit_unsafe_edits();
    for keys in
        [["0x0000000000000002", "0x0000000000000009"], ["0x02000000", "0x09000000"], ["2", "9"]]
    {
        let records = keys.map(|key| format!("{{\"path\":\"u/{key}\",\"json\":{{}}}}\n"));
        let with_sequence =
            |sequence| format!(r#"{}{{"path":"u","sequence":{sequence}}}"#, records.concat());
        let case = Case::new();
        let first = format!(r#"{}{{"path":"u","sequence":2}}"#, records[0]);
        load(&case, &["--strict", "existing"], first).expect_success();
        let refused = load(&case, &["--strict", "new"], with_sequence(1));
        assert_failed(&refused, 1, r#"in the input: {"path":"u","sequence":9}"#);
        let warned = load(&case, &["-n", "new"], with_sequence(1)).expect_success();
        assert!(warned.stderr.contains("warning"), "{warned}");
        load(&case, &["--strict", "new"], with_sequence(9)).expect_success();
        for database in ["db", "existing"] {
            load(&case, &["--strict", database], with_sequence(1)).expect_success();
            assert_eq!(read_content(&case, database).bucket(&[b"u".to_vec()]).unwrap().seq, 9);
        }
        // A sequence of 0 means that the application has its own counter.
        load(&case, &["--strict", "unused"], with_sequence(0)).expect_success();
        let sample = concat!(env!("CARGO_MANIFEST_DIR"), "/examples/cluster.db");
        std::fs::copy(sample, case.join("etcd")).unwrap();
        let nested = with_sequence(0).replace(r#""u"#, r#""cluster/u"#);
        load(&case, &["--strict", "etcd"], nested).expect_success();
    }
}

// Proves U48.
#[test]
#[ignore = "slow: scripts/test --all"]
fn dump_and_load_need_less_memory_than_the_data() {
    let case = Case::new();
    let text = "x".repeat(2000);
    let mut lines = String::new();
    for n in 0..24_000 {
        let path = format!("big/{:02}/{n:05}", n / 1000);
        writeln!(lines, r#"{{"path":"{path}","text":"{text}"}}"#).unwrap();
    }
    std::fs::write(case.join("in"), lines).unwrap();
    // The limit is for the heap and the stacks of threads, not for mapped files.
    let limited = "ulimit -d 40000
        boltfs load new in
        boltfs dump new | boltfs load db
        boltfs dump db | grep -c xxx";
    assert_eq!(case.sh_ok(limited).text(), "24000\n");
}

// Proves U48.
#[test]
fn only_the_owner_can_read_a_new_database() {
    let output = Case::new().sh("umask 0; boltfs dump db | boltfs load new; stat -c %a new");
    assert_eq!(output.expect_success().text(), "600\n");
}

// Proves U11.
#[test]
fn a_dump_with_a_top_level_key_is_loaded() {
    let dump = r#"{"path":"","format":1}
{"path":"a","text":"top"}
{"path":"b","bucket":true,"sequence":0}
{"path":"b/k","text":"value"}
{"path":"","end":true}
"#;
    let reversed: String = dump.split_inclusive('\n').rev().collect();
    let changed = dump.replace("top", "changed");
    let case = Case::new();
    for (database, lines, top) in [
        ("new", dump, "top"),
        ("reversed", &reversed, "top"),
        ("db", dump, "top"),
        ("db", &changed, "changed"),
    ] {
        load(&case, &[database], lines).expect_success();
        let expected = tree([("a", value(top)), ("b", bucket([("k", value("value"))]))]);
        expected.assert_same(&read_content(&case, database), lines);
    }
    case.sh_ok("boltfs dump db | boltfs load copy; boltfs diff db copy");
    load(&case, &["nested"], r#"{"path":"a/k","text":"v"}"#).expect_success();
    for [old, new] in [["new", "db"], ["nested", "db"], ["db", "nested"]] {
        let output = case.boltfs(&["diff", old, new]);
        assert!(output.code() == Some(1) && output.text().contains("changed"), "{output}");
    }
}

/// Many changed values are screened by several threads, which take them in chunks.
#[test]
fn each_unsafe_edit_among_many_is_found() {
    const KEYS: usize = 5000;
    let lines = |json_of: &dyn Fn(usize) -> &'static str| {
        let mut lines = String::new();
        for n in 0..KEYS {
            let (bucket, text) = (n / 1700, json_of(n));
            writeln!(lines, r#"{{"path":"b{bucket}/k{n:04}","text":"{text}"}}"#).unwrap();
        }
        lines
    };
    let case = Case::new();
    load(&case, &["db"], lines(&|_| "[1]")).expect_success();
    let unsafe_keys = [0, 255, 256, 1699, 1700, 3000, KEYS - 1];
    let spoiled = lines(&|n| if unsafe_keys.contains(&n) { "[2" } else { "[2]" });
    let refusal = load(&case, &["--strict", "db"], &spoiled);
    assert_failed(&refusal, 1, "7 unsafe edits");
    assert!(refusal.stderr.contains("b0/k0000"), "{refusal}");
    load(&case, &["--strict", "db"], lines(&|_| "[2]")).expect_success();
    assert_eq!(case.value("b2", "k4999").as_deref(), Some("[2]"));
}
