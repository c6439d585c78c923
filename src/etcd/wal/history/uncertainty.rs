//! The revisions and keys that could not be rebuilt exactly.

use std::collections::HashMap;
use std::ops::{Range, RangeInclusive};

use super::evidence::HistoryFacts;
use super::simulate::StepOutcome;
use crate::etcd::wal::request::KeyRange;

/// The gaps in the rebuilt history.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Uncertainty {
    /// Revisions that cannot be assigned to a request, in order.
    revisions: Vec<RangeInclusive<i64>>,
    /// Keys, each with revisions at which its state is unknown, in key order.
    keys: Vec<(Vec<u8>, Range<i64>)>,
    /// The ranges that were deleted, in order.
    ranges: Vec<DeletedRange>,
    /// Before this revision there may have been keys whose lease is older than the WAL.
    old_leases_until: i64,
    /// For each key, the compacted mod revisions that Txns name.
    pub(super) compared: HashMap<Vec<u8>, Vec<i64>>,
}

/// A range of keys that a request may have deleted.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
struct DeletedRange {
    key: Vec<u8>,
    /// etcd's `range_end`.
    end: Vec<u8>,
    /// Before this revision, the range may have held keys that are older than the WAL.
    until: i64,
}

impl DeletedRange {
    fn keys(&self) -> KeyRange<'_> {
        KeyRange { key: &self.key, end: &self.end }
    }
}

impl Uncertainty {
    /// Returns the run of uncertain revisions that includes `revision`; `None` if it is certain.
    pub fn around(&self, revision: i64) -> Option<RangeInclusive<i64>> {
        let after = self.revisions.partition_point(|run| *run.end() < revision);
        let run = self.revisions.get(after)?;
        run.contains(&revision).then(|| run.clone())
    }

    /// Returns the keys whose state at `revision` is unknown, in order.
    pub fn unknown_keys(&self, revision: i64) -> impl Iterator<Item = &[u8]> + Clone {
        self.keys
            .iter()
            .filter(move |(_, revisions)| revisions.contains(&revision))
            .map(|(key, _)| &key[..])
    }

    /// Returns true if the state of `key` at `revision` is unknown.
    pub fn is_unknown(&self, key: &[u8], revision: i64) -> bool {
        let first = self.keys.partition_point(|(other, _)| &other[..] < key);
        self.keys[first..]
            .iter()
            .take_while(|(other, _)| other == key)
            .any(|(_, revisions)| revisions.contains(&revision))
    }

    /// Returns the compacted revisions at which `key` was written, according to clients' compares.
    pub fn compared_revisions(&self, key: &[u8]) -> &[i64] {
        self.compared.get(key).map_or(&[], Vec::as_slice)
    }

    /// Returns the first revision after `revision` at which a range with `key` was deleted, if the
    /// key is older than the WAL.
    pub fn range_deletion(&self, key: &[u8], revision: i64) -> Option<i64> {
        self.deleted_after(revision)
            .filter(|range| range.keys().contains(key))
            .map(|range| range.until)
            .min()
    }

    /// Returns the ranges, as first key and `range_end`, from which keys may be missing at
    /// `revision`. No request names such a key, and a later one has deleted the range.
    pub fn incomplete_ranges(&self, revision: i64) -> impl Iterator<Item = (&[u8], &[u8])> {
        self.deleted_after(revision).map(|range| (&range.key[..], &range.end[..]))
    }

    fn deleted_after(&self, revision: i64) -> impl Iterator<Item = &DeletedRange> {
        self.ranges.iter().filter(move |range| revision < range.until)
    }

    /// Returns true if keys may be missing at `revision` because their lease ended later. No
    /// request names such a key.
    pub fn may_lack_leased_keys(&self, revision: i64) -> bool {
        revision < self.old_leases_until
    }
}

/// Collects an [`Uncertainty`] from the outcomes of the steps, in their order.
#[derive(Default)]
pub(super) struct UncertaintyBuilder<'a> {
    /// The revisions whose request is proved, in order.
    exact_revisions: Vec<i64>,
    /// For each key that a step has changed, the revision since which its state is unknown;
    /// `None` while the state is known.
    unknown_since: HashMap<&'a [u8], Option<i64>>,
    /// The periods of unknown state that a proved change has ended.
    keys: Vec<(&'a [u8], Range<i64>)>,
    /// [`DeletedRange::until`], by first key and `range_end`.
    ranges: HashMap<(&'a [u8], &'a [u8]), i64>,
    old_leases_until: i64,
}

impl<'a> UncertaintyBuilder<'a> {
    /// Accounts for the next step. A key is unknown from its first uncertain change up to its next
    /// proved one. `is_exact` is true if the revision of the step is proved.
    pub fn add(&mut self, outcome: &StepOutcome<'a>, is_exact: bool) {
        let revision = outcome.revision;
        if is_exact {
            self.exact_revisions.push(revision.min);
        }
        for change in &outcome.changes {
            // A key that existed before its first change has a value that is older than the WAL.
            let initially = (!change.was_absent).then_some(0);
            let since = self.unknown_since.entry(change.kv.key).or_insert(initially);
            if is_exact && change.is_certain {
                if let Some(since) = since.take() {
                    self.keys.push((change.kv.key, since..revision.min));
                }
            } else {
                since.get_or_insert(revision.min);
            }
        }
        for range in &outcome.deleted_ranges {
            self.ranges.insert((range.key, range.end), revision.max);
        }
        if outcome.revokes_old_lease {
            self.old_leases_until = revision.max;
        }
    }

    /// Returns the result. `first` is the oldest rebuilt revision.
    pub fn finish(self, evidence: &HistoryFacts<'a>, first: i64) -> Uncertainty {
        let mut revisions = Vec::new();
        let mut next = first;
        // The database itself shows the compact revision.
        for exact in self.exact_revisions.into_iter().chain([evidence.compacted]) {
            if next < exact {
                revisions.push(next..=exact - 1);
            }
            next = next.max(exact.saturating_add(1));
        }

        let mut periods = self.keys;
        for (key, since) in self.unknown_since {
            if let Some(since) = since {
                periods.push((key, since..i64::MAX));
            }
        }
        let keys = periods.into_iter().map(|(key, run)| {
            let end = run.end.min(evidence.known_from(key));
            (key.to_vec(), run.start..end)
        });
        let mut keys: Vec<_> = keys.filter(|(_, run)| first < run.end).collect();
        keys.sort_unstable_by(|(one, _), (other, _)| one.cmp(other));

        let ranges = self.ranges.into_iter().map(|((key, end), until)| DeletedRange {
            key: key.to_vec(),
            end: end.to_vec(),
            until,
        });
        let mut ranges: Vec<_> = ranges.collect();
        ranges.sort_unstable();
        Uncertainty {
            revisions,
            keys,
            ranges,
            old_leases_until: self.old_leases_until,
            compared: HashMap::new(),
        }
    }
}
