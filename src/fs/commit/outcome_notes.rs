//! The notes that a commit adds to its report: on its edits, its transaction, and how to undo it.

use os_display::Quotable;

use super::notes::{self, CommitNotes, NoteCollector};
use crate::bolt::{Committed, Disk, OpenOptions, Snapshot};
use crate::fs::copy::HASH_LEFT_OUT;
use crate::fs::copy::snapshot_hash::SnapshotHash;
use crate::fs::store::{CommitState, Store};
use crate::fs::vfs::StagedSnapshot;

impl Store {
    /// Returns the notes on a transaction that do not concern its edits.
    pub(super) fn notes_on_transaction(
        &self,
        written: &CommitState,
        committed: &Committed,
    ) -> Vec<String> {
        let mut notes = Vec::new();
        let base = self.vfs.snapshot();
        let is_first_commit = written.prior.is_none();
        if is_first_commit && let Some(newer) = base.newer() {
            notes.push(format!(
                "the commit starts from transaction {} (meta page {}), and gives up transaction \
                 {}, which was newer",
                base.meta().txid,
                base.slot(),
                newer.txid
            ));
        }
        // The freelist of an older state is never used, so errors in it do not matter.
        if committed.freelist_abandoned && base.newer().is_none() {
            notes.push(
                "the stored freelist was wrong and was dropped; bbolt rebuilds it when it opens \
                 the database"
                    .to_owned(),
            );
        }
        if let Some(note) = notes::unlisted_pages(committed.pages_unlisted) {
            notes.push(note);
        }
        if self.writes_new_file() && self.trailer() == SnapshotHash::Wrong {
            notes.push(HASH_LEFT_OUT.to_owned());
        }
        notes
    }

    /// Returns a note if the commit has left the database empty, or unusable for its application.
    pub(super) fn note_on_result(
        &self,
        written: &CommitState,
        committed: &Committed,
    ) -> Option<String> {
        let map = written.file_or(&self.base).map().ok()?;
        let now = Snapshot::open(map, OpenOptions::default()).ok()?;
        let before = self.vfs.snapshot();
        let is_empty = |snapshot: &Snapshot| snapshot.root().iter().next().is_none();
        if self.destination.writes_database() && is_empty(&now) && !is_empty(before) {
            let how = self.rollback_advice(committed.slot);
            return Some(format!("the database is now empty. To undo that, {how}"));
        }
        notes::startup_error(self.vfs.program()?, before, &now)
    }

    /// Collects the warnings for the report. After the first commit of a mount, also counts the
    /// changes since the last one.
    pub(super) fn survey(&self, staged: &StagedSnapshot) -> CommitNotes {
        let mut collector = NoteCollector::with_damage(&self.known_damage.lock());
        let survey_result = self
            .vfs
            .survey_at(staged, &mut |change| collector.add(&change.pending));
        let mut commit_notes = collector.finish(&self.vfs.options().about, self.live_mount_point());
        match survey_result {
            Ok(stats) => commit_notes.stats_since_last_commit = stats,
            Err(e) => commit_notes
                .notes
                .extend(notes::inspection_failed(&e.to_string()).notes),
        }
        commit_notes
    }

    /// Returns the note on how to undo the last commit; `None` after a dry run.
    pub(super) fn how_to_undo(&self) -> Option<String> {
        if let Some(commit_target) = &self.commit_target {
            return commit_target.undo();
        }
        let slot = self.written.lock().prior.as_ref()?.slot;
        let how = self.rollback_advice(slot);
        Some(format!("to undo this commit, {how}"))
    }

    /// Returns the end of a sentence with the command that rolls back the commit in the meta page
    /// `committed_slot`.
    fn rollback_advice(&self, committed_slot: u8) -> String {
        // The other meta page still has the previous state.
        let slot = 1 - committed_slot.min(1);
        // A mount holds the lock. Its later edits must not be committed over that meta page.
        let unmount = self.live_mount_point().map_or(String::new(), |point| {
            format!("boltfs umount --discard {}; ", point.maybe_quote())
        });
        let file = self.target().maybe_quote();
        format!("before anything else is committed: {unmount}boltfs repair {file} --meta {slot}")
    }
}
