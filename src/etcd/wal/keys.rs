//! The live keys during a WAL replay: the replayed changes, layered over the database.

use std::collections::BTreeMap;
use std::ops::Bound;

use super::request::KeyRange;
use crate::bolt::Snapshot;
use crate::etcd::mvcc::index::Index;
use crate::etcd::mvcc::record::KeyValue;

/// The live keys. Only the keys that the replay changes take memory.
pub(super) struct LiveKeys<'a> {
    base: &'a Snapshot,
    index: &'a Index,
    /// `None`: deleted.
    changed: BTreeMap<&'a [u8], Option<KeyValue<'a>>>,
}

impl<'a> LiveKeys<'a> {
    pub fn new(base: &'a Snapshot, index: &'a Index) -> LiveKeys<'a> {
        LiveKeys {
            base,
            index,
            changed: BTreeMap::new(),
        }
    }

    pub fn get(&self, key: &[u8]) -> Option<KeyValue<'a>> {
        match self.changed.get(key) {
            Some(&state) => state,
            None => {
                let position = self.index.find(self.base, key).ok()?;
                self.read(position)
            }
        }
    }

    fn read(&self, position: usize) -> Option<KeyValue<'a>> {
        self.index.get(self.base, position)
    }

    /// Returns the position in the index of the first key that is not below `key`.
    fn first_from(&self, key: &[u8]) -> usize {
        self.index.find(self.base, key).unwrap_or_else(|at| at)
    }

    pub fn set(&mut self, key: &'a [u8], state: Option<KeyValue<'a>>) {
        self.changed.insert(key, state);
    }

    /// Iterates over the live keys in a range, in order.
    pub fn range(&self, range: KeyRange<'_>) -> impl Iterator<Item = KeyValue<'a>> + '_ {
        let KeyRange { key: start, end } = range;
        let single_key = if end.is_empty() {
            self.get(start)
        } else {
            None
        };
        let is_unbounded = end == b"\0";
        // A single key or a reversed range leaves nothing to merge.
        let end = if end.is_empty() || !is_unbounded && end < start {
            start
        } else {
            end
        };
        let (upper_bound, end_position) = if is_unbounded {
            (Bound::Unbounded, self.index.len())
        } else {
            (Bound::Excluded(end), self.first_from(end))
        };
        let changed = self
            .changed
            .range::<[u8], _>((Bound::Included(start), upper_bound));
        let mut changed = changed.map(|(&key, &state)| (key, state)).peekable();
        let mut stored = (self.first_from(start)..end_position)
            .filter_map(|position| self.read(position))
            .peekable();
        let merged = std::iter::from_fn(move || {
            loop {
                let Some(&(key, state)) = changed.peek() else {
                    return stored.next();
                };
                match stored.peek() {
                    Some(kv) if kv.key < key => return stored.next(),
                    // The change replaces the stored key.
                    Some(kv) if kv.key == key => {
                        stored.next();
                    }
                    _ => {}
                }
                changed.next();
                if state.is_some() {
                    return state;
                }
            }
        });
        single_key.into_iter().chain(merged)
    }

    /// Iterates over the keys of the database, ignoring the replayed changes.
    pub fn stored(&self) -> impl Iterator<Item = KeyValue<'a>> + '_ {
        (0..self.index.len()).filter_map(|position| self.read(position))
    }
}
