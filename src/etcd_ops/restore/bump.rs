//! Applies the rule of [`Raise`] and the user's options to one restore.

use super::request::{Bump, Restore};
use crate::datadir::raise::{BUMP, Raise};
use crate::etcd::directory::DataDir;
use crate::host::command_line::CommandLine;
use crate::host::failure::{Failure, Result};
use crate::host::terminal::message::Note;

/// The revisions that a restore skips.
#[derive(Debug, Clone, Copy)]
pub(super) enum Skipped {
    /// The user has given `--keep-revisions`.
    Nothing,
    /// The user has given this number.
    Given(i64),
    /// The restore has chosen the number.
    Chosen(Raise),
}

impl Skipped {
    /// Returns the number, if the revision is raised.
    pub fn count(self) -> Option<i64> {
        match self {
            Skipped::Nothing => None,
            Skipped::Given(count) => Some(count),
            Skipped::Chosen(raise) => Some(raise.count()),
        }
    }

    /// Returns true if the number depends on the revisions that the files of this machine show.
    pub fn depends_on_files(self) -> bool {
        matches!(self, Skipped::Chosen(Raise::PastFiles(_)))
    }
}

impl Restore {
    /// Chooses the revisions to skip after `restored`. `highest` is the highest revision in any
    /// readable file.
    pub(super) fn choose_skipped(&self, restored: i64, highest: i64) -> Skipped {
        match self.bump {
            Bump::Keep => Skipped::Nothing,
            Bump::By(count) => Skipped::Given(count),
            // This needs `--force`. The members are restored at different times, and must agree.
            Bump::Automatic if self.has_several_members() => {
                Skipped::Chosen(Raise::without_clock(restored, highest))
            }
            Bump::Automatic => Skipped::Chosen(Raise::choose(restored, highest)),
        }
    }

    /// Returns the number of skipped revisions that becomes part of the cluster token.
    ///
    /// The IDs that `--token` gives to a first restore do not depend on the time. If etcd has run on an
    /// earlier restore in `target`, they must, or that restore's IDs would come back.
    pub(super) fn bump_in_token(
        &self,
        skipped: Skipped,
        restored: i64,
        target: &DataDir,
    ) -> Option<i64> {
        if self.bump != Bump::Automatic || self.has_several_members() {
            return skipped.count();
        }
        let served = if target.has_run() {
            target.highest_revision()
        } else {
            target.served_revision().map_or(0, |served| served.revision)
        };
        let is_first_restore = Raise::without_clock(restored, served).count() == BUMP;
        if is_first_restore { None } else { skipped.count() }
    }

    /// Refuses to restore one of several members until the user names the number that all of them get.
    pub(super) fn refuse_several_without_bump(&self, restored: i64, highest: i64) -> Result<()> {
        if self.bump != Bump::Automatic || !self.has_several_members() {
            return Ok(());
        }
        let count = Raise::choose(restored, highest).count();
        let again = CommandLine::again().option("--bump-revision", count);
        Err(Failure::new(
            "several members need the same --bump-revision; nothing was written",
            Note::hint("stop etcd on all members, and restore each with this number").run(again),
        )
        .with(Note::detail("if another member has been restored already, use its number instead")))
    }
}
