//! Corrupted databases. Readable content is shown and can be edited; the rest gives an error, never
//! wrong data.

use std::collections::HashMap;
use std::ops::ControlFlow;

use boltfs::bolt::Damage;
use boltfs::fs::overlay::ChangeFilter;
use boltfs::fs::vfs::Error;
use boltfs::value::name::{self, Parent};

use crate::common::Fixture;
use crate::common::build::{Build, paged, plain};
use crate::common::fs::{Fs, options};
use crate::fs::assert_refused;

/// Returns a sound bucket `good`, and a bucket `bad` whose second of three leaves is zeroed.
fn with_zeroed_leaf() -> Fs {
    let mut build = Build::new(512);
    let leaf = |build: &mut Build, keys: [&[u8]; 2]| build.leaf(&keys.map(|key| plain(key, b"v")));
    let leaves = [
        leaf(&mut build, [b"a", b"b"]),
        leaf(&mut build, [b"m", b"n"]),
        leaf(&mut build, [b"y", b"z"]),
    ];
    let branch = build.branch(&[(b"a", leaves[0]), (b"m", leaves[1]), (b"y", leaves[2])]);
    let good = leaf(&mut build, [b"k", b"l"]);
    build.root = build.leaf(&[paged(b"bad", branch), paged(b"good", good)]);
    build.at(leaves[1])[..512].fill(0);
    Fs::over(build.file(), options())
}

// Proves D1.
#[test]
fn a_damaged_listing_ends_in_an_error() {
    let fs = with_zeroed_leaf();
    let bad = fs.at("bad").unwrap();
    for batch_size in [1, 2, 100] {
        let (names, end) = fs.list(bad, batch_size);
        assert_eq!(names, [b"a", b"b", b"y", b"z"].map(|name| name.to_vec()));
        assert_refused!(end, Error::Incomplete);
    }
    assert_eq!(fs.ls("good"), ["k", "l"]);
    assert_eq!(fs.ls(""), ["bad", "good"]);
}

// Proves D2.
#[test]
fn the_rest_of_a_damaged_bucket_can_be_edited() {
    let mut fs = with_zeroed_leaf();
    assert_eq!((fs.text("bad/a"), fs.text("bad/z")), ("v".to_owned(), "v".to_owned()));
    for path in ["bad/m", "bad/o"] {
        match fs.at(path) {
            Err(Error::Damaged(boltfs::bolt::Error::Page { damage, .. })) => {
                assert!(matches!(damage, Damage::Zeroed), "{damage:?}");
            }
            other => panic!("{path}: {other:?}"),
        }
    }
    fs.save("bad/a", "edited").unwrap();
    fs.rm("bad/z").unwrap();
    fs.save("good/new", "x").unwrap();
    // An edit that could not be committed is refused at once.
    assert_refused!(fs.create("bad/mm"), Error::Damaged(_));
    assert_refused!(fs.mv("good/k", "bad/mm"), Error::Damaged(_));
    assert_refused!(fs.mv("bad/a", "bad/nn"), Error::Damaged(_));
    let after = fs.commit_unchecked();
    let after = Fs::over(after, options());
    assert_eq!(after.text("bad/a"), "edited");
    assert_eq!(
        after.list(after.at("bad").unwrap(), 9).0,
        [b"a", b"b", b"y"].map(|name| name.to_vec())
    );
    assert_eq!(after.ls("good"), ["k", "l", "new"]);
}

// Proves D2.
#[test]
fn a_damaged_bucket_can_be_removed() {
    let mut fs = with_zeroed_leaf();
    assert_refused!(fs.rmdir("bad"), Error::NotEmpty);
    for name in ["a", "b", "y", "z"] {
        fs.rm(&format!("bad/{name}")).unwrap();
    }
    let (_, end) = fs.list(fs.at("bad").unwrap(), 9);
    assert_refused!(end, Error::Incomplete);
    fs.rmdir("bad").unwrap();
    assert_eq!(fs.ls(""), ["good"]);
    let after = fs.commit_unchecked();
    assert_eq!(Fs::over(after, options()).ls(""), ["good"]);
}

// Proves D2.
#[test]
fn a_damaged_bucket_can_be_moved_and_replaced() {
    let mut fs = with_zeroed_leaf();
    fs.mv("bad", "good/bad").unwrap();
    assert_eq!(fs.text("good/bad/a"), "v");
    let after = Fs::over(fs.commit_unchecked(), options());
    assert_eq!(after.text("good/bad/z"), "v");
    assert_eq!(after.ls(""), ["good"]);
}

#[test]
fn a_long_name_next_to_a_zeroed_page_is_found() {
    let long = [b'x'; 300];
    let mut build = Build::new(512);
    let leaves = [
        build.leaf(&[plain(b"a", b"v")]),
        build.leaf(&[plain(b"m", b"v")]),
        build.leaf(&[plain(&long, b"long")]),
    ];
    let branch = build.branch(&[(b"a", leaves[0]), (b"m", leaves[1]), (&long, leaves[2])]);
    build.root = build.leaf(&[paged(b"bad", branch)]);
    build.at(leaves[1])[..512].fill(0);
    let fs = Fs::over(build.file(), options());
    let path_of = |key: &[u8]| {
        format!("bad/{}", String::from_utf8(name::encode(key, Parent::Other)).unwrap())
    };
    assert_eq!(fs.text(&path_of(&long)), "long");
    // Another long name could belong to a key on the unreadable page.
    assert_refused!(fs.at(&path_of(&[b'n'; 300])), Error::Damaged(_));
}

// Proves D1.
#[test]
fn unordered_keys_are_listed_once() {
    let mut build = Build::new(512);
    let leaves = [
        build.leaf(&[plain(b"a", b"1"), plain(b"b", b"2")]),
        build.leaf(&[plain(b"m", b"3"), plain(b"z", b"4")]),
        build.leaf(&[plain(b"o", b"5"), plain(b"c", b"6"), plain(b"q", b"7")]),
    ];
    let branch = build.branch(&[(b"a", leaves[0]), (b"m", leaves[1]), (b"o", leaves[2])]);
    build.root = build.leaf(&[paged(b"bucket", branch)]);
    let fs = Fs::over(build.file(), options());
    for name in ["0", "aa", "b", "mm", "n"] {
        fs.save(&format!("bucket/{name}"), "new").unwrap();
    }
    fs.rm("bucket/a").unwrap();
    let dir = fs.at("bucket").unwrap();
    for batch_size in [1, 2, 3, 100] {
        let (mut names, end) = fs.list(dir, batch_size);
        end.unwrap();
        names.sort();
        let expected = ["0", "aa", "b", "c", "m", "mm", "n", "o", "q", "z"];
        assert_eq!(names, expected.map(|name| name.as_bytes().to_vec()), "batches of {batch_size}");
    }
}

// Proves D1.
#[test]
fn a_continued_listing_survives_a_shared_page() {
    let mut build = Build::new(512);
    let leaf = |build: &mut Build, keys: [&[u8]; 2]| build.leaf(&keys.map(|key| plain(key, b"v")));
    let first = leaf(&mut build, [b"a", b"b"]);
    let twice = leaf(&mut build, [b"m", b"n"]);
    let between = leaf(&mut build, [b"d", b"e"]);
    let last = leaf(&mut build, [b"x", b"y"]);
    // A seek for the keys of the shared page leads to its second position.
    let branch =
        build.branch(&[(b"a", first), (b"c", twice), (b"d", between), (b"m", twice), (b"x", last)]);
    build.root = build.leaf(&[paged(b"bucket", branch)]);
    let file = build.file();
    for batch_size in [1, 2, 3, 5, 100] {
        let fs = Fs::over(file.clone(), options());
        let (names, end) = fs.list(fs.at("bucket").unwrap(), batch_size);
        end.unwrap();
        let expected = ["a", "b", "m", "n", "d", "e", "x", "y"];
        assert_eq!(names, expected.map(|name| name.as_bytes().to_vec()), "batches of {batch_size}");
    }
}

/// The first leaf has three entries that no lookup reaches: a unique key, a duplicate of a
/// correctly placed key, and a bucket.
#[test]
fn misplaced_keys_cannot_be_edited() {
    let mut build = Build::new(512);
    let inner = build.leaf(&[plain(b"k", b"v")]);
    let first = build.leaf(&[
        plain(b"a", b"1"),
        plain(b"n", b"old"),
        plain(b"q", b"lost"),
        paged(b"r", inner),
    ]);
    let second = build.leaf(&[plain(b"m", b"2"), plain(b"n", b"new")]);
    let branch = build.branch(&[(b"a", first), (b"m", second)]);
    build.root = build.leaf(&[paged(b"bucket", branch)]);
    let file = build.file();
    let mut fs = Fs::over(file.clone(), options());
    let bucket = fs.at("bucket").unwrap();
    let mut listed = HashMap::new();
    fs.vfs
        .readdir(bucket, 0, &mut |entry| {
            listed.entry(entry.name.to_vec()).or_insert(entry.attr.ino);
            ControlFlow::Continue(())
        })
        .unwrap();
    let ino = |name: &[u8]| listed[name];
    // A misplaced key can be read by its inode number. Of two duplicates, the listing has the one
    // that a lookup finds.
    assert_eq!(fs.read_node(ino(b"q")).unwrap(), b"lost");
    assert_eq!(fs.read_node(ino(b"n")).unwrap(), b"new");
    assert_eq!(fs.at("bucket/n").unwrap(), ino(b"n"));
    // An edit would go to another page, and the listing would keep showing the old value.
    assert_refused!(fs.vfs.write(ino(b"q"), 0, b"edited"), Error::Damaged(_));
    assert_refused!(fs.truncate(ino(b"q"), 0), Error::Damaged(_));
    assert_refused!(fs.vfs.create(ino(b"r"), b"new", 0o600, 0, 0), Error::Damaged(_));
    assert_refused!(fs.vfs.unlink(ino(b"r"), b"k"), Error::Damaged(_));
    assert_refused!(fs.rm("bucket/q"), Error::Damaged(_));
    assert_refused!(fs.mv("bucket/q", "bucket/z"), Error::Damaged(_));
    assert_refused!(fs.mv("bucket/m", "bucket/q"), Error::Damaged(_));
    assert_refused!(fs.vfs.unlink(fs.at("bucket").unwrap(), b"q"), Error::Damaged(_));
    assert_eq!(fs.read("bucket/q").unwrap(), b"lost");
    assert_eq!(fs.pending(), [""; 0]);
    // Correctly placed keys can still be edited.
    fs.save("bucket/n", "edited").unwrap();
    assert_eq!(fs.text("bucket/n"), "edited");
    match fs.try_commit() {
        Ok(()) => assert_eq!(Fs::over(fs.disk.bytes(), options()).text("bucket/n"), "edited"),
        Err(_) => assert_eq!(fs.disk.bytes(), file),
    }
}

/// Without a listing, a misplaced key is known from a check. If the check comes late, the commit is
/// refused.
#[test]
fn a_misplaced_key_is_never_duplicated() {
    let (_directory, path) = Fixture::named("page-stale.db").copy();
    let file = std::fs::read(path).unwrap();
    let times_listed = |fs: &Fs| fs.ls("bad").iter().filter(|name| *name == "aaaa").count();
    assert_eq!(times_listed(&Fs::over(file.clone(), options())), 1);
    let checked = Fs::over(file.clone(), options());
    checked.vfs.note_disordered(&[b"bad".to_vec()]);
    assert!(checked.read("bad/aaaa").is_ok());
    let bad = checked.at("bad").unwrap();
    assert_refused!(checked.vfs.create(bad, b"aaaa", 0o600, 0, 0), Error::Damaged(_));
    assert_refused!(checked.mkdir("bad/aaaa"), Error::Damaged(_));
    assert_refused!(checked.rm("bad/aaaa"), Error::Damaged(_));
    assert_refused!(checked.mv("bad/key-000", "bad/aaaa"), Error::Damaged(_));
    checked.save("bad/aaab", "new").unwrap();

    let mut late = Fs::over(file.clone(), options());
    let bad = late.at("bad").unwrap();
    late.vfs.create(bad, b"aaaa", 0o600, 0, 0).unwrap();
    late.vfs.note_disordered(&[b"bad".to_vec()]);
    let why = late.try_commit().unwrap_err().to_string();
    assert!(why.contains("holds a key that belongs to another page"), "{why}");
    assert_eq!(late.disk.bytes(), file);
    late.rm("bad/aaaa").unwrap();
    assert_eq!(late.pending(), [""; 0]);
    late.save("good/new", "new").unwrap();
    late.try_commit().unwrap();
    assert_eq!(times_listed(&Fs::over(late.disk.bytes(), options())), 1);
}

/// No operation on a corrupted fixture panics or hangs.
// Proves D5.
#[test]
#[ignore = "slow: scripts/test --all"]
fn every_damaged_fixture_can_be_walked_and_cleared() {
    fn clear(fs: &Fs, path: &str, depth: usize) {
        let Ok(dir) = fs.at(path) else { return };
        let (names, _) = fs.list(dir, 5);
        for name in names {
            let path = format!("{path}/{}", String::from_utf8(name).expect("a name is text"));
            match fs.stat(&path) {
                Ok(attr) if attr.kind == boltfs::fs::overlay::NodeKind::Directory && depth < 40 => {
                    clear(fs, &path, depth + 1);
                    let _ = fs.rmdir(&path);
                }
                Ok(_) => {
                    let _ = fs.read(&path);
                    let _ = fs.save(&path, "edited");
                    let _ = fs.mv(&path, &format!("{path}.moved"));
                    let _ = fs.rm(&format!("{path}.moved"));
                }
                Err(_) => {}
            }
        }
    }
    let mut opened = 0;
    for fixture in crate::common::Fixture::of_class("corrupt") {
        let (_directory, file) = fixture.copy();
        if crate::common::read::open(&file).is_err() {
            continue; // The file cannot be mounted.
        }
        opened += 1;
        let fs = Fs::of_fixture(fixture.name());
        clear(&fs, "", 0);
        let _ = fs.vfs.pending(ChangeFilter::All, &mut |_| ());
        let _ = fs.list(fs.at("").unwrap(), 3);
    }
    assert!(opened >= 20, "only {opened} damaged fixtures were tried");
}

// Proves D7.
#[test]
fn each_place_is_noted_once_with_its_bucket() {
    let fs = with_zeroed_leaf();
    let root = fs.at("").unwrap();
    let bad = fs.at("bad").unwrap();
    assert!(fs.vfs.damage().is_empty());
    for name in ["m", "o", "m"] {
        let e = fs.vfs.lookup(bad, name.as_bytes()).unwrap_err();
        fs.vfs.note(bad, &e);
    }
    fs.vfs.note(root, &Error::NotFound);
    let (_, end) = fs.list(bad, 100);
    assert_refused!(end, Error::Incomplete);
    let line = "bucket bad: page 3 is all zeros (a write that never reached the disk)";
    assert_eq!(fs.vfs.damage(), [line]);
    // A place is named by its current path, which can also be that of a key.
    let damage_at = |pgid| Error::Damaged(boltfs::bolt::Error::page(pgid, Damage::NoChild));
    fs.mv("bad", "good/moved").unwrap();
    fs.vfs.note(bad, &damage_at(7));
    fs.vfs.note(fs.at("good/k").unwrap(), &damage_at(8));
    fs.vfs.note(root, &damage_at(9));
    let what = "is a branch page without a child";
    let lines = [
        line.to_owned(),
        format!("bucket good/moved: page 7 {what}"),
        format!("key good/k: page 8 {what}"),
        format!("root bucket: page 9 {what}"),
    ];
    assert_eq!(fs.vfs.damage(), lines);
    // The result of a check is accepted only once.
    let check_findings = || [(Some(9), "known".to_owned()), (None, "new".to_owned())].into_iter();
    assert!(fs.text(".boltfs/damage").contains("\nNot all of the database was looked at yet."));
    assert!(fs.vfs.note_check(check_findings(), 2));
    assert!(!fs.vfs.note_check(check_findings(), 2));
    // A finding of the check replaces the earlier note about the same page.
    assert_eq!(fs.vfs.damage()[3..], ["known", "new"]);
    let text = format!(
        "{}\nknown\nnew\n2 more places: boltfs check DB, after the unmount\n",
        lines[..3].join("\n")
    );
    assert_eq!(fs.text(".boltfs/damage"), text);
    // The list is bounded.
    (10..10_000).for_each(|pgid| fs.vfs.note(root, &damage_at(pgid)));
    assert!(fs.vfs.damage().len() <= 105, "{}", fs.vfs.damage().len());
}
