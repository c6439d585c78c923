//! The file name of a database's journal.

use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};

use crate::host::file::side_file;

/// The suffix of a journal's file name.
pub const SUFFIX: &str = ".boltfs-journal";

/// Returns the path of the journal, next to `database`. A name that is too long for [`SUFFIX`] is
/// shortened.
pub fn path_of(database: &Path) -> PathBuf {
    side_file::path(database, SUFFIX)
}

/// Returns the path of the database that the journal at `path` is named after; `None` if `path` is
/// not the name of a journal. That database need not exist.
pub fn database_of(path: &Path) -> Option<PathBuf> {
    let name = path
        .file_name()?
        .as_bytes()
        .strip_suffix(SUFFIX.as_bytes())?;
    let database = path.with_file_name(OsStr::from_bytes(name));
    if side_file::is_shortened(name) {
        let entries = path.parent()?.read_dir().into_iter().flatten().flatten();
        let mut siblings = entries.map(|entry| entry.path());
        if let Some(unshortened) = siblings.find(|file| path_of(file) == path) {
            return Some(unshortened);
        }
    }
    (path_of(&database) == path).then_some(database)
}
