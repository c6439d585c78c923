//! Takes back a commit by merging its [undo record](crate::fs::undo) as a new commit.

use std::path::Path;

use super::diff::Printer;
use super::diff::databases::stored_view;
use super::direct::{DatabaseSource, Purpose, State, commit, vfs_failure};
use super::notes::nothing_written;
use crate::bolt::Map;
use crate::fs::commit::destination::Destination;
use crate::fs::commit::report::{CommitReport, undo_command};
use crate::fs::commit::request::CommitPolicy;
use crate::fs::journal::Reader;
use crate::fs::overlay::three_way::Conflict;
use crate::fs::overlay::{Selection, naming};
use crate::fs::recovery::refuse_if_journal_exists;
use crate::fs::store::Store;
use crate::fs::undo::format::UndoRecord;
use crate::fs::undo::history::{History, Staleness};
use crate::fs::vfs::{MergedJournal, SkipReason, Skipped, SkippedEdit};
use crate::host::command_line::CommandLine;
use crate::host::failure::{Failure, Result};
use crate::host::terminal::logging;
use crate::host::terminal::message::Note;
use crate::host::text::plural::count;
use crate::host::text::quote::Quotable;
use crate::host::text::visible::line;

/// A request to undo a commit.
pub struct Revert {
    /// The database. Its view applies to the printed changes, and `force` accepts a stale record.
    pub source: DatabaseSource,
    /// The destination of the new commit.
    pub destination: Destination,
    /// The transaction to undo.
    pub txid: u64,
    /// Leave out the changes that conflict, instead of refusing.
    pub partial: bool,
}

/// Returns the records of the database at `path`. Warns if they cannot be listed.
pub fn history_of(path: &Path) -> History {
    History::of(path).unwrap_or_else(|e| {
        if path.exists() {
            logging::warn(format!("cannot list the undo records of {}: {e}", path.maybe_quote()));
        }
        History::default()
    })
}

impl Revert {
    /// Undoes the commit in the database file `path`. Returns `None` if no record applies.
    ///
    /// # Errors
    /// The undo is refused. A failed commit is in the report.
    pub fn run(&self, path: &Path) -> Result<Option<CommitReport>> {
        let Some(mut store) = self.open(path)? else {
            return Ok(None);
        };
        let vfs = store.vfs();
        // The file may have been replaced or compacted before it was locked.
        let history = history_of(path);
        let mut records = history.judge(vfs.snapshot()).into_iter();
        let Some((file, staleness)) = records.find(|(file, _)| file.txid() == self.txid) else {
            return Ok(None);
        };
        let bytes = std::fs::File::open(&file.path).and_then(|file| Map::of(&file)).ok();
        let merged = bytes.as_deref().and_then(UndoRecord::parse).and_then(|record| {
            let journal = Reader::new(record.journal)?;
            (journal.origin().txid == self.txid)
                .then(|| vfs.merge_inverse(&journal, &record.buckets))
        });
        let Some(merged) = merged.filter(|merged| merged.invalid == 0) else {
            logging::warn(format!(
                "the undo record {} is damaged or unreadable",
                file.path.maybe_quote()
            ));
            return Ok(None);
        };
        // Nothing has changed since the last transaction, so its own record fits exactly.
        let is_last = vfs.snapshot().meta().txid == self.txid;
        if is_last && (staleness.is_some() || !merged.is_exact) {
            return Ok(None);
        }

        if self.destination != Destination::DryRun {
            refuse_if_journal_exists(store.target())?;
        }
        vfs.stage_merged(&merged).map_err(|e| vfs_failure(&store, "the undo", &e))?;
        if bytes.as_ref().is_some_and(Map::has_lost_any) {
            let what = format!("not all of {} can be read", file.path.maybe_quote());
            return Err(Failure::new(what, nothing_written()));
        }
        // `--force` would be no help if the database is as before the commit.
        let is_undone = store.staged_count() == Some(0) && merged.skipped.is_empty();
        let doubt = staleness.filter(|_| !self.source.force && !is_undone);
        if doubt.is_some() || self.destination == Destination::DryRun {
            self.print_effect(&store)?;
        }
        if let Some(staleness) = doubt {
            return Err(self.stale_refusal(staleness, &merged.skipped));
        }
        let notes = self.accept(&store, &merged, &file.path)?;
        store.set_undone(self.txid);
        let mut report =
            commit::write(&store, CommitPolicy { force: self.source.force, strict: false });
        if !report.failed {
            report.message.notes.extend(notes);
        }
        Ok(Some(report))
    }

    /// Opens the database with its values as stored, if a record may apply.
    fn open(&self, path: &Path) -> Result<Option<Store>> {
        if !history_of(path).files().iter().any(|file| file.txid() == self.txid) {
            return Ok(None);
        }
        let source = DatabaseSource { view: stored_view(&self.source.view), ..self.source.clone() };
        let store =
            (source.opener)(&source, Purpose::Edit(&self.destination), State::Current)?.store;
        Ok(store.vfs().program().is_none().then_some(store))
    }

    /// Refuses a merge with conflicts or without an effect. Otherwise describes what it leaves out.
    fn accept(
        &self,
        store: &Store,
        merged: &MergedJournal<'_>,
        record: &Path,
    ) -> Result<Vec<Note>> {
        let txid = self.txid;
        let skipped = merged.skipped.iter().cloned();
        let (sequences, conflicts): (Vec<_>, Vec<_>) =
            skipped.partition(|skipped| matches!(skipped.edit, SkippedEdit::Sequence(_)));
        let has_effect = store.staged_count() != Some(0);
        let mut notes = Vec::new();
        if !sequences.is_empty() {
            let kept = count(sequences.len() as u64, "sequence");
            notes.push(Note::fact(format!("{kept} not set back, because of later writes")));
            notes.extend(self.list(&sequences));
            notes.extend(self.warn_of_low_sequences(store, &sequences));
        }
        if conflicts.is_empty() {
            if has_effect {
                return Ok(notes);
            }
            let what = format!("nothing to undo: the keys of transaction {txid} are as before it");
            return Err(Failure::of(what).with_all(notes).with(nothing_written()));
        }
        let amount = format!("{} with later writes", count(conflicts.len() as u64, "conflict"));
        let save = CommandLine::new("journal").path(record).placeholder_option("--save", "DIR");
        let has_values = conflicts.iter().any(|it| !matches!(it.edit, SkippedEdit::Move(_)));
        let save = has_values.then(|| Note::hint("to save the old values as files").run(save));
        let moves = conflicts.iter().filter_map(|conflict| self.advise_on_move(store, conflict));
        let advice = save.into_iter().chain(moves.take(self.list_limit()));
        if self.partial && has_effect {
            notes.push(Note::warning(format!("not undone: {amount}")));
            notes.extend(self.list(&conflicts));
            notes.extend(advice);
            return Ok(notes);
        }
        let rest = || Note::hint("to undo the rest").run(CommandLine::again().flag("--partial"));
        Err(Failure::of(format!("cannot undo transaction {txid}: {amount}"))
            .with_all(self.list(&conflicts))
            .with(nothing_written())
            .with_all(advice)
            .with_all(has_effect.then(rest)))
    }

    /// Warns of the kept `sequences` that are lower than before the commit.
    fn warn_of_low_sequences(&self, store: &Store, sequences: &[Skipped]) -> Vec<Note> {
        let raise = |Skipped { path, edit, reason }: &Skipped| {
            let (SkippedEdit::Sequence(old), SkipReason::LowerSequence) = (edit, reason) else {
                return None;
            };
            let command = CommandLine::on("sequence", store.target()).arg(self.operand(path));
            Some(Note::hint("restore the old sequence").run(command.arg(old.to_string())))
        };
        let mut notes: Vec<_> =
            sequences.iter().filter_map(raise).take(self.list_limit()).collect();
        if !notes.is_empty() {
            let risk = "with a lower sequence, the application may reuse IDs and overwrite keys";
            notes.insert(0, Note::warning(risk));
        }
        notes
    }

    /// Returns the next step if `conflict` is about a moved bucket that still exists.
    fn advise_on_move(&self, store: &Store, conflict: &Skipped) -> Option<Note> {
        let SkippedEdit::Move(new_path) = &conflict.edit else {
            return None;
        };
        let vfs = store.vfs();
        let bucket_at = |path: &[Vec<u8>]| {
            path.iter().try_fold(vfs.snapshot().root(), |parent, key| parent.bucket(key).ok()?)
        };
        bucket_at(new_path)?;
        let (old_key, old_parent) = conflict.path.split_last()?;
        let (old, new) = (self.operand(&conflict.path), self.operand(new_path));
        Some(if bucket_at(old_parent)?.get(old_key).ok()?.is_some() {
            Note::hint(format!("{} exists again: move it away, and repeat the undo", line(&old)))
        } else {
            Note::hint("to move the bucket back with its later writes")
                .run(CommandLine::on("mv", store.target()).arg(new).arg(old))
        })
    }

    /// Returns `path` as the operand of a command.
    fn operand(&self, path: &[Vec<u8>]) -> String {
        naming::path_in_mount(path, &self.source.view)
    }

    /// Returns the maximum length of a list. A dry run lists everything.
    fn list_limit(&self) -> usize {
        if self.destination == Destination::DryRun { usize::MAX } else { 20 }
    }

    /// Lists skipped changes.
    fn list(&self, skipped: &[Skipped]) -> Vec<Note> {
        let limit = self.list_limit();
        let shown = |path: &[Vec<u8>]| naming::shown_path(path, &self.source.view);
        let describe = |Skipped { path, edit, reason }: &Skipped| {
            let place = match edit {
                SkippedEdit::Move(now) => format!("{} (moved to {})", shown(path), shown(now)),
                SkippedEdit::Sequence(old) => format!("{} (had the sequence {old})", shown(path)),
                _ => shown(path),
            };
            Note::detail(format!("{}: {}", line(&place), describe_reason(reason)))
        };
        let mut notes: Vec<_> = skipped.iter().take(limit).map(describe).collect();
        if skipped.len() > limit {
            let dry_run = undo_command(&self.source.database, self.txid).flag("--dry-run");
            notes.push(Note::detail(format!("and {} more", skipped.len() - limit)));
            notes.push(Note::hint("to list all").run(dry_run));
        }
        notes
    }

    fn print_effect(&self, store: &Store) -> Result<()> {
        let mut printer = Printer::new(self.source.view.form_in_buckets(), false);
        let listed =
            store.vfs().pending(Selection::All, &mut |change| printer.print_staged(&change));
        printer.finish()?;
        listed.map_err(|e| vfs_failure(store, "the changes", &e.into()))
    }

    fn stale_refusal(&self, staleness: Staleness, skipped: &[Skipped]) -> Failure {
        let shown = self.source.database.maybe_quote();
        let why = match staleness {
            Staleness::OtherFile => "it was saved for another file at this path",
            Staleness::WentBack => "the history of the file went back since, as after a restore",
        };
        let force = CommandLine::again().flag("--force");
        Failure::of(format!(
            "the undo record of transaction {} may not belong to {shown}",
            self.txid
        ))
        .with(Note::detail(why))
        .with_all(self.list(skipped))
        .with(nothing_written())
        .with(Note::hint("if the changes above are right").run(force))
    }
}

fn describe_reason(reason: &SkipReason) -> &str {
    match reason {
        SkipReason::Conflict(Conflict::BucketGone) => "its bucket was deleted since",
        SkipReason::Conflict(_) | SkipReason::Unproved | SkipReason::HigherSequence => {
            "changed since"
        }
        SkipReason::LowerSequence => "has a lower one now",
        SkipReason::NotEmpty => "the bucket has later writes",
        SkipReason::PartOfMove | SkipReason::InSkippedBucket => "depends on another conflict",
        SkipReason::CopySkipped => "has the old value of a key that is not restored",
        SkipReason::Failed(error) => error,
    }
}
