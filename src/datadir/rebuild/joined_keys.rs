//! One key while the WAL is joined with the pages: the states that it can be in, and a guess.
//!
//! [`JoinedKey::known`] keeps the invariant that `join` states. Only requests and the two rules of
//! [`JoinedKey::proved_state`] narrow it. The guess decides the result if several states are left,
//! and never enters a proof.
//!
//! A record shows the state at its own revision. It shows the *current* state only if no later
//! change can be hidden. These bounds say where a change can be; all err on the high side, which
//! can only withhold a proof:
//!
//! | bound | the highest revision of |
//! | --- | --- |
//! | `last_change` | the last request that may have changed the key |
//! | `earlier_change` | all such requests before that one |
//! | `change_in_gap` | such a request whose record the B+tree may have lost |
//! | [`WalPoint::last_unseen`] | a request that the WAL lacks |
//! | [`WalPoint::last_unknown`] | a request that both the WAL and the B+tree may lack |
//!
//! Of the flags, `is_contradicted` rules out an exact result. `is_from_wal` and `is_interrupted`
//! describe only the guess.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, BinaryHeap};

use super::records::{PageRecord, RecordOrigin, Removal};
use crate::etcd::mvcc::record::KeyValue;
use crate::etcd::wal::answer::Answer;
use crate::etcd::wal::evaluate::{KeyState, record_of_put, satisfies};
use crate::etcd::wal::request::{Compare, CompareOperator, CompareTarget, KeyRange, Put};
use crate::etcd::wal::timeline::Interval;

/// One point of the WAL, with the bounds that hold for all keys there.
#[derive(Debug, Clone, Copy)]
pub struct WalPoint {
    /// The bounds of the revision.
    pub revision: Interval,
    /// The likeliest revision.
    pub estimate: i64,
    /// The highest revision that the whole WAL can have reached.
    pub wal_end: i64,
    /// The compact revision of the newest B+tree. The tree shows no earlier state.
    pub compacted: i64,
    /// The number of times so far that unseen requests have run: before the WAL, and in each place
    /// where its entries are unreadable.
    pub unseen_periods: u32,
    /// The last revision that an unseen request can have created so far, or 0.
    pub last_unseen: i64,
    /// The last of those revisions that lies in a gap of the B+tree, or 0.
    pub last_unknown: i64,
}

impl WalPoint {
    /// Returns true if the pages prove as much at `later` as at this point, for a key that has no
    /// record in between.
    fn has_same_evidence(&self, later: &WalPoint) -> bool {
        let has_tree = |point: &WalPoint| point.compacted <= point.revision.min;
        self.unseen_periods == later.unseen_periods && has_tree(self) == has_tree(later)
    }
}

/// The uncertain deletions of ranges that were not applied to the parked keys.
#[derive(Debug, Clone, Copy, Default)]
struct MissedDeletions {
    /// The highest revision that one can have created, or 0.
    last: i64,
    /// Like `last`, for the deletions whose records the B+tree may have lost.
    last_in_gap: i64,
}

impl MissedDeletions {
    pub fn add(&mut self, deletion: &KeyRequest<'_>) {
        self.last = deletion.revision.max;
        if deletion.is_in_gap {
            self.last_in_gap = self.last;
        }
    }
}

/// A request that may put or delete a key.
#[derive(Debug, Clone, Copy)]
pub struct KeyRequest<'a> {
    /// `None` for a deletion.
    pub put: Option<Put<'a>>,
    pub is_executed: Answer,
    /// The revision that the request created, if it wrote.
    pub revision: Interval,
    /// The likeliest of those revisions.
    pub estimate: i64,
    /// The B+tree may lack the records of that revision.
    pub is_in_gap: bool,
}

/// The state of a key.
#[derive(Debug, Clone, Default)]
pub struct JoinedKey<'p, 'a> {
    /// The states that the key can be in.
    pub known: KeyState<'a>,
    /// The likeliest of them; `None` if the key does not exist.
    pub guess: Option<KeyValue<'a>>,
    /// The guess comes from a request of the WAL, not from a record.
    pub is_from_wal: bool,
    /// The pages show a state that the requests rule out, so a premise is false.
    pub is_contradicted: bool,
    /// The key's last record so far.
    pub last_record: Option<&'p PageRecord<'a>>,
    /// The key's records that are not known to be in the past yet.
    later_records: &'p [&'p PageRecord<'a>],
    /// The [`WalPoint::unseen_periods`] that `known` accounts for.
    unseen_periods: u32,
    /// Unseen requests have run since the last request that probably changed the key.
    is_interrupted: bool,
    /// A snapshot has a record of the key.
    is_in_snapshot: bool,
    /// The highest revision at which the last request on the key can have changed it, or 0.
    last_change: i64,
    /// The same for all requests before that one.
    earlier_change: i64,
    /// The highest revision of a request whose record of the key the B+tree may have lost, or 0.
    change_in_gap: i64,
}

impl<'p, 'a> JoinedKey<'p, 'a> {
    /// Creates the state before all of the key's `records`, which are in revision order.
    pub fn before(records: &'p [&'p PageRecord<'a>]) -> JoinedKey<'p, 'a> {
        let is_in_snapshot = records.iter().any(|stored| stored.origin != RecordOrigin::Pages);
        JoinedKey { later_records: records, is_in_snapshot, ..JoinedKey::default() }
    }

    /// Returns true if a request of the WAL may have changed the key.
    pub fn is_touched(&self) -> bool {
        self.last_change > 0
    }

    /// Returns true if the key is absent, or if a request has probably deleted it.
    pub fn is_deleted(&self) -> bool {
        let is_guessed_from_wal =
            self.known == KeyState::Unknown && self.is_from_wal && !self.is_interrupted;
        self.guess.is_none() && (self.known == KeyState::Absent || is_guessed_from_wal)
    }

    /// Returns the revision of the first record that is not known to be in the past.
    pub fn next_revision(&self) -> Option<i64> {
        self.later_records.first().map(|next| next.revision())
    }

    /// Raises the bounds of an unknown key's changes as if all `missed` deletions had included it.
    fn add_missed_deletions(&mut self, missed: MissedDeletions) {
        if missed.last_in_gap > self.last_change && self.has_record() {
            self.change_in_gap = missed.last_in_gap;
        }
        if missed.last > self.last_change {
            self.earlier_change = missed.last;
            self.last_change = missed.last;
        }
    }

    fn has_record(&self) -> bool {
        self.recorded_state().is_some() || !self.later_records.is_empty()
    }

    /// Returns true if a request may have changed the key, and the B+tree cannot show that.
    pub fn has_open_change(&self) -> bool {
        !self.known.has_content() && self.change_in_gap > 0
    }

    /// Brings the key to `now`: accounts for unseen requests, and takes in the records so far.
    pub fn catch_up(&mut self, now: &WalPoint) {
        if self.unseen_periods != now.unseen_periods {
            // An unseen request can have done anything to the key.
            self.known = KeyState::Unknown;
            self.unseen_periods = now.unseen_periods;
            self.is_interrupted = true;
        }
        while let Some((&next, rest)) = self.later_records.split_first()
            && next.revision() <= now.revision.min
        {
            self.later_records = rest;
            self.last_record = Some(next);
            self.absorb_record(next, now);
        }
        // The pages may only narrow the known states. If they show another, a premise is false.
        let proved = self.proved_state(now);
        if let Some(state) = proved.filter(|&state| self.known.admits(state)) {
            // The state counts as the WAL's only if its content was known without this proof.
            self.is_from_wal &= self.known.has_content();
            self.known = KeyState::of(state);
            self.guess = state;
            return;
        }
        self.is_contradicted |= proved.is_some();
        // A deletion in the WAL explains the removal of the record.
        let is_explained = self.guess.is_none()
            && self.last_record.is_some_and(|last| last.removal == Removal::Unexplained);
        if !self.known.has_content()
            && self.change_in_gap == 0
            && self.is_tree_current(now)
            && !is_explained
        {
            self.guess_from_record();
        }
    }

    /// Accounts for `next`, a record that has just come into the past.
    fn absorb_record(&mut self, next: &PageRecord<'a>, now: &WalPoint) {
        let revision = next.revision();
        let kv = next.record.kv;
        let is_put = !next.record.key.is_tombstone;
        let is_same = |guess: KeyValue<'_>| (guess.value, guess.lease) == (kv.value, kv.lease);
        if revision > self.last_change {
            // No request that was applied to the key has created the record. An unseen request may
            // have, or the end of a lease, if the state of the key was unknown.
            let needs_request = is_put || self.known.exists() == Answer::Yes;
            let is_in_readable_wal = revision > now.last_unseen && revision <= now.wal_end;
            self.is_contradicted |= needs_request && is_in_readable_wal;
            self.known = KeyState::Unknown;
            self.change_in_gap = 0;
            self.guess_from_record();
        } else if is_put && self.guess.is_some_and(is_same) {
            // The record is probably that of the guessed put, and has its true counters.
            self.guess = Some(kv);
        }
    }

    /// Returns the state that the pages prove at `now`: `Some(None)` if the key is absent, and
    /// `None` if they prove nothing. There are two rules:
    ///
    /// 1. A record on any page is the state if only the key's last request can have created it, or
    ///    if no request can have changed the key after it.
    /// 2. The B+tree shows the state if it has every change of the key since the record.
    fn proved_state(&self, now: &WalPoint) -> Option<Option<KeyValue<'a>>> {
        // The B+tree has every change of the key after this revision.
        let last_missing = self.change_in_gap.max(now.last_unknown);
        let Some(last) = self.last_record else {
            // A complete B+tree without a record of the key shows that it does not exist.
            return (self.is_tree_current(now) && last_missing == 0).then_some(None);
        };
        let state = self.recorded_state();
        // A value that may be damaged counts only if the requests yield the same.
        let is_confirmed = self.known.has_content() && self.known.admits(state);
        if last.is_suspect && !is_confirmed {
            return None;
        }
        let has_all_changes = if last.is_in_tree {
            last.revision() > last_missing
        } else {
            // If the B+tree lacks the record, it can only confirm that the key is gone.
            state.is_none() && last_missing == 0
        };
        let is_shown_by_tree = self.is_tree_current(now) && has_all_changes;
        (self.is_last_change(last, now) || is_shown_by_tree).then_some(state)
    }

    /// Returns true if no request up to `now` can have changed the key after its record `last`.
    fn is_last_change(&self, last: &PageRecord<'a>, now: &WalPoint) -> bool {
        // Neither an unseen request nor any but the key's last request reaches that revision.
        let is_recent = last.revision() > now.last_unseen.max(self.earlier_change);
        let is_current = if last.record.key.is_tombstone {
            // The end of a lease may have left the tombstone, before the last request.
            last.revision() >= self.last_change
        } else {
            self.recorded_state().is_some()
        };
        is_recent && is_current && self.has_no_record_near(now)
    }

    /// Returns true if the B+tree has the revision of `now`, apart from its gaps.
    fn is_tree_current(&self, now: &WalPoint) -> bool {
        now.compacted <= now.revision.min && self.has_no_record_near(now)
    }

    /// Returns true if the next record is certainly in the future.
    fn has_no_record_near(&self, now: &WalPoint) -> bool {
        let next = self.later_records.first();
        next.is_none_or(|next| next.revision() > now.revision.max)
    }

    /// Returns the state that the last record shows: `None` for a tombstone, and for a put that a
    /// compaction has removed.
    fn recorded_state(&self) -> Option<KeyValue<'a>> {
        let last = self.last_record.filter(|last| !last.record.key.is_tombstone)?;
        (last.is_in_tree || matches!(last.removal, Removal::None | Removal::Unexplained))
            .then_some(last.record.kv)
    }

    fn guess_from_record(&mut self) {
        self.guess = self.recorded_state();
        self.is_from_wal = false;
    }

    /// Applies a change. The key has caught up with the point before the request.
    pub fn change(&mut self, change: &KeyRequest<'a>) {
        let KeyRequest { put, revision, .. } = *change;
        if put.is_none() && self.known == KeyState::Absent {
            return;
        }
        let after = put.map_or(KeyState::Absent, |put| {
            KeyState::from_fields(self.known.after_put(&put, revision))
        });
        let is_certain = change.is_executed == Answer::Yes;
        // A lost tombstone matters only if a record could take its place.
        if change.is_in_gap && (put.is_some() || self.has_record()) {
            self.change_in_gap = revision.max;
        } else if is_certain && (put.is_some() || self.known.exists() == Answer::Yes) {
            self.change_in_gap = 0;
        }
        // A change that may not have run keeps the earlier states possible.
        self.known = if is_certain { after } else { self.known.or(after) };
        self.earlier_change = self.last_change;
        self.last_change = revision.max;
        if change.is_executed.guess() {
            self.guess = put.map(|put| record_of_put(&put, self.guess, change.estimate));
            self.is_from_wal = true;
            self.is_interrupted = false;
        }
    }

    /// Notes that an equality with `target` has held: certainly, or by a guess.
    pub fn assume(&mut self, target: CompareTarget<'a>, has_held: Answer) {
        if means_absent(target) && has_held == Answer::Yes {
            self.known = KeyState::Absent;
            self.guess = None;
        } else if let (CompareTarget::Version(version @ 1..), Some(kv)) = (target, &mut self.guess)
        {
            kv.version = version;
        }
    }

    /// Guesses the result of a compare on this key: it holds, unless the files show a conflict. So
    /// after a gap the key gets the outcome of its last request. No estimated revision counts, and
    /// one wrong guess cannot fail the later updates.
    ///
    /// A create is the exception, because clients send one without reading the key. It replaces a
    /// key of a snapshot or of the B+tree only after a deletion that the files show.
    ///
    /// `is_spent` says that an earlier request has passed the same equality, and changed the key.
    pub fn is_likely(&self, compare: &Compare<'_>, is_spent: bool) -> bool {
        let holds = satisfies(self.guess, compare);
        let is_attested =
            self.is_in_snapshot || self.last_record.is_some_and(|last| last.is_in_tree);
        match (compare.operator, compare.with) {
            (CompareOperator::Equal, target) if means_absent(target) && is_attested => holds,
            (CompareOperator::Equal, CompareTarget::Modified(revision @ 1..)) => {
                !is_spent && revision >= self.last_record.map_or(0, PageRecord::revision)
            }
            _ if !self.is_from_wal || self.is_interrupted => true,
            (CompareOperator::Equal, CompareTarget::Version(1..) | CompareTarget::Value(_)) => {
                holds || !is_spent
            }
            (_, CompareTarget::Created(2..) | CompareTarget::Modified(2..)) => {
                holds || self.guess.is_some()
            }
            _ => holds,
        }
    }

    /// Returns the record of the result: the only possible one, or else the guess.
    pub fn result(&self, key: &'a [u8]) -> Option<KeyValue<'a>> {
        match self.known {
            KeyState::Absent => None,
            KeyState::Present(fields) if self.known.is_exact() => Some(fields.record(key)),
            _ => self.guess,
        }
    }
}

/// Returns true if only a missing key is equal to `target`.
fn means_absent(target: CompareTarget<'_>) -> bool {
    matches!(
        target,
        CompareTarget::Version(0) | CompareTarget::Created(0) | CompareTarget::Modified(0)
    )
}

// The keys of a join, arranged so that a request on a range costs no more than it cost etcd.
//
// A job queue deletes one prefix again and again. Visiting every key that ever had the prefix
// would take quadratic time. So a deleted key is *parked*: requests on ranges pass it over until a
// request names it, one of its records comes into the past, or the evidence for all keys changes.
//
// **Invariant.** A parked key is absent, or is unknown and probably absent. Another deletion
// changes neither state. The exception is a certain deletion of an unknown key, which unparks it.

/// Keys by name.
pub type KeyMap<'p, 'a> = BTreeMap<&'a [u8], JoinedKey<'p, 'a>>;

/// All keys that a record or a request has named.
#[derive(Default)]
pub struct JoinedKeys<'p, 'a> {
    active: KeyMap<'p, 'a>,
    parked: KeyMap<'p, 'a>,
    /// The parked keys whose state is unknown.
    undecided: BTreeSet<&'a [u8]>,
    /// The revision of the next record of each parked key that has one. Unparking a single key
    /// leaves its entry here.
    next_records: BinaryHeap<Reverse<(i64, &'a [u8])>>,
    missed_deletions: MissedDeletions,
    /// The point at which the last key was parked.
    parked_at: Option<WalPoint>,
}

impl<'p, 'a> JoinedKeys<'p, 'a> {
    /// Creates the keys of `by_key`, which is sorted by key and revision, before their records.
    pub fn before(by_key: &'p [&'p PageRecord<'a>]) -> Self {
        let keys = by_key
            .chunk_by(|a, b| a.record.kv.key == b.record.kv.key)
            .map(|records| (records[0].record.kv.key, JoinedKey::before(records)));
        JoinedKeys { active: keys.collect(), ..JoinedKeys::default() }
    }

    /// Returns the key `name`, which is created if nothing has named it yet.
    pub fn get_or_insert(&mut self, name: &'a [u8]) -> &mut JoinedKey<'p, 'a> {
        self.unpark(name);
        self.active.entry(name).or_default()
    }

    /// Brings the keys of `range` to `now`.
    pub fn catch_up(&mut self, range: KeyRange<'a>, now: &WalPoint) {
        if range.end.is_empty() {
            return self.get_or_insert(range.key).catch_up(now);
        }
        if self.parked_at.is_some_and(|then| !then.has_same_evidence(now)) {
            self.unpark_all();
        }
        while let Some(&Reverse((revision, name))) = self.next_records.peek()
            && revision <= now.revision.min
        {
            self.next_records.pop();
            self.unpark(name);
        }
        let keys = self.active.range_mut(range.key..);
        for (_, key) in keys.take_while(|(name, _)| range.contains(name)) {
            key.catch_up(now);
        }
    }

    /// Applies `change` to the keys of `range`, which have caught up with `now`.
    pub fn change(&mut self, range: KeyRange<'a>, change: &KeyRequest<'a>, now: &WalPoint) {
        if !range.end.is_empty() {
            if change.is_executed == Answer::Yes {
                let undecided: Vec<_> = self.undecided_in(range).collect();
                for name in undecided {
                    self.get_or_insert(name).catch_up(now);
                }
            } else {
                self.missed_deletions.add(change);
            }
        }
        let keys = self.active.range_mut(range.key..);
        for (_, key) in keys.take_while(|(name, _)| range.contains(name)) {
            key.change(change);
        }
    }

    /// Parks the deleted keys of `range`, after a request on it.
    pub fn park(&mut self, range: KeyRange<'a>, now: &WalPoint) {
        if range.end.is_empty() {
            return;
        }
        let deleted: Vec<_> = self
            .active_in(range)
            .filter(|(_, key)| key.is_deleted())
            .map(|(name, _)| name)
            .collect();
        for name in deleted {
            let Some(key) = self.active.remove(name) else {
                continue;
            };
            if key.known == KeyState::Unknown {
                self.undecided.insert(name);
            }
            if let Some(revision) = key.next_revision() {
                self.next_records.push(Reverse((revision, name)));
            }
            self.parked.insert(name, key);
        }
        self.parked_at = Some(*now);
    }

    /// Iterates over the keys of `range` that are not parked.
    pub fn active_in(
        &self,
        range: KeyRange<'a>,
    ) -> impl Iterator<Item = (&'a [u8], &JoinedKey<'p, 'a>)> {
        self.active
            .range(range.key..)
            .take_while(move |(name, _)| range.contains(name))
            .map(|(&name, key)| (name, key))
    }

    /// Iterates over the parked keys of `range` that may exist.
    pub fn undecided_in(&self, range: KeyRange<'a>) -> impl Iterator<Item = &'a [u8]> {
        self.undecided.range(range.key..).copied().take_while(move |name| range.contains(name))
    }

    /// Returns all keys, brought to `now`.
    pub fn finish(mut self, now: &WalPoint) -> KeyMap<'p, 'a> {
        self.unpark_all();
        for key in self.active.values_mut() {
            key.catch_up(now);
        }
        self.active
    }

    fn unpark(&mut self, name: &'a [u8]) {
        let Some(mut key) = self.parked.remove(name) else {
            return;
        };
        if self.undecided.remove(name) {
            key.add_missed_deletions(self.missed_deletions);
        }
        self.active.insert(name, key);
    }

    fn unpark_all(&mut self) {
        while let Some((&name, _)) = self.parked.first_key_value() {
            self.unpark(name);
        }
        self.next_records.clear();
        self.parked_at = None;
    }
}
