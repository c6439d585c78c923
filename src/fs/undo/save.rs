//! Saves the undo record of a commit. A record gets its name only when the commit is durable, and
//! a failure to save it is only a warning.

use std::fs::{self, File};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc;
use std::{env, io, thread};

use rustix::process::{Resource, getrlimit};

use super::directory::{self, RecordFile, RecordName, Stage};
use super::format::RecordWriter;
use super::history::{History, Identity, contradicts};
use super::index::Index;
use super::inverse::{RecordError, changes_key_space, write_inverse};
use crate::bolt::meta::other_slot;
use crate::bolt::{Disk, Meta, Snapshot};
use crate::fs::commit::write::catch_panic;
use crate::fs::journal::Origin;
use crate::fs::store::{CommitState, Route, Store};
use crate::fs::vfs::{BucketMove, Committing};
use crate::host::process::limits::is_open_file_limit_low;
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

/// The result of saving the undo record of a commit.
pub(in crate::fs) enum UndoRecord {
    /// This commit gets no record.
    NotWanted,
    /// The record was saved.
    Saved,
    /// The record was saved in `directory`, and is the first one of its database.
    FirstSaved { directory: PathBuf },
    /// The record could not be saved, but the commit has a backup, or is itself a rollback.
    Dispensable { why: String },
    /// The record could not be saved, so only the older meta page leads back.
    Missing { why: String },
}

impl Store {
    /// Returns true if commits to this database can get records. A data directory keeps its old
    /// `member` instead.
    pub(super) fn keeps_undo_records(&self) -> bool {
        self.uses_undo_directory() && self.route.data_dir().is_none() && !is_turned_off()
    }

    fn wants_undo_record(&self) -> bool {
        self.route.writes_database() && self.keeps_undo_records()
    }

    /// Returns the identity of the database, if the next commit replaces it by a new file.
    pub(in crate::fs) fn identity_to_replace(&self) -> Option<Identity> {
        match self.route {
            Route::ReplaceSnapshot => Identity::of(self.target()).ok(),
            _ => None,
        }
    }

    fn moved_buckets(&self, committing: &Committing<'_>) -> Vec<BucketMove> {
        self.undo.as_ref().map_or_else(|| committing.moved_buckets(), |plan| plan.moved_buckets())
    }

    fn uses_undo_directory(&self) -> bool {
        IS_ENABLED.load(Ordering::Relaxed) && !self.is_internal
    }

    pub(super) fn undo_directory(&self) -> io::Result<PathBuf> {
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
        let is_large = match &self.undo {
            Some(plan) => plan.change_count() > MIN_ENTRIES_FOR_THREAD as u64,
            None => committing.has_more_than(MIN_ENTRIES_FOR_THREAD),
        };
        if !self.wants_undo_record() || !is_large || is_limited() {
            return (commit(&|_| {}), None);
        }
        let moves = self.moved_buckets(committing);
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
        let new =
            Snapshot::as_if(written.file_or(&self.base).map()?, meta, other_slot(old.slot()))?;
        // To take back MVCC records would rewrite the history of the application's keys.
        if let Some(program) = self.vfs.program()
            && changes_key_space(program, &old, &new)?
        {
            return Ok(None);
        }
        if self.starts_from_older_state(written) {
            return Err(io::Error::other("the commit starts from the older state").into());
        }
        let directory = self.undo_directory()?;
        let limit = directory::prepare(&directory).map_err(|e| with_path(&directory, &e))?;
        let name = Identity::of(self.target())?.name_for(&new);
        let (draft, mut file) = Draft::create(&directory, name)?;
        let mut writer = RecordWriter::new(&mut file, Origin::of(&meta, true), limit);
        let buckets = write_inverse(&old, &new, moves, &mut writer)?;
        writer.finish(self.target(), &buckets)?;
        file.sync_data()?;
        Ok(Some(draft))
    }

    fn starts_from_older_state(&self, written: &CommitState) -> bool {
        written.prior.is_none() && self.vfs.snapshot().newer().is_some()
    }

    fn previous_state(&self, written: &CommitState) -> Result<Snapshot, RecordError> {
        Ok(match &written.prior {
            Some(prior) => {
                Snapshot::as_if(written.file_or(&self.base).map()?, prior.meta, prior.slot)?
            }
            None => self.vfs.snapshot().clone(),
        })
    }

    /// Saves the record of the committed transaction `meta`, and deletes old records.
    /// `replaced` is from [`Self::identity_to_replace`].
    pub(in crate::fs) fn save_undo_record(
        &self,
        written: &mut CommitState,
        committing: &Committing<'_>,
        meta: Meta,
        drafted: Option<DraftResult>,
        replaced: Option<Identity>,
    ) -> UndoRecord {
        written.has_undo_record = false;
        if !self.uses_undo_directory() {
            return UndoRecord::NotWanted;
        }
        let save = || {
            let draft = match drafted {
                Some(drafted) => drafted,
                None if !self.wants_undo_record() => Ok(None),
                None => self.draft_record(written, meta, &self.moved_buckets(committing)),
            };
            match draft {
                Ok(Some(draft)) => self.update_records(written, replaced, Some(draft)).map(Some),
                Ok(None) | Err(_) => {
                    if let Err(e) = self.update_records(written, replaced, None) {
                        log::debug!("cannot update the undo records: {e}");
                    }
                    draft.map(|_| None)
                }
            }
        };
        match catch_panic(save).and_then(|result| result.map_err(|e| e.to_string())) {
            Ok(None) => UndoRecord::NotWanted,
            Ok(Some(saved)) => {
                written.has_undo_record = true;
                saved
            }
            Err(why) if self.backup.is_some() => UndoRecord::Dispensable { why },
            Err(why) if self.starts_from_older_state(written) => UndoRecord::Dispensable { why },
            Err(why) => UndoRecord::Missing { why },
        }
    }

    /// Brings the directory up to date after a commit, and publishes its `draft`.
    fn update_records(
        &self,
        written: &CommitState,
        replaced: Option<Identity>,
        draft: Option<Draft>,
    ) -> Result<UndoRecord, RecordError> {
        let directory = self.undo_directory()?;
        if draft.is_none() && !directory::is_own(&directory) {
            return Ok(UndoRecord::NotWanted);
        }
        let identity = replaced.map_or_else(|| Identity::of(self.target()), Ok)?;
        let previous = self.previous_state(written)?;
        let index = Index::open(&directory);
        let latest = identity.file_hashes.map(|file| index.as_ref()?.latest(file));
        let mut is_first = latest == [None, None];
        let must_rename = !is_first
            && (replaced.is_some() || contradicts(&previous, latest.into_iter().flatten()));
        let index = index.filter(|_| !must_rename);
        if index.is_none() {
            let records = directory::list(&directory).map_err(|e| with_path(&directory, &e))?;
            let mut history = History::from_records(records, identity);
            is_first = history.files().iter().all(|record| record.name.stage == Stage::Unfinished);
            history.mark_stale(&previous)?;
            if replaced.is_some() {
                history.carry_over(self.target())?;
            }
        }

        let record = draft.map(|draft| draft.publish(&directory)).transpose()?;
        let is_indexed = index.is_some_and(|index| record.as_ref().is_none_or(|it| index.add(it)));
        if !is_indexed && let Err(e) = sweep(&directory, record.as_ref().map(|it| it.name)) {
            log::debug!("cannot prune {}: {e}", directory.maybe_quote());
        }
        if record.is_some()
            && let Err(e) = File::open(&directory).and_then(|directory| directory.sync_all())
        {
            log::debug!("cannot sync {}: {e}", directory.maybe_quote());
        }
        Ok(match record {
            None => UndoRecord::NotWanted,
            Some(_) if is_first => UndoRecord::FirstSaved { directory },
            Some(_) => UndoRecord::Saved,
        })
    }
}

/// Lists the records, deletes old ones other than `new`, and indexes the rest.
fn sweep(directory: &Path, new: Option<RecordName>) -> io::Result<()> {
    let mut records = directory::list(directory)?;
    directory::prune(&mut records, new);
    Index::rebuild(directory, &records)
}

pub(super) fn with_path(path: &Path, e: &io::Error) -> io::Error {
    io::Error::other(format!("{}: {e}", path.maybe_quote()))
}

/// A complete draft, or the reason why it is missing. `None` if such a commit gets no record.
pub(in crate::fs) type DraftResult = Result<Option<Draft>, RecordError>;

/// A record under a temporary name. Dropping it removes that name.
pub(in crate::fs) struct Draft {
    path: PathBuf,
    name: RecordName,
}

impl Draft {
    fn create(directory: &Path, name: RecordName) -> io::Result<(Draft, File)> {
        let path = directory.join(RecordName { stage: Stage::Unfinished, ..name }.to_string());
        let index = Index::open(directory);
        // The database is locked, so only a killed process can have left this name.
        let _ = fs::remove_file(&path);
        let file = File::options().write(true).create_new(true).mode(0o600).open(&path)?;
        // A draft counts only when it is published. After an error, the records are listed again.
        let _ = index.map(|index| index.confirm());
        Ok((Draft { path, name }, file))
    }

    fn publish(self, directory: &Path) -> io::Result<RecordFile> {
        let path = directory.join(self.name.to_string());
        let record = RecordFile::new(path, self.name, &self.path.metadata()?)?;
        fs::rename(&self.path, &record.path)?;
        Ok(record)
    }
}

impl Drop for Draft {
    fn drop(&mut self) {
        let _ = fs::remove_file(&self.path);
    }
}
