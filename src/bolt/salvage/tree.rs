//! Reads one version of a bucket, in a file whose links may lead to pages of other transactions.

use super::pages::Pages;
use super::walk::Link;
use crate::bolt::bucket::{BucketRef, inline_page};
use crate::bolt::page::{Element, Page};

/// No real B+tree is this deep.
const MAX_HEIGHT: usize = 32;

/// Returns the top page of the bucket in `element`, which may be inline, if it can be read.
pub(in crate::bolt) fn top_page<'a>(pages: &Pages<'a>, element: &Element<'a>) -> Option<Page<'a>> {
    let pgid = element.offset / pages.page_size as u64;
    if !element.is_bucket() {
        return None;
    }
    let bucket = BucketRef::read(element, pgid).ok()?;
    if bucket.is_inline() {
        inline_page(pgid, element.value, element.value_offset).ok()
    } else {
        pages.page(bucket.root).ok()
    }
}

/// Iterates over the pages on the path from `top` to `key`, as far as each one starts with the key
/// that its parent has for it.
fn path_to<'a>(pages: &Pages<'a>, top: Page<'a>, key: &[u8]) -> impl Iterator<Item = Page<'a>> {
    let below = move |page: &Page<'a>| {
        if page.is_leaf() {
            return None;
        }
        let child = page.child(page.child_for(key).ok()?).ok()?;
        let page = pages.page(child.pgid).ok()?;
        (page.key(0).ok()? == child.key).then_some(page)
    };
    std::iter::successors(Some(top), below).take(MAX_HEIGHT)
}

/// Looks up `key` below the page `top`.
pub(super) fn get<'a>(pages: &Pages<'a>, top: Page<'a>, key: &[u8]) -> Option<Element<'a>> {
    let leaf = path_to(pages, top, key).find(Page::is_leaf)?;
    let Ok(Ok(index)) = leaf.search(key) else {
        return None;
    };
    leaf.leaf(index).ok()
}

/// Returns true if a leaf or a branch page below `top` has `key`.
pub(in crate::bolt) fn mentions(pages: &Pages<'_>, top: Page<'_>, key: &[u8]) -> bool {
    path_to(pages, top, key).any(|page| matches!(page.search(key), Ok(Ok(_))))
}

/// The next part of a bucket.
#[derive(Clone, Copy)]
pub(in crate::bolt) enum Item<'a> {
    Element(Element<'a>),
    /// A subtree that has not been read.
    Subtree(Link<'a>),
}

/// The parts of a bucket in key order. The caller decides which subtrees are read, and must not
/// open a page twice: links may form a cycle.
#[derive(Default)]
pub(in crate::bolt) struct Items<'a> {
    /// The last item is the next one.
    stack: Vec<Item<'a>>,
}

impl<'a> Items<'a> {
    /// Starts at the top page of a bucket. Without one, or with unsorted keys, there are no items.
    pub fn of(top: Option<Page<'a>>) -> Items<'a> {
        let mut items = Items::default();
        if let Some(top) = top.filter(|top| top.verify_order().is_ok()) {
            items.push(top, &Link::to_root(0, top.pgid()));
        }
        items
    }

    pub fn peek(&self) -> Option<Item<'a>> {
        self.stack.last().copied()
    }

    pub fn pop(&mut self) -> Option<Item<'a>> {
        self.stack.pop()
    }

    /// Puts the items of a subtree that was just popped in its place. Returns false if the page is
    /// damaged, or is not the one that the link means.
    pub fn open(&mut self, pages: &Pages<'a>, link: &Link<'a>) -> bool {
        let fits = |page: &Page<'a>| link.fits(page) && link.matches_first_key(page);
        let page = pages.well_formed_page(link.pgid).filter(fits);
        if let Some(page) = page {
            self.push(page, link);
        }
        page.is_some()
    }

    fn push(&mut self, page: Page<'a>, link: &Link<'a>) {
        let items = (0..page.count()).rev().filter_map(|index| {
            if page.is_leaf() {
                page.leaf(index).ok().map(Item::Element)
            } else {
                Link::within(page, index, link.low, link.high).map(Item::Subtree)
            }
        });
        self.stack.extend(items);
    }
}
