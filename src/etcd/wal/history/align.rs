//! Finds the requests that created known revisions of a key.
//!
//! A known revision was created by one of the requests that can have put the key, or before the WAL
//! begins. The first and the last candidate bound the timeline. With one candidate, the bounds are
//! exact.

use super::evidence::{Evidence, KeyEvidence, KnownPut, PutAttempt};
use crate::etcd::wal::answer::Answer;
use crate::etcd::wal::timeline::Timeline;

/// Narrows `timeline` with the known revisions of all keys. Revisions that only a Txn names are
/// ignored unless `use_premises`.
pub fn run(evidence: &Evidence<'_>, use_premises: bool, timeline: &mut Timeline) {
    for key in evidence.keys.values() {
        let start = timeline.at(0).max;
        let known = key.known_puts.iter();
        let known = known.filter(|put| put.is_stored || use_premises && put.revision > start);
        let known: Vec<_> = known.collect();
        bound_from_above(key, &known, start, timeline);
        bound_from_below(key, &known, timeline);
    }
}

/// No revision exists before its first candidate. `start` is the highest revision that may be older
/// than the WAL.
fn bound_from_above(
    key: &KeyEvidence<'_>,
    known: &[&KnownPut<'_>],
    start: i64,
    timeline: &mut Timeline,
) {
    let mut attempts = &key.attempts[..];
    let mut previous = 0;
    for put in known.iter().filter(|put| put.revision > start) {
        // An update of a revision before the previous one cannot have created this one.
        let is_stale = |attempt: &PutAttempt<'_>| (1..previous).contains(&attempt.guard);
        let first = attempts
            .iter()
            .take_while(|attempt| attempt.step < put.before)
            .take_while(|attempt| timeline.at(attempt.step).min < put.revision)
            .position(|attempt| is_candidate(attempt, put, timeline) && !is_stale(attempt));
        if let Some(first) = first {
            timeline.at_most(attempts[first].step, put.revision - 1);
            attempts = &attempts[first + 1..];
            previous = put.revision;
        }
    }
}

/// Each revision exists after its last candidate.
fn bound_from_below(key: &KeyEvidence<'_>, known: &[&KnownPut<'_>], timeline: &mut Timeline) {
    let mut attempts = &key.attempts[..];
    for put in known.iter().rev() {
        let end = attempts.partition_point(|attempt| attempt.step < put.before);
        let last = (0..end)
            .rev()
            .take_while(|&at| timeline.at(attempts[at].step + 1).max >= put.revision)
            .find(|&at| is_candidate(&attempts[at], put, timeline));
        match last {
            Some(last) => {
                timeline.at_least(attempts[last].step + 1, put.revision);
                attempts = &attempts[..last];
            }
            None if put.is_stored => timeline.at_least(0, put.revision),
            // After a restore, clients still name revisions of the history that was lost.
            None => {}
        }
    }
}

fn is_candidate(attempt: &PutAttempt<'_>, put: &KnownPut<'_>, timeline: &Timeline) -> bool {
    let values = attempt.value.zip(put.value);
    timeline.wrote(attempt.step) != Answer::No
        && timeline.created_by(attempt.step).contains(put.revision)
        && attempt.guard < put.revision
        && values.is_none_or(|(attempted, known)| attempted == known)
}
