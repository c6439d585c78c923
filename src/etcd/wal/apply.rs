//! Applies one WAL entry, as etcd's state machine does.
//!
//! The rules, as etcd 3.4 to 3.7 have them:
//!
//! 1. A request that changes a key takes the next revision. Its changes are numbered from 0.
//! 2. All comparisons of a transaction, nested ones too, see the keys before the transaction.
//! 3. A request is refused as a whole, and then changes nothing: for an alarm, a missing
//!    permission, a missing lease, a missing key whose value or lease is to be kept, and a read of
//!    a compacted or future revision.
//! 4. Revoking a lease deletes its keys in their order, in one revision.
//! 5. A compaction is only scheduled. etcd performs it when it starts.

mod admission;
pub mod auth;
pub mod error;
pub mod leases;
pub mod permissions;
pub mod rules;

use std::collections::{BTreeMap, BTreeSet};

use self::auth::Auth;
pub use self::error::ReplayError;
use self::leases::LEASE;
use self::rules::{Ambiguity, Assumptions, minor_version, minor_version_of};
use super::alarms::Alarms;
use super::buckets::Buckets;
use super::keys::LiveKeys;
use super::read::Wal;
use super::request::{Compare, CompareTarget, KeyRange, Operation, Put, Request, Txn};
use super::touched_keys::TouchedKeys;
use crate::bolt::Snapshot;
use crate::etcd::buckets::META_BUCKET;
use crate::etcd::membership::members::Membership;
use crate::etcd::meta::{Cluster, SCHEDULED};
use crate::etcd::mvcc::index::Index;
use crate::etcd::mvcc::record::{KeyValue, RecordKey, Revision};

/// For each lease that matters to the replay, the keys that were ever attached to it.
type Attached<'a> = BTreeMap<i64, BTreeSet<&'a [u8]>>;

/// etcd's state machine during a replay.
pub(super) struct Applier<'a> {
    pub base: &'a Snapshot,
    pub keys: LiveKeys<'a>,
    pub buckets: Buckets,
    pub alarms: Alarms,
    pub members: Membership,
    pub auth: Auth,
    /// The minor version of the cluster.
    pub minor: Option<u32>,
    pub assumptions: Assumptions,
    /// The entries that were left out although etcd may have applied them.
    pub ambiguities: Vec<Ambiguity>,
    /// The new MVCC records, in revision order.
    pub records: Vec<(RecordKey, KeyValue<'a>)>,
    pub revision: i64,
    pub compacted: i64,
    attached: Attached<'a>,
    /// The number of requests that failed, as they do in etcd.
    pub refused: u64,
}

impl<'a> Applier<'a> {
    /// Creates the state of `base`. `index` is its latest index.
    pub fn new(base: &'a Snapshot, index: &'a Index, cluster: &Cluster) -> Applier<'a> {
        Applier {
            base,
            keys: LiveKeys::new(base, index),
            buckets: Buckets::default(),
            alarms: Alarms::new(&cluster.alarms),
            members: Membership::of_database(cluster),
            auth: Auth::read(base),
            minor: minor_version_of(cluster),
            assumptions: Assumptions::default(),
            ambiguities: Vec::new(),
            records: Vec::new(),
            revision: index.revision(),
            compacted: cluster.compaction.lowest_shown().unwrap_or(-1),
            attached: BTreeMap::new(),
            refused: 0,
        }
    }

    /// Collects the keys of the leases that matter to the entries after the entry `applied`.
    pub fn find_attached(&mut self, wal: &Wal<'a>, applied: u64) {
        let leases = TouchedKeys::by(wal, applied).leases.into_iter();
        self.attached = leases.map(|lease| (lease, BTreeSet::new())).collect();
        if !self.attached.is_empty() {
            for kv in self.keys.stored().filter(|kv| kv.lease != 0) {
                if let Some(keys) = self.attached.get_mut(&kv.lease) {
                    keys.insert(kv.key);
                }
            }
        }
    }

    /// Returns true if [`perform`](Self::perform) would change anything.
    pub fn would_apply(&self, request: &Request<'a>) -> bool {
        let operations = match request {
            _ if self.alarms.refuse(request) => return false,
            Request::Put(put) => vec![Operation::Put(*put)],
            Request::Delete(span) => vec![Operation::Delete(*span)],
            Request::Transaction(transaction) => self.chosen(transaction),
            _ => return true,
        };
        let writes = |operation: &Operation<'a>| match operation {
            Operation::Put(_) => true,
            Operation::Delete(span) => self.keys.range(*span).next().is_some(),
            Operation::Read(_) | Operation::Transaction(_) => false,
        };
        self.allows_all(&operations) && operations.iter().any(writes)
    }

    /// Executes the request of the entry `index`, without checking permissions. Changes of the
    /// auth store are left to [`apply`](Self::apply).
    ///
    /// # Errors
    /// The request is not supported.
    fn perform(&mut self, index: u64, request: Request<'a>) -> Result<(), ReplayError> {
        if self.alarms.refuse(&request) {
            self.refused += 1;
            return Ok(());
        }
        let is_done = match request {
            Request::Nothing | Request::Auth(_) => true,
            Request::ClusterVersion(version)
            | Request::V2 {
                path: b"/0/version",
                value: version,
            } => {
                self.minor = minor_version(version);
                let version = Some(version.to_vec());
                self.buckets.set(b"cluster", b"clusterVersion", version);
                true
            }
            Request::V2 { path, value } => {
                self.members.publish_v2(path, value);
                true
            }
            Request::Member(data) => {
                self.members.publish(data);
                true
            }
            Request::Put(put) => self.change(&[Operation::Put(put)])?,
            Request::Delete(span) => self.change(&[Operation::Delete(span)])?,
            Request::Transaction(transaction) => self.change(&self.chosen(&transaction))?,
            Request::Compact(revision) => self.compact(revision),
            Request::Grant { id, ttl } => leases::grant(id, ttl, self.base, &mut self.buckets),
            Request::Checkpoint(checkpoints) => {
                for (id, remaining) in checkpoints {
                    leases::checkpoint(id, remaining, self.base, &mut self.buckets);
                }
                true
            }
            Request::Revoke(lease) => self.revoke(lease)?,
            Request::Alarm { on, member, kind } => {
                self.alarms.set(on, member, kind, &mut self.buckets);
                true
            }
            Request::Other(_) => {
                let what = "holds a request that boltfs does not know";
                return Err(ReplayError::Unknown(index, what));
            }
        };
        self.refused += u64::from(!is_done);
        Ok(())
    }

    /// Returns the operations that the comparisons choose, with nested transactions flattened.
    pub fn chosen(&self, transaction: &Txn<'a>) -> Vec<Operation<'a>> {
        let mut chosen = Vec::new();
        let holds = transaction.comparisons.iter().all(|one| self.holds(one));
        let operations = match holds {
            true => &transaction.success,
            false => &transaction.failure,
        };
        for operation in operations {
            match operation {
                Operation::Transaction(nested) => chosen.extend(self.chosen(nested)),
                other => chosen.push(other.clone()),
            }
        }
        chosen
    }

    fn holds(&self, comparison: &Compare<'_>) -> bool {
        let mut found = self.keys.range(comparison.keys).peekable();
        if found.peek().is_none() {
            let is_value = matches!(comparison.with, CompareTarget::Value(_));
            return !is_value && compares(&KeyValue::default(), comparison);
        }
        found.all(|kv| compares(&kv, comparison))
    }

    /// Executes the operations in one revision. Returns false if etcd refuses them.
    fn change(&mut self, operations: &[Operation<'a>]) -> Result<bool, ReplayError> {
        if !self.allows_all(operations) {
            return Ok(false);
        }
        let main = self.revision.checked_add(1).ok_or(ReplayError::Exhausted)?;
        let mut sub = 0;
        for operation in operations {
            match operation {
                Operation::Put(put) => self.put(put, main, &mut sub)?,
                Operation::Delete(span) => self.delete(*span, main, &mut sub),
                Operation::Read(_) | Operation::Transaction(_) => {}
            }
        }
        if sub > 0 {
            self.revision = main;
        }
        Ok(true)
    }

    fn allows_all(&self, operations: &[Operation<'a>]) -> bool {
        (0..operations.len()).all(|number| self.allows(operations, number))
    }

    pub fn can_read(&self, revision: i64) -> bool {
        revision == 0 || (self.compacted..=self.revision).contains(&revision)
    }

    fn allows(&self, operations: &[Operation<'a>], number: usize) -> bool {
        match operations.get(number) {
            Some(Operation::Put(put)) => {
                let keeps = put.ignore_value || put.ignore_lease;
                (put.lease == 0 || self.has_lease(put.lease))
                    && (!keeps || self.is_live_before(put.key, operations, number))
            }
            Some(&Operation::Read(revision)) => self.can_read(revision),
            _ => true,
        }
    }

    /// Returns true if the key exists when operation `number` runs. etcd crashes if an earlier
    /// operation has deleted the key, so it never acknowledges such a transaction.
    fn is_live_before(&self, key: &[u8], operations: &[Operation<'a>], number: usize) -> bool {
        let deleted = |operation: &Operation<'_>| match operation {
            Operation::Delete(span) => span.contains(key),
            _ => false,
        };
        let earlier = operations.get(..number).unwrap_or_default();
        self.keys.get(key).is_some() && !earlier.iter().any(deleted)
    }

    fn put(&mut self, put: &Put<'a>, main: i64, sub: &mut i64) -> Result<(), ReplayError> {
        let before = self.keys.get(put.key);
        let version = before.map_or(0, |kv| kv.version);
        let kept = before.unwrap_or_default();
        let kv = KeyValue {
            key: put.key,
            create_revision: before.map_or(main, |kv| kv.create_revision),
            mod_revision: main,
            version: version.checked_add(1).ok_or(ReplayError::Exhausted)?,
            value: if put.ignore_value {
                kept.value
            } else {
                put.value
            },
            lease: if put.ignore_lease {
                kept.lease
            } else {
                put.lease
            },
        };
        if let Some(keys) = self.attached.get_mut(&kv.lease) {
            keys.insert(kv.key);
        }
        self.append(false, kv, main, sub);
        self.keys.set(kv.key, Some(kv));
        Ok(())
    }

    fn delete(&mut self, span: KeyRange<'a>, main: i64, sub: &mut i64) {
        let found: Vec<_> = self.keys.range(span).map(|kv| kv.key).collect();
        for key in found {
            self.append(true, KeyValue::tombstone(key), main, sub);
            self.keys.set(key, None);
        }
    }

    fn append(&mut self, is_tombstone: bool, kv: KeyValue<'a>, main: i64, sub: &mut i64) {
        let revision = Revision { main, sub: *sub };
        let key = RecordKey {
            revision,
            is_tombstone,
        };
        self.records.push((key, kv));
        *sub += 1;
    }

    fn compact(&mut self, revision: i64) -> bool {
        if revision <= self.compacted || revision > self.revision {
            return false;
        }
        self.compacted = revision;
        let scheduled = Revision::first_of(revision).to_bytes();
        self.buckets
            .set(META_BUCKET, SCHEDULED, Some(scheduled.to_vec()));
        true
    }

    fn has_lease(&self, lease: i64) -> bool {
        leases::exists(lease, self.base, &self.buckets)
    }

    /// Iterates over the keys that are attached to a lease, in their order.
    pub fn lease_keys(&self, lease: i64) -> impl Iterator<Item = KeyRange<'a>> + '_ {
        let keys = self.attached.get(&lease).into_iter().flatten();
        let keys = keys.filter(move |key| self.keys.get(key).is_some_and(|kv| kv.lease == lease));
        keys.map(|key| KeyRange { key, end: &[] })
    }

    fn revoke(&mut self, lease: i64) -> Result<bool, ReplayError> {
        if !self.has_lease(lease) {
            return Ok(false);
        }
        let deletions: Vec<_> = self.lease_keys(lease).map(Operation::Delete).collect();
        self.change(&deletions)?;
        // A client can grant the same ID again.
        self.attached.entry(lease).and_modify(BTreeSet::clear);
        self.buckets.set(LEASE, &lease.to_be_bytes(), None);
        Ok(true)
    }
}

pub(in crate::etcd) fn compares(kv: &KeyValue<'_>, comparison: &Compare<'_>) -> bool {
    let order = match comparison.with {
        CompareTarget::Version(version) => kv.version.cmp(&version),
        CompareTarget::Created(revision) => kv.create_revision.cmp(&revision),
        CompareTarget::Modified(revision) => kv.mod_revision.cmp(&revision),
        CompareTarget::Value(value) => kv.value.cmp(value),
        CompareTarget::Lease(lease) => kv.lease.cmp(&lease),
    };
    match comparison.result {
        0 => order.is_eq(),
        1 => order.is_gt(),
        2 => order.is_lt(),
        3 => order.is_ne(),
        _ => true,
    }
}
