//! Iterates over a bucket in listing order, and resumes a listing after an element.
//!
//! If the keys are sorted, a seek finds the position again and nothing is cached. If damage has put
//! keys out of order, a scan may visit a page twice, and only a scan from the start gives the
//! order. That scan runs once for the bucket, and its result is cached.

use std::sync::Arc;

use crate::bolt::{Bucket, Cursor, Element, Result, Snapshot};
use crate::fs::program::tree::Entries;

/// The order in which a walk over a bucket returns its elements.
pub struct Order {
    /// The offset of each element.
    offsets: Vec<u64>,
    /// These offsets sorted, each with its index in `offsets`.
    index_by_offset: Vec<(u64, usize)>,
    /// True if the whole bucket was readable.
    complete: bool,
}

impl Order {
    /// Walks over all of `bucket`. Needs 24 bytes of memory for each element.
    pub fn scan(bucket: Bucket<'_>) -> Order {
        let mut offsets = Vec::new();
        let mut complete = true;
        for element in bucket.iter() {
            match element {
                Ok(element) => offsets.push(element.offset),
                Err(_) => complete = false,
            }
        }
        let mut index_by_offset: Vec<_> = offsets.iter().copied().zip(0..).collect();
        index_by_offset.sort_unstable();
        Order {
            offsets,
            index_by_offset,
            complete,
        }
    }

    /// Returns the index in the walk of the element at `offset`.
    fn index_of(&self, offset: u64) -> Option<usize> {
        let place = self
            .index_by_offset
            .binary_search_by_key(&offset, |&(at, _)| at)
            .ok()?;
        self.index_by_offset.get(place).map(|&(_, index)| index)
    }

    /// Returns true if the whole bucket was readable.
    pub fn is_complete(&self) -> bool {
        self.complete
    }
}

/// Elements of a bucket, in the order of listings.
pub enum Elements<'a> {
    /// In the order of a walk that is under way.
    Walk(Cursor<'a>),
    /// In the order of keys, for a directory of a key tree.
    Keys(Entries<'a>),
    /// In the order of an earlier walk.
    Known {
        /// The snapshot to read from.
        snapshot: &'a Snapshot,
        /// The order of all elements of the bucket.
        order: Arc<Order>,
        /// Index of the next one.
        next: usize,
    },
}

impl<'a> Elements<'a> {
    /// Returns the elements after the one at `offset`; none if the bucket has no element there.
    pub fn after(snapshot: &'a Snapshot, order: Arc<Order>, offset: u64) -> Elements<'a> {
        let next = order
            .index_of(offset)
            .map_or(order.offsets.len(), |index| index + 1);
        Elements::Known {
            snapshot,
            order,
            next,
        }
    }

    /// Returns true if keys were out of order, so that a seek cannot resume the listing.
    pub fn is_disordered(&self) -> bool {
        match self {
            Elements::Walk(cursor) => cursor.is_disordered(),
            Elements::Keys(_) => false,
            Elements::Known { .. } => true,
        }
    }
}

impl<'a> Iterator for Elements<'a> {
    type Item = Result<Element<'a>>;

    fn next(&mut self) -> Option<Self::Item> {
        match self {
            Elements::Walk(cursor) => cursor.next(),
            Elements::Keys(entries) => entries.next(),
            Elements::Known {
                snapshot,
                order,
                next,
            } => {
                let offset = order.offsets.get(*next)?;
                *next += 1;
                Some(snapshot.element_at(*offset))
            }
        }
    }
}
