//! Verifies that a database reflects the WAL entries that its `consistent_index` counts as applied.
//!
//! The walk goes backwards from the last applied entry. After the last compaction the database has
//! every state, so an entry either created the current revision, or must have written nothing in
//! it. Both can be true, so a set of possible revisions is followed; an empty set is a proof of
//! damage. Before the compaction only the last request on each key and lease can be verified.
//!
//! The walk proves nothing where requests may have failed. `values` needs no outcomes.

use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};

use super::answer::Answer;
use super::apply::auth::Auth;
use super::apply::leases::is_valid_grant;
use super::entry::{EntryData, RaftEntry};
use super::evaluate::{Action, Evaluation, KeyState, KnownOutcome, Lookup, evaluate};
use super::keys::TouchedKeys;
use super::read::Wal;
use super::request::{CompareOperator, CompareTarget, KeyRange, Operation, Request, Txn};
use crate::etcd::mvcc::record::{KeyValue, Record, RecordKey};

/// The walk proves nothing more once it follows this many revisions.
const MAX_REVISIONS: usize = 64;

/// Collects the records of the keys that a WAL names, and compares them with its entries.
pub(in crate::etcd) struct Verifier<'a> {
    touched: TouchedKeys<'a>,
    records: Records<'a>,
    /// The revision of the last put of a key that the WAL does not name.
    last_foreign_revision: Option<i64>,
}

impl<'a> Verifier<'a> {
    /// Prepares the verification of the selected run of `wal`.
    pub fn new(wal: &Wal<'a>) -> Verifier<'a> {
        Verifier {
            touched: TouchedKeys::collect(wal, 0),
            records: Records::default(),
            last_foreign_revision: None,
        }
    }

    /// Adds the next record of the database.
    pub fn add(&mut self, record: Record<'a>) {
        if self.touched.select(&record.kv) {
            self.records.add(record);
        } else if !record.key.is_tombstone {
            self.last_foreign_revision = Some(record.key.revision.main);
        }
    }

    /// Returns the records whose values are not the ones that the WAL has put, in revision order.
    /// `applied` is `None` if records may be missing.
    pub fn changed_values(
        &self,
        wal: &Wal<'a>,
        applied: Option<&AppliedState>,
    ) -> Vec<ChangedValue> {
        find_changed(wal, &self.records, self.last_foreign_revision, applied)
    }

    /// Iterates over the stored values of a key that the WAL names.
    pub fn values(&self, key: &[u8]) -> impl Iterator<Item = &'a [u8]> {
        self.records.values(key)
    }

    /// Returns the index of an applied entry that the database contradicts.
    pub fn first_unreflected(&self, wal: &Wal<'a>, applied: &AppliedState) -> Option<u64> {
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
                _ => continue,
            };

            let min_revision = min_verifiable_revision(applied.compacted, compaction, index);
            let records = &self.records;
            let can_follow = revisions.first().is_some_and(|&at| at >= min_revision);
            if can_follow && revisions.len() < MAX_REVISIONS {
                let mut revisions_before = BTreeSet::new();
                for &at in &revisions {
                    if may_be_refused || records.can_be_idle(&write, at, &leases) {
                        revisions_before.insert(at);
                    }
                }
                for &at in &revisions {
                    if at > applied.compacted && records.can_have_created(&write, at) {
                        revisions_before.insert(at - 1);
                    }
                }
                revisions = revisions_before;
            }
            if revisions.is_empty() || !may_be_refused && later.is_contradicted(records, &write) {
                return Some(index);
            }
            later.add(&write);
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

// The state of a database that is compared with the WAL.

/// The state of a database.
pub(in crate::etcd) struct AppliedState {
    /// The `consistent_index`.
    pub index: u64,
    /// The current revision.
    pub revision: i64,
    /// The compact revision, or 0.
    pub compacted: i64,
    /// The lease IDs.
    pub leases: HashSet<i64>,
    /// The users and roles.
    pub auth: Auth,
    /// An alarm is active, so etcd may have refused any request.
    pub has_alarm: bool,
}

// The MVCC records of the keys that a WAL names, and the outcomes of a request that they allow.

/// The number of times, on average, that searches by range or lease may visit each record. Many
/// deletions of one prefix would otherwise take quadratic time.
const VISITS_PER_RECORD: usize = 64;

/// A request that can create a revision.
pub enum WriteRequest<'a> {
    /// A Txn, or a put or a deletion in that form.
    Txn(Txn<'a>),
    /// The revocation of the lease with this ID.
    Revoke(i64),
}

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

    /// Returns the records, in revision order.
    pub fn all(&self) -> &[Record<'a>] {
        &self.records
    }

    /// Iterates over the values of all records of `key`.
    pub fn values(&self, key: &[u8]) -> impl Iterator<Item = &'a [u8]> {
        self.by_key
            .get(key)
            .into_iter()
            .flatten()
            .filter_map(|&at| Some(self.records.get(at)?.kv.value))
    }

    /// Counts one visit. Returns false once the limit of [`VISITS_PER_RECORD`] is exceeded.
    fn try_visit(&self) -> bool {
        self.visits.set(self.visits.get() + 1);
        self.visits.get() / VISITS_PER_RECORD <= self.records.len()
    }

    /// Iterates over the keys in `range` that exist at `revision`.
    pub fn live_keys(&self, range: KeyRange<'a>, revision: i64) -> impl Iterator<Item = &'a [u8]> {
        self.by_key
            .range(range.key..)
            .map(|(&key, _)| key)
            .take_while(move |key| {
                range.contains(key) && (range.end.is_empty() || self.try_visit())
            })
            .filter(move |key| self.state(key, revision).is_some())
    }

    /// Iterates over the keys that are attached to `lease` at `revision`.
    pub fn attached_keys(&self, lease: i64, revision: i64) -> impl Iterator<Item = &'a [u8]> {
        self.by_lease
            .get(&lease)
            .into_iter()
            .flatten()
            .copied()
            .take_while(|_| self.try_visit())
            .filter(move |key| self.state(key, revision).is_some_and(|kv| kv.lease == lease))
    }

    /// Returns the state of `key` at `revision`.
    pub fn state(&self, key: &[u8], revision: i64) -> Option<KeyValue<'a>> {
        let positions = self.by_key.get(key)?;
        let is_past = |&at: &usize| {
            self.records.get(at).is_some_and(|record| record.key.revision.main <= revision)
        };
        let last = positions.get(positions.partition_point(is_past).checked_sub(1)?)?;
        self.records.get(*last).filter(|record| !record.key.is_tombstone).map(|record| record.kv)
    }

    /// Evaluates `txn` on the keys at `revision`.
    pub fn evaluate(&self, txn: &Txn<'a>, revision: i64) -> Evaluation<'a> {
        let state = StateAt { records: self, revision, leases: None };
        evaluate(txn, &state, KnownOutcome::default())
    }

    /// Returns true if the request can have written nothing at `revision`. `leases` certainly
    /// exist.
    pub fn can_be_idle(
        &self,
        request: &WriteRequest<'a>,
        revision: i64,
        leases: &HashSet<i64>,
    ) -> bool {
        match request {
            WriteRequest::Revoke(lease) => self.attached_keys(*lease, revision).next().is_none(),
            WriteRequest::Txn(txn) => {
                let state = StateAt { records: self, revision, leases: Some(leases) };
                evaluate(txn, &state, KnownOutcome::default()).writes(&state) != Answer::Yes
            }
        }
    }

    /// Returns true if the request can have created the records of `revision`.
    pub fn can_have_created(&self, request: &WriteRequest<'a>, revision: i64) -> bool {
        let first = self.records.partition_point(|record| record.key.revision.main < revision);
        let mut records = self
            .records
            .iter()
            .skip(first)
            .take_while(|record| record.key.revision.main == revision)
            .peekable();
        if records.peek().is_none() {
            return false;
        }
        let WriteRequest::Txn(txn) = request else {
            // A revocation only deletes keys.
            return records.all(|record| record.key.is_tombstone);
        };
        let evaluation = self.evaluate(txn, revision - 1);
        evaluation.is_accepted != Answer::No
            && records.all(|record| {
                evaluation.actions.iter().any(|chosen| can_create(chosen.action, record))
            })
    }
}

fn can_create(action: Action<'_>, record: &Record<'_>) -> bool {
    let Record { key, kv } = record;
    match action {
        Action::Put(put) => {
            !key.is_tombstone && put.key == kv.key && (put.ignore_value || put.value == kv.value)
        }
        Action::Delete(range) => key.is_tombstone && range.contains(kv.key),
        Action::Read(_) => false,
    }
}

/// The state at one revision that is not compacted.
struct StateAt<'r, 'a> {
    records: &'r Records<'a>,
    revision: i64,
    /// Leases that certainly exist.
    leases: Option<&'r HashSet<i64>>,
}

impl<'a> Lookup<'a> for StateAt<'_, 'a> {
    fn states(&self, range: KeyRange<'a>) -> impl Iterator<Item = KeyState<'a>> {
        let live = self
            .records
            .live_keys(range, self.revision)
            .map(|key| KeyState::of(self.records.state(key, self.revision)));
        // `live` may run out of visits, so this is evaluated only after it has ended.
        let is_cut_short = move || !range.end.is_empty() && !self.records.try_visit();
        let unvisited = std::iter::once_with(move || is_cut_short().then_some(KeyState::Unknown));
        live.chain(unvisited.flatten())
    }

    fn has_lease(&self, id: i64) -> Answer {
        let exists = self.leases.is_some_and(|leases| leases.contains(&id));
        if exists { Answer::Yes } else { Answer::UNKNOWN }
    }
}

// Compares the last request on each key and lease with the final state. Unlike the history, that
// state survives a compaction.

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

// Finds values that have changed on the disk, by comparing them with the puts of the WAL.
//
// A record that a request of the WAL created has the value of one of its puts, whatever the
// outcome of all other requests was. So no request needs to be evaluated. The records are matched
// with puts from the newest backwards, each with the latest put that is left, which never fails
// for an intact record of the WAL's time. A record without a match is changed or is older than the
// WAL. It counts as changed if a put has its key and length, and one of these rules out its age:
//
// 1. The WAL begins with the cluster, and has a put for every record.
// 2. `WITNESSES` earlier records are *witnesses*: each has the value of exactly one put, which
//    is unconditional or names the key's revision. An older record matches only by a failed
//    repetition of its request. Clients repeat "create if missing", but rarely such a put.
// 3. The put cannot have failed, and no record has its value.

/// The number of witnesses after which every record counts as created by the WAL.
const WITNESSES: usize = 3;
/// The number of times, on average, that the search may compare each put. Many records of one key
/// without a match would otherwise take quadratic time.
const VISITS_PER_PUT: usize = 64;

/// A record whose value is not the one that etcd wrote.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ChangedValue {
    pub record: RecordKey,
    /// The last entry that can have written the record.
    pub entry: u64,
}

/// A put of the WAL.
#[derive(Clone, Copy)]
struct Attempt<'a> {
    /// The raft index.
    index: u64,
    value: &'a [u8],
    /// A record with this value is a witness, if no other put has the value.
    can_witness: bool,
    /// Only an alarm or a missing permission makes the put fail.
    is_unconditional: bool,
}

/// The puts of the selected run of a WAL.
#[derive(Default)]
struct Attempts<'a> {
    /// By key and length of the value, in raft order.
    by_length: HashMap<(&'a [u8], usize), Vec<Attempt<'a>>>,
    /// The indexes of the puts with `ignore_value`, by key.
    ignoring_value: HashMap<&'a [u8], Vec<u64>>,
    /// The indexes of the entries that raise or disarm an alarm.
    alarms: Vec<u64>,
    switches_auth: bool,
    /// The first put was applied to an empty etcd.
    starts_empty: bool,
    visits_left: Cell<usize>,
}

/// A record, and the latest put of its key and length that can have created it.
struct Match<'a> {
    record: Record<'a>,
    attempt: Attempt<'a>,
    /// A later put with `ignore_value` may have created the record, and copied the value.
    may_be_copy: bool,
}

impl Match<'_> {
    fn is_equal(&self) -> bool {
        self.record.kv.value == self.attempt.value
    }

    /// Returns the lowest revision at which the value can have been written.
    fn written_from(&self) -> i64 {
        if self.may_be_copy {
            self.record.kv.create_revision
        } else {
            self.record.key.revision.main
        }
    }
}

/// Returns the changed values of `records`, in revision order. `last_foreign_revision` belongs to
/// the last put whose key the WAL does not name. `applied` is `None` if records may be missing.
fn find_changed<'a>(
    wal: &Wal<'a>,
    records: &Records<'a>,
    last_foreign_revision: Option<i64>,
    applied: Option<&AppliedState>,
) -> Vec<ChangedValue> {
    let attempts = Attempts::read(wal);
    let (mut matches, has_matched_all) =
        attempts.match_backwards(records.all(), last_foreign_revision);
    if matches.iter().all(Match::is_equal) {
        return Vec::new();
    }
    matches.reverse();
    let is_applied =
        |attempt: &Attempt<'_>| applied.is_none_or(|state| attempt.index <= state.index);
    let witnesses: Vec<_> = matches
        .iter()
        .filter(|matched| is_applied(&matched.attempt))
        .filter(|matched| attempts.is_witness(matched))
        .take(WITNESSES)
        .collect();
    let last_witness = witnesses.get(WITNESSES - 1);

    // The three rules of the module's comment, in their order.
    let is_written_by_wal = |matched: &&Match<'a>| {
        attempts.starts_empty && has_matched_all
            || last_witness
                .is_some_and(|last| last.record.key.revision.main < matched.written_from())
            || applied.is_some_and(|state| attempts.has_succeeded(matched, state, &witnesses))
                && attempts.is_value_missing(matched, records)
    };
    let changed =
        matches.iter().filter(|matched| !matched.is_equal()).filter(is_written_by_wal).map(
            |matched| ChangedValue { record: matched.record.key, entry: matched.attempt.index },
        );
    changed.collect()
}

impl<'a> Attempts<'a> {
    fn read(wal: &Wal<'a>) -> Attempts<'a> {
        let skipped = wal.last_unverifiable(u64::MAX);
        let is_first_run = wal.range().is_some_and(|run| run.first == 1);
        let mut attempts = Attempts {
            starts_empty: wal.begins_with_cluster() && is_first_run && skipped == 0,
            ..Attempts::default()
        };
        for entry in wal.after(skipped) {
            let EntryData::Request(data) = entry.content else {
                continue;
            };
            let index = entry.index;
            match Request::read_or_unknown(data) {
                Request::Alarm { .. } => attempts.alarms.push(index),
                Request::Auth(change) => attempts.switches_auth |= change.is_switch(),
                // An unknown request may have written any value.
                Request::Other(_) => {
                    attempts.by_length.clear();
                    attempts.starts_empty = false;
                }
                request => {
                    if let Some(txn) = request.into_txn() {
                        attempts.add(index, &txn);
                    }
                }
            }
        }
        attempts
    }

    fn add(&mut self, index: u64, txn: &Txn<'a>) {
        let can_witness = txn.comparisons.iter().all(|compare| {
            compare.operator == CompareOperator::Equal
                && matches!(compare.with, CompareTarget::Modified(1..))
        });
        let is_plain = txn.comparisons.is_empty()
            && txn.failure.is_empty()
            && matches!(txn.success[..], [Operation::Put(_)]);
        txn.visit(&mut |operation| match operation {
            Operation::Put(put) if put.ignore_value => {
                self.ignoring_value.entry(put.key).or_default().push(index);
            }
            Operation::Put(put) => {
                self.by_length.entry((put.key, put.value.len())).or_default().push(Attempt {
                    index,
                    value: put.value,
                    can_witness,
                    is_unconditional: is_plain && put.lease == 0 && !put.ignore_lease,
                });
                *self.visits_left.get_mut() += VISITS_PER_PUT;
            }
            _ => {}
        });
    }

    /// Spends one visit. Returns false if none is left (see [`VISITS_PER_PUT`]).
    fn try_visit(&self) -> bool {
        let left = self.visits_left.get();
        self.visits_left.set(left.saturating_sub(1));
        left > 0
    }

    fn with_same_length(&self, record: &Record<'a>) -> &[Attempt<'a>] {
        self.by_length.get(&(record.kv.key, record.kv.value.len())).map_or(&[], Vec::as_slice)
    }

    /// Matches `records` with puts, newest first, and stops at a record that no put can have
    /// created. Returns the matches, and whether every record was reached.
    fn match_backwards(
        &self,
        records: &[Record<'a>],
        last_foreign_revision: Option<i64>,
    ) -> (Vec<Match<'a>>, bool) {
        let mut matches = Vec::new();
        // The entry and the revision of the last match. One entry creates one revision.
        let mut matched_index = u64::MAX;
        let mut matched_revision = i64::MAX;
        for &record in records.iter().rev().filter(|stored| !stored.key.is_tombstone) {
            let main = record.key.revision.main;
            if last_foreign_revision.is_some_and(|foreign| main <= foreign) {
                return (matches, false);
            }
            let is_available = |index: u64| {
                index < matched_index || index == matched_index && main == matched_revision
            };
            let attempts =
                leading(self.with_same_length(&record), |attempt| is_available(attempt.index));
            let equal_attempt = attempts
                .iter()
                .rev()
                .take_while(|_| self.try_visit())
                .find(|attempt| attempt.value == record.kv.value);
            // The raft index of the last put with `ignore_value`, which copies the previous value.
            let copying_index = self
                .ignoring_value
                .get(record.kv.key)
                .and_then(|indexes| leading(indexes, |&index| is_available(index)).last().copied());
            let attempt = equal_attempt.or(attempts.last());
            let is_cut_short = equal_attempt.is_none() && self.visits_left.get() == 0;
            if is_cut_short || attempt.is_none() && copying_index.is_none() {
                return (matches, false);
            }
            // The later of the two puts leaves the most entries for the older records.
            if let Some(index) = attempt.map(|attempt| attempt.index).max(copying_index) {
                matched_index = index;
                matched_revision = main;
            }
            if let Some(&attempt) = attempt {
                matches.push(Match { record, attempt, may_be_copy: copying_index.is_some() });
            }
        }
        (matches, last_foreign_revision.is_none())
    }

    /// Returns true if the put of `matched` was applied, and cannot have failed.
    fn has_succeeded(
        &self,
        matched: &Match<'a>,
        applied: &AppliedState,
        witnesses: &[&Match<'a>],
    ) -> bool {
        if applied.auth.is_enabled || self.switches_auth {
            return false;
        }
        let attempt = matched.attempt;
        // A put that has succeeded under the same alarms shows that none was active.
        let period = |index| self.alarms.partition_point(|&alarm| alarm < index);
        let is_witnessed = witnesses.len() == WITNESSES
            && witnesses
                .iter()
                .all(|witness| period(witness.attempt.index) == period(attempt.index));
        let had_no_alarm = self.alarms.is_empty() && !applied.has_alarm || is_witnessed;
        had_no_alarm && attempt.is_unconditional && attempt.index <= applied.index
    }

    /// Returns true if the record of `matched` is no copy, and no record has the value of its put.
    fn is_value_missing(&self, matched: &Match<'a>, records: &Records<'a>) -> bool {
        !matched.may_be_copy
            && records
                .values(matched.record.kv.key)
                .all(|value| self.try_visit() && value != matched.attempt.value)
    }

    fn is_witness(&self, matched: &Match<'a>) -> bool {
        let is_no_rival = |other: &Attempt<'a>| {
            other.index == matched.attempt.index || other.value != matched.attempt.value
        };
        let mut candidates = self.with_same_length(&matched.record).iter();
        matched.is_equal()
            && matched.attempt.can_witness
            && !matched.may_be_copy
            && candidates.all(|other| self.try_visit() && is_no_rival(other))
    }
}

/// Returns the `items` for which `is_before` holds, which must all come first.
fn leading<T>(items: &[T], is_before: impl FnMut(&T) -> bool) -> &[T] {
    let (before, _) = items.split_at(items.partition_point(is_before));
    before
}
