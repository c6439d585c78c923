//! Creating, writing, truncating and unlinking files.

use std::ops::ControlFlow;

use boltfs::bolt::limits::MAX_VALUE;
use boltfs::fs::overlay::Ino;
use boltfs::fs::vfs::{Error, SetXattr};
use rustix::fs::FallocateFlags;
use rustix::io::Errno;

use crate::common::disk::Fail;
use crate::common::fs::{Fs, bucket, options, tree, value};
use crate::common::tree::Tree;
use crate::fs::assert_refused;

const KEEP_SIZE: i32 = FallocateFlags::KEEP_SIZE.bits().cast_signed();

fn sample() -> Tree {
    tree([("b", bucket([("k", value("0123456789")), ("sub", bucket([]))]))])
}

// Proves F2.
#[test]
fn a_new_file_is_a_key_with_an_empty_value() {
    let mut fs = Fs::new(&sample());
    fs.create("b/new").unwrap();
    assert_eq!((fs.text("b/new"), fs.stat("b/new").unwrap().size), (String::new(), 0));
    assert_refused!(fs.create("b/new"), Error::Exists);
    assert_refused!(fs.create("b/k"), Error::Exists);
    assert_refused!(fs.create("b/k/x"), Error::NotDirectory);
    assert_refused!(fs.create("none/x"), Error::NotFound);
    assert_eq!(fs.pending(), ["added\tb/new\t-\t0\t"]);
    assert_eq!(fs.commit().value(&[b"b".to_vec()], b"new"), Some(&b""[..]));
}

// Proves F2.
#[test]
fn writes_and_truncations_work_at_any_offset() {
    let mut fs = Fs::new(&sample());
    let k = fs.at("b/k").unwrap();
    fs.vfs.write(k, 3, b"xyz").unwrap();
    assert_eq!(fs.text("b/k"), "012xyz6789");
    fs.vfs.write(k, 10, b"end").unwrap();
    assert_eq!(fs.text("b/k"), "012xyz6789end");
    fs.vfs.write(k, 15, b"!").unwrap();
    assert_eq!(fs.text("b/k"), "012xyz6789end\0\0!");
    fs.truncate(k, 4).unwrap();
    assert_eq!(fs.text("b/k"), "012x");
    fs.truncate(k, 6).unwrap();
    assert_eq!(fs.text("b/k"), "012x\0\0");
    fs.vfs.write(k, 2, b"").unwrap();
    assert_eq!(fs.stat("b/k").unwrap().size, 6);
    assert_eq!(fs.vfs.read(k, 4, 100, <[u8]>::to_vec).unwrap(), b"\0\0");
    assert_eq!(fs.vfs.read(k, 6, 100, <[u8]>::to_vec).unwrap(), b"");
    assert_eq!(fs.vfs.read(k, u64::MAX, 100, <[u8]>::to_vec).unwrap(), b"");
    assert_eq!(fs.commit().value(&[b"b".to_vec()], b"k"), Some(&b"012x\0\0"[..]));
}

// Proves F3.
#[test]
#[ignore = "slow: scripts/test --all"]
fn a_value_has_less_than_two_gibibytes() {
    let fs = Fs::new(&sample());
    let k = fs.at("b/k").unwrap();
    // The limit in README.md: bbolt's largest element, less its header and the longest key.
    const { assert!(MAX_VALUE == 2_147_450_863 && MAX_VALUE == (1 << 31) - 1 - 16 - 32_768) };
    assert_refused!(fs.vfs.write(k, MAX_VALUE, b"x"), Error::TooBig);
    assert_refused!(fs.vfs.write(k, u64::MAX, b"x"), Error::TooBig);
    assert_refused!(fs.truncate(k, MAX_VALUE + 1), Error::TooBig);
    assert_refused!(fs.vfs.fallocate(k, MAX_VALUE, 1, 0), Error::TooBig);
    assert_refused!(fs.vfs.fallocate(k, u64::MAX, 1, KEEP_SIZE), Error::TooBig);
    assert_eq!(fs.text("b/k"), "0123456789");
    assert!(fs.pending().is_empty());
}

// Proves X1.
#[test]
fn fallocate_can_only_extend_a_file() {
    let fs = Fs::new(&sample());
    let k = fs.at("b/k").unwrap();
    fs.vfs.fallocate(k, 0, 5, 0).unwrap();
    fs.vfs.fallocate(k, 0, 100, KEEP_SIZE).unwrap();
    assert_eq!(fs.text("b/k"), "0123456789");
    fs.vfs.fallocate(k, 8, 4, 0).unwrap();
    assert_eq!(fs.text("b/k"), "0123456789\0\0");
    for mode in [
        FallocateFlags::PUNCH_HOLE | FallocateFlags::KEEP_SIZE,
        FallocateFlags::ZERO_RANGE,
        FallocateFlags::COLLAPSE_RANGE,
    ] {
        let mode = mode.bits().cast_signed();
        assert_refused!(fs.vfs.fallocate(k, 0, 4, mode), Error::NotSupported);
    }
}

#[test]
fn a_directory_has_no_content() {
    let fs = Fs::new(&sample());
    for dir in ["", "b", "b/sub", ".boltfs", ".boltfs/base"] {
        let dir = fs.at(dir).unwrap();
        assert_refused!(fs.vfs.read(dir, 0, 10, <[u8]>::len), Error::IsDirectory);
        assert!(fs.vfs.write(dir, 0, b"x").is_err());
        assert!(fs.truncate(dir, 0).is_err());
    }
    assert_refused!(fs.vfs.write(fs.at("b").unwrap(), 0, b"x"), Error::IsDirectory);
}

// Proves F5.
#[test]
fn an_open_unlinked_file_works_and_is_not_stored() {
    let mut fs = Fs::new(&sample());
    let k = fs.at("b/k").unwrap();
    fs.vfs.write(k, 0, b"open").unwrap();
    fs.rm("b/k").unwrap();
    assert_refused!(fs.at("b/k"), Error::NotFound);
    fs.vfs.write(k, 4, b"!").unwrap();
    assert_eq!(fs.read_node(k).unwrap(), b"open!56789");
    let other = fs.save("b/k", "another").unwrap();
    assert_ne!(other, k);
    fs.vfs.write(k, 0, b"lost").unwrap();
    assert_eq!(
        (fs.text("b/k"), fs.read_node(k).unwrap()),
        ("another".to_owned(), b"lost!56789".to_vec())
    );
    // The same holds for a file that a rename has replaced.
    fs.save("b/tmp", "third").unwrap();
    fs.mv("b/tmp", "b/k").unwrap();
    fs.vfs.write(other, 0, b"lost").unwrap();
    fs.vfs.forget(k);
    fs.vfs.forget(other);
    assert_eq!(fs.commit().value(&[b"b".to_vec()], b"k"), Some(&b"third"[..]));
}

#[test]
fn forget_keeps_linked_nodes() {
    let mut fs = Fs::new(&sample());
    for path in ["b/new", "b/k", "b/sub/deep"] {
        let ino = fs.save(path, "kept").unwrap();
        fs.vfs.forget(ino);
    }
    fs.mv("b/k", "b/sub/k").unwrap();
    for path in ["b", "b/sub", "b/sub/k"] {
        fs.vfs.forget(fs.at(path).unwrap());
    }
    let expected = tree([(
        "b",
        bucket([
            ("new", value("kept")),
            ("sub", bucket([("deep", value("kept")), ("k", value("kept"))])),
        ]),
    )]);
    expected.assert_same(&fs.commit(), "committed");
}

#[test]
fn an_unknown_inode_number_is_refused() {
    let fs = Fs::new(&sample());
    let k = fs.at("b/k").unwrap();
    for number in [0, 15, 1000, 1024, 4096, u64::MAX, 1 << 63] {
        assert_refused!(fs.vfs.getattr(Ino(number)), Error::Stale | Error::Damaged(_));
    }
    for number in [0, 15, 1000, 4096, k.0 + 1, k.0 + (1 << 60), k.0 | 1 << 40, u64::MAX] {
        let ino = Ino(number);
        let _ = fs.vfs.read(ino, 0, 10, <[u8]>::len);
        let _ = fs.vfs.lookup(ino, b"k");
        let _ = fs.vfs.readdir(ino, 0, &mut |_| ControlFlow::Continue(()));
        let _ = fs.vfs.write(ino, 0, b"x");
        let _ = fs.vfs.create(ino, b"x", 0o644, 0, 0);
        let _ = fs.vfs.getxattr(ino, b"user.bbolt.key");
    }
    let dir = fs.at("b").unwrap();
    for cookie in [3, 500, 4096, 1 << 40, 1 << 62, (1 << 62) + 9, u64::MAX] {
        let _ = fs.vfs.readdir(dir, cookie, &mut |_| ControlFlow::Continue(()));
    }
    assert_eq!(fs.pending(), Vec::<String>::new());
}

// Proves F2, T7.
#[test]
fn a_full_disk_refuses_an_edit_and_changes_nothing() {
    let content = tree([("b", bucket([("k", value("value")), ("sub", bucket([]))]))]);
    let fs = Fs::new(&content);
    fs.keep_journal();
    fs.save("b/new", "content").unwrap();
    let k = fs.at("b/k").unwrap();
    let new = fs.at("b/new").unwrap();
    let sub = fs.at("b/sub").unwrap();
    let set_sequence = |text: &[u8]| {
        let name = b"user.bbolt.sequence";
        fs.vfs.setxattr(sub, name, text, SetXattr::Any)
    };
    let edits: [&dyn Fn() -> Result<(), Error>; 11] = [
        &|| fs.vfs.write(k, 2, b"..."),
        &|| fs.truncate(k, 0).map(drop),
        &|| fs.truncate(new, 3).map(drop),
        &|| fs.vfs.write(new, 9, b"more"),
        &|| fs.create("b/other").map(drop),
        &|| fs.mkdir("b/bucket").map(drop),
        &|| fs.mv("b/k", "b/new"),
        &|| fs.mv("b/sub", "b/moved"),
        &|| fs.rm("b/k"),
        &|| fs.rmdir("b/sub"),
        &|| set_sequence(b"7"),
    ];
    let journal = fs.journal().unwrap();
    let pending = fs.pending();
    assert_eq!(pending, ["added\tb/new\t-\t7\t"]);
    for (number, edit) in edits.iter().enumerate() {
        journal.fail(Fail { at: 0, through: 5, errno: Errno::NOSPC.raw_os_error() });
        match edit() {
            Err(Error::Journal(e)) => assert_eq!(Errno::from_io_error(&e), Some(Errno::NOSPC)),
            other => panic!("edit {number}: {other:?}"),
        }
        journal.reset();
        assert_eq!(fs.pending(), pending, "edit {number}");
        assert_eq!(fs.ls("b"), ["k", "new", "sub"], "edit {number}");
        assert_eq!((fs.text("b/k"), fs.text("b/new")), ("value".into(), "content".into()));
        assert_eq!(fs.stat("b/k").unwrap().nlink, 1);
        assert_eq!(fs.recover().pending(), pending, "edit {number}");
    }
    set_sequence(b"8").unwrap();
    assert_eq!(fs.recover().pending().len(), 2);
}

// Proves T8.
#[test]
fn nothing_can_be_edited_in_a_read_only_mount() {
    let mut read_only = options();
    std::sync::Arc::make_mut(&mut read_only.view).read_only = true;
    let fs = Fs::with(&sample(), read_only);
    let k = fs.at("b/k").unwrap();
    assert_refused!(fs.vfs.write(k, 0, b"x"), Error::ReadOnly);
    assert_refused!(fs.truncate(k, 0), Error::ReadOnly);
    assert_refused!(fs.create("b/new"), Error::ReadOnly);
    assert_refused!(fs.mkdir("new"), Error::ReadOnly);
    assert_refused!(fs.rm("b/k"), Error::ReadOnly);
    assert_refused!(fs.rmdir("b/sub"), Error::ReadOnly);
    assert_refused!(fs.mv("b/k", "b/l"), Error::ReadOnly);
    assert_refused!(fs.vfs.setattr(k, Default::default()), Error::ReadOnly);
    assert_eq!(fs.text("b/k"), "0123456789");
}
