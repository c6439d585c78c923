//! In-place compaction. The file holds the complete content at every moment.
//!
//! 1. The compacted B+tree is written after all pages in use, and synced.
//! 2. A meta page makes that tree the current state. Once it is durable, the other meta page is
//!    rewritten for the same tree, so nothing refers to older pages.
//! 3. The tree is written again, starting at page 2, and made current in the same way.
//! 4. The file is truncated after the tree.
//!
//! No page that the last commit can reach is ever overwritten. A program that is waiting for the
//! lock reads the meta pages only after acquiring it, and so sees the new state.

use super::content;
use crate::bolt::error::{Error, Limit, Result};
use crate::bolt::file::Disk;
use crate::bolt::limits::MIN_FILE;
use crate::bolt::meta::{Meta, Metas, other_slot};
use crate::bolt::page::FIRST_DATA_PAGE;
use crate::bolt::snapshot::{OpenOptions, Snapshot};
use crate::bolt::writer::{CommitError, Shape, TruncationProbe, remove_appended_pages, write_from};

/// Rewrites `base`, the current state of the database on `disk`, at the start of the file and
/// truncates the rest. Pages are filled to `fill` percent, 50 to 100. `each` is called twice,
/// rarely three times, for each key and each bucket. The new state has a new transaction ID.
///
/// The file temporarily needs space for both the old and the new pages. `base` cannot be read
/// afterwards.
///
/// # Errors
/// As [`commit`](crate::bolt::commit). If [`CommitError::is_committed`] returns true, the content
/// is complete, but the file may have grown. It can be compacted again.
pub fn compact_in_place(
    disk: &dyn Disk,
    base: &Snapshot,
    fill: u8,
    each: &mut dyn FnMut(),
) -> Result<Meta, CommitError> {
    if base.newer().is_some() {
        let text = "only the newest state can be compacted in place".to_owned();
        return Err(Error::Contradiction(text).into());
    }
    let mut copy_start = base.meta().hwm;
    let mut current = relocate(disk, base, copy_start, fill, each)?;
    let txid = current.meta().txid;
    let mut finish = || -> Result<Meta, CommitError> {
        while !has_room_before(current.meta(), copy_start) {
            copy_start = current.meta().hwm;
            current = relocate(disk, &current, copy_start, fill, each)?;
        }
        let final_meta = *relocate(disk, &current, FIRST_DATA_PAGE, fill, each)?.meta();
        let truncate_error = |e| Error::io("truncate the file", e);
        disk.set_len(needed_len(&final_meta)?).map_err(truncate_error)?;
        disk.sync().map_err(truncate_error)?;
        Ok(final_meta)
    };
    finish().map_err(|e| e.after_commit(txid))
}

/// Returns true if another copy of the state `meta` fits between the meta pages and `copy_start`,
/// the page at which the current copy starts.
fn has_room_before(meta: &Meta, copy_start: u64) -> bool {
    const EMPTY_FREELIST_PAGES: u64 = 1;
    // The freelist directly follows the tree.
    let tree_pages = meta.freelist - copy_start;
    FIRST_DATA_PAGE + tree_pages + EMPTY_FREELIST_PAGES <= copy_start
}

/// Returns the file length in bytes that this state needs.
fn needed_len(meta: &Meta) -> Result<u64> {
    let in_use = meta.bytes_in_use().ok_or(Error::Limit(Limit::FileSize))?;
    Ok(in_use.max(MIN_FILE))
}

/// Writes the content of `source` to unused pages starting at `first_page`, and makes the copy the
/// only state of the file.
fn relocate(
    disk: &dyn Disk,
    source: &Snapshot,
    first_page: u64,
    fill: u8,
    each: &mut dyn FnMut(),
) -> Result<Snapshot, CommitError> {
    let old_len = file_len(disk)?;
    let meta = match write_copy(disk, source, first_page, fill, each) {
        Ok(meta) => meta,
        // The end of the file may belong to the other program now.
        Err(e @ CommitError::Changed { .. }) => return Err(e),
        Err(e) => {
            remove_appended_pages(disk, source, &source.metas().slots.map(Result::ok), old_len);
            return Err(e);
        }
    };

    // This write commits the copy. After an error, the meta page may or may not be on disk.
    let slot = other_slot(source.slot());
    if let Err(why) = write_meta(disk, meta, slot) {
        return Err(CommitError::Unknown { why, shows: None, txid: meta.txid });
    }
    replace_older_meta(disk, meta, slot).map_err(|e| CommitError::from(e).after_commit(meta.txid))
}

/// Writes and syncs a copy of `source` that starts at `first_page`. Returns the meta of the copy,
/// which is not written yet.
fn write_copy(
    disk: &dyn Disk,
    source: &Snapshot,
    first_page: u64,
    fill: u8,
    each: &mut dyn FnMut(),
) -> Result<Meta, CommitError> {
    let shape =
        Shape { page_size: source.metas().page_size, txid: next_transaction(source)?, fill };
    let (meta, probes) = write_from(disk, shape, first_page, content(source.root()), each)?;
    let need = needed_len(&meta)?;
    if file_len(disk)? < need {
        disk.set_len(need).map_err(|e| Error::io(format!("grow the file to {need} bytes"), e))?;
    }
    disk.sync().map_err(|e| Error::io("make the new pages durable (sync)", e))?;
    verify_unchanged(disk, source, &probes)?;
    Ok(meta)
}

/// Points the other meta page to the tree of `meta`, which is committed in `slot`. Nothing refers
/// to the older pages afterwards. Returns the new state.
fn replace_older_meta(disk: &dyn Disk, meta: Meta, slot: u8) -> Result<Snapshot> {
    let older = Meta { txid: meta.txid - 1, ..meta };
    write_meta(disk, older, other_slot(slot))?;
    let map = disk.map().map_err(|e| Error::io("map the file", e))?;
    Snapshot::open(map, OpenOptions::default())
}

fn file_len(disk: &dyn Disk) -> Result<u64> {
    disk.size().map_err(|e| Error::io("read the length", e))
}

/// Returns the next transaction ID. Its parity selects the meta slot, which must differ from the
/// slot of `source`.
fn next_transaction(source: &Snapshot) -> Result<u64> {
    let after_next = source.meta().txid.checked_add(2).ok_or(Error::Limit(Limit::Transactions))?;
    let next = after_next - 1;
    let overwrites_source = next % 2 == u64::from(source.slot());
    Ok(if overwrites_source { after_next } else { next })
}

fn write_meta(disk: &dyn Disk, meta: Meta, slot: u8) -> Result<()> {
    let write_error = |e| Error::io(format!("write meta page {slot}"), e);
    let offset = u64::from(slot) * u64::from(meta.page_size);
    disk.write_all_at(&meta.to_page(slot), offset).and_then(|()| disk.sync()).map_err(write_error)
}

/// Verifies that no other program has modified or truncated the file, so the data read is valid.
fn verify_unchanged(
    disk: &dyn Disk,
    source: &Snapshot,
    probes: &[TruncationProbe],
) -> Result<(), CommitError> {
    let map = disk.map().map_err(|e| Error::io("map the file", e))?;
    let is_same = Metas::find(&map).is_ok_and(|metas| metas == *source.metas());
    // The loss count starts at 0, so this covers every loss since the file was mapped.
    let mut is_truncated = source.map().has_lost_any();
    if source.map().has_read_error() {
        return Err(Error::lost().into());
    }
    for probe in probes {
        is_truncated |= !probe.is_intact(disk)?;
    }
    let what = if !is_same {
        "its meta pages are not what they were"
    } else if is_truncated {
        "it was truncated during compaction"
    } else {
        return Ok(());
    };
    Err(CommitError::Changed { what: what.to_owned() })
}
