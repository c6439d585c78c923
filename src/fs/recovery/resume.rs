//! Replays a journal so that its edits are pending again: all of them, or the ones that fit.

use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use super::journal_file::{JournalFile, keep_copy};
use super::journal_state::JournalDamage;
use super::{operations, refusals};
use crate::bolt::{DbFile, Disk, Map};
use crate::fs::journal::{Journal, Origin, Reader};
use crate::fs::overlay::three_way::Conflict;
use crate::fs::overlay::{ViewOptions, naming};
use crate::fs::program::ObjectFormat;
use crate::fs::store::Store;
use crate::fs::vfs::{
    self, ENCRYPTS, JournalBase, JournalStorage, MergedJournal, ReplayedJournal, Resumed,
    SkipReason, Skipped, SkippedEdit,
};
use crate::host::failure::{Failure, Result};
use crate::host::file::new_file::{NewFile, PutError};
use crate::host::file::side_file;
use crate::host::text::plural;
use crate::host::text::quote::Quotable;
use crate::host::text::visible::line;

/// The suffix under which a damaged journal is kept.
pub const DAMAGED: &str = ".damaged";
/// The suffix under which a journal is kept after a partial recovery.
const KEPT: &str = ".kept";

/// A journal that an earlier mount left.
pub struct LeftoverJournal {
    /// The path of the journal.
    pub path: PathBuf,
    /// True if the journal must not be changed: it belongs to the database, and this mount commits
    /// to a copy.
    pub is_read_only: bool,
}

/// Returns the journal of this mount, at `path`.
pub fn journal_file(store: &Store, path: PathBuf) -> JournalFile {
    if store.destination().writes_database() {
        JournalFile::of(store.base.clone(), path)
    } else {
        JournalFile::new(path)
    }
}

/// Replays all edits of a journal. Returns the journal to continue, at `own_path`: the same file,
/// or a copy if the original must not be changed.
pub fn recover(
    store: &Store,
    leftover: &LeftoverJournal,
    own_path: &Path,
    file: DbFile,
    mut reader: Reader<'_>,
    damage: Option<&JournalDamage>,
) -> Result<Resumed> {
    let path = &leftover.path;
    let journal = path.maybe_quote();
    adopt_origin(store, path, reader.origin())?;
    let replayed = replay(store, path, &mut reader)?;
    warn_of_lost_end(leftover, &file, &reader, damage)?;
    report_recovered(store, path, &replayed)?;
    let valid_len = reader.valid_len();
    let disk: Box<dyn Disk> = if leftover.is_read_only {
        copy_journal(own_path, &file, valid_len).map_err(|e| {
            let what = format!("cannot copy {journal} to {}: {e}", own_path.maybe_quote());
            Failure::new(what, "Nothing was changed. Give a place with more room.")
        })?
    } else {
        Box::new(file)
    };
    resume_journal(path, disk, valid_len, replayed)
}

/// Like [`recover`], for a three-way merge with the database. The result gets a new journal at
/// `own_path`; the whole journal is kept under another name. `bytes` is the content of `file`.
pub fn recover_partial(
    store: &Store,
    leftover: &LeftoverJournal,
    own_path: &Path,
    file: DbFile,
    bytes: &Map,
    base: JournalBase,
    damage: Option<&JournalDamage>,
) -> Result<Resumed> {
    let vfs = store.vfs();
    let path = &leftover.path;
    let old_reader = Reader::new(bytes).ok_or_else(|| refusals::foreign(path))?;
    adopt_origin(store, path, old_reader.origin())?;
    if matches!(base, JournalBase::Same) && vfs.can_replay(&old_reader) {
        return recover(store, leftover, own_path, file, old_reader, damage);
    }

    let merged = vfs.merge_journal(&old_reader, base);
    let kept_path =
        if leftover.is_read_only { path.clone() } else { keep_journal_copy(path, &file, KEPT)? };
    let kept = kept_path.maybe_quote();
    let write_failure = |e: io::Error| {
        let what = format!("cannot write {}: {e}", own_path.maybe_quote());
        Failure::new(what, format!("All edits are in {kept}. Check the disk."))
    };

    let origin = vfs.origin(vfs.snapshot().meta());
    let mut write = |disk: &dyn Disk| {
        Journal::write_all(disk, origin, &merged.records)?;
        if bytes.has_lost_any() {
            Err(io::Error::other("the old journal cannot be read"))
        } else {
            Ok(())
        }
    };
    let disk = JournalFile::new(own_path.to_owned())
        .replace(&mut write)
        .and_then(|new| new.named.map(|()| new.disk))
        .map_err(write_failure)?;

    let new_bytes = disk.map().map_err(write_failure)?;
    let mut reader = Reader::new(&new_bytes).ok_or_else(|| refusals::unreadable(own_path))?;
    let replayed = replay(store, own_path, &mut reader)?;
    let changes = count_pending(store, path)?;
    log::warn!("recovered {} of an earlier mount", plural::count(changes, "change"));
    report_skipped(store, &merged, &kept_path, damage);
    resume_journal(own_path, disk, reader.valid_len(), replayed)
}

/// Reports all that a partial recovery of the journal `kept` leaves out.
fn report_skipped(
    store: &Store,
    merged: &MergedJournal<'_>,
    kept: &Path,
    damage: Option<&JournalDamage>,
) {
    let view = Arc::clone(&store.vfs().options().view);
    warn_of_moves(&merged.moved_buckets, &view);
    list_skipped(&merged.skipped, &view, kept);
    if merged.invalid > 0 {
        let invalid = plural::count(merged.invalid, "operation");
        log::warn!("not recovered: {invalid} on entries that the journal does not have");
    }
    if let Some(damage) = damage {
        log::warn!("not recovered: the end of the journal, which is {damage}");
    }
    let left_out = match merged.skipped.len() as u64 + merged.invalid {
        0 => "the database has changed since, but the edits still fit".to_owned(),
        n => format!("{} left out", plural::subject(n, "edit")),
    };
    let kept = kept.maybe_quote();
    log::warn!(
        "{left_out}. The whole journal is kept as {kept}. To save its content as files: boltfs \
         journal {kept} --save DIR"
    );
}

/// Verifies that this mount presents values as the earlier one did, and adopts its
/// `--bump-revision`.
fn adopt_origin(store: &Store, path: &Path, origin: Origin) -> Result<()> {
    let vfs = store.vfs();
    let journal = path.maybe_quote();
    if origin.raw != vfs.options().view.raw {
        return Err(refusals::option_differs(path, "--raw", origin.raw));
    }
    let values = vfs.options().view.shown_values();
    if origin.values != values {
        return Err(refusals::values_differ(path, origin.values, values));
    }
    // `origin.objects` holds the number of the format, and the flag `ENCRYPTS`.
    let encryption_flag = origin.objects & ENCRYPTS;
    if encryption_flag != vfs.encryption_flag() {
        return Err(refusals::encryption_differs(path, encryption_flag != 0));
    }
    let objects = ObjectFormat::of_number(origin.objects & !ENCRYPTS);
    if objects != Some(vfs.options().view.objects) {
        return Err(refusals::format_differs(path, objects));
    }

    let bump = i64::try_from(origin.bump).unwrap_or(i64::MAX);
    let raises_revision = vfs.recover_bump(bump).map_err(|e| {
        let what = format!("the edits in {journal} raise etcd's revision: {e}");
        Failure::new(what, "Nothing was changed. --discard drops the edits.")
    })?;
    if raises_revision {
        log::warn!(
            "the commit raises etcd's revision by {bump} and marks all older ones as compacted, as \
             requested for the earlier mount"
        );
    }
    Ok(())
}

/// Replays all operations of the journal at `path`.
fn replay(store: &Store, path: &Path, reader: &mut Reader<'_>) -> Result<ReplayedJournal> {
    let vfs = store.vfs();
    vfs.replay(reader).map_err(|(number, e)| match e {
        vfs::Error::OtherValue => {
            let names = vfs.options().view.names;
            let place = operations::value_path(reader.again(), number, names);
            refusals::restored(path, store, &place)
        }
        e => refusals::not_replayed(path, number, &e),
    })
}

/// Reports how much was recovered from the journal at `path`.
fn report_recovered(store: &Store, path: &Path, replayed: &ReplayedJournal) -> Result<()> {
    log::warn!(
        "recovered {} of an earlier mount: {} pending",
        plural::count(replayed.count, "operation"),
        plural::subject(count_pending(store, path)?, "change")
    );
    Ok(())
}

/// Counts the changes that the journal at `path` has made pending.
fn count_pending(store: &Store, path: &Path) -> Result<u64> {
    store.vfs().pending_count().map_err(|e| {
        let journal = path.maybe_quote();
        let database = store.path().maybe_quote();
        Failure::new(
            format!("cannot list the edits in {journal}: {e}"),
            format!("Find the damage with: boltfs check {database}"),
        )
    })
}

/// Continues the journal at `path` after its first `valid_len` bytes.
fn resume_journal(
    path: &Path,
    disk: Box<dyn Disk>,
    valid_len: u64,
    replayed: ReplayedJournal,
) -> Result<Resumed> {
    let shown = path.maybe_quote();
    let journal = Journal::resume(disk, valid_len).map_err(|e| {
        let what = format!("cannot continue {shown}: {e}");
        Failure::new(what, "The edits are still in it. Check its disk.")
    })?;
    Ok(Resumed { journal, replayed })
}

/// Warns of an unrecoverable end of a journal. Keeps a copy of a damaged journal.
fn warn_of_lost_end(
    leftover: &LeftoverJournal,
    file: &DbFile,
    reader: &Reader<'_>,
    damage: Option<&JournalDamage>,
) -> Result<()> {
    let journal = leftover.path.maybe_quote();
    let torn_len = reader.rest();
    match damage {
        Some(damage) if leftover.is_read_only => {
            log::warn!("{journal} is {damage}. Only the edits before the damage were recovered")
        }
        Some(damage) => {
            let kept = keep_journal_copy(&leftover.path, file, DAMAGED)?;
            log::warn!(
                "{journal} is {damage}. Only the edits before the damage were recovered; the whole \
                 journal is kept as {0}. See what it holds: boltfs journal {0}",
                kept.maybe_quote()
            );
        }
        None if torn_len > 0 => log::warn!(
            "the last {torn_len} bytes of {journal} were not complete, as when the machine stops \
             while an operation is written"
        ),
        None => {}
    }
    Ok(())
}

/// Creates a journal at `own_path` from the first `len` bytes of `journal`.
fn copy_journal(own_path: &Path, journal: &DbFile, len: u64) -> io::Result<Box<dyn Disk>> {
    let mut place = JournalFile::new(own_path.to_owned());
    let new = place.create()?;
    match Journal::copy(journal, &*new, len) {
        Ok(()) => Ok(new),
        Err(e) => {
            let _ = place.remove();
            Err(e)
        }
    }
}

/// Keeps a copy of a journal under its name with `suffix`. Returns the path of the copy.
pub fn keep_journal_copy(path: &Path, file: &DbFile, suffix: &str) -> Result<PathBuf> {
    keep_copy(path, file.file(), suffix).map_err(|e| {
        let why = match suffix {
            DAMAGED => "is damaged",
            _ => "can be recovered only in part",
        };
        Failure::new(
            format!("{} {why}, and no copy of it can be kept next to it: {e}", path.maybe_quote()),
            "Nothing was changed. Make room for a copy of it there.",
        )
    })
}

// Reports the changes that a partial recovery skips.

/// The number of changes that are listed on the terminal.
const SHOWN: usize = 50;

/// Lists the `skipped` changes. A long list goes to a file named after the `kept` journal, with the
/// same owner and permissions.
fn list_skipped(skipped: &[Skipped], view: &ViewOptions, kept: &Path) {
    let lines: Vec<_> = skipped.iter().map(|change| describe(change, view)).collect();
    // Without the file, the terminal gets the whole list.
    let file = if lines.len() > SHOWN { save_list(&lines, kept).ok() } else { None };
    let shown_count = if file.is_some() { SHOWN } else { lines.len() };
    for text in lines.iter().take(shown_count) {
        log::warn!("not recovered: {text}");
    }
    if let Some(file) = file {
        let more = lines.len() - shown_count;
        let file = file.maybe_quote();
        log::warn!("not recovered: {more} more; the whole list is in {file}");
    }
}

/// Warns that the buckets which were moved to `paths` were not compared with their earlier state.
pub fn warn_of_moves(paths: &[Vec<Vec<u8>>], view: &ViewOptions) {
    let bucket_name = |keys: &Vec<Vec<u8>>| format!("{}/", naming::shown_path(keys, view));
    let names: Vec<_> = paths.iter().map(bucket_name).collect();
    if !names.is_empty() {
        let shown = plural::names(&names);
        log::warn!("a moved bucket takes along what was changed in it meanwhile: {}", line(&shown));
    }
}

fn save_list(lines: &[String], kept: &Path) -> io::Result<PathBuf> {
    let path = side_file::path(kept, ".txt");
    let new = NewFile::start(&path)?;
    new.file().write_all((lines.join("\n") + "\n").as_bytes())?;
    match new.put_as_copy(&std::fs::File::open(kept)?) {
        Ok(()) => Ok(path),
        Err(PutError::NotNamed(e) | PutError::NotDurable(e)) => Err(e),
    }
}

fn describe(skipped: &Skipped, view: &ViewOptions) -> String {
    let show_path = |keys: &[Vec<u8>]| line(&naming::shown_path(keys, view)).into_owned();
    let path = show_path(&skipped.path);
    let edit = match &skipped.edit {
        SkippedEdit::Write => format!("the write to {path}"),
        SkippedEdit::RemoveKey => format!("the removal of {path}"),
        SkippedEdit::RemoveBucket => format!("the removal of {path}/"),
        SkippedEdit::CreateBucket => format!("the new bucket {path}/"),
        SkippedEdit::Move(from) => format!("the move of {} to {path}", show_path(from)),
        SkippedEdit::Sequence(sequence) => format!("the sequence {sequence} of {path}/"),
    };
    let reason = match &skipped.reason {
        SkipReason::Conflict(Conflict::BothChanged) => "it was changed in the database too",
        SkipReason::Conflict(Conflict::BucketGone) => "its bucket was deleted in the database",
        SkipReason::Conflict(Conflict::SourceChanged) => "the source was changed in the database",
        SkipReason::Unproved => {
            "the journal cannot prove that the value is the one that was edited"
        }
        SkipReason::NotEmpty if skipped.edit == SkippedEdit::RemoveBucket => {
            "the bucket has keys that stay; any removal in it that is not listed is still recovered"
        }
        SkipReason::NotEmpty => "it would replace a bucket with keys that stay",
        SkipReason::HigherSequence => "the database has a higher one",
        SkipReason::PartOfMove => "it depends on a move or a write that is not recovered",
        SkipReason::InSkippedBucket => "the change of its bucket is not recovered",
        SkipReason::CopySkipped => "a copy of the value is not recovered",
        SkipReason::Failed(error) => error,
    };
    format!("{edit} ({})", line(reason))
}
