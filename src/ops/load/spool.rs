//! The spool: the validated input of a load, as a tree of records in a mapped temporary file.
//!
//! ```text
//! 0 u64 kind | 8 u64 line | 16 u64 sequence | 24 u64 key length | 32 u64 body length | key | body
//! ```
//!
//! The body of a key is its value. The body of a bucket is the records of its content, sorted.

use std::borrow::Cow;

use crate::bolt::page::u64_at;
use crate::bolt::{BucketEdit, Edit, Edits, Error, Map, Source};
use crate::host::failure::Failure;

/// Length of a record's header in bytes.
pub(super) const HEADER_LEN: usize = 40;
/// Offset of the line number in a header.
const LINE_OFFSET: usize = 8;
/// Offset of the sequence in a header.
const SEQUENCE_OFFSET: usize = 16;
/// Offset of the key length in a header.
const KEY_LEN_OFFSET: usize = 24;
/// Offset of the body length in a header.
pub(super) const BODY_LEN_OFFSET: usize = 32;

// The values of the field `kind` in a header.
const TAG_VALUE: u64 = 1;
const TAG_IMPLIED: u64 = 2;
const TAG_BUCKET: u64 = 3;
const TAG_BUCKET_WITH_SEQUENCE: u64 = 4;

/// The type of a record.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum SpoolKind {
    /// A key.
    Value,
    /// A bucket that has no line of its own.
    Implied,
    /// A bucket with a line, and the sequence in that line.
    Bucket(Option<u64>),
}

impl SpoolKind {
    /// Returns the header of a record of this kind.
    pub fn header(self, line: u64, key_len: usize, body_len: usize) -> [[u8; 8]; HEADER_LEN / 8] {
        let (tag, sequence) = match self {
            SpoolKind::Value => (TAG_VALUE, 0),
            SpoolKind::Implied => (TAG_IMPLIED, 0),
            SpoolKind::Bucket(None) => (TAG_BUCKET, 0),
            SpoolKind::Bucket(Some(sequence)) => (TAG_BUCKET_WITH_SEQUENCE, sequence),
        };
        [tag, line, sequence, key_len as u64, body_len as u64].map(u64::to_le_bytes)
    }

    fn read(header: &[u8]) -> Option<SpoolKind> {
        match u64_at(header, 0)? {
            TAG_VALUE => Some(SpoolKind::Value),
            TAG_IMPLIED => Some(SpoolKind::Implied),
            TAG_BUCKET => Some(SpoolKind::Bucket(None)),
            TAG_BUCKET_WITH_SEQUENCE => {
                let sequence = u64_at(header, SEQUENCE_OFFSET)?;
                Some(SpoolKind::Bucket(Some(sequence)))
            }
            _ => None,
        }
    }

    /// Returns the sequence that the input gives for a bucket.
    pub fn sequence(self) -> Option<u64> {
        match self {
            SpoolKind::Bucket(sequence) => sequence,
            SpoolKind::Value | SpoolKind::Implied => None,
        }
    }
}

/// A bucket with IDs as keys, for which the input has no sequence, or one below an ID.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LowSequence {
    /// The bucket's path, for a message.
    pub path: String,
    /// The highest ID in the bucket.
    pub highest_id: u64,
    /// The sequence in the input.
    pub sequence: Option<u64>,
}

/// A summary of the input.
#[derive(Debug, Clone, Default)]
pub struct InputSummary {
    /// The number of buckets, including those that have no line.
    pub buckets: u64,
    /// The number of keys.
    pub keys: u64,
    /// The first bucket whose sequence seems to be missing or too low.
    pub low_sequence: Option<LowSequence>,
}

/// The complete input of a load.
pub struct Spool {
    pub(super) map: Map,
    /// The name of the input, for messages.
    pub(super) name: String,
    /// The summary of the input.
    pub summary: InputSummary,
}

impl Spool {
    /// Returns the records of the root bucket.
    pub(super) fn root(&self) -> SpoolRecords<'_> {
        SpoolRecords {
            map: &self.map,
            rest: &self.map,
        }
    }
}

/// Returns the failure for line number `line` of the input `name`.
pub(super) fn bad_line(name: &str, line: u64, why: &dyn std::fmt::Display) -> Failure {
    Failure::new(
        format!("line {line} of {name}: {why}"),
        "Nothing was written. Correct that line, and load again.",
    )
}

/// A key or a bucket.
#[derive(Clone, Copy)]
pub(super) struct SpoolRecord<'a> {
    map: &'a Map,
    pub kind: SpoolKind,
    /// The number of the record's line; for an implied bucket, of the first line inside it.
    pub line: u64,
    pub key: &'a [u8],
    pub body: &'a [u8],
}

impl<'a> SpoolRecord<'a> {
    /// Returns the content of a bucket.
    pub fn children(&self) -> SpoolRecords<'a> {
        SpoolRecords {
            map: self.map,
            rest: self.body,
        }
    }

    /// Returns the edit that creates this key, or this bucket with all its content.
    pub fn edit(&self) -> Edit<'a> {
        if self.kind == SpoolKind::Value {
            return Edit::Put(Cow::Borrowed(self.body));
        }
        Edit::Bucket(BucketEdit {
            source: Source::New,
            sequence: self.kind.sequence(),
            edits: self.children().edits(),
        })
    }
}

/// An iterator over the records of one bucket. An item is an error if the disk of the spool fails.
pub(super) struct SpoolRecords<'a> {
    map: &'a Map,
    rest: &'a [u8],
}

impl<'a> SpoolRecords<'a> {
    /// Returns the edits that fill an empty bucket with these records.
    pub fn edits(self) -> Edits<'a> {
        Box::new(self.map(|record| record.map(|record| (Cow::Borrowed(record.key), record.edit()))))
    }

    fn read(&mut self) -> Option<SpoolRecord<'a>> {
        let (header, rest) = std::mem::take(&mut self.rest).split_at_checked(HEADER_LEN)?;
        let length = |offset| usize::try_from(u64_at(header, offset)?).ok();
        let (key, rest) = rest.split_at_checked(length(KEY_LEN_OFFSET)?)?;
        let (body, rest) = rest.split_at_checked(length(BODY_LEN_OFFSET)?)?;
        self.rest = rest;
        Some(SpoolRecord {
            map: self.map,
            kind: SpoolKind::read(header)?,
            line: u64_at(header, LINE_OFFSET)?,
            key,
            body,
        })
    }
}

impl<'a> Iterator for SpoolRecords<'a> {
    type Item = Result<SpoolRecord<'a>, Error>;

    fn next(&mut self) -> Option<Self::Item> {
        let unreadable = || Error::other("the temporary copy of the input cannot be read");
        if self.map.has_lost_any() {
            return Some(Err(unreadable()));
        }
        if self.rest.is_empty() {
            return None;
        }
        Some(self.read().ok_or_else(unreadable))
    }
}
