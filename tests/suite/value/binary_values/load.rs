//! `load` with `--values` and `--int`: a pipeline through jq edits binary values as `put` would.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use super::judges::{self, Format, Type, gob};
use crate::common::case::{Case, assert_failed};
use crate::common::oracle::{Options, Oracle};
use crate::common::tree::{Node, Tree};

/// The bucket, the type of its values, and the name of their number.
const BUCKETS: [(&str, Type, &str); 4] = [
    ("gob", gob("task"), "N"),
    ("json", Type { format: Format::Json, name: "task" }, "N"),
    ("msgpack", Type { format: Format::MessagePack, name: "task" }, "N"),
    ("protobuf", Type { format: Format::Protobuf, name: "server" }, "2"),
];

fn record(of: Type, name: &str, number: u64) -> Value {
    match of.format {
        Format::Protobuf => json!({"1": name, "2": number, "3": ["tag"]}),
        _ => json!({"Name": name, "N": number, "Tags": ["tag"]}),
    }
}

fn bucket_of(values: impl IntoIterator<Item = (Vec<u8>, Vec<u8>)>) -> Node {
    let nodes = values.into_iter().map(|(key, value)| (key, Node::Value(value))).collect();
    Node::Bucket(Tree { seq: 0, nodes })
}

/// Returns a database with two records in each of [`BUCKETS`], a text, and a counter with an ID.
fn case() -> Case {
    let mut nodes = BTreeMap::new();
    for (name, of, _) in BUCKETS {
        let values = judges::encode(&[(of, record(of, "first", 1)), (of, record(of, "second", 2))]);
        nodes.insert(name.into(), bucket_of([b"a".into(), b"b".into()].into_iter().zip(values)));
    }
    nodes
        .insert("text".into(), bucket_of([("a".into(), "hello".into()), ("7".into(), "x".into())]));
    let counter = (7u64.to_be_bytes().into(), 40u64.to_be_bytes().into());
    nodes.insert("counts".into(), bucket_of([counter]));
    let tree = Tree { seq: 0, nodes };
    Case::with(|db| Oracle::shared().create(db, &tree, Options::default()).unwrap())
}

// Proves U1633.
#[test]
fn an_edited_shown_is_stored_as_put_stores_it() {
    let case = case();
    case.sh_ok("cp db by-put");
    for (bucket, _, number) in BUCKETS {
        case.sh_ok(&format!(
            r#"boltfs ls --json --values all db {bucket} |
                   jq -c '(select(.path | endswith("/a")).shown."{number}" += 10),
                          (select(.path | endswith("/b")) | {{path: "{bucket}/c", shown}})' |
                   boltfs load --values all db
               boltfs cat --values all by-put {bucket}/a | jq '."{number}" += 10' |
                   boltfs put --values all by-put {bucket}/a
               boltfs cat --values all by-put {bucket}/b | boltfs put --values all by-put {bucket}/c"#
        ));
    }
    let content = case.content();
    Oracle::shared().dump(&case.join("by-put")).unwrap().assert_same(&content, "load and put");
    for (bucket, of, _) in BUCKETS {
        let stored =
            |key: &str| (of, content.value(&[bucket.into()], key.as_bytes()).unwrap().to_vec());
        let expected = [record(of, "first", 11), record(of, "second", 2), record(of, "second", 2)];
        assert_eq!(judges::decode(&["a", "b", "c"].map(stored)), expected, "{bucket}");
    }
}

// Proves U1633.
#[test]
fn a_listing_that_jq_only_passes_through_changes_nothing() {
    let case = case();
    case.sh_ok(
        r#"printf '{"price": 1.0, "note": "\\u003c"}' | boltfs put db text/spaced
           printf '{"id":10501334649042878790}' | boltfs put db text/id; cp db before
           # As jq 1.6 prints it.
           printf %s '{"path":"text/id","text":"{\"id\":10501334649042878790}","shown":{"id":10501334649042878000}}' |
               boltfs load --values all db
           for options in '--values all' '--values all --int' --int; do
               boltfs ls -R --json $options db | jq -c . | boltfs load $options db
               cmp db before
           done"#,
    );
}

// Proves U1633.
#[test]
fn numbers_and_their_names_are_loaded_with_int() {
    let case = case();
    case.sh_ok(
        r#"boltfs ls --json --int db counts | jq -c '.shown += 2, {path: "counts/8", shown: 300}' |
               boltfs load --int db
           boltfs ls --json --int db text | jq -c '.text += "!"' | boltfs load --int db"#,
    );
    let content = case.content();
    for (id, count) in [(7u64, 42u64), (8, 300)] {
        let stored = content.value(&["counts".into()], &id.to_be_bytes());
        assert_eq!(stored, Some(&count.to_be_bytes()[..]));
    }
    assert_eq!(case.value("text", "7").as_deref(), Some("x!"));
}

// Proves U1633.
#[test]
fn a_value_in_etcd_is_encoded_too() {
    Case::cluster().sh_ok(
        r#"printf '\202\244Kind\244mail\242ID\1' | boltfs put db /app/task
           boltfs ls --json --values all db .etcd/app | jq -c '.shown.ID = 2' |
               boltfs load --values all db
           boltfs cat --raw db /app/task | cmp - <(printf '\202\244Kind\244mail\242ID\2')"#,
    );
}

// Proves U1634.
#[test]
fn an_edit_of_the_text_beside_shown_is_not_dropped() {
    for (case, key) in [(case(), "json/c"), (Case::cluster(), "/app/c")] {
        case.sh_ok(&format!(
            r#"printf '{{"Name":"old"}}' | boltfs put db {key}; cp db before
               boltfs ls --json --values all db {key} | jq -c '.text |= sub("old"; "new")' >lines
               not boltfs load --values all db lines 2>msgs; grep -F 'del(.shown)' msgs; cmp db before
               jq -c 'del(.shown)' lines | boltfs load --values all db
               test "$(boltfs cat --raw db {key})" = '{{"Name":"new"}}'"#
        ));
    }
}

// Proves U1634.
#[test]
fn a_shown_that_stands_for_no_value_is_refused() {
    let case = case();
    let before = std::fs::read(case.db()).unwrap();
    let nothing = r#"shows how to encode "shown""#;
    for (arguments, line, reason) in [
        ("--values all db", r#"{"path":"gob/","shown":{}}"#, r#"does not go with "bucket""#),
        ("--values all db", r#"{"path":"text/a","text":"hello","shown":"x"}"#, "plain text"),
        ("--values all db", r#"{"path":"text/a","shown":"x"}"#, nothing),
        ("--values all db", r#"{"path":"new/a","shown":{"other":1}}"#, nothing),
        ("--values all db", r#"{"path":"gob/a","shown":{"N":"many"}}"#, "N: expected"),
        ("--values all new.db", r#"{"path":"gob/a","shown":{"N":1}}"#, nothing),
        ("--values json db", r#"{"path":"gob/a","shown":{"N":1}}"#, nothing),
        ("db", r#"{"path":"gob/a","shown":{"N":1}}"#, "add --values all"),
        ("--int db", r#"{"path":"text/a","shown":5}"#, nothing),
        ("--values all db", r#"{"path":"counts/7","int":true,"text":"x"}"#, "add --int"),
        ("--int db", r#"{"path":"counts/7","int":false,"text":"x"}"#, "leave out --int"),
        ("--int db", r#"{"path":"","format":1}"#, "leave out --int"),
        ("--int db", r#"{"path":"text/7","text":"y"}"#, "for the text key, leave out --int"),
    ] {
        let output = case.sh(&format!("echo '{line}' | boltfs load --no-strict {arguments}"));
        assert_failed(&output, 1, reason);
    }
    assert!(std::fs::read(case.db()).unwrap() == before);
    assert!(!case.join("new.db").exists());
}
