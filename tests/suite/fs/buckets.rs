//! Creating, removing, renaming and listing directories.

use std::ops::ControlFlow;

use boltfs::fs::overlay::Ino;
use boltfs::fs::vfs::{Error, RenameMode};

use crate::common::fs::{Fs, bucket, tree, value};
use crate::common::tree::{Node, Tree};
use crate::fs::assert_refused;

fn sample() -> Tree {
    let mut content = tree([
        ("a", bucket([("k", value("1")), ("sub", bucket([("deep", value("2"))]))])),
        ("b", bucket([("k", value("3"))])),
        ("empty", bucket([])),
    ]);
    content.bucket_mut(&[b"a".to_vec()]).unwrap().seq = 5;
    content
}

// Proves B2.
#[test]
fn the_root_holds_only_buckets() {
    let mut fs = Fs::new(&sample());
    assert_refused!(fs.create("file"), Error::NotPermitted);
    assert_refused!(fs.mv("a/k", "k"), Error::NotPermitted);
    assert_refused!(fs.mv("a/k", "b"), Error::NotPermitted);
    assert_refused!(fs.rename("a/k", "b", RenameMode::Exchange), Error::NotPermitted);
    fs.mkdir("c").unwrap();
    fs.mv("a/sub", "sub").unwrap();
    assert_eq!(fs.ls(""), ["a", "b", "c", "empty", "sub"]);
    let committed = fs.commit();
    assert_eq!(committed.value(&[b"sub".to_vec()], b"deep"), Some(&b"2"[..]));
}

// Proves B2.
#[test]
fn mkdir_creates_an_empty_bucket_at_any_depth() {
    let mut fs = Fs::new(&sample());
    let mut path = String::from("a/sub");
    for _ in 0..60 {
        path.push_str("/d");
        fs.mkdir(&path).unwrap();
        assert!(fs.ls(&path).is_empty());
    }
    fs.save(&format!("{path}/key"), "at the bottom").unwrap();
    assert_refused!(fs.mkdir("a/sub/d"), Error::Exists);
    assert_refused!(fs.mkdir("a/k"), Error::Exists);
    assert_refused!(fs.create("a/sub"), Error::Exists);
    assert_eq!(fs.commit().count(), (4, 4 + 60));
}

// Proves B2.
#[test]
fn rmdir_removes_only_empty_buckets() {
    let mut fs = Fs::new(&sample());
    assert_refused!(fs.rmdir("a"), Error::NotEmpty);
    assert_refused!(fs.rmdir("a/k"), Error::NotDirectory);
    assert_refused!(fs.rmdir("a/none"), Error::NotFound);
    assert_refused!(fs.rm("a/sub"), Error::IsDirectory);
    fs.rmdir("empty").unwrap();
    fs.rm("a/sub/deep").unwrap();
    fs.rmdir("a/sub").unwrap();
    fs.create("b/new").unwrap();
    fs.rm("b/k").unwrap();
    assert_refused!(fs.rmdir("b"), Error::NotEmpty);
    fs.rm("b/new").unwrap();
    fs.rmdir("b").unwrap();
    let mut left = tree([("a", bucket([("k", value("1"))]))]);
    left.bucket_mut(&[b"a".to_vec()]).unwrap().seq = 5;
    left.assert_same(&fs.commit(), "committed");
}

// Proves B4.
#[test]
fn a_bucket_that_is_moved_and_then_removed_is_deleted() {
    let content = tree([("a", bucket([("k", value("1"))])), ("b", bucket([]))]);
    let mut fs = Fs::new(&content);
    fs.mv("a", "b/moved").unwrap();
    assert_eq!(fs.pending(), ["moved\tb/moved/\t-\t-\tfrom a/"]);
    fs.rm_r("b/moved").unwrap();
    assert_eq!(fs.pending(), ["deleted\ta/\t-\t-\t"]);
    fs.commit().assert_same(&tree([("b", bucket([]))]), "committed");
}

// Proves B4.
#[test]
fn a_bucket_moves_as_a_whole() {
    let mut fs = Fs::new(&sample());
    fs.save("a/new", "before").unwrap();
    fs.mv("a", "b/moved").unwrap();
    fs.save("b/moved/k", "after").unwrap();
    assert_eq!(
        fs.pending(),
        [
            "moved\tb/moved/\t-\t-\tfrom a/",
            "changed\tb/moved/k\t1\t5\t",
            "added\tb/moved/new\t-\t6\t"
        ]
    );
    let committed = fs.commit();
    let moved = committed.bucket(&[b"b".to_vec(), b"moved".to_vec()]).unwrap();
    assert_eq!((moved.seq, moved.count()), (5, (3, 1)));
    assert!(committed.bucket(&[b"a".to_vec()]).is_none());
}

// Proves B2.
#[test]
fn a_bucket_cannot_be_moved_into_itself() {
    let fs = Fs::new(&sample());
    assert_refused!(fs.mv("a", "a/a"), Error::Invalid);
    assert_refused!(fs.mv("a", "a/sub/a"), Error::Invalid);
    assert_refused!(fs.rename("a/sub", "a", RenameMode::Exchange), Error::Invalid);
    assert_refused!(fs.rename("a", "a/sub", RenameMode::Exchange), Error::Invalid);
    fs.mv("a", "b/a").unwrap();
    assert_refused!(fs.mv("b", "b/a/sub/b"), Error::Invalid);
    fs.mv("b/a/sub", "b/sub").unwrap();
    fs.mv("b/a", "b/sub/a").unwrap();
    assert_eq!(fs.text("b/sub/a/k"), "1");
}

// Proves B2.
#[test]
fn a_rename_replaces_only_keys_and_empty_buckets() {
    let fs = Fs::new(&sample());
    assert_refused!(fs.mv("empty", "a"), Error::NotEmpty);
    assert_refused!(fs.mv("a/k", "a/sub"), Error::IsDirectory);
    assert_refused!(fs.mv("empty", "a/k"), Error::NotDirectory);
    assert_refused!(fs.mv("a/none", "a/k"), Error::NotFound);
    fs.mv("a", "empty").unwrap();
    fs.mv("empty/k", "b/k").unwrap();
    assert_eq!(
        (fs.text("b/k"), fs.ls("")),
        ("1".to_owned(), vec!["b".to_owned(), "empty".to_owned()])
    );
    fs.mv("b/k", "b/k").unwrap();
    assert_eq!(fs.text("b/k"), "1", "a rename onto itself has no effect");
}

// Proves B2.
#[test]
fn the_flags_of_renameat2_work() {
    let mut fs = Fs::new(&sample());
    assert_refused!(fs.rename("a/k", "b/k", RenameMode::NoReplace), Error::Exists);
    fs.rename("a/k", "b/free", RenameMode::NoReplace).unwrap();
    assert_refused!(fs.rename("b/free", "b/none", RenameMode::Exchange), Error::NotFound);
    fs.rename("b/free", "b/k", RenameMode::Exchange).unwrap();
    fs.rename("a/sub", "b/k", RenameMode::Exchange).unwrap();
    assert_eq!((fs.text("a/sub"), fs.text("b/free")), ("1".to_owned(), "3".to_owned()));
    fs.rename("a", "b", RenameMode::Exchange).unwrap();
    let mut expected = tree([
        ("a", bucket([("free", value("3")), ("k", bucket([("deep", value("2"))]))])),
        ("b", bucket([("sub", value("1"))])),
        ("empty", bucket([])),
    ]);
    expected.bucket_mut(&[b"b".to_vec()]).unwrap().seq = 5;
    expected.assert_same(&fs.commit(), "committed");
}

// Proves B4.
#[test]
fn a_recreated_bucket_is_new() {
    let mut fs = Fs::new(&sample());
    fs.rm_r("a").unwrap();
    fs.mkdir("a").unwrap();
    assert!(fs.ls("a").is_empty());
    fs.save("a/k", "1").unwrap();
    assert_eq!(
        fs.pending(),
        ["deleted\ta/\t-\t-\t", "added\ta/\t-\t-\tgets the sequence 5", "added\ta/k\t-\t1\t"]
    );
    let committed = fs.commit();
    let a = committed.bucket(&[b"a".to_vec()]).unwrap();
    assert_eq!((a.seq, a.count()), (0, (1, 0)));
}

// Proves B2.
#[test]
fn a_removed_directory_is_empty() {
    let fs = Fs::new(&sample());
    let a = fs.at("a").unwrap();
    let new = fs.mkdir("b/new").unwrap();
    fs.rm_r("a").unwrap();
    fs.rmdir("b/new").unwrap();
    for gone in [a, new] {
        assert!(fs.list(gone, 10).0.is_empty());
        assert_refused!(fs.vfs.lookup(gone, b"k"), Error::NotFound);
        assert_refused!(fs.vfs.create(gone, b"x", 0o644, 0, 0), Error::NotFound);
        assert_refused!(fs.vfs.mkdir(gone, b"x", 0o755, 0, 0), Error::NotFound);
        let b = fs.at("b").unwrap();
        let root = fs.at("").unwrap();
        assert_refused!(fs.vfs.rename(b, b"k", gone, b"k", RenameMode::Replace), Error::NotFound);
        assert_refused!(
            fs.vfs.rename(root, b"empty", gone, b"e", RenameMode::Replace),
            Error::NotFound
        );
    }
    assert_eq!(fs.pending(), ["deleted\ta/\t-\t-\t"]);
}

// Proves B10.
#[test]
fn a_listing_has_each_entry_once() {
    let mut content = Tree::default();
    let keys = (0..300).map(|n| (format!("key-{n:03}").into_bytes(), value("v")));
    content.nodes.insert(b"b".to_vec(), Node::Bucket(Tree { seq: 0, nodes: keys.collect() }));
    let fs = Fs::new(&content);
    for n in 0..50 {
        fs.save(&format!("b/new-{n:02}"), "v").unwrap();
        fs.rm(&format!("b/key-{:03}", n * 3)).unwrap();
        fs.mv(&format!("b/key-{:03}", n * 3 + 1), &format!("b/moved-{n:02}")).unwrap();
        fs.save(&format!("b/key-{:03}", n * 3 + 2), "edited").unwrap();
    }
    let dir = fs.at("b").unwrap();
    let all = fs.list(dir, usize::MAX).0;
    assert_eq!(all.len(), 300);
    for batch_size in [1, 2, 7, 100] {
        assert_eq!(fs.list(dir, batch_size).0, all);
    }
    let mut sorted = all;
    sorted.sort();
    sorted.dedup();
    assert_eq!(sorted.len(), 300);
    let (_, end) = fs.list(fs.at("b/new-00").unwrap(), 10);
    assert_refused!(end, Error::NotDirectory);
}

// Proves B10.
#[test]
fn a_listing_ends_while_entries_are_renamed() {
    let content = tree([("b", bucket([("1", value("")), ("2", value("")), ("3", value(""))]))]);
    let fs = Fs::new(&content);
    for name in ["4", "5", "6"] {
        fs.create(&format!("b/{name}")).unwrap();
    }
    let dir = fs.at("b").unwrap();
    let mut cookie = 0;
    let mut seen = Vec::new();
    loop {
        let mut next = None;
        fs.vfs
            .readdir(dir, cookie, &mut |entry| {
                let first = next.is_none();
                if first {
                    next = Some((entry.cookie, String::from_utf8(entry.name.to_vec()).unwrap()));
                }
                if first { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
            })
            .unwrap();
        let Some((next_cookie, name)) = next else {
            break;
        };
        cookie = next_cookie;
        if name != "." && name != ".." {
            fs.mv(&format!("b/{name}"), &format!("b/{name}.bak")).unwrap();
            seen.push(name);
        }
    }
    seen.sort();
    assert_eq!(seen, ["1", "2", "3", "4", "5", "6"]);
}

#[test]
fn every_directory_starts_with_dot_and_dot_dot() {
    let fs = Fs::new(&sample());
    for path in ["", "a", "empty", ".boltfs", ".boltfs/base"] {
        let mut names = Vec::new();
        let dir = fs.at(path).unwrap();
        fs.vfs
            .readdir(dir, 0, &mut |entry| {
                names.push(entry.name.to_vec());
                ControlFlow::Continue(())
            })
            .unwrap();
        assert_eq!(names[..2], [b".".to_vec(), b"..".to_vec()], "{path}");
    }
    assert_eq!(fs.at("").unwrap(), Ino::ROOT);
}
