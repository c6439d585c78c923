//! A walk over the pages of one bucket. Links are resolved by a [`Follow`]: the survey examines
//! them, and the output follows the plan.

use super::pages::IntactElements;
use crate::bolt::page::{ELEMENT_SIZE, Element, HEADER, NO_PAGE, Page, element_offset};
use crate::bolt::readahead::Pager;

/// A reference to a page, from a branch element, a bucket header or a meta page.
#[derive(Clone, Copy)]
pub struct Link<'a> {
    /// The link's file offset, which identifies it. [`Link::IN_META`] for a meta page.
    pub at: u64,
    /// The target page.
    pub pgid: u64,
    /// Inclusive lower bound of the keys below the page.
    pub low: Option<&'a [u8]>,
    /// Exclusive upper bound of the keys below the page.
    pub high: Option<&'a [u8]>,
    /// The branch page that holds the link.
    pub parent: Option<Page<'a>>,
}

impl<'a> Link<'a> {
    /// Stands for the file offset of the link to the root bucket, which has no element.
    pub const IN_META: u64 = 0;

    /// Creates a link to the root page of a bucket, with an unbounded key range.
    pub fn to_root(at: u64, pgid: u64) -> Link<'a> {
        Link { at, pgid, low: None, high: None, parent: None }
    }

    /// Creates the link of the bucket element at offset `at`, without a target page.
    pub fn without_target(at: u64) -> Link<'a> {
        Link::to_root(at, NO_PAGE)
    }

    /// Returns link `index` of a branch page, without regard to the key range of the page itself.
    pub fn of(page: Page<'a>, index: usize) -> Option<Link<'a>> {
        Link::within(page, index, None, None)
    }

    /// Iterates over the links of a branch page, as [`of`](Self::of) returns them. A leaf has none.
    pub fn all_of(page: Page<'a>) -> impl Iterator<Item = Link<'a>> {
        let count = if page.is_leaf() { 0 } else { page.count() };
        (0..count).filter_map(move |index| Link::of(page, index))
    }

    /// Returns link `index` of a branch page whose keys lie between `low` and `high`.
    pub fn within(
        page: Page<'a>,
        index: usize,
        low: Option<&'a [u8]>,
        high: Option<&'a [u8]>,
    ) -> Option<Link<'a>> {
        let child = page.child(index).ok()?;
        let next = page.child(index + 1).ok();
        Some(Link {
            at: page.offset() + element_offset(index) as u64,
            pgid: child.pgid,
            // A lookup for a key below all branch keys descends into the first child.
            low: if index == 0 { low } else { Some(child.key) },
            high: next.map(|next| next.key).or(high),
            parent: Some(page),
        })
    }

    /// Tells `pager` that a walk follows this link, and then the later ones of its branch page
    /// whose targets `is_wanted` accepts.
    pub(super) fn announce(&self, pager: Pager<'_>, is_wanted: impl Fn(u64) -> bool) {
        if let Some((parent, index)) = self.parent.zip(self.index()) {
            pager.enter_child(&parent, index, is_wanted);
        }
    }

    /// Returns true if the link is in a bucket header, and not in a branch page or a meta page.
    pub fn is_in_bucket_header(&self) -> bool {
        self.parent.is_none() && self.at != Link::IN_META
    }

    /// Returns the link's index in its branch page.
    pub fn index(&self) -> Option<usize> {
        index_in(self.parent?, self.at)
    }

    /// Returns the link's key in its branch page.
    pub fn branch_key(&self) -> Option<&'a [u8]> {
        Some(self.parent?.child(self.index()?).ok()?.key)
    }

    /// Returns true if `page` starts with the link's key, as bbolt keeps it. A link to the root
    /// page of a bucket has no key, and matches any page.
    pub fn matches_first_key(&self, page: &Page<'_>) -> bool {
        let first = page.key(0).ok();
        self.branch_key().is_none_or(|key| Some(key) == first)
    }

    /// Returns true if `key` is in the link's range.
    pub fn contains(&self, key: &[u8]) -> bool {
        self.low.is_none_or(|low| low <= key) && self.high.is_none_or(|high| key < high)
    }

    /// Returns true if the ranges of the two links may have a key in common.
    pub fn overlaps(&self, other: &Link<'_>) -> bool {
        let is_before = |high: Option<&[u8]>, low| high.zip(low).is_some_and(|(h, l)| h <= l);
        !is_before(self.high, other.low) && !is_before(other.high, self.low)
    }

    /// Returns true if all keys of `page` are in the link's range.
    pub fn fits(&self, page: &Page<'_>) -> bool {
        let (Some(first), Some(last)) =
            (page.unmarked_keys().next(), page.unmarked_keys().next_back())
        else {
            return true;
        };
        let (Ok(first), Ok(last)) = (first, last) else {
            return false;
        };
        self.low.is_none_or(|low| low <= first) && self.high.is_none_or(|high| last < high)
    }
}

/// Returns the index of the element of `page` whose header lies at the file offset `at`.
pub(super) fn index_in(page: Page<'_>, at: u64) -> Option<usize> {
    let in_page = at.checked_sub(page.offset())?;
    Some((in_page.checked_sub(HEADER as u64)? / ELEMENT_SIZE as u64) as usize)
}

/// A strategy for resolving links.
pub trait Follow<'a> {
    /// Puts the link's targets into `pages`, in key order: one page, none, or the replacements for
    /// a lost page.
    fn follow(&mut self, link: Link<'a>, pages: &mut Vec<Page<'a>>);

    /// Called when a leaf page is entered. Some of its elements may be corrupted.
    fn enter_leaf(&mut self, _page: &Page<'a>, _intact: &IntactElements) {}
}

impl<'a, F: Follow<'a>> Follow<'a> for &mut F {
    fn follow(&mut self, link: Link<'a>, pages: &mut Vec<Page<'a>>) {
        (**self).follow(link, pages);
    }

    fn enter_leaf(&mut self, page: &Page<'a>, intact: &IntactElements) {
        (**self).enter_leaf(page, intact);
    }
}

/// A page that is being walked.
struct Frame<'a> {
    page: Page<'a>,
    intact: IntactElements,
    next: usize,
    low: Option<&'a [u8]>,
    high: Option<&'a [u8]>,
}

/// An iterator over the trustworthy elements of a bucket, in key order.
pub struct Elements<'a, F> {
    pub follow: F,
    stack: Vec<Frame<'a>>,
    /// A reusable buffer.
    pages: Vec<Page<'a>>,
}

impl<'a, F: Follow<'a>> Elements<'a, F> {
    /// Iterates over the bucket whose root page `link` points to.
    pub fn below(link: Link<'a>, mut follow: F) -> Elements<'a, F> {
        let mut pages = Vec::new();
        follow.follow(link, &mut pages);
        Elements::on(pages, follow)
    }

    /// Iterates over the subtrees of these pages, which are in key order: an inline page, or the
    /// replacements for a lost page.
    pub fn on(pages: Vec<Page<'a>>, follow: F) -> Elements<'a, F> {
        Elements::within(pages, None, None, follow)
    }

    /// Like [`on`](Self::on), for pages whose keys lie between `low` and `high`.
    pub fn within(
        pages: Vec<Page<'a>>,
        low: Option<&'a [u8]>,
        high: Option<&'a [u8]>,
        follow: F,
    ) -> Elements<'a, F> {
        let mut elements = Elements { follow, stack: Vec::new(), pages };
        elements.enter(low, high);
        elements
    }

    /// Pushes the buffered pages on the stack, with the first one on top.
    fn enter(&mut self, low: Option<&'a [u8]>, high: Option<&'a [u8]>) {
        while let Some(page) = self.pages.pop() {
            let intact =
                if page.is_leaf() { IntactElements::of(&page) } else { IntactElements::All };
            if page.is_leaf() {
                self.follow.enter_leaf(&page, &intact);
            }
            self.stack.push(Frame { page, intact, next: 0, low, high });
        }
    }
}

impl<'a, F: Follow<'a>> Iterator for Elements<'a, F> {
    type Item = Element<'a>;

    fn next(&mut self) -> Option<Element<'a>> {
        loop {
            let frame = self.stack.last_mut()?;
            let position = frame.next;
            let Some(index) = frame.intact.index(&frame.page, position) else {
                self.stack.pop();
                continue;
            };
            frame.next += 1;
            if frame.page.is_leaf() {
                match frame.page.leaf(index) {
                    Ok(element) => return Some(element),
                    Err(_) => continue,
                }
            }
            let Some(link) = Link::within(frame.page, index, frame.low, frame.high) else {
                continue;
            };
            self.follow.follow(link, &mut self.pages);
            self.enter(link.low, link.high);
        }
    }
}
