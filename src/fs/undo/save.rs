//! Saves the undo record of a commit. A record gets its name only when the commit is durable, and
//! a failure to save it is only a note.

use std::fs::{self, File};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc;
use std::{env, io, thread};

use rustix::process::{Resource, getrlimit};

use super::directory::{self, MAX_DAYS, RecordName, Stage};
use super::format::RecordWriter;
use super::history::History;
use super::inverse::{RecordError, write_inverse};
use crate::bolt::meta::other_slot;
use crate::bolt::{Disk, Meta, Snapshot};
use crate::fs::commit::write::catch_panic;
use crate::fs::journal::Origin;
use crate::fs::store::{CommitState, Store};
use crate::fs::vfs::{BucketMove, Committing};
use crate::host::process::limits::is_open_file_limit_low;
use crate::host::terminal::message::Note;
use crate::host::text::quote::Quotable;

static IS_ENABLED: AtomicBool = AtomicBool::new(false);

/// Lets the commits of this process use the state directory. Only the program calls this.
pub fn enable() {
    IS_ENABLED.store(true, Ordering::Relaxed);
}

fn is_turned_off() -> bool {
    let value = env::var_os("BOLTFS_UNDO").unwrap_or_default();
    ["0", "false", "no", "off"].iter().any(|off| value.eq_ignore_ascii_case(off))
}

/// The number of staged entries from which a record is drafted during its commit.
const MIN_ENTRIES_FOR_THREAD: usize = 1000;

impl Store {
    fn wants_undo_record(&self) -> bool {
        let is_eligible = self.destination.writes_database() && self.vfs.program().is_none();
        self.uses_undo_directory() && is_eligible && !is_turned_off()
    }

    fn uses_undo_directory(&self) -> bool {
        IS_ENABLED.load(Ordering::Relaxed) && !self.is_internal
    }

    fn undo_directory(&self) -> io::Result<PathBuf> {
        // A write to this mount would wait for the edit lock, which the commit holds.
        let point = &self.vfs.options().about.mountpoint;
        directory::locate()
            .filter(|directory| point.is_empty() || !directory.starts_with(point))
            .ok_or_else(|| io::Error::other("there is no directory for it; set XDG_STATE_HOME"))
    }

    /// Runs `commit`, which writes in place and announces its meta page once all other pages are
    /// written. The record of a large commit is drafted while these are verified.
    pub(in crate::fs) fn drafting_undo_record<T>(
        &self,
        written: &CommitState,
        committing: &Committing<'_>,
        commit: impl FnOnce(&dyn Fn(&Meta)) -> T,
    ) -> (T, Option<DraftResult>) {
        // The draft must not take descriptors or address space that the commit needs.
        let is_limited = || is_open_file_limit_low() || getrlimit(Resource::As).current.is_some();
        if !self.wants_undo_record()
            || !committing.has_more_than(MIN_ENTRIES_FOR_THREAD)
            || is_limited()
        {
            return (commit(&|_| {}), None);
        }
        let moves = committing.moved_buckets();
        thread::scope(|scope| {
            let (sender, receiver) = mpsc::channel();
            let drafter = thread::Builder::new().spawn_scoped(scope, move || {
                Some(self.draft_record(written, receiver.recv().ok()?, &moves))
            });
            let result = commit(&|meta| {
                // Without the thread, the record is drafted after the commit.
                let _ = sender.send(*meta);
            });
            drop(sender);
            (result, drafter.ok().and_then(|drafter| drafter.join().ok()?))
        })
    }

    /// Writes the record of the transaction `meta`, which follows `written.prior`.
    fn draft_record(&self, written: &CommitState, meta: Meta, moves: &[BucketMove]) -> DraftResult {
        let old = self.previous_state(written)?;
        if written.prior.is_none() && old.newer().is_some() {
            return Err(io::Error::other("the commit starts from the older state").into());
        }
        let new =
            Snapshot::as_if(written.file_or(&self.base).map()?, meta, other_slot(old.slot()))?;
        let directory = self.undo_directory()?;
        let limit = directory::prepare(&directory).map_err(|e| with_path(&directory, &e))?;
        let name = History::among(&[], self.target())?.name_for(&new);
        let (draft, mut file) = Draft::create(&directory, name)?;
        let mut writer = RecordWriter::new(&mut file, Origin::of(&meta, true), limit);
        let buckets = write_inverse(&old, &new, moves, &mut writer)?;
        writer.finish(self.target(), &buckets)?;
        file.sync_data()?;
        Ok(draft)
    }

    fn previous_state(&self, written: &CommitState) -> Result<Snapshot, RecordError> {
        Ok(match &written.prior {
            Some(prior) => {
                Snapshot::as_if(written.file_or(&self.base).map()?, prior.meta, prior.slot)?
            }
            None => self.vfs.snapshot().clone(),
        })
    }

    /// Saves the record of the committed transaction `meta`, and deletes old records. Returns the
    /// note for the report.
    pub(in crate::fs) fn save_undo_record(
        &self,
        written: &mut CommitState,
        committing: &Committing<'_>,
        meta: Meta,
        drafted: Option<DraftResult>,
    ) -> Option<Note> {
        if !self.uses_undo_directory() {
            return None;
        }
        let is_wanted = self.wants_undo_record();
        let draft = || {
            drafted.unwrap_or_else(|| self.draft_record(written, meta, &committing.moved_buckets()))
        };
        let result = catch_panic(|| self.update_records(written, is_wanted.then_some(draft)))
            .and_then(|result| result.map_err(|e| e.to_string()));
        written.has_undo_record = is_wanted && result.is_ok();
        result.unwrap_or_else(|why| {
            is_wanted.then(|| Note::fact(format!("no undo record was saved: {why}")))
        })
    }

    fn update_records(
        &self,
        written: &CommitState,
        draft: Option<impl FnOnce() -> DraftResult>,
    ) -> Result<Option<Note>, RecordError> {
        let directory = self.undo_directory()?;
        let mut records = directory::list(&directory).map_err(|e| with_path(&directory, &e))?;
        directory::prune(&mut records, 0);
        let mut is_first = true;
        if !records.is_empty() {
            let mut history = History::among(&records, self.target())?;
            history.mark_stale(&self.previous_state(written)?)?;
            is_first = history.files().iter().all(|record| record.name.stage == Stage::Unfinished);
        }
        let Some(draft) = draft else {
            return Ok(None);
        };
        let draft = draft()?;
        records.retain(|record| record.path != draft.path);
        directory::prune(&mut records, draft.path.metadata()?.len());
        draft.publish(&directory)?;
        let shown = directory.maybe_quote();
        Ok(is_first.then(|| {
            Note::fact(format!(
                "undo records keep deleted data for {MAX_DAYS} days in {shown} (off: BOLTFS_UNDO=0)"
            ))
        }))
    }
}

fn with_path(path: &Path, e: &io::Error) -> io::Error {
    io::Error::other(format!("{}: {e}", path.maybe_quote()))
}

/// A complete draft, or the reason why there is none.
pub(in crate::fs) type DraftResult = Result<Draft, RecordError>;

/// A record under a temporary name. Dropping it removes that name.
pub(in crate::fs) struct Draft {
    path: PathBuf,
    name: RecordName,
}

impl Draft {
    fn create(directory: &Path, name: RecordName) -> io::Result<(Draft, File)> {
        let path = directory.join(RecordName { stage: Stage::Unfinished, ..name }.to_string());
        // The database is locked, so only a killed process can have left this name.
        let _ = fs::remove_file(&path);
        let file = File::options().write(true).create_new(true).mode(0o600).open(&path)?;
        Ok((Draft { path, name }, file))
    }

    fn publish(self, directory: &Path) -> io::Result<()> {
        fs::rename(&self.path, directory.join(self.name.to_string()))?;
        if let Err(e) = File::open(directory).and_then(|directory| directory.sync_all()) {
            log::debug!("cannot sync {}: {e}", directory.maybe_quote());
        }
        Ok(())
    }
}

impl Drop for Draft {
    fn drop(&mut self) {
        let _ = fs::remove_file(&self.path);
    }
}
