//! Applies one WAL entry, as etcd's state machine does.
//!
//! `evaluate` chooses the operations. The other rules, as etcd 3.4 to 3.7 have them:
//!
//! 1. A request that changes a key takes the next revision. Its changes are numbered from 0.
//! 2. A request that an alarm or a missing permission refuses changes nothing.
//! 3. Revoking a lease deletes its keys in their order, in one revision.
//! 4. A compaction is only scheduled. etcd performs it when it starts.

pub mod auth;
pub mod leases;
pub mod rules;

use std::collections::{BTreeMap, BTreeSet};

use super::alarms::Alarms;
use super::answer::Answer;
use super::buckets::Buckets;
use super::entry::{EntryData, RaftEntry};
use super::evaluate::{
    Action, Evaluation, KeyState, KnownOutcome, Lookup, evaluate, record_of_put,
};
use super::keys::{ReplayedKeys, TouchedKeys};
use super::read::Wal;
use super::request::{KeyRange, Operation, Put, Request, RequestError, Txn};
use crate::bolt::Snapshot;
use crate::etcd::buckets::{CLUSTER_BUCKET, LEASE_BUCKET, META_BUCKET};
use crate::etcd::meta::{CLUSTER_VERSION, Cluster, SCHEDULED};
use crate::etcd::mvcc::index::{Index, IndexError};
use crate::etcd::mvcc::record::{KeyValue, RecordKey};
use crate::etcd::revision::Revision;
use crate::etcd::wal::members::{ConfChangeResult, Membership};
use auth::{Auth, Caller, Reads, RequiredAccess, Scope, required_access};
use rules::{Ambiguity, Assumptions, Cause, Patch, ReleaseRules, minor_version, minor_version_of};

/// For each lease that matters to the replay, the keys that were ever attached to it.
type Attached<'a> = BTreeMap<i64, BTreeSet<&'a [u8]>>;

/// etcd's state machine during a replay.
pub(super) struct Applier<'a> {
    pub base: &'a Snapshot,
    pub keys: ReplayedKeys<'a>,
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
            keys: ReplayedKeys::new(base, index),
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
    fn would_apply(&self, request: &Request<'a>) -> bool {
        let txn = request.clone().into_txn();
        !self.alarms.refuses(request)
            && txn.is_none_or(|txn| self.evaluate(&txn).writes(self) == Answer::Yes)
    }

    /// Executes the request of the entry `index`, without checking permissions. Changes of the
    /// auth store are left to [`apply`](Self::apply).
    fn perform(&mut self, index: u64, request: Request<'a>) -> Result<(), ReplayError> {
        if self.alarms.refuses(&request) {
            self.refused += 1;
            return Ok(());
        }
        let is_accepted = match request {
            Request::Nothing | Request::Auth(_) => true,
            Request::ClusterVersion(version)
            | Request::V2 { path: b"/0/version", value: version } => {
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
        let record_key = RecordKey { revision: *next, is_tombstone: false };
        self.records.push((record_key, kv));
        next.sub += 1;
        self.keys.set(kv.key, Some(kv));
        Ok(())
    }

    /// Appends a tombstone for each live key of `range`, from the revision `next` on.
    fn delete(&mut self, range: KeyRange<'a>, next: &mut Revision) {
        let keys: Vec<_> = self.keys.range(range).map(|kv| kv.key).collect();
        for key in keys {
            let record_key = RecordKey { revision: *next, is_tombstone: true };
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
        self.buckets.set(META_BUCKET, SCHEDULED, Some(scheduled.to_vec()));
        true
    }

    /// Iterates over the keys that are attached to a lease, in their order.
    fn lease_keys(&self, lease: i64) -> impl Iterator<Item = KeyRange<'a>> + '_ {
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

// The errors of a WAL replay.

/// An error from replaying a WAL.
#[derive(Debug, thiserror::Error)]
pub enum ReplayError {
    /// The keys of the database cannot be indexed.
    #[error(transparent)]
    Index(IndexError),
    /// Bucket `key` has damaged places.
    #[error("bucket `key` is corrupted (damaged places: {0})")]
    Damaged(u64),
    /// The `consistent_index` is damaged, so the entries that the database lacks are unknown.
    #[error("consistent_index in bucket `meta` is corrupted")]
    DamagedIndex,
    /// Entries between the database and the WAL are missing.
    #[error("the database ends at entry {ends}, and the WAL begins at entry {begins}")]
    Gap {
        /// The last entry that the database holds.
        ends: u64,
        /// The first entry of the WAL.
        begins: u64,
    },
    /// An entry cannot be parsed.
    #[error("WAL entry {0} cannot be read: {1}")]
    Entry(u64, RequestError),
    /// An entry is not supported; the text completes "WAL entry N".
    #[error("WAL entry {0} {1}")]
    Unknown(u64, &'static str),
    /// etcd may have applied or refused an entry, and the revisions of later writes depend on it.
    #[error("{0}")]
    Ambiguous(Ambiguity),
    /// The revision would overflow.
    #[error("there are no revisions left above the last one")]
    Exhausted,
}

// The checks that an entry passes before it runs: permissions, and the refusals that differ
// between etcd's releases and members.

impl<'a> Applier<'a> {
    /// Applies an entry, unless etcd refuses it.
    pub fn apply(&mut self, entry: &RaftEntry<'a>) -> Result<(), ReplayError> {
        let data = match entry.content {
            EntryData::Request(data) => data,
            EntryData::ConfChange(data) => return self.change_members(entry.index, data),
        };
        let request = Request::read(data);
        let mut request = request.map_err(|error| ReplayError::Entry(entry.index, error))?;
        if self.assumptions.drops_reads {
            drop_reads(&mut request);
        }
        if !self.admits(entry.index, data, &request) {
            self.refused += 1;
            return Ok(());
        }
        if let Request::Auth(change) = request {
            let id = Caller::read(data).request_id;
            self.refused += u64::from(!self.auth.change(change, id, &mut self.buckets));
            return Ok(());
        }
        self.perform(entry.index, request)
    }

    fn change_members(&mut self, index: u64, data: &[u8]) -> Result<(), ReplayError> {
        match self.members.apply_conf_change(data, self.minor) {
            ConfChangeResult::Applied => {}
            ConfChangeResult::Refused => self.refused += 1,
            ConfChangeResult::RefusedByDefault => self.note_ambiguity(index, Cause::SecondLearner),
            ConfChangeResult::Unreadable => {
                let reason = "is a membership change that boltfs does not know";
                return Err(ReplayError::Unknown(index, reason));
            }
        }
        Ok(())
    }

    fn note_ambiguity(&mut self, entry: u64, cause: Cause) {
        self.ambiguities.push(Ambiguity { entry, revision: self.revision, cause });
    }

    /// Returns true if the request passes the checks that differ between releases and members.
    /// Notes an ambiguity if it passes only some of them.
    fn admits(&mut self, index: u64, data: &[u8], request: &Request<'a>) -> bool {
        let reads = if self.assumptions.drops_reads { Reads::Dropped } else { Reads::Checked };
        let refusal_by = |patch| {
            let patch = self.assumptions.patch.unwrap_or(patch);
            self.refusal(data, request, patch, reads)
        };
        let first_refusal = refusal_by(Patch::First);
        let latest_refusal = refusal_by(Patch::Latest);
        let cause = match (first_refusal, latest_refusal) {
            (None, None) if !self.reads_unavailable_revision(request) => return true,
            // The patch releases disagree, and it matters.
            (Some(cause), None) | (None, Some(cause)) if self.would_apply(request) => Some(cause),
            // This member writes nothing, but a member that drops the reads may.
            _ => self.is_applied_without_reads(data, request).then_some(Cause::RefusedRead),
        };
        if let Some(cause) = cause {
            self.note_ambiguity(index, cause);
        }
        false
    }

    /// Returns true if another member applies the writes of a request that this one refuses. Up to
    /// 3.6, a member on which no client waits drops the reads before it checks the request.
    fn is_applied_without_reads(&self, data: &[u8], request: &Request<'a>) -> bool {
        if self.minor.is_some_and(|minor| minor >= 7) {
            return false;
        }
        let mut writes = request.clone();
        drop_reads(&mut writes)
            && self.refusal(data, &writes, Patch::Latest, Reads::Dropped).is_none()
            && self.would_apply(&writes)
    }

    /// Returns the reason for which a patch release refuses the request before it runs.
    fn refusal(
        &self,
        data: &[u8],
        request: &Request<'a>,
        patch: Patch,
        reads: Reads,
    ) -> Option<Cause> {
        let minor = self.minor;
        let release = ReleaseRules { minor, patch };
        if release.counts_nested_puts() && self.alarms.refuses_nested_put(request) {
            return Some(Cause::NestedPutWithoutSpace);
        }
        if !self.auth.is_enabled || matches!(request, Request::Nothing | Request::V2 { .. }) {
            // The request needs no permission.
            return None;
        }
        if self.alarms.is_any_active() && !release.checks_permissions_under_alarm() {
            return None;
        }
        let caller = Caller::read(data);
        let scope = Scope { whole_transaction: release.checks_whole_transaction(), reads };
        let Ok(required) = required_access(data, scope) else {
            // The required permissions cannot be read, so the request counts as denied.
            return Some(Cause::Permission);
        };
        for access in required {
            if !self.permits(&caller, access, release) {
                return Some(Cause::Permission);
            }
        }
        None
    }

    /// Returns true if `release` grants `access` to `caller`, given that authentication is enabled.
    fn permits(
        &self,
        caller: &Caller<'_>,
        access: RequiredAccess<'_>,
        release: ReleaseRules,
    ) -> bool {
        let RequiredAccess::LeaseKeys(lease) = access else {
            return self.auth.permits(caller, access);
        };
        if self.auth.is_admin(caller.user) {
            if release.trusts_root_with_leases() {
                return true;
            }
            // The root role permits every key or, with an outdated auth revision, none. So if it
            // permits one key, the keys of the lease need not be read.
            if self.auth.permits(caller, RequiredAccess::Write(KeyRange::default())) {
                return true;
            }
        }
        self.lease_keys(lease).all(|key| self.auth.permits(caller, RequiredAccess::Write(key)))
    }

    fn reads_unavailable_revision(&self, request: &Request<'a>) -> bool {
        let Request::Transaction(transaction) = request else {
            return false;
        };
        let is_unavailable = |revision| revision != 0 && self.can_read(revision) == Answer::No;
        let has_unavailable_read = transaction
            .success
            .iter()
            .chain(&transaction.failure)
            .any(|operation| matches!(*operation, Operation::Read(at) if is_unavailable(at)));
        if !has_unavailable_read {
            return false;
        }
        // A read counts only if the compares choose its branch.
        self.evaluate(transaction)
            .actions
            .iter()
            .any(|chosen| matches!(chosen.action, Action::Read(at) if is_unavailable(at)))
    }
}

/// Removes the top-level reads of a transaction. Returns true if it had any.
fn drop_reads(request: &mut Request<'_>) -> bool {
    let Request::Transaction(Txn { success, failure, .. }) = request else {
        return false;
    };
    let before = success.len() + failure.len();
    success.retain(|operation| !matches!(operation, Operation::Read(_)));
    failure.retain(|operation| !matches!(operation, Operation::Read(_)));
    success.len() + failure.len() < before
}
