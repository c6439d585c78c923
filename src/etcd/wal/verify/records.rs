//! The MVCC records of the keys that a WAL names, and the outcomes of a request that they allow.

use std::cell::Cell;
use std::collections::{BTreeMap, HashMap, HashSet};

use crate::etcd::mvcc::record::{KeyValue, Record};
use crate::etcd::wal::apply::compares;
use crate::etcd::wal::request::{Compare, CompareTarget, KeyRange, Operation, Txn};

/// The number of times, on average, that searches by range or lease may visit each record. Many
/// deletions of one prefix would otherwise take quadratic time.
const VISITS: usize = 64;

/// Records, indexed by key and by lease.
#[derive(Default)]
pub struct Records<'a> {
    /// In revision order.
    records: Vec<Record<'a>>,
    /// Positions in `records`.
    by_key: BTreeMap<&'a [u8], Vec<usize>>,
    by_lease: HashMap<i64, Vec<&'a [u8]>>,
    /// The visits so far. Past the limit a search finds nothing, which proves nothing.
    visits: Cell<usize>,
}

impl<'a> Records<'a> {
    /// Adds the next record.
    pub fn add(&mut self, record: Record<'a>) {
        let KeyValue { key, lease, .. } = record.kv;
        self.by_key.entry(key).or_default().push(self.records.len());
        if lease != 0 {
            self.by_lease.entry(lease).or_default().push(key);
        }
        self.records.push(record);
    }

    /// Iterates over the values of all records of `key`.
    pub fn values(&self, key: &[u8]) -> impl Iterator<Item = &'a [u8]> {
        let positions = self.by_key.get(key).into_iter().flatten();
        positions.filter_map(|&at| Some(self.records.get(at)?.kv.value))
    }

    fn may_visit(&self) -> bool {
        self.visits.set(self.visits.get() + 1);
        self.visits.get() / VISITS <= self.records.len()
    }

    /// Iterates over the keys in `range` that exist at `revision`.
    pub fn live(&self, range: KeyRange<'a>, revision: i64) -> impl Iterator<Item = &'a [u8]> {
        let keys = self.by_key.range(range.key..).map(|(&key, _)| key);
        keys.take_while(move |key| {
            range.contains(key) && (range.end.is_empty() || self.may_visit())
        })
        .filter(move |key| self.state(key, revision).is_some())
    }

    /// Iterates over the keys that are attached to `lease` at `revision`.
    pub fn attached(&self, lease: i64, revision: i64) -> impl Iterator<Item = &'a [u8]> {
        let keys = self.by_lease.get(&lease).into_iter().flatten().copied();
        keys.take_while(|_| self.may_visit()).filter(move |key| {
            self.state(key, revision)
                .is_some_and(|kv| kv.lease == lease)
        })
    }

    /// Returns the state of `key` at `revision`.
    pub fn state(&self, key: &[u8], revision: i64) -> Option<KeyValue<'a>> {
        let positions = self.by_key.get(key)?;
        let is_past = |&at: &usize| {
            self.records
                .get(at)
                .is_some_and(|record| record.key.revision.main <= revision)
        };
        let last = positions.get(positions.partition_point(is_past).checked_sub(1)?)?;
        self.records
            .get(*last)
            .filter(|record| !record.key.is_tombstone)
            .map(|record| record.kv)
    }

    /// Returns the branch that `txn` takes at `revision`; `None` for a form that is not followed.
    pub fn branch<'t>(&self, txn: &'t Txn<'a>, revision: i64) -> Option<&'t [Operation<'a>]> {
        let holds =
            |compare: &Compare<'_>| match (self.state(compare.keys.key, revision), compare.with) {
                (None, CompareTarget::Value(_)) => false,
                (kv, _) => compares(&kv.unwrap_or_default(), compare),
            };
        let branch = if txn.comparisons.iter().all(holds) {
            &txn.success
        } else {
            &txn.failure
        };
        let is_nested = branch
            .iter()
            .any(|one| matches!(one, Operation::Transaction(_)));
        let has_range = txn
            .comparisons
            .iter()
            .any(|compare| !compare.keys.end.is_empty());
        (!is_nested && !has_range).then_some(branch)
    }

    /// Returns true if the request can have written nothing at `revision`. `leases` certainly
    /// exist.
    pub fn can_be_idle(
        &self,
        txn: &Txn<'a>,
        revoked: Option<i64>,
        revision: i64,
        leases: &HashSet<i64>,
    ) -> bool {
        if let Some(lease) = revoked {
            return self.attached(lease, revision).next().is_none();
        }
        let Some(branch) = self.branch(txn, revision) else {
            return true;
        };
        let can_fail = |operation: &Operation<'_>| match operation {
            Operation::Put(put) => {
                put.ignore_value
                    || put.ignore_lease
                    || put.lease != 0 && !leases.contains(&put.lease)
            }
            Operation::Read(revision) => *revision != 0,
            _ => false,
        };
        let writes = |operation: &Operation<'_>| match operation {
            Operation::Put(_) => true,
            Operation::Delete(range) => self.live(*range, revision).next().is_some(),
            _ => false,
        };
        branch.iter().any(can_fail) || !branch.iter().any(writes)
    }

    /// Returns true if the request can have created the records of `revision`.
    pub fn can_have_created(&self, txn: &Txn<'a>, revoked: Option<i64>, revision: i64) -> bool {
        let first = self
            .records
            .partition_point(|record| record.key.revision.main < revision);
        let records = self.records.iter().skip(first);
        let mut records = records
            .take_while(|record| record.key.revision.main == revision)
            .peekable();
        if records.peek().is_none() {
            return false;
        }
        if revoked.is_some() {
            return records.all(|record| record.key.is_tombstone);
        }
        let Some(branch) = self.branch(txn, revision - 1) else {
            return true;
        };
        records.all(|Record { key, kv }| {
            branch.iter().any(|operation| match operation {
                Operation::Put(put) => {
                    !key.is_tombstone
                        && put.key == kv.key
                        && (put.ignore_value || put.value == kv.value)
                }
                Operation::Delete(range) => key.is_tombstone && range.contains(kv.key),
                _ => false,
            })
        })
    }
}
