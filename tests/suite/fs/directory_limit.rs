//! The limit on the directories that one mount or command can visit.

use std::ops::ControlFlow;

use boltfs::etcd::mvcc::record::{KeyValue, RecordKey};
use boltfs::etcd::revision::Revision;
use boltfs::fs::overlay::Ino;
use boltfs::fs::overlay::ino::MAX_SLOTS;
use boltfs::fs::vfs::{Error, RenameMode};

use crate::common::build::{Build, inline, paged, plain};
use crate::common::fs::{Fs, options};
use crate::fs::assert_refused;

/// Lists `root` and the directories below it, up to the first error. Returns the number of listed
/// directories, and that error.
fn visit_all(fs: &Fs, root: Ino) -> (u32, Result<(), Error>) {
    let mut stack = vec![root];
    let mut visited = 0;
    while let Some(dir) = stack.pop() {
        // The cookie 2 skips `.` and `..`.
        let listed = fs.vfs.readdir(dir, 2, &mut |entry| {
            stack.extend((entry.name != b"k").then_some(entry.attr.ino));
            ControlFlow::Continue(())
        });
        if listed.is_err() {
            return (visited, listed);
        }
        visited += 1;
    }
    (visited, Ok(()))
}

/// The inode number of a key contains the slot of its directory.
#[test]
fn a_second_visit_takes_no_new_slot() {
    let mut build = Build::new(4096);
    build.root = build.leaf(&[b"a", b"b"].map(|name| inline(name, &[plain(b"k", b"v")])));
    let fs = Fs::over(build.file(), options());
    let first = fs.at("a/k").unwrap();
    for bucket in ["b", "a"] {
        assert!(matches!(visit_all(&fs, fs.at(bucket).unwrap()), (1, Ok(()))));
    }
    assert_eq!(fs.at("a/k").unwrap(), first);
}

#[test]
#[ignore = "slow: scripts/test --all"]
fn a_bucket_past_the_limit_is_neither_damaged_nor_empty() {
    let mut build = Build::new(4096);
    let name = |number: u32| format!("{number:04}").into_bytes();
    let key = || [plain(b"k", b"v")];
    let group: Vec<_> = (0..1024).map(|n| inline(&name(n), &key())).collect();
    let groups: Vec<_> =
        (0..MAX_SLOTS / 1024).map(|n| paged(&name(n), build.leaf(&group))).collect();
    let many = build.leaf(&groups);
    let [early, late] = [&b"early"[..], b"late"].map(|name| inline(name, &key()));
    build.root = build.leaf(&[early, late, paged(b"many", many)]);
    let mut fs = Fs::over(build.file(), options());
    fs.save("early/k", "edited").unwrap();

    let (visited, end) = visit_all(&fs, fs.at("many").unwrap());
    // The root, `.boltfs/base` and `early` count too.
    assert_eq!(visited, MAX_SLOTS - 3);
    let e = end.unwrap_err();
    assert!(e.to_string().contains("at most 2,097,152 directories"), "{e}");
    fs.vfs.note(Ino::ROOT, &e);
    assert!(!fs.text(".boltfs/damage").contains("2,097,152"));

    assert_refused!(fs.at("late/k"), Error::TooManyDirectories);
    assert_refused!(fs.rmdir("late"), Error::TooManyDirectories);
    fs.mkdir("new").unwrap();
    assert_refused!(fs.rename("new", "late", RenameMode::Replace), Error::TooManyDirectories);
    assert_eq!(fs.text("early/k"), "edited");
    fs.try_commit().unwrap();
}

#[test]
#[ignore = "slow: scripts/test --all"]
fn a_directory_of_etcd_past_the_limit_is_not_empty() {
    const DEPTH: u32 = 64;
    let mut build = Build::new(4096);
    let record = |number: u32| {
        let main = i64::from(number) + 2;
        let key = RecordKey { revision: Revision::first_of(main), is_tombstone: false };
        let path = format!("/{number}{}/k", "/d".repeat(DEPTH as usize));
        let value = KeyValue {
            key: path.as_bytes(),
            create_revision: main,
            mod_revision: main,
            version: 1,
            value: b"v",
            lease: 0,
        };
        plain(&key.to_bytes(), &value.to_bytes())
    };
    let records: Vec<_> = (0..MAX_SLOTS / DEPTH).map(record).collect();
    let records = build.leaf(&records);
    build.root = build.leaf(&[paged(b"key", records), inline(b"meta", &[])]);
    let fs = Fs::over(build.file(), options());

    let (visited, end) = visit_all(&fs, fs.at(".etcd").unwrap());
    assert_eq!(visited, MAX_SLOTS);
    assert_refused!(end, Error::TooManyDirectories);
    // A tree that is opened now has no slot for its root.
    let late_tree = fs.at(".etcd@2").unwrap();
    assert_refused!(visit_all(&fs, late_tree).1, Error::TooManyDirectories);
}
