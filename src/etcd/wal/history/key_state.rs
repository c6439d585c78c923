//! Partly known keys. A question about them is answered with `None` unless the answer is certain.

use std::cmp::Ordering;
use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};

use super::timeline::Interval;
use crate::etcd::wal::request::{Compare, CompareTarget, KeyRange};

/// The state of a key.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum KeyState<'a> {
    Absent,
    Present(Fields<'a>),
    /// The key may exist or not.
    Unknown,
}

/// The fields of an `mvccpb.KeyValue`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Fields<'a> {
    pub value: Option<&'a [u8]>,
    pub create_revision: Interval,
    pub mod_revision: Interval,
    pub version: Interval,
    pub lease: Interval,
}

impl Fields<'_> {
    /// The fields of a key about which nothing is known.
    pub const ANY: Fields<'static> = Fields {
        value: None,
        create_revision: Interval::at_least(1),
        mod_revision: Interval::at_least(1),
        version: Interval::at_least(1),
        lease: Interval::at_least(i64::MIN),
    };
}

impl<'a> KeyState<'a> {
    pub fn exists(self) -> Option<bool> {
        match self {
            KeyState::Absent => Some(false),
            KeyState::Present(_) => Some(true),
            KeyState::Unknown => None,
        }
    }

    /// Returns the state of a key that is in one of the two states.
    pub fn or(self, other: KeyState<'a>) -> KeyState<'a> {
        match (self, other) {
            (KeyState::Absent, KeyState::Absent) => KeyState::Absent,
            (KeyState::Present(one), KeyState::Present(other)) => KeyState::Present(Fields {
                value: one.value.filter(|_| one.value == other.value),
                create_revision: one.create_revision.hull(other.create_revision),
                mod_revision: one.mod_revision.hull(other.mod_revision),
                version: one.version.hull(other.version),
                lease: one.lease.hull(other.lease),
            }),
            _ => KeyState::Unknown,
        }
    }

    fn satisfies(self, compare: &Compare<'_>) -> Option<bool> {
        let zero = Interval::exactly(0);
        let fields = match (self, compare.with) {
            (KeyState::Unknown, _) => return None,
            (KeyState::Absent, CompareTarget::Value(_)) => return Some(false),
            (KeyState::Absent, _) => None,
            (KeyState::Present(fields), _) => Some(fields),
        };
        let (field, operand) = match compare.with {
            CompareTarget::Value(operand) => {
                return Some(accepts(compare, fields?.value?.cmp(operand)));
            }
            CompareTarget::Version(operand) => (fields.map(|fields| fields.version), operand),
            CompareTarget::Created(operand) => {
                (fields.map(|fields| fields.create_revision), operand)
            }
            CompareTarget::Modified(operand) => (fields.map(|fields| fields.mod_revision), operand),
            CompareTarget::Lease(operand) => (fields.map(|fields| fields.lease), operand),
        };
        let field = field.unwrap_or(zero);
        let samples = [field.min, field.max, operand.min(field.max).max(field.min)];
        let [low, high, near] = samples.map(|number| accepts(compare, number.cmp(&operand)));
        (low == high && low == near).then_some(low)
    }
}

fn accepts(compare: &Compare<'_>, order: Ordering) -> bool {
    match compare.result {
        0 => order.is_eq(),
        1 => order.is_gt(),
        2 => order.is_lt(),
        3 => order.is_ne(),
        _ => true,
    }
}

/// Returns the conjunction of answers that may be unknown.
pub fn all(answers: impl Iterator<Item = Option<bool>>) -> Option<bool> {
    let mut result = Some(true);
    for answer in answers {
        match answer {
            Some(false) => return Some(false),
            Some(true) => {}
            None => result = None,
        }
    }
    result
}

/// The states of all keys.
#[derive(Default)]
pub struct KeyStates<'a> {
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
        KeyStates {
            has_older_keys,
            ..KeyStates::default()
        }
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
    pub fn in_range(&self, range: KeyRange<'a>) -> impl Iterator<Item = &'a [u8]> + '_ {
        let keys = self.live.range(range.key..).map(|(&key, _)| key);
        keys.take_while(move |key| range.contains(key))
    }

    /// Evaluates a compare of a Txn.
    pub fn satisfy(&self, compare: &Compare<'a>) -> Option<bool> {
        if compare.keys.end.is_empty() {
            return self.get(compare.keys.key).satisfies(compare);
        }
        if self.has_older_keys {
            return None;
        }
        let mut states = self.in_range(compare.keys).map(|key| self.get(key));
        let Some(first) = states.next() else {
            return KeyState::Absent.satisfies(compare);
        };
        let states = [first].into_iter().chain(states);
        all(states.map(|state| state.satisfies(compare)))
    }
}
