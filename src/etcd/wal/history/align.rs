//! Finds the requests that created known revisions of a key.
//!
//! A known revision was created by one of the requests that can have put the key, or before the WAL
//! begins. The first and the last candidate bound the timeline. With one candidate, the bounds are
//! exact.
//!
//! **Invariant.** The known revisions of a key and its attempts are both in order, and each
//! revision needs an attempt of its own. Matching each revision with the earliest candidate that
//! is left therefore never passes the true attempt, and neither does matching from the end with
//! the latest. So the true attempt lies between the two matches, and both bounds hold.

use super::evidence::{HistoryFacts, KeyEvidence, KnownPut, PutAttempt};
use super::simulate::InitialState;
use crate::etcd::wal::answer::Answer;
use crate::etcd::wal::timeline::Timeline;

/// Narrows `timeline` with the known revisions of all keys. Revisions that only a Txn names are
/// ignored if the WAL begins with the cluster, which needs no premise.
pub fn run(evidence: &HistoryFacts<'_>, start: InitialState, timeline: &mut Timeline) {
    let use_premises = start == InitialState::Unknown;
    for key in evidence.keys.values() {
        let before_wal = timeline.at(0).max;
        let is_usable =
            |put: &&KnownPut<'_>| put.is_stored || use_premises && put.revision > before_wal;
        let known: Vec<_> = key.known_puts.iter().filter(is_usable).collect();
        bound_from_above(key, &known, before_wal, timeline);
        bound_from_below(key, &known, timeline);
    }
}

/// Lowers the upper bounds: no revision exists before its first candidate. `before_wal` is the
/// highest revision that may be older than the WAL.
fn bound_from_above(
    key: &KeyEvidence<'_>,
    known: &[&KnownPut<'_>],
    before_wal: i64,
    timeline: &mut Timeline,
) {
    let mut attempts = &key.attempts[..];
    let mut previous = 0;
    for put in known.iter().filter(|put| put.revision > before_wal) {
        // An update of a revision before the previous one cannot have created this one.
        let is_stale = |attempt: &PutAttempt<'_>| (1..previous).contains(&attempt.guard);
        let first = attempts
            .iter()
            .take_while(|attempt| attempt.step < put.before)
            .take_while(|attempt| timeline.at(attempt.step).min < put.revision)
            .position(|attempt| is_candidate(attempt, put, timeline) && !is_stale(attempt));
        if let Some(first) = first {
            timeline.lower_max(attempts[first].step, put.revision - 1);
            // The next revision of the key needs a later request.
            attempts = &attempts[first + 1..];
            previous = put.revision;
        }
    }
}

/// Raises the lower bounds: each revision exists after its last candidate.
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
                timeline.raise_min(attempts[last].step + 1, put.revision);
                attempts = &attempts[..last];
            }
            // No request can have created the stored revision, so it is older than the WAL.
            None if put.is_stored => timeline.raise_min(0, put.revision),
            // After a restore, clients still name revisions of the history that was lost.
            None => {}
        }
    }
}

/// Returns true unless the evidence rules out that `attempt` has created `put`.
fn is_candidate(attempt: &PutAttempt<'_>, put: &KnownPut<'_>, timeline: &Timeline) -> bool {
    let values = attempt.value.zip(put.value);
    timeline.wrote(attempt.step) != Answer::No
        && timeline.created_by(attempt.step).contains(put.revision)
        && attempt.guard < put.revision
        && values.is_none_or(|(attempted, known)| attempted == known)
}
