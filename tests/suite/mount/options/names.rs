//! `-o names=`: the file names of keys that are only partly text.

use crate::common::case::{Case, assert_failed};
use crate::common::tree::{Node, Tree};
use crate::common::{Options, Oracle};

/// Keys in the style of Loki and libkv, a Latin-1 path, and a number.
const KEYS: [&[u8]; 4] =
    [b"fake/6be8:17a\0\x01\x02chunk", b"caf\xe9/menu", b"\x1b[2Jx", &[0, 0, 0, 0, 0, 0, 0, 14]];

fn list_names(case: &Case, option: &str) -> String {
    let output = case.sh(&format!("boltfs -r {option} db mnt; ls mnt/b; boltfs umount mnt"));
    output.expect_success().text()
}

// Proves N2.
#[test]
fn keys_that_are_mostly_text_can_be_typed() {
    let case = Case::with(|db| {
        let mut bucket = Tree::default();
        for key in KEYS {
            bucket.nodes.insert(key.to_vec(), Node::Value(b"value".to_vec()));
        }
        let mut tree = Tree::default();
        tree.nodes.insert(b"b".to_vec(), Node::Bucket(bucket));
        Oracle::shared().create(db, &tree, Options::default()).unwrap();
    });
    assert_eq!(
        list_names(&case, ""),
        "%1B[2Jx\n0x000000000000000e\ncaf%E9%2Fmenu\nfake%2F6be8:17a%00%01%02chunk\n"
    );
    assert_eq!(
        list_names(&case, "-o names=hex"),
        "0x000000000000000e\n0x1b5b324a78\n0x636166e92f6d656e75\n\
         0x66616b652f366265383a3137610001026368756e6b\n"
    );
    assert_eq!(
        list_names(&case, "-o names=text"),
        "%00%00%00%00%00%00%00%0E\n%1B[2Jx\ncaf%E9%2Fmenu\nfake%2F6be8:17a%00%01%02chunk\n"
    );
    // In each mode, a typed name selects the right key, and reports use the same name.
    let output = case.sh("
        boltfs -o names=text db mnt
        echo x > mnt/b/%00%07
        rm mnt/b/caf%E9%2Fmenu
        cat mnt/.boltfs/pending
        boltfs umount mnt
        boltfs -o names=hex db mnt
        rm mnt/b/0x0007
        mv mnt/b/0x1b5b324a78 mnt/b/plain
        boltfs umount mnt
        boltfs ls db b
    ");
    let text = output.expect_success().text();
    assert!(text.contains("added\tb/%00%07"), "{text}");
    let rest = "b/0x000000000000000e\nb/fake%2F6be8:17a%00%01%02chunk\nb/plain\n";
    assert!(text.ends_with(rest), "{text}");
    let invalid = case.boltfs(&["-o", "names=octal", "db", "mnt"]);
    assert_failed(&invalid, 2, "names=text or names=times");
}
