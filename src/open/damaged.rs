//! Opens a data directory whose files may be missing or damaged, and recovers its last state.

use std::path::Path;

use os_display::Quotable;

use super::data_dir::{peek, wal_files};
use super::opened::Opened;
use super::options::Options;
use crate::bolt::{DbFile, Map, OpenOptions, Snapshot};
use crate::datadir::diagnosis::DirectoryFiles;
use crate::datadir::recovered::Recovered;
use crate::datadir::recovery::{RecoveryOptions, recover};
use crate::datadir::wal_files::WalFiles;
use crate::etcd::directory::DataDir;
use crate::etcd::startup::Symptom;
use crate::host::failure::Result;
use crate::host::terminal::progress::Progress;
use crate::store::{copy, database};

/// Returns the data directory at `given`, unless `options` ask for the database file alone.
pub fn whole_directory(given: &Path, options: &Options) -> Option<DataDir> {
    let is_whole = options.state.meta.is_none() && !options.wal.ignore;
    let directory = DataDir::find(given).filter(|_| is_whole)?;
    Some(directory.with_wal_dir(options.wal.dir.as_deref()))
}

/// Opens the files of `directory` that exist, and locks the database.
///
/// # Errors
/// A file cannot be read or locked, etcd is running, or the WAL is that of another member.
pub fn directory_files(
    directory: DataDir,
    exclusive: bool,
    options: &Options,
) -> Result<DirectoryFiles> {
    directory.refuse_deleted_files()?;
    let path = directory.database();
    let is_there = !matches!(path.try_exists(), Ok(false));
    let file = is_there
        .then(|| database::lock(&path, exclusive, options.wait))
        .transpose()?;
    let has_bytes = |file: &&DbFile| file.file().metadata().is_ok_and(|found| found.len() > 0);
    let map = file
        .as_ref()
        .filter(has_bytes)
        .map(database::map)
        .transpose()?;
    let mut wal = match peek(&path) {
        _ if !directory.has_wal() && options.wal.dir.is_none() => None,
        Some(base) => Some(wal_files(&directory, &base, &options.wal)?),
        None => Some(WalFiles::open(directory.wal())?),
    };
    if let Some(wal) = &mut wal {
        wal.snap_file = directory.newest_snap_file();
        if wal.is_in_use {
            return Err(directory.in_use());
        }
    }
    let received = directory
        .received_databases()
        .into_iter()
        .filter_map(|(index, path)| {
            let file = database::open_file(&path, false).ok()?;
            let state = Snapshot::open(database::map(&file).ok()?, OpenOptions::default()).ok()?;
            Some((index, file, state))
        });
    Ok(DirectoryFiles {
        received: received.collect(),
        directory,
        database: file,
        map: map.unwrap_or_else(|| Map::from(Vec::new())),
        wal,
    })
}

/// Recovers the state that `boltfs repair` would write, into an unnamed file for `place`. Returns
/// `None` unless `given` is a data directory whose database and WAL cannot simply be replayed.
///
/// # Errors
/// The directory is damaged, and the result cannot be written.
pub fn recovered(
    given: &Path,
    place: &Path,
    options: &Options,
) -> Result<Option<(DirectoryFiles, Recovered)>> {
    // The ordinary way to open a database reports why the files cannot be opened.
    let files = whole_directory(given, options).map(|found| directory_files(found, false, options));
    let Some(Ok(files)) = files else {
        return Ok(None);
    };
    let (mut wal, progress) = (files.read_wal()?, Progress::shown(given));
    let diagnosis = files.diagnose(&mut wal, &progress);
    let has_gap = wal.behind_gap().next().is_some()
        || diagnosis
            .faults
            .iter()
            .any(|fault| matches!(fault.symptom, Symptom::Exits(_)))
            && wal
                .range()
                .zip(files.wal.as_ref().and_then(|wal| wal.applied))
                .is_some_and(|((first, _), applied)| first > applied.saturating_add(1));
    if diagnosis.database.is_some() && !has_gap {
        return Ok(None);
    }
    let recovery = RecoveryOptions {
        include_uncommitted: options.wal.include_uncommitted,
        place: Some(place),
        backup: None,
    };
    let recovered = recover((&files, &diagnosis), &mut wal, recovery, &progress)?;
    drop((wal, diagnosis));
    // A database of another application can lie in a directory of the same shape.
    let report = &recovered.report;
    let is_nothing = report.lacks_database && report.from_wal + report.from_pages == 0;
    Ok((!is_nothing).then_some((files, recovered)))
}

/// Opens the result of [`recovered`] for reading, with a warning that describes it.
///
/// # Errors
/// As [`recovered`].
pub fn recovered_to_read(given: &Path, options: &Options) -> Result<Option<Opened>> {
    const SHOWN_KEYS: usize = 5;
    let Some((files, recovered)) = recovered(given, &copy::temporary(), options)? else {
        return Ok(None);
    };
    log::warn!(
        "{0} is damaged (see boltfs check {0}). This is the state that `boltfs repair` would \
         write:\n  {1}",
        given.maybe_quote(),
        recovered.describe(SHOWN_KEYS).join("\n  ")
    );
    Ok(Some(Opened {
        original: files.database,
        is_inexact: !recovered.report.is_exact(),
        ..Opened::alone(recovered.file, recovered.snapshot)
    }))
}
