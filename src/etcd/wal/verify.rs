//! Verifies that a database reflects the WAL entries that its `consistent_index` counts as applied.
//!
//! The walk goes backwards from the last applied entry. After the last compaction the database has
//! every state, so an entry either created the current revision, or must have written nothing in
//! it. Both can be true, so a set of possible revisions is followed; an empty set is a proof of
//! damage. Before the compaction only the last request on each key and lease can be verified.
//!
//! The walk proves nothing where requests may have failed. `values` needs no outcomes.

mod applied;
mod last_writes;
mod records;
mod values;

use std::collections::BTreeSet;

pub(in crate::etcd) use self::applied::AppliedState;
use self::last_writes::LaterChanges;
use self::records::Records;
use self::values::ChangedValue;
use super::entry::{EntryData, RaftEntry};
use super::read::Wal;
use super::request::{Request, Txn};
use super::touched_keys::TouchedKeys;
use crate::etcd::mvcc::record::Record;

/// The walk proves nothing more once it follows this many revisions.
const MAX_REVISIONS: usize = 64;

/// Collects the records of the keys that a WAL names, and compares them with its entries.
pub(in crate::etcd) struct Verifier<'a> {
    touched: TouchedKeys<'a>,
    records: Records<'a>,
    /// The revision of the last put of a key that the WAL does not name.
    last_foreign: Option<i64>,
}

impl<'a> Verifier<'a> {
    /// Prepares the verification of the selected run of `wal`.
    pub fn new(wal: &Wal<'a>) -> Verifier<'a> {
        Verifier {
            touched: TouchedKeys::collect(wal, 0),
            records: Records::default(),
            last_foreign: None,
        }
    }

    /// Adds the next record of the database.
    pub fn add(&mut self, record: Record<'a>) {
        if self.touched.select(&record.kv) {
            self.records.add(record);
        } else if !record.key.is_tombstone {
            self.last_foreign = Some(record.key.revision.main);
        }
    }

    /// Returns the records whose values are not the ones that the WAL has put, in revision order.
    /// `applied` is `None` if records may be missing.
    pub fn changed_values(
        &self,
        wal: &Wal<'a>,
        applied: Option<&AppliedState>,
    ) -> Vec<ChangedValue> {
        values::find_changed(wal, &self.records, self.last_foreign, applied)
    }

    /// Iterates over the stored values of a key that the WAL names.
    pub fn values(&self, key: &[u8]) -> impl Iterator<Item = &'a [u8]> {
        self.records.values(key)
    }

    /// Returns the index of an applied entry that the database contradicts.
    pub fn first_unreflected(&self, wal: &Wal<'a>, applied: &AppliedState) -> Option<u64> {
        let superseded = wal.last_superseded();
        let first = wal.range().filter(|run| applied.index <= run.last)?.first;
        let indexes = (first.max(superseded.saturating_add(1))..=applied.index).rev();
        let requests = indexes.filter_map(|index| request_of(wal.entry(index)?));
        let mut later = LaterChanges::default();
        // Before a change of alarms or permissions, etcd may have refused any request.
        let mut may_refuse_all = applied.has_alarm;
        // etcd 3.4 stores such changes, and leases, without advancing its consistent_index.
        for WalRequest { request, .. } in requests_after(wal, applied.index) {
            may_refuse_all |= changes_admission(&request);
            later.add_lease(&request);
        }

        let compaction = find_compaction(requests.clone(), applied.compacted);
        let mut leases = applied.leases.clone();
        // The revisions that etcd can have had after the current entry.
        let mut revisions = BTreeSet::from([applied.revision]);
        for entry in requests {
            let index = entry.index;
            let request = entry.request;
            may_refuse_all |= changes_admission(&request);
            let may_be_refused = may_refuse_all || !applied.auth.permits_request(entry.data);
            if let Some(lease) = later.add_lease(&request)
                && !may_be_refused
                && applied.leases.contains(&lease.id) != lease.must_exist
            {
                return Some(index);
            }
            let (txn, revoked) = match request {
                Request::Put(put) => (Txn::of_put(put), None),
                Request::Delete(range) => (Txn::of_deletion(range), None),
                Request::Transaction(txn) => (txn, None),
                Request::Revoke(lease) => (Txn::default(), Some(lease)),
                Request::Grant { id, .. } => {
                    leases.remove(&id);
                    continue;
                }
                Request::Other(_) => return None,
                _ => continue,
            };

            // After the request for the last compaction, no entry has created a compacted revision.
            let is_after_compaction = compaction.is_some_and(|compaction| index > compaction);
            let lowest = if is_after_compaction {
                applied.compacted
            } else {
                applied.compacted.saturating_add(1)
            };
            let records = &self.records;
            let can_follow = revisions.first().is_some_and(|&first| first >= lowest);
            if can_follow && revisions.len() < MAX_REVISIONS {
                let idle = revisions.iter().copied().filter(|&at| {
                    may_be_refused || records.can_be_idle(&txn, revoked, at, &leases)
                });
                let created = revisions.iter().copied().filter(|&at| {
                    at > applied.compacted && records.can_have_created(&txn, revoked, at)
                });
                revisions = idle.chain(created.map(|at| at - 1)).collect();
            }
            if revisions.is_empty()
                || !may_be_refused && later.is_contradicted(records, &txn, revoked)
            {
                return Some(index);
            }
            later.add(&txn, revoked);
        }
        None
    }
}

/// The request in a WAL entry.
struct WalRequest<'a> {
    /// The raft index.
    index: u64,
    /// The encoded `InternalRaftRequest`.
    data: &'a [u8],
    request: Request<'a>,
}

/// Parses the request of an entry. An unparsable one counts as one of a later version of etcd.
fn request_of(entry: RaftEntry<'_>) -> Option<WalRequest<'_>> {
    let EntryData::Request(data) = entry.content else {
        return None;
    };
    let request = Request::read(data).unwrap_or(Request::Other(0));
    Some(WalRequest {
        index: entry.index,
        data,
        request,
    })
}

/// Iterates over the requests of all runs after the entry `applied`.
fn requests_after<'a>(wal: &Wal<'a>, applied: u64) -> impl Iterator<Item = WalRequest<'a>> {
    wal.all_entries()
        .filter(move |entry| entry.index > applied)
        .filter_map(request_of)
}

/// Returns the raft index of the first of `requests` that compacts at `revision`.
fn find_compaction<'a>(
    mut requests: impl Iterator<Item = WalRequest<'a>>,
    revision: i64,
) -> Option<u64> {
    requests
        .find(|entry| entry.request == Request::Compact(revision))
        .map(|entry| entry.index)
}

fn changes_admission(request: &Request<'_>) -> bool {
    matches!(request, Request::Alarm { .. } | Request::Auth(_))
}
