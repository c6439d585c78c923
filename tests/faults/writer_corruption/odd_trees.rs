//! B+trees that pass bbolt's check, but that bbolt's next write would break. Our writer normalizes
//! the parts that it rewrites.

use std::fs;

use boltfs::bolt::{BucketEdit, Changes, CommitError, CommitOptions, Edit, Source, commit};

use super::open;
use crate::common::build::{Build, paged, plain};
use crate::common::commits::findings;
use crate::common::disk::MemDisk;
use crate::common::read::read;
use crate::common::rng::{Rng, seeded};
use crate::common::staged::{Item, Staged};
use crate::common::{Fixture, Options, Oracle, TempDir};

#[test]
fn odd_fixtures_are_normalized() {
    let dir = TempDir::new("shapes");
    let oracle = Oracle::shared();
    for fixture in Fixture::all().filter(|f| f.name().starts_with("shape-")) {
        let file = fixture.copy_to(dir.path());
        let bytes = fs::read(&file).unwrap();
        let base = open(&bytes).unwrap();
        let before = read(&base).tree;
        let (report, found) = findings(&base);
        for nth in [1, 7, 1000] {
            let disk = MemDisk::new(bytes.clone());
            let mut staged = Staged::new(&before, vec![]);
            for path in staged.paths() {
                let bucket = staged.bucket_mut(&path);
                for (n, item) in bucket.nodes.values_mut().enumerate() {
                    if let Item::Value(value) = item
                        && n % nth == 0
                    {
                        value.push(b'!');
                    }
                }
                if !path.is_empty() {
                    bucket.nodes.insert(b"zzz".to_vec(), Item::Value(vec![]));
                }
            }
            let options = CommitOptions { free: report.free.as_ref(), ..CommitOptions::default() };
            commit(&disk, &base, None, staged.changes(&base, &before), &options).unwrap();
            let after = disk.snapshot();
            let (_, remaining) = findings(&after);
            assert!(remaining.is_empty(), "{}: {found:?}, then {remaining:?}", fixture.name());
            staged.tree().assert_same(&read(&after).tree, fixture.name());
            fs::write(&file, disk.bytes()).unwrap();
            oracle.assert_sound(&file);
            let probe = oracle.probe(&file, Options::default()).unwrap();
            assert_eq!((probe.write, probe.after), (Ok(()), vec![]), "{}", fixture.name());
        }
    }
}

/// Builds a tree that violates what bbolt assumes but does not check: branch keys differ from first
/// keys, branches have one child, and leaves are empty or at any depth. Returns the key for the
/// parent, and the root page.
fn build_odd_tree(
    rng: &mut Rng,
    build: &mut Build,
    keys: &[Vec<u8>],
    height: usize,
) -> (Vec<u8>, u64) {
    let first = keys[0].clone();
    if height == 0 || rng.one_in(10) || keys.len() < 2 {
        let items = keys.iter().map(|key| plain(key, &[b'v'; 9]));
        return (first, build.leaf(&items.collect::<Vec<_>>()));
    }
    let parts = if rng.one_in(6) { 1 } else { rng.range(2, 6).min(keys.len()) };
    let size = keys.len().div_ceil(parts);
    let mut children: Vec<(Vec<u8>, u64)> = Vec::new();
    for part in keys.chunks(size) {
        let (mut key, pgid) = build_odd_tree(rng, build, part, height - 1);
        // Sometimes make the branch key lower or higher than the first key.
        match rng.below(12) {
            0 => key.truncate(key.len() - 1),
            1 => key.push(b'.'),
            _ => {}
        }
        if children.last().is_none_or(|(last, _)| *last < key) {
            children.push((key.clone(), pgid));
        } else {
            children.push((part[0].clone(), pgid));
        }
        if rng.one_in(12) {
            children.push(([&part[part.len() - 1][..], b"/"].concat(), build.leaf(&[])));
        }
    }
    let entries: Vec<_> = children.iter().map(|(key, pgid)| (&key[..], *pgid)).collect();
    (first, build.branch(&entries))
}

#[test]
fn random_odd_trees_are_normalized() {
    seeded(0x6464_f9c6_d03e, 300, |_, rng| {
        let mut build = Build::new(*rng.pick(&[512, 1024]));
        let keys: Vec<_> = (0..rng.range(1, 300))
            .map(|n| format!("{n:04}{}", "k".repeat(rng.below(30))).into_bytes())
            .collect();
        let height = rng.range(0, 7);
        let (_, root) = build_odd_tree(rng, &mut build, &keys, height);
        build.root = build.leaf(&[paged(b"b", root)]);
        if rng.one_in(2) {
            build.list(&[]);
        }
        let bytes = build.file();
        let base = open(&bytes).unwrap();
        let before = read(&base);
        assert!(before.errors.is_empty(), "{:?}", before.errors);
        let (report, found) = findings(&base);
        for _ in 0..8 {
            let disk = MemDisk::new(bytes.clone());
            let mut staged = Staged::new(&before.tree, vec![]);
            let bucket = staged.bucket_mut(&[b"b".to_vec()]);
            // Change all values or a few, delete some keys, and add some.
            let changes_all = rng.one_in(3);
            let from = rng.below(keys.len());
            let to = rng.below(keys.len() + 1);
            for (n, key) in keys.iter().enumerate() {
                if changes_all || rng.one_in(40) {
                    bucket.nodes.insert(key.clone(), Item::Value(vec![b'w'; rng.below(60)]));
                }
                if rng.one_in(60) || (!changes_all && (from..to).contains(&n)) {
                    bucket.nodes.remove(key);
                }
                if rng.one_in(60) {
                    let key = [&key[..], b"+"].concat();
                    bucket.nodes.insert(key, Item::Value(vec![]));
                }
            }
            let options = CommitOptions {
                free: report.free.as_ref().filter(|_| rng.one_in(2)),
                abandon_freelist: !report.freelist_ok,
                ..CommitOptions::default()
            };
            let changes = staged.changes(&base, &before.tree);
            commit(&disk, &base, None, changes, &options).unwrap();
            let after = disk.snapshot();
            let now = read(&after);
            staged.tree().assert_same(&now.tree, "content");
            assert!(now.errors.is_empty() && now.lost.len() <= before.lost.len());
            let (_, remaining) = findings(&after);
            let defects: Vec<_> = remaining
                .iter()
                .filter(|text| !text.starts_with("Leak") && !text.starts_with("NoFreelist"))
                .collect();
            assert!(defects.len() <= found.len(), "{found:#?}, then {defects:#?}");
            assert!(!changes_all || defects.is_empty(), "{defects:#?}");
        }
    });
}

/// Returns the changes that apply `edit` to `key` in the bucket `b`.
fn single_change<'a>(key: &'a [u8], edit: Edit<'a>) -> Changes<'a> {
    let bucket = Edit::Bucket(BucketEdit {
        source: Source::Existing,
        sequence: None,
        edits: Box::new(std::iter::once(Ok((key.into(), edit)))),
    });
    Changes {
        edits: Box::new(std::iter::once(Ok((b"b"[..].into(), bucket)))),
        moved: Default::default(),
    }
}

/// A chain of branches, each with a wrong key or one child, must not overflow the 2 MiB stack of a
/// test thread.
#[test]
#[ignore = "slow: scripts/test --all"]
fn deep_branch_chains_are_collapsed_or_refused() {
    let key_of = |n: usize| format!("{n:05}").into_bytes();
    for depth in [1, 20, 60, 70, 200, 300, 5000] {
        for has_siblings in [false, true] {
            let mut build = Build::new(512);
            let mut subtree = build.leaf(&[plain(&key_of(50_000), b"last")]);
            for n in (0..depth).rev() {
                // The first child is a leaf, so the leftmost path is short. Its branch key is too
                // high.
                let leaf = build.leaf(&[plain(&key_of(n), b"v")]);
                let claimed = [&key_of(n)[..], b"+"].concat();
                subtree = if has_siblings {
                    build.branch(&[(&claimed, leaf), (&key_of(n + 1), subtree)])
                } else {
                    build.branch(&[(&key_of(50_000), subtree)])
                };
            }
            let front = build.leaf(&[plain(b"0", b"v")]);
            let root = build.branch(&[(b"0", front), (&key_of(0), subtree)]);
            build.root = build.leaf(&[paged(b"b", root)]);
            let bytes = build.file();
            let base = open(&bytes).unwrap();
            for key in [&b"0"[..], &key_of(0), &key_of(depth / 2), &key_of(50_000), b"z"] {
                for value in [Some(b"new".to_vec()), None] {
                    let disk = MemDisk::new(bytes.clone());
                    let edit = match &value {
                        Some(value) => Edit::Put(value.into()),
                        None => Edit::Delete,
                    };
                    let changes = single_change(key, edit);
                    let done = commit(&disk, &base, None, changes, &CommitOptions::default());
                    if depth <= 60 {
                        done.unwrap();
                        let now = disk.snapshot();
                        let element = now.root().get(b"b").unwrap().unwrap();
                        let found = now.root().sub_bucket(&element).unwrap().get(key).unwrap();
                        assert_eq!(found.map(|e| e.value.to_vec()), value, "{depth}");
                    } else if let Err(why) = done {
                        assert!(matches!(why, CommitError::NotCommitted(_)), "{why}");
                    }
                }
            }
        }
    }
}
