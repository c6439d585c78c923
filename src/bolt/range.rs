//! Iteration over a range of keys, in both directions.

use std::fmt;
use std::ops::{Bound, RangeBounds};

use super::error::{Damage, Error, Result};
use super::page::{Element, Page};
use super::snapshot::{Bucket, MAX_LEVELS};

impl<'a> Bucket<'a> {
    /// Iterates over the elements whose keys are in `keys`, including sub-buckets. Use
    /// [`rev`](Iterator::rev) for descending order, and `range(..).next_back()` for the last
    /// element. Finding either end takes logarithmic time.
    ///
    /// An item is an error where a page is corrupted or a key is out of order. Iteration continues
    /// after it.
    pub fn range<'k>(&self, keys: impl RangeBounds<&'k [u8]>) -> Range<'a> {
        let end = |direction, bound: Bound<&&[u8]>| End {
            bucket: *self,
            direction,
            bound: bound.map(|key| key.to_vec()),
            stack: None,
            last_key: None,
            page_budget: self.state().meta().hwm,
        };
        Range {
            front: end(Direction::Ascending, keys.start_bound()),
            back: end(Direction::Descending, keys.end_bound()),
        }
    }
}

/// A double-ended iterator over a range of a bucket's elements. See [`Bucket::range`].
pub struct Range<'a> {
    front: End<'a>,
    back: End<'a>,
}

impl<'a> Range<'a> {
    /// Returns the next element from the end that moves in `direction`.
    pub(super) fn step(&mut self, direction: Direction) -> Option<Result<Element<'a>>> {
        match direction {
            Direction::Ascending => self.next(),
            Direction::Descending => self.next_back(),
        }
    }
}

impl fmt::Debug for Range<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Range").field("bucket", &self.front.bucket).finish_non_exhaustive()
    }
}

impl<'a> Iterator for Range<'a> {
    type Item = Result<Element<'a>>;

    fn next(&mut self) -> Option<Self::Item> {
        self.front.advance(&self.back).transpose()
    }
}

impl DoubleEndedIterator for Range<'_> {
    fn next_back(&mut self) -> Option<Self::Item> {
        self.back.advance(&self.front).transpose()
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Direction {
    Ascending,
    Descending,
}

impl Direction {
    /// Returns true if an iteration in this direction reaches `key` before `other`.
    pub(crate) fn is_before(self, key: &[u8], other: &[u8]) -> bool {
        match self {
            Direction::Ascending => key < other,
            Direction::Descending => key > other,
        }
    }
}

/// One end of a [`Range`], which moves towards the other.
struct End<'a> {
    bucket: Bucket<'a>,
    direction: Direction,
    /// The bound at which this end starts.
    bound: Bound<Vec<u8>>,
    /// The path from the root page, each page with the indexes that are left to visit. `None`
    /// before the first step.
    stack: Option<Vec<(Page<'a>, std::ops::Range<usize>)>>,
    /// The last key that this end has returned.
    last_key: Option<&'a [u8]>,
    /// The number of pages that may still be entered. A corrupted tree could lead through the same
    /// pages forever.
    page_budget: u64,
}

impl<'a> End<'a> {
    /// Returns true if `key` is within the bound, and beyond all keys that this end has returned.
    fn is_ahead(&self, key: &[u8]) -> bool {
        match (self.last_key, &self.bound) {
            (Some(last_key), _) => self.direction.is_before(last_key, key),
            (None, Bound::Unbounded) => true,
            (None, Bound::Included(bound)) => !self.direction.is_before(key, bound),
            (None, Bound::Excluded(bound)) => self.direction.is_before(bound, key),
        }
    }

    /// Returns the next element, unless this end has met the `other` one.
    fn advance(&mut self, other: &End<'a>) -> Result<Option<Element<'a>>> {
        if self.stack.is_none() {
            self.stack = Some(Vec::new());
            self.enter(self.bucket.root_page()?)?;
        }
        while let Some((page, index)) = self.next_index() {
            if !page.is_leaf() {
                if self.direction == Direction::Ascending {
                    self.bucket.state().pager().enter_child(&page, index, |_| true);
                }
                let child = self.child(page, index)?;
                self.enter(child)?;
                continue;
            }
            let element = page.leaf(index)?;
            if !self.is_ahead(element.key) {
                if self.last_key.is_none() {
                    continue; // before the bound
                }
                return Err(Error::page(page.pgid(), Damage::Unsorted { index }));
            }
            if !other.is_ahead(element.key) {
                self.stack = Some(Vec::new());
                break;
            }
            self.last_key = Some(element.key);
            return Ok(Some(element));
        }
        Ok(None)
    }

    /// Takes the next index of the deepest page that has one left.
    fn next_index(&mut self) -> Option<(Page<'a>, usize)> {
        let stack = self.stack.as_mut()?;
        loop {
            let (page, remaining) = stack.last_mut()?;
            let index = match self.direction {
                Direction::Ascending => remaining.next(),
                Direction::Descending => remaining.next_back(),
            };
            match index {
                Some(index) => return Some((*page, index)),
                None => stack.pop(),
            };
        }
    }

    /// Reads the child `index` of the branch `page`.
    fn child(&mut self, page: Page<'a>, index: usize) -> Result<Page<'a>> {
        let pgid = page.child(index)?.pgid;
        let stack = self.stack.get_or_insert_default();
        if stack.iter().any(|(above, _)| above.pgid() == pgid) {
            return Err(Error::page(pgid, Damage::Cycle));
        }
        if stack.len() >= MAX_LEVELS {
            return Err(Error::page(pgid, Damage::TooDeep));
        }
        if self.page_budget == 0 {
            stack.clear();
            return Err(Error::page(pgid, Damage::Cycle));
        }
        self.page_budget -= 1;
        self.bucket.state().page(pgid)
    }

    /// Pushes `page`, without the indexes that lie before the bound. A page that is out of order
    /// cannot be searched: it is pushed whole, and the error is returned.
    fn enter(&mut self, page: Page<'a>) -> Result<()> {
        let mut remaining = 0..page.count();
        let verified = page.verify_order();
        if verified.is_ok()
            && self.last_key.is_none()
            && let Bound::Included(key) | Bound::Excluded(key) = &self.bound
        {
            let index = page.child_for(key)?;
            match self.direction {
                Direction::Ascending => remaining.start = index,
                Direction::Descending => remaining.end = remaining.end.min(index + 1),
            }
        }
        self.stack.get_or_insert_default().push((page, remaining));
        verified
    }
}
