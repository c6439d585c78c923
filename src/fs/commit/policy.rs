//! `--force` and `--strict`: which edits a commit refuses.

/// The options that decide which edits a commit refuses. Every form of commit takes both.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct CommitPolicy {
    /// Override every refusal but that of `strict`, and do not ask about damage.
    pub force: bool,
    /// Refuse damage: edits that the application would misread.
    pub strict: bool,
}

impl CommitPolicy {
    /// `--force` alone.
    pub const FORCE: CommitPolicy = CommitPolicy {
        force: true,
        strict: false,
    };

    /// Returns the policy with the options of both.
    pub fn union(self, other: CommitPolicy) -> CommitPolicy {
        CommitPolicy {
            force: self.force || other.force,
            strict: self.strict || other.strict,
        }
    }

    /// Returns true if neither option decides about damage, so that a user at a terminal is asked.
    pub fn needs_confirmation(self) -> bool {
        !self.force && !self.strict
    }
}
