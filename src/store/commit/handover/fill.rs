//! Gives the readers that wait for a replaced etcd snapshot the content of its successor.
//!
//! # Invariant
//!
//! The readers proceed whenever this process dies or its lease expires, and one of them may then
//! delete the successor, as `mv` to another file system does. So at every moment, the replaced file
//! opens as the old state or as the new one:
//!
//! - The successor is a copy with one copy-on-write transaction. Apart from the meta pages, it
//!   differs only in pages that the old state cannot reach, and in the hash.
//! - The space is reserved before the first write, so a full disk leaves even the hash intact.
//! - The meta pages are written last.
//!
//! Nothing is synced, because a file without a name does not survive a power failure.

use std::io;
use std::ops::Range;

use crate::bolt::{DbFile, Disk};

/// Makes `replaced` equal to `successor`.
///
/// After an interruption, `replaced` may have the old state without a valid SHA-256.
pub(super) fn fill(replaced: &DbFile, successor: &DbFile, page_size: usize) -> io::Result<()> {
    let (old, new) = (replaced.map()?, successor.map()?);
    let metas_len = 2 * page_size;
    let metas = new.get(..metas_len).ok_or(io::ErrorKind::UnexpectedEof)?;

    let mut differences: Vec<Range<usize>> = Vec::new();
    for start in (metas_len..new.len()).step_by(page_size) {
        let end = new.len().min(start + page_size);
        if old.get(start..end) == new.get(start..end) {
            continue;
        }
        match differences.last_mut() {
            Some(last) if last.end == start => last.end = end,
            _ => differences.push(start..end),
        }
    }
    // After a read error or a truncation, a map shows zeros.
    if old.has_lost_since(0) || new.has_lost_since(0) {
        return Err(io::ErrorKind::UnexpectedEof.into());
    }

    for range in &differences {
        replaced.make_room(range.start as u64, range.end as u64)?;
    }
    for Range { start, end } in differences {
        replaced.write_all_at(&new[start..end], start as u64)?;
    }
    replaced.set_len(new.len() as u64)?;
    replaced.write_all_at(metas, 0)
}
