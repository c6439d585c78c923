//! What an entry of the log does to etcd's keys.
//!
//! The rules, as etcd 3.4 to 3.7 have them:
//!
//! 1. A request that changes a key takes the next revision. Its changes are numbered from 0.
//! 2. All comparisons of a transaction, nested ones too, see the keys before it.
//! 3. A request is refused as a whole, and then changes nothing: for a lease that is not there, and
//!    for a key that keeps its value or lease and is not there.
//! 4. The end of a lease deletes its keys in their order, in one revision.
//! 5. A compaction is noted. etcd makes it when it starts.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::mem;

use super::alarms::Alarms;
use super::buckets::Buckets;
use super::entry::{Content, Entry};
use super::keys::Keys;
use super::members;
use super::read::Wal;
use super::request::{
    Comparison, Operation, Put, Request, RequestError, Side, Span, Transaction, Unknown,
};
use crate::bolt::Snapshot;
use crate::etcd::buckets::META_BUCKET;
use crate::etcd::index::{Index, IndexError};
use crate::etcd::meta::{Alarm, Cluster, SCHEDULED};
use crate::etcd::record::{KeyValue, RecordKey, Revision};
use crate::etcd::wire::put_number;

const LEASE: &[u8] = b"lease";
/// etcd lets no lease live shorter, in seconds, unless its election timeout is changed.
const LEAST_TTL: i64 = 2;
/// Nor longer.
const MOST_TTL: i64 = 9_000_000_000;

/// Why a log cannot be applied.
#[derive(Debug)]
pub enum ReplayError {
    /// The keys of the database cannot be found out.
    Index(IndexError),
    /// Bucket `key` has damaged places.
    Damaged(u64),
    /// Entries between the database and the log are missing.
    Gap {
        /// The last entry that the database holds.
        ends: u64,
        /// The first one of the log.
        begins: u64,
    },
    /// An entry cannot be read.
    Entry(u64, RequestError),
    /// An entry does what is not understood here.
    Unknown(u64, &'static str),
    /// The revisions would exceed what a number can hold.
    Exhausted,
}

impl fmt::Display for ReplayError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            ReplayError::Index(e) => e.fmt(f),
            ReplayError::Damaged(count) => write!(f, "bucket `key` has {count} damaged places"),
            ReplayError::Gap { ends, begins } => write!(
                f,
                "the database ends at entry {ends} of the log, and the log begins at {begins}"
            ),
            ReplayError::Entry(index, e) => {
                write!(f, "entry {index} of the log cannot be read: {e}")
            }
            ReplayError::Unknown(index, what) => write!(f, "entry {index} of the log {what}"),
            ReplayError::Exhausted => f.write_str("there are no revisions left above the last one"),
        }
    }
}

impl std::error::Error for ReplayError {}

/// The keys that were ever attached to a lease, for those that end.
pub(super) type Attached<'a> = BTreeMap<i64, BTreeSet<&'a [u8]>>;

/// The state while entries are applied.
pub(super) struct State<'a> {
    pub base: &'a Snapshot,
    pub keys: Keys<'a>,
    pub buckets: Buckets,
    pub alarms: Alarms,
    /// Clients must log in.
    pub auth: bool,
    /// What was written, in the order of revisions.
    pub records: Vec<(RecordKey, KeyValue<'a>)>,
    pub revision: i64,
    pub compacted: i64,
    /// The keys that were ever attached to a lease that ends.
    attached: Attached<'a>,
    /// Requests that etcd refuses, too.
    pub refused: u64,
}

impl<'a> State<'a> {
    /// That of `base`, which `index`, the latest one, is of.
    pub fn new(base: &'a Snapshot, index: &'a Index, cluster: &Cluster) -> State<'a> {
        State {
            base,
            keys: Keys::new(base, index),
            buckets: Buckets::default(),
            alarms: Alarms::new(&cluster.alarms),
            auth: cluster.auth,
            records: Vec::new(),
            revision: index.revision(),
            compacted: cluster.compaction.lowest_shown().unwrap_or(0),
            attached: BTreeMap::new(),
            refused: 0,
        }
    }

    /// That of an earlier time. `attached` are keys that had a lease. Clients need not log in.
    pub fn before(
        base: &'a Snapshot,
        keys: Keys<'a>,
        revision: i64,
        alarms: &[Alarm],
        attached: Attached<'a>,
    ) -> State<'a> {
        State {
            base,
            keys,
            buckets: Buckets::default(),
            alarms: Alarms::new(alarms),
            auth: false,
            records: Vec::new(),
            revision,
            compacted: 0,
            attached,
            refused: 0,
        }
    }

    /// Says whether a lease is there.
    pub fn set_lease(&mut self, lease: i64, is_there: bool) {
        let value = is_there.then(Vec::new);
        self.buckets.set(LEASE, &lease.to_be_bytes(), value);
    }

    /// Notes the keys of the leases that end in the log after the entry with the index `applied`.
    pub fn find_attached(&mut self, log: &Wal<'a>, applied: u64) {
        let ended = log.after(applied).filter_map(|entry| {
            let Content::Request(data) = entry.content else {
                return None;
            };
            match Request::read(data) {
                Ok(Request::Revoke(lease)) => Some((lease, BTreeSet::new())),
                _ => None,
            }
        });
        self.attached = ended.collect();
        if !self.attached.is_empty() {
            for kv in self.keys.stored().filter(|kv| kv.lease != 0) {
                if let Some(keys) = self.attached.get_mut(&kv.lease) {
                    keys.insert(kv.key);
                }
            }
        }
    }

    /// Does what an entry says.
    ///
    /// # Errors
    /// That is not known.
    pub fn apply(&mut self, entry: &Entry<'a>) -> Result<(), ReplayError> {
        match entry.content {
            Content::Request(data) => {
                let request = Request::read(data);
                let request = request.map_err(|wrong| ReplayError::Entry(entry.index, wrong))?;
                self.perform(entry.index, request)
            }
            Content::Members(data) => {
                members::change(data, self.base, &mut self.buckets).ok_or(ReplayError::Unknown(
                    entry.index,
                    "changes the members in a way that is not known here",
                ))
            }
        }
    }

    /// Does what is asked for by the entry with this index.
    ///
    /// # Errors
    /// That is not known.
    pub fn perform(&mut self, index: u64, request: Request<'a>) -> Result<(), ReplayError> {
        let unknown = |what| Err(ReplayError::Unknown(index, what));
        if self.auth && is_judged(&request) {
            return unknown(
                "can only be judged by etcd itself: clients must log in, and it depends on their \
                 rights",
            );
        }
        if self.alarms.refuse(&request) {
            self.refused += 1;
            return Ok(());
        }
        let is_done = match request {
            Request::Nothing => true,
            Request::V2 { path, value } => {
                members::v2store(path, value, self.base, &mut self.buckets);
                true
            }
            Request::Member(data) => {
                members::named(data, self.base, &mut self.buckets);
                true
            }
            Request::ClusterVersion(version) => {
                members::set_version(version, &mut self.buckets);
                true
            }
            Request::Put(put) => self.change(&[Operation::Put(put)])?,
            Request::Delete(span) => self.change(&[Operation::Delete(span)])?,
            Request::Transaction(transaction) => {
                let mut chosen = Vec::new();
                self.choose(&transaction, true, &mut chosen);
                self.change(&chosen)?
            }
            Request::Compact(revision) => self.compact(revision),
            Request::Grant { id, ttl } => self.grant(id, ttl),
            Request::Revoke(lease) => self.revoke(lease)?,
            Request::Alarm { on, member, kind } => {
                self.alarms.set(on, member, kind, &mut self.buckets);
                true
            }
            Request::Other(Unknown::Auth) => return unknown("changes users or their rights"),
            Request::Other(Unknown::Field(_)) => {
                return unknown("holds a request that is not known here");
            }
        };
        self.refused += u64::from(!is_done);
        Ok(())
    }

    /// Collects the operations that the comparisons choose. etcd leaves out what a transaction
    /// itself only reads; it does not look that far into nested ones.
    fn choose(
        &self,
        transaction: &Transaction<'a>,
        is_outer: bool,
        chosen: &mut Vec<Operation<'a>>,
    ) {
        let holds = transaction.comparisons.iter().all(|one| self.holds(one));
        let operations = match holds {
            true => &transaction.success,
            false => &transaction.failure,
        };
        for operation in operations {
            match operation {
                Operation::Transaction(nested) => self.choose(nested, false, chosen),
                Operation::Read(_) if is_outer => {}
                other => chosen.push(other.clone()),
            }
        }
    }

    fn holds(&self, comparison: &Comparison<'_>) -> bool {
        let mut found = self.keys.range(comparison.keys).peekable();
        if found.peek().is_none() {
            let is_value = matches!(comparison.with, Side::Value(_));
            return !is_value && compares(&KeyValue::default(), comparison);
        }
        found.all(|kv| compares(&kv, comparison))
    }

    /// Does all of this in one revision. Returns false if it is refused.
    fn change(&mut self, operations: &[Operation<'a>]) -> Result<bool, ReplayError> {
        if !(0..operations.len()).all(|number| self.allows(operations, number)) {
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

    fn allows(&self, operations: &[Operation<'a>], number: usize) -> bool {
        match operations.get(number) {
            Some(Operation::Put(put)) => {
                let keeps = put.keeps_value || put.keeps_lease;
                (put.lease == 0 || self.has_lease(put.lease))
                    && (!keeps || self.is_live_before(put.key, operations, number))
            }
            Some(&Operation::Read(revision)) => {
                revision == 0 || (self.compacted..=self.revision).contains(&revision)
            }
            _ => true,
        }
    }

    /// Whether the key is there when the operation with this number is done. etcd ends where an
    /// earlier one has deleted it, and never confirms such a transaction.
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
            value: if put.keeps_value {
                kept.value
            } else {
                put.value
            },
            lease: if put.keeps_lease {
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

    fn delete(&mut self, span: Span<'a>, main: i64, sub: &mut i64) {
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
        let key = lease.to_be_bytes();
        self.buckets.get(self.base, LEASE, &key).is_some()
    }

    fn grant(&mut self, id: i64, ttl: i64) -> bool {
        if id == 0 || ttl > MOST_TTL || self.has_lease(id) {
            return false;
        }
        let mut lease = Vec::new();
        put_number(&mut lease, 1, id.cast_unsigned());
        put_number(&mut lease, 2, ttl.max(LEAST_TTL).cast_unsigned());
        self.buckets.set(LEASE, &id.to_be_bytes(), Some(lease));
        true
    }

    fn revoke(&mut self, lease: i64) -> Result<bool, ReplayError> {
        if !self.has_lease(lease) {
            return Ok(false);
        }
        // The same lease may be made again.
        let attached = self.attached.get_mut(&lease).map(mem::take);
        let attached = attached.unwrap_or_default();
        let is_attached = |key: &&[u8]| self.keys.get(key).is_some_and(|kv| kv.lease == lease);
        let attached = attached.into_iter().filter(is_attached);
        let deletions = attached.map(|key| Operation::Delete(Span { key, end: &[] }));
        let deletions: Vec<_> = deletions.collect();
        self.change(&deletions)?;
        self.buckets.set(LEASE, &lease.to_be_bytes(), None);
        Ok(true)
    }
}

/// Whether it depends on the rights of who asks.
fn is_judged(request: &Request<'_>) -> bool {
    use Request::{Compact, Delete, Grant, Put, Revoke, Transaction};
    matches!(
        request,
        Put(_) | Delete(_) | Transaction(_) | Compact(_) | Grant { .. } | Revoke(_)
    )
}

pub(super) fn compares(kv: &KeyValue<'_>, comparison: &Comparison<'_>) -> bool {
    let order = match comparison.with {
        Side::Version(version) => kv.version.cmp(&version),
        Side::Created(revision) => kv.create_revision.cmp(&revision),
        Side::Modified(revision) => kv.mod_revision.cmp(&revision),
        Side::Value(value) => kv.value.cmp(value),
        Side::Lease(lease) => kv.lease.cmp(&lease),
    };
    match comparison.result {
        0 => order.is_eq(),
        1 => order.is_gt(),
        2 => order.is_lt(),
        3 => order.is_ne(),
        _ => true,
    }
}
