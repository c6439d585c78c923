//! Databases that are copied before they are read: one that is in use, and a corrupted one. The WAL
//! is read after the copy was made, so it reaches at least as far as the copy.

use std::path::Path;

use super::data_dir::{
    WalRead, announce_pending_snap_db, find_data_dir, note_on_included_writes, wal_files,
};
use super::etcd::warn_if_untested;
use super::opened::Opened;
use super::options::{Access, Options, WalMode};
use super::rebuilt_file;
use crate::bolt::salvage::Options as SalvageOptions;
use crate::bolt::{DbFile, Meta};
use crate::datadir::layer::{commit_to, state_of};
use crate::fs::program::wal::WalOptions;
use crate::host::failure::Result;
use crate::host::terminal::message::Note;
use crate::host::terminal::printer::say_note;
use crate::host::terminal::progress::ProgressReporter;
use crate::store::copy;
use crate::store::copy::in_use::{self, VerifiedCopy, Writers};
use crate::store::copy::salvaged::{self, SalvageLosses, Salvaged};

/// Opens a temporary database with all that can be salvaged of the one at `path`.
pub fn salvaged(path: &Path, options: &Options) -> Result<(Opened, SalvageLosses)> {
    let state = SalvageOptions { meta: options.state.meta, ..SalvageOptions::default() };
    let place = copy::temporary();
    let salvaged =
        rebuilt_file::salvage(path, &place, state, options, &ProgressReporter::default())?;
    let (stand_in, lost) = salvaged::open_copy(path, &place, salvaged)?;
    let opened = Opened::from_stand_in(stand_in);
    // Replay over incomplete data would take the wrong branch of a transaction.
    let wal = if lost.is_whole { WalMode::Replay } else { WalMode::Leave };
    Ok((opened.with_data_dir(Access::Read, wal, options)?, lost))
}

/// Copies the database at `path`, which may be in use, to a file that will be named `place`, with
/// the writes of its WAL. Returns a note on these, too.
pub fn snapshot(
    path: &Path,
    place: &Path,
    freeze: bool,
    options: &Options,
) -> Result<(VerifiedCopy, Option<Note>)> {
    let wal = &options.wal;
    let received = announce_pending_snap_db(path, wal);
    let source = received.as_deref().unwrap_or(path);
    let writers = if freeze { Writers::Freeze } else { Writers::LeaveRunning };
    let verified = in_use::take(source, place, &options.copy_limits(), writers)?;
    // Replay over incomplete data would take the wrong branch of a transaction.
    let can_replay = !wal.ignore && verified.damage.is_none();
    let mode = if can_replay { WalMode::Replay } else { WalMode::Leave };
    let from_wal = match add_wal(path, &verified.new.file, mode, wal) {
        Err(failure) if verified.damage.is_some() => FromWal::LeftOut(failure.what().to_owned()),
        result => result?,
    };
    let note = match from_wal {
        FromWal::Nothing => None,
        FromWal::Included(_, note) => note,
        FromWal::LeftOut(text) => Some(Note::warning(text)),
    };
    Ok((verified, note))
}

/// Salvages the database at `path` into a file that will be named `place`. The writes of its WAL
/// are included if nothing else is missing, and otherwise counted as missing.
pub fn salvage(
    path: &Path,
    place: &Path,
    state: SalvageOptions,
    options: &Options,
    progress: &ProgressReporter,
) -> Result<Salvaged> {
    let is_latest = state.meta.is_none() && state.root.is_none();
    let received = if is_latest { announce_pending_snap_db(path, &options.wal) } else { None };
    let source = received.as_deref().unwrap_or(path);
    let mut salvaged = rebuilt_file::salvage(source, place, state, options, progress)?;
    let can_replay = salvaged.lost.is_whole && is_latest && !options.wal.ignore;
    let mode = if can_replay { WalMode::Replay } else { WalMode::Leave };
    let missing = match add_wal(path, &salvaged.new.file, mode, &options.wal) {
        Ok(FromWal::Nothing) => return Ok(salvaged),
        Ok(FromWal::Included(meta, note)) => {
            salvaged.meta = meta;
            if let Some(note) = note {
                say_note(&note);
            }
            return Ok(salvaged);
        }
        Ok(FromWal::LeftOut(note)) => note,
        Err(failure) => failure.what().to_owned(),
    };
    // Writes that the user has chosen to ignore do not count as a loss.
    if !options.wal.ignore {
        salvaged.lost.is_whole = false;
    }
    salvaged.lost.older.push(format!("etcd: {missing}"));
    Ok(salvaged)
}

/// The outcome of replaying a WAL into a copy.
enum FromWal {
    /// There is no WAL, or the copy had all of its entries.
    Nothing,
    /// The WAL's writes were committed to the copy with this meta page. The note counts them.
    Included(Meta, Option<Note>),
    /// The copy lacks the WAL's writes. The note counts them.
    LeftOut(String),
}

/// Commits to `copy` the writes that only the WAL of the database at `path` has. With
/// [`WalMode::Leave`] they are only counted.
fn add_wal(path: &Path, copy: &DbFile, mode: WalMode, options: &WalOptions) -> Result<FromWal> {
    let to_failure = |e| copy::failed(copy.path(), &e);
    let base = state_of(copy).map_err(to_failure)?;
    warn_if_untested(&base);
    let Some(directory) = find_data_dir(path, &base, Access::Copy, WalMode::Replay, options)?
    else {
        return Ok(FromWal::Nothing);
    };
    let files = wal_files(&directory, &base, options)?;
    let mut wal = WalRead::new(&directory, &files, &base)?;
    if mode == WalMode::Leave {
        wal.warn_of_v2_keys();
        let writes = wal.describe_unapplied_writes(copy, &base, options);
        return Ok(writes.map_or(FromWal::Nothing, |writes| {
            FromWal::LeftOut(format!("the copy lacks {writes} that only the WAL has"))
        }));
    }
    let new_meta = wal.replay(copy, &base, Access::Copy, options, |replayed| {
        commit_to(copy, &base, replayed.edits()).map_err(to_failure)
    })?;
    files.verify()?;
    let note = wal.summary.as_ref().and_then(note_on_included_writes);
    Ok(new_meta.map_or(FromWal::Nothing, |meta| FromWal::Included(meta, note)))
}
