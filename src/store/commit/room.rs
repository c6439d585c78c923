//! Refuses a commit whose undo record fits only on another volume. Only the user can choose between
//! the way back and the privacy of the deleted data.

use super::request::{CommitPolicy, RoomRefusal};
use crate::fs::vfs::StagedSnapshot;
use crate::host::failure::Failure;
use crate::host::terminal::message::Note;
use crate::host::text::quote::Quotable;
use crate::store::Store;
use crate::store::undo::forecast;

impl Store {
    /// Returns the refusal for the `staged` edits, unless `policy` or an option of the mount accepts
    /// a commit without a record.
    pub(super) fn refusal_for_lack_of_room(
        &self,
        staged: &StagedSnapshot,
        policy: CommitPolicy,
    ) -> Option<Failure> {
        let is_accepted = policy.answers_yes() || self.policy.answers_yes();
        // An undo is itself the way back.
        if is_accepted || self.undo.is_some() || *self.room_refusal.lock() == RoomRefusal::Waived {
            return None;
        }
        if !forecast::fits_only_on_other_volume(self, staged) {
            return None;
        }
        *self.room_refusal.lock() = RoomRefusal::Reported;
        let shown = self.target().maybe_quote();
        Some(
            Failure::of(format!("the volume of {shown} has no room for the undo record"))
                .with_all(forecast::advice_on_volume(self))
                .with(Note::hint(
                    "to commit without a way back, give boltfs the option --no-strict",
                )),
        )
    }

    /// Lets the commit after a plain unmount do without a record, unless the refusal was reported.
    pub(super) fn waive_unseen_room_refusal(&self) {
        let mut refusal = self.room_refusal.lock();
        if *refusal == RoomRefusal::Possible {
            *refusal = RoomRefusal::Waived;
        }
    }
}
