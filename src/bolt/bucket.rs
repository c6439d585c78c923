//! The bucket header: the first 16 bytes of the value of a leaf element with the bucket flag.
//!
//! ```text
//! 0 u64 root pgid | 8 u64 sequence | 16 … a whole leaf page, if root is 0 (an inline bucket)
//! ```

use super::error::{Damage, Error, Result};
use super::page::{Element, HEADER, Header, LEAF, Page, u64_at};

/// Size of a bucket header in bytes.
pub const BUCKET_HEADER: usize = 16;
/// Offset of the sequence number in a bucket header.
pub(super) const SEQUENCE_OFFSET: usize = 8;

/// The location of a bucket's content, sufficient to reopen the bucket.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct BucketRef {
    /// Root page, or 0 for an inline bucket.
    pub root: u64,
    /// The bucket's sequence number (u64, wraps).
    pub sequence: u64,
    /// File offset of the value (0 for the root bucket, which has none).
    pub value_offset: u64,
    /// Length of the value in bytes.
    pub value_len: usize,
}

impl BucketRef {
    /// Reads the bucket header of `element`. `pgid` is the page the element is on, for messages.
    ///
    /// # Errors
    /// [`Damage::BucketValue`] for a value of less than 16 bytes, or of less than 32 with root 0.
    pub fn read(element: &Element<'_>, pgid: u64) -> Result<BucketRef> {
        let value = element.value;
        let value_error = || Error::page(pgid, Damage::BucketValue { len: value.len() });
        let root = u64_at(value, 0).ok_or_else(value_error)?;
        let sequence = u64_at(value, SEQUENCE_OFFSET).ok_or_else(value_error)?;
        if root == 0 && value.len() < BUCKET_HEADER + HEADER {
            return Err(value_error());
        }
        let value_offset = element.value_offset;
        Ok(BucketRef { root, sequence, value_offset, value_len: value.len() })
    }

    /// Returns true if the bucket is inline: its only page is stored in its value.
    pub fn is_inline(&self) -> bool {
        self.root == 0
    }
}

/// Parses the page in the value of an inline bucket. `offset` is the value's file offset.
pub(crate) fn inline_page(pgid: u64, value: &[u8], offset: u64) -> Result<Page<'_>> {
    let value_error = || Error::page(pgid, Damage::BucketValue { len: value.len() });
    let image = value.get(BUCKET_HEADER..).ok_or_else(value_error)?;
    let header = Header::read(image).ok_or_else(value_error)?;
    if header.flags != LEAF {
        let want = "an inline leaf page";
        return Err(Error::page(pgid, Damage::WrongKind { found: header.flags, want }));
    }
    Page::new(pgid, Header { overflow: 0, ..header }, offset + BUCKET_HEADER as u64, image)
}
