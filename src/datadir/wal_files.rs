//! The files of etcd's log.

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use os_display::Quotable;

use crate::bolt::Map;
use crate::etcd::directory::DataDir;
use crate::etcd::wal::read::{Segment, Wal};
use crate::host::failure::{Failure, Result};

impl DataDir {
    /// Opens the files of the log.
    ///
    /// # Errors
    /// They cannot be read.
    pub fn open_wal(&self) -> Result<WalFiles> {
        let directory = self.log();
        WalFiles::open(&directory).map_err(|e| {
            Failure::new(
                format!(
                    "etcd's log in {} cannot be read: {e}",
                    directory.maybe_quote()
                ),
                "Run boltfs as a user who may read it, or look at the disk.",
            )
        })
    }
}

/// The files of a log, mapped.
pub struct WalFiles {
    /// When one of them was last written to.
    pub changed: Option<SystemTime>,
    directory: PathBuf,
    files: Vec<(String, Map)>,
}

impl WalFiles {
    fn open(directory: &Path) -> io::Result<WalFiles> {
        let (mut files, mut changed) = (Vec::new(), None);
        for entry in fs::read_dir(directory)? {
            let entry = entry?;
            // The one that etcd prepares for later ends in .tmp.
            let Ok(name) = entry.file_name().into_string() else {
                continue;
            };
            if name.ends_with(".wal") {
                let file = File::open(entry.path())?;
                changed = changed.max(file.metadata()?.modified().ok());
                files.push((name, Map::of(&file)?));
            }
        }
        files.sort_by(|(one, _), (other, _)| one.cmp(other));
        Ok(WalFiles {
            changed,
            directory: directory.to_owned(),
            files,
        })
    }

    /// Reads them.
    ///
    /// # Errors
    /// Bytes were lost while they were read.
    pub fn read(&self) -> Result<Wal<'_>> {
        let segments = self
            .files
            .iter()
            .map(|(name, map)| Segment { name, bytes: map });
        let log = Wal::read(segments.collect());
        self.verify()?;
        Ok(log)
    }

    /// The number of the member that wrote them. Reads no more than the start of each.
    pub fn own_member(&self) -> u64 {
        const START: usize = 4096;
        let start = |(name, map): &'_ (String, Map)| {
            let bytes: Vec<u8> = map.iter().copied().take(START).collect();
            (name.clone(), bytes)
        };
        let starts: Vec<_> = self.files.iter().map(start).collect();
        let segments = starts.iter().map(|(name, bytes)| Segment { name, bytes });
        Wal::read(segments.collect()).metadata.member
    }

    /// Verifies that all that was read from them was there.
    ///
    /// # Errors
    /// It was not: the disk fails, or a program has cut a file.
    pub fn verify(&self) -> Result<()> {
        let lost = self.files.iter().find(|(_, map)| map.has_lost_since(0));
        match lost {
            None => Ok(()),
            Some((name, _)) => Err(Failure::new(
                format!(
                    "{} cannot be read to its end: its disk fails, or a program has cut it",
                    self.directory.join(name).maybe_quote()
                ),
                "Copy the directory to another disk, as much as can be read, and work there.",
            )),
        }
    }
}
