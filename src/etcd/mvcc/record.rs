//! The records of bucket `key`: one for each change of a key that etcd has made.
//!
//! ```text
//! record key   main revision (8 bytes, big-endian) '_' sub-revision (8 bytes)
//!              ['t' for a tombstone]
//! record value KeyValue: 1 key, 2 create_revision, 3 mod_revision, 4 version, 5 value, 6 lease;
//!              a field that is zero is left out
//! ```
//!
//! Records are in the order of their revisions. The value of a tombstone holds field 1 alone.

use std::fmt;

use crate::codec::protobuf::{Fields, WireError, put_bytes, put_number};
use crate::view::plural;

/// Bytes of a record's key, without the mark of a tombstone.
pub const KEY_LEN: usize = 17;
const SEPARATOR: u8 = b'_';
const TOMBSTONE: u8 = b't';

/// When a change was made: `main` counts transactions, `sub` the changes within one.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub struct Revision {
    /// The transaction.
    pub main: i64,
    /// The change within it, from 0.
    pub sub: i64,
}

impl Revision {
    /// The first change of transaction `main`.
    pub fn first_of(main: i64) -> Revision {
        Revision { main, sub: 0 }
    }

    /// As etcd stores it: in a record's key, and in bucket `meta`.
    pub fn to_bytes(self) -> [u8; KEY_LEN] {
        let mut bytes = [SEPARATOR; KEY_LEN];
        let (main, sub) = (self.main.to_be_bytes(), self.sub.to_be_bytes());
        bytes[..8].copy_from_slice(&main);
        bytes[9..].copy_from_slice(&sub);
        bytes
    }

    /// Reads what [`to_bytes`](Self::to_bytes) makes.
    ///
    /// # Errors
    /// What is wrong with it.
    pub fn from_bytes(bytes: &[u8]) -> Result<Revision, KeyError> {
        let (main, rest) = bytes
            .split_first_chunk()
            .ok_or(KeyError::Length(bytes.len()))?;
        let (&[separator], rest) = rest
            .split_first_chunk()
            .ok_or(KeyError::Length(bytes.len()))?;
        let sub = rest.try_into().map_err(|_| KeyError::Length(bytes.len()))?;
        if separator != SEPARATOR {
            return Err(KeyError::Separator(separator));
        }
        let (main, sub) = (i64::from_be_bytes(*main), i64::from_be_bytes(sub));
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
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct RecordKey {
    /// When the change was made.
    pub revision: Revision,
    /// The change is a deletion.
    pub is_tombstone: bool,
}

impl RecordKey {
    /// As stored.
    pub fn to_bytes(self) -> Vec<u8> {
        let mut bytes = self.revision.to_bytes().to_vec();
        if self.is_tombstone {
            bytes.push(TOMBSTONE);
        }
        bytes
    }

    /// Reads the key of a record.
    ///
    /// # Errors
    /// What is wrong with it. etcd does not start with such a key.
    pub fn from_bytes(bytes: &[u8]) -> Result<RecordKey, KeyError> {
        let (revision, is_tombstone) = match bytes.split_at_checked(KEY_LEN) {
            None => return Err(KeyError::Length(bytes.len())),
            Some((revision, [])) => (revision, false),
            Some((revision, &[TOMBSTONE])) => (revision, true),
            Some((_, &[mark])) => return Err(KeyError::Mark(mark)),
            Some(_) => return Err(KeyError::Length(bytes.len())),
        };
        Ok(RecordKey {
            revision: Revision::from_bytes(revision)?,
            is_tombstone,
        })
    }
}

/// What is wrong with the key of a record.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum KeyError {
    /// It has neither 17 bytes nor 18.
    Length(usize),
    /// Another byte stands where `_` must be.
    Separator(u8),
    /// The 18th byte is not `t`.
    Mark(u8),
    /// A revision below zero.
    Negative,
}

impl fmt::Display for KeyError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            KeyError::Length(len) => {
                let len = plural::count(*len as u64, "byte");
                write!(f, "the key has {len} instead of 17 or 18")
            }
            KeyError::Separator(byte) => {
                write!(f, "byte 9 of the key is 0x{byte:02x} instead of '_'")
            }
            KeyError::Mark(byte) => write!(f, "byte 18 of the key is 0x{byte:02x} instead of 't'"),
            KeyError::Negative => f.write_str("the key has a revision below zero"),
        }
    }
}

impl std::error::Error for KeyError {}

/// The value of a record: a key of etcd with what it had at that revision.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct KeyValue<'a> {
    /// etcd's key.
    pub key: &'a [u8],
    /// Main revision at which the key was made.
    pub create_revision: i64,
    /// Main revision of this record.
    pub mod_revision: i64,
    /// Puts since the key was made, this one counted.
    pub version: i64,
    /// etcd's value.
    pub value: &'a [u8],
    /// The lease it is attached to; 0 for none.
    pub lease: i64,
}

impl<'a> KeyValue<'a> {
    /// Reads the value of a record.
    ///
    /// # Errors
    /// What is wrong with it. etcd does not start with such a value.
    pub fn from_bytes(bytes: &'a [u8]) -> Result<KeyValue<'a>, WireError> {
        let mut kv = KeyValue::default();
        for field in Fields::new(bytes) {
            let field = field?;
            match field.number {
                1 => kv.key = field.bytes()?,
                2 => kv.create_revision = field.signed()?,
                3 => kv.mod_revision = field.signed()?,
                4 => kv.version = field.signed()?,
                5 => kv.value = field.bytes()?,
                6 => kv.lease = field.signed()?,
                _ => {} // etcd passes over fields that it does not know
            }
        }
        Ok(kv)
    }

    /// The key alone, as a tombstone has it.
    pub fn tombstone(key: &'a [u8]) -> KeyValue<'a> {
        KeyValue {
            key,
            ..KeyValue::default()
        }
    }

    /// As stored.
    pub fn to_bytes(&self) -> Vec<u8> {
        // Six tags, four numbers and two lengths take no more.
        const AROUND: usize = 66;
        let mut out = Vec::with_capacity(
            self.key
                .len()
                .saturating_add(self.value.len())
                .saturating_add(AROUND),
        );
        let bytes = |out: &mut Vec<u8>, field, bytes: &[u8]| {
            if !bytes.is_empty() {
                put_bytes(out, field, bytes);
            }
        };
        let number = |out: &mut Vec<u8>, field, number: i64| {
            if number != 0 {
                put_number(out, field, number.cast_unsigned());
            }
        };
        bytes(&mut out, 1, self.key);
        number(&mut out, 2, self.create_revision);
        number(&mut out, 3, self.mod_revision);
        number(&mut out, 4, self.version);
        bytes(&mut out, 5, self.value);
        number(&mut out, 6, self.lease);
        out
    }
}

/// A record of bucket `key`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Record<'a> {
    /// When, and whether it is a deletion.
    pub key: RecordKey,
    /// What.
    pub kv: KeyValue<'a>,
}

/// Why an element of bucket `key` is not a record.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RecordError {
    /// Its key is wrong.
    Key(KeyError),
    /// Its value is wrong.
    Value(WireError),
    /// It is a bucket.
    Bucket,
}

impl fmt::Display for RecordError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            RecordError::Key(e) => e.fmt(f),
            RecordError::Value(e) => write!(f, "the value cannot be decoded: {e}"),
            RecordError::Bucket => f.write_str("a bucket stands where a record must be"),
        }
    }
}

impl std::error::Error for RecordError {}

impl<'a> Record<'a> {
    /// Reads an element of bucket `key`.
    ///
    /// # Errors
    /// What is wrong with it.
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
