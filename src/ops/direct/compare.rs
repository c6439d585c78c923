//! Compares two trees of keys, bucket by bucket.

use std::cmp::Ordering;
use std::ops::ControlFlow;

use super::path::{PathEntry, for_each_child};
use super::value::{PIECE_LEN, for_each_piece};
use crate::fs::overlay::Ino;
use crate::fs::vfs::{self, Vfs};

/// A callback that takes the old and the new entry at one path.
type OnDifference<'f> =
    dyn FnMut(Option<&PathEntry>, Option<&PathEntry>) -> vfs::Result<ControlFlow<()>> + 'f;

/// The old and the new entry at one path. If there are both, they are of the same kind.
pub type EntryPair = [Option<PathEntry>; 2];

/// A callback that takes a pair of entries.
type OnPair<'f> = dyn FnMut(EntryPair) -> vfs::Result<ControlFlow<()>> + 'f;

/// The number of unequal entries of an intact bucket that are in memory at a time.
const BATCH_LEN: usize = 4096;

/// Returns the sequence of a bucket; `None` for an entry that has none.
pub fn sequence(vfs: &Vfs, entry: &PathEntry) -> vfs::Result<Option<u64>> {
    vfs.sequence(entry.attr.ino)
}

/// Calls `each` for every key and bucket that differs below `pair`, a bucket that one of the trees
/// may lack. A bucket that only the new tree has is followed by its contents.
///
/// # Errors
/// A tree is damaged, or `each` fails. Earlier differences have been reported by then.
pub fn for_each_difference(
    trees: [&Vfs; 2],
    pair: [Option<PathEntry>; 2],
    each: &mut OnDifference<'_>,
) -> vfs::Result<()> {
    let mut buckets = vec![pair];
    while let Some(pair) = buckets.pop() {
        let flow = for_each_candidate(trees, &pair, &mut |_| {}, &mut |pair| {
            let [a, b] = pair.each_ref().map(Option::as_ref);
            let is_same = is_same_entry(trees, [a, b])?;
            let flow = if is_same { ControlFlow::Continue(()) } else { each(a, b)? };
            if b.is_some_and(PathEntry::is_bucket) {
                buckets.push(pair);
            }
            Ok(flow)
        })?;
        if flow.is_break() {
            break;
        }
    }
    Ok(())
}

/// Calls `each` with the entries of a pair of `buckets` that may differ, and with all nested
/// buckets, in the order of `ls`. Calls `on_compared` with the size in bytes of each new entry.
///
/// Where possible the stored bytes are compared first, so that no entry is built for a key that is
/// equal in both.
///
/// # Errors
/// As [`for_each_difference`].
pub fn for_each_candidate(
    trees: [&Vfs; 2],
    buckets: &EntryPair,
    on_compared: &mut dyn FnMut(u64),
    each: &mut OnPair<'_>,
) -> vfs::Result<ControlFlow<()>> {
    let dirs = [0, 1].map(|side| (trees[side], buckets[side].as_ref().map(|it| it.attr.ino)));
    // The steps of a key tree are not listed in their byte order, so their batches would not line up.
    let is_key_tree = buckets.iter().flatten().any(|bucket| bucket.attr.ino.is_in_key_tree());
    let limit = if is_key_tree { usize::MAX } else { BATCH_LEN };
    // A misplaced key would be reported as deleted, so nothing is reported before all are in order.
    let is_in_order = |(vfs, dir): (&Vfs, Option<Ino>)| {
        dir.is_none_or(|dir| vfs.scan(dir, 0).is_ok_and(|mut scan| scan.all(|it| it.is_ok())))
    };
    let first = Vfs::list_unequal(dirs, [0, 0], limit, on_compared)
        .filter(|batch| batch.next.is_none() || dirs.into_iter().all(is_in_order));
    let Some(mut batch) = first else {
        let old = list_bucket(trees[0], buckets[0].as_ref(), &mut |_| {})?;
        let new = list_bucket(trees[1], buckets[1].as_ref(), on_compared)?;
        return for_each_pair(trees, [old, new], each);
    };
    loop {
        let listings = [0, 1].map(|side| {
            let listed = batch.entries[side].iter();
            listed
                .filter_map(|(name, attr)| Some(buckets[side].as_ref()?.child(name, *attr)))
                .collect()
        });
        let flow = for_each_pair(trees, listings, each)?;
        let Some(next) = batch.next.filter(|_| flow.is_continue()) else {
            return Ok(flow);
        };
        batch = Vfs::list_unequal(dirs, next, limit, on_compared).ok_or(vfs::Error::Lost)?;
    }
}

/// Pairs the old and the new entries of one bucket, and calls `each` in the order of `ls`. A key
/// and a bucket of the same name are not a pair; the old one comes first.
pub fn for_each_pair(
    [old, new]: [&Vfs; 2],
    [olds, news]: [Vec<PathEntry>; 2],
    each: &mut OnPair<'_>,
) -> vfs::Result<ControlFlow<()>> {
    let [mut olds, mut news] = [(old, olds), (new, news)].map(|(vfs, entries)| {
        let mut entries = Vec::from_iter(entries.into_iter().map(|it| (position(vfs, &it), it)));
        entries.sort_by(|(a_key, a), (b_key, b)| (a_key, &a.name).cmp(&(b_key, &b.name)));
        entries.into_iter().peekable()
    });
    loop {
        let order = match (olds.peek(), news.peek()) {
            (None, None) => return Ok(ControlFlow::Continue(())),
            (Some((a_key, a)), Some((b_key, b))) => {
                let by_kind =
                    if a.is_bucket() == b.is_bucket() { Ordering::Equal } else { Ordering::Less };
                (a_key, &a.name).cmp(&(b_key, &b.name)).then(by_kind)
            }
            (Some(_), None) => Ordering::Less,
            (None, Some(_)) => Ordering::Greater,
        };
        let pair = [olds.next_if(|_| order.is_le()), news.next_if(|_| order.is_ge())];
        if each(pair.map(|side| side.map(|(_, entry)| entry)))?.is_break() {
            return Ok(ControlFlow::Break(()));
        }
    }
}

/// Returns the bytes by which `ls` sorts `entry`. A prefix of etcd's keys has its slash.
fn position(vfs: &Vfs, entry: &PathEntry) -> Vec<u8> {
    let Some(mut key) = vfs.key_of(entry.attr.ino) else {
        return Vec::new();
    };
    if entry.is_bucket() && entry.attr.ino.is_in_key_tree() {
        key.push(b'/');
    }
    key
}

/// Returns true if both entries are equal. The contents of buckets are not compared.
pub fn is_same_entry([old, new]: [&Vfs; 2], pair: [Option<&PathEntry>; 2]) -> vfs::Result<bool> {
    match pair {
        [None, None] => Ok(true),
        [Some(a), Some(b)] if a.is_bucket() != b.is_bucket() => Ok(false),
        [Some(a), Some(b)] if a.is_bucket() => Ok(sequence(old, a)? == sequence(new, b)?),
        [Some(a), Some(b)] => is_same_value([old, new], [a, b]),
        _ => Ok(false),
    }
}

/// Lists a bucket. Calls `on_listed` with the size in bytes of each entry.
fn list_bucket(
    vfs: &Vfs,
    bucket: Option<&PathEntry>,
    on_listed: &mut dyn FnMut(u64),
) -> vfs::Result<Vec<PathEntry>> {
    let mut entries = Vec::new();
    if let Some(bucket) = bucket {
        for_each_child(vfs, bucket, &mut |entry| {
            on_listed(entry.name.len() as u64 + entry.attr.size);
            entries.push(entry);
            ControlFlow::Continue(())
        })?;
    }
    Ok(entries)
}

fn is_same_value([old, new]: [&Vfs; 2], [a, b]: [&PathEntry; 2]) -> vfs::Result<bool> {
    if a.attr.size != b.attr.size {
        return Ok(false);
    }
    let mut offset = 0;
    let mut is_same = Ok(true);
    let compared = for_each_piece(old, a, &mut |piece| {
        if matches!(is_same, Ok(true)) {
            is_same = new.read(b.attr.ino, offset, PIECE_LEN, |other| piece == other);
        }
        offset += piece.len() as u64;
        Ok(())
    })?;
    compared.map_or(Ok(false), |()| is_same)
}

/// Returns true if both entries are equal, including the contents of buckets.
///
/// # Errors
/// As [`for_each_difference`].
pub fn is_same(trees: [&Vfs; 2], pair: [Option<&PathEntry>; 2]) -> vfs::Result<bool> {
    let mut is_same = is_same_entry(trees, pair)?;
    if is_same && pair[0].is_some_and(PathEntry::is_bucket) {
        for_each_difference(trees, pair.map(|entry| entry.cloned()), &mut |_, _| {
            is_same = false;
            Ok(ControlFlow::Break(()))
        })?;
    }
    Ok(is_same)
}
