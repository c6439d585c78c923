//! The outcome of a commit or a discard, as the user sees it.

use crate::host::terminal::message::Message;

/// The outcome of the edits. Every command that waits for the end of the mount gets it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CommitReport {
    /// A commit was due, and failed.
    pub failed: bool,
    /// The text for the user.
    pub message: Message,
}

impl CommitReport {
    /// Reports success.
    pub fn done(message: impl Into<Message>) -> CommitReport {
        CommitReport {
            failed: false,
            message: message.into(),
        }
    }

    /// Reports a failed commit.
    pub fn failed(message: impl Into<Message>) -> CommitReport {
        CommitReport {
            failed: true,
            message: message.into(),
        }
    }

    /// Returns the exit status for this report.
    pub fn exit_status(&self) -> u8 {
        self.failed.into()
    }
}
