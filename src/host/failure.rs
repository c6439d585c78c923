//! The error type for users: what happened, and what to do next.

use std::borrow::Cow;
use std::fmt;

/// A failure as it is shown: `boltfs: WHAT. NEXT`.
///
/// Every error of a lower module is converted to this type before it reaches the terminal, so that
/// each message has a next step.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Failure {
    what: String,
    next: String,
    /// An alternative to `next`, which a caller may replace by a better one.
    alternative: String,
    /// Alternatives and details that follow, each on a line of its own.
    lines: Vec<String>,
    kind: FailureKind,
}

/// The cause of a failure, as far as callers and scripts tell causes apart.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FailureKind {
    /// Another process has the lock.
    InUse,
    /// A running etcd has the last copy of a deleted file, and must not be stopped.
    DeletedWhileInUse,
    /// The user may not open a file or a directory.
    PermissionDenied,
    /// FUSE is not available.
    NoFuse,
    /// The disk that a result is written to is full.
    DiskFull,
    /// A commit is durable, or boltfs has lost track of it, and the message says which.
    AfterCommit,
    /// A commit was refused before it began, as by `--strict`.
    Refused,
    /// Any other cause.
    Other,
}

impl FailureKind {
    /// Returns the name in JSON output.
    pub fn name(self) -> &'static str {
        match self {
            FailureKind::InUse => "in_use",
            FailureKind::DeletedWhileInUse => "deleted_while_in_use",
            FailureKind::PermissionDenied => "permission_denied",
            FailureKind::NoFuse => "no_fuse",
            // Scripts know a full disk by this name.
            FailureKind::DiskFull
            | FailureKind::AfterCommit
            | FailureKind::Refused
            | FailureKind::Other => "other",
        }
    }
}

impl Failure {
    /// Creates a failure.
    ///
    /// `what` is one statement without a full stop. `next` has whole sentences that say what to do.
    pub fn new(what: impl Into<String>, next: impl Into<String>) -> Self {
        Failure {
            what: what.into(),
            next: next.into(),
            alternative: String::new(),
            lines: Vec::new(),
            kind: FailureKind::Other,
        }
    }

    /// Creates a failure whose advice is a list of alternatives, each on a line of its own. `what`
    /// may end in a list, and gets no full stop.
    pub fn with_lines(
        what: impl Into<String>,
        lines: impl IntoIterator<Item: Into<String>>,
    ) -> Self {
        let lines = lines.into_iter().map(Into::into).collect();
        Failure { lines, ..Failure::new(what, "") }
    }

    /// Sets the kind, which is [`FailureKind::Other`] by default.
    pub fn with_kind(self, kind: FailureKind) -> Self {
        Failure { kind, ..self }
    }

    /// Inserts `addition` after each occurrence of `words` in the advice.
    #[must_use]
    pub fn with_words_after(self, words: &str, addition: &str) -> Self {
        let longer = format!("{words}{addition}");
        Failure {
            next: self.next.replace(words, &longer),
            alternative: self.alternative.replace(words, &longer),
            ..self
        }
    }

    /// Sets a sentence that follows the advice.
    pub fn with_alternative(self, alternative: impl Into<String>) -> Self {
        Failure { alternative: alternative.into(), ..self }
    }

    /// Replaces the alternatives by one on a line of its own.
    pub fn with_alternative_line(self, line: impl Into<String>) -> Self {
        Failure { alternative: String::new(), lines: vec![line.into()], ..self }
    }

    /// Returns the statement alone, for a caller that gives other advice.
    pub fn what(&self) -> &str {
        &self.what
    }

    /// Returns the kind.
    pub fn kind(&self) -> FailureKind {
        self.kind
    }
}

/// Removes the "(os error 13)" that [`std::io::Error`] appends, which does not help a user.
pub fn plain(text: &str) -> Cow<'_, str> {
    const MARK: &str = " (os error ";
    let mut parts = text.split(MARK);
    let mut shown = Cow::Borrowed(parts.next().unwrap_or_default());
    for part in parts {
        let shown = shown.to_mut();
        let after_digits = part.trim_start_matches(|c: char| c.is_ascii_digit());
        let has_digits = after_digits.len() < part.len();
        if has_digits && let Some(rest) = after_digits.strip_prefix(')') {
            shown.push_str(rest);
        } else {
            shown.push_str(MARK);
            shown.push_str(part);
        }
    }
    shown
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let what = plain(&self.what);
        if self.next.is_empty() && !self.lines.is_empty() {
            f.write_str(&what)?;
        } else {
            // A cause that ends in a full stop (fusermount3's do) must not get a second one.
            write!(f, "{}.", what.trim_end().trim_end_matches('.'))?;
        }
        for advice in [&self.next, &self.alternative] {
            if !advice.is_empty() {
                write!(f, " {}", plain(advice))?;
            }
        }
        for line in &self.lines {
            write!(f, "\n{}", plain(line))?;
        }
        Ok(())
    }
}

impl std::error::Error for Failure {}

/// The result of a step whose error is shown to the user.
pub type Result<T, E = Failure> = std::result::Result<T, E>;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn statement_and_advice_are_sentences() {
        assert_eq!(Failure::new("it broke", "Fix it.").to_string(), "it broke. Fix it.");
        assert_eq!(Failure::new("it broke.\n", "").to_string(), "it broke.");
        assert_eq!(
            Failure::with_lines("these broke:\n  a\n  b", ["Mend them."]).to_string(),
            "these broke:\n  a\n  b\nMend them."
        );
    }

    #[test]
    fn the_number_of_an_error_is_left_out() {
        let e = std::io::Error::from_raw_os_error(13);
        assert_eq!(
            Failure::new(format!("a: {e}"), format!("Mend {e}, then {e}.")).to_string(),
            "a: Permission denied. Mend Permission denied, then Permission denied."
        );
        for same in ["", "a (os error )", "(os error 1)", "a (os error 1", "a (os error x)"] {
            assert_eq!(plain(same), same);
        }
        assert_eq!(plain("a (os error 1) b"), "a b");
    }
}
