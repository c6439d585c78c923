//! Opens one of several data directories for a comparison. A damaged part does not hide the other.

use std::fs;
use std::io::ErrorKind;
use std::path::Path;

use os_display::Quotable;

use super::data_dir::pending_snap_db;
use super::options::Options;
use crate::bolt::{DbFile, OpenOptions, Snapshot};
use crate::datadir::wal_files::WalFiles;
use crate::etcd::directory::DataDir;
use crate::host::failure::{Failure, Result};
use crate::store::database;

/// The WAL and the database of a data directory, without replay.
pub struct MemberFiles {
    /// The segments; `None` if there is no WAL directory.
    pub wal: Option<WalFiles>,
    /// The database that etcd would start from; `None` if it is missing or has no valid meta page.
    pub database: Option<Snapshot>,
    /// Holds the shared lock of the database.
    _lock: Option<DbFile>,
}

/// Finds the data directory at `given`, which may have lost its database or its WAL.
///
/// # Errors
/// `given` is not a directory, or has none of etcd's files.
pub fn find_member(given: &Path) -> Result<DataDir> {
    let shown = given.maybe_quote();
    let next = "Give the data directory of each member, such as a copy of /var/lib/etcd.";
    match fs::metadata(given) {
        Ok(metadata) if metadata.is_dir() => {}
        Ok(_) => {
            let what = format!(
                "{shown} is not a directory, and several paths are compared as the members of \
                 an etcd cluster"
            );
            return Err(Failure::new(
                what,
                format!("{next} Check database files one at a time."),
            ));
        }
        Err(e) if e.kind() == ErrorKind::PermissionDenied => {}
        Err(e) => return Err(Failure::new(format!("{shown}: {e}"), "Check the path.")),
    }
    let candidates = [given.join("member"), given.to_owned()].map(|m| DataDir::of_member(&m));
    // An unreadable directory is reported with the others.
    let may_exist = |path: &Path| match path.try_exists() {
        Ok(exists) => exists,
        Err(e) => e.kind() == ErrorKind::PermissionDenied,
    };
    let mut candidates = candidates.into_iter();
    let found = candidates.find(|found| may_exist(&found.snap()) || may_exist(found.wal()));
    found.ok_or_else(|| Failure::new(format!("{shown} is not an etcd data directory"), next))
}

/// Locks and maps the files of `directory`.
///
/// # Errors
/// A file exists, but cannot be opened or is in use.
pub fn member_files(directory: &DataDir, options: &Options) -> Result<MemberFiles> {
    let is_missing = |path: &Path| matches!(path.try_exists(), Ok(false));
    let path = directory.database();
    let lock = (!is_missing(&path)).then(|| database::lock(&path, false, options.wait));
    let lock = lock.transpose()?;
    let wal = (!is_missing(directory.wal())).then(|| WalFiles::open(directory.wal()));
    let mut wal = wal.transpose()?;
    if let Some(wal) = &mut wal {
        wal.snap_file = directory.newest_snap_file();
    }
    let state = OpenOptions {
        meta: None,
        allow_truncated: true,
    };
    let path = pending_snap_db(&path, &options.wal).unwrap_or(path);
    let map = database::open_file(&path, false).and_then(|file| database::map(&file));
    Ok(MemberFiles {
        wal,
        database: map.ok().and_then(|map| Snapshot::open(map, state).ok()),
        _lock: lock,
    })
}
