//! Partial recovery: a three-way merge of a journal with a database that has changed since.
//!
//! 1. `net` reduces the operations to their net result. Temporary files vanish, and a bucket that
//!    was removed and created again is one bucket with changed keys.
//! 2. `merge` decides each change, and skips the changes that depend on a skipped one.
//! 3. `staging` turns the other changes into the records of a new journal, and tries them. If the
//!    file system refuses one, it is skipped too, and this step is repeated.
//!
//! An undo is the same merge. Its record has more fingerprints: of whole values, and of buckets.

mod merge;
mod net;
mod staging;

use std::sync::Arc;

use crate::fs::journal::{BucketMarks, Op, Reader};
use crate::fs::program::TREE;
use crate::fs::vfs::{ReplayedJournal, Result, Vfs};
use merge::{Database, Merge};
pub use merge::{JournalBase, SkipReason, Skipped, SkippedEdit};
use net::NetResult;

/// The result of merging a journal with the database.
pub struct MergedJournal<'a> {
    /// The records of a journal that makes the recovered changes.
    pub records: Vec<Vec<Op<'a>>>,
    /// All changes that are not recovered, ordered by path.
    pub skipped: Vec<Skipped>,
    /// The new paths of the moved buckets. A journal has no fingerprint of a bucket, so they may
    /// hold changes that the user has not seen.
    pub moved_buckets: Vec<Vec<Vec<u8>>>,
    /// The number of operations that contradict the ones before them, and are ignored.
    pub invalid: u64,
    /// True if every change is recovered, and the database had none of them already.
    pub is_exact: bool,
}

impl Vfs {
    /// Returns true if all of `journal` can be replayed. Nothing may be staged before, and nothing
    /// is staged afterwards.
    pub fn can_replay(&self, journal: &Reader<'_>) -> bool {
        let replayed = self.replay(&mut journal.again());
        self.staged.replace(Arc::default());
        replayed.is_ok()
    }

    /// Merges the net result of `journal` with the database. Nothing may be staged before, and
    /// nothing is staged afterwards.
    pub fn merge_journal<'a>(&self, journal: &Reader<'a>, base: JournalBase) -> MergedJournal<'a> {
        let tree_name = self.program().map(|_| TREE.as_bytes());
        let mut net = NetResult::from_journal(journal.again(), tree_name);
        let replaced = Database::new(self, &net).empty_buckets(&net.maybe_replaced);
        net.finish(replaced);
        self.merge_net(&net, base)
    }

    /// Like [`merge_journal`](Self::merge_journal), for the parts of an undo record.
    pub fn merge_inverse<'a>(
        &self,
        journal: &Reader<'a>,
        buckets: &BucketMarks,
    ) -> MergedJournal<'a> {
        let mut net = NetResult::from_journal(journal.again(), None);
        net.set_whole_marks(buckets);
        net.finish(Vec::new());
        self.merge_net(&net, JournalBase::Changed)
    }

    /// Stages the result of a merge.
    ///
    /// # Errors
    /// The database can no longer be read as during the merge.
    pub fn stage_merged(&self, merged: &MergedJournal<'_>) -> Result<()> {
        let mut replayed = ReplayedJournal::default();
        merged.records.iter().flatten().try_for_each(|op| self.apply(op, &mut replayed))
    }

    fn merge_net<'a>(&self, net: &NetResult<'a>, base: JournalBase) -> MergedJournal<'a> {
        let mut merge = Merge::new(self, net, base);
        // Each round but the last skips at least one more change, so the loop ends.
        let mut trial = loop {
            let trial = staging::stage(self, &merge);
            self.staged.replace(Arc::default());
            if trial.refused_changes.is_empty() {
                break trial;
            }
            for (slot, reason) in trial.refused_changes {
                merge.skip(slot, reason);
            }
        };
        self.object_cache.clear();
        let mut skipped = merge.skipped();
        skipped.append(&mut trial.skipped_sequences);
        skipped.sort_by(|a, b| a.path.cmp(&b.path));
        MergedJournal {
            is_exact: skipped.is_empty() && !trial.has_redundant_sequence && merge.recovers_all(),
            records: trial.records,
            skipped,
            moved_buckets: merge.moved_buckets(),
            invalid: net.invalid_ops,
        }
    }
}
