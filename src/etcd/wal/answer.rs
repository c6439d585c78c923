//! The logic of questions about a state that is only partly known.

use std::ops::Not;

/// An answer that is proved, or unknown with a guess. A guess never turns into a proof: `and`, `or`
/// and `!` return [`Yes`](Self::Yes) or [`No`](Self::No) only if that holds for every outcome of
/// the unknown operands.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Answer {
    No,
    Unlikely,
    Likely,
    Yes,
}

impl Answer {
    /// The answer of a caller that makes no guesses.
    pub const UNKNOWN: Answer = Answer::Likely;

    pub fn certain(holds: bool) -> Answer {
        if holds { Answer::Yes } else { Answer::No }
    }

    pub fn likely(holds: bool) -> Answer {
        if holds { Answer::Likely } else { Answer::Unlikely }
    }

    pub fn is_certain(self) -> bool {
        matches!(self, Answer::Yes | Answer::No)
    }

    /// Returns the proved answer, or else the guess.
    pub fn guess(self) -> bool {
        self >= Answer::Likely
    }

    pub fn and(self, other: Answer) -> Answer {
        self.min(other)
    }

    pub fn or(self, other: Answer) -> Answer {
        self.max(other)
    }

    /// Returns `then` if this answer holds, and else `otherwise`.
    pub fn select(self, then: Answer, otherwise: Answer) -> Answer {
        // The last term keeps the result certain if both alternatives are `Yes`.
        self.and(then).or((!self).and(otherwise)).or(then.and(otherwise))
    }

    /// Returns this answer if it is certain, and else the result of `other`.
    pub fn unless_unknown(self, other: impl FnOnce() -> Answer) -> Answer {
        if self.is_certain() { self } else { other() }
    }
}

impl Not for Answer {
    type Output = Answer;

    fn not(self) -> Answer {
        match self {
            Answer::No => Answer::Yes,
            Answer::Unlikely => Answer::Likely,
            Answer::Likely => Answer::Unlikely,
            Answer::Yes => Answer::No,
        }
    }
}
