//! Saves the edits that could not be committed at the end of a mount in a copy of the database.

use std::path::PathBuf;

use os_display::Quotable;

use super::staged::EditsInCopy;
use crate::fs::copy::Placement;
use crate::fs::overlay::FileSet;
use crate::fs::store::Store;
use crate::host::file::side_file;

/// A new file with the edits that could not be committed.
pub struct Rescued {
    /// The path of the file.
    pub path: PathBuf,
    /// Keys whose edits are lost, and not in the file.
    pub lost_keys: Vec<String>,
}

impl Store {
    /// Writes a copy of the database with the uncommitted edits, next to the database or else in a
    /// temporary directory. Returns `None` if that fails too. Only for the end of a mount.
    pub fn rescue(&self) -> Option<Rescued> {
        let target = self.target();
        let suffix = format!(".rescued-{}", std::process::id());
        let name = side_file::name("", target.file_name()?, &suffix);
        let written = self.written.lock();
        // The temporary directories may be on another disk, if this one is full or failing.
        let directories = [
            target.parent()?.to_owned(),
            std::env::temp_dir(),
            PathBuf::from("/var/tmp"),
        ];
        for directory in directories {
            let path = directory.join(&name);
            let lost_files = FileSet::default();
            let edits = EditsInCopy::Rescue(&lost_files);
            match self.write_copy(&written, &path, Placement::NewName, edits) {
                Ok((committed, _)) => {
                    let lost_keys = self.vfs.paths(&lost_files.all());
                    // If this file replaces the database, the next mount finds the journal next to
                    // it, and must see that the edits are already committed.
                    if lost_keys.is_empty()
                        && let Err(e) = self.vfs.record_commit(&committed.meta, &[])
                    {
                        log::warn!("cannot note in the journal that its edits are rescued: {e}");
                    }
                    return Some(Rescued { path, lost_keys });
                }
                Err(e) => {
                    let e = self.not_committed(&e);
                    log::warn!("cannot put the edits into {}: {e}", path.maybe_quote());
                }
            }
        }
        None
    }
}
