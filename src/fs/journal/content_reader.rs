//! Reads written content back from the journal, so that it need not be held in memory as well.

use crate::bolt::{Disk, Map};
use parking_lot::Mutex;
use std::collections::{BTreeSet, TryReserveError};
use std::fmt;
use std::io;
use std::ops::Range;
use std::sync::Arc;

/// The maximum size of a piece in bytes. Verifying one byte requires reading the whole piece.
const MAX_PIECE: usize = 128 << 10;
/// The number of reads past the end of the memory map after which the grown file is mapped again.
/// Mapping costs more than one read, and far less than many.
const REMAP_AFTER: u32 = 32;

/// A reader for content in a journal file. It keeps working after the file is removed.
pub struct ContentReader(Mutex<Source>);

struct Source {
    /// `None` once the file is closed.
    disk: Option<Arc<dyn Disk>>,
    map: Option<Map>,
    /// The number of reads past the end of the map since the file was mapped.
    unmapped_reads: u32,
    /// Offsets of the pieces that the last attempt could not read.
    lost_offsets: BTreeSet<u64>,
}

/// A contiguous part of a file's content, stored in the journal.
#[derive(Debug, Clone, Copy)]
pub struct Piece {
    /// The start offset in the journal.
    at: u64,
    /// The end offset in the content.
    end: u32,
    crc: u32,
}

/// An error from reading written content back.
#[derive(Debug)]
pub enum ReadError {
    /// Memory allocation failed.
    NoMemory,
    /// The content is lost: another program changed or truncated the journal, or the disk is
    /// failing.
    Lost(io::Error),
}

impl ReadError {
    fn from_io(e: io::Error) -> ReadError {
        if e.kind() == io::ErrorKind::UnexpectedEof {
            let why = "the journal was truncated by another program";
            return ReadError::Lost(io::Error::new(e.kind(), why));
        }
        ReadError::Lost(e)
    }

    fn checksum_mismatch() -> ReadError {
        let why = "the journal was changed by another program, or its disk fails";
        ReadError::Lost(io::Error::other(why))
    }
}

impl From<TryReserveError> for ReadError {
    fn from(_: TryReserveError) -> ReadError {
        ReadError::NoMemory
    }
}

impl fmt::Debug for ContentReader {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("ContentReader")
    }
}

impl ContentReader {
    pub(super) fn new(disk: Arc<dyn Disk>) -> ContentReader {
        ContentReader(Mutex::new(Source {
            disk: Some(disk),
            map: None,
            unmapped_reads: 0,
            lost_offsets: BTreeSet::new(),
        }))
    }

    /// Maps the file and closes its descriptor, since a mount can accumulate many old journals.
    /// Call this once the file is removed and no longer appended to.
    pub(super) fn map_and_close(&self) {
        let mut source = self.0.lock();
        let map = source.disk.as_ref().and_then(|disk| disk.map().ok());
        // A file that cannot be mapped stays open.
        if let Some(map) = map {
            source.disk = None;
            source.map.insert(map).close_file();
        }
    }

    /// Closes the file, which releases its lock. All later reads fail.
    pub fn close(&self) {
        let mut source = self.0.lock();
        source.disk = None;
        source.map = None;
    }

    /// Appends the bytes of `piece`, which starts at offset `start` of the content, to `out`.
    ///
    /// # Errors
    /// Allocation fails, or the piece is unreadable or corrupted. `out` is then unchanged.
    pub fn read(&self, piece: Piece, start: u32, out: &mut Vec<u8>) -> Result<(), ReadError> {
        let read = self.try_read(piece, start, out);
        match &read {
            Ok(()) => self.0.lock().mark_readable(piece),
            Err(ReadError::Lost(_)) => {
                self.0.lock().lost_offsets.insert(piece.at);
            }
            Err(ReadError::NoMemory) => {}
        }
        read
    }

    /// Returns true if the last attempt to read one of these pieces failed.
    pub fn has_lost(&self, pieces: &[Piece]) -> bool {
        let source = self.0.lock();
        !source.lost_offsets.is_empty()
            && pieces
                .iter()
                .any(|piece| source.lost_offsets.contains(&piece.at))
    }

    fn try_read(&self, piece: Piece, start: u32, out: &mut Vec<u8>) -> Result<(), ReadError> {
        let len = piece.end.saturating_sub(start) as usize;
        let old_len = out.len();
        out.try_reserve(len)?;
        let range = piece.range(len);
        // I/O can block, so it runs without the lock.
        let (map, disk) = self.0.lock().handles_for(&range);
        let mapped = map.as_ref().and_then(|map| map.get(range));
        if let Some(bytes) = mapped {
            // Copy before verifying: other processes can still write to the file.
            out.extend_from_slice(bytes);
            if crc32fast::hash(&out[old_len..]) == piece.crc {
                return Ok(());
            }
            // The map never recovers bytes that it has lost, but the disk may still have them.
            out.truncate(old_len);
        }
        out.resize(old_len + len, 0);
        let error = match disk {
            Some(disk) => match disk.read_exact_at(&mut out[old_len..], piece.at) {
                Ok(()) if crc32fast::hash(&out[old_len..]) == piece.crc => return Ok(()),
                Ok(()) => ReadError::checksum_mismatch(),
                Err(e) => ReadError::from_io(e),
            },
            None if mapped.is_some() => ReadError::checksum_mismatch(),
            None => ReadError::Lost(io::ErrorKind::NotConnected.into()),
        };
        out.truncate(old_len);
        Err(error)
    }
}

impl Source {
    fn mark_readable(&mut self, piece: Piece) {
        if !self.lost_offsets.is_empty() {
            self.lost_offsets.remove(&piece.at);
        }
    }

    /// Returns the map, which may end before `range`, and the file.
    fn handles_for(&mut self, range: &Range<usize>) -> (Option<Map>, Option<Arc<dyn Disk>>) {
        let is_mapped = self.map.as_ref().is_some_and(|map| range.end <= map.len());
        if !is_mapped {
            self.unmapped_reads += 1;
            if self.unmapped_reads >= REMAP_AFTER {
                // If mapping fails, reads go to the file.
                self.map = self.disk.as_ref().and_then(|disk| disk.map().ok());
                self.unmapped_reads = 0;
            }
        }
        (self.map.clone(), self.disk.clone())
    }
}

impl Piece {
    /// Returns the number of pieces for `len` bytes.
    pub fn count(len: usize) -> usize {
        len.div_ceil(MAX_PIECE)
    }

    /// Splits `data` into pieces. It is at offset `at` in the journal and at `start` in the
    /// content.
    pub fn split(data: &[u8], at: u64, start: u32) -> impl Iterator<Item = Piece> {
        let mut next = at;
        let mut end = start;
        data.chunks(MAX_PIECE).map(move |chunk| {
            let at = next;
            next += chunk.len() as u64;
            // Content is shorter than 2 GiB.
            end += chunk.len() as u32;
            let crc = crc32fast::hash(chunk);
            Piece { at, end, crc }
        })
    }

    /// Returns the range of the piece's `len` bytes in the journal.
    fn range(&self, len: usize) -> Range<usize> {
        let start = usize::try_from(self.at).unwrap_or(usize::MAX);
        start..start.saturating_add(len)
    }

    /// Returns the end offset in the content.
    pub fn end(&self) -> u32 {
        self.end
    }
}
