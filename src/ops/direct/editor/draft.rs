//! The private temporary directory in which the editor works.

use std::ffi::OsStr;
use std::path::PathBuf;
use std::{fs, io};

use crate::host::failure::{Failure, Result};
use crate::host::file::private_dir;
use crate::host::terminal::logging;
use crate::host::text::quote::Quotable;

/// A directory in memory, for the plaintext of an encrypted object.
const MEMORY_DIR: &str = "/dev/shm";

/// The editor's file and its directory. Dropping it removes nothing, so that no error and no panic
/// deletes what the user has typed.
pub struct Draft {
    /// The directory, in which the editor may also write swap files and backups.
    pub directory: PathBuf,
    /// The file with the value.
    pub file: PathBuf,
    /// The first content of the file; `None` for a new key.
    pub original: Option<Vec<u8>>,
}

impl Draft {
    /// Creates a directory with the file `name`. A secret is not written to a disk.
    pub fn create(name: &OsStr, original: Option<Vec<u8>>, is_secret: bool) -> Result<Draft> {
        let (parent, next) = if is_secret {
            (
                PathBuf::from(MEMORY_DIR),
                "plaintext is never written to a disk; use `boltfs cat` and `boltfs put`",
            )
        } else {
            (std::env::temp_dir(), "set TMPDIR to another directory")
        };
        let failure = |e: io::Error| {
            Failure::new(format!("cannot create a file in {}: {e}", parent.maybe_quote()), next)
        };
        let directory = private_dir::create(&parent, "boltfs-edit-").map_err(failure)?;
        let draft = Draft { file: directory.join(name), directory, original };
        if let Some(text) = &draft.original
            && let Err(e) = fs::write(&draft.file, text)
        {
            draft.remove();
            return Err(failure(e));
        }
        Ok(draft)
    }

    /// Returns true unless the file is known to be missing or unchanged.
    pub fn is_changed(&self) -> bool {
        match fs::read(&self.file) {
            Ok(text) => Some(text) != self.original,
            Err(e) => e.kind() != io::ErrorKind::NotFound,
        }
    }

    /// Returns true unless the directory is known to hold nothing but the file.
    pub fn has_other_files(&self) -> bool {
        match fs::read_dir(&self.directory) {
            Ok(mut entries) => {
                !entries.all(|entry| entry.is_ok_and(|entry| entry.path() == self.file))
            }
            Err(e) => e.kind() != io::ErrorKind::NotFound,
        }
    }

    /// Removes the directory.
    pub fn remove(self) {
        if let Err(e) = fs::remove_dir_all(&self.directory) {
            logging::warn(format!("cannot remove {}: {e}", self.directory.maybe_quote()));
        }
    }
}
