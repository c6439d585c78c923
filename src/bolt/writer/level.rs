//! One level of a B+tree under construction: buffers elements and splits them into pages.
//!
//! Invariant: the remainder after a split is never underfull. So underfull content has never been
//! split, and its left neighbour is an old page, with which it can be merged.

use std::borrow::Cow;

use crate::bolt::page::{ELEMENT_SIZE, Element, HEADER, MAX_COUNT, Page};

/// Content larger than this many pages keeps a leaf of its own, and is never copied for the sake
/// of a small neighbour.
pub(super) const LARGE_PAGES: usize = 8;

/// Maximum length in pages to which a leaf is extended to waste less of its last page.
const MAX_SHARED_PAGES: usize = 8;

/// One element of a page.
pub(super) trait Piece {
    /// Minimum number of elements on a non-root page.
    const MIN_COUNT: usize;
    /// True for the elements of a leaf: a branch page needs two children.
    const IS_LEAF: bool = Self::MIN_COUNT == 1;

    /// Returns the element's size on the page in bytes, including its header.
    fn size(&self) -> usize;
}

/// Pieces in key order: those of the next page (`head`), and those after them (`rest`).
pub(super) struct Level<T> {
    page_size: usize,
    /// How much of a page to fill, in bytes.
    fill_bytes: usize,
    /// Elements that are longer than a page share leaves where that saves pages.
    is_dense: bool,
    head: Vec<T>,
    /// Bytes of `head` as a page, including the page header.
    head_size: usize,
    /// `head` takes pieces up to this size: one page, or as many as its content needs anyway.
    head_limit: usize,
    rest: Vec<T>,
    /// Bytes of `rest` as a page, including the page header.
    rest_size: usize,
}

impl<T: Piece> Level<T> {
    /// Creates a level that fills each page up to `fill_bytes` (at least half).
    pub fn new(page_size: usize, fill_bytes: usize) -> Level<T> {
        Level {
            page_size,
            fill_bytes,
            is_dense: false,
            head: Vec::new(),
            head_size: HEADER,
            head_limit: fill_bytes,
            rest: Vec::new(),
            rest_size: HEADER,
        }
    }

    /// Like [`new`](Self::new), but minimises the number of pages. One 5,000-byte value takes two
    /// pages of 4,096 bytes; three such values together take four.
    pub fn dense(page_size: usize, fill_bytes: usize) -> Level<T> {
        Level { is_dense: true, ..Level::new(page_size, fill_bytes) }
    }

    /// Creates an empty level with the same page size and fill.
    pub fn empty_like<U: Piece>(&self) -> Level<U> {
        Level { is_dense: self.is_dense, ..Level::new(self.page_size, self.fill_bytes) }
    }

    /// Returns true if more than an eighth of a multi-page leaf would stay empty.
    fn is_wasteful(&self) -> bool {
        let pages = self.head_limit / self.page_size;
        (2..MAX_SHARED_PAGES).contains(&pages)
            && (self.head_limit - self.head_size) * 8 > self.head_limit
    }

    pub fn is_empty(&self) -> bool {
        self.head.is_empty()
    }

    pub fn len(&self) -> usize {
        self.head.len() + self.rest.len()
    }

    pub fn last(&self) -> Option<&T> {
        self.rest.last().or(self.head.last())
    }

    /// Returns true if all pending content goes on one page.
    pub fn is_one_page(&self) -> bool {
        self.rest.is_empty()
    }

    /// Returns the size in bytes of the pending content as one page, including the header.
    pub fn size(&self) -> usize {
        self.head_size + self.rest_size - HEADER
    }

    /// Returns true if the pending content is too small for a non-root page.
    pub fn is_underfull(&self) -> bool {
        self.is_too_small(self.len(), self.size())
    }

    /// Applies bbolt's threshold of a quarter of a page. For large pages with tiny elements, a
    /// quarter of the maximum element count is enough.
    fn is_too_small(&self, count: usize, size: usize) -> bool {
        count < T::MIN_COUNT || (size < self.page_size / 4 && count < MAX_COUNT / 4)
    }

    fn is_large(&self, size: usize) -> bool {
        size > LARGE_PAGES * self.page_size
    }

    /// Returns true if `head` has room for a piece of this size.
    fn has_room(&self, size: usize) -> bool {
        let count = self.head.len();
        if count < T::MIN_COUNT {
            return true;
        }
        let needs_own_leaf = T::IS_LEAF && self.is_large(self.head_size.max(size));
        if count >= MAX_COUNT || needs_own_leaf {
            return false;
        }
        // An underfull page takes the piece even if it overflows.
        if self.head_size + size <= self.head_limit || self.is_too_small(count, self.head_size) {
            return true;
        }
        // In a dense tree, the piece may use the space that is left on the last overflow page.
        self.is_dense && size <= MAX_SHARED_PAGES * self.page_size && self.is_wasteful()
    }

    pub fn push(&mut self, piece: T) {
        let size = piece.size();
        if self.rest.is_empty() && self.has_room(size) {
            self.head.push(piece);
            self.head_size += size;
            if self.head_size > self.head_limit {
                self.head_limit = self.head_size.next_multiple_of(self.page_size);
            }
        } else {
            self.rest.push(piece);
            self.rest_size += size;
        }
    }

    /// Splits off the next page, if enough content remains after it.
    pub fn split_page(&mut self) -> Option<Vec<T>> {
        if self.rest.is_empty() || self.is_too_small(self.rest.len(), self.rest_size) {
            return None;
        }
        let rest = std::mem::take(&mut self.rest);
        let empty = self.empty_like();
        let head = std::mem::replace(self, empty).head;
        for piece in rest {
            self.push(piece);
        }
        Some(head)
    }

    /// Removes and returns all pieces, in order.
    pub fn take(&mut self) -> Vec<T> {
        let empty = self.empty_like();
        let Level { mut head, rest, .. } = std::mem::replace(self, empty);
        head.extend(rest);
        head
    }

    /// Removes and returns the last piece.
    pub fn pop(&mut self) -> Option<T> {
        let mut pieces = self.take();
        let last = pieces.pop();
        for piece in pieces {
            self.push(piece);
        }
        last
    }

    /// Removes all pieces and returns them as one page, or as two that are balanced so that, if
    /// possible, neither is underfull.
    pub fn flush(&mut self) -> Vec<Vec<T>> {
        let empty = self.empty_like();
        let mut pending = std::mem::replace(self, empty);
        // Move pieces from the end of `head` while the second page is underfull. `moved` holds them
        // in reverse order, and `rest_size` already includes them.
        let mut moved = Vec::new();
        while !pending.rest.is_empty()
            && pending.is_too_small(pending.rest.len() + moved.len(), pending.rest_size)
        {
            if pending.head.len() <= T::MIN_COUNT {
                break;
            }
            let Some(last) = pending.head.last() else {
                break;
            };
            let size = last.size();
            let has_too_few = pending.rest.len() + moved.len() < T::MIN_COUNT;
            let fits = pending.rest_size + size <= pending.page_size
                && !pending.is_too_small(pending.head.len() - 1, pending.head_size - size);
            if !has_too_few && !fits {
                break;
            }
            pending.head_size -= size;
            pending.rest_size += size;
            moved.extend(pending.head.pop());
        }
        let rest: Vec<T> = moved.into_iter().rev().chain(pending.rest).collect();
        if rest.is_empty() {
            vec![pending.head]
        } else if rest.len() < T::MIN_COUNT {
            pending.head.extend(rest);
            vec![pending.head]
        } else {
            vec![pending.head, rest]
        }
    }
}

// The building blocks of the new B+tree: elements to be written, and references to old pages.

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
        OldChild { key: self.claimed, page: None, ..self }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::splitmix::Rng;

    /// An element of a page that has at least `MIN_COUNT` of them.
    #[derive(Debug, Clone, Copy, PartialEq, Eq)]
    struct Element<const MIN_COUNT: usize> {
        number: usize,
        size: usize,
    }

    fn leaf(number: usize, size: usize) -> Element<1> {
        Element { number, size }
    }

    fn branch(number: usize, size: usize) -> Element<2> {
        Element { number, size }
    }

    impl<const MIN_COUNT: usize> Piece for Element<MIN_COUNT> {
        const MIN_COUNT: usize = MIN_COUNT;

        fn size(&self) -> usize {
            self.size
        }
    }

    fn size<T: Piece>(page: &[T]) -> usize {
        HEADER + page.iter().map(Piece::size).sum::<usize>()
    }

    fn is_too_small<T: Piece>(page: &[T], page_size: usize) -> bool {
        Level::<T>::new(page_size, page_size).is_too_small(page.len(), size(page))
    }

    /// Pushes all pieces and cuts as the builder does. Returns the pages, those of the flush last.
    fn pages<T: Piece + Copy + std::fmt::Debug>(page_size: usize, all: &[T]) -> Vec<Vec<T>> {
        let largest = all.iter().map(Piece::size).max().unwrap_or(0);
        let mut level = Level::new(page_size, page_size);
        let mut pages = Vec::new();
        for &piece in all {
            level.push(piece);
            while let Some(page) = level.split_page() {
                assert!(!level.is_underfull(), "too little is left behind {page:?}");
                pages.push(page);
            }
            assert_eq!(level.last().map(Piece::size), Some(piece.size()));
            // Pending content never grows far beyond one page plus the minimum remainder.
            assert!(level.size() <= 2 * page_size + 4 * largest);
        }
        pages.extend(level.flush());
        assert!(level.is_empty());
        pages
    }

    fn sizes(seed: u64, most: usize) -> impl Iterator<Item = usize> {
        let mut rng = Rng::new(seed);
        std::iter::repeat_with(move || 17 + rng.below(most))
    }

    #[test]
    fn every_page_is_neither_too_full_nor_too_empty() {
        for seed in 0..400 {
            let page_size = 512;
            let most = [10, 60, 200, 500, 2000, 9000][seed as usize % 6];
            let count = 1 + seed as usize % 90;
            let sizes: Vec<_> = sizes(seed, most).take(count).collect();
            let leaves: Vec<_> = sizes.iter().enumerate().map(|(n, &s)| leaf(n, s)).collect();
            let found = pages(page_size, &leaves);
            assert_eq!(found.concat(), leaves);
            for page in &found {
                // A run has several pages only for a single piece, to avoid an underfull page, or
                // if its last piece needs no further page.
                let (last, before) = page.split_last().expect("no page is empty");
                let runs = |page: &[Element<1>]| size(page).div_ceil(page_size);
                let fits = runs(page) == 1 || before.is_empty();
                let fits = fits || is_too_small(before, page_size) || runs(before) == runs(page);
                assert!(fits, "{last:?} does not fit in {page:?}");
                if page.iter().any(|p| p.size > LARGE_PAGES * page_size) {
                    assert_eq!(page.len(), 1, "large, and not alone: {page:?}");
                }
            }
            let branches: Vec<_> = sizes.iter().enumerate().map(|(n, &s)| branch(n, s)).collect();
            let found = pages(page_size, &branches);
            assert_eq!(found.concat(), branches);
            for page in &found {
                assert!(page.len() >= 2 || found.len() == 1, "{found:?}");
            }
        }
    }

    #[test]
    fn content_that_fits_one_page_is_not_split() {
        for total in 2..40 {
            let fits = vec![leaf(0, (512 - HEADER) / total); total];
            assert_eq!(pages(512, &fits).len(), 1);
        }
        // One byte more makes two, and neither is too small.
        let mut more = vec![leaf(0, 31); 16];
        assert_eq!(size(&more), 512);
        more.push(leaf(1, 17));
        let found = pages(512, &more);
        assert_eq!(found.len(), 2);
        assert!(found.iter().all(|page| !is_too_small(page, 512)));
    }

    #[test]
    fn no_page_has_more_elements_than_bbolt_can_write() {
        let many = vec![leaf(0, 17); 3 * MAX_COUNT + 5];
        let found = pages(16 << 20, &many);
        assert!(found.iter().all(|page| page.len() <= MAX_COUNT));
        assert!(found.iter().all(|page| page.len() >= MAX_COUNT / 4));
        assert_eq!(found.concat().len(), many.len());
    }

    #[test]
    fn pop_removes_the_last_piece() {
        let mut level = Level::new(512, 512);
        for n in 0..3 {
            level.push(branch(n, 400));
        }
        assert!(!level.is_one_page());
        assert_eq!(level.pop(), Some(branch(2, 400)));
        assert_eq!((level.len(), level.size()), (2, 816));
        assert_eq!(level.take(), [branch(0, 400), branch(1, 400)]);
        assert_eq!(level.pop(), None);
    }
}
