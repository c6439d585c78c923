//! Pins the steps of a WAL to revisions.
//!
//! A WAL entry does not say which revision it created. But a record whose key and value only one
//! request has put was created by that request: an *anchor*. The exception is a record from before
//! the WAL whose value a request repeats, if that request has failed or its own record is lost.
//! Such false anchors rarely fit the count of the steps, and come before all true ones. So the
//! first [`DISTRUSTED`] anchors are not used.

use std::collections::HashMap;

use super::steps::{StartState, Steps};
use crate::etcd::mvcc::record::Record;
use crate::etcd::wal::request::Put;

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
            let max_revisions = steps
                .steps
                .get(anchor.step)
                .map_or(0, |step| step.max_revisions_before);
            (max_revisions.saturating_sub(anchor.revision), anchor.step)
        };
        let mut anchors = longest_rising(anchors, idle_steps_before);
        let are_too_few = start == StartState::Unknown && anchors.len() <= DISTRUSTED;
        if start == StartState::Unknown && !are_too_few {
            anchors.drain(..DISTRUSTED);
        }
        Anchors {
            anchors,
            are_too_few,
        }
    }

    /// Detects a damaged value: `record` lies between two anchors with only readable steps between
    /// them, yet no request puts its value. Returns the last step that can have created it.
    pub fn find_contradicting_step(&self, record: Record<'a>, steps: &Steps<'a>) -> Option<usize> {
        let Record { key, kv } = record;
        let next = self
            .anchors
            .partition_point(|anchor| anchor.revision < key.revision.main);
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
