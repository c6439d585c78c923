//! Orphaned pages: intact but unreachable pages, assembled into subtrees by following branch and
//! bucket links. The root of each subtree has lost its parent.
//!
//! Only a proof reattaches a subtree. The others go to `lost+found`, unless a guess takes
//! them.

use super::pages::Pages;
use super::walk::Link;
use crate::bolt::bucket::BucketRef;
use crate::bolt::page::{FIRST_DATA_PAGE, Page};
use crate::bolt::pageset::PageSet;
use crate::bolt::readahead::Scan;
use crate::bolt::snapshot::MAX_LEVELS;

/// An orphaned subtree of intact pages.
#[derive(Clone, Copy)]
pub(super) struct Orphan<'a> {
    /// Its root page.
    pub page: Page<'a>,
    /// Levels of branch pages above the leaves.
    pub height: usize,
    /// The first and the last key in it.
    pub first: &'a [u8],
    pub last: &'a [u8],
}

/// Returns the first page of each intact run in `among` that is not in `reached`.
pub(super) fn intact_pages(
    pages: &Pages<'_>,
    reached: &PageSet,
    among: &dyn Fn(u64) -> bool,
    tick: &dyn Fn(),
) -> PageSet {
    let mut intact = PageSet::new();
    let mut pgid = FIRST_DATA_PAGE;
    let is_free = |pgid| pgid < pages.end && !reached.contains(pgid) && among(pgid);
    let mut scan = Scan::new(pages.pager());
    while pgid < pages.end {
        tick();
        scan.advance(pgid, is_free);
        if is_free(pgid)
            && let Some(page) = pages.intact_page(pgid)
        {
            intact.insert(pgid);
            pgid += u64::from(page.overflow());
        }
        pgid += 1;
    }
    intact
}

/// Iterates over the subtrees that these intact pages form, by root page ID. There may be as many
/// as there are pages, so they are built lazily.
///
/// Some pages may be in no subtree: a link can point to a page that an ancestor's key range rules
/// out, and links can form a cycle.
pub(super) fn trees<'a>(pages: Pages<'a>, intact: &PageSet) -> impl Iterator<Item = Orphan<'a>> {
    let mut has_parent = PageSet::new();
    let mut scan = Scan::new(pages.pager());
    for pgid in intact.iter() {
        scan.advance(pgid, |pgid| intact.contains(pgid));
        let Some(page) = pages.intact_page(pgid) else {
            continue;
        };
        for link in links(page) {
            if intact.contains(link.pgid)
                && pages.intact_page(link.pgid).is_some_and(|below| link.fits(&below))
            {
                has_parent.insert(link.pgid);
            }
        }
    }
    intact
        .iter()
        .filter(move |&pgid| !has_parent.contains(pgid))
        .filter_map(move |pgid| tree(&pages, pgid))
}

/// Iterates over the links of an intact page.
fn links(page: Page<'_>) -> impl Iterator<Item = Link<'_>> {
    (0..page.count()).filter_map(move |index| {
        if !page.is_leaf() {
            return Link::of(page, index);
        }
        let element = page.leaf(index).ok().filter(|e| e.is_bucket())?;
        let bucket = BucketRef::read(&element, page.pgid()).ok()?;
        (!bucket.is_inline()).then(|| Link::to_root(element.offset, bucket.root))
    })
}

/// Returns the subtree below the intact page `pgid`, or `None` if none of its leaves is readable.
pub(super) fn tree<'a>(pages: &Pages<'a>, pgid: u64) -> Option<Orphan<'a>> {
    let page = pages.intact_page(pgid)?;
    Some(Orphan {
        page,
        height: height(pages, page)?,
        first: page.key(0).ok()?,
        last: last_key(pages, page)?,
    })
}

/// Returns child `index` of `branch` if it is readable and starts with the key of its link. Any
/// other page there is stale, and says nothing about the subtree.
pub(super) fn linked_child<'a>(
    pages: &Pages<'a>,
    branch: Page<'a>,
    index: usize,
) -> Option<Page<'a>> {
    let child = branch.child(index).ok()?;
    pages.page(child.pgid).ok().filter(|page| page.key(0).is_ok_and(|first| first == child.key))
}

/// Returns the number of branch levels from `page` down to its leaves, following the first readable
/// children. Stale children count only if there are no others.
pub(super) fn height<'a>(pages: &Pages<'a>, mut page: Page<'a>) -> Option<usize> {
    for height in 0..MAX_LEVELS {
        if page.is_leaf() {
            return Some(height);
        }
        let children = (0..page.count()).filter_map(|index| page.child(index).ok());
        let readable = children.filter_map(|child| pages.page(child.pgid).ok());
        let linked = (0..page.count()).filter_map(|index| linked_child(pages, page, index));
        page = linked.chain(readable).next()?;
    }
    None
}

/// Returns the last key below `page`, or its own last key if its last child is unreadable or stale.
fn last_key<'a>(pages: &Pages<'a>, mut page: Page<'a>) -> Option<&'a [u8]> {
    for _ in 0..MAX_LEVELS {
        let last = page.count().checked_sub(1)?;
        let key = page.key(last).ok()?;
        if page.is_leaf() {
            return Some(key);
        }
        match linked_child(pages, page, last) {
            Some(below) => page = below,
            None => return Some(key),
        }
    }
    None
}
