//! Owner, mode, times, links, and extended attributes.

use std::time::{Duration, SystemTime};

use boltfs::fs::overlay::{Attrs, Ino};
use boltfs::fs::vfs::{Error, FreeSpace, SetAttr, SetIdBits, SetTime, SetXattr, VfsOptions};

use crate::common::fs::{Fs, GID, UID, bucket, options, tree, value};
use crate::common::tree::Tree;
use crate::fs::assert_refused;

fn sample() -> Tree {
    tree([("b", bucket([("k", value("v")), ("sub", bucket([]))]))])
}

fn set_attrs(fs: &Fs, path: &str, set: SetAttr) -> Attrs {
    fs.vfs.setattr(fs.at(path).unwrap(), set).unwrap().attrs
}

// Proves A1.
#[test]
fn owner_mode_and_times_start_as_those_of_the_database_file() {
    let time = SystemTime::UNIX_EPOCH + Duration::from_secs(1_234_567_890);
    // The modes of the database file, a key and a bucket. Read permission implies search
    // permission.
    for (file, key, dir) in [
        (0o600, 0o600, 0o700),
        (0o644, 0o644, 0o755),
        (0o100440, 0o440, 0o550),
        (0o664, 0o664, 0o775),
    ] {
        let fs = Fs::with(&sample(), VfsOptions::of_file(7, 8, file, time));
        for (path, mode) in [("", dir), ("b", dir), ("b/sub", dir), ("b/k", key)] {
            let attrs = fs.stat(path).unwrap().attrs;
            assert_eq!((attrs.uid, attrs.gid, attrs.mode), (7, 8, mode), "{path}");
            assert_eq!((attrs.atime, attrs.mtime, attrs.ctime), (time, time, time), "{path}");
        }
    }
}

// Proves A1.
#[test]
fn new_nodes_belong_to_their_creator() {
    let fs = Fs::new(&sample());
    fs.create("b/file").unwrap();
    fs.mkdir("dir").unwrap();
    let file = fs.stat("b/file").unwrap().attrs;
    let dir = fs.stat("dir").unwrap().attrs;
    assert_eq!((file.uid, file.gid, file.mode), (UID, GID, 0o644));
    assert_eq!((dir.uid, dir.gid, dir.mode), (UID, GID, 0o755));
}

// Proves A3.
#[test]
fn attributes_last_as_long_as_the_mount() {
    let mut fs = Fs::new(&sample());
    let time = SystemTime::UNIX_EPOCH + Duration::new(1_000, 5);
    let all = SetAttr {
        mode: Some(0o4751),
        uid: Some(3),
        gid: Some(4),
        atime: Some(SetTime::At(time)),
        mtime: Some(SetTime::At(time)),
        ..SetAttr::default()
    };
    for path in ["", "b", "b/k", "b/sub"] {
        set_attrs(&fs, path, all);
        let attrs = fs.stat(path).unwrap().attrs;
        // A change of owner clears the set-user-ID bit of a file.
        let mode = if path == "b/k" { 0o751 } else { 0o4751 };
        assert_eq!((attrs.mode, attrs.uid, attrs.gid), (mode, 3, 4), "{path}");
        assert_eq!((attrs.atime, attrs.mtime), (time, time), "{path}");
    }
    assert!(fs.pending().is_empty());
    sample().assert_same(&fs.commit(), "committed");
    assert_eq!(fs.stat("b/k").unwrap().attrs.uid, 3, "after a commit too");
    assert_eq!(fs.stat(".boltfs/base/b/k").unwrap().attrs.uid, 0);
    assert_refused!(fs.vfs.setattr(fs.at(".boltfs/base/b/k").unwrap(), all), Error::ReadOnly);
    assert_refused!(fs.vfs.setattr(fs.at(".boltfs/pending").unwrap(), all), Error::NotPermitted);
}

// Proves A3.
#[test]
fn writes_and_renames_change_the_times() {
    let fs = Fs::new(&sample());
    let times = |path: &str| {
        let attrs = fs.stat(path).unwrap().attrs;
        (attrs.mtime, attrs.ctime)
    };
    let start = options().time;
    // Runs `edit`, and returns the names of the times of `path` that have advanced.
    let advanced = |path: &str, edit: &dyn Fn()| {
        let (mtime, ctime) = times(path);
        std::thread::sleep(Duration::from_millis(2));
        edit();
        let (new_mtime, new_ctime) = times(path);
        let mut names = Vec::new();
        if new_mtime > mtime {
            names.push("mtime");
        }
        if new_ctime > ctime {
            names.push("ctime");
        }
        names
    };
    let k = fs.at("b/k").unwrap();
    let write = || fs.vfs.write(k, 0, b"w").unwrap();
    assert!(advanced("b/k", &|| drop(fs.read("b/k"))).is_empty());
    assert_eq!(advanced("b/k", &write), ["mtime", "ctime"]);
    assert!(advanced("b", &write).is_empty());
    let truncate = || drop(fs.truncate(k, 1));
    assert_eq!(advanced("b/k", &truncate), ["mtime", "ctime"]);
    let mode = SetAttr { mode: Some(0o600), ..SetAttr::default() };
    assert_eq!(advanced("b/k", &|| _ = set_attrs(&fs, "b/k", mode)), ["ctime"]);
    for (what, edit) in [
        ("create", &(|| drop(fs.create("b/n"))) as &dyn Fn()),
        ("mkdir", &|| drop(fs.mkdir("b/d"))),
        ("rename", &|| fs.mv("b/n", "b/m").unwrap()),
        ("unlink", &|| fs.rm("b/m").unwrap()),
        ("rmdir", &|| fs.rmdir("b/d").unwrap()),
    ] {
        assert_eq!(advanced("b", edit), ["mtime", "ctime"], "{what}");
    }
    let (mtime, ctime) = times("b/k");
    fs.mv("b/k", "b/moved").unwrap();
    let (new_mtime, new_ctime) = times("b/moved");
    assert_eq!(new_mtime, mtime);
    assert!(new_ctime > ctime);
    assert_eq!(times("b/sub"), (start, start));
}

// Proves A3.
#[test]
fn the_link_count_is_one_and_zero_after_unlink() {
    let fs = Fs::new(&tree([("b", bucket([("k", value("v")), ("l", value("w"))]))]));
    for path in ["", "b", "b/k", ".boltfs", ".boltfs/pending", ".boltfs/base/b"] {
        assert_eq!(fs.stat(path).unwrap().nlink, 1, "{path}");
    }
    let k = fs.at("b/k").unwrap();
    let new = fs.create("b/new").unwrap();
    fs.mv("b/k", "b/k2").unwrap();
    assert_eq!(fs.vfs.getattr(k).unwrap().nlink, 1);
    fs.rm("b/k2").unwrap();
    fs.mv("b/l", "b/new").unwrap();
    for gone in [k, new] {
        assert_eq!(fs.vfs.getattr(gone).unwrap().nlink, 0);
    }
    assert_eq!(fs.stat("b/new").unwrap().nlink, 1);
    assert_eq!(fs.stat(".boltfs/base/b/k").unwrap().nlink, 1);
}

// Proves A3.
#[test]
fn a_node_keeps_its_inode_number() {
    let mut fs = Fs::new(&sample());
    let k = fs.at("b/k").unwrap();
    let b = fs.at("b").unwrap();
    let sub = fs.at("b/sub").unwrap();
    fs.save("b/k", "edited").unwrap();
    fs.mv("b/k", "b/sub/moved").unwrap();
    fs.mv("b", "c").unwrap();
    fs.mv("c/sub", "top").unwrap();
    fs.commit();
    assert_eq!(
        (fs.at("top/moved").unwrap(), fs.at("c").unwrap(), fs.at("top").unwrap()),
        (k, b, sub)
    );
    fs.rm("top/moved").unwrap();
    assert_ne!(fs.create("top/moved").unwrap(), k, "a new file has a new inode number");
    assert_ne!(fs.at(".boltfs/base/b").unwrap(), b, "the base view has its own inode numbers");
}

// Proves A1.
#[test]
fn new_nodes_inherit_the_group_of_a_set_group_id_directory() {
    let fs = Fs::new(&tree([("b", bucket([]))]));
    let dir = fs.at("b").unwrap();
    let set = SetAttr { mode: Some(0o2775), gid: Some(77), ..SetAttr::default() };
    assert_eq!(
        fs.vfs.setattr(dir, set).unwrap().attrs.mode,
        0o2775,
        "chown keeps set-group-ID on a directory"
    );
    fs.create("b/file").unwrap();
    fs.mkdir("b/sub").unwrap();
    let file = fs.stat("b/file").unwrap().attrs;
    let sub = fs.stat("b/sub").unwrap().attrs;
    assert_eq!((file.gid, file.mode), (77, 0o644));
    assert_eq!((sub.gid, sub.mode), (77, 0o2755));
}

// Proves A1.
#[test]
fn set_id_bits_are_cleared_by_chown_and_writes() {
    let fs = Fs::new(&sample());
    let k = fs.at("b/k").unwrap();
    let mode = |mode| SetAttr { mode: Some(mode), ..SetAttr::default() };
    let current_mode = || fs.stat("b/k").unwrap().attrs.mode;
    let ways: [(&str, &dyn Fn(SetIdBits)); 2] = [
        ("write", &|set_ids| fs.vfs.write_with(k, 0, b"x", set_ids).unwrap()),
        ("truncate", &|set_ids| {
            let set = SetAttr {
                size: Some(0),
                drop_ids: matches!(set_ids, SetIdBits::Clear),
                ..SetAttr::default()
            };
            fs.vfs.setattr(k, set).unwrap();
        }),
    ];
    for (what, way) in ways {
        set_attrs(&fs, "b/k", mode(0o6755));
        way(SetIdBits::Keep);
        assert_eq!(current_mode(), 0o6755, "{what} by a superuser");
        way(SetIdBits::Clear);
        assert_eq!(current_mode(), 0o755, "{what} by an ordinary user");
    }
    set_attrs(&fs, "b/k", mode(0o6745));
    set_attrs(&fs, "b/k", SetAttr { gid: Some(9), ..SetAttr::default() });
    assert_eq!(current_mode(), 0o2745, "set-group-ID is kept without group execute permission");
}

// Proves X3.
#[test]
fn the_key_of_a_name_can_be_read_as_an_attribute() {
    let mut content = sample();
    let key = vec![0, 0xff];
    content.nodes.insert(key, bucket([(&"x".repeat(300), value("long"))]));
    let fs = Fs::new(&content);
    let attribute = |path: &str, name: &str| fs.vfs.getxattr(fs.at(path).unwrap(), name.as_bytes());
    assert_eq!(attribute("b", "user.bbolt.key").unwrap(), b"62");
    assert_eq!(attribute("0x00ff", "user.bbolt.key").unwrap(), b"00ff");
    let long = format!("0x00ff/{}", fs.ls("0x00ff")[0]);
    assert_eq!(attribute(&long, "user.bbolt.key").unwrap(), "78".repeat(300).as_bytes());
    fs.mv("b/k", "b/m").unwrap();
    assert_eq!(attribute("b/m", "user.bbolt.key").unwrap(), b"6d");
    assert_refused!(attribute("", "user.bbolt.key"), Error::NoAttribute);
    assert_eq!(fs.vfs.listxattr(fs.at("b/m").unwrap()).unwrap(), b"user.bbolt.key\0");
    assert_eq!(
        fs.vfs.listxattr(fs.at("b").unwrap()).unwrap(),
        b"user.bbolt.key\0user.bbolt.sequence\0"
    );
    assert!(fs.vfs.listxattr(Ino::ROOT).unwrap().is_empty());
    // Setting the attribute has no effect: the file name determines the key.
    let set = |path: &str, text: &[u8]| {
        fs.vfs.setxattr(fs.at(path).unwrap(), b"user.bbolt.key", text, SetXattr::Any)
    };
    assert_refused!(set("b/m", b"6e"), Error::NotPermitted);
    set("b/m", b"6d").unwrap();
    fs.create("b/new").unwrap();
    set("b/new", b"whatever a tool copies").unwrap();
    assert_eq!(attribute("b/new", "user.bbolt.key").unwrap(), b"6e6577");
}

// Proves X3.
#[test]
fn the_sequence_of_a_bucket_is_an_attribute() {
    let mut content = sample();
    content.bucket_mut(&[b"b".to_vec()]).unwrap().seq = 41;
    let mut fs = Fs::new(&content);
    let name = b"user.bbolt.sequence";
    let get_sequence = |fs: &Fs, path: &str| fs.vfs.getxattr(fs.at(path).unwrap(), name);
    let set_sequence = |fs: &Fs, path: &str, text: &str| {
        fs.vfs.setxattr(fs.at(path).unwrap(), name, text.as_bytes(), SetXattr::Any)
    };
    assert_eq!(get_sequence(&fs, "b").unwrap(), b"41");
    assert_eq!(get_sequence(&fs, "b/sub").unwrap(), b"0");
    assert_refused!(get_sequence(&fs, "b/k"), Error::NoAttribute);
    assert_refused!(get_sequence(&fs, ""), Error::NoAttribute);
    for bad in ["", "x", "-1", "+1", " 1", "18446744073709551616"] {
        assert_refused!(set_sequence(&fs, "b", bad), Error::Invalid);
    }
    assert_refused!(set_sequence(&fs, "b/k", "1"), Error::NotSupported);
    fs.vfs.removexattr(fs.at("b").unwrap(), name).unwrap();
    assert_eq!(get_sequence(&fs, "b").unwrap(), b"41");
    assert_refused!(set_sequence(&fs, ".boltfs/base/b", "1"), Error::ReadOnly);
    set_sequence(&fs, "b", "18446744073709551615").unwrap();
    let warning = "sequence 18446744073709551615 (was 41)";
    assert_eq!(fs.pending(), [format!("changed\tb/\t-\t-\t{warning}")]);
    set_sequence(&fs, "b", "41").unwrap();
    assert!(fs.pending().is_empty(), "as before");
    set_sequence(&fs, "b/sub", "7").unwrap();
    let committed = fs.commit();
    assert_eq!(committed.bucket(&[b"b".to_vec()]).unwrap().seq, 41);
    assert_eq!(committed.bucket(&[b"b".to_vec(), b"sub".to_vec()]).unwrap().seq, 7);
}

// Proves X1.
#[test]
fn there_are_no_other_extended_attributes() {
    let fs = Fs::new(&sample());
    let k = fs.at("b/k").unwrap();
    for name in ["user.comment", "security.selinux", "trusted.x", "system.posix_acl_access"] {
        assert_refused!(
            fs.vfs.setxattr(k, name.as_bytes(), b"x", SetXattr::Any),
            Error::NotSupported
        );
        assert!(fs.vfs.getxattr(k, name.as_bytes()).is_err(), "{name}");
        assert!(fs.vfs.removexattr(k, name.as_bytes()).is_err(), "{name}");
    }
}

// Proves A3.
#[test]
fn statfs_reports_the_free_space_of_the_database_disk() {
    let mut with_space = options();
    with_space.space =
        Some(std::sync::Arc::new(|| Some(FreeSpace { free: 40_960, available: 4_096 })));
    let stats = Fs::with(&sample(), with_space).vfs.statfs();
    assert_eq!((stats.block_size, stats.free, stats.available, stats.name_max), (4096, 10, 1, 255));
    assert!(stats.blocks >= stats.free + 3, "{stats:?}");
}
