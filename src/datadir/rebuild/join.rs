//! Executes the requests of the WAL on the keys that the pages show.
//!
//! **Invariant.** Before and after each step, etcd's true revision lies within the bounds of the
//! timeline, the true state of each key that has caught up is one of its `known` states, and each
//! certain answer about a lease is true. Every step keeps this: `evaluate` draws only conclusions
//! that hold for all known states, a change that may not have run adds its result to the states
//! without removing one, and unseen requests make all states possible. Guesses run alongside, and
//! no bound or known state depends on one. So the result is exact if one revision and one state of
//! each key are left at the end; `account` reports everything else.
//!
//! A key that no record and no request names has no state here. Only an unseen request can have
//! created it, and then its record lies in a gap of the B+tree. [`Joined::unknown`] has those
//! revisions, and `account` reports them.
//!
//! **Premises**, which the files cannot prove:
//!
//! 1. An anchor was created by its request (see `anchors`).
//! 2. Outside its gaps, the B+tree has every record that the last compaction has kept.
//! 3. No alarm and no authentication was active that neither the buckets nor the WAL show.
//!
//! A false premise usually leads to a contradiction, and a result with one is never exact.

use std::collections::{HashMap, HashSet};

use super::joined_keys::{JoinedKeys, KeyMap, KeyRequest, WalPoint};
use super::leases::{LeaseChange, LeaseRequest};
use super::ranges::{Ranges, RevisionRange};
use super::records::{PageRecord, PageRecords};
use super::steps::{Anchor, StartState, Steps, WalStep};
use crate::etcd::wal::answer::Answer;
use crate::etcd::wal::apply::leases::is_valid_grant;
use crate::etcd::wal::evaluate::{Action, KeyState, KnownOutcome, Lookup, evaluate, satisfies};
use crate::etcd::wal::request::{
    Compare, CompareOperator, CompareTarget, KeyRange, Put, Request, Txn,
};
use crate::etcd::wal::timeline::{EMPTY_REVISION, Interval, Timeline};
use crate::etcd::wal::verdicts::RequestVerdicts;

/// Each round narrows the timeline for the next. Stopping early only leaves more guesses.
const MAX_ROUNDS: usize = 3;

/// Joins the steps with the pages.
///
/// A late step can settle the revision of an early one, and with it which records were in the past
/// there. So the steps are executed again with the narrower timeline. Only the timeline carries
/// over, and a round adds no guess to it, so each round keeps the invariant by itself.
pub fn join<'p, 'a>(inputs: &Inputs<'p, 'a>) -> Joined<'p, 'a> {
    let mut timeline = first_timeline(inputs);
    let mut rounds = 0;
    loop {
        timeline.take_progress();
        let mut joined = Round::new(inputs, timeline).run();
        rounds += 1;
        let is_decided = joined.timeline.end().exact().is_some()
            && joined.unknown.is_empty()
            && joined.keys.values().all(|key| key.known.is_exact());
        if is_decided || rounds == MAX_ROUNDS || !joined.timeline.take_progress() {
            return joined;
        }
        timeline = joined.timeline;
    }
}

/// Bounds the revisions by counting the steps before, between and after the anchors.
fn first_timeline(inputs: &Inputs<'_, '_>) -> Timeline {
    let steps = &inputs.steps.steps;
    let limits = steps.iter().map(|step| step.max_revisions).collect();
    let mut timeline = Timeline::open(limits, UNBOUNDED);
    let page_revision = last_revision(inputs.pages);
    if let Some(revision) = inputs.start.revision().map(|start| start.min(UNBOUNDED)) {
        timeline.raise_min(0, revision);
        timeline.lower_max(0, revision);
    } else if inputs.anchors.is_empty() {
        // A guess, with which no result is exact: the WAL begins after the last record.
        timeline.raise_min(0, page_revision);
    }
    // The revision of an anchor does not exist before its step, and exists after it.
    for anchor in inputs.anchors {
        timeline.lower_max(anchor.step, anchor.revision.saturating_sub(1));
        timeline.raise_min(anchor.step + 1, anchor.revision);
    }
    timeline.propagate();
    // If the WAL is complete, its end has reached every record. If it cannot have, the caller
    // reports the later records instead of a contradiction.
    if inputs.has_wal_end && page_revision <= timeline.end().max {
        timeline.raise_min(steps.len(), page_revision);
        timeline.propagate();
    }
    timeline
}

// The facts from which a state is joined.

/// An upper bound for every revision. It is far below `i64::MAX`, so that sums do not overflow.
const UNBOUNDED: i64 = i64::MAX / 4;

/// The records of the pages, the steps of the WAL, and the state around them.
pub struct Inputs<'p, 'a> {
    pub pages: &'p PageRecords<'a>,
    /// The records of `pages`, sorted by key and revision.
    pub by_key: &'p [&'p PageRecord<'a>],
    pub steps: &'p Steps<'a>,
    pub anchors: &'p [Anchor<'a>],
    pub start: StartState,
    /// No page is newer than the last step, as far as the files show.
    pub has_wal_end: bool,
    /// An alarm may have been active.
    pub may_have_alarm: bool,
    /// Authentication may have been enabled.
    pub may_have_auth: bool,
    /// The requests that an alarm or a missing permission has probably stopped.
    pub verdicts: &'p RequestVerdicts,
    /// The leases of the newest root.
    pub leases: HashSet<i64>,
}

/// Returns the highest revision that the pages show.
pub fn last_revision(pages: &PageRecords<'_>) -> i64 {
    pages
        .records
        .last()
        .map_or(EMPTY_REVISION, PageRecord::revision)
        .max(pages.compacted)
        .min(UNBOUNDED)
}

// One round of a join: executes every step once, and keeps the invariant that `join` states.

/// Requests that the WAL lacks.
#[derive(Debug, Clone, Copy)]
pub struct Unseen {
    /// The revisions that they can have created.
    pub revisions: Interval,
    /// The raft index of the last readable entry before them.
    pub after_entry: u64,
}

/// The result of a join.
pub struct Joined<'p, 'a> {
    pub keys: KeyMap<'p, 'a>,
    /// The likeliest revision after the last step.
    pub wal_revision: i64,
    /// `wal_revision`, or the revision of the last record if that is higher.
    pub revision: i64,
    /// The unreadable steps.
    pub unseen: Vec<Unseen>,
    pub timeline: Timeline,
    /// The revisions that neither the WAL nor the B+tree accounts for.
    pub unknown: Vec<RevisionRange>,
    /// The requests on leases that etcd may have executed, in raft order.
    pub lease_requests: Vec<LeaseRequest>,
    /// A record has a revision that no entry of the WAL can have created.
    pub has_later_records: bool,
}

/// One pass over the steps.
pub struct Round<'i, 'p, 'a> {
    inputs: &'i Inputs<'p, 'a>,
    timeline: Timeline,
    /// The number of the current step.
    step: usize,
    /// The point before the current step.
    now: WalPoint,
    keys: JoinedKeys<'p, 'a>,
    /// The keys that a record or a put attaches to each lease.
    attached: HashMap<i64, Vec<&'a [u8]>>,
    /// For each lease, the answer to whether it exists. Unreadable entries clear the map.
    leases: HashMap<i64, Answer>,
    lease_requests: Vec<LeaseRequest>,
    /// The equalities under which a request has probably changed the compared key.
    spent: HashSet<(&'a [u8], CompareTarget<'a>)>,
    unknown: Vec<RevisionRange>,
    unseen: Vec<Unseen>,
}

impl<'i, 'p, 'a> Round<'i, 'p, 'a> {
    pub fn new(inputs: &'i Inputs<'p, 'a>, timeline: Timeline) -> Self {
        let mut attached: HashMap<_, Vec<_>> = HashMap::new();
        for stored in inputs.by_key.iter().filter(|stored| stored.record.kv.lease != 0) {
            attached.entry(stored.record.kv.lease).or_default().push(stored.record.kv.key);
        }
        let start = timeline.at(0);
        let mut round = Round {
            inputs,
            step: 0,
            now: WalPoint {
                revision: start,
                estimate: start.min,
                wal_end: timeline.end().max,
                compacted: inputs.pages.compacted,
                unseen_periods: 0,
                last_unseen: 0,
                last_unknown: 0,
            },
            timeline,
            keys: JoinedKeys::before(inputs.by_key),
            attached,
            leases: HashMap::new(),
            lease_requests: Vec::new(),
            spent: HashSet::new(),
            unknown: Vec::new(),
            unseen: Vec::new(),
        };
        // Unless the WAL begins with the cluster, unseen requests have run before it.
        if inputs.start != StartState::Empty {
            round.note_unseen(Interval { min: EMPTY_REVISION, max: start.max });
            // A lease that the root has, and that no step can have granted, existed all along.
            let old_leases = inputs.leases.iter().filter(|&&id| !inputs.steps.may_grant(id));
            round.leases.extend(old_leases.map(|&id| (id, Answer::Yes)));
        }
        round
    }

    pub fn run(mut self) -> Joined<'p, 'a> {
        let mut anchors = self.inputs.anchors.iter().peekable();
        for (number, step) in self.inputs.steps.steps.iter().enumerate() {
            self.step = number;
            self.timeline.propagate_step(number);
            self.move_to(self.timeline.at(number));
            let anchor = anchors.next_if(|anchor| anchor.step == number);
            match step.encoded {
                Some(encoded) => self.execute(step, encoded, anchor.map(|anchor| anchor.put)),
                None => self.skip_unreadable(step),
            }
            self.timeline.propagate_step(number);
        }
        self.timeline.propagate();
        let end = self.timeline.end();
        let page_revision = last_revision(self.inputs.pages);
        self.move_to(end);
        // All records are in the past now.
        self.now.revision = Interval::exactly(i64::MAX);
        self.now.wal_end = end.max;
        Joined {
            keys: self.keys.finish(&self.now),
            wal_revision: self.now.estimate,
            unseen: self.unseen,
            revision: self.now.estimate.max(page_revision),
            timeline: self.timeline,
            unknown: self.unknown,
            lease_requests: self.lease_requests,
            has_later_records: page_revision > end.max,
        }
    }

    fn move_to(&mut self, revision: Interval) {
        self.now.revision = revision;
        self.now.estimate = self.now.estimate.clamp(revision.min, revision.max);
    }

    /// Accounts for requests that the WAL lacks, which created no revision outside `revisions`.
    fn note_unseen(&mut self, revisions: Interval) {
        let unseen = Ranges::between(revisions.min, revisions.max);
        let Ranges(unknown) = unseen.intersection(&self.inputs.pages.gaps);
        let now = &mut self.now;
        now.unseen_periods += 1;
        now.last_unseen = revisions.max;
        now.last_unknown = unknown.last().map_or(now.last_unknown, |range| range.last);
        self.unknown.extend(unknown);
    }

    /// Passes over unreadable entries. Every key and every lease is unknown afterwards.
    ///
    /// The outcome of a later conditional update may then be a guess, which makes its key
    /// doubtful.
    fn skip_unreadable(&mut self, step: &WalStep<'a>) {
        let revisions = self.timeline.created_by(self.step);
        self.note_unseen(revisions);
        self.unseen.push(Unseen { revisions, after_entry: step.after_entry });
        self.now.estimate = self.now.estimate.saturating_add(step.max_revisions.into());
        self.leases.clear();
    }

    /// Executes a request. `anchor` is the put that a record proves.
    fn execute(&mut self, step: &WalStep<'a>, encoded: &'a [u8], anchor: Option<Put<'a>>) {
        let request = Request::read(encoded).unwrap_or(Request::Nothing);
        let is_admitted = self.is_admitted(step, &request);
        match request {
            Request::Revoke(id) => {
                self.revoke(id, is_admitted);
                self.change_lease(step, id, LeaseChange::Revoke, is_admitted);
            }
            Request::Grant { id, ttl } if is_valid_grant(id, ttl) => {
                self.change_lease(step, id, LeaseChange::Grant { ttl }, is_admitted);
            }
            Request::Checkpoint(checkpoints) => {
                for (id, remaining) in checkpoints {
                    self.change_lease(step, id, LeaseChange::Checkpoint { remaining }, is_admitted);
                }
            }
            request => {
                if let Some(txn) = request.into_txn() {
                    self.execute_txn(&txn, is_admitted, anchor);
                }
            }
        }
    }

    /// Answers whether etcd has applied the request, and it has passed the checks of alarms and
    /// permissions.
    fn is_admitted(&self, step: &WalStep<'a>, request: &Request<'a>) -> Answer {
        let may_be_refused = match request {
            Request::Checkpoint(_) => false,
            Request::Grant { .. } => self.inputs.may_have_alarm,
            _ => self.inputs.may_have_alarm || self.inputs.may_have_auth,
        };
        // A request that has created a revision was admitted.
        if self.timeline.wrote(self.step) == Answer::Yes {
            Answer::Yes
        } else if may_be_refused {
            Answer::likely(self.inputs.verdicts.of(step.index).guess())
        } else if step.may_be_skipped {
            Answer::Likely
        } else {
            Answer::Yes
        }
    }

    /// Executes a Txn: brings its keys to the present, evaluates it, and applies what may have run.
    fn execute_txn(&mut self, txn: &Txn<'a>, is_admitted: Answer, anchor: Option<Put<'a>>) {
        txn.visit_keys(&mut |range| self.keys.catch_up(range, &self.now));
        let known = KnownOutcome {
            has_written: self.timeline.wrote(self.step) == Answer::Yes,
            put: anchor,
        };
        let evaluation = evaluate(txn, self, known);
        let writes = is_admitted.and(evaluation.writes(self));
        if is_admitted.and(evaluation.succeeds).guess() {
            for compare in txn.comparisons.iter().filter(|compare| is_equality(compare)) {
                let name = compare.keys.key;
                let key = self.keys.get_or_insert(name);
                key.assume(compare.with, evaluation.succeeds);
                if writes.guess() && evaluation.probably_changes(name) {
                    self.spent.insert((name, compare.with));
                }
            }
        }
        if self.record_writes(writes) {
            let is_accepted = is_admitted.and(evaluation.is_accepted);
            for chosen in evaluation.actions {
                let is_executed = is_accepted.and(chosen.is_chosen);
                match chosen.action {
                    Action::Put(put) => {
                        self.change_keys(KeyRange::one(put.key), Some(put), is_executed)
                    }
                    Action::Delete(range) => self.change_keys(range, None, is_executed),
                    Action::Read(_) => {}
                }
            }
        }
        txn.visit_keys(&mut |range| self.keys.park(range, &self.now));
        self.now.estimate += i64::from(writes.guess());
    }

    /// Deletes the keys that are, or may be, attached to `lease`.
    fn revoke(&mut self, lease: i64, is_admitted: Answer) {
        let mut candidates = self.attached.remove(&lease).unwrap_or_default();
        candidates.sort_unstable();
        candidates.dedup();
        let mut deletions = Vec::new();
        for &name in &candidates {
            let key = self.keys.get_or_insert(name);
            key.catch_up(&self.now);
            let guess = || Answer::likely(key.guess.is_some_and(|kv| kv.lease == lease));
            let is_attached = key.known.is_attached(lease).unless_unknown(guess);
            deletions.push((name, is_admitted.and(is_attached)));
        }
        // A key that nothing names can be attached too, and its deletion creates a revision.
        let has_unnamed = if self.has_all_keys() { Answer::No } else { Answer::Unlikely };
        let writes =
            deletions.iter().map(|&(_, is_executed)| is_executed).fold(has_unnamed, Answer::or);
        if self.record_writes(writes) {
            for (name, is_executed) in deletions {
                self.change_keys(KeyRange::one(name), None, is_executed);
            }
        }
        self.now.estimate += i64::from(writes.guess());
        // If etcd may have refused the request, a later one can still delete the keys.
        if is_admitted != Answer::Yes {
            self.attached.insert(lease, candidates);
        }
    }

    /// Updates the existence of a lease, and keeps the request for bucket `lease`.
    fn change_lease(
        &mut self,
        step: &WalStep<'a>,
        id: i64,
        change: LeaseChange,
        is_executed: Answer,
    ) {
        let before = self.has_lease(id);
        let after = match change {
            LeaseChange::Grant { .. } => Answer::Yes,
            LeaseChange::Revoke => Answer::No,
            LeaseChange::Checkpoint { .. } => before,
        };
        self.leases.insert(id, is_executed.select(after, before));
        self.lease_requests.push(LeaseRequest { index: step.index, id, change, is_executed });
    }

    /// Tells the timeline whether the current step writes. Returns false if it certainly does not.
    fn record_writes(&mut self, writes: Answer) -> bool {
        if writes.is_certain() {
            self.timeline.set_wrote(self.step, writes);
            self.timeline.propagate_step(self.step);
        }
        match writes {
            Answer::Yes => true,
            Answer::No => false,
            Answer::Likely | Answer::Unlikely => self.timeline.wrote(self.step) != Answer::No,
        }
    }

    /// Puts a key, or deletes the keys of `range`. The keys have caught up.
    fn change_keys(&mut self, range: KeyRange<'a>, put: Option<Put<'a>>, is_executed: Answer) {
        if is_executed == Answer::No {
            return;
        }
        let revision = self.timeline.created_by(self.step);
        let change = KeyRequest {
            put,
            is_executed,
            revision,
            estimate: (self.now.estimate + 1).min(revision.max).max(revision.min),
            is_in_gap: self.inputs.pages.gaps.overlaps(revision.min, revision.max),
        };
        if let Some(put) = put.filter(|put| put.lease != 0) {
            self.attached.entry(put.lease).or_default().push(put.key);
        }
        self.keys.change(range, &change, &self.now);
    }

    /// Returns true if `keys` includes every key that exists now. Only an unseen request can have
    /// created another key. The B+tree rules that out if it has not compacted the current revision,
    /// and has no gap among the revisions of the unseen requests.
    fn has_all_keys(&self) -> bool {
        let now = &self.now;
        now.unseen_periods == 0 || now.compacted <= now.revision.min && now.last_unknown == 0
    }
}

/// The keys of the current request have caught up.
impl<'a> Lookup<'a> for Round<'_, '_, 'a> {
    fn states(&self, range: KeyRange<'a>) -> impl Iterator<Item = KeyState<'a>> {
        let has_unknown = !range.end.is_empty() && !self.has_all_keys()
            || self.keys.undecided_in(range).next().is_some();
        self.keys
            .active_in(range)
            .map(|(_, key)| key.known)
            .chain(has_unknown.then_some(KeyState::Unknown))
    }

    fn has_lease(&self, id: i64) -> Answer {
        // Only an unseen request can have granted a lease that no step has named.
        let unnamed = if self.now.unseen_periods > 0 { Answer::Likely } else { Answer::No };
        self.leases.get(&id).copied().unwrap_or(unnamed)
    }

    fn can_read(&self, revision: i64) -> Answer {
        // The answer is never No: members differ in whether a refused read stops the writes.
        let compact_revision = self.now.compacted.max(self.inputs.steps.compacted);
        if (compact_revision..=self.now.revision.min).contains(&revision) {
            Answer::Yes
        } else {
            Answer::likely(revision <= self.now.revision.max)
        }
    }

    fn is_likely(&self, compare: &Compare<'a>) -> bool {
        let is_spent = self.spent.contains(&(compare.keys.key, compare.with));
        let is_single = compare.keys.end.is_empty();
        let keys = self.keys.active_in(compare.keys).map(|(_, key)| key);
        let mut keys = keys.filter(|key| is_single || key.guess.is_some()).peekable();
        if keys.peek().is_none() {
            return satisfies(None, compare);
        }
        keys.all(|key| key.is_likely(compare, is_spent))
    }
}

/// Returns true if `compare` tests one key for equality.
fn is_equality(compare: &Compare<'_>) -> bool {
    compare.operator == CompareOperator::Equal && compare.keys.end.is_empty()
}
