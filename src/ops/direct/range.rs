//! Lists a range of the keys of a bucket, in either direction.

use std::ops::{Bound, ControlFlow, RangeBounds};

use super::path::{PathEntry, for_each_child};
use crate::bolt::live::KeyRange;
use crate::fs::vfs::{self, Vfs};
use crate::store::Store;

/// The number of entries that one seek returns.
const BATCH_LEN: usize = 8192;

/// The number of keys that [`sample_keys`] reads at each place.
const SAMPLE_LEN: usize = 4;

/// Returns the ranges that [`sample_keys`] reads: both ends of a bucket, and both sides of `key`.
pub fn sample_ranges(key: &[u8]) -> [KeyRange; 4] {
    let key = || Some(key.to_vec());
    [(None, None, false), (None, None, true), (key(), None, false), (None, key(), true)]
        .map(|(from, to, is_reversed)| KeyRange { from, to, is_reversed, limit: Some(SAMPLE_LEN) })
}

/// Returns some keys of `bucket` in order, with `key` if it exists. Damage is left to the listing.
pub fn sample_keys(vfs: &Vfs, bucket: &PathEntry, key: &[u8]) -> Vec<Vec<u8>> {
    let seek = |range: KeyRange| {
        vfs.seek_range(bucket.attr.ino, &inclusive(&range), range.is_reversed, SAMPLE_LEN)
    };
    let found = sample_ranges(key).into_iter().filter_map(seek).flatten();
    let mut keys: Vec<_> = found.map(|entry| entry.key).collect();
    if keys.is_empty() {
        let _ = for_each_child(vfs, bucket, &mut |entry| {
            keys.push(sort_key(vfs, &entry));
            ControlFlow::Continue(())
        });
    }
    keys.sort_unstable();
    keys.dedup();
    keys
}

fn inclusive(range: &KeyRange) -> (Bound<Vec<u8>>, Bound<Vec<u8>>) {
    let bound = |key: &Option<Vec<u8>>| key.clone().map_or(Bound::Unbounded, Bound::Included);
    (bound(&range.from), bound(&range.to))
}

/// Returns the bytes by which `entry` is sorted.
pub fn sort_key(vfs: &Vfs, entry: &PathEntry) -> Vec<u8> {
    vfs.key_of(entry.attr.ino).unwrap_or_else(|| entry.name.clone())
}

/// Calls `each` with the entries of `bucket` in `range`, until it breaks. In an intact bucket, only
/// the pages of these entries are read. `each` has to break at the limit, which only ends the seeks.
///
/// # Errors
/// As [`Vfs::readdir`]: damage is reported after all readable entries.
pub fn for_each_in_range(
    store: &Store,
    bucket: &PathEntry,
    range: &KeyRange,
    each: &mut dyn FnMut(PathEntry) -> ControlFlow<()>,
) -> vfs::Result<()> {
    let vfs = store.vfs();
    let mut rest = inclusive(range);
    let mut remaining = range.limit.unwrap_or(usize::MAX);
    // Corruption can put a key where a seek misses it.
    while !store.has_failed_check()
        && let len = remaining.min(BATCH_LEN)
        && let Some(batch) = vfs.seek_range(bucket.attr.ino, &rest, range.is_reversed, len)
    {
        let is_last = batch.len() < len || len == remaining;
        remaining -= batch.len();
        for found in batch {
            if each(bucket.child(&found.name, vfs.getattr(found.ino)?)).is_break() {
                return Ok(());
            }
            let start = if range.is_reversed { &mut rest.1 } else { &mut rest.0 };
            *start = Bound::Excluded(found.key);
        }
        if is_last {
            return Ok(());
        }
    }
    let mut entries = Vec::new();
    let listed = for_each_child(&vfs, bucket, &mut |entry| {
        let key = sort_key(&vfs, &entry);
        if rest.contains(&key) {
            entries.push((key, entry));
        }
        ControlFlow::Continue(())
    });
    entries.sort_by(|(a, _), (b, _)| a.cmp(b));
    if range.is_reversed {
        entries.reverse();
    }
    let _ = entries.into_iter().try_for_each(|(_, entry)| each(entry));
    listed
}
