//! Lists a range of the keys of a bucket, in either direction.

use std::ffi::{OsStr, OsString};
use std::ops::{Bound, ControlFlow, RangeBounds};

use super::path::{PathEntry, for_each_child, path_components};
use crate::bolt::live::KeyRange;
use crate::fs::store::Store;
use crate::fs::vfs::{self, Vfs};
use crate::host::failure::{Failure, Result};
use crate::host::text::quote::Quotable;
use crate::value::dump::path::{PathError, decode_name};
use crate::value::name::Parent;

/// The number of entries that one seek returns.
const BATCH_LEN: usize = 8192;

/// Returns the key that the bound `typed` stands for: a name, or a path directly below one of the
/// `operands`. Text that is no name stands for itself.
///
/// # Errors
/// The bound is empty, shortened, or has an odd number of hex digits.
pub fn parse_bound(typed: &OsStr, operands: &[OsString]) -> Result<Vec<u8>> {
    let names = path_components(typed);
    let is_operand = |parents| operands.iter().any(|operand| path_components(operand) == parents);
    let name = match names.split_last() {
        Some((name, parents)) if !parents.is_empty() && is_operand(parents) => name,
        _ => typed.as_encoded_bytes(),
    };
    let Ok(text) = str::from_utf8(name) else {
        return Ok(name.to_vec());
    };
    let refuse =
        |next| Err(Failure::new(format!("{} is not the name of a key", typed.maybe_quote()), next));
    match decode_name(text, Parent::Other) {
        Ok(key) => Ok(key),
        Err(PathError::EmptyName) => refuse("is a variable empty?"),
        Err(PathError::Shortened) => refuse("give the whole name, as `boltfs ls` prints it"),
        Err(PathError::Hex) if name[2..].iter().all(u8::is_ascii_hexdigit) => {
            refuse("give two hex digits for each byte; `boltfs name --int N` prints an integer key")
        }
        Err(PathError::Hex | PathError::Escape | PathError::Dots) => Ok(name.to_vec()),
    }
}

/// Returns the bytes by which `entry` is sorted.
pub fn sort_key(vfs: &Vfs, entry: &PathEntry) -> Vec<u8> {
    vfs.key_of(entry.attr.ino).unwrap_or_else(|| entry.name.clone())
}

/// Calls `each` with the entries of `bucket` in `range`, until it breaks. In an intact bucket, only
/// the pages of these entries are read.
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
    let inclusive = |key: &Option<Vec<u8>>| key.clone().map_or(Bound::Unbounded, Bound::Included);
    let mut rest = (inclusive(&range.from), inclusive(&range.to));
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
    let _ = entries.into_iter().take(remaining).try_for_each(|(_, entry)| each(entry));
    listed
}
