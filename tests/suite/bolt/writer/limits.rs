//! The writer at the limits of the format: boundary sizes, deep nesting, and many buckets.

mod states;

use std::borrow::Cow;
use std::collections::HashSet;
use std::fs;

use crate::common::commits::{Leaks, assert_content, findings, pages};
use crate::common::disk::MemDisk;
use crate::common::read::read;
use crate::common::staged::Staged;
use crate::common::{Oracle, TempDir, Tree};
use boltfs::bolt::{
    BucketEdit, Changes, CommitError, CommitOptions, Committed, Edit, EditError, Edits, Error, Map,
    OpenOptions, PageSet, Snapshot, Source, commit, empty_database,
};

/// An owned form of [`Edit`].
enum OwnedEdit {
    Put(Vec<u8>),
    Delete,
    Bucket(Origin, Option<u64>, Vec<KeyEdit>),
}

#[derive(Clone, Copy)]
enum Origin {
    Existing,
    New,
    /// The bucket element at this offset of the base.
    Moved(u64),
}

type KeyEdit = (Vec<u8>, OwnedEdit);

fn borrow_edits<'a>(base: &'a Snapshot, list: &'a [KeyEdit]) -> Edits<'a> {
    Box::new(list.iter().map(move |(key, owned)| {
        let edit = match owned {
            OwnedEdit::Put(value) => Edit::Put(Cow::Borrowed(value)),
            OwnedEdit::Delete => Edit::Delete,
            OwnedEdit::Bucket(from, sequence, list) => Edit::Bucket(BucketEdit {
                source: match *from {
                    Origin::Existing => Source::Existing,
                    Origin::New => Source::New,
                    Origin::Moved(offset) => Source::Moved(base.element_at(offset)?),
                },
                sequence: *sequence,
                edits: borrow_edits(base, list),
            }),
        };
        Ok((Cow::Borrowed(&key[..]), edit))
    }))
}

fn put(key: impl Into<Vec<u8>>, value: impl Into<Vec<u8>>) -> KeyEdit {
    (key.into(), OwnedEdit::Put(value.into()))
}

fn delete(key: impl Into<Vec<u8>>) -> KeyEdit {
    (key.into(), OwnedEdit::Delete)
}

fn bucket(key: impl Into<Vec<u8>>, from: Origin, list: Vec<KeyEdit>) -> KeyEdit {
    (key.into(), OwnedEdit::Bucket(from, None, list))
}

fn new_bucket(key: impl Into<Vec<u8>>, list: Vec<KeyEdit>) -> KeyEdit {
    bucket(key, Origin::New, list)
}

fn edit_bucket(key: impl Into<Vec<u8>>, list: Vec<KeyEdit>) -> KeyEdit {
    bucket(key, Origin::Existing, list)
}

fn try_commit(
    disk: &MemDisk,
    list: Vec<KeyEdit>,
    moved: HashSet<u64>,
) -> Result<Committed, CommitError> {
    let base = disk.snapshot();
    let (report, _) = findings(&base);
    let options = CommitOptions { free: report.free.as_ref(), ..CommitOptions::default() };
    let changes = Changes { edits: borrow_edits(&base, &list), moved };
    disk.reset();
    commit(disk, &base, None, changes, &options)
}

#[track_caller]
fn commit_all(disk: &MemDisk, list: Vec<KeyEdit>) -> Committed {
    let done = try_commit(disk, list, HashSet::new()).unwrap_or_else(|e| panic!("{e}"));
    verified_content(disk);
    done
}

/// Asserts that the database is sound, and returns its content.
#[track_caller]
fn verified_content(disk: &MemDisk) -> Tree {
    let now = disk.snapshot();
    let tree = read(&now).tree;
    assert_content(&now, &tree, Leaks::Forbidden);
    tree
}

fn empty_disk(page_size: usize) -> MemDisk {
    MemDisk::new(empty_database(page_size as u32))
}

/// Returns a value that makes its element `size` bytes long, including header and key.
fn value_for_element_size(size: usize, key: &[u8]) -> Vec<u8> {
    vec![b'v'; size - 16 - key.len()]
}

#[test]
fn a_bucket_is_inline_up_to_a_quarter_of_a_page() {
    for page_size in [512, 1024, 4096, 16384, 65536] {
        for (excess, is_inline) in [(-1, true), (0, true), (1, false)] {
            let limit = (page_size as isize / 4 + excess) as usize;
            let disk = empty_disk(page_size);
            // One bucket is created at this size, and another one grows to it.
            let value = value_for_element_size(limit - 16, b"key");
            commit_all(&disk, vec![new_bucket("b", vec![put("key", value.clone())])]);
            commit_all(&disk, vec![new_bucket("grown", vec![put("key", "")])]);
            commit_all(&disk, vec![edit_bucket("grown", vec![put("key", value)])]);
            let now = disk.snapshot();
            for name in [&b"b"[..], b"grown"] {
                let element = now.root().get(name).unwrap().unwrap();
                assert_eq!(
                    now.bucket_ref(&element).unwrap().is_inline(),
                    is_inline,
                    "{page_size} {excess}"
                );
            }
        }
    }
}

#[test]
fn a_bucket_is_inline_only_without_sub_buckets() {
    let disk = empty_disk(1024);
    commit_all(&disk, vec![new_bucket("b", vec![put("k", "v")])]);
    let is_inline = || {
        let now = disk.snapshot();
        let element = now.root().get(b"b").unwrap().unwrap();
        now.bucket_ref(&element).unwrap().is_inline()
    };
    assert!(is_inline());
    commit_all(&disk, vec![edit_bucket("b", vec![new_bucket("sub", vec![])])]);
    assert!(!is_inline());
    commit_all(&disk, vec![edit_bucket("b", vec![delete("sub")])]);
    assert!(is_inline());
}

#[test]
fn a_page_is_filled_to_the_last_byte() {
    for page_size in [512, 1024, 4096] {
        for (excess, leaves) in [(-1, 1), (0, 1), (1, 2)] {
            let disk = empty_disk(page_size);
            let first = value_for_element_size(page_size / 2 - 16, b"a");
            let second = value_for_element_size((page_size as isize / 2 + excess) as usize, b"b");
            commit_all(&disk, vec![new_bucket("x", vec![put("a", first), put("b", second)])]);
            let (report, _) = findings(&disk.snapshot());
            // One leaf is the root bucket's.
            assert_eq!(
                (report.counts.leaves, report.counts.overflow),
                (1 + leaves, 0),
                "{page_size} {excess}"
            );
        }
    }
}

#[test]
fn values_of_every_size() {
    let page = 4096;
    let sizes = [
        0,
        1,
        page - 33,
        page - 32,
        page - 31,
        page,
        2 * page,
        8 * page,
        8 * page + 1,
        1 << 20,
        3 << 20,
    ];
    let disk = empty_disk(page);
    for (round, size) in sizes.iter().cycle().take(2 * sizes.len()).enumerate() {
        let key = format!("{:03}", (round * 7) % sizes.len());
        let source = if round == 0 { Origin::New } else { Origin::Existing };
        commit_all(&disk, vec![bucket("b", source, vec![put(key, vec![round as u8; *size])])]);
    }
    assert_eq!(verified_content(&disk).count(), (sizes.len(), 1));
}

#[test]
fn a_large_value_is_not_copied_for_its_neighbours() {
    let page = 1024;
    let disk = empty_disk(page);
    let mut list = vec![];
    for n in 0..40 {
        let size = if n % 4 == 1 { 100 * page } else { 20 };
        list.push(put(format!("{n:03}"), vec![b'v'; size]));
    }
    commit_all(&disk, vec![new_bucket("b", list)]);
    for n in [0, 2, 3, 4, 39] {
        let done = commit_all(&disk, vec![edit_bucket("b", vec![put(format!("{n:03}"), "new")])]);
        assert!(done.stats.pages_written < 8, "{n}: {:?}", done.stats);
        // The large value is not copied to merge an underfull leaf either.
        let deletions = vec![delete(format!("{n:03}").into_bytes())];
        let done = commit_all(&disk, vec![edit_bucket("b", deletions)]);
        assert!(done.stats.pages_written < 8, "{n}: {:?}", done.stats);
    }
    // Two to five adjacent large values.
    for count in 2..6 {
        let list = (0..count).map(|n| put(format!("000{n}"), vec![b'w'; 30 * page])).collect();
        commit_all(&disk, vec![edit_bucket("b", list)]);
    }
}

#[test]
fn keys_of_every_length() {
    let disk = empty_disk(512);
    let lengths = [1, 2, 400, 511, 512, 5000, 32767, 32768];
    for n in 0..6u8 {
        let mut list: Vec<_> = lengths.iter().map(|&len| put(vec![b'a' + n; len], [n])).collect();
        list.sort_by(|a, b| a.0.cmp(&b.0));
        let source = if n == 0 { Origin::New } else { Origin::Existing };
        commit_all(&disk, vec![bucket("b", source, list)]);
    }
    assert_eq!(verified_content(&disk).count(), (6 * lengths.len(), 1));
    let before = disk.bytes();
    let refusal_of = |list| {
        let done = try_commit(&disk, list, HashSet::new());
        let Err(CommitError::NotCommitted(Error::Edit { why, .. })) = done else {
            panic!("{done:?}");
        };
        assert!(disk.bytes() == before, "the file was changed");
        why
    };
    let long = refusal_of(vec![edit_bucket("b", vec![put(vec![b'x'; 32769], "")])]);
    let len = 32769;
    let most = 32768;
    assert_eq!(long, EditError::KeyTooLong { len, most });
    let empty = refusal_of(vec![edit_bucket("b", vec![put("", "")])]);
    assert_eq!(empty, EditError::EmptyKey);
    // The zeros are never read, so they take no memory.
    let len = (1 << 31) - 17;
    let huge = put("k", vec![0; len]);
    let huge = refusal_of(vec![edit_bucket("b", vec![huge])]);
    assert_eq!(huge, EditError::ValueTooLong { len });
}

#[test]
fn a_bucket_name_can_exceed_the_key_limit() {
    let disk = empty_disk(1024);
    let name = vec![b'n'; 100_000];
    let name = || name.clone();
    commit_all(&disk, vec![new_bucket(name(), vec![put("k", "v")])]);
    commit_all(&disk, vec![edit_bucket(name(), vec![put("l", vec![1; 900])])]);
    commit_all(&disk, vec![new_bucket("a", vec![]), edit_bucket(name(), vec![])]);
    assert_eq!(verified_content(&disk).count(), (2, 2));
    commit_all(&disk, vec![delete(name())]);
    assert_eq!(verified_content(&disk).count(), (0, 1));
}

#[test]
#[ignore = "slow: scripts/test --all"]
fn a_small_change_writes_few_pages() {
    let disk = empty_disk(512);
    let list = (0..20_000).map(|n| put(format!("{n:06}"), format!("value {n}"))).collect();
    let small = (0..1000).map(|n| new_bucket(format!("small {n:04}"), vec![put("k", "v")]));
    let mut all = vec![new_bucket("large", list)];
    all.extend(small);
    commit_all(&disk, all);
    let height = 6;
    let commit_stats = |list| commit_all(&disk, list).stats;
    let stats = commit_stats(vec![edit_bucket("large", vec![put("010000", "new")])]);
    assert!(stats.pages_written <= 2 * height + 2, "{stats:?}");
    assert_eq!((stats.keys_changed, stats.keys_added, stats.keys_deleted), (1, 0, 0));
    let stats = commit_stats(vec![edit_bucket("small 0500", vec![put("k", "w")])]);
    assert!(stats.pages_written <= height + 2, "{stats:?}");
    // The sequence is in the bucket's element, not in its tree.
    let stats = commit_stats(vec![(
        b"large".to_vec(),
        OwnedEdit::Bucket(Origin::Existing, Some(7), vec![]),
    )]);
    assert!(stats.pages_written <= height + 2, "{stats:?}");
    let stats = commit_stats(vec![delete("large")]);
    assert_eq!((stats.keys_deleted, stats.buckets_deleted), (20_000, 1));
    let freelist_pages = stats.pages_freed * 8 / 512;
    assert!(stats.pages_written <= height + freelist_pages + 3, "{stats:?}");
}

/// Returns edits of `depth` nested buckets, with one key in the innermost. The edits are produced
/// lazily, as in a mount.
fn nested_edits<'a>(depth: usize, origin: Origin) -> Edits<'a> {
    Box::new(std::iter::once_with(move || {
        let key = Cow::Borrowed(&b"b"[..]);
        let is_new = matches!(origin, Origin::New);
        let source = if is_new { Source::New } else { Source::Existing };
        let edit = match depth {
            0 => Edit::Put(Cow::Borrowed(if is_new { b"v" } else { b"w" })),
            _ => Edit::Bucket(BucketEdit {
                source,
                sequence: None,
                edits: nested_edits(depth - 1, origin),
            }),
        };
        Ok((key, edit))
    }))
}

#[test]
#[ignore = "slow: scripts/test --all"]
fn twenty_thousand_nested_buckets() {
    const DEPTH: usize = 20_000;
    let disk = empty_disk(512);
    let commit_nested = |origin| {
        let base = disk.snapshot();
        let options = CommitOptions::default();
        let changes = Changes { edits: nested_edits(DEPTH, origin), moved: HashSet::new() };
        let done = commit(&disk, &base, None, changes, &options).unwrap();
        let (_, found) = findings(&disk.snapshot());
        assert!(found.is_empty(), "{:?}", &found[..found.len().min(5)]);
        done.stats
    };
    assert_eq!(commit_nested(Origin::New).buckets_added, DEPTH as u64);
    assert_eq!(commit_nested(Origin::Existing).keys_changed, 1);
    let now = disk.snapshot();
    let mut innermost = now.root();
    for _ in 0..DEPTH {
        innermost = innermost.sub_bucket(&innermost.get(b"b").unwrap().unwrap()).unwrap();
    }
    assert_eq!(innermost.get(b"b").unwrap().unwrap().value, b"w");
    let done = commit_all(&disk, vec![delete("b")]).stats;
    assert_eq!((done.buckets_deleted, done.keys_deleted), (DEPTH as u64, 1));
    assert_eq!(verified_content(&disk).count(), (0, 0));
}

#[test]
#[ignore = "slow: scripts/test --all"]
fn twenty_thousand_sibling_buckets() {
    let disk = empty_disk(1024);
    let name = |n: usize| format!("bucket {n:05}");
    let edit_every_nth = |source: Origin, step: usize| {
        (0..20_000)
            .step_by(step)
            .map(|n| bucket(name(n), source, vec![put("k", vec![b'v'; n % 400])]))
            .collect()
    };
    let stats = commit_all(&disk, edit_every_nth(Origin::New, 1)).stats;
    assert_eq!((stats.buckets_added, stats.keys_added), (20_000, 20_000));
    let stats = commit_all(&disk, edit_every_nth(Origin::Existing, 3)).stats;
    assert_eq!(stats.keys_changed, 20_000_u64.div_ceil(3));
    let deletions = (0..20_000).filter(|n| n % 50 != 0).map(|n| delete(name(n).into_bytes()));
    let stats = commit_all(&disk, deletions.collect()).stats;
    assert_eq!(stats.buckets_deleted, 20_000 - 400);
}

#[test]
fn the_content_of_a_moved_bucket_is_not_copied() {
    let disk = empty_disk(1024);
    let list = (0..3000).map(|n| put(format!("{n:05}"), vec![b'v'; 100])).collect();
    let inner = vec![new_bucket("deep", list), put("k", "v")];
    commit_all(&disk, vec![new_bucket("a", inner)]);
    let base = disk.snapshot();
    let a = base.root().get(b"a").unwrap().unwrap();
    let deep = base.root().sub_bucket(&a).unwrap().get(b"deep").unwrap().unwrap();
    // Move the bucket out of its deleted parent, and change one of its keys.
    let list =
        vec![delete("a"), bucket("b", Origin::Moved(deep.offset), vec![put("01000", "new")])];
    let done = try_commit(&disk, list, HashSet::from([deep.offset])).unwrap();
    let stats = done.stats;
    assert!(stats.pages_written < 12, "{stats:?}");
    assert_eq!(
        (stats.buckets_moved, stats.buckets_deleted, stats.keys_deleted, stats.keys_changed),
        (1, 1, 1, 1)
    );
    let tree = verified_content(&disk);
    assert_eq!(tree.count(), (3000, 1));
    assert_eq!(tree.value(&[b"b".to_vec()], b"01000"), Some(&b"new"[..]));
}
