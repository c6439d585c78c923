//! A consistent copy of a database that another program may be writing to: a checked one for
//! `boltfs snapshot`, or a temporary one for `--snapshot`.

use std::path::Path;
use std::time::Duration;

use super::NewDatabase;
use super::freeze::Holders;
use super::limits::CopyLimits;
use super::original::{Method, Original};
use crate::bolt::limits::MIN_FILE;
use crate::bolt::live::{self, Selection};
use crate::bolt::{CommitError, DbFile, Disk, Error, Map, Meta, Metas, OpenOptions, Snapshot};
use crate::host::command_line::CommandLine;
use crate::host::failure::{Failure, Result};
use crate::host::file::space;
use crate::host::terminal::message::Note;
use crate::host::terminal::progress::ProgressReporter;
use crate::host::text::quote::Quotable;
use crate::store::copy;
use crate::store::database;
use crate::store::database::advice::unusable;
use crate::store::database::doubt::{self, DatabaseDoubts};
use crate::store::database::snapshot_hash::{self, SnapshotHash};
use crate::store::database::verdict::{Effort, LostWriteVerdict, Subject};
use crate::store::proof::{cause_of, require_sound};

/// Default time limit of a walk that misses commits.
pub const WAIT_LIMIT: Duration = Duration::from_secs(10);

/// The treatment of the processes that hold the lock of a database while it is copied.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Writers {
    /// The processes keep running.
    LeaveRunning,
    /// The processes are stopped during one read of the file.
    Freeze,
}

/// An unnamed, checked copy of the last committed state.
pub struct VerifiedCopy {
    /// The database.
    pub source: DbFile,
    /// The copy.
    pub new: NewDatabase,
    /// The meta page of the copied state.
    pub meta: Meta,
    /// The reason why the copy is consistent, for a message.
    pub how: String,
    /// The result of [`snapshot_hash::of`] for the database.
    pub trailer: SnapshotHash,
    /// The doubts about the database.
    pub doubts: DatabaseDoubts,
    /// The first error that the check has found. Only a database in use is copied with damage.
    pub damage: Option<String>,
}

/// A temporary copy that is read in place of a database, with any damage of that database.
#[derive(Debug, Clone)]
pub struct TemporaryCopy {
    /// The database, unlocked.
    pub original: DbFile,
    /// The copy, under the path of the database.
    pub file: DbFile,
    /// Only the selected keys can be read.
    pub is_partial: bool,
}

/// Copies the database at `path` to an unnamed file for `place`, and checks the copy.
///
/// # Errors
/// The database is unreadable, or idle and damaged; commits come too fast; a holder cannot be
/// stopped; or the copy does not fit, or cannot be written.
pub fn take(
    path: &Path,
    place: &Path,
    limits: &CopyLimits,
    writers: Writers,
) -> Result<VerifiedCopy> {
    let (original, (new, method)) = Original::while_in_place(path, |original| {
        let map = database::map(&original.file)?;
        Metas::find(&map).map_err(|e| unusable(path, &map, None, &e.into()))?;
        let pauses = writers == Writers::Freeze && !original.is_idle && !limits.patience.is_zero();
        let holders = if pauses {
            Holders::find(&original.file, limits.patience)?
        } else {
            Holders::default()
        };
        original.copy(place, &Selection::everything(), limits, &holders)
    })?;

    let Original { file: source, is_idle, progress, .. } = original;
    let map = database::map(&source)?;
    let cannot_use = |e| unusable(path, &map, None, &e);
    let doubts = DatabaseDoubts::about(path);
    let options = OpenOptions { meta: None, allow_truncated: !is_idle };
    let state = Snapshot::open(database::map(&new.file)?, options).map_err(cannot_use)?;
    let mut trailer = SnapshotHash::None;
    // With a writer, an invalid meta page may only be in the middle of its write.
    if is_idle {
        doubts.add_from_metas(&state);
        trailer = snapshot_hash::of(&state, &progress);
    }
    if trailer == SnapshotHash::Wrong {
        doubts.add_wrong_hash();
    }
    let meta = *state.meta();
    trim(&new.file, state).map_err(|e| copy::failed(place, &e))?;
    let damage = verify(&new.file, &map, &doubts, &progress).err().map(|e| cause_of(&e));
    if is_idle && let Some(e) = damage {
        let shown = path.maybe_quote();
        return Err(Failure::of(format!("{shown} itself is damaged, and there is no copy"))
            .with(Note::detail(e))
            .with(Note::hint("see what is wrong").run(CommandLine::on("check", path))));
    }
    let how = match method {
        Method::Pause(how) => how,
        Method::Walk => "its application kept committing meanwhile".to_owned(),
        Method::SameTwice => "two reads of it gave the same bytes".to_owned(),
        Method::NoCommit if is_idle => "nobody was writing to it".to_owned(),
        Method::NoCommit => "no commit ended while it was copied".to_owned(),
    };
    Ok(VerifiedCopy { source, new, meta, how, trailer, doubts, damage })
}

/// Leaves only `state` in `copy`: both meta pages point at it, and the file ends with its pages.
fn trim(copy: &DbFile, state: Snapshot) -> std::result::Result<(), CommitError> {
    let (slot, meta) = (state.slot(), *state.meta());
    // Padding would hide a truncation.
    let min_len = if state.is_cut() { 0 } else { MIN_FILE };
    let len = doubt::bytes_to_check(&state).max(min_len);
    drop(state);
    let trimmed = copy.set_len(len).and_then(|()| live::point_metas_at(copy, slot, meta));
    Ok(trimmed.map_err(|e| Error::io("write the copy", e))?)
}

/// Checks `copy` for damage, and adds to the `doubts` about its `source`.
fn verify(
    copy: &DbFile,
    source: &Map,
    doubts: &DatabaseDoubts,
    progress: &ProgressReporter,
) -> std::result::Result<(), Error> {
    let map = copy.map().map_err(|e| Error::io("map the copy", e))?;
    let state = Snapshot::open(map, OpenOptions::default())?;
    let report = doubts.check(&state, progress);
    require_sound(&report)?;
    // The proof of a stale page needs the older state and the unused pages, which a copy can lack.
    let open_unchanged = || {
        let original = Snapshot::open(source.clone(), OpenOptions::default()).ok();
        original.filter(|original| original.meta() == state.meta())
    };
    let Some(original) = open_unchanged() else {
        return Ok(());
    };
    let subject = Subject { state: &original, program: None, is_chosen: false };
    let verdict = LostWriteVerdict::of(subject, report, Effort::Minimal, progress);
    // After a commit, the application may have reused the pages that were tested.
    if verdict.has_lost_write() && open_unchanged().is_some() {
        doubts.add_damaged_tree();
    }
    Ok(())
}

/// Makes a temporary copy of the database at `path` that has at least the `selection`.
pub fn open_copy(path: &Path, selection: &Selection, limits: &CopyLimits) -> Result<TemporaryCopy> {
    let place = copy::temporary();
    let everything = Selection::everything();
    let (original, (file, is_partial)) = Original::while_in_place(path, |original| {
        // Nothing writes to a backup, and an archive was unpacked to a temporary file already.
        if original.file.is_contained() {
            return Ok((original.file.clone(), false));
        }
        // A small, idle database is read whole, and so is checked as it is without a copy.
        let is_small = original.file.size().is_ok_and(|len| len <= doubt::SMALL);
        let selection = if original.is_idle && is_small { &everything } else { selection };
        let (new, method) = original.copy(&place, selection, limits, &Holders::default())?;
        let _ = original.file.file().unlock();
        let file = new.stand_in_for(&original.file).map_err(|e| copy::failed(&place, &e.into()))?;
        Ok((file, matches!(method, Method::Walk) && !selection.is_everything()))
    })?;
    Ok(TemporaryCopy { original: original.file, file, is_partial })
}

/// Returns true if the file at `path` is on a file system whose locks may hide an application.
pub fn is_remote(path: &Path) -> bool {
    DbFile::open(path, false).is_ok_and(|file| !space::is_local(file.file()))
}
