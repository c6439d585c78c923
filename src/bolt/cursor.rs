//! The cursor: iterates over the B+tree of one bucket in key order, with an explicit stack.
//!
//! A corrupted page affects only its own subtree. The cursor returns the error once and continues
//! after the page, so a listing shows everything that is still readable.
//!
//! In an intact bucket the keys ascend. If a key does not, the cursor still follows page order, but
//! never returns a key twice: from then on it remembers the keys and skips duplicates (caused by a
//! page with two parents, a stale copy or a corrupted key).
//!
//! Iteration can resume after an element by seeking its key, provided that everything before it was
//! in order ([`Cursor::is_disordered`]). A page with two parents is detected, because its keys are
//! out of range for one of them.

use std::collections::HashSet;
use std::fmt;

use super::error::{Damage, Error, Result};
use super::page::{Element, Page};
use super::snapshot::{Bucket, MAX_LEVELS};

/// The key range that the parent branch pages assign to a page. `None` is unbounded.
#[derive(Clone, Copy, Default)]
struct Bounds<'a> {
    /// Inclusive.
    low: Option<&'a [u8]>,
    /// Exclusive.
    high: Option<&'a [u8]>,
}

/// An iterator over the elements of a bucket, including sub-buckets.
pub struct Cursor<'a> {
    bucket: Bucket<'a>,
    /// The path from the root page: each page with the index of its next element.
    stack: Vec<(Page<'a>, usize)>,
    /// The key range of each page in `stack`. The two are always pushed and popped together.
    bounds: Vec<Bounds<'a>>,
    /// True if a key was found where a lookup would miss it.
    disordered: bool,
    /// The last key returned, which is the greatest as long as they ascend.
    greatest_key: &'a [u8],
    /// All keys returned so far. Set when the first key is out of order.
    returned_keys: Option<HashSet<&'a [u8]>>,
    /// Number of pages that may still be entered. An intact bucket has no more pages than the
    /// database, but a corrupted one could lead through the same pages forever.
    page_budget: u64,
    /// An error that was met while seeking. The first `next` returns it.
    pending_error: Option<Error>,
}

impl<'a> Bucket<'a> {
    /// Iterates over all elements in key order. Each item is a `Result<Element>`: an error where a
    /// page is corrupted. Iteration continues after it.
    pub fn iter(&self) -> Cursor<'a> {
        Cursor::first(*self)
    }

    /// Iterates from the first element whose key is not less than `key`.
    pub(crate) fn iter_from(&self, key: &[u8]) -> Cursor<'a> {
        Cursor::seek(*self, key)
    }

    /// Iterates from the element after `element`, which a cursor over this bucket has returned.
    pub(crate) fn iter_after(&self, element: &Element<'a>) -> Cursor<'a> {
        Cursor::after(*self, element)
    }
}

impl<'a> Cursor<'a> {
    /// Creates a cursor positioned before the first element of `bucket`.
    pub fn first(bucket: Bucket<'a>) -> Cursor<'a> {
        let mut cursor = Cursor {
            bucket,
            stack: Vec::with_capacity(4),
            bounds: Vec::with_capacity(4),
            disordered: false,
            greatest_key: &[],
            returned_keys: None,
            page_budget: bucket.state().meta().hwm,
            pending_error: None,
        };
        match bucket.root_page() {
            Ok(page) => cursor.push(page, Bounds::default()),
            Err(e) => cursor.pending_error = Some(e),
        }
        cursor
    }

    /// Creates a cursor positioned before the first element whose key is not less than `key`.
    pub fn seek(bucket: Bucket<'a>, key: &[u8]) -> Cursor<'a> {
        let mut cursor = Cursor::first(bucket);
        if cursor.pending_error.is_none() {
            cursor.pending_error = cursor.descend(key).err();
        }
        cursor
    }

    /// Creates a cursor positioned after `element`, which a cursor over `bucket` has returned.
    pub fn after(bucket: Bucket<'a>, element: &Element<'a>) -> Cursor<'a> {
        let mut cursor = Cursor::seek(bucket, element.key);
        if let Some(Ok(found)) = cursor.next()
            && found.offset == element.offset
        {
            return cursor;
        }
        // Keys out of order: only a walk from the start finds the place.
        let mut cursor = Cursor::first(bucket);
        let is_element = |e: Result<Element<'_>>| e.is_ok_and(|e| e.offset == element.offset);
        // Consume everything up to and including the element.
        cursor.by_ref().any(is_element);
        cursor
    }

    fn descend(&mut self, key: &[u8]) -> Result<()> {
        while let Some((page, next)) = self.stack.last_mut() {
            if page.is_leaf() {
                *next = page.search(key)?.unwrap_or_else(|index| index);
                break;
            }
            let index = page.child_for(key)?;
            *next = index + 1;
            self.enter(index)?;
        }
        Ok(())
    }

    /// Steps down to the child `index` of the current page.
    fn enter(&mut self, index: usize) -> Result<()> {
        let Some(&(parent, _)) = self.stack.last() else {
            return Ok(());
        };
        let child = parent.child(index)?;
        let pgid = child.pgid;
        if self.stack.iter().any(|(page, _)| page.pgid() == pgid) {
            return Err(Error::page(pgid, Damage::Cycle));
        }
        if self.stack.len() >= MAX_LEVELS {
            return Err(Error::page(pgid, Damage::TooDeep));
        }
        if self.page_budget == 0 {
            self.stack.clear();
            self.bounds.clear();
            return Err(Error::page(pgid, Damage::Cycle));
        }
        self.page_budget -= 1;
        let page = self.bucket.state().page(pgid)?;
        let Bounds { low, high } = self.bounds.last().copied().unwrap_or_default();
        // A lookup for a key below all branch keys descends into the first child.
        let from = (index > 0).then_some(child.key);
        let to = if index + 1 < parent.count() {
            parent.child(index + 1).ok().map(|next| next.key)
        } else {
            None
        };
        // Take the tighter bounds. `None` is less than any key, which suits only the lower one.
        let high = [high, to].into_iter().flatten().min();
        self.push(page, Bounds { low: low.max(from), high });
        Ok(())
    }

    /// Steps up to the parent of the current page.
    fn leave(&mut self) {
        self.stack.pop();
        self.bounds.pop();
    }

    fn push(&mut self, page: Page<'a>, bounds: Bounds<'a>) {
        let Bounds { low, high } = bounds;
        let is_outside = || match (page.key(0), page.key(page.count() - 1)) {
            (Ok(first), Ok(last)) => {
                low.is_some_and(|low| first < low) || high.is_some_and(|high| last >= high)
            }
            _ => true,
        };
        // The keys of a leaf are compared one by one as they are returned.
        self.disordered |= if page.is_leaf() {
            page.count() > 0 && is_outside()
        } else {
            page.verify_order().is_err()
        };
        self.stack.push((page, 0));
        self.bounds.push(bounds);
    }

    /// Returns true if the cursor has met a key that is out of order, or that a lookup would miss.
    pub fn is_disordered(&self) -> bool {
        self.disordered || self.returned_keys.is_some()
    }

    /// Returns the next element in page order.
    fn step(&mut self) -> Option<Result<Element<'a>>> {
        if let Some(e) = self.pending_error.take() {
            return Some(Err(e));
        }
        loop {
            let (page, next) = self.stack.last_mut()?;
            if *next >= page.count() {
                if *next == page.count()
                    && let Err(e) = page.verify_count()
                {
                    *next += 1; // report it only once
                    return Some(Err(e));
                }
                self.leave();
                continue;
            }
            let index = *next;
            *next += 1;
            if page.is_leaf() {
                return Some(page.leaf(index));
            }
            self.bucket.state().pager().enter_child(page, index, |_| true);
            if let Err(e) = self.enter(index) {
                return Some(Err(e));
            }
        }
    }

    /// Returns the page IDs and indexes on the path to the cursor's position.
    fn path(&self) -> impl Iterator<Item = (u64, usize)> {
        self.stack.iter().map(|(page, next)| (page.pgid(), *next))
    }

    /// Collects the keys that precede the element returned by the last `step`.
    fn keys_before(&self) -> HashSet<&'a [u8]> {
        let mut keys = HashSet::new();
        let mut walk = Cursor::first(self.bucket);
        while let Some(item) = walk.step()
            && !walk.path().eq(self.path())
        {
            if let Ok(element) = item {
                keys.insert(element.key);
            }
        }
        keys
    }

    /// Records the key that the last `step` returned. Returns false if it is a duplicate.
    fn record_key(&mut self, key: &'a [u8]) -> bool {
        if self.returned_keys.is_none() && key > self.greatest_key {
            self.greatest_key = key;
            return true;
        }
        let mut keys = self.returned_keys.take().unwrap_or_else(|| self.keys_before());
        let is_new = keys.insert(key);
        self.returned_keys = Some(keys);
        is_new
    }

    /// Returns the next element in page order whose key is no duplicate.
    fn next_unique(&mut self) -> Option<Result<Element<'a>>> {
        loop {
            let item = self.step()?;
            if let Ok(element) = &item
                && !self.record_key(element.key)
            {
                continue;
            }
            return Some(item);
        }
    }

    /// Skips the pages that both cursors would read next, without entering them. The cursors belong
    /// to two intact states of one file, in which one page ID stands for one subtree.
    #[cfg(feature = "cli")]
    #[inline]
    pub(crate) fn skip_shared(&mut self, other: &mut Cursor<'a>) {
        while let (Some((page, next)), Some((other_page, other_next))) =
            (self.stack.last_mut(), other.stack.last_mut())
        {
            if page.offset() == other_page.offset() && next == other_next {
                // Both cursors are at the same element, so the rest of the page is shared.
                self.leave();
                other.leave();
            } else if is_finished(page, *next) {
                self.leave();
            } else if is_finished(other_page, *other_next) {
                other.leave();
            } else if let Some(child) = child_id(page, *next)
                && child_id(other_page, *other_next) == Some(child)
            {
                // Both cursors would enter the same subtree.
                *next += 1;
                *other_next += 1;
            } else {
                break;
            }
        }
    }

    /// Returns the leaf page and index of the element that the last `next` returned.
    pub fn position(&self) -> Option<(Page<'a>, usize)> {
        let &(page, next) = self.stack.last()?;
        Some((page, next.checked_sub(1)?))
    }
}

/// Returns true if a cursor at index `next` has nothing more to return from `page`: neither an
/// element, nor the error that the count of the page is too low.
#[cfg(feature = "cli")]
#[inline]
fn is_finished(page: &Page<'_>, next: usize) -> bool {
    next >= page.count() && page.verify_count().is_ok()
}

/// Returns the page ID of child `index`; `None` if `page` has no such child, or cannot be read.
#[cfg(feature = "cli")]
#[inline]
fn child_id(page: &Page<'_>, index: usize) -> Option<u64> {
    if page.is_leaf() || index >= page.count() {
        return None;
    }
    Some(page.child(index).ok()?.pgid)
}

impl<'a> Iterator for Cursor<'a> {
    type Item = Result<Element<'a>>;

    #[inline]
    fn next(&mut self) -> Option<Self::Item> {
        // The usual case: the leaf has another element, which is intact and in order.
        if let Some((page, next)) = self.stack.last_mut()
            && page.is_leaf()
            && *next < page.count()
            && self.pending_error.is_none()
            && self.returned_keys.is_none()
            && let Ok(element) = page.leaf(*next)
            && element.key > self.greatest_key
        {
            *next += 1;
            self.greatest_key = element.key;
            return Some(Ok(element));
        }
        self.next_unique()
    }
}

impl fmt::Debug for Cursor<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Cursor").field("bucket", &self.bucket).finish_non_exhaustive()
    }
}

#[cfg(all(test, feature = "cli"))]
mod tests {
    use crate::bolt::{Db, Snapshot};

    #[test]
    fn shared_leaves_are_not_entered() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("db");
        let mut db = Db::create(&path).unwrap();
        let mut put = |step, value: &[u8]| {
            let tx = db.begin_write().unwrap();
            let bucket = tx.create_bucket_if_missing("b").unwrap();
            for key in (0..4000_u16).step_by(step) {
                bucket.put(key.to_be_bytes(), value).unwrap();
            }
            tx.commit().unwrap();
            Snapshot::open(std::fs::read(&path).unwrap().into(), Default::default()).unwrap()
        };
        let states = [put(1, &[1; 400]), put(999, &[2; 400])];
        let [mut old, mut new] =
            states.each_ref().map(|state| state.root().bucket(b"b").unwrap().unwrap().iter());
        let budget = old.page_budget;
        let mut changed = 0;
        while let (Some(a), Some(b)) = (old.next(), new.next()) {
            changed += u32::from(a.unwrap().value != b.unwrap().value);
            old.skip_shared(&mut new);
        }
        assert_eq!(changed, 5);
        assert!(budget - old.page_budget < 25, "{} pages", budget - old.page_budget);
    }
}
