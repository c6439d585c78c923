//! The state of a key that may be only partly known, and the effect of a put on it.

use super::answer::Answer;
use super::request::{Compare, CompareTarget, Put};
use super::timeline::Interval;
use crate::etcd::mvcc::record::KeyValue;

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
                return self
                    .value
                    .map(accepts)
                    .map_or(Answer::UNKNOWN, Answer::certain);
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
        if low == high && low == near {
            Answer::certain(low)
        } else {
            Answer::UNKNOWN
        }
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
                value: if one.value == other.value {
                    one.value
                } else {
                    None
                },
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
            value: if put.ignore_value {
                kept.value
            } else {
                Some(put.value)
            },
            create_revision,
            mod_revision: revision,
            version,
            lease: if put.ignore_lease {
                kept.lease
            } else {
                Interval::exactly(put.lease)
            },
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
