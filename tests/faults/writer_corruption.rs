//! The writer on corrupted and unusual databases. Readable content stays readable or the commit is
//! refused, rewritten pages are sound, and salvageable pages are never overwritten.

mod odd_trees;

use std::fs;

use crate::common::build::{Build, paged, plain};
use crate::common::commits::{Db, findings};
use crate::common::disk::MemDisk;
use crate::common::read::{Reading, read, show};
use crate::common::rng::{Floor, Rng, assert_floor, seeded};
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

/// The outcome of a commit to a corrupted database.
enum Outcome {
    Committed(Vec<u8>),
    Refused(String),
}

/// Commits random edits as a mount does, and asserts that nothing is lost.
fn edit_and_commit(bytes: &[u8], base: &Snapshot, before: &Reading, rng: &mut Rng) -> Outcome {
    let (report, _) = findings(base);
    let disk = MemDisk::new(bytes.to_vec());
    // Guard every page that is not known to be free.
    let mut guarded: PageSet = (2..base.meta().hwm).collect();
    for pgid in report.free.iter().flat_map(|free| free.iter()) {
        guarded.remove(pgid);
    }
    guarded.insert(u64::from(base.slot()));
    disk.guard(&guarded, base.page_size());

    let mut staged = Staged::new(&before.tree, vec![]);
    staged.mutate(rng, 512);
    let mut options = CommitOptions::proven_by(&report);
    // Without the proof of free pages, the writer relies on the stored freelist.
    options.free = options.free.filter(|_| rng.one_in(2));
    let changes = staged.changes(base, &before.tree);
    match commit(&disk, base, None, changes, &options) {
        Err(CommitError::NotCommitted(why)) => {
            assert_eq!(disk.bytes().len(), bytes.len(), "the file was not cut back");
            Outcome::Refused(why.to_string())
        }
        Err(why) => panic!("{why}"),
        Ok(_) => {
            let after = disk.snapshot();
            assert_lists_no_reachable_page(&after);
            let found = read(&after);
            let expected = staged.tree();
            // Misplaced keys come from a stale page. They can shadow other keys, or appear once the
            // keys that shadow them are deleted.
            let displaced = report.findings.iter().any(|f| f.kind == Kind::KeyOrder)
                || before.errors.iter().any(|(_, e)| is_too_long(e));
            if displaced || !before.lost.is_empty() || !before.doubled.is_empty() {
                assert_contains(&expected, &found.tree, before, &mut vec![]);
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

/// bbolt's next write would overwrite such a page.
fn assert_lists_no_reachable_page(state: &Snapshot) {
    let reachable = findings(state).0.reachable;
    let listed = state.freelist().expect("the new freelist is readable").into_iter().flatten();
    let live: Vec<_> = listed.filter(|&pgid| reachable.contains(pgid)).collect();
    assert!(live.is_empty(), "the freelist has pages in use: {live:?}");
}

fn is_too_long(e: &Error) -> bool {
    let Error::Page { damage, .. } = e else {
        return false;
    };
    matches!(damage, Damage::OverflowPastEnd { .. })
}

/// Asserts that `found` has all of `expected`, except for keys that lookups missed before: an edit
/// of such a key creates a new one.
fn assert_contains(expected: &Tree, found: &Tree, before: &Reading, path: &mut Vec<Vec<u8>>) {
    // A page whose overflow count was too large becomes readable once the file has grown enough.
    let too_long = before.errors.iter().any(|(_, e)| is_too_long(e));
    for (name, node) in &expected.nodes {
        // Compare only the last name, because the bucket may have been moved.
        let mut gone = before.lost.iter().chain(&before.doubled);
        if gone.any(|path| path.last() == Some(name)) {
            continue;
        }
        path.push(name.clone());
        match (node, found.nodes.get(name)) {
            (Node::Value(_), Some(Node::Value(_))) if too_long => {}
            (Node::Bucket(expected), Some(Node::Bucket(found))) => {
                assert_contains(expected, found, before, path);
            }
            (expected, found) => assert_eq!(Some(expected), found, "{}", show(path)),
        }
        path.pop();
    }
}

/// Returns true if the content is small enough for many random commits.
fn is_small_enough(reading: &Reading) -> bool {
    reading.tree.count().0 < 20_000
}

// Proves D10.
#[test]
#[ignore = "slow: scripts/test --all"]
fn commits_to_any_fixture_lose_nothing() {
    let dir = TempDir::new("damage");
    let oracle = Oracle::shared();
    let mut committed = 0;
    let mut by_bbolt = 0;
    for fixture in Fixture::all() {
        let file = fixture.copy_to(dir.path());
        let bytes = fs::read(&file).unwrap();
        let Some(base) = open(&bytes) else { continue };
        let before = read(&base);
        if !is_small_enough(&before) {
            continue;
        }
        let class = fixture.class();
        // bbolt's check accepts some corrupt fixtures, so only the others are compared with bbolt.
        let passes_bbolt_check =
            class != "corrupt" && oracle.check(&file).is_ok_and(|errors| errors.is_empty());
        println!("{} ({class})", fixture.name());
        let mut refused = Vec::new();
        let seeds = if bytes.len() > 1 << 20 { 6 } else { 40 };
        for seed in 0..seeds {
            match edit_and_commit(&bytes, &base, &before, &mut Rng::new(seed)) {
                Outcome::Refused(why) => refused.push(why),
                Outcome::Committed(bytes) if passes_bbolt_check && seed % 5 == 0 => {
                    fs::write(&file, &bytes).unwrap();
                    oracle.assert_sound(&file);
                    by_bbolt += 1;
                    let found = read(&open(&bytes).unwrap()).tree;
                    let has_root_keys = found.nodes.values().any(|n| matches!(n, Node::Value(_)));
                    if !has_root_keys {
                        found.assert_same(&oracle.dump(&file).unwrap(), "bbolt's dump");
                    }
                }
                Outcome::Committed(_) => {}
            }
        }
        committed += seeds as usize - refused.len();
        if !refused.is_empty() {
            println!("    {} of {seeds} refused: {}", refused.len(), refused[0]);
        }
        assert!(refused.is_empty() || class == "corrupt", "{}: {refused:?}", fixture.name());
    }
    assert_floor("commits to fixtures", committed, Floor { quick: 2000, full: 2000 });
    assert_floor("commits checked by bbolt", by_bbolt, Floor { quick: 200, full: 200 });
}

/// A bucket lies above the high-water mark, as under an older or a wrong meta page. A commit must
/// overwrite neither its root page nor its leaves.
#[test]
fn pages_above_the_high_water_mark_are_kept() {
    let mut build = Build::new(512);
    let good = build.leaf(&[plain(b"k", b"v")]);
    let beyond_hwm = build.next() + 1;
    build.root = build.leaf(&[paged(b"behind", beyond_hwm + 2), paged(b"good", good)]);
    build.hwm = Some(beyond_hwm);
    let leaves = [b"a", b"m"].map(|key| build.leaf(&[plain(key, &[b'.'; 300])]));
    let root = build.branch(&[(b"a", leaves[0]), (b"m", leaves[1])]);
    assert_eq!(root, beyond_hwm + 2);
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
    commit_to_damaged(&disk, &base, &report, staged.changes(&base, &before));
    // The new high-water mark includes those pages.
    let after = read(&disk.snapshot());
    assert!(after.errors.is_empty(), "{:?}", after.errors);
    let found = after.tree.bucket(&[b"behind".to_vec()]).unwrap();
    let value = Node::Value(vec![b'.'; 300]);
    let expected = [b"a", b"m"].map(|key| (key.to_vec(), value.clone()));
    assert!(found.nodes == expected.into(), "other pages are shown");
}

/// Two buckets share a page, and one of them is deleted. The page must not enter the freelist, or
/// bbolt's next write would destroy the other bucket.
#[test]
fn pages_that_two_buckets_use_are_kept() {
    let mut build = Build::new(512);
    let shared = build.leaf(&[plain(b"k", b"v")]);
    let leaf = |build: &mut Build, name: &[u8]| {
        let full = [&name[..1], b"z"].concat();
        build.leaf(&[paged(name, shared), plain(&full, &[b'.'; 300])])
    };
    let one = leaf(&mut build, b"1");
    let two = leaf(&mut build, b"2");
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
    commit_to_damaged(&disk, &base, &report, staged.changes(&base, &before));
    let after = disk.snapshot();
    staged.tree().assert_same(&read(&after).tree, "content");
    let (report, found) = findings(&after);
    assert!(report.freelist_ok, "{found:?}");
}

/// Commits to a database in which `report` found damage.
fn commit_to_damaged<'a>(
    disk: &'a MemDisk,
    base: &'a Snapshot,
    report: &'a Report,
    changes: Changes<'a>,
) {
    commit(disk, base, None, changes, &CommitOptions::proven_by(report)).unwrap();
    assert_lists_no_reachable_page(&disk.snapshot());
}

/// Corrupts `bytes` as faulty memory, faulty disks and crashes do.
fn corrupt(rng: &mut Rng, bytes: &mut [u8], page_size: usize) {
    let pages = bytes.len() / page_size;
    let random_page_offset = |rng: &mut Rng| (2 + rng.below(pages - 2)) * page_size;
    for _ in 0..rng.range(1, 3) {
        let a = random_page_offset(rng);
        let b = random_page_offset(rng);
        match rng.below(9) {
            0 => bytes[a + rng.below(page_size)] ^= 1 << rng.below(8),
            1 => bytes[a + rng.below(48)] = rng.next() as u8,
            2 => bytes[a..a + page_size].fill(0),
            3 => bytes.copy_within(b..b + page_size, a),
            4 => {
                // Another page's content under this page's ID: a stale or a misdirected write.
                let id = bytes[a..a + 8].to_vec();
                bytes.copy_within(b..b + page_size, a);
                bytes[a..a + 8].copy_from_slice(&id);
            }
            5 | 6 => {
                // Replace a field of an element header by a plausible value.
                let at = a + 16 + 4 * rng.below(24);
                let number = if rng.one_in(2) { rng.below(pages + 8) } else { rng.below(600) };
                if at + 4 <= bytes.len() {
                    bytes[at..at + 4].copy_from_slice(&(number as u32).to_le_bytes());
                }
            }
            7 => {
                let n = rng.below(page_size);
                let m = 1 + rng.below(64);
                let end = (a + n + m).min(bytes.len());
                bytes[a + n..end].fill(if rng.one_in(2) { 0 } else { 0xff });
            }
            // Overwrite the element count and the overflow count.
            _ => bytes[a + 10..a + 16].fill(rng.below(4) as u8),
        }
    }
}

#[test]
fn mutations_lose_nothing() {
    let mut committed = 0;
    let mut refused = 0;
    let mut unopened = 0;
    seeded(0x9d30_9164_c251, 150, |_, rng| {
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
            corrupt(rng, &mut bytes, page_size);
            let Some(base) = open(&bytes) else {
                unopened += 1;
                continue;
            };
            let before = read(&base);
            match edit_and_commit(&bytes, &base, &before, rng) {
                Outcome::Committed(_) => committed += 1,
                Outcome::Refused(_) => refused += 1,
            }
        }
    });
    println!("{refused} refused, {unopened} not opened");
    assert_floor("commits to mutated files", committed, Floor { quick: 80, full: 800 });
}
