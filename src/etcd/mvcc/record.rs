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

pub use crate::etcd::proto::KeyValue;
use crate::etcd::revision::{KEY_LEN, KeyError, Revision};
use crate::value::codec::protobuf::WireError;

const TOMBSTONE: u8 = b't';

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
