//! Follows the revisions of a database backwards, from the last applied entry.
//!
//! After the last compaction the database has every state, so an entry either created the current
//! revision, or must have written nothing in it. Both can be true, so a set of possible revisions is
//! followed; an empty set is a proof of damage.
//!
//! For example, the last applied entry is an unconditional put of `k`, and the only record of the
//! current revision belongs to `j`. The put can neither have created that revision, nor have
//! written nothing, so the database has lost it.

use std::collections::BTreeSet;

use super::applied_state::AppliedState;
use super::final_state::LaterChanges;
use super::records::{Records, WriteRequest};
use crate::etcd::wal::entry::{EntryData, RaftEntry};
use crate::etcd::wal::read::Wal;
use crate::etcd::wal::request::{Request, Txn};

/// The walk proves nothing more once it follows this many revisions.
const MAX_REVISIONS: usize = 64;

/// Returns the index of an applied entry that the database contradicts.
pub fn first_unreflected<'a>(
    records: &Records<'a>,
    wal: &Wal<'a>,
    applied: &AppliedState,
) -> Option<u64> {
    let skipped = wal.last_unverifiable(applied.index);
    let first = wal.range().filter(|run| applied.index <= run.last)?.first;
    let indexes = (first.max(skipped.saturating_add(1))..=applied.index).rev();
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
        let WalRequest { index, request, .. } = entry;
        may_refuse_all |= changes_admission(&request);
        let may_be_refused = may_refuse_all || !applied.auth.permits_request(entry.data);
        if let Some(lease) = later.add_lease(&request)
            && !may_be_refused
            && applied.leases.contains(&lease.id) != lease.must_exist
        {
            return Some(index);
        }
        let write = match request {
            Request::Put(put) => WriteRequest::Txn(Txn::of_put(put)),
            Request::Delete(range) => WriteRequest::Txn(Txn::of_deletion(range)),
            Request::Transaction(txn) => WriteRequest::Txn(txn),
            Request::Revoke(lease) => WriteRequest::Revoke(lease),
            Request::Grant { id, .. } => {
                leases.remove(&id);
                continue;
            }
            Request::Other(_) => return None,
            Request::Nothing
            | Request::V2 { .. }
            | Request::Compact(_)
            | Request::Alarm { .. }
            | Request::ClusterVersion(_)
            | Request::Member(_)
            | Request::Checkpoint(_)
            | Request::Auth(_) => continue,
        };

        let min_revision = min_verifiable_revision(applied.compacted, compaction, index);
        let can_follow = revisions.first().is_some_and(|&at| at >= min_revision);
        if can_follow && revisions.len() < MAX_REVISIONS {
            let mut revisions_before = BTreeSet::new();
            // The request has written nothing, and left the revision as it was.
            for &at in &revisions {
                if may_be_refused || records.can_be_idle(&write, at, &leases) {
                    revisions_before.insert(at);
                }
            }
            // Or the request has created the revision.
            for &at in &revisions {
                if at > applied.compacted && records.can_have_created(&write, at) {
                    revisions_before.insert(at - 1);
                }
            }
            revisions = revisions_before;
        }
        // No revision explains this entry.
        if revisions.is_empty() {
            return Some(index);
        }
        // The final state also proves damage before the compaction.
        if !may_be_refused && later.is_contradicted(records, &write) {
            return Some(index);
        }
        later.add(&write);
    }
    None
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
    let request = Request::read_or_unknown(data);
    Some(WalRequest { index: entry.index, data, request })
}

/// Iterates over the requests of all runs after the entry `applied`.
fn requests_after<'a>(wal: &Wal<'a>, applied: u64) -> impl Iterator<Item = WalRequest<'a>> {
    wal.all_entries().filter(move |entry| entry.index > applied).filter_map(request_of)
}

/// Returns the raft index of the first of `requests` that compacts at `revision`.
fn find_compaction<'a>(
    mut requests: impl Iterator<Item = WalRequest<'a>>,
    revision: i64,
) -> Option<u64> {
    requests.find(|entry| entry.request == Request::Compact(revision)).map(|entry| entry.index)
}

/// Returns the lowest revision from which the walk can step back over the entry `index`. The entry
/// `compaction_index`, if the WAL has it, requested the compaction at the revision `compacted`.
fn min_verifiable_revision(compacted: i64, compaction_index: Option<u64>, index: u64) -> i64 {
    // After the request for the last compaction, no entry has created a compacted revision.
    if compaction_index.is_some_and(|compaction| index > compaction) {
        compacted
    } else {
        compacted.saturating_add(1)
    }
}

fn changes_admission(request: &Request<'_>) -> bool {
    matches!(request, Request::Alarm { .. } | Request::Auth(_))
}
