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
//!
//! A revision from before the WAL has no true attempt, so the forward pass skips every revision
//! that may be so old. The backward pass may match one with a wrong attempt. Its lower bound
//! holds all the same, because such a revision exists at every position.

use super::evidence::{HistoryFacts, KeyEvidence, KnownPut, PutAttempt};
use super::simulate::InitialState;
use crate::etcd::wal::answer::Answer;
use crate::etcd::wal::timeline::Timeline;

/// Narrows `timeline` with the known revisions of all keys. Revisions that only a Txn names are
/// ignored if the WAL begins with the cluster, which needs no premise.
pub fn run(evidence: &HistoryFacts<'_>, start: InitialState, timeline: &mut Timeline) {
    let use_premises = start == InitialState::Unknown;
    for key in evidence.keys.values() {
        let max_old_revision = timeline.at(0).max;
        let is_usable =
            |put: &&KnownPut<'_>| put.is_stored || use_premises && put.revision > max_old_revision;
        let known_puts: Vec<_> = key.known_puts.iter().filter(is_usable).collect();
        bound_from_above(key, &known_puts, max_old_revision, timeline);
        bound_from_below(key, &known_puts, timeline);
    }
}

/// Lowers the upper bounds: no revision exists before its first candidate. `max_old_revision` is
/// the highest revision that may be older than the WAL.
fn bound_from_above(
    key: &KeyEvidence<'_>,
    known_puts: &[&KnownPut<'_>],
    max_old_revision: i64,
    timeline: &mut Timeline,
) {
    let mut attempts = &key.attempts[..];
    let mut previous_revision = 0;
    for put in known_puts.iter().filter(|put| put.revision > max_old_revision) {
        // The key had reached `previous_revision`, so a Txn that expects an older one has failed.
        let is_stale = |attempt: &PutAttempt<'_>| (1..previous_revision).contains(&attempt.guard);
        let first = attempts
            .iter()
            .take_while(|attempt| attempt.step < put.before_step)
            .take_while(|attempt| timeline.at(attempt.step).min < put.revision)
            .position(|attempt| is_candidate(attempt, put, timeline) && !is_stale(attempt));
        if let Some(first) = first {
            timeline.lower_max(attempts[first].step, put.revision - 1);
            // The next revision of the key needs a later request.
            attempts = &attempts[first + 1..];
            previous_revision = put.revision;
        }
    }
}

/// Raises the lower bounds: each revision exists after its last candidate.
fn bound_from_below(key: &KeyEvidence<'_>, known_puts: &[&KnownPut<'_>], timeline: &mut Timeline) {
    let mut attempts = &key.attempts[..];
    for put in known_puts.iter().rev() {
        let end = attempts.partition_point(|attempt| attempt.step < put.before_step);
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
