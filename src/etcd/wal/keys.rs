//! The live keys during a WAL replay: the replayed changes, layered over the database.

use std::collections::{BTreeMap, HashSet};
use std::ops::Bound;

use super::apply::auth::Caller;
use super::entry::EntryData;
use super::read::Wal;
use super::request::{KeyRange, Operation, Request};
use crate::bolt::Snapshot;
use crate::etcd::mvcc::index::Index;
use crate::etcd::mvcc::record::KeyValue;

/// The live keys. Only the keys that the replay changes take memory.
pub(super) struct ReplayedKeys<'a> {
    base: &'a Snapshot,
    index: &'a Index,
    /// `None`: deleted.
    changed: BTreeMap<&'a [u8], Option<KeyValue<'a>>>,
}

impl<'a> ReplayedKeys<'a> {
    pub fn new(base: &'a Snapshot, index: &'a Index) -> ReplayedKeys<'a> {
        ReplayedKeys { base, index, changed: BTreeMap::new() }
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
        let single_key = if end.is_empty() { self.get(start) } else { None };
        let is_unbounded = end == b"\0";
        // A single key or a reversed range leaves nothing to merge.
        let end = if end.is_empty() || !is_unbounded && end < start { start } else { end };
        let (upper_bound, end_position) = if is_unbounded {
            (Bound::Unbounded, self.index.len())
        } else {
            (Bound::Excluded(end), self.first_from(end))
        };
        let changed = self.changed.range::<[u8], _>((Bound::Included(start), upper_bound));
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

// The keys that a WAL replay needs from the database: often a few out of a million.

/// The keys that WAL entries change or compare.
#[derive(Default)]
pub(super) struct TouchedKeys<'a> {
    keys: HashSet<&'a [u8]>,
    /// After `join_ranges` these are sorted and disjoint.
    ranges: Vec<TouchedRange<'a>>,
    /// The leases whose keys matter: those that are revoked, and those that a user attaches a key
    /// to, which needs permission for their other keys.
    pub leases: HashSet<i64>,
    /// The keys that were seen with one of these leases.
    leased_keys: HashSet<Vec<u8>>,
}

#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
struct TouchedRange<'a> {
    start: &'a [u8],
    /// Exclusive; `None` is unbounded.
    end: Option<&'a [u8]>,
}

impl<'a> TouchedKeys<'a> {
    /// Collects the keys of the entries after index `applied`.
    pub fn collect(wal: &Wal<'a>, applied: u64) -> TouchedKeys<'a> {
        let mut touched = TouchedKeys::default();
        for entry in wal.after(applied) {
            // The replay reports an entry that cannot be parsed.
            if let EntryData::Request(data) = entry.content
                && let Ok(request) = Request::read(data)
            {
                touched.add(&request);
                if !Caller::read(data).user.is_empty() {
                    touched.add_leases(&request);
                }
            }
        }
        touched.join_ranges();
        touched
    }

    fn add(&mut self, request: &Request<'a>) {
        match request {
            Request::Put(put) => {
                self.keys.insert(put.key);
            }
            Request::Delete(range) => self.add_range(*range),
            Request::Transaction(transaction) => {
                transaction.visit_keys(&mut |keys| self.add_range(keys))
            }
            Request::Revoke(lease) => {
                self.leases.insert(*lease);
            }
            _ => {}
        }
    }

    fn add_leases(&mut self, request: &Request<'a>) {
        let mut add = |operation: &Operation<'a>| match operation {
            Operation::Put(put) if put.lease != 0 => {
                self.leases.insert(put.lease);
            }
            _ => {}
        };
        match request {
            Request::Put(put) => add(&Operation::Put(*put)),
            Request::Transaction(transaction) => transaction.visit(&mut add),
            _ => {}
        }
    }

    fn add_range(&mut self, KeyRange { key, end }: KeyRange<'a>) {
        match end {
            [] => {
                self.keys.insert(key);
            }
            [0] => self.ranges.push(TouchedRange { start: key, end: None }),
            end if key < end => self.ranges.push(TouchedRange { start: key, end: Some(end) }),
            _ => {}
        }
    }

    fn join_ranges(&mut self) {
        self.ranges.sort_unstable();
        self.ranges.dedup_by(|next, last| {
            let Some(last_end) = last.end else {
                return true;
            };
            let overlaps = next.start <= last_end;
            if overlaps && next.end.is_none_or(|end| last_end < end) {
                last.end = next.end;
            }
            overlaps
        });
    }

    /// Returns true if the replay needs the key of `kv`, and remembers a key that is needed for
    /// its lease. Must be called for all MVCC records, in revision order.
    pub fn select(&mut self, kv: &KeyValue<'_>) -> bool {
        if self.keys.contains(kv.key) {
            return true;
        }
        let after = self.ranges.partition_point(|range| range.start <= kv.key);
        let range = after.checked_sub(1).and_then(|last| self.ranges.get(last));
        if range.is_some_and(|range| range.end.is_none_or(|end| kv.key < end)) {
            return true;
        }
        if self.leases.is_empty() {
            return false;
        }
        // A later record of the key can detach it from the lease, so that record is needed too.
        if self.leases.contains(&kv.lease) {
            self.leased_keys.insert(kv.key.to_vec());
        }
        self.leased_keys.contains(kv.key)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn kv(key: &[u8], lease: i64) -> KeyValue<'_> {
        KeyValue { key, lease, ..KeyValue::default() }
    }

    #[test]
    fn a_key_is_asked_for_by_itself_in_a_range_or_by_its_lease() {
        let mut touched = TouchedKeys::default();
        let range = |key, end| Request::Delete(KeyRange { key, end });
        for request in [
            range(b"a", b""),
            range(b"f", b"h"),
            range(b"c", b"e"),
            range(b"d", b"f"),
            range(b"d", b"e"),
            range(b"z", b"y"),
            range(b"x", b"\0"),
            range(b"y", b"z"),
            Request::Revoke(7),
        ] {
            touched.add(&request);
        }
        touched.join_ranges();
        let joined = touched.ranges.iter().map(|range| (range.start, range.end));
        assert_eq!(joined.collect::<Vec<_>>(), [(&b"c"[..], Some(&b"h"[..])), (b"x", None)]);
        let asked = [b"a", b"c", b"e", b"g", b"x", b"z"];
        assert!(asked.iter().all(|key| touched.select(&kv(*key, 0))));
        let others = [b"aa", b"b0", b"h0", b"w0"];
        assert!(!others.iter().any(|key| touched.select(&kv(*key, 0))));
        assert!(touched.select(&kv(b"k", 7)));
        assert!(touched.select(&kv(b"k", 0)) && !touched.select(&kv(b"l", 8)));
    }
}
