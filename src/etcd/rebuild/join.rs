//! Executes the requests of the WAL on the keys that the pages show.
//!
//! The state before the first request is only partly known, so the outcome of a request can be a
//! guess. A guess becomes certain in three ways: the request is an anchor; the revisions between
//! two anchors leave no room for a failure; or the undamaged part of the B+tree shows the outcome.
//! A key whose state still rests on a guess at the end is reported as doubtful.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::ops::Bound;

use super::key_state::{Guess, KeyState, Moment};
use super::scan::{PageRecord, PageRecords};
use super::steps::{Anchor, Step, Steps};
use super::tree::Ranges;
use crate::etcd::mvcc::record::KeyValue;
use crate::etcd::wal::alarms::Alarms;
use crate::etcd::wal::apply::leases::is_valid_grant;
use crate::etcd::wal::buckets::Buckets;
use crate::etcd::wal::request::{CompareTarget, KeyRange, Operation, Put, Request, Txn};

/// An upper bound for every revision, which leaves room to count on.
const UNBOUNDED: i64 = i64::MAX / 4;

/// The facts about the cluster that decide whether etcd refused a request.
pub struct Context {
    /// The WAL begins with an empty etcd.
    pub starts_empty: bool,
    /// Authentication or an alarm may have been active.
    pub has_refusals: bool,
    /// The leases of the newest root.
    pub leases: HashSet<i64>,
}

/// The state of the join.
pub struct Join<'p, 'a> {
    pub keys: BTreeMap<&'a [u8], KeyState<'p, 'a>>,
    pub now: Moment,
    /// The revisions that neither the WAL nor the B+tree accounts for.
    pub unknown: Vec<(i64, i64)>,
    /// The leases that the WAL grants, with raft index and TTL, or revokes.
    pub leases: HashMap<i64, Option<(u64, i64)>>,
    /// From this raft index on, no entry is unreadable or may have been refused.
    pub certain_from: u64,
    /// A record has a revision that no entry of the WAL can have created.
    pub has_later_records: bool,
    context: Context,
    gaps: &'p Ranges,
    /// The keys that were ever attached to each lease.
    attached: HashMap<i64, Vec<&'a [u8]>>,
    alarms: Alarms,
    /// The keys written since the last anchor, if counting can still confirm the guesses.
    unconfirmed: Option<Vec<&'a [u8]>>,
    /// Whether the current request has created a revision.
    wrote: Guess,
}

impl<'p, 'a> Join<'p, 'a> {
    /// Joins `steps` with `pages`. `by_key` has the records sorted by key and revision.
    pub fn run(
        (pages, by_key): (&'p PageRecords<'a>, &'p [&'p PageRecord<'a>]),
        (steps, anchors): (&Steps<'a>, &[Anchor]),
        context: Context,
    ) -> Join<'p, 'a> {
        let last = pages
            .records
            .last()
            .map_or(1, |last| last.record.key.revision.main);
        let last = last.max(pages.compacted).min(UNBOUNDED);
        // Without an anchor the WAL is taken to begin after the last record.
        let (min, max) = match anchors.first() {
            _ if context.starts_empty => (1, 1),
            Some(first) => (1, (first.revision - 1).clamp(1, UNBOUNDED)),
            None => (last, UNBOUNDED),
        };
        let unknown = pages.gaps.without(&Ranges(vec![(max + 1, i64::MAX)])).0;
        let groups = by_key.chunk_by(|one, other| one.record.kv.key == other.record.kv.key);
        let keys =
            groups.filter_map(|all| Some((all.first()?.record.kv.key, KeyState::before(all))));
        let mut join = Join {
            keys: keys.collect(),
            now: Moment {
                min,
                max,
                estimate: min,
                compacted: pages.compacted,
                last_unknown: unknown.last().map_or(0, |range| range.1),
                last_lost_entry: 0,
            },
            unknown,
            leases: HashMap::new(),
            certain_from: if context.has_refusals { u64::MAX } else { 0 },
            has_later_records: false,
            gaps: &pages.gaps,
            attached: HashMap::new(),
            alarms: Alarms::new(&[]),
            unconfirmed: context.starts_empty.then(Vec::new),
            wrote: Guess::certain(false),
            context,
        };
        for kv in by_key
            .iter()
            .map(|one| one.record.kv)
            .filter(|kv| kv.lease != 0)
        {
            join.attached.entry(kv.lease).or_default().push(kv.key);
        }
        let mut anchors = anchors
            .iter()
            .filter(|anchor| anchor.revision <= UNBOUNDED)
            .peekable();
        for (number, step) in steps.steps.iter().enumerate() {
            let next = anchors
                .peek()
                .and_then(|anchor| Some((anchor.revision, steps.steps.get(anchor.step)?)));
            join.advance(step, next);
            let anchor = anchors.next_if(|anchor| anchor.step == number);
            join.execute(step, anchor.map(|anchor| anchor.has_succeeded));
        }
        join.skip_lost(steps.lost_at_end, UNBOUNDED);
        join.finish(last);
        join
    }

    /// Accounts for `count` unreadable entries, which created no revision above `limit`.
    fn skip_lost(&mut self, count: i64, limit: i64) {
        if count == 0 {
            return;
        }
        let now = &mut self.now;
        now.max = now.max.saturating_add(count).min(limit);
        now.estimate = now.estimate.saturating_add(count).min(now.max);
        now.last_lost_entry = now.max;
        let lost = Ranges::new(vec![(now.min + 1, now.max)]);
        let unknown = lost.without(&lost.without(self.gaps)).0;
        now.last_unknown = unknown.last().map_or(now.last_unknown, |range| range.1);
        self.unknown.extend(unknown);
        self.unconfirmed = None;
    }

    /// Narrows the revision before `step` by the next anchor: its revision and its step.
    fn advance(&mut self, step: &Step<'a>, next: Option<(i64, &Step<'a>)>) {
        let limit = next.map_or(UNBOUNDED, |(revision, _)| revision - 1);
        self.skip_lost(step.lost_before, limit);
        if step.lost_before > 0 {
            self.certain_from = self.certain_from.max(step.index);
        }
        let Some((_, anchor)) = next else {
            return;
        };
        let (now, is_anchor) = (&mut self.now, anchor.index == step.index);
        let lowest = limit - (anchor.position - step.position);
        if now.estimate > limit || now.estimate < lowest {
            self.unconfirmed = None;
        }
        if is_anchor {
            // Every request that can have written was guessed to write, and the count agrees.
            let confirmed = self.unconfirmed.replace(Vec::new());
            for key in confirmed.into_iter().flatten() {
                self.keys.entry(key).or_default().confirm();
            }
        }
        now.min = now.min.max(lowest).min(limit);
        now.max = now.max.clamp(now.min, limit);
        now.estimate = now.estimate.clamp(now.min, now.max);
    }

    /// Takes in the records after the last request.
    fn finish(&mut self, last_record: i64) {
        self.has_later_records = last_record > self.now.max;
        let revision = self.now.estimate.max(last_record);
        (self.now.min, self.now.max, self.now.estimate) = (i64::MAX, i64::MAX, revision);
        for state in self.keys.values_mut() {
            state.catch_up(&self.now);
        }
    }

    fn state(&mut self, key: &'a [u8]) -> &mut KeyState<'p, 'a> {
        let state = self.keys.entry(key).or_default();
        state.catch_up(&self.now);
        state
    }

    /// Executes a request. `anchored` is the branch that a record proves.
    fn execute(&mut self, step: &Step<'a>, anchored: Option<bool>) {
        let request = Request::read(step.encoded).unwrap_or(Request::Nothing);
        let runs = match (anchored, self.context.has_refusals) {
            (None, true) => Guess::likely(!self.alarms.refuse(&request)),
            _ => Guess::YES,
        };
        self.wrote = Guess::certain(false);
        let is_anchor = anchored.is_some();
        match request {
            Request::Put(put) => self.perform(&[Operation::Put(put)], runs, is_anchor),
            Request::Delete(range) => self.delete(range, runs),
            Request::Transaction(txn) => self.transaction(&txn, runs, anchored),
            Request::Revoke(lease) => self.revoke(lease, runs),
            Request::Grant { id, ttl } if runs.holds && is_valid_grant(id, ttl) => {
                self.leases
                    .entry(id)
                    .or_default()
                    .get_or_insert((step.index, ttl));
            }
            Request::Alarm { on, member, kind } => {
                self.alarms.set(on, member, kind, &mut Buckets::default());
            }
            _ => {}
        }
        let Guess { holds, is_certain } = self.wrote;
        self.now.min += i64::from(holds && is_certain);
        self.now.max += i64::from(holds || !is_certain);
        self.now.estimate += i64::from(holds);
    }

    fn transaction(&mut self, txn: &Txn<'a>, runs: Guess, anchored: Option<bool>) {
        let mut succeeds = Guess::YES;
        for compare in &txn.comparisons {
            let now = self.now;
            succeeds = succeeds.and(match compare.keys.end {
                [] => self.state(compare.keys.key).satisfies(compare, &now),
                _ => {
                    let keys = self.keys_in(compare.keys);
                    let mut answers = keys
                        .into_iter()
                        .map(|key| self.state(key).satisfies(compare, &now));
                    Guess::likely(answers.all(|answer| answer.holds))
                }
            });
        }
        let succeeds = anchored.map_or(succeeds, Guess::certain);
        for compare in txn.comparisons.iter().filter(|_| succeeds.holds) {
            if let (0, CompareTarget::Modified(revision)) = (compare.result, compare.with)
                && revision <= self.now.max
            {
                self.now.estimate = self.now.estimate.max(revision);
                self.state(compare.keys.key).had_revision(revision);
            }
        }
        let fails = Guess {
            holds: !succeeds.holds,
            ..succeeds
        };
        let mut branches = [(&txn.success, succeeds), (&txn.failure, fails)];
        branches.sort_by_key(|(_, is_chosen)| !is_chosen.holds);
        for (operations, is_chosen) in branches {
            self.perform(operations, runs.and(is_chosen), anchored.is_some());
        }
    }

    fn perform(&mut self, operations: &[Operation<'a>], mut runs: Guess, is_anchor: bool) {
        for operation in operations.iter().filter(|_| !is_anchor) {
            runs = runs.and(match operation {
                Operation::Put(put) => self.is_allowed(put),
                // The revision may have been compacted.
                Operation::Read(revision) if *revision != 0 => Guess::likely(true),
                _ => Guess::YES,
            });
        }
        for operation in operations.iter().filter(|_| runs != Guess::certain(false)) {
            match operation {
                Operation::Put(put) => self.put(put, runs),
                Operation::Delete(range) => self.delete(*range, runs),
                // Its compares would have to see the keys before the outer Txn.
                Operation::Transaction(nested) => {
                    self.transaction(nested, Guess::likely(runs.holds), None)
                }
                Operation::Read(_) => {}
            }
        }
    }

    fn is_allowed(&mut self, put: &Put<'a>) -> Guess {
        let has_lease = match self.leases.get(&put.lease) {
            _ if put.lease == 0 => Guess::YES,
            Some(state) if self.now.last_lost_entry == 0 => Guess::certain(state.is_some()),
            Some(state) => Guess::likely(state.is_some()),
            None if self.context.leases.contains(&put.lease) => Guess::YES,
            None => Guess::likely(true),
        };
        if !put.ignore_value && !put.ignore_lease {
            return has_lease;
        }
        let state = self.state(put.key);
        has_lease.and(Guess {
            holds: state.kv.is_some(),
            is_certain: state.is_certain,
        })
    }

    fn put(&mut self, put: &Put<'a>, runs: Guess) {
        let before = self.state(put.key).kv.unwrap_or_default();
        let kv = KeyValue {
            key: put.key,
            value: if put.ignore_value {
                before.value
            } else {
                put.value
            },
            lease: if put.ignore_lease {
                before.lease
            } else {
                put.lease
            },
            ..KeyValue::default()
        };
        if kv.lease != 0 {
            self.attached.entry(kv.lease).or_default().push(put.key);
        }
        if put.ignore_value || put.ignore_lease {
            self.unconfirmed = None;
        }
        self.change(put.key, Some(kv), runs);
        self.note_write(runs);
    }

    fn delete(&mut self, range: KeyRange<'a>, runs: Guess) {
        if runs == Guess::certain(false) {
            return;
        }
        let is_one = range.end.is_empty();
        let keys = if is_one {
            vec![range.key]
        } else {
            self.keys_in(range)
        };
        for key in keys {
            let state = self.state(key);
            let existed = match state.is_certain {
                true => Guess::certain(state.kv.is_some()),
                false => Guess::likely(is_one || state.kv.is_some()),
            };
            if existed != Guess::certain(false) {
                self.change(key, None, runs);
                self.note_write(runs.and(existed));
            }
        }
        if !is_one {
            self.note_unseen_deletions();
        }
    }

    fn revoke(&mut self, lease: i64, runs: Guess) {
        for key in self.attached.remove(&lease).unwrap_or_default() {
            let state = self.state(key);
            let is_attached = state.kv.is_some_and(|kv| kv.lease == lease);
            let deletes = runs.and(Guess {
                holds: is_attached,
                is_certain: state.is_certain,
            });
            if is_attached {
                // Counting proves that some key was deleted, not that this one was.
                self.unconfirmed.take_if(|_| !deletes.is_certain);
                self.change(key, None, deletes);
                self.note_write(deletes);
            }
        }
        self.note_unseen_deletions();
        if runs.holds {
            self.leases.insert(lease, None);
        }
    }

    /// Notes that the request may have deleted keys whose records are compacted or lost.
    fn note_unseen_deletions(&mut self) {
        if !self.wrote.holds {
            self.note_write(Guess::likely(false));
        }
    }

    fn note_write(&mut self, writes: Guess) {
        if !writes.holds && !writes.is_certain {
            self.unconfirmed = None;
        }
        let not = |guess: Guess| Guess {
            holds: !guess.holds,
            ..guess
        };
        self.wrote = not(not(self.wrote).and(not(writes)));
    }

    fn change(&mut self, key: &'a [u8], kv: Option<KeyValue<'a>>, runs: Guess) {
        let now = self.now;
        let is_in_gap = self.gaps.overlaps(now.min + 1, now.max + 1);
        let state = self.keys.entry(key).or_default();
        if !runs.holds {
            return state.doubt(&now, is_in_gap);
        }
        state.write(kv, runs.is_certain, &now, is_in_gap);
        self.unconfirmed.iter_mut().for_each(|keys| keys.push(key));
    }

    fn keys_in(&self, range: KeyRange<'a>) -> Vec<&'a [u8]> {
        let from = (Bound::Included(range.key), Bound::Unbounded);
        let keys = self.keys.range::<[u8], _>(from).map(|(&key, _)| key);
        keys.take_while(|key| range.contains(key)).collect()
    }
}
