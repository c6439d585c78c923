//! The files of which this process has failed to read a part.
//!
//! The SIGBUS handler adds to the set, so it is a fixed array that needs no lock. The set outlives
//! the maps and descriptors: the program consults it when a command has ended.

use std::io;
use std::os::fd::AsFd;
use std::sync::atomic::{AtomicU64, Ordering};

/// The most files that are recorded.
const MAX_FILES: usize = 64;

/// The value of an unused slot.
const UNUSED: u64 = 0;

static FAILED: [AtomicU64; MAX_FILES] = [const { AtomicU64::new(UNUSED) }; MAX_FILES];

/// The device and the inode of a file, in one word.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct FileKey(u64);

impl FileKey {
    /// Returns the key of `file`. Is async-signal-safe.
    #[allow(clippy::unnecessary_cast, reason = "the types depend on the system")]
    pub(crate) fn of(file: impl AsFd) -> Option<FileKey> {
        let stat = rustix::fs::fstat(file).ok()?;
        Some(FileKey(((stat.st_dev as u64).rotate_left(40) ^ stat.st_ino as u64).max(1)))
    }

    /// Returns true if a read of the file has failed.
    pub(crate) fn has_failed(self) -> bool {
        FAILED.iter().any(|slot| slot.load(Ordering::SeqCst) == self.0)
    }
}

/// Records that the disk has failed to read a part of `file`. Is async-signal-safe.
pub(crate) fn record(file: impl AsFd) {
    let Some(FileKey(key)) = FileKey::of(file) else {
        return;
    };
    for slot in &FAILED {
        match slot.compare_exchange(UNUSED, key, Ordering::SeqCst, Ordering::SeqCst) {
            Err(other) if other != key => {}
            _ => return,
        }
    }
}

/// Returns true if `e` is the error of a failing disk.
pub(crate) fn is_disk_error(e: &io::Error) -> bool {
    e.raw_os_error() == Some(libc::EIO)
}

/// Records `file` if `e`, the error of a read from it, is that of a failing disk.
pub(crate) fn record_error(file: impl AsFd, e: &io::Error) {
    if is_disk_error(e) {
        record(file);
    }
}
