//! The entries of a WAL that can change keys, leases, alarms or authentication.
//!
//! **Invariant.** The steps are in raft order, and every entry between them that can create a
//! revision belongs to one: missing entries and unknown requests become unreadable steps. So the
//! sum of [`WalStep::max_revisions`] bounds the rise of the revision between any two steps.
//! Entries that are missing after the last readable one get no step. Entries that are missing or
//! superseded before the first readable one get a step only with [`Steps::after`].

use std::collections::{HashMap, HashSet};

use crate::etcd::mvcc::record::Record;
use crate::etcd::wal::apply::auth::Caller;
use crate::etcd::wal::entry::EntryData;
use crate::etcd::wal::read::{ForcedCut, Wal};
use crate::etcd::wal::request::{Operation, Put, PutCondition, Request};
use crate::etcd::wal::timeline::EMPTY_REVISION;

/// The state before the first step.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum StartState {
    /// An empty etcd.
    Empty,
    /// A snapshot of this revision.
    After(i64),
    Unknown,
}

impl StartState {
    pub fn of(wal: &Wal<'_>) -> StartState {
        if wal.starts_from_empty() { StartState::Empty } else { StartState::Unknown }
    }

    pub fn revision(self) -> Option<i64> {
        match self {
            StartState::Empty => Some(EMPTY_REVISION),
            StartState::After(revision) => Some(revision),
            StartState::Unknown => None,
        }
    }
}

/// A request, or consecutive entries that are unreadable.
pub struct WalStep<'a> {
    /// The raft index of the last entry.
    pub index: u64,
    /// The raft index of the last readable entry before the step.
    pub after_entry: u64,
    /// The encoded `InternalRaftRequest`; `None` for unreadable entries.
    pub encoded: Option<&'a [u8]>,
    /// The most revisions that the step can create.
    pub max_revisions: u32,
    /// The most revisions that all earlier steps can create.
    pub max_revisions_before: i64,
    /// The step has an index of a forced cut, so etcd may not have applied it.
    pub may_be_skipped: bool,
}

/// A put in any branch of a request.
#[derive(Clone, Copy)]
pub struct AttemptedPut<'a> {
    pub put: Put<'a>,
    pub condition: PutCondition,
    pub step: usize,
}

impl<'a> AttemptedPut<'a> {
    /// Returns the value; `None` if the put keeps the current one.
    pub fn value(&self) -> Option<&'a [u8]> {
        (!self.put.ignore_value).then_some(self.put.value)
    }
}

/// The steps of a WAL.
#[derive(Default)]
pub struct Steps<'a> {
    pub steps: Vec<WalStep<'a>>,
    /// The highest revision of a compaction request, or 0.
    pub compacted: i64,
    /// Like `compacted`, for the requests before the first unreadable step.
    pub compacted_before_gap: i64,
    /// The WAL raises or disarms an alarm.
    pub changes_alarms: bool,
    /// The WAL changes users, roles or the authentication setting.
    pub changes_auth: bool,
    /// The WAL enables or disables authentication.
    pub switches_auth: bool,
    /// The numbers of the steps that are unreadable.
    pub unreadable: Vec<usize>,
    /// The puts of each key, sorted by value.
    puts: HashMap<&'a [u8], Vec<AttemptedPut<'a>>>,
    granted_leases: HashSet<i64>,
    /// The raft index of the last entry that was read.
    previous_index: Option<u64>,
    /// The last raft index of the forced cuts so far, or 0.
    last_cut_off: u64,
}

impl<'a> Steps<'a> {
    /// Reads the entries of all runs, up to `last_index`.
    pub fn read(wal: &Wal<'a>, last_index: u64) -> Steps<'a> {
        Steps::default().with_entries(wal, last_index)
    }

    /// Reads the entries after the index `applied`, up to `last_index`.
    pub fn after(wal: &Wal<'a>, applied: u64, last_index: u64) -> Steps<'a> {
        let empty = Steps { previous_index: Some(applied), ..Steps::default() };
        empty.with_entries(wal, last_index)
    }

    fn with_entries(mut self, wal: &Wal<'a>, last_index: u64) -> Steps<'a> {
        let last_skipped_index = wal.last_superseded().max(self.previous_index.unwrap_or(0));
        let cuts = wal.forced_cuts();
        let entries = wal.all_entries().skip_while(|entry| entry.index <= last_skipped_index);
        for entry in entries.take_while(|entry| entry.index <= last_index) {
            if let Some(previous_index) = self.previous_index
                && entry.index - previous_index > 1
            {
                // Each missing entry can have created one revision.
                let missing_entries =
                    u32::try_from(entry.index - previous_index - 1).unwrap_or(u32::MAX);
                self.push_step(entry.index - 1, None, missing_entries);
            }
            if let Ok(at) = cuts.binary_search_by_key(&entry.index, |cut| cut.first) {
                self.add_cut(wal, cuts[at]);
            }
            if let EntryData::Request(encoded) = entry.content {
                self.add_request(entry.index, encoded);
            }
            self.previous_index = Some(entry.index);
        }
        for puts in self.puts.values_mut() {
            puts.sort_unstable_by_key(AttemptedPut::value);
        }
        self
    }

    /// Adds the entries that `etcd --force-new-cluster` has cut off. The database may have applied
    /// them, and then skips the later entries of the same indexes.
    fn add_cut(&mut self, wal: &Wal<'a>, cut: ForcedCut) {
        self.last_cut_off = self.last_cut_off.max(cut.last);
        // Users and roles are replayed from the raft log alone, so a change of them is unknown.
        let Some(entries) = wal.entries_of(cut).filter(|_| !cut.changes_auth) else {
            // Each entry can have created one revision.
            return self.push_step(cut.first, None, u32::try_from(cut.count()).unwrap_or(u32::MAX));
        };
        for entry in entries {
            if let EntryData::Request(encoded) = entry.content {
                // The indexes of the steps never fall.
                self.add_request(cut.first, encoded);
            }
        }
    }

    fn add_request(&mut self, index: u64, encoded: &'a [u8]) {
        let mut can_write = false;
        match Request::read_or_unknown(encoded) {
            // An unknown request can have changed anything, like an unreadable one.
            Request::Other(_) => return self.push_step(index, None, 1),
            Request::Compact(revision) => {
                self.compacted = self.compacted.max(revision);
                if self.unreadable.is_empty() {
                    self.compacted_before_gap = self.compacted;
                }
                return;
            }
            Request::Revoke(_) => can_write = true,
            Request::Grant { id, .. } => {
                self.granted_leases.insert(id);
            }
            Request::Checkpoint(_) => {}
            Request::Alarm { .. } => self.changes_alarms = true,
            Request::Auth(change) => {
                self.changes_auth = true;
                self.switches_auth |= change.is_switch();
            }
            Request::Nothing
            | Request::V2 { .. }
            | Request::ClusterVersion(_)
            | Request::Member(_) => return,
            request @ (Request::Put(_) | Request::Delete(_) | Request::Transaction(_)) => {
                let Some(txn) = request.into_txn() else {
                    return;
                };
                let step = self.steps.len();
                txn.visit(&mut |operation| {
                    can_write |= !matches!(operation, Operation::Read(_));
                });
                txn.visit_puts(&mut |put, condition| {
                    let attempt = AttemptedPut { put, condition, step };
                    self.puts.entry(put.key).or_default().push(attempt);
                });
            }
        }
        let max_revisions = u32::from(can_write);
        self.push_step(index, Some(encoded), max_revisions);
    }

    fn push_step(&mut self, index: u64, encoded: Option<&'a [u8]>, max_revisions: u32) {
        let max_revisions_before = self
            .steps
            .last()
            .map_or(0, |last| last.max_revisions_before.saturating_add(last.max_revisions.into()));
        if encoded.is_none() {
            self.unreadable.push(self.steps.len());
        }
        self.steps.push(WalStep {
            index,
            after_entry: self.previous_index.unwrap_or(0),
            encoded,
            max_revisions,
            max_revisions_before,
            may_be_skipped: index <= self.last_cut_off,
        });
    }

    /// Returns true if a request names its user, as all do while authentication is enabled.
    pub fn has_user(&self) -> bool {
        self.steps
            .iter()
            .filter_map(|step| step.encoded)
            .any(|encoded| Caller::read(encoded).suggests_auth())
    }

    /// Returns true if a step, readable or not, may grant the lease `id`.
    pub fn may_grant(&self, id: i64) -> bool {
        !self.unreadable.is_empty() || self.granted_leases.contains(&id)
    }

    /// Returns the puts of `key` with this value. `None` selects those that keep the value.
    pub fn puts_of(&self, key: &[u8], value: Option<&[u8]>) -> &[AttemptedPut<'a>] {
        let puts = self.puts.get(key).map_or(&[][..], Vec::as_slice);
        let (_, rest) = puts.split_at(puts.partition_point(|put| put.value() < value));
        let (equal, _) = rest.split_at(rest.partition_point(|put| put.value() == value));
        equal
    }

    /// Iterates over the values that requests put to `key`.
    pub fn values(&self, key: &[u8]) -> impl Iterator<Item = &'a [u8]> + '_ {
        self.puts.get(key).into_iter().flatten().filter_map(AttemptedPut::value)
    }
}

// Pins the steps of a WAL to revisions.
//
// A WAL entry does not say which revision it created. But a record whose key and value only one
// request has put was created by that request: an *anchor*. The exception is a record from before
// the WAL whose value a request repeats, if that request has failed or its own record is lost.
// Such false anchors rarely fit the count of the steps, and come before all true ones. So the
// first `DISTRUSTED` anchors are not used. Nor are the records that are known to be older than the
// WAL (see `datadir::age`).

/// The number of anchors at the start of a WAL that may be false.
const DISTRUSTED: usize = 2;

/// A step that is known to have created a revision.
#[derive(Debug, Clone, Copy)]
pub struct Anchor<'a> {
    pub step: usize,
    pub revision: i64,
    /// The put that the step has executed.
    pub put: Put<'a>,
}

/// The anchors of a WAL.
pub struct Anchors<'a> {
    /// Both the steps and the revisions rise strictly, so either can be searched by bisection.
    pub anchors: Vec<Anchor<'a>>,
    /// There are too few anchors to rule out that all are false. They still serve as a guess.
    pub are_too_few: bool,
}

impl<'a> Anchors<'a> {
    /// Finds the anchors among `records`, which are in revision order.
    pub fn find(
        steps: &Steps<'a>,
        records: impl Iterator<Item = Record<'a>>,
        start: StartState,
    ) -> Anchors<'a> {
        let mut by_step = HashMap::new();
        let start_revision = start.revision().unwrap_or(0);
        let is_candidate = |candidate: &Record<'a>| {
            !candidate.key.is_tombstone && candidate.key.revision.main > start_revision
        };
        for record in records.filter(is_candidate) {
            // A put with `ignore_value` could have copied the value to a later revision.
            if let [attempt] = steps.puts_of(record.kv.key, Some(record.kv.value))
                && steps.puts_of(record.kv.key, None).is_empty()
                && attempt.condition.allows(record.key.revision.main)
            {
                let anchor = Anchor {
                    step: attempt.step,
                    revision: record.key.revision.main,
                    put: attempt.put,
                };
                // Of several records with that value, the earlier ones are older than the WAL.
                by_step.insert(attempt.step, anchor);
            }
        }
        let mut anchors: Vec<_> = by_step.into_values().collect();
        anchors.sort_unstable_by_key(|anchor| anchor.step);
        // Revisions rise with the steps.
        let anchors = longest_rising(anchors, |anchor| anchor.revision);
        // A step adds at most one revision, so the number of steps that wrote nothing never falls.
        // That number can repeat, so the step number breaks the tie for `longest_rising`.
        let idle_steps_before = |anchor: &Anchor<'_>| {
            let max_revisions =
                steps.steps.get(anchor.step).map_or(0, |step| step.max_revisions_before);
            (max_revisions.saturating_sub(anchor.revision), anchor.step)
        };
        let mut anchors = longest_rising(anchors, idle_steps_before);
        let are_too_few = start == StartState::Unknown && anchors.len() <= DISTRUSTED;
        if start == StartState::Unknown && !are_too_few {
            anchors.drain(..DISTRUSTED);
        }
        Anchors { anchors, are_too_few }
    }

    /// Detects a damaged value: `record` lies between two anchors with only readable steps between
    /// them, yet no request puts its value. Returns the last step that can have created it.
    pub fn find_contradicting_step(&self, record: Record<'a>, steps: &Steps<'a>) -> Option<usize> {
        let Record { key, kv } = record;
        let next = self.anchors.partition_point(|anchor| anchor.revision < key.revision.main);
        let before = self.anchors.get(next.checked_sub(1)?)?;
        let after = self.anchors.get(next)?;
        let holes_before =
            |anchor: &Anchor<'_>| steps.unreadable.partition_point(|&hole| hole < anchor.step);
        let is_ruled_out = holes_before(before) == holes_before(after)
            && !key.is_tombstone
            && steps.puts_of(kv.key, Some(kv.value)).is_empty()
            && steps.puts_of(kv.key, None).is_empty();
        // No step between the anchors is unreadable, so each later revision takes one of its own.
        let later_revisions = usize::try_from(after.revision - key.revision.main).unwrap_or(0);
        is_ruled_out.then(|| after.step.saturating_sub(later_revisions))
    }
}

/// Returns the longest subsequence of `items` whose keys rise strictly.
fn longest_rising<T: Copy, K: Ord>(items: Vec<T>, key: impl Fn(&T) -> K) -> Vec<T> {
    // Patience sorting: of the subsequences of length `n + 1` so far, `ends[n]` is the last item
    // with the lowest key. So the keys of `ends` rise. `predecessors[i]` is the item before
    // item `i` in its subsequence.
    let mut ends: Vec<usize> = Vec::new();
    let mut predecessors: Vec<Option<usize>> = Vec::new();
    for (at, item) in items.iter().enumerate() {
        let length = ends.partition_point(|&end| key(&items[end]) < key(item));
        predecessors.push(length.checked_sub(1).map(|shorter| ends[shorter]));
        match ends.get_mut(length) {
            Some(end) => *end = at,
            None => ends.push(at),
        }
    }
    let mut chain: Vec<_> = std::iter::successors(ends.last().copied(), |&at| predecessors[at])
        .map(|at| items[at])
        .collect();
    chain.reverse();
    chain
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn outliers_are_dropped_from_a_rising_sequence() {
        let rising = longest_rising(vec![5, 6, 1, 7, 7, 90, 8, 9], |&number| number);
        assert_eq!(rising, [5, 6, 7, 8, 9]);
    }
}
