//! Compares two trees of keys, bucket by bucket.

use std::cmp::Ordering;
use std::ops::ControlFlow;

use super::path::{PathEntry, for_each_child};
use super::value::{PIECE_LEN, for_each_piece};
use crate::fs::vfs::{self, Attr, Vfs};

/// A callback that takes the old and the new entry at one path.
type OnDifference<'f> =
    dyn FnMut(Option<&PathEntry>, Option<&PathEntry>) -> vfs::Result<ControlFlow<()>> + 'f;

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
    for_each_difference_with_progress(trees, pair, &mut |_| {}, each)
}

/// Like [`for_each_difference`]. Calls `on_compared` with the size in bytes of each entry of the
/// new tree.
///
/// # Errors
/// As [`for_each_difference`].
pub fn for_each_difference_with_progress(
    [old, new]: [&Vfs; 2],
    pair: [Option<PathEntry>; 2],
    on_compared: &mut dyn FnMut(u64),
    each: &mut OnDifference<'_>,
) -> vfs::Result<()> {
    let mut buckets = vec![pair];
    while let Some(pair) = buckets.pop() {
        let listings = list_candidates([old, new], &pair, on_compared)?;
        let [mut olds, mut news] = listings.map(|mut entries| {
            entries.sort_unstable_by(|a, b| a.name.cmp(&b.name));
            entries.into_iter().peekable()
        });
        // Merge the sorted listings. A key and a bucket of the same name are not a pair.
        loop {
            let order = match (olds.peek(), news.peek()) {
                (None, None) => break,
                (Some(old), Some(new)) => {
                    (&old.name, old.is_bucket()).cmp(&(&new.name, new.is_bucket()))
                }
                (Some(_), None) => Ordering::Less,
                (None, Some(_)) => Ordering::Greater,
            };
            let (a, b) = match order {
                Ordering::Less => (olds.next(), None),
                Ordering::Equal => (olds.next(), news.next()),
                Ordering::Greater => (None, news.next()),
            };
            let is_same = is_same_entry([old, new], [a.as_ref(), b.as_ref()])?;
            if !is_same && each(a.as_ref(), b.as_ref())?.is_break() {
                return Ok(());
            }
            if b.as_ref().is_some_and(PathEntry::is_bucket) {
                buckets.push([a, b]);
            }
        }
    }
    Ok(())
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

/// Lists the entries of a pair of buckets that may differ. Where possible the stored bytes are
/// compared first, so that no entry is built for a key that is equal in both.
fn list_candidates(
    [old, new]: [&Vfs; 2],
    pair: &[Option<PathEntry>; 2],
    on_compared: &mut dyn FnMut(u64),
) -> vfs::Result<[Vec<PathEntry>; 2]> {
    if let [Some(a), Some(b)] = pair
        && let Some([in_a, in_b]) =
            Vfs::list_unequal([(old, a.attr.ino), (new, b.attr.ino)], on_compared)
    {
        let to_entries = |bucket: &PathEntry, listed: Vec<(Vec<u8>, Attr)>| {
            let to_entry = |(name, attr): (Vec<u8>, Attr)| bucket.child(&name, attr);
            listed.into_iter().map(to_entry).collect()
        };
        return Ok([to_entries(a, in_a), to_entries(b, in_b)]);
    }
    let [a, b] = pair.each_ref().map(Option::as_ref);
    Ok([list_bucket(old, a, &mut |_| {})?, list_bucket(new, b, on_compared)?])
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
