//! Operands that spell an existing key as a number, a UUID, or the key's own text.

use crate::common::case::{Case, assert_failed, while_in_use};
use crate::common::environment::commit_unsafe_edits;
use crate::common::fs::{tree, value};
use crate::common::{Node, Options, Oracle, Tree};
use crate::ops::assert_refused;

const URL: &str = "https://example.org/a/../items/7?x=1%20";

fn bucket(nodes: impl IntoIterator<Item = (Vec<u8>, Node)>) -> Node {
    Node::Bucket(Tree { seq: 0, nodes: nodes.into_iter().collect() })
}

fn id(number: u64) -> Vec<u8> {
    number.to_be_bytes().into()
}

fn case_of(nodes: impl IntoIterator<Item = (Vec<u8>, Node)>) -> Case {
    let content = tree([("b", bucket(nodes))]);
    Case::with(|db| Oracle::shared().create(db, &content, Options::default()).unwrap())
}

/// Returns keys, each with its spelling and the start of its name.
fn spellings() -> Vec<(Vec<u8>, String, &'static str)> {
    let own_text = |text: &str, name| (text.into(), text.to_owned(), name);
    vec![
        (id(42), "42".into(), "0x000000000000002a"),
        (7u32.to_be_bytes().into(), "7".into(), "0x00000007"),
        (vec![0xab; 16], "ABABABAB-abab-abab-abab-abababababab".into(), "0xabababab"),
        own_text(URL, "https:%2F%2F"),
        own_text("/etc/passwd", "%2Fetc%2Fpasswd"),
        own_text("50%", "50%25"),
        own_text(&"long/".repeat(60), "long%2F"),
    ]
}

/// Runs a command line at a terminal, and confirms its question.
fn at_terminal(case: &Case, line: &str) -> String {
    case.sh_ok(&format!("echo y | NO_COLOR=1 script -qec \"{line}\" /dev/null")).text()
}

// Proves U300, U301.
#[test]
fn commands_read_and_write_the_key_that_an_operand_spells() {
    for (key, typed, name) in spellings() {
        let with = |text: &str| [(key.clone(), value(text)), ("other".into(), value("o"))];
        let case = case_of(with("old"));
        let read =
            case.sh_ok(&format!("boltfs cat db 'b/{typed}'; boltfs grep -c db l 'b/{typed}'"));
        assert_eq!(read.text(), "old1\n", "{typed}");
        let put = case.sh_ok(&format!("printf new | boltfs put --strict -p db 'b/{typed}'"));
        assert!(put.stderr.contains(name), "{put}");
        assert!(case.content() == tree([("b", bucket(with("new")))]), "{typed}");
        assert!(at_terminal(&case, &format!("boltfs rm db 'b/{typed}'")).contains(name));
        assert!(case.content() == tree([("b", bucket([("other".into(), value("o"))]))]), "{typed}");
    }
}

#[test]
fn a_new_key_overwrites_no_key_that_its_path_spells_by_accident() {
    let nested = || bucket([("other".into(), value("o"))]);
    for (existing, operand, bucket_path, new_key) in [
        ("c%2Fd", "b/c%2Fd", &["b"][..], "c/d"),
        ("last", "b/1818325876", &["b"], "1818325876"),
        ("1000", "b/825241648", &["b"], "825241648"),
        ("a/k", "b/a/k", &["b", "a"], "k"),
    ] {
        for write in ["printf new | boltfs put db", "boltfs mv db b/source"] {
            let keys = [(existing.into(), value("keep")), ("source".into(), value("new"))];
            let case = case_of(keys.into_iter().chain([("a".into(), nested())]));
            case.sh_ok(&format!("{write} {operand}"));
            assert_eq!(case.value("b", existing).as_deref(), Some("keep"), "{write} {operand}");
            let path: Vec<Vec<u8>> = bucket_path.iter().map(|&name| name.into()).collect();
            assert!(case.content().value(&path, new_key.as_bytes()).is_some(), "{write} {operand}");
        }
    }
    let case = case_of([("a/b".into(), value("one")), ("a%2Fb".into(), value("keep"))]);
    case.sh_ok("boltfs rm db b/a%2Fb; not boltfs rm db b/a%2Fb");
    assert_eq!(case.value("b", "a%2Fb").as_deref(), Some("keep"));

    let case = case_of([("docs/".into(), value("marker"))]);
    case.sh_ok("boltfs mkdir -p db b/docs/");
    assert!(case.content().bucket(&["b".into(), "docs".into()]).is_some());
}

// Proves U300.
#[test]
fn each_segment_can_be_a_spelling() {
    let orders = || bucket([(id(1), value("x")), (id(2), value("y"))]);
    let case = case_of([(id(3), orders()), (URL.into(), orders())]);
    for (operand, expected) in [
        ("b/3/1", "x"),
        ("/b//3/./2", "y"),
        ("b/3/*", "xy"),
        ("b/*/2", "yy"),
        (&format!("b/{URL}/2"), "y"),
    ] {
        assert_eq!(case.sh_ok(&format!("boltfs cat db '{operand}'")).text(), expected);
    }
    case.sh_ok(
        "boltfs mkdir db b/3/sub; printf z | boltfs put db b/3/sub/k; boltfs sequence db b/3 9",
    );
    let content = case.content();
    assert_eq!(content.bucket(&["b".into()]).unwrap().nodes.len(), 2);
    let third = content.bucket(&["b".into(), id(3)]).unwrap();
    assert!(third.seq == 9 && third.nodes[&b"sub"[..]] == bucket([("k".into(), value("z"))]));
    for missing in ["b/03/1", "b/3/1/", "b/3/9"] {
        assert_failed(&case.boltfs(&["cat", "db", missing]), 1, "has no");
    }
}

// Proves U300.
#[test]
fn a_snapshot_has_the_keys_that_an_operand_spells() {
    let filler = || (100..900).map(|number| (format!("https:{number}").into(), value([b'f'; 99])));
    let nested = || bucket(filler().chain([(id(1), value("x"))]));
    let long = "long/".repeat(20) + &"x".repeat(200);
    let keys = [(URL.into(), nested()), (id(3), nested()), (long.clone().into(), value("x"))];
    let case = case_of(filler().chain(keys));
    for operand in [format!("b/{URL}/1"), "b/3/1".into(), format!("b/{long}")] {
        let read = while_in_use(&case.db(), || case.boltfs(&["cat", "--snapshot", "db", &operand]));
        assert_eq!(read.expect_success().text(), "x");
    }
}

// Proves U300, U301, U500.
#[test]
fn two_matches_are_refused_and_an_exact_match_comes_first() {
    let case = case_of([(id(7), value("long")), (7u32.to_be_bytes().into(), value("short"))]);
    for line in ["cat db b/7", "put db b/7 /dev/null", "rm db b/7"] {
        assert_refused(&case, line, "b/0x0000000000000007 and b/0x00000007");
    }
    case.sh_ok("printf text | boltfs put --force db b/7");
    assert_eq!(case.sh_ok("boltfs cat db b/7").text(), "text");
    for line in [
        "printf new | boltfs put db b/7",
        "echo b/7 | boltfs rm -n db --files-from -",
        "boltfs rm db b/7",
    ] {
        let output = case.sh_ok(line);
        assert!(output.stderr.contains("also spells b/0x0000000000000007"), "{output}");
    }
    assert_eq!(case.sh_ok("boltfs cat db 'b/*'").text(), "longshort");
}

// Proves U300.
#[test]
fn a_number_does_not_reach_a_key_in_the_other_byte_order() {
    commit_unsafe_edits();
    let case = case_of([(65_536u32.to_be_bytes().into(), value("kept"))]);
    assert_refused(&case, "cat db b/256", "b/0x00010000");
    case.sh_ok("printf new | boltfs put db b/256");
    assert_eq!(case.sh_ok("boltfs cat db b/65536").text(), "kept");
}

// Proves U301.
#[test]
fn a_script_that_runs_twice_reaches_no_other_key() {
    let case =
        case_of([(id(7), value("id")), ("a/b".into(), value("v")), ("k".into(), value("v"))]);
    let before = case.content();
    for line in ["rm db b/7", "rm db */7", "mv db b/7 b/new", "mv db b/k b/7", "get db b 7"] {
        assert_refused(&case, line, "b/0x0000000000000007");
    }
    for (typed, name) in [("b/7", "b/0x0000000000000007"), ("b/a/b", "b/a%2Fb")] {
        assert!(
            at_terminal(&case, &format!("boltfs rm -f db {typed}; [ \\$? = 1 ]")).contains(name)
        );
        assert_failed(&case.sh(&format!("echo {typed} | boltfs rm db --files-from -")), 1, name);
    }
    assert!(case.content() == before);
    case.sh_ok("boltfs mv db b/a/b b/moved");
    at_terminal(&case, "boltfs mv db b/moved b/7");
    assert!(
        case.content() == tree([("b", bucket([(id(7), value("v")), ("k".into(), value("v"))]))])
    );
}

// Proves U301.
#[test]
fn a_destination_spells_neither_a_source_nor_a_key_with_its_final_slash() {
    let with = |in_a| [("a".into(), bucket(in_a)), ("dir/".into(), value("marker"))];
    let case = case_of(with(vec![]).into_iter().chain([("a/b".into(), value("v"))]));
    assert_refused(&case, "mv db b/a%2Fb b/dir/", "no bucket");
    case.sh_ok("boltfs mv db b/a%2Fb b/a/b");
    assert!(case.content() == tree([("b", bucket(with(vec![("b".into(), value("v"))])))]));
}

// Proves U301.
#[test]
fn etcd_keys_have_no_other_spellings() {
    let case = Case::cluster();
    case.sh_ok("printf v | boltfs put db .etcd/n/0x00000007; not boltfs cat db /n/7; not boltfs cat db .etcd/n/7");
}

// Proves U302.
#[test]
fn a_new_url_does_not_silently_become_nested_buckets() {
    let case = case_of([("k".into(), value("v"))]);
    for line in ["put db b/https://a/b /dev/null", "mkdir db b/https://a/b"] {
        assert_refused(&case, &format!("{line} -p --strict"), "b/https:%2F%2Fa%2Fb");
        let refused = case.sh(&format!("boltfs {line}")).expect_failure().stderr;
        assert!(refused.contains("b/https:%2F%2Fa%2Fb") && !refused.contains("--parents"));
    }
}
