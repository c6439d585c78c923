//! File names in directory operations. The unit tests of `value::name` cover the encoding itself.

use boltfs::fs::vfs::Error;
use boltfs::value::name::{self, Parent};

use crate::common::fs::{Fs, tree, value};
use crate::common::tree::{Node, Tree};
use crate::fs::assert_refused;

fn tree_with_keys(keys: &[&[u8]]) -> Tree {
    let nodes = keys.iter().map(|key| (key.to_vec(), value("v")));
    let sub = Tree { seq: 0, nodes: nodes.collect() };
    tree([("b", Node::Bucket(sub))])
}

// Proves N1.
#[test]
fn every_key_is_found_by_the_name_it_is_listed_with() {
    let keys: [&[u8]; 12] = [
        b"plain",
        b"a/b",
        b"50%",
        b".",
        b"..",
        b"0x00",
        b"\x00\xff",
        b"\n",
        "ünï".as_bytes(),
        b" ",
        b".boltfs",
        b"\xff",
    ];
    let mut fs = Fs::new(&tree_with_keys(&keys));
    let names = fs.list(fs.at("b").unwrap(), 3).0;
    assert_eq!(names.len(), keys.len());
    for key in keys {
        let shown = String::from_utf8(name::encode(key, Parent::Other)).unwrap();
        assert!(names.contains(&shown.clone().into_bytes()), "{shown}");
        let path = format!("b/{shown}");
        assert_eq!(fs.text(&path), "v");
        fs.save(&path, "edited").unwrap();
    }
    let committed = fs.commit();
    for key in keys {
        assert_eq!(committed.value(&[b"b".to_vec()], key), Some(&b"edited"[..]));
    }
}

// Proves N3, N5.
#[test]
fn names_without_a_key_are_refused() {
    let fs = Fs::new(&tree_with_keys(&[b"A", b"k"]));
    for bad in
        ["%41", "a%2fb", "%", "%2Ex", "0x41", "0xAB", "0x1", "0x", "tab\t", "x%~0000000000000000"]
    {
        let path = format!("b/{bad}");
        assert_refused!(fs.at(&path), Error::NotFound);
        assert_refused!(fs.create(&path), Error::Invalid);
        assert_refused!(fs.mkdir(&path), Error::Invalid);
        assert_refused!(fs.mv("b/k", &path), Error::Invalid);
        assert_refused!(fs.mv(&path, "b/l"), Error::NotFound);
        assert_refused!(fs.rm(&path), Error::NotFound);
    }
    let long = format!("b/{}", "x".repeat(256));
    assert_refused!(fs.at(&long), Error::NameTooLong);
    assert_refused!(fs.create(&long), Error::NameTooLong);
    assert_refused!(fs.mv("b/k", &long), Error::NameTooLong);
    fs.create(&format!("b/{}", "x".repeat(255))).unwrap();
    assert_eq!(fs.ls("b").len(), 3);
}

// Proves N5.
#[test]
fn a_hashed_name_works_for_an_existing_key() {
    let key = "long ".repeat(100).into_bytes();
    let binary = vec![1; 500];
    let mut fs = Fs::new(&tree_with_keys(&[&key, &binary, b"k"]));
    let path =
        |key: &[u8]| format!("b/{}", String::from_utf8(name::encode(key, Parent::Other)).unwrap());
    for key in [&key, &binary] {
        let path = path(key);
        assert!(path.len() > 240, "{path}");
        assert_eq!(fs.text(&path), "v");
        fs.save(&path, "edited").unwrap();
        fs.save_by_rename_from("b/temporary", &path, "renamed over").unwrap();
        assert_eq!(fs.text(&path), "renamed over");
    }
    // A deleted key can be recreated by its hashed name, as a copy from `.boltfs/base` does.
    fs.rm(&path(&binary)).unwrap();
    assert_refused!(fs.at(&path(&binary)), Error::NotFound);
    fs.save(&path(&binary), "back").unwrap();
    fs.mv(&path(&key), "b/short").unwrap();
    let committed = fs.commit();
    let at = [b"b".to_vec()];
    assert_eq!(committed.value(&at, &binary), Some(&b"back"[..]));
    assert_eq!(
        (committed.value(&at, b"short"), committed.value(&at, &key)),
        (Some(&b"renamed over"[..]), None)
    );
    // A hashed name cannot be created in another bucket, or for an unknown key.
    fs.mkdir("c").unwrap();
    let elsewhere = path(&binary).replacen('b', "c", 1);
    assert_refused!(fs.create(&elsewhere), Error::NameTooLong);
    assert_refused!(fs.mv("b/k", &elsewhere), Error::NameTooLong);
    assert_refused!(fs.create(&path(&[2; 500])), Error::NameTooLong);
}

/// A hashed name has exactly one valid prefix length.
// Proves N5.
#[test]
fn a_hashed_name_with_another_prefix_is_not_found() {
    let key = [b'x'; 300];
    let fs = Fs::new(&tree_with_keys(&[&key]));
    let shown = String::from_utf8(name::encode(&key, Parent::Other)).unwrap();
    fs.at(&format!("b/{shown}")).unwrap();
    assert_refused!(fs.at(&format!("b/{}", &shown[1..])), Error::NotFound);
    assert_refused!(fs.create(&format!("b/{}", &shown[1..])), Error::NameTooLong);
}

/// Only the bucket that held a key can resolve its hashed name. Unhashed names work anywhere.
// Proves N5.
#[test]
fn a_hashed_name_cannot_be_created_in_a_new_bucket() {
    let long = [b'x'; 300];
    let binary = [0xff; 127];
    let longest_unhashed = [0xff; 126];
    let fs = Fs::new(&tree_with_keys(&[&long, &binary, &longest_unhashed]));
    let names = fs.ls("b");
    let longest = names.iter().map(String::len).max();
    assert_eq!(longest, Some(255));
    fs.rm_r("b").unwrap();
    fs.mkdir("b").unwrap();
    let mut created = Vec::new();
    for name in &names {
        match fs.save(&format!("b/{name}"), "again") {
            Ok(_) => created.push(name.as_str()),
            Err(Error::NameTooLong) => {}
            Err(e) => panic!("{name}: {e}"),
        }
    }
    assert_eq!(created, [format!("0x{}", "ff".repeat(126))]);
}

// Proves C1.
#[test]
fn the_name_of_the_control_directory_is_reserved_only_in_the_root() {
    let mut fs = Fs::new(&tree_with_keys(&[b"k"]));
    assert_refused!(fs.mkdir(".boltfs"), Error::Exists);
    assert_refused!(fs.rmdir(".boltfs"), Error::NotPermitted);
    assert_refused!(fs.mv("b", ".boltfs"), Error::NotPermitted);
    assert_refused!(fs.mv(".boltfs", "c"), Error::NotPermitted);
    fs.mkdir("%2Eboltfs").unwrap();
    fs.save("b/.boltfs", "a key").unwrap();
    assert_eq!(fs.ls(""), ["%2Eboltfs", "b"]);
    let committed = fs.commit();
    assert!(committed.bucket(&[b".boltfs".to_vec()]).is_some());
    assert_eq!(committed.value(&[b"b".to_vec()], b".boltfs"), Some(&b"a key"[..]));
}
