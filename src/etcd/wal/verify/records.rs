//! The MVCC records of the keys that a WAL names, and the outcomes of a request that they allow.

use std::cell::Cell;
use std::collections::{BTreeMap, HashMap, HashSet};

use crate::etcd::mvcc::record::{KeyValue, Record};
use crate::etcd::wal::answer::Answer;
use crate::etcd::wal::evaluate::{Action, Evaluation, KeyState, KnownOutcome, Lookup, evaluate};
use crate::etcd::wal::request::{KeyRange, Txn};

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
