//! A copy of a large database that is written while the command still diagnoses its data directory
//! and stages its edits.
//!
//! The copy has no name, so it vanishes if the command is refused, fails or is killed. It only saves
//! time: after any error, the commit makes its own copy, and reports the cause.

use std::fs::{File, Metadata};
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::thread::{self, JoinHandle};

use crate::bolt::DbFile;
use crate::host::file::new_file::NewFile;
use crate::host::process::signals;

/// The size below which a copy takes no noticeable time, in bytes.
const MIN_LEN: u64 = 32 << 20;
/// The space that is left to a new WAL and to the layer of a replay, in bytes.
const RESERVE: u64 = 256 << 20;

/// An unnamed copy of a locked database, which a thread writes and syncs.
pub struct EarlyCopy {
    /// The attributes of the database when the copy began.
    source: Metadata,
    writer: JoinHandle<io::Result<NewFile>>,
}

impl EarlyCopy {
    /// Starts to copy the locked `database` into `directory`. Returns `None` if the database is
    /// small, if the disk is nearly full, or if the file system has no unnamed files.
    pub fn start(database: &DbFile, directory: &Path) -> Option<EarlyCopy> {
        let source = database.file().metadata().ok()?;
        if source.len() < MIN_LEN {
            return None;
        }
        let disk = rustix::fs::statvfs(directory).ok()?;
        let free = disk.f_bavail.saturating_mul(disk.f_frsize);
        if free.saturating_sub(RESERVE) / 2 < source.len() {
            return None;
        }
        let new = NewFile::start_unnamed(directory).ok()??;
        let file = database.file().try_clone().ok()?;
        let write = move || {
            // Signals belong to the command's own threads.
            signals::survive_limits();
            signals::block()?;
            new.fill(&file, &mut |_, _| {})?;
            new.file().sync_data()?;
            Ok(new)
        };
        let writer = thread::Builder::new().name("copy".to_owned());
        let writer = writer.spawn(write).ok()?;
        Some(EarlyCopy { source, writer })
    }

    /// Waits for the copy. Returns `None` if it has failed, or if `source` is not the file that was
    /// copied, or has changed since.
    pub(super) fn finish(self, source: &File) -> Option<NewFile> {
        let new = self.writer.join().ok()?.ok()?;
        let version = |m: &Metadata| (m.dev(), m.ino(), m.len(), m.modified().ok());
        (version(&source.metadata().ok()?) == version(&self.source)).then_some(new)
    }
}
