//! Opens the two files of `boltfs salvage --from`, and refuses those of etcd.
//!
//! A range of etcd's records from a backup would bring back what a compaction has removed, and would
//! not match the WAL. `boltfs repair --from` knows these rules.

use std::path::Path;

use super::options::Options;
use super::rebuilt_file::directory_with_wal;
use crate::bolt::salvage::Options as SalvageOptions;
use crate::bolt::{Map, OpenOptions, Snapshot};
use crate::datadir::layer::state_of;
use crate::datadir::path::find_file;
use crate::etcd::directory::DataDir;
use crate::etcd::is_etcd;
use crate::etcd::program::Etcd;
use crate::host::command_line::CommandLine;
use crate::host::failure::{Failure, Result};
use crate::host::terminal::message::Note;
use crate::host::terminal::progress::ProgressReporter;
use crate::host::text::quote::Quotable;
use crate::store::copy::salvaged::backup::BackupFile;
use crate::store::copy::salvaged::{self, Salvaged};
use crate::store::database::advice::{salvage_command, unusable};
use crate::store::database::{self, OpenMode};

/// Refuses to salvage `database` with `backup` if it is a data directory of etcd, or the file in one.
pub fn refuse_backup_for_directory(
    database: &Path,
    backup: &Path,
    options: &Options,
) -> Result<()> {
    let directory = match DataDir::find(database) {
        Some(_) => Some(database.to_owned()),
        None => directory_with_wal(database, options),
    };
    let Some(directory) = directory else {
        return Ok(());
    };
    let what = format!(
        "salvage --from is not for etcd, and {} is an etcd data directory",
        directory.maybe_quote()
    );
    let repair = CommandLine::on("repair", &directory).path_option("--from", backup);
    Err(Failure::new(what, Note::hint("to fill it from the backup").run(repair)))
}

/// Salvages the `state` of the database at `path` into an unnamed file for `place`, and fills its holes
/// from `backup`.
pub fn salvage_with_backup(
    path: &Path,
    place: &Path,
    state: SalvageOptions,
    backup: &Path,
    options: &Options,
    progress: &ProgressReporter,
) -> Result<Salvaged> {
    let not_for_etcd = |file: &Path| {
        let what = format!(
            "salvage --from is not for etcd, and {} is an etcd database",
            file.maybe_quote()
        );
        Failure::new(what, Note::hint("to salvage without a backup").run(salvage_command(path)))
    };
    let source = options.acquire(path, OpenMode::Read)?;
    if has_state_of_etcd(&database::map(&source)?) {
        return Err(not_for_etcd(path));
    }

    // The other options describe the damaged database.
    let backup_options = Options { wait: options.wait, ..Options::default() };
    let file = backup_options.acquire(&find_file(backup)?, OpenMode::Read)?;
    let map = database::map(&file)?;
    if has_state_of_etcd(&map) {
        return Err(not_for_etcd(backup));
    }
    let backup_state = map.steady(|| Snapshot::open(map.clone(), OpenOptions::default()));
    let backup_state = backup_state.map_err(|e| unusable(backup, &map, None, &e))?;
    let backup = BackupFile::check(backup, file, backup_state, options.consent)?;

    let salvaged = salvaged::salvage(source, place, state, Some(&backup), &Etcd, progress)?;
    // Without a meta page, only the result shows whose database this is.
    if state_of(&salvaged.new.file).is_ok_and(|result| is_etcd(&result)) {
        return Err(not_for_etcd(path));
    }
    Ok(salvaged)
}

/// Returns true if a meta page of `map` leads to etcd's buckets.
pub fn has_state_of_etcd(map: &Map) -> bool {
    [0, 1].into_iter().any(|slot| {
        let options = OpenOptions { meta: Some(slot), allow_truncated: true };
        Snapshot::open(map.clone(), options).is_ok_and(|state| is_etcd(&state))
    })
}
