//! Partial recovery: a three-way merge of a journal with a database that has changed since.
//!
//! 1. `net` reduces the operations to their net result. Temporary files vanish, and a bucket that
//!    was removed and created again is one bucket with changed keys.
//! 2. `merge` decides each change, and skips the changes that depend on a skipped one.
//! 3. `staging` turns the other changes into the records of a new journal, and tries them. If the
//!    file system refuses one, it is skipped too, and this step is repeated.

mod merge;
mod net;
mod staging;

use std::sync::Arc;

use crate::fs::journal::{JournalReader, Op};
use crate::fs::program::TREE;
use crate::fs::vfs::Vfs;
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
}

impl Vfs {
    /// Returns true if all of `journal` can be replayed. Nothing may be staged before, and nothing
    /// is staged afterwards.
    pub fn can_replay(&self, journal: &JournalReader<'_>) -> bool {
        let replayed = self.replay(&mut journal.again());
        self.staged.replace(Arc::default());
        replayed.is_ok()
    }

    /// Merges the net result of `journal` with the database. Nothing may be staged before, and
    /// nothing is staged afterwards.
    pub fn merge_journal<'a>(
        &self,
        journal: &JournalReader<'a>,
        base: JournalBase,
    ) -> MergedJournal<'a> {
        let tree_name = self.program().map(|_| TREE.as_bytes());
        let mut net = NetResult::from_journal(journal.again(), tree_name);
        let replaced = Database::new(self, &net).empty_buckets(&net.maybe_replaced);
        net.finish(replaced);
        let mut merge = Merge::new(self, &net, base);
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
            records: trial.records,
            skipped,
            moved_buckets: merge.moved_buckets(),
            invalid: net.invalid_ops,
        }
    }
}
