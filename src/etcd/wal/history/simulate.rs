//! Executes the requests on partly known keys.
//!
//! A step that certainly changes a key has written. A step that cannot change any key has not. In
//! turn, a step that is known to have written was not refused, and took a branch that writes.
//!
//! Each step is first planned and then executed. A plan lists every change that the step can have
//! made, and marks those that it has certainly chosen. A change that may not have run adds its
//! result to the possible states of its key, and removes none. So the true state stays among them.

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};

use super::evidence::{HistoryFacts, is_generated_lease, revision_guard};
use crate::etcd::mvcc::record::KeyValue;
use crate::etcd::wal::answer::Answer;
use crate::etcd::wal::apply::leases::is_valid_grant;
use crate::etcd::wal::evaluate::{Action, Chosen, KeyState, KnownOutcome, Lookup, evaluate};
use crate::etcd::wal::request::{KeyRange, Put, Request, Txn};
use crate::etcd::wal::timeline::{Interval, Timeline};

/// The state of etcd before the first step.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum InitialState {
    Empty,
    Unknown,
}

/// A change that a step may have made.
#[derive(Clone, Copy)]
pub struct PossibleChange<'a> {
    /// Numbers that are unknown are 0.
    pub kv: KeyValue<'a>,
    pub is_deletion: bool,
    /// The step made this change, with this value and lease.
    pub is_certain: bool,
    /// The key did not exist before the step.
    pub was_absent: bool,
}

/// The result of a step that may have written.
pub struct StepOutcome<'a> {
    /// The revision that the step created, if it wrote.
    pub revision: Interval,
    /// The step wrote, and `revision` is one number.
    pub is_exact: bool,
    pub changes: Vec<PossibleChange<'a>>,
    /// Ranges in which the step may have deleted keys that are older than the WAL.
    pub deleted_ranges: Vec<KeyRange<'a>>,
    /// The step may have deleted keys that were attached to a lease before the WAL begins.
    pub revokes_old_lease: bool,
}

impl StepOutcome<'_> {
    /// Returns true if `changes` are exactly the changes of the step.
    pub fn is_complete(&self) -> bool {
        let all_certain = self.changes.iter().all(|change| change.is_certain);
        all_certain && self.deleted_ranges.is_empty() && !self.revokes_old_lease
    }
}

/// A put or a deletion of one key.
#[derive(Clone, Copy)]
struct Effect<'a> {
    key: &'a [u8],
    /// `None` for a deletion.
    put: Option<Put<'a>>,
    /// etcd executed the operation, unless it refused the whole request.
    is_chosen: bool,
}

/// The possible effects of a request.
struct PossibleEffects<'a> {
    effects: Vec<Effect<'a>>,
    deleted_ranges: Vec<KeyRange<'a>>,
    revokes_old_lease: bool,
    /// etcd did not refuse the request.
    is_accepted: Answer,
    /// The request writes only if its key does not exist.
    requires_absent_key: bool,
}

impl PossibleEffects<'_> {
    fn new(is_accepted: Answer) -> Self {
        PossibleEffects {
            effects: Vec::new(),
            deleted_ranges: Vec::new(),
            revokes_old_lease: false,
            is_accepted,
            requires_absent_key: false,
        }
    }

    /// Returns true if the request may delete keys that no request names.
    fn has_unnamed_effects(&self) -> bool {
        !self.deleted_ranges.is_empty() || self.revokes_old_lease
    }
}

struct Simulation<'a, 'e> {
    evidence: &'e HistoryFacts<'a>,
    timeline: &'e mut Timeline,
    keys: KeyStates<'a>,
    /// The existence of each lease that the database or a request names.
    leases: HashMap<i64, Answer>,
    /// Leases to which no key was attached before the WAL begins.
    new_leases: HashSet<i64>,
    /// Mod revisions that a key no longer has: an earlier Txn replaced them, or found them gone.
    replaced_revisions: HashSet<(&'a [u8], i64)>,
}

/// Executes all steps and narrows `timeline`. Calls `visit` for each step that may have written.
pub fn run<'a>(
    evidence: &HistoryFacts<'a>,
    start: InitialState,
    timeline: &mut Timeline,
    visit: &mut dyn FnMut(&StepOutcome<'a>),
) {
    let steps = evidence.steps.iter().enumerate();
    let puts = steps
        .clone()
        .filter(|(_, step)| step.needs_space)
        .filter(|&(number, _)| timeline.wrote(number) == Answer::Yes);
    // Every alarm refuses a put, so one that has written shows that its period had no alarm.
    let periods_without_alarm: HashSet<_> = puts.map(|(_, step)| step.alarm_period).collect();
    let old_leases = evidence.old_leases.iter();
    let mut simulation = Simulation {
        evidence,
        timeline,
        keys: KeyStates::new(start == InitialState::Unknown),
        leases: old_leases.map(|&id| (id, Answer::Yes)).collect(),
        new_leases: HashSet::new(),
        replaced_revisions: HashSet::new(),
    };
    for (number, step) in steps {
        let has_no_alarm =
            step.has_alarm == Answer::No || periods_without_alarm.contains(&step.alarm_period);
        let is_accepted = if step.has_alarm == Answer::Yes && step.needs_space {
            Answer::No
        } else if has_no_alarm && !step.may_be_denied {
            Answer::Yes
        } else {
            Answer::UNKNOWN
        };
        simulation.timeline.propagate_step(number);
        let plan = simulation.plan(number, step.encoded, is_accepted);
        if let Some(outcome) = simulation.execute(number, plan) {
            visit(&outcome);
        }
    }
}

impl<'a> Lookup<'a> for Simulation<'a, '_> {
    fn states(&self, range: KeyRange<'a>) -> impl Iterator<Item = KeyState<'a>> {
        self.keys.states(range)
    }

    fn has_lease(&self, id: i64) -> Answer {
        let initially = if self.keys.has_older_keys { Answer::UNKNOWN } else { Answer::No };
        self.leases.get(&id).copied().unwrap_or(initially)
    }
}

impl<'a> Simulation<'a, '_> {
    fn plan(&mut self, step: usize, encoded: &'a [u8], is_accepted: Answer) -> PossibleEffects<'a> {
        let mut plan = PossibleEffects::new(is_accepted);
        match Request::read(encoded).unwrap_or(Request::Nothing) {
            Request::Grant { id, ttl } => {
                if is_generated_lease(encoded, id) {
                    self.new_leases.insert(id);
                }
                let is_valid = Answer::certain(is_valid_grant(id, ttl));
                self.set_lease(id, Answer::Yes, is_accepted.and(is_valid));
            }
            Request::Revoke(id) => self.plan_revoke(id, &mut plan),
            request => {
                if let Some(txn) = request.into_txn() {
                    self.plan_txn(step, &txn, &mut plan);
                }
            }
        }
        plan
    }

    fn plan_txn(&mut self, step: usize, txn: &Txn<'a>, plan: &mut PossibleEffects<'a>) {
        let known =
            KnownOutcome { has_written: self.timeline.wrote(step) == Answer::Yes, put: None };
        let evaluation = evaluate(txn, self, known);
        plan.is_accepted = plan.is_accepted.and(evaluation.is_accepted);
        if let Some((key, revision)) = revision_guard(txn) {
            plan.requires_absent_key = revision == 0;
            let is_open = !evaluation.succeeds.is_certain();
            // A key never returns to an earlier mod revision, so the compare has failed.
            if is_open && self.replaced_revisions.contains(&(key, revision)) {
                return;
            }
            // If the compare held, the Txn has replaced that revision. If not, it was gone already.
            let is_past = (1..=self.timeline.at(step).min).contains(&revision);
            if is_open && is_past && plan.is_accepted == Answer::Yes {
                self.replaced_revisions.insert((key, revision));
            }
        }
        for chosen in evaluation.actions {
            self.add_effects(chosen, plan);
        }
    }

    /// Adds the effects of one action to `plan`.
    fn add_effects(&self, chosen: Chosen<'a>, plan: &mut PossibleEffects<'a>) {
        let effect = |key, put| Effect { key, put, is_chosen: chosen.is_chosen == Answer::Yes };
        match chosen.action {
            Action::Read(_) => {}
            Action::Put(put) => plan.effects.push(effect(put.key, Some(put))),
            Action::Delete(range) => {
                let is_single_key = range.end.is_empty();
                let mut keys: Vec<_> = self.keys.in_range(range).collect();
                // The deletion includes the keys that the same request has put before it.
                let puts = plan.effects.iter().filter(|effect| effect.put.is_some());
                keys.extend(puts.map(|put| put.key).filter(|key| range.contains(key)));
                if is_single_key && keys.is_empty() && self.keys.get(range.key) != KeyState::Absent
                {
                    keys.push(range.key);
                }
                if !is_single_key && self.keys.has_older_keys {
                    plan.deleted_ranges.push(range);
                }
                plan.effects.extend(keys.into_iter().map(|key| effect(key, None)));
            }
        }
    }

    fn plan_revoke(&mut self, id: i64, plan: &mut PossibleEffects<'a>) {
        if self.has_lease(id) == Answer::No {
            return;
        }
        plan.revokes_old_lease = self.keys.has_older_keys && !self.new_leases.contains(&id);
        for &key in self.keys.attached.get(&id).into_iter().flatten() {
            let is_attached = self.keys.get(key).is_attached(id);
            if is_attached != Answer::No {
                plan.effects.push(Effect { key, put: None, is_chosen: is_attached == Answer::Yes });
            }
        }
        self.set_lease(id, Answer::No, plan.is_accepted);
        // The lease is gone with all its keys, so a later one with this ID has no older keys.
        if plan.is_accepted == Answer::Yes {
            self.keys.attached.remove(&id);
            self.new_leases.insert(id);
        }
    }

    fn set_lease(&mut self, id: i64, exists: Answer, is_accepted: Answer) {
        let exists = is_accepted.select(exists, self.has_lease(id));
        self.leases.insert(id, exists);
    }

    /// Decides whether the step wrote, and applies its effects.
    fn execute(&mut self, step: usize, mut plan: PossibleEffects<'a>) -> Option<StepOutcome<'a>> {
        if plan.is_accepted == Answer::No {
            plan = PossibleEffects::new(Answer::No);
        }
        self.reconcile(step, &mut plan);
        self.timeline.propagate_step(step);
        let wrote = self.timeline.wrote(step);
        let revision = self.timeline.created_by(step);
        let mut changes = Vec::new();
        for effect in &plan.effects {
            let mut before = self.keys.get(effect.key);
            let is_executed = effect.is_chosen && plan.is_accepted == Answer::Yes;
            // The compare with mod revision 0 has held.
            if plan.requires_absent_key && is_executed {
                before = KeyState::Absent;
            }
            let (after, mut change) = match effect.put {
                Some(put) => self.put_result(&put, before, revision),
                None => deletion_result(effect.key, before),
            };
            if let Some(put) = effect.put.filter(|put| put.lease != 0) {
                let attached = self.keys.attached.entry(put.lease).or_default();
                attached.insert(put.key);
            }
            let after = if is_executed {
                after
            } else if wrote == Answer::No {
                before
            } else {
                before.or(after)
            };
            self.keys.set(effect.key, after);
            // If the only effect is a deletion and the step has written, the key existed.
            let is_only_effect = plan.effects.len() == 1 && !plan.has_unnamed_effects();
            change.is_certain |= is_only_effect && change.is_deletion;
            change.is_certain &= is_executed && wrote == Answer::Yes;
            change.was_absent &= is_executed || before == KeyState::Absent;
            changes.push(change);
        }
        (wrote != Answer::No).then_some(StepOutcome {
            revision,
            is_exact: wrote == Answer::Yes && revision.exact().is_some(),
            changes,
            deleted_ranges: plan.deleted_ranges,
            revokes_old_lease: plan.revokes_old_lease,
        })
    }

    /// Exchanges conclusions between the plan and the timeline.
    fn reconcile(&mut self, step: usize, plan: &mut PossibleEffects<'a>) {
        if self.timeline.wrote(step) == Answer::Yes {
            plan.is_accepted = Answer::Yes;
        }
        // If a request changes a key twice, neither change counts as certain.
        if plan.effects.len() > 1 {
            let mut counts: HashMap<&[u8], usize> = HashMap::new();
            for effect in &plan.effects {
                *counts.entry(effect.key).or_default() += 1;
            }
            for effect in &mut plan.effects {
                effect.is_chosen &= counts[effect.key] == 1;
            }
        }
        let revision = self.timeline.created_by(step);
        let is_accepted = plan.is_accepted == Answer::Yes;
        // The database shows the latest revision at which each key can have changed. That bounds
        // the revision of a certain change, and rules out a possible one that would be later.
        plan.effects.retain(|effect| {
            let latest_revision = self.evidence.latest_write(effect.key, revision.max);
            let exists = self.keys.get(effect.key).exists() == Answer::Yes;
            if is_accepted && effect.is_chosen && (effect.put.is_some() || exists) {
                self.timeline.set_wrote(step, Answer::Yes);
                self.timeline.lower_max(step + 1, latest_revision);
                return true;
            }
            latest_revision >= revision.min
        });
        if plan.has_unnamed_effects() {
            return;
        }
        // A step without effects has not written. One that has written has run its only effect.
        match (&mut plan.effects[..], self.timeline.wrote(step)) {
            ([], _) => self.timeline.set_wrote(step, Answer::No),
            ([only], Answer::Yes) => only.is_chosen = true,
            _ => {}
        }
    }

    /// Returns the state of a key after `put` has created `revision`, and the change.
    fn put_result(
        &self,
        put: &Put<'a>,
        before: KeyState<'a>,
        revision: Interval,
    ) -> (KeyState<'a>, PossibleChange<'a>) {
        let mut fields = before.after_put(put, revision);
        if before != KeyState::Absent
            && let Some(main) = revision.exact()
            && let Some(next) = self.evidence.records_from(put.key, main).first()
            && (1..=main).contains(&next.kv.create_revision)
        {
            // The database has this or a later version of the same key.
            fields.create_revision = Interval::exactly(next.kv.create_revision);
            if next.kv.create_revision == main {
                fields.version = Interval::exactly(1);
            } else if next.kv.mod_revision == main {
                fields.version = Interval::exactly(next.kv.version);
            }
        }
        let change = PossibleChange {
            kv: KeyValue { mod_revision: 0, ..fields.record(put.key) },
            is_deletion: false,
            is_certain: fields.has_content(),
            was_absent: fields.version.exact() == Some(1),
        };
        (KeyState::from_fields(fields), change)
    }
}

fn deletion_result<'a>(key: &'a [u8], before: KeyState<'a>) -> (KeyState<'a>, PossibleChange<'a>) {
    let change = PossibleChange {
        kv: KeyValue::tombstone(key),
        is_deletion: true,
        is_certain: before.exists() == Answer::Yes,
        was_absent: before == KeyState::Absent,
    };
    (KeyState::Absent, change)
}

// The partly known keys of a simulation.

/// The states of all keys.
#[derive(Default)]
struct KeyStates<'a> {
    /// Keys that no request has named yet may exist.
    pub has_older_keys: bool,
    /// The keys that a request may have put, and that may still exist.
    live: BTreeMap<&'a [u8], KeyState<'a>>,
    /// Keys that were known to be absent at some time. `live` takes precedence.
    absent: HashSet<&'a [u8]>,
    /// The keys that a request may have attached to each lease.
    pub attached: HashMap<i64, BTreeSet<&'a [u8]>>,
}

impl<'a> KeyStates<'a> {
    pub fn new(has_older_keys: bool) -> KeyStates<'a> {
        KeyStates { has_older_keys, ..KeyStates::default() }
    }

    pub fn get(&self, key: &[u8]) -> KeyState<'a> {
        match self.live.get(key) {
            Some(&state) => state,
            None if self.has_older_keys && !self.absent.contains(key) => KeyState::Unknown,
            None => KeyState::Absent,
        }
    }

    pub fn set(&mut self, key: &'a [u8], state: KeyState<'a>) {
        if state == self.get(key) {
            return;
        }
        if state == KeyState::Absent {
            self.live.remove(key);
            self.absent.insert(key);
        } else {
            self.live.insert(key, state);
        }
    }

    /// Returns the keys in `range` that may exist, except older keys that no request has named.
    fn in_range(&self, range: KeyRange<'a>) -> impl Iterator<Item = &'a [u8]> + '_ {
        self.live.range(range.key..).map(|(&key, _)| key).take_while(move |key| range.contains(key))
    }

    /// Iterates over the states of the keys in `range`, older keys included.
    pub fn states(&self, range: KeyRange<'a>) -> impl Iterator<Item = KeyState<'a>> {
        // `in_range` lacks the older keys of a range, and a single key that is not live.
        let rest = if !range.end.is_empty() {
            self.has_older_keys.then_some(KeyState::Unknown)
        } else if self.live.contains_key(range.key) {
            None
        } else {
            Some(self.get(range.key))
        };
        self.in_range(range).map(|key| self.get(key)).chain(rest)
    }
}
