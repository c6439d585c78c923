//! An MVCC revision, and its bytes in the key of a record and in bucket `meta`.

use std::fmt;

use crate::host::text::plural;

/// The length of a record key without the tombstone mark.
pub const KEY_LEN: usize = 17;
const SEPARATOR: u8 = b'_';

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
