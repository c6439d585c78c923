//! The time that the copy of a database in use may take, and the disk space that it must leave.

use std::path::{Path, PathBuf};
use std::time::Duration;

use super::mirror;
use crate::bolt::{DbFile, Error};
use crate::host::failure::Result;
use crate::host::file::openers;
use crate::host::file::space::Reserve;
use crate::store::copy;

/// The limits of a copy.
#[derive(Debug, Clone)]
pub struct CopyLimits {
    /// The time after which missed commits end the walk, and the longest pause.
    pub patience: Duration,
    /// The directory of the application's WAL, if the user has named one.
    pub wal_dir: Option<PathBuf>,
    /// The copy may use the reserve.
    pub uses_reserve: bool,
}

impl CopyLimits {
    /// Returns the space that is left to the application of the database at `path`, if one runs.
    pub fn reserve(&self, path: &Path) -> Reserve {
        if self.uses_reserve || !is_locked(path) {
            return Reserve::default();
        }
        // etcd's `member/wal` may be a link to another disk.
        let own_wal = path.ends_with("snap/db").then(|| path.with_file_name("../wal"));
        Reserve::on(
            [Some(path), self.wal_dir.as_deref().or(own_wal.as_deref())].into_iter().flatten(),
        )
    }

    /// Verifies that the new file `output` fits beside the reserve and the temporary copy, if it
    /// gets as large as the database at `path`.
    pub fn verify_room_for_output(&self, path: &Path, output: &Path) -> Result<()> {
        let room = self.reserve(path).room_for(output);
        if !room.has_reserve() {
            return Ok(());
        }
        let copies = if room.also_holds(&copy::temporary()) { 2 } else { 1 };
        std::fs::File::open(path)
            .and_then(|file| room.verify(mirror::data_len(&file)?.saturating_mul(copies)))
            .map(drop)
            .map_err(|e| copy::failed(output, &Error::io("write it", e).into()))
    }
}

/// Returns true if another process has the exclusive lock of the database at `path`, even if the
/// lock is invisible at that path.
pub fn is_locked(path: &Path) -> bool {
    DbFile::open(path, false).is_ok_and(|file| {
        if matches!(file.try_lock(), Ok(false)) {
            return true;
        }
        let _ = file.file().unlock();
        openers::find_writer(file.file(), path).is_some()
    })
}
