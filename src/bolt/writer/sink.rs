//! The page sink: allocates and encodes new pages, and writes them in large sequential chunks.

use super::level::{BranchItem, LeafItem, Piece, element_headers};
use crate::bolt::allocator::Allocator;
use crate::bolt::error::{Damage, Error, Limit, Result};
use crate::bolt::file::Disk;
use crate::bolt::freelist;
use crate::bolt::limits::MAX_ELEMENT;
use crate::bolt::page::{BRANCH, ELEMENT_SIZE, FIRST_DATA_PAGE, FREELIST, HEADER, Header, LEAF};
use crate::bolt::pageset::PageSet;
use crate::bolt::snapshot::Snapshot;

/// Bytes that are gathered before they are written.
const BUFFER_SIZE: usize = 1 << 20;
/// Data of at least this many bytes bypasses the buffer.
const MIN_UNBUFFERED: usize = 256 << 10;

/// Writes runs of pages.
pub(super) struct Sink<'d> {
    disk: &'d dyn Disk,
    page_size: usize,
    allocator: Allocator,
    /// Every page that this transaction wrote.
    written: PageSet,
    /// Bytes not yet on the disk, and the offset in the file where they belong.
    buffer: Vec<u8>,
    buffer_offset: u64,
    /// One truncation probe for each chunk written.
    probes: Vec<TruncationProbe>,
}

/// The result of writing all pages.
pub(super) struct Written {
    pub pages: PageSet,
    /// The new high-water mark.
    pub hwm: u64,
    pub probes: Vec<TruncationProbe>,
}

impl<'d> Sink<'d> {
    pub fn new(disk: &'d dyn Disk, page_size: usize, allocator: Allocator) -> Sink<'d> {
        Sink {
            disk,
            page_size,
            allocator,
            written: PageSet::new(),
            buffer: Vec::with_capacity(BUFFER_SIZE),
            buffer_offset: 0,
            probes: Vec::new(),
        }
    }

    pub fn page_size(&self) -> usize {
        self.page_size
    }

    pub fn allocator(&self) -> &Allocator {
        &self.allocator
    }

    pub fn written(&self) -> &PageSet {
        &self.written
    }

    /// Flushes the buffer.
    pub fn finish(mut self) -> Result<Written> {
        self.flush()?;
        Ok(Written { pages: self.written, hwm: self.allocator.hwm(), probes: self.probes })
    }

    /// Allocates a run for `size` bytes and seeks to it. Writing a run twice, or writing a page
    /// that did not come from the allocator, would destroy a committed state.
    /// Returns the run's page ID and overflow count.
    fn begin_run(&mut self, size: usize) -> Result<(u64, u32)> {
        let pages = size.div_ceil(self.page_size) as u64;
        let overflow =
            u32::try_from(pages - 1).map_err(|_| Error::Limit(Limit::PageSize { len: size }))?;
        let pgid = self.allocator.allocate(pages);
        if !self.written.insert_run(pgid, pages) {
            let text = format!("page {pgid} would be written twice");
            return Err(Error::Contradiction(text));
        }
        let offset =
            pgid.checked_mul(self.page_size as u64).ok_or(Error::Limit(Limit::FileSize))?;
        if offset != self.buffer_offset + self.buffer.len() as u64 {
            self.flush()?;
            self.buffer_offset = offset;
        }
        Ok((pgid, overflow))
    }

    fn append(&mut self, bytes: &[u8]) -> Result<()> {
        if bytes.len() >= MIN_UNBUFFERED {
            self.flush()?;
            self.write_through(bytes)
        } else {
            self.buffer.extend_from_slice(bytes);
            if self.buffer.len() >= BUFFER_SIZE {
                self.flush()?;
            }
            Ok(())
        }
    }

    /// Ends a run of `size` bytes: zeros up to the end of its last page.
    fn end_run(&mut self, size: usize) -> Result<()> {
        let padding = size.next_multiple_of(self.page_size) - size;
        self.buffer.resize(self.buffer.len() + padding, 0);
        if self.buffer.len() >= BUFFER_SIZE {
            self.flush()?;
        }
        Ok(())
    }

    /// Reads back a written run and releases it, because nothing refers to it any more.
    pub fn take_back(&mut self, pgid: u64) -> Result<(Header, Vec<u8>)> {
        let (header, bytes) = self.read_back(pgid)?;
        self.written.remove_run(pgid, u64::from(header.overflow) + 1);
        Ok((header, bytes))
    }

    /// Reads a run that was written.
    pub fn read_back(&mut self, pgid: u64) -> Result<(Header, Vec<u8>)> {
        self.flush()?;
        let read = |bytes: &mut [u8]| {
            self.disk
                .read_exact_at(bytes, pgid * self.page_size as u64)
                .map_err(|e| Error::io(format!("read page {pgid} back"), e))
        };
        let mut first = [0; HEADER];
        read(&mut first)?;
        match Header::read(&first) {
            Some(header) if header.id == pgid => {
                let mut bytes = vec![0; (header.overflow as usize + 1) * self.page_size];
                read(&mut bytes)?;
                Ok((header, bytes))
            }
            _ => Err(Error::page(pgid, Damage::Gone)),
        }
    }

    fn flush(&mut self) -> Result<()> {
        let mut buffer = std::mem::take(&mut self.buffer);
        let result = self.write_through(&buffer);
        buffer.clear();
        self.buffer = buffer;
        result
    }

    /// Writes at `buffer_offset` and moves `buffer_offset` past it.
    fn write_through(&mut self, bytes: &[u8]) -> Result<()> {
        if bytes.is_empty() {
            return Ok(());
        }
        self.disk.write_all_at(bytes, self.buffer_offset).map_err(|e| {
            let first = self.buffer_offset / self.page_size as u64;
            Error::io(format!("write the pages from {first} on"), e)
        })?;
        if let Some(probe) = TruncationProbe::last_of(bytes, self.buffer_offset) {
            self.probes.push(probe);
        }
        self.buffer_offset += bytes.len() as u64;
        Ok(())
    }

    fn write_header(&mut self, flags: u16, count: usize, size: usize) -> Result<u64> {
        let too_long = Error::Limit(Limit::PageSize { len: size });
        if size > HEADER + MAX_ELEMENT {
            return Err(too_long);
        }
        let count = u16::try_from(count).map_err(|_| too_long)?;
        let (id, overflow) = self.begin_run(size)?;
        let header = Header { id, flags, count, overflow };
        self.append(&header.to_bytes())?;
        Ok(id)
    }

    /// Writes a leaf page.
    pub fn write_leaf(&mut self, items: &[LeafItem<'_>]) -> Result<u64> {
        let size = HEADER + items.iter().map(Piece::size).sum::<usize>();
        let id = self.write_header(LEAF, items.len(), size)?;
        for header in element_headers(items) {
            self.append(&header)?;
        }
        for item in items {
            self.append(&item.key)?;
            self.append(&item.value)?;
        }
        self.end_run(size)?;
        Ok(id)
    }

    /// Writes a branch page.
    pub fn write_branch(&mut self, entries: &[BranchItem<'_>]) -> Result<u64> {
        let size = HEADER + entries.iter().map(Piece::size).sum::<usize>();
        let id = self.write_header(BRANCH, entries.len(), size)?;
        // An element header is: u32 pos, u32 ksize, u64 child. `pos` is as in `element_headers`.
        let mut pos = ELEMENT_SIZE * entries.len();
        for entry in entries {
            let mut header = [0; ELEMENT_SIZE];
            header[..4].copy_from_slice(&(pos as u32).to_le_bytes());
            header[4..8].copy_from_slice(&(entry.key.len() as u32).to_le_bytes());
            header[8..].copy_from_slice(&entry.pgid.to_le_bytes());
            self.append(&header)?;
            pos = pos + entry.key.len() - ELEMENT_SIZE;
        }
        for entry in entries {
            self.append(&entry.key)?;
        }
        self.end_run(size)?;
        Ok(id)
    }

    /// Writes a freelist of the pages in `free`, without those that the list itself takes.
    pub fn write_freelist(&mut self, free: &mut PageSet) -> Result<u64> {
        let size = freelist::size(free.len() as usize);
        let (id, overflow) = self.begin_run(size)?;
        free.remove_run(id, u64::from(overflow) + 1);
        let count = free.len();
        let is_long = count >= u64::from(freelist::LONG);
        let header = Header {
            id,
            flags: FREELIST,
            count: if is_long { freelist::LONG } else { count as u16 },
            overflow,
        };
        self.append(&header.to_bytes())?;
        if is_long {
            self.append(&count.to_le_bytes())?;
        }
        for pgid in free.iter() {
            self.append(&pgid.to_le_bytes())?;
        }
        // The run may be longer than its content, by the ids of its own pages.
        let used_bytes = freelist::size(count as usize);
        let run_bytes = (overflow as usize + 1) * self.page_size;
        for _ in 0..(run_bytes - used_bytes) / freelist::ID_SIZE {
            self.append(&[0; freelist::ID_SIZE])?;
        }
        Ok(id)
    }
}

// Detects whether the file was truncated during a commit.
//
// The file's length does not reveal this: the commit's own writes extend the file again, leaving
// zeros in between. But a non-zero byte that nobody writes to has then become zero. So the commit
// records one such byte after everything it reads, and one at the end of each chunk it writes. If
// all are unchanged at the end, the file was never truncated before any of them, and the data read
// was valid.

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
        let zeros: usize =
            bytes.rchunks(LINE).take_while(|line| is_zero(line)).map(<[u8]>::len).sum();
        let rest = bytes.get(..bytes.len() - zeros)?;
        let at = rest.iter().rposition(|&byte| byte != 0)?;
        Some(TruncationProbe { offset: offset + at as u64, byte: *rest.get(at)? })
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
            let page = base.pager().bytes().get(start as usize..(start + size) as usize)?;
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
