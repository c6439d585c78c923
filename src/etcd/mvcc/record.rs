//! The MVCC records in bucket `key`: a revision and an `mvccpb.KeyValue` for each change of a key.
//!
//! ```text
//! record key   main revision (8 bytes, big-endian) '_' sub-revision (8 bytes)
//!              ['t' for a tombstone]
//! record value KeyValue: 1 key, 2 create_revision, 3 mod_revision, 4 version, 5 value, 6 lease;
//!              a zero field is omitted
//! ```
//!
//! Records are sorted by revision. The value of a tombstone has only field 1.

use std::fmt;

pub use crate::etcd::proto::KeyValue;
use crate::host::text::plural;
use crate::value::codec::protobuf::WireError;

/// The length of a record key without the tombstone mark.
pub const KEY_LEN: usize = 17;
const SEPARATOR: u8 = b'_';
const TOMBSTONE: u8 = b't';

/// An MVCC revision: `main` counts transactions, `sub` the changes within one.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub struct Revision {
    /// The transaction.
    pub main: i64,
    /// The change within the transaction, from 0.
    pub sub: i64,
}

impl Revision {
    /// Returns the revision of the first change in transaction `main`.
    pub fn first_of(main: i64) -> Revision {
        Revision { main, sub: 0 }
    }

    /// Encodes the revision as in a record key and in bucket `meta`.
    pub fn to_bytes(self) -> [u8; KEY_LEN] {
        let mut bytes = [SEPARATOR; KEY_LEN];
        let main = self.main.to_be_bytes();
        let sub = self.sub.to_be_bytes();
        bytes[..8].copy_from_slice(&main);
        bytes[9..].copy_from_slice(&sub);
        bytes
    }

    /// Parses the result of [`to_bytes`](Self::to_bytes).
    ///
    /// # Errors
    /// The length or the separator is wrong, or a number is negative.
    pub fn from_bytes(bytes: &[u8]) -> Result<Revision, KeyError> {
        let (main, rest) = bytes.split_first_chunk().ok_or(KeyError::Length(bytes.len()))?;
        let (&[separator], rest) = rest.split_first_chunk().ok_or(KeyError::Length(bytes.len()))?;
        let sub = rest.try_into().map_err(|_| KeyError::Length(bytes.len()))?;
        if separator != SEPARATOR {
            return Err(KeyError::Separator(separator));
        }
        let main = i64::from_be_bytes(*main);
        let sub = i64::from_be_bytes(sub);
        if main < 0 || sub < 0 {
            return Err(KeyError::Negative);
        }
        Ok(Revision { main, sub })
    }
}

impl fmt::Display for Revision {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.sub {
            0 => write!(f, "{}", self.main),
            sub => write!(f, "{}.{sub}", self.main),
        }
    }
}

/// The key of a record.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct RecordKey {
    /// The revision of the change.
    pub revision: Revision,
    /// True if the change is a deletion.
    pub is_tombstone: bool,
}

impl RecordKey {
    /// Encodes the key.
    pub fn to_bytes(self) -> Vec<u8> {
        let mut bytes = self.revision.to_bytes().to_vec();
        if self.is_tombstone {
            bytes.push(TOMBSTONE);
        }
        bytes
    }

    /// Parses the key of a record.
    ///
    /// # Errors
    /// The key is malformed. etcd does not start with such a key.
    pub fn from_bytes(bytes: &[u8]) -> Result<RecordKey, KeyError> {
        let (revision, is_tombstone) = match bytes.split_at_checked(KEY_LEN) {
            None => return Err(KeyError::Length(bytes.len())),
            Some((revision, [])) => (revision, false),
            Some((revision, &[TOMBSTONE])) => (revision, true),
            Some((_, &[mark])) => return Err(KeyError::Mark(mark)),
            Some(_) => return Err(KeyError::Length(bytes.len())),
        };
        Ok(RecordKey { revision: Revision::from_bytes(revision)?, is_tombstone })
    }
}

/// The defect of a malformed record key.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum KeyError {
    /// The length is neither 17 nor 18 bytes.
    #[error("the key has {} instead of 17 or 18", plural::count(*.0 as u64, "byte"))]
    Length(usize),
    /// The 9th byte is not `_`.
    #[error("byte 9 of the key is 0x{0:02x} instead of '_'")]
    Separator(u8),
    /// The 18th byte is not `t`.
    #[error("byte 18 of the key is 0x{0:02x} instead of 't'")]
    Mark(u8),
    /// The main or sub revision is negative.
    #[error("the key has a revision below zero")]
    Negative,
}

impl<'a> KeyValue<'a> {
    /// Returns the value of a tombstone, which has only the key.
    pub fn tombstone(key: &'a [u8]) -> KeyValue<'a> {
        KeyValue { key, ..KeyValue::default() }
    }
}

/// An MVCC record: an element of bucket `key`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Record<'a> {
    /// The revision and the tombstone mark.
    pub key: RecordKey,
    /// The state of the etcd key.
    pub kv: KeyValue<'a>,
}

/// The reason why an element of bucket `key` is not an MVCC record.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum RecordError {
    /// The key is not a revision.
    #[error(transparent)]
    Key(KeyError),
    /// The value is not an `mvccpb.KeyValue`.
    #[error("the value cannot be decoded: {0}")]
    Value(WireError),
    /// The element is a bucket.
    #[error("found a bucket instead of an MVCC record")]
    Bucket,
}

impl<'a> Record<'a> {
    /// Parses an element of bucket `key`.
    ///
    /// # Errors
    /// The element is a bucket, or its key or value is malformed.
    pub fn read(element: &crate::bolt::Element<'a>) -> Result<Record<'a>, RecordError> {
        if element.is_bucket() {
            return Err(RecordError::Bucket);
        }
        Ok(Record {
            key: RecordKey::from_bytes(element.key).map_err(RecordError::Key)?,
            kv: KeyValue::from_bytes(element.value).map_err(RecordError::Value)?,
        })
    }
}

#[cfg(test)]
mod tests;
