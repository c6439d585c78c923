//! Verifies that a database reflects the WAL entries that its `consistent_index` counts as applied.
//!
//! The walk goes backwards from the last applied entry. After the last compaction the database has
//! every state, so an entry either created the current revision, or must have written nothing in
//! it. Both can be true, so a set of possible revisions is followed; an empty set is a proof of
//! damage. Before the compaction only the last put of each key can be verified.

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};

use super::apply::compares;
use super::entry::EntryData;
use super::read::Wal;
use super::request::{Compare, CompareTarget, KeyRange, Operation, Request, Txn};
use super::touched_keys::TouchedKeys;
use crate::etcd::mvcc::record::{KeyValue, Record};

/// The walk proves nothing more once it follows this many revisions, or range deletions.
const LIMIT: usize = 64;

/// The state of a database.
pub struct Applied {
    /// The `consistent_index`.
    pub index: u64,
    /// The current revision.
    pub revision: i64,
    /// The compact revision, or 0.
    pub compacted: i64,
    /// The lease IDs.
    pub leases: HashSet<i64>,
    /// Authentication or an alarm is active, so etcd may have refused any request.
    pub has_refusals: bool,
}

/// The records of the keys that a WAL names.
pub struct Verifier<'a> {
    touched: TouchedKeys<'a>,
    /// In revision order.
    records: Vec<Record<'a>>,
    /// Positions in `records`.
    by_key: BTreeMap<&'a [u8], Vec<usize>>,
    by_lease: HashMap<i64, Vec<&'a [u8]>>,
}

/// The keys that the entries after the current one may have changed.
#[derive(Default)]
struct Later<'a> {
    keys: HashSet<&'a [u8]>,
    ranges: Vec<KeyRange<'a>>,
    has_revocation: bool,
}

impl<'a> Verifier<'a> {
    /// Prepares the verification of the selected run of `wal`.
    pub fn new(wal: &Wal<'a>) -> Verifier<'a> {
        Verifier {
            touched: TouchedKeys::by(wal, 0),
            records: Vec::new(),
            by_key: BTreeMap::new(),
            by_lease: HashMap::new(),
        }
    }

    /// Adds the next record of the database.
    pub fn add(&mut self, record: Record<'a>) {
        if self.touched.has(&record.kv) {
            self.by_key
                .entry(record.kv.key)
                .or_default()
                .push(self.records.len());
            if record.kv.lease != 0 {
                self.by_lease
                    .entry(record.kv.lease)
                    .or_default()
                    .push(record.kv.key);
            }
            self.records.push(record);
        }
    }

    /// Returns the index of an applied entry that the records contradict.
    pub fn first_unreflected(&self, wal: &Wal<'a>, applied: &Applied) -> Option<u64> {
        // Entries before a snapshot from the leader may never have been committed.
        let superseded = wal.superseded_after(0).map_or(0, |_| wal.snapshot);
        let (first, _) = wal.range().filter(|&(_, last)| applied.index <= last)?;
        let indexes = (first.max(superseded.saturating_add(1))..=applied.index).rev();
        let requests = indexes.filter_map(|index| match wal.entry(index)?.content {
            EntryData::Request(data) => Some((index, Request::read(data))),
            EntryData::ConfChange(_) => None,
        });
        let may_refuse = |request: &Request<'_>| {
            matches!(request, Request::Alarm { on: true, .. } | Request::Other(_))
        };
        let mut has_refusals = applied.has_refusals
            || requests
                .clone()
                .any(|(_, request)| request.is_ok_and(|request| may_refuse(&request)));
        let (mut leases, mut later) = (applied.leases.clone(), Later::default());
        let last_compaction = Ok(Request::Compact(applied.compacted));
        let compaction = requests
            .clone()
            .find(|(_, request)| *request == last_compaction);
        let compaction = compaction.map(|(index, _)| index);
        let mut revisions = BTreeSet::from([applied.revision]);
        for (index, request) in requests {
            let (txn, revoked) = match request.ok()? {
                Request::Put(put) => (only(Operation::Put(put)), None),
                Request::Delete(range) => (only(Operation::Delete(range)), None),
                Request::Transaction(txn) => (txn, None),
                Request::Revoke(lease) => (Txn::default(), Some(lease)),
                Request::Grant { id, .. } => {
                    leases.remove(&id);
                    continue;
                }
                Request::Other(_) => return None,
                other => {
                    has_refusals |= matches!(other, Request::Alarm { .. } | Request::Auth(_));
                    continue;
                }
            };
            // After the request for the last compaction, no entry has created a compacted revision.
            let is_after_compaction = compaction.is_some_and(|compaction| index > compaction);
            let lowest = applied
                .compacted
                .saturating_add((!is_after_compaction).into());
            if revisions.len() < LIMIT && revisions.first().is_some_and(|&at| at >= lowest) {
                let idle = revisions.iter().copied();
                let idle =
                    idle.filter(|&at| has_refusals || self.can_be_idle(&txn, revoked, at, &leases));
                let wrote = revisions.iter().filter(|&&at| {
                    at > applied.compacted && self.can_have_created(&txn, revoked, at)
                });
                revisions = idle.chain(wrote.map(|at| at - 1)).collect();
            }
            if revisions.is_empty() || !has_refusals && self.lacks_last_put(&txn, &later) {
                return Some(index);
            }
            later.add(&txn, revoked.is_some());
        }
        None
    }

    /// Returns the state of `key` at `revision`.
    fn state(&self, key: &[u8], revision: i64) -> Option<KeyValue<'a>> {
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
    fn branch<'t>(&self, txn: &'t Txn<'a>, revision: i64) -> Option<&'t [Operation<'a>]> {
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
    fn can_be_idle(
        &self,
        txn: &Txn<'a>,
        revoked: Option<i64>,
        revision: i64,
        leases: &HashSet<i64>,
    ) -> bool {
        if let Some(lease) = revoked {
            let mut keys = self.by_lease.get(&lease).into_iter().flatten();
            return keys.all(|key| self.state(key, revision).is_none_or(|kv| kv.lease != lease));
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
            Operation::Delete(range) => {
                let keys = self.by_key.range(range.key..).map(|(key, _)| key);
                keys.take_while(|key| range.contains(key))
                    .any(|key| self.state(key, revision).is_some())
            }
            _ => false,
        };
        branch.iter().any(can_fail) || !branch.iter().any(writes)
    }

    /// Returns true if the request can have created the records of `revision`.
    fn can_have_created(&self, txn: &Txn<'a>, revoked: Option<i64>, revision: i64) -> bool {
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

    /// Returns true if `txn` is the last request on a key, must have put it, and has left no value.
    fn lacks_last_put(&self, txn: &Txn<'a>, later: &Later<'a>) -> bool {
        let [Operation::Put(put)] = &txn.success[..] else {
            return false;
        };
        let is_simple = put.lease == 0
            && !put.ignore_value
            && !put.ignore_lease
            && txn
                .comparisons
                .iter()
                .all(|compare| compare.keys.key == put.key)
            && txn
                .failure
                .iter()
                .all(|one| matches!(one, Operation::Read(_)));
        if !is_simple || later.has(put.key) {
            return false;
        }
        // Had the request not written, its compares would have seen the final state.
        let live = self.state(put.key, i64::MAX);
        let may_have_expired =
            live.is_none() && later.has_revocation && !txn.comparisons.is_empty();
        let writes = matches!(self.branch(txn, i64::MAX), Some([Operation::Put(_)]));
        writes && !may_have_expired && live.is_none_or(|kv| kv.value != put.value)
    }
}

/// Returns the Txn that consists of one operation.
fn only(operation: Operation<'_>) -> Txn<'_> {
    Txn {
        success: vec![operation],
        ..Txn::default()
    }
}

impl<'a> Later<'a> {
    fn add(&mut self, txn: &Txn<'a>, is_revocation: bool) {
        self.has_revocation |= is_revocation;
        txn.visit(&mut |operation| match operation {
            Operation::Put(put) => drop(self.keys.insert(put.key)),
            Operation::Delete(KeyRange { key, end: [] }) => drop(self.keys.insert(key)),
            Operation::Delete(range) if self.ranges.len() < LIMIT => self.ranges.push(*range),
            _ => {}
        });
    }

    fn has(&self, key: &[u8]) -> bool {
        self.keys.contains(key)
            || self.ranges.len() >= LIMIT
            || self.ranges.iter().any(|range| range.contains(key))
    }
}
