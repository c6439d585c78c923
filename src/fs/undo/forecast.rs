//! Estimates the size of a commit's undo record, to warn before a commit that will have none.

use std::ops::ControlFlow;

use super::directory;
use super::format::entry_size;
use crate::fs::commit::destination::Destination;
use crate::fs::store::Store;
use crate::fs::vfs::StagedSnapshot;
use crate::host::terminal::message::{Message, Note};
use crate::host::text::quote::Quotable;
use crate::host::text::size::size;

impl Store {
    /// Returns the warning that a commit of `staged` is too large for its undo record. Returns
    /// `None` if it fits, would get no record anyway, or leaves a copy of the old state.
    pub(in crate::fs) fn undo_forecast(&self, staged: &StagedSnapshot) -> Option<Message> {
        let overwrites = matches!(
            self.destination,
            Destination::Database { backup: None } | Destination::DryRun
        );
        let is_older = self.vfs.snapshot().newer().is_some() && self.vfs.committed_txid().is_none();
        if !overwrites || is_older || !self.keeps_undo_records() {
            return None;
        }
        let limit = directory::record_limit(&self.undo_directory().ok()?).ok()?;
        if self.record_size(staged, limit) <= limit || self.vfs.edits_key_space(staged) {
            return None;
        }
        let backup = if self.vfs.options().about.mountpoint.is_empty() {
            "to keep a copy of the database, add --backup FILE".to_owned()
        } else {
            format!("copy {} first, as a mount with --backup FILE does", self.path().maybe_quote())
        };
        let what = format!("this commit is too large for an undo record (over {})", size(limit));
        Some(
            Message::warning(what)
                .with(Note::detail("it cannot be undone once the application has started"))
                .with(Note::hint(backup)),
        )
    }

    /// Estimates the size of the record in bytes. Stops counting above `limit`.
    fn record_size(&self, staged: &StagedSnapshot, limit: u64) -> u64 {
        if let Some(plan) = &self.undo {
            return plan.record_size();
        }
        let mut total = 0;
        self.vfs.for_each_affected(staged, &mut |entry| {
            total += entry_size(entry.key, entry.old_value, entry.gets_value);
            if total > limit { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
        });
        total
    }
}
