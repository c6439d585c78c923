//! What an exported directory notes of a commit, so that the next `boltfs apply` does the right
//! thing whenever this one ends:
//!
//! 1. The copy of the database in the directory gets the changes. The state from before stays in
//!    it, and counts.
//! 2. The database gets them.
//! 3. `origin` says that the new state of the copy counts.
//!
//! Where the copy cannot get them, as its disk is full, that is said first.

use os_display::Quotable;

use super::exported::Worktree;
use super::origin::Origin;
use super::stat_cache::{Buckets, write_buckets};
use crate::host::failure::{Failure, Result};
use crate::host::terminal::logging::say;
use crate::store::open_store::Store;

/// What is noted before the commit.
pub struct CommitIntent<'a> {
    exported: &'a Worktree,
    /// What `origin` says until the commit.
    origin: Origin,
    /// Why the copy could not get the changes.
    lacking: Option<Failure>,
}

impl<'a> CommitIntent<'a> {
    /// Notes what was staged in `exported`, with the `buckets` that it has now, before `store` gets
    /// it.
    ///
    /// # Errors
    /// Nothing can be noted at all.
    pub fn before(
        exported: &'a Worktree,
        store: &Store,
        buckets: &Buckets,
    ) -> Result<CommitIntent<'a>> {
        let (mut origin, place) = (exported.origin.clone(), &exported.place);
        let before = exported.base.vfs().snapshot().meta().txid;
        if origin.base != Some(before) {
            origin = match origin.is_current(store) {
                true => origin.at(store),
                false => origin.at_none(),
            };
            origin = origin.with_base(Some(before));
            origin.write(place)?;
        }
        let lacking = exported.base.commit(true).err();
        if lacking.is_some() {
            origin.behind().write(place)?;
        } else if let Err(e) = write_buckets(buckets, place, [before, base_now(exported)]) {
            log::warn!("{}: {e}", place.path().maybe_quote());
        }
        Ok(CommitIntent {
            exported,
            origin,
            lacking,
        })
    }

    /// Notes that nothing was committed.
    pub fn not_committed(self) {
        if self.lacking.is_some()
            && let Err(e) = self.origin.write(&self.exported.place)
        {
            log::warn!("{}", e.what());
        }
    }

    /// Notes that `store` has the changes, and whether it `has_more`. Says so if that cannot be
    /// noted.
    pub fn committed(self, store: &Store, has_more: bool) {
        let (origin, place) = (&self.origin, &self.exported.place);
        let Some(why) = self.lacking else {
            let origin = origin.with_base(Some(base_now(self.exported)));
            let origin = if has_more {
                origin.at_none()
            } else {
                origin.at(store)
            };
            // Without this note the next time compares more.
            if let Err(e) = origin.write(place) {
                log::warn!("{}", e.what());
            }
            return;
        };
        // A copy of some buckets cannot be made again from the database: it does not say which ones
        // were moved there or are new.
        let can_renew = !has_more && origin.buckets.is_empty();
        let next = match can_renew && origin.behind().at(store).write(place).is_ok() {
            true => "Make room on its disk before the next boltfs apply",
            false => "Export it again before you change more",
        };
        say(&format!(
            "the changes are committed, but {} does not know that yet. {next}: {}",
            place.path().maybe_quote(),
            why.what()
        ));
    }
}

/// The last transaction of the copy.
fn base_now(exported: &Worktree) -> u64 {
    let last = exported.base.last_commit();
    last.unwrap_or(*exported.base.vfs().snapshot().meta()).txid
}
