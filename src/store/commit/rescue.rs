//! Saves what could not be committed at the end of a mount.

use std::path::PathBuf;

use os_display::Quotable;

use crate::overlay::FileSet;
use crate::store::commit::staged::EditsInCopy;
use crate::store::open_store::Store;
use crate::view::side_file;

/// A new file with the edits that could not be committed.
pub struct Rescued {
    /// Its path.
    pub path: PathBuf,
    /// Keys whose edits are lost, and not in the file.
    pub without: Vec<String>,
}

impl Store {
    /// Saves edits that could not be committed: in a new file, which is a copy of the database with
    /// them. It is made beside the database, or else in a directory for temporary files. Returns
    /// `None` if that failed, too. Only for the end of a mount.
    pub fn rescue(&self) -> Option<Rescued> {
        let target = self.target();
        let suffix = format!(".rescued-{}", std::process::id());
        let name = side_file::name("", target.file_name()?, &suffix);
        let written = self.written.lock();
        // The others may be on another disk, if the database's disk is full or fails.
        let directories = [
            target.parent()?.to_owned(),
            std::env::temp_dir(),
            PathBuf::from("/var/tmp"),
        ];
        directories.into_iter().find_map(|directory| {
            let path = directory.join(&name);
            let lost = FileSet::default();
            match self.write_copy(&written, &path, false, EditsInCopy::Rescue(&lost)) {
                Ok((done, _)) => {
                    let without = self.vfs.paths(&lost.all());
                    // If this file takes the place of the database, the next mount finds the
                    // journal beside it, and must see that its edits are in there.
                    if without.is_empty()
                        && let Err(e) = self.vfs.committing(&done.meta, &[])
                    {
                        log::warn!("cannot note in the journal that its edits are rescued: {e}");
                    }
                    Some(Rescued { path, without })
                }
                Err(e) => {
                    let e = self.not_committed(&e);
                    log::warn!("cannot put the edits into {}: {e}", path.maybe_quote());
                    None
                }
            }
        })
    }
}
