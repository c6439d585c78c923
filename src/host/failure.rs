//! The error type for users: what happened, and what to do next.

use std::fmt;

use super::terminal::message::{Message, Note};

/// A failure as it is shown: `boltfs: error: WHAT`, then its notes and hints.
///
/// Every error of a lower module is converted to this type before it reaches the terminal, so that
/// each message has a next step.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Failure {
    message: Message,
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
    /// An archive is intact, and holds no database.
    NoDatabaseInArchive,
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
            | FailureKind::NoDatabaseInArchive
            | FailureKind::Other => "other",
        }
    }
}

/// The next step of a new [`Failure`]: a [`Note`], or the text of a hint without a command.
pub trait NextStep {
    /// Returns the note.
    fn into_note(self) -> Note;
}

impl NextStep for Note {
    fn into_note(self) -> Note {
        self
    }
}

impl<T: Into<String>> NextStep for T {
    fn into_note(self) -> Note {
        Note::hint(self)
    }
}

impl Failure {
    /// Creates a failure with one next step. `what` is one statement without a full stop.
    pub fn new(what: impl Into<String>, next: impl NextStep) -> Self {
        Failure::of(what).with(next.into_note())
    }

    /// Creates a failure that has no notes yet.
    pub fn of(what: impl Into<String>) -> Self {
        Failure { message: Message::error(what), kind: FailureKind::Other }
    }

    /// Appends a note or a hint.
    #[must_use]
    pub fn with(self, note: Note) -> Self {
        self.with_all([note])
    }

    /// Appends notes and hints.
    #[must_use]
    pub fn with_all(self, notes: impl IntoIterator<Item: Into<Note>>) -> Self {
        Failure { message: self.message.with_all(notes), ..self }
    }

    /// Marks the statement as one that quotes a key or a value. Syslog gets `fixed_text` in its place.
    #[must_use]
    pub fn quoting_data(self, fixed_text: &str) -> Self {
        Failure { message: self.message.quoting_data(fixed_text), ..self }
    }

    /// Puts `outcome` before the statement, which becomes its cause.
    #[must_use]
    pub fn after(mut self, outcome: &str) -> Self {
        let Message { text, text_without_data, .. } = &mut self.message;
        *text = format!("{outcome}: {text}");
        if let Some(fixed_text) = text_without_data {
            *fixed_text = format!("{outcome}: {fixed_text}").into();
        }
        self
    }

    /// Sets the kind, which is [`FailureKind::Other`] by default.
    #[must_use]
    pub fn with_kind(self, kind: FailureKind) -> Self {
        Failure { kind, ..self }
    }

    /// Returns the statement alone, for a caller that gives other advice.
    pub fn what(&self) -> &str {
        &self.message.text
    }

    /// Returns the notes and hints.
    pub fn notes(&self) -> &[Note] {
        &self.message.notes
    }

    /// Returns the kind.
    pub fn kind(&self) -> FailureKind {
        self.kind
    }
}

impl From<Failure> for Message {
    fn from(failure: Failure) -> Message {
        failure.message
    }
}

impl From<&Failure> for Message {
    fn from(failure: &Failure) -> Message {
        failure.message.clone()
    }
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.message.fmt(f)
    }
}

impl std::error::Error for Failure {}

/// The result of a step whose error is shown to the user.
pub type Result<T, E = Failure> = std::result::Result<T, E>;
