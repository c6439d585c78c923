//! Reduces the findings of a check to one line for each kind.

use std::cmp::Reverse;

use crate::bolt::check::Severity;

/// A finding as it is printed.
pub(super) struct Line {
    pub severity: Severity,
    /// The location, if there is one.
    pub place: Option<String>,
    pub text: String,
    /// The finding usually follows from another one.
    pub is_consequence: bool,
}

impl Line {
    /// Returns the line without its line feed.
    pub fn show(&self) -> String {
        match &self.place {
            Some(place) => format!("{}: {place}: {}", self.severity, self.text),
            None => format!("{}: {}", self.severity, self.text),
        }
    }

    /// Returns the first clause of the text, without its numbers and keys.
    fn wording(&self) -> String {
        let clause = self.text.split([';', ',', '"']).next().unwrap_or_default();
        let words = clause.split(' ');
        words
            .filter(|word| !word.contains(|c: char| c.is_ascii_digit()))
            .collect()
    }
}

/// Returns the first line of each wording, with the number of the others. Errors come first, and
/// among them the causes.
pub(super) fn summarize(lines: &[Line]) -> Vec<String> {
    struct Group<'a> {
        first: &'a Line,
        wording: String,
        others: u64,
    }
    let mut groups: Vec<Group<'_>> = Vec::new();
    for line in lines {
        let wording = line.wording();
        let is_same = |group: &&mut Group<'_>| {
            group.first.severity == line.severity && group.wording == wording
        };
        match groups.iter_mut().find(is_same) {
            Some(group) => group.others += 1,
            None => groups.push(Group {
                first: line,
                wording,
                others: 0,
            }),
        }
    }
    groups.sort_by_key(|group| (Reverse(group.first.severity), group.first.is_consequence));
    let show = |group: &Group<'_>| match group.others {
        0 => group.first.show(),
        others => format!("{} (and {others} more of this kind)", group.first.show()),
    };
    groups.iter().map(show).collect()
}
