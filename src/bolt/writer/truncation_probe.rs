//! Detects whether the file was truncated during a commit.
//!
//! The file's length does not reveal this: the commit's own writes extend the file again, leaving
//! zeros in between. But a non-zero byte that nobody writes to has then become zero. So the commit
//! records one such byte after everything it reads, and one at the end of each chunk it writes. If
//! all are unchanged at the end, the file was never truncated before any of them, and the data read
//! was valid.

use crate::bolt::error::{Error, Result};
use crate::bolt::file::Disk;
use crate::bolt::page::FIRST_DATA_PAGE;
use crate::bolt::snapshot::Snapshot;

/// A non-zero byte at a known file offset.
#[derive(Debug, Clone, Copy)]
pub(in crate::bolt) struct TruncationProbe {
    offset: u64,
    byte: u8,
}

impl TruncationProbe {
    /// Returns the last non-zero byte of `bytes`, which start at file offset `offset`.
    pub fn last_of(bytes: &[u8], offset: u64) -> Option<TruncationProbe> {
        // Scan by cache line: usually either many lines are all zeros, or none.
        const LINE: usize = 64;
        let is_zero = |line: &[u8]| line.iter().fold(0, |any, &byte| any | byte) == 0;
        let zeros: usize = bytes
            .rchunks(LINE)
            .take_while(|line| is_zero(line))
            .map(<[u8]>::len)
            .sum();
        let rest = bytes.get(..bytes.len() - zeros)?;
        let at = rest.iter().rposition(|&byte| byte != 0)?;
        Some(TruncationProbe {
            offset: offset + at as u64,
            byte: *rest.get(at)?,
        })
    }

    /// Returns the last non-zero byte of `base` on a page that is not written to. Returns `None` if
    /// a long stretch at the end has none, which no real database does.
    pub fn of_base(
        base: &Snapshot,
        is_written_to: impl Fn(u64) -> bool,
    ) -> Option<TruncationProbe> {
        const MAX_SCANNED_BYTES: u64 = 16 << 20;
        let size = base.page_size() as u64;
        let pages = FIRST_DATA_PAGE..base.meta().hwm.min(base.file_len() / size);
        let mut pages = pages.rev().take((MAX_SCANNED_BYTES / size) as usize);
        pages.find_map(|pgid| {
            let start = pgid * size;
            if is_written_to(pgid) {
                return None;
            }
            let page = base.map().get(start as usize..(start + size) as usize)?;
            TruncationProbe::last_of(page, start)
        })
    }

    /// Returns true if the byte is unchanged.
    ///
    /// # Errors
    /// Any I/O error of `disk`.
    pub fn is_intact(&self, disk: &dyn Disk) -> Result<bool> {
        let mut byte = [0];
        match disk.read_exact_at(&mut byte, self.offset) {
            Ok(()) => Ok(byte == [self.byte]),
            Err(e) if e.kind() == std::io::ErrorKind::UnexpectedEof => Ok(false),
            Err(e) => Err(Error::io("read back what was written", e)),
        }
    }
}
