//! Reads a journal as untrusted input.

use std::collections::{BTreeSet, TryReserveError};
use std::ops::Range;
use std::sync::Arc;
use std::{fmt, io};

use parking_lot::Mutex;

use super::record::{HEADER, Op, Origin, PayloadReader, RECORD};
use crate::bolt::{Disk, Map};

/// Searches a journal with a damaged header for records. Returns `None` if no valid record follows
/// the header.
pub fn without_header(bytes: &[u8]) -> Option<JournalSearch<'_>> {
    parse_record(bytes, HEADER)?;
    Some(JournalSearch::new(bytes, HEADER))
}

/// An iterator over the operations of a journal, up to the first invalid record.
pub struct JournalReader<'a> {
    origin: Origin,
    bytes: &'a [u8],
    at: usize,
    /// The unread operations of the current record.
    unread: PayloadReader<'a>,
}

impl<'a> JournalReader<'a> {
    /// Parses the header. Returns `None` if it is incomplete or invalid.
    pub fn new(bytes: &'a [u8]) -> Option<JournalReader<'a>> {
        Some(JournalReader {
            origin: Origin::read(bytes)?,
            bytes,
            at: HEADER,
            unread: PayloadReader::default(),
        })
    }

    /// Returns a new reader at the first operation of the same journal.
    pub fn again(&self) -> JournalReader<'a> {
        JournalReader { at: HEADER, unread: PayloadReader::default(), ..*self }
    }

    /// Returns the committed state that the operations apply to.
    pub fn origin(&self) -> Origin {
        self.origin
    }

    /// Returns the length of the header and the records read so far.
    pub fn valid_len(&self) -> u64 {
        self.at as u64
    }

    /// Returns the number of bytes after the last record read.
    pub fn rest(&self) -> u64 {
        (self.bytes.len() - self.at) as u64
    }

    /// Returns true if the [rest](Self::rest) is more than a torn write from a crash. Such a
    /// journal must be kept, because it may hold acknowledged edits. Call this after reading all
    /// records.
    pub fn is_damaged(&self) -> bool {
        self.rest() > 0 && is_damage(self.bytes, self.at)
    }

    /// Searches the [rest](Self::rest) for more records. Call this after reading all records.
    pub fn search_rest(&self) -> JournalSearch<'a> {
        JournalSearch::new(self.bytes, self.at)
    }
}

impl<'a> Iterator for JournalReader<'a> {
    type Item = Op<'a>;

    fn next(&mut self) -> Option<Op<'a>> {
        if self.unread.0.is_empty() {
            (self.unread, self.at) = parse_record(self.bytes, self.at)?;
        }
        self.unread.next()
    }
}

/// Returns true if `bytes` start with a journal whose valid records end at `len`.
pub(super) fn is_whole(bytes: &[u8], len: u64) -> bool {
    JournalReader::new(bytes).is_some_and(|mut reader| {
        reader.by_ref().for_each(drop);
        reader.valid_len() == len
    })
}

/// Returns the payload and the end offset of the record at `at`, if it is valid.
fn parse_record(bytes: &[u8], at: usize) -> Option<(PayloadReader<'_>, usize)> {
    let (crc, payload) = read_frame(bytes, at)?;
    if crc != crc32fast::hash(payload) {
        return None;
    }
    let ops = PayloadReader(payload);
    ops.is_valid().then(|| (ops, at + RECORD + payload.len()))
}

// Searches for records after an invalid one. If none follows, the invalid record is a torn write
// from a crash. Otherwise the journal is damaged.

/// A search may hash this many times the length of the journal, plus [`BASE_BUDGET`] bytes. The
/// limit is needed because the journal also holds file content, which can look like the headers of
/// long records.
const BUDGET_FACTOR: u64 = 8;
const BASE_BUDGET: u64 = 64 << 20;
/// The longest payload that the first pass considers, in bytes. Nearly all payloads are shorter,
/// since the kernel writes less at a time. Random bytes often look like the header of a longer one,
/// and hashing all of those would take too long.
pub(super) const USUAL_PAYLOAD: usize = 4 << 20;
/// A block that was never written reads as zeros.
const ZEROS: [u8; 4096] = [0; 4096];

/// An iterator over the operations found after an invalid record. Some records may be missed, and a
/// match may lie inside the content of a file.
pub struct JournalSearch<'a> {
    bytes: &'a [u8],
    /// The offset at which the search began.
    start: usize,
    at: usize,
    /// The longest payload considered after a damaged record, in bytes.
    max_payload_len: usize,
    /// True once a record was found. Otherwise a second pass looks for longer records.
    has_found_record: bool,
    /// True if `at` is the end of the previous record.
    at_boundary: bool,
    /// The operations of the current record that have not been returned yet.
    rest: PayloadReader<'a>,
    /// Number of bytes that may still be hashed.
    budget: u64,
}

impl<'a> JournalSearch<'a> {
    /// Starts a search at `at`, where a record should begin.
    pub(super) fn new(bytes: &'a [u8], at: usize) -> JournalSearch<'a> {
        let budget = (bytes.len() as u64).saturating_mul(BUDGET_FACTOR).saturating_add(BASE_BUDGET);
        JournalSearch {
            bytes,
            start: at,
            at,
            max_payload_len: USUAL_PAYLOAD,
            has_found_record: false,
            at_boundary: true,
            rest: PayloadReader::default(),
            budget,
        }
    }

    /// Returns true if the search stopped at its limit, so that the rest is unknown.
    pub fn gave_up(&self) -> bool {
        self.budget == 0
    }

    /// Finds the next record from `at` on, and returns its first operation.
    fn find_record(&mut self) -> Option<Op<'a>> {
        while self.at < self.bytes.len() && !self.gave_up() {
            if let Some((ops, end)) = self.record_here() {
                self.at = end;
                self.at_boundary = true;
                self.rest = ops;
                return self.rest.next();
            }
            let is_empty = self.bytes[self.at..].starts_with(&ZEROS);
            // No record has the length 0, but the last three zeros may begin a length.
            self.at += if is_empty { ZEROS.len() - 3 } else { 1 };
            self.at_boundary = false;
        }
        None
    }

    /// Returns the record at `at`, or the next one if only its payload is damaged.
    fn record_here(&mut self) -> Option<(PayloadReader<'a>, usize)> {
        let (_, payload) = read_frame(self.bytes, self.at)?;
        if payload.len() > self.max_payload_len && !self.at_boundary {
            return None;
        }
        let here = self.verify_record(self.at);
        if here.is_some() || !self.at_boundary {
            return here;
        }
        // The length field of a damaged record may be intact.
        self.verify_record(self.at + RECORD + payload.len())
    }

    /// Returns the payload and the end offset of the record at `at`, if it is valid.
    fn verify_record(&mut self, at: usize) -> Option<(PayloadReader<'a>, usize)> {
        let (crc, payload) = read_frame(self.bytes, at)?;
        // A payload that does not parse need not be hashed.
        let ops = PayloadReader(payload);
        if !ops.is_valid() {
            return None;
        }
        self.budget = self.budget.saturating_sub(payload.len() as u64);
        let is_valid = !self.gave_up() && crc32fast::hash(payload) == crc;
        is_valid.then(|| (ops, at + RECORD + payload.len()))
    }
}

impl<'a> Iterator for JournalSearch<'a> {
    type Item = Op<'a>;

    fn next(&mut self) -> Option<Op<'a>> {
        if let Some(op) = self.rest.next() {
            return Some(op);
        }
        loop {
            if let Some(op) = self.find_record() {
                self.has_found_record = true;
                return Some(op);
            }
            let is_second_pass = self.max_payload_len == usize::MAX;
            if self.has_found_record || self.gave_up() || is_second_pass {
                return None;
            }
            // The first pass found nothing: search again, for records of any length.
            self.at = self.start;
            self.at_boundary = true;
            self.max_payload_len = usize::MAX;
        }
    }
}

/// Returns the checksum and the payload of the record at `at`, if it is complete and not empty.
fn read_frame(bytes: &[u8], at: usize) -> Option<(u32, &[u8])> {
    let (len, rest) = bytes.get(at..)?.split_first_chunk()?;
    let (crc, rest) = rest.split_first_chunk()?;
    let payload = rest.get(..u32::from_le_bytes(*len) as usize)?;
    (!payload.is_empty()).then_some((u32::from_le_bytes(*crc), payload))
}

/// Returns true if the invalid record at `at` is damage and not a torn write. A crash leaves a
/// truncated record, or zeros mixed with parts of the written data, and no valid record after them.
fn is_damage(bytes: &[u8], at: usize) -> bool {
    if let Some((crc, payload)) = read_frame(bytes, at) {
        // Damage: a correct checksum over an unknown operation, or a complete last record with a
        // wrong checksum. A torn write would lack its end.
        let is_last = at + RECORD + payload.len() == bytes.len();
        let is_complete = is_last && payload.last() != Some(&0);
        if is_complete || crc32fast::hash(payload) == crc {
            return true;
        }
    }
    let mut search = JournalSearch::new(bytes, at);
    search.next().is_some() || search.gave_up()
}

// Reads written content back from the journal, so that it need not be held in memory as well.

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
            && pieces.iter().any(|piece| source.lost_offsets.contains(&piece.at))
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
