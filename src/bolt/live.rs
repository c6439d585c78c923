//! Copies one transaction of a database while another process commits to it.
//!
//! A commit writes only free or new pages, and then its meta page. The pages that it frees are
//! reused by the next commit at the earliest. So:
//!
//! 1. Transaction T is intact until the meta page of T+1 is written.
//! 2. A page ID that is in both T and T+1 has the same content in both, and the same subtree.
//! 3. That is not true of T and T+2: two commits can restore every page ID above a changed leaf.
//!
//! The walk visits the tree of the current transaction, and makes each page of the copy equal to
//! that of the source. A commit ends the round. The next round starts at the new root, and skips
//! the finished subtrees, so a commit costs only its new pages. Three rules keep this correct:
//!
//! - A page counts only if both meta pages are unchanged after it was read (fact 1).
//! - After each round, the finished subtrees that it has not met are released: they may be freed.
//! - If a commit was missed, all subtrees are released (fact 3).
//!
//! Invariant: after the round for T, a finished page belongs to T, and the copy has T's whole
//! subtree at that page. The round for T+1 reaches only pages of T+1. Each is either finished, and
//! right by fact 2, or is read now, and right by fact 1. So a finished root is exactly one
//! transaction. Timing decides only whether the walk ends.
//!
//! Reads must see the writes in the order in which they were made. The page cache of one machine
//! guarantees that; a network file system does not.

mod selection;
mod source;
mod walk;

use std::io;
use std::time::{Duration, Instant};

use super::error::{Error, OpenError};
use super::file::Disk;
use super::meta::{Meta, other_slot};
pub use selection::{Below, KeyRange, Selection, Step};
pub use source::{LiveFile, RawMetas, Source};
use walk::{Round, Walk, unwritable};

/// The result of [`follow`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Outcome {
    /// The copy holds one transaction.
    Copied,
    /// Commits came too fast. The content of the copy is undefined.
    TooFast,
}

/// Makes `copy`, whatever its content, hold the `selection` of one transaction of `source`. Only
/// pages that differ are written. Damage is copied as it is.
///
/// Gives up at the first missed commit after `patience`, or if the walk gains nothing for so long.
/// `on_progress` gets the number of finished pages, and the number of all pages.
///
/// # Errors
/// An I/O error, or `source` has no valid meta page.
pub fn follow(
    source: &dyn Source,
    page_size: u32,
    copy: &dyn Disk,
    selection: &Selection,
    patience: Duration,
    on_progress: &mut dyn FnMut(u64, u64),
) -> Result<Outcome, Error> {
    let started = Instant::now();
    let mut walk = Walk::new(source, page_size, copy, selection)?;
    let mut previous = None;
    let mut most_finished = 0;
    let mut last_gain = started;
    loop {
        let metas = RawMetas::read(source, page_size)?;
        let Some((slot, meta)) = metas.current() else {
            // Both reads may have been torn by concurrent writes.
            if RawMetas::read(source, page_size)? == metas {
                return Err(OpenError::Checksum.into());
            }
            continue;
        };
        if previous.take().is_some_and(|previous| !metas.follow(&previous)) {
            if started.elapsed() >= patience {
                return Ok(Outcome::TooFast);
            }
            walk.release_all();
            most_finished = 0;
            // The release has taken time, so the meta pages are read again.
            continue;
        }
        previous = Some(meta);

        if let Round::Finished { len } = walk.round(&metas, &meta, on_progress)? {
            drop(walk);
            copy.set_len(len)
                .and_then(|()| point_metas_at(copy, slot, meta))
                .map_err(unwritable)?;
            return Ok(Outcome::Copied);
        }
        if walk.finished_pages() > most_finished {
            most_finished = walk.finished_pages();
            last_gain = Instant::now();
        } else if last_gain.elapsed() >= patience {
            return Ok(Outcome::TooFast);
        }
    }
}

/// Points both meta pages at the state of `meta`: the previous state may be partly overwritten.
///
/// # Errors
/// The copy cannot be written.
pub(crate) fn point_metas_at(copy: &dyn Disk, slot: u8, meta: Meta) -> io::Result<()> {
    let older = Meta { txid: meta.txid.saturating_sub(1), ..meta };
    for (slot, meta) in [(slot, meta), (other_slot(slot), older)] {
        let offset = u64::from(slot) * u64::from(meta.page_size);
        copy.write_all_at(&meta.to_page(slot), offset)?;
    }
    Ok(())
}
