//! Compares the last request on each key and lease with the final state. Unlike the history, that
//! state survives a compaction.
//!
//! For example, the last request on `k` is an unconditional put without a lease, and the database
//! lacks `k`. No later request can have deleted the key, so the database has lost that put.

use std::collections::HashSet;

use super::records::{Records, WriteRequest};
use crate::etcd::wal::apply::leases::is_valid_grant;
use crate::etcd::wal::evaluate::Action;
use crate::etcd::wal::request::{KeyRange, Operation, Request, Txn};

/// With this many range deletions, every key counts as changed.
const MAX_RANGES: usize = 64;
/// The revision of the final state.
const FINAL: i64 = i64::MAX;

/// The state of a lease after the last request on it.
pub struct FinalLease {
    pub id: i64,
    pub must_exist: bool,
}

/// The keys and leases that the entries after the current one may have changed.
#[derive(Default)]
pub struct LaterChanges<'a> {
    keys: HashSet<&'a [u8]>,
    ranges: Vec<KeyRange<'a>>,
    has_revocation: bool,
    leases: HashSet<i64>,
}

impl<'a> LaterChanges<'a> {
    /// Notes the keys that `request` may have changed.
    pub fn add(&mut self, request: &WriteRequest<'a>) {
        let WriteRequest::Txn(txn) = request else {
            self.has_revocation = true;
            return;
        };
        txn.visit(&mut |operation| match operation {
            Operation::Put(put) => {
                self.keys.insert(put.key);
            }
            Operation::Delete(KeyRange { key, end: [] }) => {
                self.keys.insert(key);
            }
            Operation::Delete(range) if self.ranges.len() < MAX_RANGES => self.ranges.push(*range),
            _ => {}
        });
    }

    /// Notes the lease of a request. If the request is the last one on the lease, returns the state
    /// in which it leaves the lease.
    pub fn add_lease(&mut self, request: &Request<'_>) -> Option<FinalLease> {
        let (id, must_exist) = match *request {
            Request::Grant { id, ttl } if is_valid_grant(id, ttl) => (id, true),
            Request::Revoke(id) => (id, false),
            _ => return None,
        };
        self.leases.insert(id).then_some(FinalLease { id, must_exist })
    }

    fn may_have_changed(&self, key: &[u8]) -> bool {
        self.keys.contains(key)
            || self.ranges.len() >= MAX_RANGES
            || self.ranges.iter().any(|range| range.contains(key))
    }

    /// Returns true if the final state of `records` rules out that etcd has executed `request`.
    pub fn is_contradicted(&self, records: &Records<'a>, request: &WriteRequest<'a>) -> bool {
        match request {
            WriteRequest::Txn(txn) => self.is_txn_contradicted(records, txn),
            WriteRequest::Revoke(lease) => {
                records.attached_keys(*lease, FINAL).any(|key| !self.may_have_changed(key))
            }
        }
    }

    fn is_txn_contradicted(&self, records: &Records<'a>, txn: &Txn<'a>) -> bool {
        let key = match txn.success[..] {
            [Operation::Put(put)] => put.key,
            [Operation::Delete(range)] => range.key,
            _ => return false,
        };
        let compares_only_key =
            txn.comparisons.iter().all(|compare| compare.keys == KeyRange::one(key));
        let failure_only_reads =
            txn.failure.iter().all(|operation| matches!(operation, Operation::Read(_)));
        if !compares_only_key || !failure_only_reads {
            return false;
        }
        let has_comparisons = !txn.comparisons.is_empty();
        let live = records.state(key, FINAL);
        let may_have_expired = live.is_none() && self.has_revocation;
        // Had the request not written, its comparisons would have seen the final state, unless the
        // key changed or expired afterwards.
        if has_comparisons && (self.may_have_changed(key) || may_have_expired) {
            return false;
        }
        let [chosen] = records.evaluate(txn, FINAL).actions[..] else {
            return false;
        };
        match chosen.action {
            Action::Put(put) => {
                let can_fail = put.lease != 0 || put.ignore_value || put.ignore_lease;
                !can_fail
                    && !self.may_have_changed(key)
                    && live.is_none_or(|kv| kv.value != put.value)
            }
            // A range deletion also removes the compared key, so after comparisons the final state
            // does not tell which branch ran.
            Action::Delete(range) if !has_comparisons || range.end.is_empty() => {
                records.live_keys(range, FINAL).any(|key| !self.may_have_changed(key))
            }
            _ => false,
        }
    }
}
