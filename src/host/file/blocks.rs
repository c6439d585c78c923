//! The data blocks of a file: finds them between holes, and copies or shares them.

use std::fs::File;
use std::io::{self, Read, Seek};
use std::ops::Range;
use std::path::Path;

use rustix::fs::SeekFrom;
use rustix::io::Errno;

/// Returns the next range of `file` in `offset..limit` that is not a hole (`SEEK_DATA`).
pub fn next_data(file: &File, offset: u64, limit: u64) -> io::Result<Option<Range<u64>>> {
    if offset >= limit {
        return Ok(None);
    }
    let start = match rustix::fs::seek(file, SeekFrom::Data(offset)) {
        Ok(start) => start,
        // Nothing but a hole is left.
        Err(Errno::NXIO) => return Ok(None),
        // The file system does not report holes. A disk error shows up in the read.
        Err(_) => return Ok(Some(offset..limit)),
    };
    let end = rustix::fs::seek(file, SeekFrom::Hole(start))?;
    Ok((start < limit).then_some(start..end.min(limit)))
}

/// Copies the bytes `start..end` of one file to the same offsets in the other.
pub(super) fn copy_range(mut from: &File, mut to: &File, start: u64, end: u64) -> io::Result<()> {
    from.seek(io::SeekFrom::Start(start))?;
    to.seek(io::SeekFrom::Start(start))?;
    // The kernel copies where it can. A file that is truncated meanwhile has fewer bytes.
    io::copy(&mut from.take(end - start), &mut to)?;
    Ok(())
}

/// Opens `file` again, for reads that bypass the page cache. They must be aligned to 4 KiB.
#[cfg(target_os = "linux")]
pub fn open_uncached(file: &File) -> io::Result<File> {
    use rustix::fs::{Advice, OFlags, fadvise, fcntl_getfl, fcntl_setfl};

    let file = reopen(file)?;
    if fcntl_setfl(&file, fcntl_getfl(&file)? | OFlags::DIRECT).is_err() {
        fadvise(&file, 0, None, Advice::DontNeed)?;
    }
    Ok(file)
}

/// Only Linux has `O_DIRECT`.
#[cfg(not(target_os = "linux"))]
pub fn open_uncached(file: &File) -> io::Result<File> {
    reopen(file)
}

/// Opens the file at `path` with `O_DIRECT`, if its file system allows that. Unlike
/// [`open_uncached`], never drops cached pages, which may be the last copy of a bad block.
#[cfg(target_os = "linux")]
pub fn open_direct(path: &Path) -> Option<File> {
    use std::os::unix::fs::OpenOptionsExt;

    let direct = rustix::fs::OFlags::DIRECT.bits().cast_signed();
    File::options().read(true).custom_flags(direct).open(path).ok()
}

/// Only Linux has `O_DIRECT`.
#[cfg(not(target_os = "linux"))]
pub fn open_direct(_path: &Path) -> Option<File> {
    None
}

/// Reflinks all blocks of `from` into `to`. Returns `false` if the file system cannot do that.
#[cfg(target_os = "linux")]
pub(super) fn share_blocks(to: &File, from: &File) -> bool {
    rustix::fs::ioctl_ficlone(to, from).is_ok()
}

/// Only Linux shares the blocks of files that are open.
#[cfg(not(target_os = "linux"))]
pub(super) fn share_blocks(_to: &File, _from: &File) -> bool {
    false
}

/// Reopens the file with an offset of its own, even if it was unlinked. Without `/proc`, or if this
/// process has a lease on the file, duplicates the descriptor. Only one thread then uses the offset.
#[cfg(target_os = "linux")]
pub(super) fn reopen(file: &File) -> io::Result<File> {
    use std::io::ErrorKind::{NotFound, WouldBlock};
    use std::os::unix::fs::OpenOptionsExt;

    if super::lease::is_uncontended(file) {
        return file.try_clone();
    }
    // A lease for which another process waits shows only in `WouldBlock`.
    let no_wait = rustix::fs::OFlags::NONBLOCK.bits().cast_signed();
    let path = crate::host::process::procfs::path_of_descriptor(file);
    match File::options().read(true).custom_flags(no_wait).open(path) {
        Err(e) if matches!(e.kind(), NotFound | WouldBlock) => file.try_clone(),
        opened => opened,
    }
}

/// Duplicates the descriptor. The offset is shared, and only one thread uses it.
#[cfg(not(target_os = "linux"))]
pub(super) fn reopen(file: &File) -> io::Result<File> {
    file.try_clone()
}
