//! Runs the table "Names and values" of docs/use.md.

use super::table_rows;
use crate::common::case::Case;
use crate::common::tree::{Node, Tree};
use crate::common::{Options, Oracle};

fn bucket<const N: usize>(values: [(&[u8], &str); N]) -> Node {
    let nodes = values.map(|(key, value)| (key.to_vec(), Node::Value(value.into())));
    let nodes = nodes.into();
    Node::Bucket(Tree { seq: 0, nodes })
}

/// The way to run one row of the table.
struct NameRow {
    /// The first column.
    task: &'static str,
    /// The rest of the command line.
    then: &'static str,
    /// The expected output.
    printed: &'static str,
}

const NAMES: &[NameRow] = &[
    NameRow { task: "read a key that contains a slash", then: "", printed: "slash\n" },
    NameRow { task: "read a text key with a few binary bytes", then: "", printed: "chunk\n" },
    NameRow { task: "read a binary key", then: "", printed: "binary\nfourteen\n" },
    NameRow { task: "list IDs as numbers", then: "", printed: "14\n" },
    NameRow {
        task: "decode binary keys",
        then: "| grep ^0x00",
        printed: "0x000000000000000e\ta number: 14\n",
    },
    NameRow { task: "find keys too long for a file name", then: "| grep -c long", printed: "1\n" },
    NameRow { task: "decode a binary value", then: "", printed: "binary\n" },
    NameRow {
        task: "store a binary number",
        then: "; cat mnt/b/count",
        printed: "\0\0\0\0\0\0\0\x08",
    },
    NameRow {
        task: "search binary values, as in etcd's `key` bucket",
        then: "",
        printed: "mnt/key/0x00:\0a WORD in it\n",
    },
    NameRow {
        task: "copy or restore byte for byte",
        then: "; cat mnt/b/json",
        printed: "{\"a\":1}\n",
    },
    NameRow {
        task: "create a key",
        then: "; cat mnt/new/KEY; not touch mnt/KEY 2> /dev/null",
        printed: "VALUE",
    },
];

#[test]
fn each_row_of_names_and_values_works() {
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
        Oracle::shared().create(db, &Tree { seq: 0, nodes }, Options::default()).unwrap();
    });
    let rows = table_rows("docs/use.md", "Names and values");
    assert_eq!(rows.len(), NAMES.len(), "{rows:#?}");
    for ((task, commands), row) in rows.iter().zip(NAMES) {
        assert_eq!(task, row.task);
        let then = row.then;
        let line = commands.join("; ");
        let mount = if line.ends_with(" db mnt") { "" } else { "boltfs db mnt; " };
        let output = case.sh(&format!("{mount}{line}{then}; boltfs umount mnt"));
        assert_eq!(output.expect_success().text(), row.printed, "{task}");
    }
    assert_eq!(case.value("new", "KEY").as_deref(), Some("VALUE"));
}
