//! Decides which operations of a request etcd executes. Replay, history, verification, continuity
//! and the rebuild all call [`evaluate`]; they differ only in how much their [`Lookup`] knows.
//!
//! The rules, as etcd 3.4 to 3.7 have them:
//!
//! 1. A put or a deletion is a Txn with that one operation.
//! 2. All compares of a Txn, nested ones too, see the keys before the Txn. So the lookup is
//!    borrowed for the whole evaluation, and no operation can be applied before it has ended.
//! 3. A compare on a range must hold for each key in it; on an empty range, for a missing key.
//! 4. etcd refuses the whole Txn if a chosen operation needs a missing lease, keeps the value or
//!    the lease of a missing key, or reads a compacted or future revision.
//!
//! If every certain answer of the lookup is true, so is every certain answer of the result.

use super::answer::Answer;
use super::request::{Compare, CompareOperator, CompareTarget, KeyRange, Operation, Put, Txn};
use super::timeline::Interval;
use crate::etcd::mvcc::record::KeyValue;

/// The state of etcd before a request, as far as it is known.
pub trait Lookup<'a> {
    /// Iterates over the states of the keys in `range`. Absent keys may be left out, and one
    /// [`KeyState::Unknown`] stands for any number of keys about which nothing is known.
    fn states(&self, range: KeyRange<'a>) -> impl Iterator<Item = KeyState<'a>>;

    /// Answers whether the lease exists.
    fn has_lease(&self, _id: i64) -> Answer {
        Answer::UNKNOWN
    }

    /// Answers whether `revision`, which is not 0, is neither compacted nor in the future.
    fn can_read(&self, _revision: i64) -> Answer {
        Answer::UNKNOWN
    }

    /// Guesses the result of a compare that the states leave open.
    fn is_likely(&self, _compare: &Compare<'a>) -> bool {
        true
    }
}

/// Facts about the outcome of a request. They settle only the answers that the lookup leaves open,
/// so that the caller sees a contradiction between the two.
#[derive(Debug, Clone, Copy, Default)]
pub struct KnownOutcome<'a> {
    /// The request has created a revision.
    pub has_written: bool,
    /// The request has executed this put, which it holds only once.
    pub put: Option<Put<'a>>,
}

/// An operation other than a nested Txn.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Action<'a> {
    Read(i64),
    Put(Put<'a>),
    Delete(KeyRange<'a>),
}

/// An action that the compares may have chosen.
#[derive(Debug, Clone, Copy)]
pub struct Chosen<'a> {
    pub action: Action<'a>,
    /// Never [`Answer::No`].
    pub is_chosen: Answer,
}

/// The outcome of a Txn.
#[derive(Debug, Clone)]
pub struct Evaluation<'a> {
    /// The result of the outermost compares.
    pub succeeds: Answer,
    /// The actions of all branches that may be taken, flattened, in the order of execution.
    pub actions: Vec<Chosen<'a>>,
    /// etcd executes the chosen actions. Alarms and permissions are left to the caller.
    pub is_accepted: Answer,
}

/// Evaluates `txn` on the state of `lookup`.
pub fn evaluate<'a>(
    txn: &Txn<'a>,
    lookup: &impl Lookup<'a>,
    known: KnownOutcome<'a>,
) -> Evaluation<'a> {
    let mut actions = Vec::new();
    let succeeds = choose_actions(txn, Answer::Yes, lookup, known, &mut actions);
    let mut is_accepted = Answer::Yes;
    for (position, chosen) in actions.iter().enumerate() {
        let earlier = actions.get(..position).unwrap_or_default();
        let is_allowed = is_allowed(chosen.action, earlier, lookup);
        is_accepted = is_accepted.and(is_allowed.or(!chosen.is_chosen));
    }
    if known.has_written {
        is_accepted = is_accepted.unless_unknown(|| Answer::Yes);
    }
    Evaluation { succeeds, actions, is_accepted }
}

impl<'a> Evaluation<'a> {
    /// Returns true if the likeliest branch puts or deletes `key`.
    pub fn probably_changes(&self, key: &[u8]) -> bool {
        let mut likely = self.actions.iter().filter(|chosen| chosen.is_chosen.guess());
        likely.any(|chosen| match chosen.action {
            Action::Read(_) => false,
            Action::Put(put) => put.key == key,
            Action::Delete(range) => range.contains(key),
        })
    }

    /// Answers whether the Txn creates a revision. `lookup` is the one that it was evaluated on.
    pub fn writes(&self, lookup: &impl Lookup<'a>) -> Answer {
        let writes = self.actions.iter().map(|chosen| {
            chosen.is_chosen.and(match chosen.action {
                Action::Read(_) => Answer::No,
                Action::Put(_) => Answer::Yes,
                Action::Delete(range) => has_keys(range, lookup),
            })
        });
        self.is_accepted.and(writes.fold(Answer::No, Answer::or))
    }
}

/// Appends the actions of `txn`, and returns the result of its compares. `is_reached` answers
/// whether the outer Txns choose `txn`.
fn choose_actions<'a>(
    txn: &Txn<'a>,
    is_reached: Answer,
    lookup: &impl Lookup<'a>,
    known: KnownOutcome<'a>,
    actions: &mut Vec<Chosen<'a>>,
) -> Answer {
    let compared = txn
        .comparisons
        .iter()
        .map(|compare| evaluate_compare(compare, lookup))
        .fold(Answer::Yes, Answer::and);
    let succeeds =
        compared.unless_unknown(|| known.implies_success(txn).map_or(compared, Answer::certain));
    // A nested Txn need not have written: another operation may have created the revision.
    let known = KnownOutcome { has_written: false, ..known };
    for (branch, is_taken) in [(&txn.success, succeeds), (&txn.failure, !succeeds)] {
        let is_chosen = is_reached.and(is_taken);
        if is_chosen == Answer::No {
            continue;
        }
        for operation in branch {
            let action = match operation {
                Operation::Read(revision) => Action::Read(*revision),
                Operation::Put(put) => Action::Put(*put),
                Operation::Delete(range) => Action::Delete(*range),
                Operation::Transaction(nested) => {
                    choose_actions(nested, is_chosen, lookup, known, actions);
                    continue;
                }
            };
            actions.push(Chosen { action, is_chosen });
        }
    }
    succeeds
}

impl<'a> KnownOutcome<'a> {
    /// Returns true if the facts fit only the `success` branch, false if they fit only
    /// `failure`, and `None` if they fit both or neither.
    fn implies_success(&self, txn: &Txn<'a>) -> Option<bool> {
        let explains_outcome = |operation: &Operation<'a>| match (self.put, operation) {
            (Some(known), Operation::Put(put)) => known == *put,
            (None, Operation::Put(_) | Operation::Delete(_)) => self.has_written,
            _ => false,
        };
        let fits_facts = |branch: &[Operation<'a>]| {
            let mut fits = false;
            Operation::visit(branch, &mut |operation| fits |= explains_outcome(operation));
            fits
        };
        let success = fits_facts(&txn.success);
        let failure = fits_facts(&txn.failure);
        (success != failure).then_some(success)
    }
}

/// Answers whether `compare` holds for each key of its range, or for a missing key if it has none.
fn evaluate_compare<'a>(compare: &Compare<'a>, lookup: &impl Lookup<'a>) -> Answer {
    let mut holds_for_each = Answer::Yes;
    let mut has_keys = Answer::No;
    for state in lookup.states(compare.keys) {
        has_keys = has_keys.or(state.exists());
        holds_for_each = holds_for_each.and(match state {
            KeyState::Absent => Answer::Yes,
            KeyState::Present(fields) => fields.satisfies(compare),
            KeyState::Unknown => Answer::UNKNOWN,
        });
        if holds_for_each == Answer::No {
            break;
        }
    }
    let holds = holds_for_each.and(has_keys.or(Answer::certain(satisfies(None, compare))));
    holds.unless_unknown(|| Answer::likely(lookup.is_likely(compare)))
}

/// Answers whether a key of the range `keys` exists.
fn has_keys<'a>(keys: KeyRange<'a>, lookup: &impl Lookup<'a>) -> Answer {
    let mut exists = Answer::No;
    for state in lookup.states(keys) {
        exists = exists.or(state.exists());
        if exists == Answer::Yes {
            break;
        }
    }
    let compare =
        Compare { keys, operator: CompareOperator::Greater, with: CompareTarget::Version(0) };
    exists.unless_unknown(|| Answer::likely(lookup.is_likely(&compare)))
}

/// Answers whether etcd accepts `action`, which follows the `earlier` ones of its Txn.
fn is_allowed<'a>(action: Action<'a>, earlier: &[Chosen<'a>], lookup: &impl Lookup<'a>) -> Answer {
    let put = match action {
        Action::Read(0) | Action::Delete(_) => return Answer::Yes,
        Action::Read(revision) => return lookup.can_read(revision),
        Action::Put(put) => put,
    };
    let has_lease = match put.lease {
        0 => Answer::Yes,
        id => lookup.has_lease(id),
    };
    if !put.ignore_value && !put.ignore_lease {
        return has_lease;
    }
    // etcd crashes if an earlier action has deleted the key, so it never acknowledges that Txn.
    let deletions = earlier.iter().map(|chosen| match chosen.action {
        Action::Delete(range) if range.contains(put.key) => chosen.is_chosen,
        _ => Answer::No,
    });
    let is_deleted = deletions.fold(Answer::No, Answer::or);
    let exists = has_keys(KeyRange::one(put.key), lookup);
    has_lease.and(exists).and(!is_deleted)
}

// The state of a key that may be only partly known, and the effect of a put on it.

/// The set of states that a key can be in.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum KeyState<'a> {
    #[default]
    Absent,
    Present(KeyFields<'a>),
    /// The key may exist or not.
    Unknown,
}

/// The fields of an `mvccpb.KeyValue`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct KeyFields<'a> {
    /// `None` if the value is unknown.
    pub value: Option<&'a [u8]>,
    pub create_revision: Interval,
    pub mod_revision: Interval,
    pub version: Interval,
    pub lease: Interval,
}

impl<'a> KeyFields<'a> {
    /// The fields of a key about which nothing is known.
    const ANY: KeyFields<'static> = KeyFields {
        value: None,
        create_revision: Interval::at_least(1),
        mod_revision: Interval::at_least(1),
        version: Interval::at_least(1),
        lease: Interval::at_least(i64::MIN),
    };

    fn of(kv: KeyValue<'a>) -> KeyFields<'a> {
        KeyFields {
            value: Some(kv.value),
            create_revision: Interval::exactly(kv.create_revision),
            mod_revision: Interval::exactly(kv.mod_revision),
            version: Interval::exactly(kv.version),
            lease: Interval::exactly(kv.lease),
        }
    }

    /// Returns the record of `key`. Unknown numbers are 0, and an unknown value is empty.
    pub fn record(self, key: &'a [u8]) -> KeyValue<'a> {
        KeyValue {
            key,
            create_revision: self.create_revision.exact().unwrap_or(0),
            mod_revision: self.mod_revision.exact().unwrap_or(0),
            version: self.version.exact().unwrap_or(0),
            value: self.value.unwrap_or_default(),
            lease: self.lease.exact().unwrap_or(0),
        }
    }

    /// Returns true if the value and the lease are known.
    pub fn has_content(self) -> bool {
        self.value.is_some() && self.lease.exact().is_some()
    }

    /// Returns true if every field is known.
    fn is_exact(self) -> bool {
        self.has_content()
            && self.create_revision.exact().is_some()
            && self.mod_revision.exact().is_some()
            && self.version.exact().is_some()
    }

    /// Evaluates `compare` on a key with these fields.
    pub fn satisfies(self, compare: &Compare<'_>) -> Answer {
        let (field, operand) = match compare.with {
            CompareTarget::Value(operand) => {
                let accepts = |value: &[u8]| compare.operator.accepts(value.cmp(operand));
                return self.value.map(accepts).map_or(Answer::UNKNOWN, Answer::certain);
            }
            CompareTarget::Version(operand) => (self.version, operand),
            CompareTarget::Created(operand) => (self.create_revision, operand),
            CompareTarget::Modified(operand) => (self.mod_revision, operand),
            CompareTarget::Lease(operand) => (self.lease, operand),
        };
        // The two ends and the number nearest to the operand cover every way in which a number of
        // the interval can compare with the operand.
        let samples = [field.min, field.max, operand.min(field.max).max(field.min)];
        let [low, high, near] = samples.map(|n| compare.operator.accepts(n.cmp(&operand)));
        if low == high && low == near { Answer::certain(low) } else { Answer::UNKNOWN }
    }
}

impl<'a> KeyState<'a> {
    /// Returns the exactly known state of a key with this record, or without one.
    pub fn of(kv: Option<KeyValue<'a>>) -> KeyState<'a> {
        kv.map_or(KeyState::Absent, |kv| KeyState::Present(KeyFields::of(kv)))
    }

    pub fn exists(self) -> Answer {
        match self {
            KeyState::Absent => Answer::No,
            KeyState::Present(_) => Answer::Yes,
            KeyState::Unknown => Answer::UNKNOWN,
        }
    }

    /// Answers whether the key exists and is attached to `lease`.
    pub fn is_attached(self, lease: i64) -> Answer {
        match self {
            KeyState::Present(fields) if fields.lease.exact() == Some(lease) => Answer::Yes,
            KeyState::Present(fields) if !fields.lease.contains(lease) => Answer::No,
            KeyState::Absent => Answer::No,
            _ => Answer::UNKNOWN,
        }
    }

    /// Returns true if the existence, the value and the lease are known.
    pub fn has_content(self) -> bool {
        match self {
            KeyState::Absent => true,
            KeyState::Present(fields) => fields.has_content(),
            KeyState::Unknown => false,
        }
    }

    /// Returns true if only one state is possible.
    pub fn is_exact(self) -> bool {
        match self {
            KeyState::Present(fields) => fields.is_exact(),
            other => other.has_content(),
        }
    }

    /// Returns true if `kv`, or the absence of the key, is one of the possible states.
    pub fn admits(self, kv: Option<KeyValue<'a>>) -> bool {
        self.or(KeyState::of(kv)) == self
    }

    /// Returns the state of a key that is in one of the two states.
    pub fn or(self, other: KeyState<'a>) -> KeyState<'a> {
        match (self, other) {
            (KeyState::Absent, KeyState::Absent) => KeyState::Absent,
            (KeyState::Present(one), KeyState::Present(other)) => KeyState::Present(KeyFields {
                value: if one.value == other.value { one.value } else { None },
                create_revision: one.create_revision.hull(other.create_revision),
                mod_revision: one.mod_revision.hull(other.mod_revision),
                version: one.version.hull(other.version),
                lease: one.lease.hull(other.lease),
            }),
            _ => KeyState::Unknown,
        }
    }

    /// Returns the fields of the key after `put` has created `revision`.
    pub fn after_put(self, put: &Put<'a>, revision: Interval) -> KeyFields<'a> {
        let (kept, create_revision, version) = match self {
            KeyState::Absent => (KeyFields::ANY, revision, Interval::exactly(1)),
            KeyState::Present(kept) => (kept, kept.create_revision, kept.version.next()),
            KeyState::Unknown => (KeyFields::ANY, Interval::at_least(1), Interval::at_least(1)),
        };
        KeyFields {
            value: if put.ignore_value { kept.value } else { Some(put.value) },
            create_revision,
            mod_revision: revision,
            version,
            lease: if put.ignore_lease { kept.lease } else { Interval::exactly(put.lease) },
        }
    }

    /// Returns the state of a key with `fields`. If nothing is known about its lease, the state is
    /// `Unknown`: the revocation of any lease could delete the key, but is applied only to the keys
    /// that are recorded as attached to that lease.
    pub fn from_fields(fields: KeyFields<'a>) -> KeyState<'a> {
        if fields.lease == KeyFields::ANY.lease {
            KeyState::Unknown
        } else {
            KeyState::Present(fields)
        }
    }
}

/// Returns the record that `put` creates at `revision`, for a key with the record `before`.
pub fn record_of_put<'a>(
    put: &Put<'a>,
    before: Option<KeyValue<'a>>,
    revision: i64,
) -> KeyValue<'a> {
    let fields = KeyState::of(before).after_put(put, Interval::exactly(revision));
    fields.record(put.key)
}

/// Evaluates `compare` on a key with this record, or without one. etcd compares the numbers of a
/// missing key as 0, and fails every compare of its value.
pub fn satisfies(kv: Option<KeyValue<'_>>, compare: &Compare<'_>) -> bool {
    let has_field = kv.is_some() || !matches!(compare.with, CompareTarget::Value(_));
    has_field && KeyFields::of(kv.unwrap_or_default()).satisfies(compare) == Answer::Yes
}
