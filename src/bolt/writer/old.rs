//! Defensive reading of the old B+tree: determines which pages are readable and can be trusted.
//!
//! bbolt assumes a well-formed tree, and corrupts one that has a branch key other than the first
//! key below it, a branch with one child, an empty leaf, or leaves at different depths. This writer
//! assumes nothing that it can verify by reading the pages.

use std::cmp::Ordering;

use super::level::{LARGE_PAGES, OldChild};
use super::transaction::Transaction;
use crate::bolt::error::{Damage, Error, Result};
use crate::bolt::page::{self, NO_PAGE, Page};
use crate::bolt::snapshot::MAX_LEVELS;

impl<'a> Transaction<'a> {
    /// Returns the children of a branch page with their actual first keys (bbolt corrupts a tree
    /// whose branch keys differ from these). A first key outside the neighbours' keys is not
    /// adopted, because it would hide some of their keys. If the page itself does not fit between
    /// its neighbours, `low` is where its left neighbour may end.
    ///
    /// # Errors
    /// An element is unreadable or out of order, or a child was already reached, which would
    /// duplicate its content in the new tree.
    pub fn children(&self, page: &Page<'a>, low: Option<&[u8]>) -> Result<Vec<OldChild<'a>>> {
        self.verify_unmarked(page.bytes())?;
        page.verify_order()?;
        let mut children: Vec<OldChild<'a>> = Vec::with_capacity(page.count());
        for index in 0..page.count() {
            let (pgid, claimed) = page.child(index).map(|child| (child.pgid, child.key))?;
            if self.freed().contains(pgid) {
                return Err(Error::page(pgid, Damage::Shared));
            }
            let below = self.base().page(pgid).ok();
            let first = below.and_then(|page| self.first_key(page));
            let mut child = OldChild { pgid, key: first.unwrap_or(claimed), claimed, page: below };
            let fits = match child.key.cmp(claimed) {
                Ordering::Equal => true,
                Ordering::Greater => {
                    let is_last = index + 1 == page.count();
                    is_last || child.key < page.key(index + 1)?
                }
                Ordering::Less => {
                    low.is_none_or(|low| low <= child.key) && self.is_right_of(&children, child.key)
                }
            };
            if !fits {
                child = child.as_claimed();
            }
            children.push(child);
        }
        Ok(children)
    }

    /// Returns true if every key below `children` is known to be lower than `key`.
    fn is_right_of(&self, children: &[OldChild<'a>], key: &[u8]) -> bool {
        let mut budget = MAX_EDGE_PAGES;
        for child in children.iter().rev() {
            let Some(page) = child.page else {
                return false;
            };
            match self.find_edge_key(page, Edge::Last, &mut budget, 0) {
                EdgeKey::Key(last) => return last < key,
                EdgeKey::Unknown => return false,
                EdgeKey::None => {}
            }
        }
        true
    }

    /// Returns the first key below `page`, if there is a readable one.
    fn first_key(&self, page: Page<'a>) -> Option<&'a [u8]> {
        let mut budget = MAX_EDGE_PAGES;
        self.find_edge_key(page, Edge::First, &mut budget, 0).key()
    }

    /// Finds the first or last key below `page`, which is `depth` levels below the start of the
    /// search.
    fn find_edge_key(
        &self,
        page: Page<'a>,
        edge: Edge,
        budget: &mut u32,
        depth: usize,
    ) -> EdgeKey<'a> {
        if *budget == 0 || depth > MAX_LEVELS {
            return EdgeKey::Unknown;
        }
        *budget -= 1;
        if matches!(edge, Edge::Last) && page.verify_count().is_err() {
            return EdgeKey::Unknown;
        }
        for n in 0..page.count() {
            let index = match edge {
                Edge::First => n,
                Edge::Last => page.count() - 1 - n,
            };
            let found = if page.is_leaf() {
                let key = page.key(index).ok().filter(|key| self.verify_unmarked(key).is_ok());
                key.map_or(EdgeKey::Unknown, EdgeKey::Key)
            } else {
                match page.child(index).and_then(|child| self.base().page(child.pgid)) {
                    Ok(child) => self.find_edge_key(child, edge, budget, depth + 1),
                    Err(_) => EdgeKey::Unknown,
                }
            };
            if !matches!(found, EdgeKey::None) {
                return found;
            }
        }
        EdgeKey::None
    }

    /// Returns the height of `page` above the leaves, following the first readable children.
    pub fn level_of(&self, mut page: Page<'a>) -> Result<usize> {
        for level in 0..MAX_LEVELS {
            if page.is_leaf() {
                return Ok(level);
            }
            let children = (0..page.count()).filter_map(|i| page.child(i).ok());
            match children.filter_map(|c| self.base().page(c.pgid).ok()).next() {
                Some(child) => page = child,
                // Nothing below can be read, so nothing below will be changed either.
                None => return Ok(level + 1),
            }
        }
        Err(Error::page(page.pgid(), Damage::TooDeep))
    }

    /// Verifies that `bytes`, which are about to be copied, lie on no page that a rescue copy has
    /// marked as unread. At another offset, the mark would pass for data.
    pub fn verify_unmarked(&self, bytes: &[u8]) -> Result<()> {
        match self.base().first_marked_page(bytes) {
            Some(pgid) => Err(Error::page(pgid, Damage::Unreadable)),
            None => Ok(()),
        }
    }

    /// Returns true if all elements are readable and sorted, and no part of the page was seen
    /// before.
    pub fn is_sound(&self, page: &Page<'a>) -> bool {
        let is_new = |pgid| !self.freed().contains(pgid);
        let is_new_child =
            |child: Result<page::Child<'_>>| child.is_ok_and(|child| is_new(child.pgid));
        page.used().is_ok()
            && page.verify_order().is_ok()
            && is_new(page.pgid())
            && (page.is_leaf() || (0..page.count()).all(|i| is_new_child(page.child(i))))
    }

    /// Returns true if this old page may be merged with an underfull neighbour.
    pub fn may_absorb(&self, page: &Page<'a>) -> bool {
        !is_large(page) && self.is_sound(page) && self.verify_unmarked(page.bytes()).is_ok()
    }

    /// As [`may_absorb`](Self::may_absorb) for a page that was kept with the first key `key`.
    pub fn may_absorb_kept(&self, page: &Page<'a>, key: &[u8]) -> bool {
        let first = self.first_key(*page);
        self.may_absorb(page) && first == Some(key)
    }

    /// Returns the error that kept one of these pages from being absorbed. Ignores [`NO_PAGE`].
    pub fn why_not_absorbed(&self, pages: [u64; 2]) -> Error {
        let pages = pages.into_iter().filter(|&pgid| pgid != NO_PAGE);
        let find_damage = |pgid| match self.base().page(pgid) {
            Err(e) => Some(e),
            Ok(_) if self.freed().contains(pgid) => Some(Error::page(pgid, Damage::Shared)),
            Ok(page) => page.used().err().or(page.verify_order().err()),
        };
        pages
            .clone()
            .find_map(find_damage)
            .unwrap_or_else(|| Error::page(pages.max().unwrap_or(NO_PAGE), Damage::Misshapen))
    }
}

/// Returns true for a leaf that is too large to be worth merging with a small neighbour.
fn is_large(page: &Page<'_>) -> bool {
    page.is_leaf() && page.overflow() as usize >= LARGE_PAGES
}

/// Pages that a search for the first or last key may look at. More than one for each level only
/// where damage left empty pages.
const MAX_EDGE_PAGES: u32 = 4096;

/// One end of a subtree.
#[derive(Clone, Copy)]
enum Edge {
    First,
    Last,
}

/// The key at one end of a subtree.
enum EdgeKey<'a> {
    Key(&'a [u8]),
    /// The subtree has only empty leaves.
    None,
    /// The key is unreadable.
    Unknown,
}

impl<'a> EdgeKey<'a> {
    fn key(self) -> Option<&'a [u8]> {
        match self {
            EdgeKey::Key(key) => Some(key),
            _ => None,
        }
    }
}
