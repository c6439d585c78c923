//! Commit and discard requests, and the report of their outcome.

use crate::host::terminal::message::Message;

/// A request that leaves the database mounted.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ControlRequest {
    /// Commit the pending edits.
    Commit,
    /// Drop the pending edits.
    Discard,
}

impl ControlRequest {
    /// Returns the name of the request, in the protocol and in the control file.
    pub fn word(self) -> &'static str {
        match self {
            ControlRequest::Commit => "commit",
            ControlRequest::Discard => "discard",
        }
    }

    /// Parses the name of a request.
    pub fn of(word: &str) -> Option<ControlRequest> {
        let orders = [ControlRequest::Commit, ControlRequest::Discard];
        orders.into_iter().find(|order| order.word() == word)
    }
}

/// The outcome of the edits. Every command that waits for the end of the mount gets it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Report {
    /// A commit was due, and failed.
    pub failed: bool,
    /// The text for the user.
    pub message: Message,
}

impl Report {
    /// Reports success.
    pub fn done(message: impl Into<Message>) -> Report {
        Report {
            failed: false,
            message: message.into(),
        }
    }

    /// Reports a failed commit.
    pub fn failed(message: impl Into<Message>) -> Report {
        Report {
            failed: true,
            message: message.into(),
        }
    }

    /// Returns the exit status for this report.
    pub fn exit_status(&self) -> u8 {
        self.failed.into()
    }
}
