//! What a command orders of a mount, and the report of what became of the edits.

use crate::host::terminal::message::Message;

/// What a command wants to be done while the database stays mounted.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ControlRequest {
    /// Commit what is pending.
    Commit,
    /// Drop what is pending.
    Discard,
}

impl ControlRequest {
    /// The word for it, in a request and in the control file.
    pub fn word(self) -> &'static str {
        match self {
            ControlRequest::Commit => "commit",
            ControlRequest::Discard => "discard",
        }
    }

    /// The order with this word.
    pub fn of(word: &str) -> Option<ControlRequest> {
        let orders = [ControlRequest::Commit, ControlRequest::Discard];
        orders.into_iter().find(|order| order.word() == word)
    }
}

/// What became of the edits. Everybody who waits for the end of the mount gets it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Report {
    /// Something should have been committed, and was not.
    pub failed: bool,
    /// What happened.
    pub message: Message,
}

impl Report {
    /// All went well.
    pub fn done(message: impl Into<Message>) -> Report {
        Report {
            failed: false,
            message: message.into(),
        }
    }

    /// Something should have been committed, and was not.
    pub fn failed(message: impl Into<Message>) -> Report {
        Report {
            failed: true,
            message: message.into(),
        }
    }

    /// The exit status that goes with it.
    pub fn exit_status(&self) -> u8 {
        self.failed.into()
    }
}
