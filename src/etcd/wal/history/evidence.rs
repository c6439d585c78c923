//! The facts from which history is rebuilt: the WAL's requests and the database's records.

use std::collections::{HashMap, HashSet};

use crate::bolt::Snapshot;
use crate::etcd::buckets::{KEY_BUCKET, LEASE_BUCKET, bucket};
use crate::etcd::meta::Cluster;
use crate::etcd::mvcc::record::{KeyValue, Record};
use crate::etcd::proto::{Caller, RaftRequest};
use crate::etcd::wal::alarms::ends_alarm;
use crate::etcd::wal::answer::Answer;
use crate::etcd::wal::entry::EntryData;
use crate::etcd::wal::read::{IndexRange, Wal};
use crate::etcd::wal::request::{
    AuthChange, CompareOperator, CompareTarget, Operation, Request, Txn,
};
use crate::etcd::wal::timeline::Interval;

/// The number of Txns on one key, with rising mod revisions, that form a series. See the second
/// premise in the parent module.
const RISING_GUARDS: usize = 3;

/// The most series in one WAL that name only revisions from before the WAL.
const STALE_SERIES: usize = 3;

/// The [`PutAttempt::guard`] of a put that does not require the key to exist at a revision.
const NO_GUARD: i64 = 0;

/// A request ID is less than this far above the lease ID that etcd has generated for the request.
const MAX_ID_DISTANCE: i64 = 1 << 16;

/// The contents of a compacted database.
pub struct CompactedDatabase<'a> {
    /// The current revision.
    pub revision: i64,
    /// The compact revision.
    pub compacted: i64,
    /// The MVCC records in revision order. `None` stands for a damaged page or record.
    pub records: Box<dyn Iterator<Item = Option<Record<'a>>> + 'a>,
    /// The IDs of the leases.
    pub leases: HashSet<i64>,
    /// The active alarms, as member ID and alarm type.
    pub alarms: HashSet<(u64, u64)>,
    /// Authentication is enabled.
    pub auth: bool,
}

impl<'a> CompactedDatabase<'a> {
    /// Reads `base`, which is at `revision`.
    pub fn read(base: &'a Snapshot, cluster: &Cluster, revision: i64) -> CompactedDatabase<'a> {
        let elements =
            |name| bucket(base, name).ok().flatten().into_iter().flat_map(|bucket| bucket.iter());
        let records = elements(KEY_BUCKET).map(|element| Record::read(&element.ok()?).ok());
        let leases = elements(LEASE_BUCKET).filter_map(|element| element.ok()?.key.try_into().ok());
        let alarms = cluster.alarms.iter();
        CompactedDatabase {
            revision,
            compacted: cluster.compaction.compact_revision().unwrap_or(0),
            records: Box::new(records),
            leases: leases.map(i64::from_be_bytes).collect(),
            alarms: alarms.map(|alarm| (alarm.member, alarm.kind.number())).collect(),
            auth: cluster.auth,
        }
    }
}

/// The requests in the WAL that the database has applied.
pub struct Requests<'a> {
    /// The encoded `InternalRaftRequest`s, in raft order.
    pub encoded: Vec<&'a [u8]>,
    /// The first request was applied to an empty etcd.
    pub starts_empty: bool,
    /// The database has applied no request after these.
    pub is_complete: bool,
}

impl<'a> Requests<'a> {
    /// Reads `wal` up to the entry with the index `applied`.
    pub fn read(wal: &Wal<'a>, applied: u64) -> Requests<'a> {
        let superseded = wal.last_superseded();
        let encoded =
            wal.after(superseded).take_while(|entry| entry.index <= applied).filter_map(|entry| {
                match entry.content {
                    EntryData::Request(data) => Some(data),
                    EntryData::ConfChange(_) => None,
                }
            });
        let IndexRange { first, last } = wal.range().unwrap_or_default();
        Requests {
            encoded: encoded.collect(),
            starts_empty: first == 1 && superseded == 0 && !wal.is_restored(),
            is_complete: last >= applied,
        }
    }
}

/// A request that can change keys or leases.
pub struct HistoryStep<'a> {
    /// The encoded request. Decoding it again is cheap, and takes far less memory than keeping it.
    pub encoded: &'a [u8],
    /// Authentication may have been enabled, so the request may have been denied.
    pub may_be_denied: bool,
    /// The number of alarm requests before this one. Steps of one period saw the same alarms.
    pub alarm_period: usize,
    /// An alarm was active.
    pub has_alarm: Answer,
    /// Every alarm makes etcd refuse the request.
    pub needs_space: bool,
}

/// The way in which a step changes keys or leases.
#[derive(Clone, Copy, PartialEq, Eq)]
enum StepKind {
    /// A lease grant, or a request with a put at its top level. Every alarm refuses it.
    NeedsSpace,
    /// Any other request on keys or leases.
    Other,
}

/// A request that may have put a key.
pub struct PutAttempt<'a> {
    pub step: usize,
    /// `None` with `ignore_value`.
    pub value: Option<&'a [u8]>,
    /// The mod revision that the key must have had, or [`NO_GUARD`].
    pub guard: i64,
}

/// A revision at which a key is known to have been put.
pub struct KnownPut<'a> {
    pub revision: i64,
    pub value: Option<&'a [u8]>,
    /// The put happened before this step; `usize::MAX` if no such step is known.
    pub before_step: usize,
    /// The database shows the revision. Otherwise only a Txn names it (the first premise).
    pub is_stored: bool,
}

/// The facts about one key that a request names.
#[derive(Default)]
pub struct KeyEvidence<'a> {
    /// In step order.
    pub attempts: Vec<PutAttempt<'a>>,
    /// In revision order.
    pub known_puts: Vec<KnownPut<'a>>,
    /// The database's records, in revision order.
    records: Vec<Record<'a>>,
    /// The highest mod revision that a Txn has named so far.
    highest_guard: i64,
    /// The number of times that `highest_guard` has risen.
    guard_rises: usize,
}

impl KeyEvidence<'_> {
    /// Sorts the known puts, and merges those of the same revision.
    fn merge_known_puts(&mut self) {
        self.known_puts.sort_by_key(|put| put.revision);
        self.known_puts.dedup_by(|next, put| {
            if next.revision != put.revision {
                return false;
            }
            put.value = put.value.or(next.value);
            put.is_stored |= next.is_stored;
            // After a restore, a client can name a revision of the lost history before etcd
            // creates it anew. So a Txn does not date a stored revision.
            put.before_step =
                if put.is_stored { usize::MAX } else { put.before_step.min(next.before_step) };
            true
        });
    }
}

/// All facts, arranged by step and by key.
#[derive(Default)]
pub struct HistoryFacts<'a> {
    pub steps: Vec<HistoryStep<'a>>,
    pub keys: HashMap<&'a [u8], KeyEvidence<'a>>,
    /// The database's current revision.
    pub revision: i64,
    /// The database's compact revision.
    pub compacted: i64,
    /// Leases that existed before the first step and still exist.
    pub old_leases: HashSet<i64>,
    /// The first step was applied to an empty etcd.
    pub starts_empty: bool,
    /// No request and no record is missing.
    pub is_complete: bool,
    /// For each key, the compacted mod revisions that Txns name.
    pub compared: HashMap<Vec<u8>, Vec<i64>>,
    /// The last revision of each series of [`RISING_GUARDS`] Txns, in order.
    series_ends: Vec<i64>,
}

impl<'a> HistoryFacts<'a> {
    pub fn gather(database: CompactedDatabase<'a>, requests: &Requests<'a>) -> HistoryFacts<'a> {
        // A request that cannot be decoded may have changed anything: start after it.
        let last_unknown =
            requests.encoded.iter().rposition(|data| match Request::read_or_unknown(data) {
                Request::Other(_) => true,
                Request::Nothing
                | Request::V2 { .. }
                | Request::Put(_)
                | Request::Delete(_)
                | Request::Transaction(_)
                | Request::Compact(_)
                | Request::Grant { .. }
                | Request::Revoke(_)
                | Request::Alarm { .. }
                | Request::ClusterVersion(_)
                | Request::Member(_)
                | Request::Checkpoint(_)
                | Request::Auth(_) => false,
            });
        let encoded = &requests.encoded[last_unknown.map_or(0, |last| last + 1)..];
        let mut evidence = HistoryFacts {
            revision: database.revision.max(1),
            compacted: database.compacted,
            old_leases: database.leases,
            starts_empty: requests.starts_empty && last_unknown.is_none(),
            is_complete: requests.is_complete,
            ..HistoryFacts::default()
        };
        evidence.add_steps(encoded, database.alarms, database.auth);
        for record in database.records {
            match record {
                Some(record) => evidence.add_record(record),
                None => evidence.is_complete = false,
            }
        }
        for key in evidence.keys.values_mut() {
            key.merge_known_puts();
        }
        evidence.series_ends.sort_unstable();
        evidence
    }

    /// Returns the lowest revision that the second premise places inside the WAL.
    pub fn first_revision_in_wal(&self) -> Option<i64> {
        self.series_ends.get(STALE_SERIES).copied()
    }

    /// Adds the steps, and what is known of alarms and authentication before each. `alarms` and
    /// `auth` describe the state after the last request.
    fn add_steps(&mut self, encoded: &[&'a [u8]], mut alarms: HashSet<(u64, u64)>, auth: bool) {
        // If the WAL disarms an alarm or disables authentication, that may have been active since
        // before the WAL begins.
        let mut uses_auth = auth;
        for data in encoded {
            match Request::read(data) {
                Ok(Request::Alarm { member, kind, .. }) => {
                    alarms.insert((member, kind));
                }
                Ok(Request::Auth(change)) => uses_auth |= change.field == AuthChange::DISABLE,
                _ => {}
            }
        }
        // `alarms` are now those that may be active, `certain_alarms` those that certainly are.
        if self.starts_empty {
            alarms.clear();
        }
        let mut certain_alarms = HashSet::new();
        let mut may_be_denied = uses_auth && !self.starts_empty;
        let mut alarm_period = 0;
        for &data in encoded {
            let needs_space = match Request::read(data) {
                Ok(Request::Alarm { on, member, kind }) => {
                    alarm_period += 1;
                    for set in [&mut alarms, &mut certain_alarms] {
                        if on {
                            set.insert((member, kind));
                        } else {
                            set.retain(|&active| !ends_alarm((member, kind), active));
                        }
                    }
                    continue;
                }
                Ok(Request::Auth(change)) => {
                    may_be_denied |= uses_auth && change.field == AuthChange::ENABLE;
                    continue;
                }
                Ok(request) => match self.add_request(request) {
                    Some(kind) => kind == StepKind::NeedsSpace,
                    None => continue,
                },
                Err(_) => continue,
            };
            let has_alarm = if !certain_alarms.is_empty() && !may_be_denied {
                Answer::Yes
            } else if alarms.is_empty() {
                Answer::No
            } else {
                Answer::UNKNOWN
            };
            self.steps.push(HistoryStep {
                encoded: data,
                may_be_denied,
                alarm_period,
                has_alarm,
                needs_space,
            });
        }
    }

    /// Adds the facts in the request of the next step. Returns `None` if the request changes no
    /// key and no lease, and so is not a step.
    fn add_request(&mut self, request: Request<'a>) -> Option<StepKind> {
        match request {
            Request::Put(put) => {
                self.add_attempts(&[Operation::Put(put)], NO_GUARD);
                Some(StepKind::NeedsSpace)
            }
            Request::Delete(range) => {
                self.add_attempts(&[Operation::Delete(range)], NO_GUARD);
                Some(StepKind::Other)
            }
            Request::Transaction(txn) => {
                self.add_txn(&txn);
                let mut operations = txn.success.iter().chain(&txn.failure);
                if operations.any(|operation| matches!(operation, Operation::Put(_))) {
                    Some(StepKind::NeedsSpace)
                } else {
                    Some(StepKind::Other)
                }
            }
            Request::Grant { id, .. } => {
                self.old_leases.remove(&id);
                Some(StepKind::NeedsSpace)
            }
            Request::Revoke(_) => Some(StepKind::Other),
            _ => None,
        }
    }

    fn add_txn(&mut self, txn: &Txn<'a>) {
        let guard = revision_guard(txn);
        self.add_attempts(&txn.success, guard.map_or(NO_GUARD, |(_, revision)| revision));
        self.add_attempts(&txn.failure, NO_GUARD);
        let Some((key, revision)) = guard else {
            return;
        };
        if (1..=self.compacted).contains(&revision) {
            self.compared.entry(key.to_vec()).or_default().push(revision);
        }
        // The premises hold only for the Txns of kube-apiserver. No key is put before revision 2.
        let is_kubernetes = key.starts_with(b"/") && txn.failure.len() == 1;
        if !is_kubernetes || revision < 2 {
            return;
        }
        let key = self.keys.entry(key).or_default();
        key.known_puts.push(KnownPut {
            revision,
            value: None,
            before_step: self.steps.len(),
            is_stored: false,
        });
        if revision > key.highest_guard {
            key.highest_guard = revision;
            key.guard_rises += 1;
            if key.guard_rises >= RISING_GUARDS {
                self.series_ends.push(revision);
            }
        }
    }

    fn add_attempts(&mut self, operations: &[Operation<'a>], guard: i64) {
        for operation in operations {
            match operation {
                Operation::Put(put) => {
                    let key = self.keys.entry(put.key).or_default();
                    key.attempts.push(PutAttempt {
                        step: self.steps.len(),
                        value: (!put.ignore_value).then_some(put.value),
                        guard,
                    });
                }
                Operation::Delete(range) => {
                    // The entry makes `add_record` keep the records of the key.
                    self.keys.entry(range.key).or_default();
                }
                Operation::Transaction(nested) => {
                    self.add_attempts(&nested.success, NO_GUARD);
                    self.add_attempts(&nested.failure, NO_GUARD);
                }
                Operation::Read(_) => {}
            }
        }
    }

    fn add_record(&mut self, record: Record<'a>) {
        let Some(key) = self.keys.get_mut(record.kv.key) else {
            return;
        };
        key.records.push(record);
        if !record.key.is_tombstone {
            let puts = [
                (record.key.revision.main, Some(record.kv.value)),
                (record.kv.create_revision, None),
            ];
            key.known_puts.extend(puts.map(|(revision, value)| KnownPut {
                revision,
                value,
                before_step: usize::MAX,
                is_stored: true,
            }));
        }
    }

    /// Returns the database's records of `key`, from `revision` on.
    pub fn records_from(&self, key: &[u8], revision: i64) -> &[Record<'a>] {
        let records = self.records(key);
        &records[records.partition_point(|record| record.key.revision.main < revision)..]
    }

    fn records(&self, key: &[u8]) -> &[Record<'a>] {
        self.keys.get(key).map_or(&[], |key| &key.records)
    }

    /// Returns the revision from which the database itself shows the state of `key`.
    pub fn known_from(&self, key: &[u8]) -> i64 {
        self.last_change(key, self.compacted).unwrap_or(self.compacted.saturating_add(1))
    }

    /// Returns the highest revision up to `limit` at which `key` can have been changed.
    pub fn latest_write(&self, key: &[u8], limit: i64) -> i64 {
        // Compaction removes a key's last record only if that is a tombstone.
        match self.last_change(key, limit) {
            Some(revision) if limit > self.compacted || revision == self.known_from(key) => {
                revision
            }
            _ => limit.min(self.compacted),
        }
    }

    fn last_change(&self, key: &[u8], limit: i64) -> Option<i64> {
        let records = self.records(key);
        let end = records.partition_point(|record| record.key.revision.main <= limit);
        Some(records[..end].last()?.key.revision.main)
    }

    /// Returns true if the first record of the key within `revisions` is the same change as `kv`.
    pub fn is_stored(&self, kv: &KeyValue<'_>, is_deletion: bool, revisions: Interval) -> bool {
        let records = self.records_from(kv.key, revisions.min);
        records.first().is_some_and(|record| {
            revisions.contains(record.key.revision.main)
                && record.key.is_tombstone == is_deletion
                && record.kv.value == kv.value
        })
    }
}

/// Returns the key and N if `txn` is `if mod_revision(key) == N then put or delete key`, and writes
/// nothing otherwise.
pub fn revision_guard<'a>(txn: &Txn<'a>) -> Option<(&'a [u8], i64)> {
    let ([compare], [operation]) = (&txn.comparisons[..], &txn.success[..]) else {
        return None;
    };
    let key = match operation {
        Operation::Put(put) => put.key,
        Operation::Delete(range) if range.end.is_empty() => range.key,
        _ => return None,
    };
    let only_reads = matches!(txn.failure[..], [] | [Operation::Read(0)]);
    let is_on_key = compare.keys.key == key && compare.keys.end.is_empty();
    match (compare.operator, compare.with) {
        (CompareOperator::Equal, CompareTarget::Modified(revision)) if is_on_key && only_reads => {
            Some((key, revision))
        }
        _ => None,
    }
}

/// Returns true if etcd chose the ID that a LeaseGrant request grants, so that the lease is new.
/// etcd takes the lease ID and then the request ID from the same counter.
pub fn is_generated_lease(encoded: &[u8], lease: i64) -> bool {
    let header = RaftRequest::from_bytes_lossy(encoded).header;
    let request_id = Caller::from_bytes_lossy(header).request_id;
    // etcd clears the sign bit of a generated lease ID.
    let distance = (request_id.cast_signed() & i64::MAX).wrapping_sub(lease);
    (1..MAX_ID_DISTANCE).contains(&distance)
}
