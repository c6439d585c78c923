//! A value that is shown as ciphertext.

use std::fmt::{self, Display};

use crate::host::terminal::logging;
use crate::host::terminal::message::{Message, Note};

/// The reason why a value cannot be decrypted.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Undecryptable {
    /// A phrase that can follow "is": `encrypted with …`.
    pub why: String,
    /// The next step, if there is one.
    pub advice: Option<Note>,
}

impl Undecryptable {
    /// Warns that the user sees ciphertext. `subject` precedes the reason, and ends in its verb.
    pub fn warn(&self, subject: &str) {
        logging::warn(Message::warning(format!("{subject} {self}")).with_all(self.advice.clone()));
    }
}

impl Display for Undecryptable {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.why)
    }
}
