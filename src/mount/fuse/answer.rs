//! Sends FUSE replies, and logs corruption.

use fuser::{Errno, INodeNo, ReplyAttr, ReplyEmpty, ReplyEntry, ReplyXattr};

use super::convert::{GENERATION, errno, file_attr, ino, ttl};
use crate::fs::vfs::{Attr, Error, Result, Vfs};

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
