//! Executes the requests of the WAL on the keys that the pages show.
//!
//! **Invariant.** Before and after each step, etcd's true revision lies within the bounds of the
//! timeline, the true state of each key that has caught up is one of its `known` states, and each
//! certain answer about a lease is true. Every step keeps this: `evaluate` draws only conclusions
//! that hold for all known states, a change that may not have run adds its result to the states
//! without removing one, and unseen requests make all states possible. Guesses run alongside, and
//! no bound or known state depends on one. So the result is exact if one revision and one state of
//! each key are left at the end; `account` reports everything else.
//!
//! A key that no record and no request names has no state here. Only an unseen request can have
//! created it, and then its record lies in a gap of the B+tree. [`Joined::unknown`] has those
//! revisions, and `account` reports them.
//!
//! **Premises**, which the files cannot prove:
//!
//! 1. An anchor was created by its request (see `anchors`).
//! 2. Outside its gaps, the B+tree has every record that the last compaction has kept.
//! 3. No alarm and no authentication was active that neither the buckets nor the WAL show.
//!
//! A false premise usually leads to a contradiction, and a result with one is never exact.

mod inputs;
mod round;

use crate::etcd::wal::timeline::Timeline;
use inputs::UNBOUNDED;
pub use inputs::{Inputs, last_revision};
use round::Round;
pub use round::{Joined, Unseen};

/// Each round narrows the timeline for the next. Stopping early only leaves more guesses.
const MAX_ROUNDS: usize = 3;

/// Joins the steps with the pages.
///
/// A late step can settle the revision of an early one, and with it which records were in the past
/// there. So the steps are executed again with the narrower timeline. Only the timeline carries
/// over, and a round adds no guess to it, so each round keeps the invariant by itself.
pub fn join<'p, 'a>(inputs: &Inputs<'p, 'a>) -> Joined<'p, 'a> {
    let mut timeline = first_timeline(inputs);
    let mut rounds = 0;
    loop {
        timeline.take_progress();
        let mut joined = Round::new(inputs, timeline).run();
        rounds += 1;
        let is_decided = joined.timeline.end().exact().is_some()
            && joined.unknown.is_empty()
            && joined.keys.values().all(|key| key.known.is_exact());
        if is_decided || rounds == MAX_ROUNDS || !joined.timeline.take_progress() {
            return joined;
        }
        timeline = joined.timeline;
    }
}

/// Bounds the revisions by counting the steps before, between and after the anchors.
fn first_timeline(inputs: &Inputs<'_, '_>) -> Timeline {
    let steps = &inputs.steps.steps;
    let limits = steps.iter().map(|step| step.max_revisions).collect();
    let mut timeline = Timeline::open(limits, UNBOUNDED);
    let page_revision = last_revision(inputs.pages);
    if let Some(revision) = inputs.start.revision().map(|start| start.min(UNBOUNDED)) {
        timeline.raise_min(0, revision);
        timeline.lower_max(0, revision);
    } else if inputs.anchors.is_empty() {
        // A guess, with which no result is exact: the WAL begins after the last record.
        timeline.raise_min(0, page_revision);
    }
    // The revision of an anchor does not exist before its step, and exists after it.
    for anchor in inputs.anchors {
        timeline.lower_max(anchor.step, anchor.revision.saturating_sub(1));
        timeline.raise_min(anchor.step + 1, anchor.revision);
    }
    timeline.propagate();
    // If the WAL is complete, its end has reached every record. If it cannot have, the caller
    // reports the later records instead of a contradiction.
    if inputs.has_wal_end && page_revision <= timeline.end().max {
        timeline.raise_min(steps.len(), page_revision);
        timeline.propagate();
    }
    timeline
}
