//! Reading a journal. Nothing in it is trusted.

use super::record::{HEADER, Op, Origin, Payload, RECORD};
use super::search::{self, Search};

/// The records of a journal whose header is damaged. Returns `None` if no record follows the
/// header.
pub fn without_header(bytes: &[u8]) -> Option<Search<'_>> {
    record(bytes, HEADER)?;
    Some(Search::new(bytes, HEADER))
}

/// What a journal holds. Nothing in it is trusted.
pub struct Reader<'a> {
    origin: Origin,
    bytes: &'a [u8],
    at: usize,
    /// The operations of the last record that are not read yet.
    left: Payload<'a>,
}

impl<'a> Reader<'a> {
    /// Reads the header; `None` if the bytes do not start with a whole one.
    pub fn new(bytes: &'a [u8]) -> Option<Reader<'a>> {
        Some(Reader {
            origin: Origin::read(bytes)?,
            bytes,
            at: HEADER,
            left: Payload::default(),
        })
    }

    /// A reader of the same journal, from its first operation on.
    pub fn again(&self) -> Reader<'a> {
        let (at, left) = (HEADER, Payload::default());
        Reader { at, left, ..*self }
    }

    /// Reads the operations of the next record: those that a user has made at once.
    pub fn next_record(&mut self) -> Option<Vec<Op<'a>>> {
        let first = self.next()?;
        Some(std::iter::once(first).chain(self.left.by_ref()).collect())
    }

    /// The state that the operations start from.
    pub fn origin(&self) -> Origin {
        self.origin
    }

    /// Length of the header and of the records read so far.
    pub fn valid_len(&self) -> u64 {
        self.at as u64
    }

    /// Number of bytes after the last record read.
    pub fn rest(&self) -> u64 {
        (self.bytes.len() - self.at) as u64
    }

    /// To be called when all records are read. Returns whether what is [left](Self::rest) is more
    /// than a record that was being written when the machine stopped. Such a journal must be kept:
    /// it may hold edits that were acknowledged.
    pub fn is_damaged(&self) -> bool {
        self.rest() > 0 && search::is_damage(self.bytes, self.at)
    }

    /// To be called when all records are read. Searches what is [left](Self::rest) for more.
    pub fn search_rest(&self) -> Search<'a> {
        Search::new(self.bytes, self.at)
    }
}

impl<'a> Iterator for Reader<'a> {
    type Item = Op<'a>;

    fn next(&mut self) -> Option<Op<'a>> {
        if self.left.0.is_empty() {
            (self.left, self.at) = record(self.bytes, self.at)?;
        }
        self.left.next()
    }
}

/// Whether `bytes` start with a journal whose complete records end at `len`.
pub(super) fn is_whole(bytes: &[u8], len: u64) -> bool {
    Reader::new(bytes).is_some_and(|mut reader| {
        reader.by_ref().for_each(drop);
        reader.valid_len() == len
    })
}

/// The operations of the record at `at`, if there is a right one, and where it ends.
fn record(bytes: &[u8], at: usize) -> Option<(Payload<'_>, usize)> {
    let (crc, payload) = search::frame(bytes, at)?;
    if crc != crc32fast::hash(payload) {
        return None;
    }
    let ops = Payload(payload);
    ops.is_right().then(|| (ops, at + RECORD + payload.len()))
}
