//! Finds the holes of a file on a tmpfs. Other file systems allocate nothing when a hole is read.

#[cfg(target_os = "linux")]
use std::os::fd::BorrowedFd;
#[cfg(feature = "cli")]
use std::{fs::File, ops::Range};

/// Returns true if `file` is on a tmpfs. Is async-signal-safe.
#[cfg(target_os = "linux")]
pub(super) fn is_on_tmpfs(file: BorrowedFd<'_>) -> bool {
    const TMPFS_MAGIC: rustix::fs::FsWord = 0x0102_1994;
    rustix::fs::fstatfs(file).is_ok_and(|system| system.f_type == TMPFS_MAGIC)
}

/// Returns the largest holes of `file` from the offset `from` up to `len`, as ranges of whole OS pages.
/// Returns none if the file is not on a tmpfs.
#[cfg(all(feature = "cli", target_os = "linux"))]
pub(super) fn on_tmpfs(file: &File, from: u64, len: usize) -> Vec<Range<usize>> {
    use std::cmp::Reverse;
    use std::os::fd::AsFd;

    use rustix::fs::{SeekFrom, seek, tell};
    use rustix::io::Errno;

    /// Each hole costs two of the 65,530 mappings that a process has by default.
    const MAX_HOLES: usize = 1024;

    if !is_on_tmpfs(file.as_fd()) {
        return Vec::new();
    }
    let Ok(position) = tell(file) else {
        return Vec::new();
    };
    let page = rustix::param::page_size();
    let mut holes = Vec::new();
    let mut next = from;
    while let Ok(start) = seek(file, SeekFrom::Hole(next)) {
        next = match seek(file, SeekFrom::Data(start)) {
            Ok(data) => data,
            Err(Errno::NXIO) => len as u64,
            Err(_) => break,
        };
        if start >= len as u64 || next <= start {
            break;
        }
        let end = next.min(len as u64) as usize;
        let hole = (start as usize).next_multiple_of(page)..end / page * page;
        if !hole.is_empty() {
            holes.push(hole);
        }
    }
    // The clones of a descriptor share its position.
    let _ = seek(file, SeekFrom::Start(position));
    holes.sort_by_key(|hole| Reverse(hole.len()));
    holes.truncate(MAX_HOLES);
    holes
}

/// Only the tmpfs of Linux allocates a hole that is read.
#[cfg(all(feature = "cli", not(target_os = "linux")))]
pub(super) fn on_tmpfs(_file: &File, _from: u64, _len: usize) -> Vec<Range<usize>> {
    Vec::new()
}
