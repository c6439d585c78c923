//! Searches for records after an invalid one. If none follows, the invalid record is a torn write
//! from a crash. Otherwise the journal is damaged.

use super::record::{Op, PayloadReader, RECORD};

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
        let budget = (bytes.len() as u64)
            .saturating_mul(BUDGET_FACTOR)
            .saturating_add(BASE_BUDGET);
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
pub(super) fn read_frame(bytes: &[u8], at: usize) -> Option<(u32, &[u8])> {
    let (len, rest) = bytes.get(at..)?.split_first_chunk()?;
    let (crc, rest) = rest.split_first_chunk()?;
    let payload = rest.get(..u32::from_le_bytes(*len) as usize)?;
    (!payload.is_empty()).then_some((u32::from_le_bytes(*crc), payload))
}

/// Returns true if the invalid record at `at` is damage and not a torn write. A crash leaves a
/// truncated record, or zeros mixed with parts of the written data, and no valid record after them.
pub(super) fn is_damage(bytes: &[u8], at: usize) -> bool {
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
