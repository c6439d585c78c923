//! Dumps with integers that no double holds, and filters that round them.

use std::fs;

use serde_json::Value;

use super::{load, read_content};
use crate::common::case::{Case, assert_failed};
use crate::common::fs::{bucket, tree, value};
use crate::common::{Options, Oracle};

const PLAIN: [&str; 2] = [r#"{"path":"","format":1}"#, r#"{"path":"","end":true}"#];
const GUARDED: [&str; 2] =
    [r#"{"path":"","format":2}"#, r#"{"path":"","end":true,"exact":9007199254740993}"#];

/// Returns a database with one large integer, in `events/a`, and with digits that no filter rounds.
fn events() -> Case {
    let users = [
        ("bob", value(r#"{"admin":false,"id":"1234567890123456789"}"#)),
        ("text", value("1700000000000000000")),
    ];
    let events = [("a", value(r#"{"id":1234567890123456789}"#))];
    let content = tree([("events", bucket(events)), ("users", bucket(users))]);
    Case::with(|db| Oracle::shared().create(db, &content, Options::default()).unwrap())
}

/// Returns the first and the last line of the dump of `paths`.
fn frame(case: &Case, paths: &str) -> [String; 2] {
    let dump = case.sh_ok(&format!("boltfs dump db {paths}")).text();
    [dump.lines().next(), dump.lines().last()].map(|line| line.unwrap().to_owned())
}

/// Returns the dump after a filter that reads every number as a double, and prints it as an integer.
fn rounded_dump(case: &Case) -> String {
    fn round(value: &mut Value) {
        match value {
            Value::Number(number) => *number = (number.as_f64().unwrap() as u64).into(),
            Value::Object(members) => members.values_mut().for_each(round),
            _ => {}
        }
    }
    let filter = |line| {
        let mut value = serde_json::from_str(line).unwrap();
        round(&mut value);
        format!("{value}\n")
    };
    case.sh_ok("boltfs dump db").text().lines().map(filter).collect()
}

fn without_lines(lines: &str, word: &str) -> String {
    lines.split_inclusive('\n').filter(|line| !line.contains(word)).collect()
}

// Proves U1740.
#[test]
fn only_a_dump_with_an_inexact_integer_has_format_2() {
    let case = events();
    for paths in ["", "events", "events/a users"] {
        assert_eq!(frame(&case, paths), GUARDED, "{paths}");
    }
    assert_eq!(frame(&case, "users"), PLAIN);
    // The integer is still in a free page, and in a value that a dump has as text.
    case.sh_ok(
        r#"boltfs rm db events/a; boltfs set --raw db events/text '{ "id":1234567890123456789}'"#,
    );
    assert_eq!(frame(&case, ""), PLAIN);
    case.sh_ok("boltfs sequence db users 9007199254740993");
    assert_eq!(frame(&case, ""), GUARDED);
    assert_eq!(frame(&case, "users/bob"), GUARDED);
}

// Proves U1740.
#[test]
fn an_inexact_integer_is_found_at_the_end_of_a_large_nested_bucket() {
    let record = |id: u64| value(format!(r#"{{"text":"{}","id":{id}}}"#, "x".repeat(9000)));
    for (last, expected) in [(1 << 53, PLAIN), (u64::MAX, GUARDED)] {
        let records = [("a", 1), ("b", 2), ("c", 3), ("d", 4), ("e", 5), ("f", last)];
        let inner = bucket(records.map(|(key, id)| (key, record(id))));
        let content = tree([("outer", bucket([("inner", inner)]))]);
        let case =
            Case::with(|db| Oracle::shared().create(db, &content, Options::default()).unwrap());
        assert_eq!(frame(&case, ""), expected);
        assert_eq!(frame(&case, "outer"), expected);
    }
}

// Proves U1740.
#[test]
fn rounded_integers_are_an_unsafe_edit_under_any_path() {
    let case = events();
    let before = case.content();
    let lines = rounded_dump(&case).replace("events", "copy");
    let reversed: String = lines.split_inclusive('\n').rev().collect();
    for lines in [&lines, &reversed, &without_lines(&lines, "format")] {
        for args in [&["new"][..], &["--dry-run", "new"], &["--strict", "--force", "new"], &["db"]]
        {
            assert_failed(&load(&case, args, lines), 1, "rounded");
        }
    }
    assert!(!case.join("new").exists());
    before.assert_same(&case.content(), "after the refusals");
    for name in ["new", "db"] {
        let loaded = load(&case, &["--no-strict", name], &lines).expect_success();
        assert!(loaded.stderr.contains("rounded"), "{loaded}");
        let content = read_content(&case, name);
        let stored = content.value(&[b"copy".to_vec()], b"a");
        assert_eq!(stored, Some(&br#"{"id":1234567890123456768}"#[..]));
    }
}

#[test]
fn one_refusal_names_the_rounding_and_other_unsafe_edits() {
    let case = events();
    let lines = without_lines(&rounded_dump(&case), "users/bob").replace("events", "copy");
    let refused = load(&case, &["db"], lines + r#"{"path":"users/bob","text":""}"#);
    assert_failed(&refused, 1, "rounded");
    assert_failed(&refused, 1, "users/bob");
}

// Proves U1740.
#[test]
fn a_dump_without_rounded_integers_is_loaded() {
    let case = events();
    let dump = case.sh_ok("boltfs dump db").text();
    let without_exact = dump.replace(GUARDED[1], PLAIN[1]);
    for (name, lines) in [("whole", &dump), ("without-exact", &without_exact)] {
        load(&case, &[name], lines).expect_success();
        case.content().assert_same(&read_content(&case, name), name);
    }
    let selected = without_lines(&rounded_dump(&case), "events/a");
    let loaded = load(&case, &["selected"], selected).expect_success();
    assert!(!loaded.stderr.contains("rounded"), "{loaded}");
}

#[test]
fn only_a_dump_gets_the_note_that_other_keys_are_kept() {
    let case = events();
    let line = |text| format!("{{\"path\":\"users/new\",\"text\":\"{text}\"}}\n");
    let plain = load(&case, &["db"], line("a")).expect_success();
    assert!(!plain.stderr.contains("never deletes"), "{plain}");
    let dump = format!("{}\n{}{}", PLAIN[0], line("b"), PLAIN[1]);
    let loaded = load(&case, &["db"], dump).expect_success();
    assert!(loaded.stderr.contains("never deletes"), "{loaded}");
}

#[test]
fn a_terminal_is_asked_before_a_database_with_rounded_integers_is_created() {
    let case = events();
    fs::write(case.join("in"), rounded_dump(&case)).unwrap();
    case.sh_ok(
        "echo n | not script -qec 'boltfs load new in' /dev/null >out; grep y/N out; [ ! -e new ]
         echo y | script -qec 'boltfs load new in' /dev/null >out",
    );
    assert!(read_content(&case, "new").value(&[b"events".to_vec()], b"a").is_some());
}
