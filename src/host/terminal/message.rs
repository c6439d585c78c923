//! The report of a completed operation.

use std::fmt;

/// The start of a note that is a warning. It is printed in place of `note: `.
pub const WARNING: &str = "warning: ";

/// A message with notes. Each note is printed on a line of its own.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Message {
    /// The outcome, without the leading `boltfs: `.
    pub text: String,
    /// Things that the user should check or know.
    pub notes: Vec<String>,
}

impl Message {
    /// Returns the notes, each with its label.
    pub fn labeled_notes(&self) -> impl Iterator<Item = String> {
        self.notes.iter().map(|note| {
            let label = if note.starts_with(WARNING) { "" } else { "note: " };
            format!("{label}{note}")
        })
    }
}

impl From<String> for Message {
    fn from(text: String) -> Message {
        Message { text, notes: Vec::new() }
    }
}

impl fmt::Display for Message {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)?;
        self.labeled_notes().try_for_each(|note| write!(f, "\nboltfs: {note}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_note_has_a_line() {
        let message =
            Message { text: "committed".to_owned(), notes: vec!["look at 4913".to_owned()] };
        let text = "committed\nboltfs: note: look at 4913";
        assert_eq!(message.to_string(), text);
    }
}
