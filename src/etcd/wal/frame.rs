//! How records stand in a file of the log.
//!
//! ```text
//! u64, little-endian: bits 0 to 55 length of the record; top byte 0x80 | padding, or 0 without any
//! record             protobuf: 1 kind, 2 checksum, 3 data
//! padding            zeros, up to a multiple of 8
//! ```
//!
//! The file is made longer than its records need. The rest is zeros, so a length of 0 is the end.
//! The checksum is a CRC-32C over the data of all records up to this one. A record of kind 4 stands
//! at the start of each file, and carries the checksum so far.

use std::fmt;

use crate::codec::protobuf::{Fields, WireError, put_bytes, put_number};

/// Bytes before a record. Each record starts at a multiple of it.
pub(super) const UNIT: usize = 8;
const LEN_BITS: u32 = 56;

/// What a record tells.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RecordType {
    /// Which member of which cluster this is.
    Metadata = 1,
    /// A part of the log.
    Entry,
    /// Term, vote, and how far entries are committed.
    HardState,
    /// The checksum so far.
    Checksum,
    /// The log up to an entry is in a snapshot.
    Snapshot,
}

impl RecordType {
    const ALL: [RecordType; 5] = [
        RecordType::Metadata,
        RecordType::Entry,
        RecordType::HardState,
        RecordType::Checksum,
        RecordType::Snapshot,
    ];

    fn of(number: u64) -> Result<RecordType, FrameError> {
        let found = RecordType::ALL
            .into_iter()
            .find(|&kind| kind as u64 == number);
        found.ok_or(FrameError::Kind(number))
    }
}

/// A record of the log.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct WalRecord<'a> {
    pub kind: RecordType,
    pub checksum: u32,
    pub data: &'a [u8],
    /// Where the next one starts.
    pub next: usize,
}

/// Why there is no record at a place.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FrameError {
    /// The file ends before the record does.
    CutOff,
    /// Its bytes are no record.
    Unreadable(WireError),
    /// It is of a kind that is not known.
    Kind(u64),
    /// Its checksum is not that of the records up to it.
    Checksum,
    /// Records before this file are missing.
    Missing,
}

impl fmt::Display for FrameError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            FrameError::CutOff => f.write_str("a record is cut off"),
            FrameError::Unreadable(e) => write!(f, "a record cannot be read: {e}"),
            FrameError::Kind(kind) => write!(f, "a record is of kind {kind}, which is not known"),
            FrameError::Checksum => f.write_str("a checksum is wrong"),
            FrameError::Missing => f.write_str("what comes before this file is missing"),
        }
    }
}

impl std::error::Error for FrameError {}

impl From<WireError> for FrameError {
    fn from(e: WireError) -> FrameError {
        FrameError::Unreadable(e)
    }
}

/// Reads the record that starts at byte `at` of a file; `None` where the file has no more. The
/// checksum is not verified.
pub(super) fn read(file: &[u8], at: usize) -> Option<Result<WalRecord<'_>, FrameError>> {
    let rest = file.get(at..).filter(|rest| !rest.is_empty())?;
    let Some((head, rest)) = rest.split_first_chunk::<UNIT>() else {
        return rest
            .iter()
            .any(|&b| b != 0)
            .then_some(Err(FrameError::CutOff));
    };
    let head = u64::from_le_bytes(*head);
    if head == 0 {
        return None;
    }
    let padding = if head >> 63 == 1 {
        head >> LEN_BITS & 7
    } else {
        0
    };
    let len = head & ((1 << LEN_BITS) - 1);
    let used = usize::try_from(len + padding).unwrap_or(usize::MAX);
    if rest.len() < used {
        return Some(Err(FrameError::CutOff));
    }
    // It is at most `used`.
    let message = rest.get(..len as usize).unwrap_or_default();
    Some(parse(message, at + UNIT + used))
}

fn parse(message: &[u8], next: usize) -> Result<WalRecord<'_>, FrameError> {
    let (mut kind, mut checksum, mut data) = (0, 0, &[][..]);
    for field in Fields::new(message) {
        let field = field?;
        match field.number {
            1 => kind = field.number()?,
            2 => checksum = field.number()? as u32, // a uint32
            3 => data = field.bytes()?,
            _ => {}
        }
    }
    Ok(WalRecord {
        kind: RecordType::of(kind)?,
        checksum,
        data,
        next,
    })
}

/// Writes the records of one file.
pub struct WalWriter {
    checksum: u32,
    bytes: Vec<u8>,
}

impl WalWriter {
    /// Starts a file. `checksum` is that of all records before; 0 for the first file.
    pub fn after(checksum: u32) -> WalWriter {
        let mut writer = WalWriter {
            checksum,
            bytes: Vec::new(),
        };
        writer.put(RecordType::Checksum, None);
        writer
    }

    /// The checksum of all records so far.
    pub fn checksum(&self) -> u32 {
        self.checksum
    }

    /// Appends a record.
    pub fn record(&mut self, kind: RecordType, data: &[u8]) {
        self.checksum = crc32c::crc32c_append(self.checksum, data);
        self.put(kind, Some(data));
    }

    fn put(&mut self, kind: RecordType, data: Option<&[u8]>) {
        let mut record = Vec::new();
        put_number(&mut record, 1, kind as u64);
        put_number(&mut record, 2, self.checksum.into());
        if let Some(data) = data {
            put_bytes(&mut record, 3, data);
        }
        let padding = record.len().next_multiple_of(UNIT) - record.len();
        let mark = if padding == 0 {
            0
        } else {
            0x80 | padding as u64
        };
        let head = record.len() as u64 | mark << LEN_BITS;
        self.bytes.extend(head.to_le_bytes());
        self.bytes.extend(&record);
        self.bytes.resize(self.bytes.len() + padding, 0);
    }

    /// The bytes of the file.
    pub fn into_bytes(self) -> Vec<u8> {
        self.bytes
    }
}
