//! Executes the requests on partly known keys, by the rules that `wal::apply` follows.
//!
//! A step that certainly changes a key has written. A step that cannot change any key has not. In
//! turn, a step that is known to have written was not refused, and took a branch that writes.

use std::collections::{HashMap, HashSet};

use super::evidence::{Evidence, guard, is_generated_lease};
use super::key_state::{Fields, KeyState, KeyStates, all};
use super::timeline::{Interval, Timeline};
use crate::etcd::mvcc::record::KeyValue;
use crate::etcd::wal::request::{KeyRange, Operation, Put, Request, Txn};

/// etcd refuses a lease with a longer TTL, in seconds.
const MAX_TTL: i64 = 9_000_000_000;

/// The state of etcd before the first step.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Start {
    Empty,
    Unknown,
}

/// A change that a step may have made.
#[derive(Clone, Copy)]
pub struct Change<'a> {
    /// Numbers that are unknown are 0.
    pub kv: KeyValue<'a>,
    pub is_deletion: bool,
    /// The step made this change, with this value and lease.
    pub is_certain: bool,
    /// The key did not exist before the step.
    pub was_absent: bool,
}

/// The result of a step that may have written.
pub struct Outcome<'a> {
    /// The revision that the step created, if it wrote.
    pub revision: Interval,
    /// The step wrote, and `revision` is one number.
    pub is_exact: bool,
    pub changes: Vec<Change<'a>>,
    /// Ranges in which the step may have deleted keys that are older than the WAL.
    pub deleted_ranges: Vec<KeyRange<'a>>,
    /// The step may have deleted keys that were attached to a lease before the WAL begins.
    pub revokes_old_lease: bool,
}

impl Outcome<'_> {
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
#[derive(Default)]
struct Plan<'a> {
    effects: Vec<Effect<'a>>,
    deleted_ranges: Vec<KeyRange<'a>>,
    revokes_old_lease: bool,
    /// True if etcd did not refuse the request.
    is_accepted: Option<bool>,
    /// The request writes only if its key does not exist.
    creates: bool,
}

impl Plan<'_> {
    /// Returns true if the request may delete keys that no request names.
    fn has_unnamed_effects(&self) -> bool {
        !self.deleted_ranges.is_empty() || self.revokes_old_lease
    }

    /// Notes a condition without which etcd refuses the request, if it chooses the operation.
    fn require(&mut self, condition: Option<bool>, is_chosen: bool) {
        let condition = condition.filter(|&holds| holds || is_chosen);
        self.is_accepted = all([self.is_accepted, condition].into_iter());
    }
}

struct Simulation<'a, 'e> {
    evidence: &'e Evidence<'a>,
    timeline: &'e mut Timeline,
    keys: KeyStates<'a>,
    /// True for a lease that exists, `None` for one that may exist.
    leases: HashMap<i64, Option<bool>>,
    /// Leases to which no key was attached before the WAL begins.
    new_leases: HashSet<i64>,
    /// Mod revisions that a key no longer has: an earlier Txn replaced them, or found them gone.
    replaced: HashSet<(&'a [u8], i64)>,
}

/// Executes all steps and narrows `timeline`. Calls `visit` for each step that may have written.
pub fn run<'a>(
    evidence: &Evidence<'a>,
    start: Start,
    timeline: &mut Timeline,
    visit: &mut dyn FnMut(&Outcome<'a>),
) {
    let steps = evidence.steps.iter().enumerate();
    let puts = steps.clone().filter(|(_, step)| step.needs_space);
    let puts = puts.filter(|&(number, _)| timeline.wrote(number) == Some(true));
    let without_alarm: HashSet<_> = puts.map(|(_, step)| step.alarm_period).collect();
    let old_leases = evidence.old_leases.iter();
    let mut simulation = Simulation {
        evidence,
        timeline,
        keys: KeyStates::new(start == Start::Unknown),
        leases: old_leases.map(|&id| (id, Some(true))).collect(),
        new_leases: HashSet::new(),
        replaced: HashSet::new(),
    };
    for (number, step) in steps {
        let is_accepted = match step.has_alarm {
            Some(true) if step.needs_space => Some(false),
            _ if step.may_be_denied => None,
            Some(false) => Some(true),
            _ => without_alarm.contains(&step.alarm_period).then_some(true),
        };
        simulation.timeline.count_step(number);
        let plan = simulation.plan(number, step.encoded, is_accepted);
        if let Some(outcome) = simulation.execute(number, plan) {
            visit(&outcome);
        }
    }
}

impl<'a> Simulation<'a, '_> {
    fn plan(&mut self, step: usize, encoded: &'a [u8], is_accepted: Option<bool>) -> Plan<'a> {
        let mut plan = Plan {
            is_accepted,
            ..Plan::default()
        };
        match Request::read(encoded) {
            Ok(Request::Put(put)) => self.add(&[Operation::Put(put)], true, &mut plan),
            Ok(Request::Delete(range)) => self.add(&[Operation::Delete(range)], true, &mut plan),
            Ok(Request::Transaction(txn)) => self.plan_txn(step, &txn, &mut plan),
            Ok(Request::Grant { id, ttl }) => {
                if is_generated_lease(encoded, id) {
                    self.new_leases.insert(id);
                }
                plan.require((id != 0 && ttl <= MAX_TTL).then_some(true), true);
                self.set_lease(id, true, plan.is_accepted);
            }
            Ok(Request::Revoke(id)) => self.plan_revoke(id, &mut plan),
            _ => {}
        }
        plan
    }

    fn plan_txn(&mut self, step: usize, txn: &Txn<'a>, plan: &mut Plan<'a>) {
        let mut succeeds = self.compare(txn);
        if succeeds.is_none() && self.timeline.wrote(step) == Some(true) {
            let reads = |operation: &Operation<'_>| matches!(operation, Operation::Read(_));
            let only_reads = [&txn.failure, &txn.success].map(|branch| branch.iter().all(reads));
            succeeds = (only_reads[0] != only_reads[1]).then_some(only_reads[0]);
        }
        let guard = guard(txn);
        if succeeds.is_none() && guard.is_some_and(|guard| self.replaced.contains(&guard)) {
            succeeds = Some(false);
        }
        self.add_branches(txn, succeeds, true, plan);
        let Some((key, revision)) = guard else {
            return;
        };
        plan.creates = revision == 0;
        let is_past = (1..=self.timeline.at(step).min).contains(&revision);
        if succeeds.is_none() && is_past && plan.is_accepted == Some(true) {
            self.replaced.insert((key, revision));
        }
    }

    fn compare(&self, txn: &Txn<'a>) -> Option<bool> {
        all(txn.comparisons.iter().map(|one| self.keys.satisfy(one)))
    }

    fn add_branches(
        &self,
        txn: &Txn<'a>,
        succeeds: Option<bool>,
        is_chosen: bool,
        plan: &mut Plan<'a>,
    ) {
        for (branch, result) in [(&txn.success, true), (&txn.failure, false)] {
            if succeeds != Some(!result) {
                self.add(branch, is_chosen && succeeds.is_some(), plan);
            }
        }
    }

    fn add(&self, operations: &[Operation<'a>], is_chosen: bool, plan: &mut Plan<'a>) {
        let effect = |key, put| Effect {
            key,
            put,
            is_chosen,
        };
        for operation in operations {
            match operation {
                Operation::Read(0) => {}
                // The revision may have been compacted, and etcd's versions differ on that.
                Operation::Read(_) => plan.require(None, is_chosen),
                Operation::Put(put) => {
                    if put.lease != 0 {
                        plan.require(self.has_lease(put.lease), is_chosen);
                    }
                    if put.ignore_value || put.ignore_lease {
                        plan.require(self.keys.get(put.key).exists(), is_chosen);
                    }
                    plan.effects.push(effect(put.key, Some(*put)));
                }
                Operation::Delete(range) => {
                    let is_one = range.end.is_empty();
                    let mut keys: Vec<_> = self.keys.in_range(*range).collect();
                    let puts = plan.effects.iter().filter(|effect| effect.put.is_some());
                    keys.extend(puts.map(|put| put.key).filter(|key| range.contains(key)));
                    if is_one && keys.is_empty() && self.keys.get(range.key) != KeyState::Absent {
                        keys.push(range.key);
                    }
                    if !is_one && self.keys.has_older_keys {
                        plan.deleted_ranges.push(*range);
                    }
                    plan.effects
                        .extend(keys.into_iter().map(|key| effect(key, None)));
                }
                Operation::Transaction(nested) => {
                    self.add_branches(nested, self.compare(nested), is_chosen, plan);
                }
            }
        }
    }

    fn plan_revoke(&mut self, id: i64, plan: &mut Plan<'a>) {
        if self.has_lease(id) == Some(false) {
            return;
        }
        plan.revokes_old_lease = self.keys.has_older_keys && !self.new_leases.contains(&id);
        for &key in self.keys.attached.get(&id).into_iter().flatten() {
            let is_chosen = match self.keys.get(key) {
                KeyState::Present(fields) if fields.lease.contains(id) => {
                    fields.lease.exact().is_some()
                }
                KeyState::Unknown => false,
                _ => continue,
            };
            plan.effects.push(Effect {
                key,
                put: None,
                is_chosen,
            });
        }
        self.set_lease(id, false, plan.is_accepted);
        if plan.is_accepted == Some(true) {
            self.keys.attached.remove(&id);
            self.new_leases.insert(id);
        }
    }

    fn has_lease(&self, id: i64) -> Option<bool> {
        let initially = (!self.keys.has_older_keys).then_some(false);
        self.leases.get(&id).copied().unwrap_or(initially)
    }

    fn set_lease(&mut self, id: i64, exists: bool, is_accepted: Option<bool>) {
        if is_accepted != Some(false) && self.has_lease(id) != Some(exists) {
            self.leases.insert(id, is_accepted.map(|_| exists));
        }
    }

    /// Decides whether the step wrote, and applies its effects.
    fn execute(&mut self, step: usize, mut plan: Plan<'a>) -> Option<Outcome<'a>> {
        if plan.is_accepted == Some(false) {
            plan = Plan::default();
        }
        self.decide(step, &mut plan);
        self.timeline.count_step(step);
        let wrote = self.timeline.wrote(step);
        let revision = self.timeline.created_by(step);
        let mut changes = Vec::new();
        for effect in &plan.effects {
            let mut before = self.keys.get(effect.key);
            let is_executed = effect.is_chosen && plan.is_accepted == Some(true);
            if plan.creates && is_executed {
                before = KeyState::Absent;
            }
            let (after, mut change) = match effect.put {
                Some(put) => self.put(&put, before, revision),
                None => deletion(effect.key, before),
            };
            if let Some(put) = effect.put.filter(|put| put.lease != 0) {
                let attached = self.keys.attached.entry(put.lease).or_default();
                attached.insert(put.key);
            }
            let after = match (is_executed, wrote) {
                (true, _) => after,
                (false, Some(false)) => before,
                (false, _) => before.or(after),
            };
            self.keys.set(effect.key, after);
            let is_only = plan.effects.len() == 1 && !plan.has_unnamed_effects();
            change.is_certain |= is_only && change.is_deletion;
            change.is_certain &= is_executed && wrote == Some(true);
            change.was_absent &= is_executed || before == KeyState::Absent;
            changes.push(change);
        }
        (wrote != Some(false)).then_some(Outcome {
            revision,
            is_exact: wrote == Some(true) && revision.exact().is_some(),
            changes,
            deleted_ranges: plan.deleted_ranges,
            revokes_old_lease: plan.revokes_old_lease,
        })
    }

    /// Exchanges conclusions between the plan and the timeline.
    fn decide(&mut self, step: usize, plan: &mut Plan<'a>) {
        if self.timeline.wrote(step) == Some(true) {
            plan.is_accepted = Some(true);
        }
        // If a request changes a key twice, neither change is followed.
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
        let is_accepted = plan.is_accepted == Some(true);
        plan.effects.retain(|effect| {
            let latest = self.evidence.latest_write(effect.key, revision.max);
            let exists = self.keys.get(effect.key).exists() == Some(true);
            if is_accepted && effect.is_chosen && (effect.put.is_some() || exists) {
                self.timeline.set_wrote(step, true);
                self.timeline.at_most(step + 1, latest);
                return true;
            }
            latest >= revision.min
        });
        if plan.has_unnamed_effects() {
            return;
        }
        match (&mut plan.effects[..], self.timeline.wrote(step)) {
            ([], _) => self.timeline.set_wrote(step, false),
            ([only], Some(true)) => only.is_chosen = true,
            _ => {}
        }
    }

    /// Returns the state of a key after `put` has created `revision`, and the change.
    fn put(
        &self,
        put: &Put<'a>,
        before: KeyState<'a>,
        revision: Interval,
    ) -> (KeyState<'a>, Change<'a>) {
        let kept = match before {
            KeyState::Present(fields) => fields,
            _ => Fields::ANY,
        };
        let mut fields = Fields {
            value: match put.ignore_value {
                true => kept.value,
                false => Some(put.value),
            },
            create_revision: kept.create_revision,
            mod_revision: revision,
            version: Interval {
                min: kept
                    .version
                    .min
                    .saturating_add(before.exists().is_some().into()),
                max: kept.version.max.saturating_add(1),
            },
            lease: match put.ignore_lease {
                true => kept.lease,
                false => Interval::exactly(put.lease),
            },
        };
        if before == KeyState::Absent {
            (fields.create_revision, fields.version) = (revision, Interval::exactly(1));
        } else if let Some(main) = revision.exact()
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
        let change = Change {
            kv: KeyValue {
                key: put.key,
                create_revision: fields.create_revision.exact().unwrap_or(0),
                mod_revision: 0,
                version: fields.version.exact().unwrap_or(0),
                value: fields.value.unwrap_or_default(),
                lease: fields.lease.exact().unwrap_or(0),
            },
            is_deletion: false,
            is_certain: fields.value.is_some() && fields.lease.exact().is_some(),
            was_absent: fields.version.exact() == Some(1),
        };
        match put.ignore_lease && before == KeyState::Unknown {
            // The end of any older lease could delete the key.
            true => (KeyState::Unknown, change),
            false => (KeyState::Present(fields), change),
        }
    }
}

fn deletion<'a>(key: &'a [u8], before: KeyState<'a>) -> (KeyState<'a>, Change<'a>) {
    let change = Change {
        kv: KeyValue::tombstone(key),
        is_deletion: true,
        is_certain: before.exists() == Some(true),
        was_absent: before == KeyState::Absent,
    };
    (KeyState::Absent, change)
}
