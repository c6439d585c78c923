//! Sends FUSE replies in the kernel's types, and logs corruption.

use std::time::Duration;

use fuser::{
    Errno, FileAttr, FileType, Generation, INodeNo, ReplyAttr, ReplyEmpty, ReplyEntry, ReplyXattr,
    TimeOrNow,
};
use rustix::io::Errno as OsErrno;

use crate::fs::overlay::{Ino, NodeKind};
use crate::fs::vfs::{Attr, Error, Result, SetTime, Vfs};
use crate::host::terminal::logging;

/// Logs why an operation on `at` failed, and returns the error for the kernel.
pub(super) fn log_and_convert(vfs: &Vfs, at: INodeNo, e: Error) -> Errno {
    vfs.note(ino(at), &e);
    errno(e)
}

pub(super) fn empty(vfs: &Vfs, at: INodeNo, result: Result<()>, reply: ReplyEmpty) {
    match result {
        Ok(()) => reply.ok(),
        Err(e) => reply.error(log_and_convert(vfs, at, e)),
    }
}

pub(super) fn entry(vfs: &Vfs, at: INodeNo, result: Result<Attr>, reply: ReplyEntry) {
    match result {
        Ok(attr) => {
            reply.entry(&ttl(vfs, &attr), &file_attr(&attr), GENERATION);
        }
        Err(e) => reply.error(log_and_convert(vfs, at, e)),
    }
}

pub(super) fn attr(vfs: &Vfs, at: INodeNo, result: Result<Attr>, reply: ReplyAttr) {
    match result {
        Ok(attr) => reply.attr(&ttl(vfs, &attr), &file_attr(&attr)),
        Err(e) => reply.error(log_and_convert(vfs, at, e)),
    }
}

pub(super) fn xattr(vfs: &Vfs, at: INodeNo, result: Result<Vec<u8>>, size: u32, reply: ReplyXattr) {
    match result {
        // A size of 0 asks for the length. The longest value is a key in hex: 65,536 bytes.
        Ok(value) if size == 0 => reply.size(value.len() as u32),
        Ok(value) if value.len() <= size as usize => reply.data(&value),
        Ok(_) => reply.error(Errno::ERANGE),
        Err(e) => reply.error(log_and_convert(vfs, at, e)),
    }
}

/// Returns the result of a listing. If any entry was listed the error is dropped: the next READDIR
/// meets it again. The exception is [`Error::Lost`], after which the entries cannot be trusted.
pub(super) fn listing_result(
    vfs: &Vfs,
    at: INodeNo,
    listed: Result<()>,
    has_entries: bool,
) -> std::result::Result<(), Errno> {
    match listed {
        Err(e) if !has_entries || matches!(e, Error::Lost) => Err(log_and_convert(vfs, at, e)),
        _ => Ok(()),
    }
}

// Converts between our types and the kernel's.

/// How long the kernel may cache a name or an attribute: for ever.
const FOREVER: Duration = Duration::from_secs(u32::MAX as u64);
/// Inode numbers are never reused, so the generation is always 0.
pub(super) const GENERATION: Generation = Generation(0);

/// Maps an error to its errno. This is the only such table.
pub(super) fn errno(e: Error) -> Errno {
    match e {
        Error::NotFound => Errno::ENOENT,
        // "Numerical result out of range": revisions have a first and a last one.
        Error::NoRevision => Errno::ERANGE,
        Error::Exists => Errno::EEXIST,
        Error::NotDirectory => Errno::ENOTDIR,
        Error::IsDirectory => Errno::EISDIR,
        Error::NotEmpty => Errno::ENOTEMPTY,
        Error::NotExecutable => Errno::EACCES,
        Error::NotPermitted => Errno::EPERM,
        Error::OtherTree => Errno::EXDEV,
        Error::ReadOnly | Error::EditsStopped => Errno::EROFS,
        Error::NameTooLong => Errno::ENAMETOOLONG,
        Error::Invalid => Errno::EINVAL,
        Error::TooBig => Errno::EFBIG,
        Error::TooManyDirectories => Errno::EOVERFLOW,
        Error::NoAttribute => Errno::ENODATA,
        Error::NotSupported => Errno::EOPNOTSUPP,
        Error::Stale => Errno::ESTALE,
        // These errors were logged where their location is known.
        Error::Damaged(_) | Error::Lost | Error::LostEdit(_) | Error::Incomplete => Errno::EIO,
        Error::NotCommitted | Error::OtherValue => Errno::EIO,
        Error::NoMemory => Errno::ENOMEM,
        // No program sees this one: the edit is repeated on a thread that can wait.
        Error::Busy => Errno::EAGAIN,
        Error::Journal(e) => {
            logging::warn(format!(
                "an edit was refused, because the journal cannot be written: {e}"
            ));
            match OsErrno::from_io_error(&e) {
                Some(OsErrno::NOSPC) => Errno::ENOSPC,
                Some(OsErrno::DQUOT) => Errno::EDQUOT,
                Some(OsErrno::FBIG) => Errno::EFBIG,
                Some(OsErrno::MFILE) => Errno::EMFILE,
                Some(OsErrno::NFILE) => Errno::ENFILE,
                Some(OsErrno::NOMEM) => Errno::ENOMEM,
                _ => Errno::EIO,
            }
        }
    }
}

pub(super) fn ino(ino: INodeNo) -> Ino {
    Ino(ino.0)
}

pub(super) fn file_type(kind: NodeKind) -> FileType {
    match kind {
        NodeKind::Directory => FileType::Directory,
        NodeKind::File => FileType::RegularFile,
    }
}

/// Returns the preferred size of reads and writes in bytes. Many programs size their buffers by it,
/// and each write is a request.
fn block_size(kind: NodeKind) -> u32 {
    match kind {
        NodeKind::Directory => 4 << 10,
        NodeKind::File => 128 << 10,
    }
}

pub(super) fn file_attr(attr: &Attr) -> FileAttr {
    FileAttr {
        ino: INodeNo(attr.ino.0),
        size: attr.size,
        blocks: attr.size.div_ceil(512),
        atime: attr.attrs.atime,
        mtime: attr.attrs.mtime,
        ctime: attr.attrs.ctime,
        crtime: attr.attrs.ctime,
        kind: file_type(attr.kind),
        perm: attr.attrs.mode,
        nlink: attr.nlink,
        uid: attr.attrs.uid,
        gid: attr.attrs.gid,
        rdev: 0,
        blksize: block_size(attr.kind),
        flags: 0,
    }
}

/// Returns how long the kernel may cache `attr`.
pub(super) fn ttl(vfs: &Vfs, attr: &Attr) -> Duration {
    if attr.volatile || vfs.options().view.uncached_attributes { Duration::ZERO } else { FOREVER }
}

pub(super) fn set_time(time: TimeOrNow) -> SetTime {
    match time {
        TimeOrNow::SpecificTime(time) => SetTime::At(time),
        TimeOrNow::Now => SetTime::Now,
    }
}
