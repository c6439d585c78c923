//! Opens a database for a command: locks it, diagnoses its data directory, and replays its WAL.

use std::path::Path;

use super::damaged::Diagnosed;
use super::etcd::{refuse_untested, warn_if_untested};
use super::opened::Opened;
use super::options::{Access, Options, WalMode};
use crate::datadir::diagnosis::DirectoryFiles;
use crate::datadir::plan::StateSource;
use crate::guard::{self, rules};
use crate::host::failure::Result;
use crate::host::terminal::progress::ProgressReporter;
use crate::store::copy::early::EarlyCopy;
use crate::store::database;
use crate::store::database::doubt::{self, DatabaseDoubts};
use crate::store::database::lost_commit;

/// Opens and locks the database at `path`, as [`find`](super::find) returns it, and diagnoses its
/// data directory. Reports the [doubts](doubt) that are quick to find.
///
/// # Errors
/// The database cannot be opened, locked or read; a WAL that is needed cannot be replayed; the
/// data directory is damaged, and `access` would lose data; or `access` writes, and the database is
/// from an untested release of etcd.
pub fn open(path: &Path, access: Access, wal: WalMode, options: &Options) -> Result<Opened> {
    let mut opened = open_state(path, access, wal, options)?;
    opened.consent = options.consent;
    warn_if_untested(&opened.snapshot);
    // Every other command goes on to check the database, whatever its size.
    if access.only_shows() && !opened.is_partial && doubt::is_small(&opened.snapshot) {
        opened.check(&ProgressReporter::default());
    }
    let untested = || refuse_untested(path, &opened.snapshot);
    if access.writes() {
        guard::verify(rules::UNTESTED_RELEASE, options.consent, untested)?;
    } else if access == Access::EditCopy {
        opened.refusal = guard::verify(rules::UNTESTED_RELEASE, options.consent, untested).err();
    }
    Ok(opened)
}

fn open_state(path: &Path, access: Access, wal: WalMode, options: &Options) -> Result<Opened> {
    // A diagnosis has already locked the database and parsed the WAL.
    let mut locked_file = None;
    let mut parsed_wal = None;
    let mut plan = None;
    let mut early_copy = None;
    let copy_early = |files: &DirectoryFiles| {
        if access == Access::Edit
            && options.commits_at_once
            && let Some(database) = &files.database
            && let Some(parent) = files.directory.member().parent()
        {
            early_copy = EarlyCopy::start(database, parent);
        }
    };
    if let Some(mut diagnosed) = Diagnosed::of_database(path, access, wal, options, copy_early)? {
        if let Some(recovered) = diagnosed.resolve_damage(access, wal, options)? {
            return Ok(recovered);
        }
        locked_file = diagnosed.files.database;
        parsed_wal = diagnosed.files.wal;
        plan = diagnosed.damage.map(|recovered| recovered.plan);
    }
    let file = match locked_file {
        Some(file) => file,
        None => options.acquire(path, access.open_mode())?,
    };
    let snapshot = database::read(&file, options.state)?;
    let doubts = if access.writes() {
        DatabaseDoubts::without_advice(path)
    } else {
        DatabaseDoubts::about(path)
    };
    doubts.add_from_metas(&snapshot);
    // Edits are refused at their commit, which `boltfs umount --force` can still ask for.
    if access == Access::Rewrite && !options.keeps_original {
        guard::verify(rules::LOST_COMMIT, options.consent, || {
            lost_commit::refuse_overwriting(path, &snapshot)
        })?;
    }
    let source = plan.as_ref().map(|plan| &plan.source);
    // The file was acquired above, so this makes no new copy.
    let copy = options.temporary_copy(path, access.open_mode()).transpose()?;
    let opened = Opened {
        is_partial: copy.as_ref().is_some_and(|copy| copy.is_partial),
        original: copy.map(|copy| copy.original),
        lacks_recovered_keys: source.is_some_and(|source| *source != StateSource::Database),
        plan,
        doubts,
        early_copy,
        ..Opened::alone(file, snapshot)
    };
    opened.with_wal(parsed_wal, access, wal, options)
}
