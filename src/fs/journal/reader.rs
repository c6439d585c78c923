//! Reads a journal as untrusted input.

use super::record::{HEADER, Op, Origin, PayloadReader, RECORD};
use super::search::{self, JournalSearch};

/// Searches a journal with a damaged header for records. Returns `None` if no valid record follows
/// the header.
pub fn without_header(bytes: &[u8]) -> Option<JournalSearch<'_>> {
    parse_record(bytes, HEADER)?;
    Some(JournalSearch::new(bytes, HEADER))
}

/// An iterator over the operations of a journal, up to the first invalid record.
pub struct Reader<'a> {
    origin: Origin,
    bytes: &'a [u8],
    at: usize,
    /// The unread operations of the current record.
    unread: PayloadReader<'a>,
}

impl<'a> Reader<'a> {
    /// Parses the header. Returns `None` if it is incomplete or invalid.
    pub fn new(bytes: &'a [u8]) -> Option<Reader<'a>> {
        Some(Reader {
            origin: Origin::read(bytes)?,
            bytes,
            at: HEADER,
            unread: PayloadReader::default(),
        })
    }

    /// Returns a new reader at the first operation of the same journal.
    pub fn again(&self) -> Reader<'a> {
        Reader {
            at: HEADER,
            unread: PayloadReader::default(),
            ..*self
        }
    }

    /// Reads the operations of the next record, which form one user action.
    pub fn next_record(&mut self) -> Option<Vec<Op<'a>>> {
        let first = self.next()?;
        Some(std::iter::once(first).chain(self.unread.by_ref()).collect())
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
        self.rest() > 0 && search::is_damage(self.bytes, self.at)
    }

    /// Searches the [rest](Self::rest) for more records. Call this after reading all records.
    pub fn search_rest(&self) -> JournalSearch<'a> {
        JournalSearch::new(self.bytes, self.at)
    }
}

impl<'a> Iterator for Reader<'a> {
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
    Reader::new(bytes).is_some_and(|mut reader| {
        reader.by_ref().for_each(drop);
        reader.valid_len() == len
    })
}

/// Returns the payload and the end offset of the record at `at`, if it is valid.
fn parse_record(bytes: &[u8], at: usize) -> Option<(PayloadReader<'_>, usize)> {
    let (crc, payload) = search::read_frame(bytes, at)?;
    if crc != crc32fast::hash(payload) {
        return None;
    }
    let ops = PayloadReader(payload);
    ops.is_valid().then(|| (ops, at + RECORD + payload.len()))
}
