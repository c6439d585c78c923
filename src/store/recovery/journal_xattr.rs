//! The path of a journal, noted at its database.
//!
//! A journal lies beside the name by which its database was mounted. From a hard link in another
//! directory, or after a move to one, it cannot be found by that. So as long as there is a journal,
//! the database carries its path in an extended attribute. A copy may carry it too, so the path
//! counts only if the journal there fits.

use std::ffi::OsString;
use std::fs::File;
use std::io;
use std::os::unix::ffi::{OsStrExt, OsStringExt};
use std::path::{Path, PathBuf};

use crate::host::file::xattr;

const NAME: &str = "user.boltfs.journal";

/// What a database says of its journal.
#[derive(Debug, PartialEq, Eq)]
pub enum RecordedJournal {
    /// There was one here.
    At(PathBuf),
    /// There is none, or it lies beside this name.
    Nothing,
    /// Its file system keeps no extended attributes.
    Unsupported,
}

/// Notes that the journal of `database` is at `journal`.
///
/// # Errors
/// The file system keeps no extended attributes, or has no room.
pub fn write(database: &File, journal: &Path) -> io::Result<()> {
    Ok(xattr::write(
        database,
        NAME,
        journal.as_os_str().as_bytes(),
    )?)
}

/// Removes the note.
pub fn remove(database: &File) {
    if let Err(e) = xattr::remove(database, NAME) {
        // Nothing is at that path any more.
        log::debug!("{NAME} stays: {e}");
    }
}

/// What was noted at the file `database`.
pub fn read(database: &Path) -> RecordedJournal {
    match xattr::read_at(database, NAME) {
        Ok(Some(path)) => RecordedJournal::At(OsString::from_vec(path).into()),
        Ok(None) => RecordedJournal::Nothing,
        Err(_) => RecordedJournal::Unsupported,
    }
}
