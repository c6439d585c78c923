//! Iteration in a write transaction: merges a bucket's committed elements with its staged entries.
//!
//! A scan holds no reference to the staged entries, only the last key at each end. The entries may
//! therefore change between two steps, and each step sees the current ones.

use std::borrow::Cow;
use std::ops::Bound;

use super::bounds::Bounds;
use super::staged::{Entries, Entry};
use crate::bolt::error::Result;
use crate::bolt::page::Element;
use crate::bolt::range::Direction;

/// A key with its value. The value of a sub-bucket is `None`.
pub(super) type KeyValue<B> = (B, Option<B>);

/// Returns the key of `element`, and its value unless it is a bucket.
pub(super) fn key_and_value(element: Element<'_>) -> KeyValue<&[u8]> {
    (element.key, (!element.is_bucket()).then_some(element.value))
}

/// One result of a scan, in the file (`'a`) or among the staged entries (`'s`).
pub(super) enum Item<'a, 's> {
    Committed(KeyValue<&'a [u8]>),
    Staged(KeyValue<&'s [u8]>),
}

impl<'a> Item<'a, '_> {
    /// Returns the key and value, copied if they are staged.
    pub fn detached(self) -> KeyValue<Cow<'a, [u8]>> {
        match self {
            Item::Committed((key, value)) => (key.into(), value.map(Cow::Borrowed)),
            Item::Staged((key, value)) => (key.to_vec().into(), value.map(|v| v.to_vec().into())),
        }
    }
}

/// The position of an iterator that has two ends.
pub(super) struct Scan<'a> {
    front: End<'a>,
    back: End<'a>,
}

/// One end of a [`Scan`], which moves towards the other.
pub(super) struct End<'a> {
    direction: Direction,
    /// The bound of the keys that this end has not passed yet.
    bound: Bound<Cow<'a, [u8]>>,
    /// The next committed element, if it has been read already.
    peeked: Option<Element<'a>>,
}

impl End<'_> {
    /// Returns true if this end has not passed `key` yet.
    pub fn is_ahead(&self, key: &[u8]) -> bool {
        match &self.bound {
            Bound::Unbounded => true,
            Bound::Included(bound) => !self.direction.is_before(key, bound),
            Bound::Excluded(bound) => self.direction.is_before(bound, key),
        }
    }

    /// Returns the first of `entries` that this end has not passed yet.
    pub fn next_entry<'s>(&self, entries: &'s Entries) -> Option<(&'s Vec<u8>, &'s Entry)> {
        let bound = self.bound.as_ref().map(|key| &key[..]);
        match self.direction {
            Direction::Ascending => entries.range::<[u8], _>((bound, Bound::Unbounded)).next(),
            Direction::Descending => {
                entries.range::<[u8], _>((Bound::Unbounded, bound)).next_back()
            }
        }
    }
}

impl<'a> Scan<'a> {
    pub fn new((lower, upper): Bounds<'_>) -> Scan<'a> {
        let end = |direction, bound: Bound<&[u8]>| End {
            direction,
            bound: bound.map(|key| key.to_vec().into()),
            peeked: None,
        };
        Scan { front: end(Direction::Ascending, lower), back: end(Direction::Descending, upper) }
    }

    /// Returns the next item in `direction`. `staged` returns the first staged entry that an end
    /// has not passed. `committed` returns the next committed element within the bounds.
    pub fn step<'s>(
        &mut self,
        direction: Direction,
        mut staged: impl FnMut(&End<'a>) -> Option<(&'s Vec<u8>, &'s Entry)>,
        mut committed: impl FnMut() -> Option<Result<Element<'a>>>,
    ) -> Option<Result<Item<'a, 's>>> {
        let (near, far) = match direction {
            Direction::Ascending => (&mut self.front, &mut self.back),
            Direction::Descending => (&mut self.back, &mut self.front),
        };
        loop {
            if near.peeked.is_none() {
                near.peeked = match committed() {
                    Some(Ok(element)) => Some(element),
                    Some(Err(e)) => return Some(Err(e)),
                    None => far.peeked.take(),
                };
            }
            let new = staged(near).filter(|(key, _)| far.is_ahead(key));
            let is_first = |old: &mut Element<'_>| {
                new.is_none_or(|(key, _)| direction.is_before(old.key, key))
            };
            if let Some(old) = near.peeked.take_if(is_first) {
                // In a corrupted bucket, a key may be out of order. The bound must not move back.
                if near.is_ahead(old.key) {
                    near.bound = Bound::Excluded(old.key.into());
                }
                return Some(Ok(Item::Committed(key_and_value(old))));
            }
            let (key, entry) = new?;
            near.peeked.take_if(|hidden| hidden.key == key);
            near.bound = Bound::Excluded(key.clone().into());
            match entry {
                Entry::Deleted => {}
                Entry::Value(value) => return Some(Ok(Item::Staged((key, Some(value))))),
                Entry::Bucket(_) => return Some(Ok(Item::Staged((key, None)))),
            }
        }
    }
}

/// An iterator whose function returns the next item in either direction.
pub(super) struct BothWays<F>(pub F);

impl<T, F: FnMut(Direction) -> Option<T>> Iterator for BothWays<F> {
    type Item = T;

    fn next(&mut self) -> Option<T> {
        self.0(Direction::Ascending)
    }
}

impl<T, F: FnMut(Direction) -> Option<T>> DoubleEndedIterator for BothWays<F> {
    fn next_back(&mut self) -> Option<T> {
        self.0(Direction::Descending)
    }
}
