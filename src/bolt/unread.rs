//! The mark with which a rescue copy fills each page that the disk could not read.
//!
//! ```text
//! boltfs: unread 0000000000005000      32 bytes with the line feed, repeated
//! ```
//!
//! The number is the offset of the page in its file. A page is *marked* only if it starts with the
//! line for its own offset, so a value that holds a rescue copy of another file is no damage. For
//! the same reason, marked bytes must never be copied to another offset: they would pass for data.

use std::ops::Range;

/// The start of each line.
pub(crate) const PREFIX: &[u8] = b"boltfs: unread ";

/// Returns the line for the page at `offset`.
pub(crate) fn line(offset: u64) -> Vec<u8> {
    [PREFIX, format!("{offset:016x}\n").as_bytes()].concat()
}

/// Returns true if `page`, which lies at `offset` in its file, is marked.
#[inline]
pub(crate) fn is_marked(page: &[u8], offset: u64) -> bool {
    page.starts_with(PREFIX) && page.starts_with(&line(offset))
}

/// Says that page `pgid` is marked. The disk of the copy itself is not at fault.
pub(super) fn describe(pgid: u64) -> String {
    format!("page {pgid} could not be read when this rescue copy was made")
}

/// Returns the ID of the first marked page that has a byte of `range`. `range` counts from the
/// start of `pages`, which lie at the page boundary `offset` of their file.
pub(super) fn first_marked(
    pages: &[u8],
    offset: u64,
    page_size: usize,
    range: Range<usize>,
) -> Option<u64> {
    if range.is_empty() {
        return None;
    }
    let first = range.start - range.start % page_size;
    let mut starts = (first..range.end.min(pages.len())).step_by(page_size);
    let start = starts.find(|&start| is_marked(&pages[start..], offset + start as u64))?;
    Some((offset + start as u64) / page_size as u64)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_mark_of_the_own_offset_counts() {
        assert_eq!(line(0x5000), b"boltfs: unread 0000000000005000\n");
        let pages = [vec![1; 512], line(1536).repeat(16), line(1536).repeat(16)].concat();
        assert_eq!(first_marked(&pages, 1024, 512, 0..1536), Some(3));
        assert_eq!(first_marked(&pages, 1024, 512, 1023..1024), Some(3));
        for beside in [0..512, 600..600, 1024..9999] {
            assert_eq!(first_marked(&pages, 1024, 512, beside), None);
        }
    }
}
