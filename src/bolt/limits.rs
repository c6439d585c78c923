//! bbolt's size limits for keys, values and files.

use super::error::EditError;
use super::page::ELEMENT_SIZE;

/// Maximum key length in bytes (bbolt's `MaxKeySize`). A longer key written by another program can
/// still be read.
pub const MAX_KEY: usize = 32_768;

/// Maximum size in bytes of an element's header, key and value together. bbolt reads them through
/// one slice, which must be shorter than 2 GiB.
pub(crate) const MAX_ELEMENT: usize = (1 << 31) - 1;

/// Maximum value length in bytes that is valid with a key of any length.
pub const MAX_VALUE: u64 = (MAX_ELEMENT - ELEMENT_SIZE - MAX_KEY) as u64;

/// Smallest file that bbolt opens, in bytes: it reads that many to find the meta pages.
pub(crate) const MIN_FILE: u64 = 4096;

/// The treatment of a key that is longer than [`MAX_KEY`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum LongKey {
    /// For a plain key that may be new, which bbolt would refuse too. `BucketMut::put` passes this
    /// for existing keys as well: only a commit tells the two apart.
    Refuse,
    /// For a key that a commit has found to exist, and for the name of a bucket.
    Accept,
}

/// Verifies that bbolt can read back an element with this key and a value of `value_len` bytes.
pub(super) fn verify(key: &[u8], value_len: usize, long_key: LongKey) -> Result<(), EditError> {
    if key.is_empty() {
        return Err(EditError::EmptyKey);
    }
    if long_key == LongKey::Refuse && key.len() > MAX_KEY {
        return Err(EditError::KeyTooLong { len: key.len(), most: MAX_KEY });
    }
    let size = ELEMENT_SIZE.checked_add(key.len());
    match size.and_then(|size| size.checked_add(value_len)) {
        Some(size) if size <= MAX_ELEMENT => Ok(()),
        _ => Err(EditError::ValueTooLong { len: value_len }),
    }
}
