//! Verifies the SHA-256 of a snapshot while the restore goes on. No second thread can speed up a
//! hash, and without SHA instructions it takes longer than all other steps.
//!
//! Invariant: nothing gets its final name before [`HashCheck::wait`] has succeeded, and a wrong hash
//! takes precedence over every other error, which it may have caused.

use std::path::Path;
use std::sync::OnceLock;
use std::thread;

use super::request::Restore;
use crate::bolt::Snapshot;
use crate::host::failure::{Failure, Result};
use crate::host::terminal::message::Note;
use crate::host::terminal::progress::ProgressReporter;
use crate::host::text::quote::Quotable;
use crate::store::database::doubt::DatabaseDoubts;
use crate::store::database::snapshot_hash::{self, SnapshotHash};

/// The running verification of one snapshot.
pub(super) struct HashCheck<'a> {
    path: &'a Path,
    state: Snapshot,
    /// A wrong hash is only a warning.
    is_skipped: bool,
    /// The progress of the hash, which is shown only while the restore waits.
    own_progress: ProgressReporter,
    verdict: OnceLock<Result<()>>,
}

impl HashCheck<'_> {
    /// Waits for the verdict.
    pub fn wait(&self, progress: &ProgressReporter) -> Result<()> {
        self.own_progress.shown_in(progress, || self.verdict().clone())
    }

    fn verdict(&self) -> &Result<()> {
        self.verdict.get_or_init(|| {
            if snapshot_hash::of(&self.state, &self.own_progress) != SnapshotHash::Wrong {
                return Ok(());
            }
            if self.is_skipped {
                DatabaseDoubts::about(self.path).add_wrong_hash();
                return Ok(());
            }
            Err(Failure::new(
                format!("{}: {}", self.path.maybe_quote(), snapshot_hash::WRONG_HASH),
                Note::fact("it was changed or damaged after it was taken"),
            )
            .with(Note::hint(
                "take another snapshot, or take this one as it is: --skip-hash-check",
            )))
        })
    }
}

impl Restore {
    /// Runs `work` while the hash of `state`, the database at `path`, is verified.
    ///
    /// # Errors
    /// The hash is wrong, or else the error of `work`.
    pub(super) fn while_hashing<T>(
        &self,
        path: &Path,
        state: Snapshot,
        progress: &ProgressReporter,
        work: impl FnOnce(&HashCheck<'_>) -> Result<T>,
    ) -> Result<T> {
        let hash = HashCheck {
            path,
            state,
            is_skipped: self.skip_hash_check,
            own_progress: ProgressReporter::default(),
            verdict: OnceLock::new(),
        };
        thread::scope(|scope| {
            // Without the thread, the first `wait` computes the hash.
            let _ = thread::Builder::new().spawn_scoped(scope, || hash.verdict());
            let result = work(&hash);
            hash.wait(progress).and(result)
        })
    }
}
