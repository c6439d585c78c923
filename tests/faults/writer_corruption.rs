//! The writer on databases that are damaged, or odd: what could be read before can be read after,
//! or nothing is committed; what is rewritten is sound; nothing that could still be salvaged is
//! overwritten.

mod odd_trees;

use std::fs;

use crate::common::build::{Build, paged, plain};
use crate::common::commits::{Db, findings};
use crate::common::disk::MemDisk;
use crate::common::read::{Reading, read, show};
use crate::common::rng::{Rng, seeded};
use crate::common::staged::{Item, Staged};
use crate::common::{Fixture, Node, Oracle, TempDir, Tree};
use boltfs::bolt::check::{Kind, Report};
use boltfs::bolt::{
    Changes, CommitError, CommitOptions, Damage, Error, Map, OpenOptions, PageSet, Snapshot,
    commit, empty_database,
};

fn open(bytes: &[u8]) -> Option<Snapshot> {
    Snapshot::open(Map::from(bytes.to_vec()), OpenOptions::default()).ok()
}

/// What became of a commit on a damaged database.
enum Outcome {
    Committed(Vec<u8>),
    Refused(String),
}

/// Changes something and commits it, as a mount does. Fails the test if anything is lost by it.
fn edit(bytes: &[u8], base: &Snapshot, before: &Reading, rng: &mut Rng) -> Outcome {
    let (report, _) = findings(base);
    let disk = MemDisk::new(bytes.to_vec());
    // Every page that may hold something: all but those proved free, or listed so by a sound list.
    let mut precious: PageSet = (2..base.meta().hwm).collect();
    for pgid in report.free.iter().flat_map(|free| free.iter()) {
        precious.remove(pgid);
    }
    precious.insert(u64::from(base.slot()));
    disk.guard(&precious, base.page_size());

    let mut staged = Staged::new(&before.tree, vec![]);
    staged.mutate(rng, 512);
    let options = CommitOptions {
        free: report.free.as_ref().filter(|_| rng.one_in(2)),
        avoid: Some(&report.dangling),
        damaged: report.free.is_none(),
        abandon_freelist: !report.freelist_ok,
        ..CommitOptions::default()
    };
    let changes = staged.changes(base, &before.tree);
    match commit(&disk, base, None, changes, &options) {
        Err(CommitError::NotCommitted(why)) => {
            assert_eq!(disk.bytes().len(), bytes.len(), "the file was not cut back");
            Outcome::Refused(why.to_string())
        }
        Err(why) => panic!("{why}"),
        Ok(_) => {
            let after = disk.snapshot();
            let found = read(&after);
            let expected = staged.tree();
            // Keys where they do not belong: an old copy of a page, which shadows others or is
            // shadowed by them, and comes to light when they are gone.
            let displaced = report.findings.iter().any(|f| f.kind == Kind::KeyOrder);
            let displaced = displaced || before.errors.iter().any(|(_, e)| is_too_long(e));
            if displaced || !before.lost.is_empty() || !before.doubled.is_empty() {
                assert_within(&expected, &found.tree, before, &mut vec![]);
            } else {
                expected.assert_same(&found.tree, "content");
                assert!(found.lost.is_empty() && found.doubled.is_empty());
                assert!(
                    found.errors.len() <= before.errors.len(),
                    "{:?} {:?}",
                    found.errors,
                    before.errors
                );
            }
            Outcome::Committed(disk.bytes())
        }
    }
}

fn is_too_long(e: &Error) -> bool {
    let damage = match e {
        Error::Page { damage, .. } => damage,
        _ => return false,
    };
    matches!(damage, Damage::OverflowPastEnd { .. })
}

/// All of `expected` is there, but for what look-ups did not find before: an edit of such a key is
/// one of a new key.
fn assert_within(expected: &Tree, found: &Tree, before: &Reading, path: &mut Vec<Vec<u8>>) {
    // A run that claimed too many pages can be read again when there are as many.
    let too_long = before.errors.iter().any(|(_, e)| is_too_long(e));
    for (name, node) in &expected.nodes {
        path.push(name.clone());
        // By name: the bucket may have been moved.
        let mut gone = before.lost.iter().chain(&before.doubled);
        match (node, found.nodes.get(name)) {
            _ if gone.any(|path| path.last() == Some(name)) => {}
            (Node::Value(_), Some(Node::Value(_))) if too_long => {}
            (Node::Bucket(expected), Some(Node::Bucket(found))) => {
                assert_within(expected, found, before, path);
            }
            (expected, found) => assert_eq!(Some(expected), found, "{}", show(path)),
        }
        path.pop();
    }
}

/// Buckets that lie below an unreadable place cannot be named; those of the tree that was read can.
fn is_usable(reading: &Reading) -> bool {
    reading.tree.count().0 < 20_000
}

// Proves D10.
#[test]
fn every_fixture() {
    let dir = TempDir::new("damage");
    let oracle = Oracle::shared();
    for fixture in Fixture::all() {
        let file = fixture.copy_to(dir.path());
        let bytes = fs::read(&file).unwrap();
        let Some(base) = open(&bytes) else { continue };
        let before = read(&base);
        if !is_usable(&before) {
            continue;
        }
        let class = fixture.class();
        // bbolt takes some damage for content that we do not.
        let bbolt_is_content =
            class != "corrupt" && oracle.check(&file).is_ok_and(|errors| errors.is_empty());
        println!("{} ({class})", fixture.name());
        let mut refused = Vec::new();
        let seeds = if bytes.len() > 1 << 20 { 6 } else { 40 };
        for seed in 0..seeds {
            match edit(&bytes, &base, &before, &mut Rng::new(seed)) {
                Outcome::Refused(why) => refused.push(why),
                Outcome::Committed(bytes) if bbolt_is_content && seed % 5 == 0 => {
                    fs::write(&file, &bytes).unwrap();
                    oracle.assert_sound(&file);
                    let found = read(&open(&bytes).unwrap()).tree;
                    let has_root_keys = found.nodes.values().any(|n| matches!(n, Node::Value(_)));
                    if !has_root_keys {
                        found.assert_same(&oracle.dump(&file).unwrap(), "bbolt's dump");
                    }
                }
                Outcome::Committed(_) => {}
            }
        }
        if !refused.is_empty() {
            println!("    {} of {seeds} refused: {}", refused.len(), refused[0]);
        }
        assert!(
            refused.is_empty() || class == "corrupt",
            "{}: {refused:?}",
            fixture.name()
        );
    }
}

/// A bucket lies behind the pages in use, where an older meta was taken or a newer one is wrong.
/// All of it is still there: a commit beside it writes to none of it, not to what its root leads to
/// either.
#[test]
fn pages_after_the_last_one_in_use_are_kept() {
    let mut build = Build::new(512);
    let good = build.leaf(&[plain(b"k", b"v")]);
    let behind = build.next() + 1;
    build.root = build.leaf(&[paged(b"behind", behind + 2), paged(b"good", good)]);
    build.hwm = Some(behind);
    let leaves = [b"a", b"m"].map(|key| build.leaf(&[plain(key, &[b'.'; 300])]));
    let root = build.branch(&[(b"a", leaves[0]), (b"m", leaves[1])]);
    assert_eq!(root, behind + 2);
    let bytes = build.file();
    let base = open(&bytes).unwrap();
    let before = read(&base).tree;
    let (report, found) = findings(&base);
    assert!(report.free.is_none(), "{found:?}");
    let mut staged = Staged::new(&before, vec![]);
    for n in 0..20u8 {
        let good = staged.bucket_mut(&[b"good".to_vec()]);
        good.nodes.insert(vec![n + 1], Item::Value(vec![n; 100]));
    }
    let disk = MemDisk::new(bytes);
    commit_beside(&disk, &base, &report, staged.changes(&base, &before));
    // More pages are in use now, and those are among them.
    let after = read(&disk.snapshot());
    assert!(after.errors.is_empty(), "{:?}", after.errors);
    let found = after.tree.bucket(&[b"behind".to_vec()]).unwrap();
    let value = Node::Value(vec![b'.'; 300]);
    let expected = [b"a", b"m"].map(|key| (key.to_vec(), value.clone()));
    assert!(found.nodes == expected.into(), "other pages are shown");
}

/// Two buckets have the same pages, which the check finds. One of them is deleted: bbolt must not
/// be told that they are free, or its next write destroys the other bucket.
#[test]
fn pages_that_two_buckets_use_are_kept() {
    let mut build = Build::new(512);
    let shared = build.leaf(&[plain(b"k", b"v")]);
    let leaf = |build: &mut Build, name: &[u8]| {
        let full = [&name[..1], b"z"].concat();
        build.leaf(&[paged(name, shared), plain(&full, &[b'.'; 300])])
    };
    let (one, two) = (leaf(&mut build, b"1"), leaf(&mut build, b"2"));
    let root = build.branch(&[(b"1", one), (b"2", two)]);
    build.root = build.leaf(&[paged(b"b", root)]);
    build.list(&[]);
    let bytes = build.file();
    let base = open(&bytes).unwrap();
    let before = read(&base).tree;
    let (report, found) = findings(&base);
    assert!(report.free.is_none() && report.freelist_ok, "{found:?}");
    let mut staged = Staged::new(&before, vec![]);
    staged.bucket_mut(&[b"b".to_vec()]).nodes.remove(&b"1"[..]);
    let disk = MemDisk::new(bytes);
    commit_beside(&disk, &base, &report, staged.changes(&base, &before));
    let after = disk.snapshot();
    staged.tree().assert_same(&read(&after).tree, "content");
    let (report, found) = findings(&after);
    assert!(report.freelist_ok, "{found:?}");
}

/// Commits to a database in which `report` found damage.
fn commit_beside<'a>(
    disk: &'a MemDisk,
    base: &'a Snapshot,
    report: &'a Report,
    changes: Changes<'a>,
) {
    let options = CommitOptions {
        avoid: Some(&report.dangling),
        damaged: true,
        ..CommitOptions::default()
    };
    commit(disk, base, None, changes, &options).unwrap();
}

/// Does to a file what bad memory, bad disks and crashes do.
fn spoil(rng: &mut Rng, bytes: &mut [u8], page_size: usize) {
    let pages = bytes.len() / page_size;
    let page = |rng: &mut Rng| (2 + rng.below(pages - 2)) * page_size;
    for _ in 0..rng.range(1, 3) {
        let (a, b) = (page(rng), page(rng));
        match rng.below(9) {
            0 => bytes[a + rng.below(page_size)] ^= 1 << rng.below(8),
            1 => bytes[a + rng.below(48)] = rng.next() as u8,
            2 => bytes[a..a + page_size].fill(0),
            3 => bytes.copy_within(b..b + page_size, a),
            4 => {
                // A page that says it is the other: an older copy, or a write to the wrong place.
                let id = bytes[a..a + 8].to_vec();
                bytes.copy_within(b..b + page_size, a);
                bytes[a..a + 8].copy_from_slice(&id);
            }
            5 | 6 => {
                // A number of an element becomes another one that may well make sense.
                let at = a + 16 + 4 * rng.below(24);
                let number = if rng.one_in(2) {
                    rng.below(pages + 8)
                } else {
                    rng.below(600)
                };
                if at + 4 <= bytes.len() {
                    bytes[at..at + 4].copy_from_slice(&(number as u32).to_le_bytes());
                }
            }
            7 => {
                let (n, m) = (rng.below(page_size), 1 + rng.below(64));
                let end = (a + n + m).min(bytes.len());
                bytes[a + n..end].fill(if rng.one_in(2) { 0 } else { 0xff });
            }
            _ => bytes[a + 10..a + 16].fill(rng.below(4) as u8),
        }
    }
}

#[test]
fn mutations_lose_nothing() {
    let (mut committed, mut refused, mut unopened) = (0, 0, 0);
    seeded(150, |_, rng| {
        let page_size = *rng.pick(&[512, 512, 1024]);
        let mut db = Db {
            disk: MemDisk::new(empty_database(page_size as u32)),
            tree: Tree::default(),
            page_size,
            root_keys: rng.one_in(2),
        };
        for _ in 0..rng.range(1, 5) {
            db.mount(rng);
        }
        let sound = db.disk.bytes();
        if sound.len() > 1 << 20 {
            return;
        }
        for _ in 0..12 {
            let mut bytes = sound.clone();
            spoil(rng, &mut bytes, page_size);
            let Some(base) = open(&bytes) else {
                unopened += 1;
                continue;
            };
            let before = read(&base);
            match edit(&bytes, &base, &before, rng) {
                Outcome::Committed(_) => committed += 1,
                Outcome::Refused(_) => refused += 1,
            }
        }
    });
    println!("{committed} committed, {refused} refused, {unopened} not opened");
}
