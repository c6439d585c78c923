//! The keys that a WAL replay needs from the database: often a few out of a million.

use std::collections::HashSet;

use super::apply::permissions::Caller;
use super::entry::EntryData;
use super::read::Wal;
use super::request::{KeyRange, Operation, Request};
use crate::etcd::mvcc::record::KeyValue;

/// The keys that WAL entries change or compare.
#[derive(Default)]
pub(super) struct TouchedKeys<'a> {
    keys: HashSet<&'a [u8]>,
    /// Key ranges with an exclusive end; `None` is unbounded. After `join_ranges` they are sorted
    /// and disjoint.
    ranges: Vec<(&'a [u8], Option<&'a [u8]>)>,
    /// The leases whose keys matter: those that are revoked, and those that a user attaches a key
    /// to, which needs permission for their other keys.
    pub leases: HashSet<i64>,
    /// The keys that were seen with one of these leases.
    leased: HashSet<Vec<u8>>,
}

impl<'a> TouchedKeys<'a> {
    /// Collects the keys of the entries after index `applied`.
    pub fn by(wal: &Wal<'a>, applied: u64) -> TouchedKeys<'a> {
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
            Request::Put(put) => drop(self.keys.insert(put.key)),
            Request::Delete(range) => self.add_range(*range),
            Request::Transaction(transaction) => {
                transaction.visit_keys(&mut |keys| self.add_range(keys))
            }
            Request::Revoke(lease) => drop(self.leases.insert(*lease)),
            _ => {}
        }
    }

    fn add_leases(&mut self, request: &Request<'a>) {
        let mut add = |operation: &Operation<'a>| match operation {
            Operation::Put(put) if put.lease != 0 => drop(self.leases.insert(put.lease)),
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
            [] => drop(self.keys.insert(key)),
            [0] => self.ranges.push((key, None)),
            end if key < end => self.ranges.push((key, Some(end))),
            _ => {}
        }
    }

    fn join_ranges(&mut self) {
        self.ranges.sort_unstable();
        self.ranges.dedup_by(|next, last| {
            let overlaps = last.1.is_none_or(|end| next.0 <= end);
            if overlaps && last.1.is_some() && next.1.is_none_or(|end| last.1 < Some(end)) {
                last.1 = next.1;
            }
            overlaps
        });
    }

    /// Returns true if the replay needs the key of `kv`. Must be called for all MVCC records, in
    /// revision order.
    pub fn has(&mut self, kv: &KeyValue<'_>) -> bool {
        if self.keys.contains(kv.key) {
            return true;
        }
        let after = self.ranges.partition_point(|(first, _)| *first <= kv.key);
        let range = after.checked_sub(1).and_then(|last| self.ranges.get(last));
        if range.is_some_and(|(_, end)| end.is_none_or(|end| kv.key < end)) {
            return true;
        }
        if self.leases.is_empty() {
            return false;
        }
        // A later record of the key can detach it from the lease, so that record is needed too.
        if self.leases.contains(&kv.lease) {
            self.leased.insert(kv.key.to_vec());
        }
        self.leased.contains(kv.key)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn kv(key: &[u8], lease: i64) -> KeyValue<'_> {
        KeyValue {
            key,
            lease,
            ..KeyValue::default()
        }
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
        assert_eq!(touched.ranges, [(&b"c"[..], Some(&b"h"[..])), (b"x", None)]);
        let asked = [b"a", b"c", b"e", b"g", b"x", b"z"];
        assert!(asked.iter().all(|key| touched.has(&kv(*key, 0))));
        let others = [b"aa", b"b0", b"h0", b"w0"];
        assert!(!others.iter().any(|key| touched.has(&kv(*key, 0))));
        assert!(touched.has(&kv(b"k", 7)));
        assert!(touched.has(&kv(b"k", 0)) && !touched.has(&kv(b"l", 8)));
    }
}
