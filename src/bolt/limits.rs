//! bbolt's size limits for keys, values and files.

use super::error::EditError;
use super::page::HEADER;

/// Maximum key length in bytes (bbolt's `MaxKeySize`). A longer key written by another program can
/// still be read.
pub const MAX_KEY: usize = 32_768;

/// Maximum size in bytes of an element's header, key and value together. bbolt reads them through
/// one slice, which must be shorter than 2 GiB.
pub const MAX_ELEMENT: usize = (1 << 31) - 1;

/// Maximum value length in bytes that is valid with a key of any length.
pub const MAX_VALUE: u64 = (MAX_ELEMENT - HEADER - MAX_KEY) as u64;

/// Smallest file that bbolt opens, in bytes: it reads that many to find the meta pages.
pub const MIN_FILE: u64 = 4096;

/// Verifies that bbolt can read back an element with this key and a value of `value` bytes. An
/// overlong key is accepted if it already exists.
pub(super) fn verify(key: &[u8], value: usize, is_new: bool) -> Result<(), EditError> {
    if key.is_empty() {
        return Err(EditError::EmptyKey);
    }
    if is_new && key.len() > MAX_KEY {
        let (len, most) = (key.len(), MAX_KEY);
        return Err(EditError::KeyTooLong { len, most });
    }
    let size = HEADER.checked_add(key.len());
    match size.and_then(|size| size.checked_add(value)) {
        Some(size) if size <= MAX_ELEMENT => Ok(()),
        _ => Err(EditError::ValueTooLong { len: value }),
    }
}
