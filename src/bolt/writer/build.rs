//! Bulk-loads the new B+tree of one bucket, bottom-up and from left to right, and writes its pages
//! as they fill.
//!
//! The builder is fed, in key order, with elements and with whole subtrees of the old tree. A
//! subtree is kept by reference, unless the content before it is too small for a page of its own:
//! then the subtree's outermost pages are *absorbed* (merged with that content and rewritten). Each
//! level buffers little more than one page, so memory use does not depend on the amount of change.
//!
//! The new tree is valid whatever the shape of the old one (docs/reference/formats.md, P1 to P6): branch keys
//! are the actual first keys of the children, and each subtree is linked at the level that matches
//! its actual height.
//!
//! Invariant: the pending content, read from the highest level down to the leaves, is in key order.
//! So before a subtree is linked at some level, all lower levels are written out or absorb it.

use std::borrow::Cow;

use super::level::{BranchItem, LeafItem, Level, OldChild, element_headers};
use super::transaction::Transaction;
use crate::bolt::bucket::BUCKET_HEADER;
use crate::bolt::error::{Damage, Error, Result};
use crate::bolt::page::{BUCKET_FLAG, Element, Header, LEAF, NO_PAGE, Page};

/// Most levels of old pages that are absorbed at once. A real tree has fewer than ten.
const MAX_DEPTH: usize = 64;

/// The content of a bucket when it is complete.
pub(super) enum Built {
    /// A tree with this root page.
    Paged(u64),
    /// The page image of an inline bucket.
    Inline(Vec<u8>),
}

/// The outcome of merging an underfull page with its left neighbour.
enum Neighbour {
    /// The neighbour's content was absorbed.
    Absorbed,
    /// This neighbour could not be absorbed. [`NO_PAGE`] if there is no neighbour.
    Stays(u64),
}

/// A tree under construction.
pub(super) struct Builder<'a> {
    leaves: Level<LeafItem<'a>>,
    /// The leaves are level 0, so level `n` is at index `n - 1`.
    branches: Vec<Level<BranchItem<'a>>>,
    /// The last key that was fed, or the first of the last subtree.
    last_key: Vec<u8>,
    /// There is a bucket among the elements.
    has_bucket: bool,
    /// Nesting depth of the old pages that are being absorbed.
    depth: usize,
}

impl<'a> Builder<'a> {
    pub fn new(page_size: usize) -> Builder<'a> {
        Builder::from_leaves(Level::new(page_size, page_size))
    }

    /// Creates a builder that minimises pages, and fills each up to `fill_bytes` (at least half).
    pub fn packed(page_size: usize, fill_bytes: usize) -> Builder<'a> {
        Builder::from_leaves(Level::dense(page_size, fill_bytes))
    }

    fn from_leaves(leaves: Level<LeafItem<'a>>) -> Builder<'a> {
        Builder { leaves, branches: Vec::new(), last_key: Vec::new(), has_bucket: false, depth: 0 }
    }

    /// Feeds an element. `source_page` is the page it comes from, for messages.
    pub fn push_item(
        &mut self,
        tx: &mut Transaction<'a>,
        item: LeafItem<'a>,
        source_page: u64,
    ) -> Result<()> {
        self.verify_ascending(&item.key, source_page)?;
        tx.verify_unmarked(&item.key)?;
        tx.verify_unmarked(&item.value)?;
        self.has_bucket |= item.flags & BUCKET_FLAG != 0;
        self.leaves.push(item);
        self.write_full_pages(tx, 0)
    }

    /// Feeds an element of the old tree as it is.
    pub fn push_element(
        &mut self,
        tx: &mut Transaction<'a>,
        element: Element<'a>,
        source_page: u64,
    ) -> Result<()> {
        if element.is_bucket() {
            tx.keep_bucket(&element)?;
        }
        self.push_item(tx, element.into(), source_page)
    }

    /// Verifies that keys ascend. Lookups would otherwise miss elements.
    fn verify_ascending(&mut self, key: &[u8], source_page: u64) -> Result<()> {
        if key <= &self.last_key[..] && !self.last_key.is_empty() {
            return Err(Error::page(source_page, Damage::Unsorted { index: 0 }));
        }
        self.last_key.clear();
        self.last_key.extend_from_slice(key);
        Ok(())
    }

    /// Feeds a subtree of the old tree whose leaves are `level` levels below `child`.
    pub fn push_subtree(
        &mut self,
        tx: &mut Transaction<'a>,
        mut level: usize,
        mut child: OldChild<'a>,
    ) -> Result<()> {
        // Only in a damaged tree does a subtree begin at or before a key that was already fed. It
        // is then kept under the key that its old parent had for it, so none of its content is
        // lost or moved. `link` fails if that key is out of order too.
        if child.key <= &self.last_key[..] {
            child = child.as_claimed();
        }
        if let Some(page) = child.page {
            if page.is_leaf() != (level == 0) {
                level = tx.level_of(page)?;
            }
            if page.is_leaf() && page.count() == 0 {
                return tx.release(&page);
            }
            // bbolt corrupts a branch that has one child, or whose first key differs from the first
            // key of the leaf below.
            if !page.is_leaf()
                && (page.count() == 1 || page.key(0).is_ok_and(|key| key != child.key))
                && tx.is_sound(&page)
            {
                return self.expand(tx, level, &page);
            }
        }
        let entry = BranchItem { key: Cow::Borrowed(child.key), pgid: child.pgid, old: true };
        self.link(tx, level, entry, Some(child))
    }

    /// Puts `entry`, for a page `level` levels above the leaves, after all that is pending.
    /// `old_child` is set if the page comes straight from the old tree, and is not yet recorded as
    /// kept. Such a page may be absorbed instead.
    fn link(
        &mut self,
        tx: &mut Transaction<'a>,
        level: usize,
        entry: BranchItem<'a>,
        old_child: Option<OldChild<'a>>,
    ) -> Result<()> {
        // Empty the levels up to the entry's own. Absorbing a neighbour refills lower levels, so
        // the loop then starts over. `absorb_left` explains why that cannot go on forever.
        let mut current = 0;
        while current <= level {
            if self.is_underfull(current) && !self.is_empty(current) {
                let page = old_child.and_then(|child| child.page);
                if let Some(page) = page.filter(|page| tx.may_absorb(page)) {
                    return self.expand(tx, level, &page);
                }
                if self.is_lone(current) {
                    match self.absorb_left(tx, current)? {
                        Neighbour::Absorbed => current = 0,
                        Neighbour::Stays(_) if !entry.old => {
                            return self.take_back(tx, level, entry.pgid);
                        }
                        Neighbour::Stays(left) => return self.absorb_kept(tx, level, &entry, left),
                    }
                    continue;
                }
            }
            if !self.is_empty(current) {
                self.flush(tx, current)?;
            }
            current += 1;
        }
        if let Some(child) = old_child {
            self.verify_ascending(child.key, child.pgid)?;
            tx.keep(&child);
        }
        self.push_entry(tx, level + 1, entry)
    }

    /// Frees an old page, which has been validated, and feeds its content.
    fn expand(&mut self, tx: &mut Transaction<'a>, level: usize, page: &Page<'a>) -> Result<()> {
        tx.release(page)?;
        if page.is_leaf() {
            for index in 0..page.count() {
                self.push_element(tx, page.leaf(index)?, page.pgid())?;
            }
            return Ok(());
        }
        if self.depth == MAX_DEPTH {
            return Err(Error::page(page.pgid(), Damage::TooDeep));
        }
        self.depth += 1;
        for child in tx.children(page, None)? {
            self.push_subtree(tx, level.saturating_sub(1), child)?;
        }
        self.depth -= 1;
        Ok(())
    }

    /// Absorbs the left neighbour of the underfull content pending at `level`.
    ///
    /// Callers repeat this while the content is underfull. That terminates: each success replaces
    /// the nearest entry to the left with the content of its page, which is one level lower. An old
    /// page is freed by that, and so is absorbed only once. A new page is replaced with children
    /// that existed before it. So the content grows until it is no longer underfull, or until no
    /// neighbour is left to absorb.
    fn absorb_left(&mut self, tx: &mut Transaction<'a>, level: usize) -> Result<Neighbour> {
        let Some(above) =
            (level + 1..=self.branches.len()).find(|&current| !self.is_empty(current))
        else {
            return Ok(Neighbour::Stays(NO_PAGE));
        };
        let upper_level = &mut self.branches[above - 1];
        let Some(entry) = upper_level.last() else {
            return Ok(Neighbour::Stays(NO_PAGE));
        };
        let left = entry.pgid;
        let in_base = tx.base().page(left);
        // A leaf may be underfull, so nothing has to be taken back for its sake.
        if !entry.old && level == 0 {
            return Ok(Neighbour::Stays(left));
        }
        // An old neighbour is expanded from its page. A new one (`None`) is taken back.
        let page = if entry.old {
            let Ok(page) = in_base else {
                return Ok(Neighbour::Stays(left));
            };
            let has_expected_type = page.is_leaf() == (above == 1);
            if !has_expected_type || !tx.may_absorb_kept(&page, &entry.key) {
                return Ok(Neighbour::Stays(left));
            }
            Some(page)
        } else {
            None
        };

        // Set the pending content aside, and feed it again after the neighbour's content.
        upper_level.pop();
        let last_key = std::mem::take(&mut self.last_key);
        let (items, entries) = match level {
            0 => (self.leaves.take(), Vec::new()),
            _ => (Vec::new(), self.branches[level - 1].take()),
        };
        match page {
            Some(page) => {
                tx.undo_keep(&page);
                self.expand(tx, above - 1, &page)?;
            }
            None => self.take_back(tx, above - 1, left)?,
        }
        for item in items {
            self.push_item(tx, item, left)?;
        }
        for entry in entries {
            self.link(tx, level - 1, entry, None)?;
        }
        self.last_key = last_key;
        Ok(Neighbour::Absorbed)
    }

    /// Like [`expand`](Self::expand), for a branch page that this transaction wrote. Rarely needed:
    /// underfull content has never been split, so its left neighbour is an old page. Only if that
    /// page was nearly empty too is the page before it taken back.
    fn take_back(&mut self, tx: &mut Transaction<'a>, level: usize, pgid: u64) -> Result<()> {
        let (header, bytes) = tx.sink.take_back(pgid)?;
        let page = Page::new(pgid, header, 0, &bytes)?;
        for index in 0..page.count() {
            let child = page.child(index)?;
            let entry = BranchItem {
                key: child.key.to_vec().into(),
                pgid: child.pgid,
                old: !tx.sink.written().contains(child.pgid),
            };
            self.link(tx, level.saturating_sub(1), entry, None)?;
        }
        Ok(())
    }

    /// Like [`expand`](Self::expand), for a page that was already kept. This is the last resort to
    /// avoid a branch page with one entry, which bbolt would corrupt. `left` is its left neighbour,
    /// which could not be absorbed.
    fn absorb_kept(
        &mut self,
        tx: &mut Transaction<'a>,
        level: usize,
        entry: &BranchItem<'a>,
        left: u64,
    ) -> Result<()> {
        match tx.base().page(entry.pgid) {
            Ok(page) if tx.may_absorb_kept(&page, &entry.key) => {
                tx.undo_keep(&page);
                self.expand(tx, level, &page)
            }
            _ => Err(tx.why_not_absorbed([left, entry.pgid])),
        }
    }

    fn is_empty(&self, level: usize) -> bool {
        match level {
            0 => self.leaves.is_empty(),
            current => self.branches.get(current - 1).is_none_or(Level::is_empty),
        }
    }

    fn is_underfull(&self, level: usize) -> bool {
        match level {
            0 => self.leaves.is_underfull(),
            current => self.branches.get(current - 1).is_some_and(Level::is_underfull),
        }
    }

    /// Returns true if `level` is a branch level with a single entry.
    fn is_lone(&self, level: usize) -> bool {
        level > 0 && self.branches.get(level - 1).is_some_and(|current| current.len() == 1)
    }

    /// Adds an entry to a branch level.
    fn push_entry(
        &mut self,
        tx: &mut Transaction<'a>,
        level: usize,
        entry: BranchItem<'a>,
    ) -> Result<()> {
        while self.branches.len() < level {
            self.branches.push(self.leaves.empty_like());
        }
        self.branches[level - 1].push(entry);
        self.write_full_pages(tx, level)
    }

    /// Writes the pages that are full at `level`, and those that fill up above it.
    fn write_full_pages(&mut self, tx: &mut Transaction<'a>, level: usize) -> Result<()> {
        loop {
            let entry = if level == 0 {
                match self.leaves.split_page() {
                    Some(items) => tx.write_leaf(items)?,
                    None => return Ok(()),
                }
            } else {
                match self.branches[level - 1].split_page() {
                    Some(entries) => tx.write_branch(entries)?,
                    None => return Ok(()),
                }
            };
            self.push_entry(tx, level + 1, entry)?;
        }
    }

    /// Writes all that is pending at `level`.
    fn flush(&mut self, tx: &mut Transaction<'a>, level: usize) -> Result<()> {
        let mut written = Vec::with_capacity(2);
        if level == 0 {
            for items in self.leaves.flush() {
                written.push(tx.write_leaf(items)?);
            }
        } else {
            for entries in self.branches[level - 1].flush() {
                written.push(tx.write_branch(entries)?);
            }
        }
        for entry in written {
            self.push_entry(tx, level + 1, entry)?;
        }
        Ok(())
    }

    /// Ends the tree, and writes what is pending. `may_be_inline` is false for the root bucket.
    pub fn finish(mut self, tx: &mut Transaction<'a>, may_be_inline: bool) -> Result<Built> {
        let mut level = 0;
        loop {
            let is_top = (level + 1..=self.branches.len()).all(|current| self.is_empty(current));
            if self.is_empty(level) && !is_top {
                level += 1;
                continue;
            }
            if !is_top && self.is_underfull(level) {
                match self.absorb_left(tx, level)? {
                    Neighbour::Absorbed => {
                        // Lower levels may have content again. See `absorb_left` for termination.
                        level = 0;
                        continue;
                    }
                    Neighbour::Stays(left) if self.is_lone(level) => {
                        return Err(tx.why_not_absorbed([left, NO_PAGE]));
                    }
                    Neighbour::Stays(_) => {}
                }
            }
            if is_top && level == 0 {
                if may_be_inline && let Some(image) = self.inline_image(tx.page_size()) {
                    return Ok(Built::Inline(image));
                }
                if self.leaves.is_one_page() {
                    let items = self.leaves.take();
                    return Ok(Built::Paged(tx.write_leaf(items)?.pgid));
                }
            }
            if is_top
                && self.is_lone(level)
                && let Some(entry) = self.branches[level - 1].pop()
            {
                // The only page normally becomes the root. If it is unreadable, the bucket could
                // then not be opened at all, so a branch above it keeps its key and number.
                let is_damaged = entry.old && tx.base().page(entry.pgid).is_err();
                let root = if is_damaged { tx.write_branch(vec![entry])?.pgid } else { entry.pgid };
                return Ok(Built::Paged(root));
            }
            self.flush(tx, level)?;
            level += 1;
        }
    }

    /// Returns the page image of an inline bucket, if the bucket qualifies: only plain keys, and at
    /// most a quarter of a page.
    fn inline_image(&mut self, page_size: usize) -> Option<Vec<u8>> {
        if self.has_bucket || !self.leaves.is_one_page() || self.leaves.size() > page_size / 4 {
            return None;
        }
        let items = self.leaves.take();
        let header = Header { id: 0, flags: LEAF, count: items.len() as u16, overflow: 0 };
        let mut image = header.to_bytes().to_vec();
        image.extend(element_headers(&items).flatten());
        for item in &items {
            image.extend_from_slice(&item.key);
            image.extend_from_slice(&item.value);
        }
        Some(image)
    }
}

impl Built {
    /// Encodes the value of the bucket's element.
    pub fn into_value(self, sequence: u64) -> Vec<u8> {
        let (root, image) = match self {
            Built::Paged(root) => (root, Vec::new()),
            Built::Inline(image) => (0, image),
        };
        let mut value = Vec::with_capacity(BUCKET_HEADER + image.len());
        value.extend_from_slice(&root.to_le_bytes());
        value.extend_from_slice(&sequence.to_le_bytes());
        value.extend_from_slice(&image);
        value
    }
}
