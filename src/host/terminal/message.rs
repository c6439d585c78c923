//! What is told of something that was done.

use std::fmt;

/// A message, and what a person should know beside it. As text each note has a line of its own.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Message {
    /// What happened, without the leading `boltfs: `.
    pub text: String,
    /// What to look at.
    pub notes: Vec<String>,
}

impl From<String> for Message {
    fn from(text: String) -> Message {
        Message {
            text,
            notes: Vec::new(),
        }
    }
}

impl fmt::Display for Message {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)?;
        let mut notes = self.notes.iter();
        notes.try_for_each(|note| write!(f, "\nboltfs: note: {note}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_note_has_a_line() {
        let message = Message {
            text: "committed".to_owned(),
            notes: vec!["look at 4913".to_owned()],
        };
        let text = "committed\nboltfs: note: look at 4913";
        assert_eq!(message.to_string(), text);
    }
}
