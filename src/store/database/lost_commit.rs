//! Protects the last commit of a database whose newer meta page is damaged.
//!
//! Such a file opens in the state before that commit. The commit's pages are intact, and `salvage`
//! finds them. But the older state lists them as free, so any write may overwrite them.

use std::path::Path;

use crate::bolt::Snapshot;
use crate::bolt::meta::{META_LEN, fnv1a};
use crate::bolt::page::{HEADER, u64_at};
use crate::host::command_line::CommandLine;
use crate::host::failure::{Failure, Result};
use crate::host::terminal::message::Note;
use crate::host::text::quote::Quotable;

/// The offset of the transaction ID in a meta record.
const TXID_OFFSET: usize = 48;
/// The offset of the checksum in a meta record.
const CHECKSUM_OFFSET: usize = 56;

/// Refuses to write to the database at `path` if that could destroy a commit newer than `base`.
/// `crate::open` calls this for every command that rewrites a file, and `Store` before its first
/// commit.
pub fn refuse_overwriting(path: &Path, base: &Snapshot) -> Result<()> {
    let salvage = CommandLine::on("salvage", path).placeholder("OUT");
    let give_up = Note::step("give up that commit by adding --force");
    refuse_with_advice(path, base, [Note::step(SAVE_FIRST).run(salvage), give_up])
}

/// Like [`refuse_overwriting`], for a mount. The mount holds the lock that `salvage` needs, so the
/// advice is to salvage a copy.
pub fn refuse_overwriting_mounted(path: &Path, base: &Snapshot, point: &str) -> Result<()> {
    let salvage = CommandLine::new("salvage").placeholder("COPY").placeholder("OUT");
    let save = Note::step(SAVE_FIRST).run(format!("cp {} COPY && {salvage}", path.maybe_quote()));
    let unmount = CommandLine::new("umount").flag("--force").path(point);
    refuse_with_advice(path, base, [save, Note::step("give up that commit").run(unmount)])
}

const SAVE_FIRST: &str = "save its keys first (see the bucket lost+found of OUT)";

fn refuse_with_advice(path: &Path, base: &Snapshot, steps: [Note; 2]) -> Result<()> {
    let Some(slot) = damaged_newer_meta(base) else {
        return Ok(());
    };
    let shown = path.maybe_quote();
    let txid = base.meta().txid;
    Err(Failure::of(format!(
        "meta page {slot} of {shown} is damaged: a write may destroy a commit"
    ))
    .with(Note::detail(format!("that page may belong to a commit after transaction {txid}")))
    .with_all(steps))
}

/// Returns the slot of the other meta page if that page is damaged and is not known to be older
/// than `base`.
pub fn damaged_newer_meta(base: &Snapshot) -> Option<u8> {
    let slot = 1 - base.slot().min(1);
    if base.metas().get(slot).is_some() {
        return None;
    }
    let start = usize::from(slot) * base.page_size() + HEADER;
    let record = base.map().get(start..).and_then(<[u8]>::first_chunk);
    let is_older = record.is_some_and(|record| is_previous_meta(record, base.meta().txid));
    (!is_older).then_some(slot)
}

/// Returns true if the damaged meta `record` belongs to the transaction before `txid`.
fn is_previous_meta(record: &[u8; META_LEN], txid: u64) -> bool {
    let Some(previous_txid) = txid.checked_sub(1) else {
        return false;
    };
    let checksum = u64_at(record, CHECKSUM_OFFSET);
    // If the transaction ID itself is the damaged field, the checksum reveals the original one.
    let checksum_fits = |txid: u64| {
        let mut repaired = *record;
        repaired[TXID_OFFSET..CHECKSUM_OFFSET].copy_from_slice(&txid.to_le_bytes());
        Some(fnv1a(&repaired[..CHECKSUM_OFFSET])) == checksum
    };
    // Otherwise the stored ID is trusted, unless the checksum is zeroed or fits the next ID.
    let claims_previous = u64_at(record, TXID_OFFSET) == Some(previous_txid) && checksum != Some(0);
    checksum_fits(previous_txid) || (claims_previous && !checksum_fits(txid.wrapping_add(1)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::bolt::Meta;

    fn record(txid: u64) -> [u8; META_LEN] {
        let meta =
            Meta { page_size: 4096, flags: 0, root: 3, sequence: 0, freelist: 2, hwm: 4, txid };
        *meta.to_page(0)[HEADER..].first_chunk().unwrap()
    }

    // Proves D20.
    #[test]
    fn one_flipped_bit_never_hides_which_meta_was_newer() {
        for txid in 1..10 {
            for bit in 0..META_LEN * 8 {
                for (other, is_older) in [(txid - 1, true), (txid + 1, false)] {
                    let mut record = record(other);
                    record[bit / 8] ^= 1 << (bit % 8);
                    assert_eq!(is_previous_meta(&record, txid), is_older, "{txid} {other} {bit}");
                }
            }
            assert!(!is_previous_meta(&[0; META_LEN], txid));
        }
    }
}
