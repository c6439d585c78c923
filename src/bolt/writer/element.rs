//! The building blocks of the new B+tree: elements to be written, and references to old pages.

use super::level::Piece;
use crate::bolt::page::{ELEMENT_SIZE, Element, Page};
use std::borrow::Cow;

/// An element of a leaf page to be written.
pub(super) struct LeafItem<'a> {
    pub flags: u32,
    pub key: Cow<'a, [u8]>,
    pub value: Cow<'a, [u8]>,
}

impl<'a> From<Element<'a>> for LeafItem<'a> {
    fn from(element: Element<'a>) -> Self {
        LeafItem {
            flags: element.flags,
            key: Cow::Borrowed(element.key),
            value: Cow::Borrowed(element.value),
        }
    }
}

impl Piece for LeafItem<'_> {
    const MIN_COUNT: usize = 1;

    fn size(&self) -> usize {
        ELEMENT_SIZE + self.key.len() + self.value.len()
    }
}

/// An element of a branch page to be written.
pub(super) struct BranchItem<'a> {
    pub key: Cow<'a, [u8]>,
    pub pgid: u64,
    /// True for a page of the old tree, false for one that this transaction wrote.
    pub old: bool,
}

impl Piece for BranchItem<'_> {
    const MIN_COUNT: usize = 2;

    fn size(&self) -> usize {
        ELEMENT_SIZE + self.key.len()
    }
}

/// Encodes the element headers of a leaf page whose data follows in order, without gaps.
///
/// ```text
/// 0 u32 flags | 4 u32 pos | 8 u32 ksize | 12 u32 vsize
/// ```
pub(super) fn element_headers(items: &[LeafItem<'_>]) -> impl Iterator<Item = [u8; ELEMENT_SIZE]> {
    // `pos` is the distance from an element's own header to its key. It spans this header and all
    // later ones, and the data of all earlier elements, so it is at least `ELEMENT_SIZE`.
    let mut pos = ELEMENT_SIZE * items.len();
    items.iter().map(move |item| {
        let mut header = [0; ELEMENT_SIZE];
        let ksize = item.key.len();
        let vsize = item.value.len();
        // The casts are lossless: `Sink::write_header` limits a page to about 2 GiB, and an inline
        // page is far smaller.
        header[..4].copy_from_slice(&item.flags.to_le_bytes());
        header[4..8].copy_from_slice(&(pos as u32).to_le_bytes());
        header[8..12].copy_from_slice(&(ksize as u32).to_le_bytes());
        header[12..].copy_from_slice(&(vsize as u32).to_le_bytes());
        pos = pos + ksize + vsize - ELEMENT_SIZE;
        header
    })
}

/// A child of a branch page in the old tree.
#[derive(Clone, Copy)]
pub(super) struct OldChild<'a> {
    pub pgid: u64,
    /// The page's actual first key, or `claimed` if the page does not fit between its neighbours.
    pub key: &'a [u8],
    /// The first key according to the parent.
    pub claimed: &'a [u8],
    /// The page, if it can be read and fits in between its neighbours.
    pub page: Option<Page<'a>>,
}

impl<'a> OldChild<'a> {
    /// Returns the child as its parent describes it, so that its page is left untouched.
    pub fn as_claimed(self) -> OldChild<'a> {
        OldChild {
            key: self.claimed,
            page: None,
            ..self
        }
    }
}
