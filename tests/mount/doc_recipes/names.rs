//! Runs the table "Names and values" of docs/use.md.

use super::rows;
use crate::common::case::Case;
use crate::common::tree::{Node, Tree};
use crate::common::{Options, Oracle};

fn bucket<const N: usize>(values: [(&[u8], &str); N]) -> Node {
    let nodes = values.map(|(key, value)| (key.to_vec(), Node::Value(value.into())));
    let nodes = nodes.into();
    Node::Bucket(Tree { seq: 0, nodes })
}

/// The rows of "Names and values": their purpose, what is run after their commands, and what all of
/// them print.
const NAMES: &[(&str, &str, &str)] = &[
    ("read a key that contains a slash", "", "slash\n"),
    ("read a text key with a few binary bytes", "", "chunk\n"),
    ("read a binary key", "", "binary\nfourteen\n"),
    ("list IDs as numbers", "", "14\n"),
    (
        "decode binary keys",
        "| grep ^0x00",
        "0x000000000000000e\ta number: 14\n",
    ),
    (
        "find keys too long for a file name",
        "| grep -c long",
        "1\n",
    ),
    ("decode a binary value", "", "binary\n"),
    (
        "store a binary number",
        "; cat mnt/b/count",
        "\0\0\0\0\0\0\0\x08",
    ),
    (
        "search binary values, as in etcd's `key` bucket",
        "",
        "mnt/key/0x00:\0a WORD in it\n",
    ),
    (
        "copy or restore byte for byte",
        "; cat mnt/b/json",
        "{\"a\":1}\n",
    ),
    (
        "create a key",
        "; cat mnt/new/KEY; not touch mnt/KEY 2> /dev/null",
        "VALUE",
    ),
];

#[test]
fn each_row_of_names_and_values_does_what_it_says() {
    let long = "long".repeat(100);
    let nodes = [
        (
            b"b".to_vec(),
            bucket([
                (b"a/b", "slash\n"),
                (b"chunk\x00", "chunk\n"),
                (b"\x0a\x1b", "binary\n"),
                (&14u64.to_be_bytes(), "fourteen\n"),
                (long.as_bytes(), ""),
                (b"json", "{\"a\":1}\n"),
            ]),
        ),
        (b"key".to_vec(), bucket([(b"\0", "\0a WORD in it\n")])),
    ];
    let case = Case::with(|db| {
        let nodes = nodes.into();
        Oracle::shared()
            .create(db, &Tree { seq: 0, nodes }, Options::default())
            .expect("bbolt makes a database");
    });
    let rows = rows("docs/use.md", "Names and values");
    assert_eq!(rows.len(), NAMES.len(), "{rows:#?}");
    for ((said, commands), (purpose, then, printed)) in rows.iter().zip(NAMES) {
        assert_eq!(said, purpose);
        let line = commands.join("; ");
        let mount = if line.ends_with(" db mnt") {
            ""
        } else {
            "boltfs db mnt; "
        };
        let output = case.sh(&format!("{mount}{line}{then}; boltfs umount mnt"));
        assert_eq!(output.expect_success().text(), *printed, "{said}");
    }
    assert_eq!(case.value("new", "KEY").as_deref(), Some("VALUE"));
}
