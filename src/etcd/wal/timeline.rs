//! Bounds for the revision before and after each request.
//!
//! Step `i` is the `i`th request. Position `i` is the point before step `i`, so position 0 is the
//! start of the WAL and the last position is the state of the database.

use std::mem;

use super::answer::Answer;

/// The revision of an etcd that has never had a key.
pub const EMPTY_REVISION: i64 = 1;

/// A number that is known to lie in `min..=max`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Interval {
    pub min: i64,
    pub max: i64,
}

impl Interval {
    pub fn exactly(number: i64) -> Interval {
        Interval { min: number, max: number }
    }

    pub const fn at_least(min: i64) -> Interval {
        Interval { min, max: i64::MAX }
    }

    /// Returns the number, if only one is possible.
    pub fn exact(self) -> Option<i64> {
        (self.min == self.max).then_some(self.min)
    }

    pub fn contains(self, number: i64) -> bool {
        (self.min..=self.max).contains(&number)
    }

    /// Returns the interval of the number plus 1.
    pub fn next(self) -> Interval {
        Interval { min: self.min.saturating_add(1), max: self.max.saturating_add(1) }
    }

    /// Returns the smallest interval that includes both.
    pub fn hull(self, other: Interval) -> Interval {
        Interval { min: self.min.min(other.min), max: self.max.max(other.max) }
    }
}

/// Everything that has been proved about the revisions of the steps.
///
/// Bounds only narrow, and an answer never changes once it is certain. So if every conclusion that
/// a caller adds is true, the true revisions stay within the bounds, in whichever order the
/// conclusions come. A contradiction shows that one of them was false.
pub struct Timeline {
    /// The revision at each position.
    revisions: Vec<Interval>,
    /// For each step, the answer to whether it created a revision. It is never a guess.
    wrote: Vec<Answer>,
    /// For each step, the most revisions that it can create.
    limits: Vec<u32>,
    is_consistent: bool,
    has_progress: bool,
}

impl Timeline {
    /// Creates the timeline of `steps` requests that end at revision `last`.
    pub fn new(steps: usize, last: i64) -> Timeline {
        let mut timeline = Timeline::open(vec![1; steps], last);
        timeline.revisions[steps] = Interval::exactly(last);
        timeline.propagate();
        timeline
    }

    /// Creates a timeline with no revision above `max`. Each step creates at most as many revisions
    /// as its limit: more than one if it stands for several unreadable entries.
    pub fn open(limits: Vec<u32>, max: i64) -> Timeline {
        let wrote = limits.iter().map(|&limit| match limit {
            0 => Answer::No,
            _ => Answer::UNKNOWN,
        });
        let any_revision = Interval { min: EMPTY_REVISION, max };
        Timeline {
            revisions: vec![any_revision; limits.len() + 1],
            wrote: wrote.collect(),
            limits,
            is_consistent: true,
            has_progress: false,
        }
    }

    /// Returns the revision after the last step.
    pub fn end(&self) -> Interval {
        self.at(self.wrote.len())
    }

    /// Returns the revision at `position`.
    pub fn at(&self, position: usize) -> Interval {
        self.revisions[position]
    }

    /// Returns the revision that `step` created if it wrote.
    pub fn created_by(&self, step: usize) -> Interval {
        Interval { min: self.at(step).min.saturating_add(1), max: self.at(step + 1).max }
    }

    /// Answers whether `step` created a revision.
    pub fn wrote(&self, step: usize) -> Answer {
        self.wrote[step]
    }

    /// Returns false once two conclusions have contradicted each other.
    pub fn is_consistent(&self) -> bool {
        self.is_consistent
    }

    /// Returns true if anything was learned since the last call.
    pub fn take_progress(&mut self) -> bool {
        mem::take(&mut self.has_progress)
    }

    /// Raises the lower bound at `position`. A contradiction leaves the bounds as they are.
    pub fn raise_min(&mut self, position: usize, revision: i64) {
        let known = &mut self.revisions[position];
        if revision > known.max {
            self.is_consistent = false;
        } else if revision > known.min {
            known.min = revision;
            self.has_progress = true;
        }
    }

    /// Lowers the upper bound at `position`. A contradiction leaves the bounds as they are.
    pub fn lower_max(&mut self, position: usize, revision: i64) {
        let known = &mut self.revisions[position];
        if revision < known.min {
            self.is_consistent = false;
        } else if revision < known.max {
            known.max = revision;
            self.has_progress = true;
        }
    }

    /// Records whether `step` created a revision. `wrote` must be certain.
    pub fn set_wrote(&mut self, step: usize, wrote: Answer) {
        let known = &mut self.wrote[step];
        if known.is_certain() {
            self.is_consistent &= *known == wrote;
        } else {
            *known = wrote;
            self.has_progress = true;
        }
    }

    /// Carries the bounds forward and backward over all steps.
    pub fn propagate(&mut self) {
        let steps = 0..self.wrote.len();
        for step in steps.clone().chain(steps.rev()) {
            self.propagate_step(step);
        }
    }

    /// Narrows the bounds on both sides of `step`.
    pub fn propagate_step(&mut self, step: usize) {
        let before = self.at(step);
        let after = self.at(step + 1);
        if before.max < after.min {
            self.set_wrote(step, Answer::Yes);
        } else if after.max <= before.min {
            self.set_wrote(step, Answer::No);
        }
        // The step adds between `least` and `most` to the revision.
        let least = i64::from(self.wrote(step) == Answer::Yes);
        let most = if self.wrote(step) == Answer::No { 0 } else { i64::from(self.limits[step]) };
        self.raise_min(step + 1, before.min.saturating_add(least));
        self.lower_max(step + 1, before.max.saturating_add(most));
        self.raise_min(step, after.min - most);
        self.lower_max(step, after.max - least);
    }
}
