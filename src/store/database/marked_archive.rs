//! The usable part of the rescue copy of an archive: the bytes before its first mark.
//!
//! A decompressor takes a mark for input, and can produce wrong bytes from there on. tar moves the
//! mark to another offset, where it passes for data.

use std::fs::File;
use std::os::unix::fs::FileExt;
use std::path::Path;

use crate::bolt::unread;
use crate::host::text::quote::Quotable;

/// The unit in which a rescue copy marks a file that is no database, in bytes.
pub const MARKED_BLOCK: usize = 4096;

/// Returns the offset of the first marked block of `archive`. A read error ends the search.
pub fn first_mark(archive: &File) -> Option<u64> {
    let mut start = unread::line(0);
    let mut offset = 0;
    loop {
        archive.read_exact_at(&mut start, offset).ok()?;
        if unread::is_marked(&start, offset) {
            return Some(offset);
        }
        offset += MARKED_BLOCK as u64;
    }
}

/// Returns the line for a shell that pipes the first `len` bytes of `archive` into `command`.
pub fn pipe_start(archive: &Path, len: u64, command: &str) -> String {
    format!("head -c {len} {} | {command}", archive.maybe_quote())
}
