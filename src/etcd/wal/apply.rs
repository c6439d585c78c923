//! Applies one WAL entry, as etcd's state machine does.
//!
//! `evaluate` chooses the operations. The other rules, as etcd 3.4 to 3.7 have them:
//!
//! 1. A request that changes a key takes the next revision. Its changes are numbered from 0.
//! 2. A request that an alarm or a missing permission refuses changes nothing.
//! 3. Revoking a lease deletes its keys in their order, in one revision.
//! 4. A compaction is only scheduled. etcd performs it when it starts.

mod admission;
pub mod auth;
pub mod error;
pub mod leases;
pub mod permissions;
pub mod rules;

use std::collections::{BTreeMap, BTreeSet};

use super::alarms::Alarms;
use super::answer::Answer;
use super::buckets::Buckets;
use super::evaluate::{Action, Evaluation, KnownOutcome, Lookup, evaluate};
use super::key_state::{KeyState, record_of_put};
use super::keys::LiveKeys;
use super::read::Wal;
use super::request::{KeyRange, Put, Request, Txn};
use super::touched_keys::TouchedKeys;
use crate::bolt::Snapshot;
use crate::etcd::buckets::{CLUSTER_BUCKET, LEASE_BUCKET, META_BUCKET};
use crate::etcd::membership::members::Membership;
use crate::etcd::meta::{CLUSTER_VERSION, Cluster, SCHEDULED};
use crate::etcd::mvcc::index::Index;
use crate::etcd::mvcc::record::{KeyValue, RecordKey, Revision};
use auth::Auth;
pub use error::ReplayError;
use rules::{Ambiguity, Assumptions, minor_version, minor_version_of};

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
    /// The compact revision; -1 before the first compaction, as in etcd.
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
            compacted: cluster.compaction.compact_revision().unwrap_or(-1),
            attached: BTreeMap::new(),
            refused: 0,
        }
    }

    /// Collects the keys of the leases that matter to the entries after the entry `applied`.
    pub fn collect_attached_keys(&mut self, wal: &Wal<'a>, applied: u64) {
        let leases = TouchedKeys::collect(wal, applied).leases.into_iter();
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
        let txn = request.clone().into_txn();
        !self.alarms.refuses(request)
            && txn.is_none_or(|txn| self.evaluate(&txn).writes(self) == Answer::Yes)
    }

    /// Executes the request of the entry `index`, without checking permissions. Changes of the
    /// auth store are left to [`apply`](Self::apply).
    ///
    /// # Errors
    /// The request is not supported.
    fn perform(&mut self, index: u64, request: Request<'a>) -> Result<(), ReplayError> {
        if self.alarms.refuses(&request) {
            self.refused += 1;
            return Ok(());
        }
        let is_accepted = match request {
            Request::Nothing | Request::Auth(_) => true,
            Request::ClusterVersion(version)
            | Request::V2 {
                path: b"/0/version",
                value: version,
            } => {
                self.minor = minor_version(version);
                let version = Some(version.to_vec());
                self.buckets.set(CLUSTER_BUCKET, CLUSTER_VERSION, version);
                true
            }
            Request::V2 { path, value } => {
                self.members.publish_v2_attributes(path, value);
                true
            }
            Request::Member(data) => {
                self.members.publish_attributes(data);
                true
            }
            Request::Put(put) => self.execute(&Txn::of_put(put))?,
            Request::Delete(range) => self.execute(&Txn::of_deletion(range))?,
            Request::Transaction(txn) => self.execute(&txn)?,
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
                let reason = "holds a request that boltfs does not know";
                return Err(ReplayError::Unknown(index, reason));
            }
        };
        self.refused += u64::from(!is_accepted);
        Ok(())
    }

    fn evaluate(&self, txn: &Txn<'a>) -> Evaluation<'a> {
        evaluate(txn, self, KnownOutcome::default())
    }

    /// Executes a Txn. Returns false if etcd refuses it.
    fn execute(&mut self, txn: &Txn<'a>) -> Result<bool, ReplayError> {
        let evaluation = self.evaluate(txn);
        if evaluation.is_accepted == Answer::No {
            return Ok(false);
        }
        self.apply_actions(evaluation.actions.iter().map(|chosen| chosen.action))?;
        Ok(true)
    }

    /// Executes the actions in one revision.
    fn apply_actions(
        &mut self,
        actions: impl IntoIterator<Item = Action<'a>>,
    ) -> Result<(), ReplayError> {
        let main = self.revision.checked_add(1).ok_or(ReplayError::Exhausted)?;
        let mut next = Revision::first_of(main);
        for action in actions {
            match action {
                Action::Put(put) => self.put(&put, &mut next)?,
                Action::Delete(range) => self.delete(range, &mut next),
                Action::Read(_) => {}
            }
        }
        if next.sub > 0 {
            self.revision = main;
        }
        Ok(())
    }

    /// Appends the record of `put` at the revision `next`, and advances that.
    fn put(&mut self, put: &Put<'a>, next: &mut Revision) -> Result<(), ReplayError> {
        let before = self.keys.get(put.key);
        if before.is_some_and(|kv| kv.version == i64::MAX) {
            return Err(ReplayError::Exhausted);
        }
        let kv = record_of_put(put, before, next.main);
        if let Some(keys) = self.attached.get_mut(&kv.lease) {
            keys.insert(kv.key);
        }
        let record_key = RecordKey {
            revision: *next,
            is_tombstone: false,
        };
        self.records.push((record_key, kv));
        next.sub += 1;
        self.keys.set(kv.key, Some(kv));
        Ok(())
    }

    /// Appends a tombstone for each live key of `range`, from the revision `next` on.
    fn delete(&mut self, range: KeyRange<'a>, next: &mut Revision) {
        let keys: Vec<_> = self.keys.range(range).map(|kv| kv.key).collect();
        for key in keys {
            let record_key = RecordKey {
                revision: *next,
                is_tombstone: true,
            };
            self.records.push((record_key, KeyValue::tombstone(key)));
            next.sub += 1;
            self.keys.set(key, None);
        }
    }

    /// Schedules a compaction. Returns false if etcd refuses it.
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

    /// Iterates over the keys that are attached to a lease, in their order.
    pub fn lease_keys(&self, lease: i64) -> impl Iterator<Item = KeyRange<'a>> + '_ {
        self.attached
            .get(&lease)
            .into_iter()
            .flatten()
            .filter(move |key| self.keys.get(key).is_some_and(|kv| kv.lease == lease))
            .map(|key| KeyRange::one(key))
    }

    /// Deletes a lease and its keys. Returns false if there is no such lease.
    fn revoke(&mut self, lease: i64) -> Result<bool, ReplayError> {
        if self.has_lease(lease) == Answer::No {
            return Ok(false);
        }
        let deletions: Vec<_> = self.lease_keys(lease).map(Action::Delete).collect();
        self.apply_actions(deletions)?;
        // A client can grant the same ID again.
        self.attached.entry(lease).and_modify(BTreeSet::clear);
        self.buckets.set(LEASE_BUCKET, &lease.to_be_bytes(), None);
        Ok(true)
    }
}

/// A replay knows the whole state, so every answer is certain.
impl<'a> Lookup<'a> for Applier<'a> {
    fn states(&self, range: KeyRange<'a>) -> impl Iterator<Item = KeyState<'a>> {
        self.keys.range(range).map(|kv| KeyState::of(Some(kv)))
    }

    fn has_lease(&self, id: i64) -> Answer {
        Answer::certain(leases::exists(id, self.base, &self.buckets))
    }

    fn can_read(&self, revision: i64) -> Answer {
        Answer::certain((self.compacted..=self.revision).contains(&revision))
    }
}
