//! `boltfs diff --stat`: a summary with one line for each changed key and bucket.

use std::fmt;

use similar::ChangeTag;

use super::lines::{compare, split_lines};
use super::unified::text_of;
use crate::fs::overlay::Form;
use crate::fs::overlay::diff::change_value::ChangeValue;
use crate::fs::overlay::diff::shown_change::{ShownChange, ShownKind};
use crate::host::text::plural::count;

/// The column of paths is at most this wide, in characters.
const MAX_WIDTH: usize = 60;

/// The summary of the changes so far.
#[derive(Default)]
pub struct Stat {
    /// Path and description of each change.
    rows: Vec<(String, String)>,
    added_lines: usize,
    removed_lines: usize,
}

impl Stat {
    /// Counts a change with its old and its new value.
    pub fn add(&mut self, change: &ShownChange, sides: &[Option<ChangeValue<'_>>; 2], form: Form) {
        let description = if change.bucket {
            describe_bucket(change)
        } else {
            self.count_lines(sides, form)
                .unwrap_or_else(|| describe_lengths(sides))
        };
        self.rows.push((change.path.clone(), description));
    }

    /// Counts and describes the added and removed lines, if both values are text.
    fn count_lines(&mut self, sides: &[Option<ChangeValue<'_>>; 2], form: Form) -> Option<String> {
        let [old, new] = sides.each_ref().map(|side| match side {
            Some(side) => text_of(side, form),
            None => Some(String::new()),
        });
        let old = old?;
        let new = new?;
        let old = split_lines(&old);
        let new = split_lines(&new);
        let diff = compare(&old, &new);
        let count_tagged = |tag| diff.iter_all_changes().filter(|c| c.tag() == tag).count();
        let added = count_tagged(ChangeTag::Insert);
        let removed = count_tagged(ChangeTag::Delete);
        self.added_lines += added;
        self.removed_lines += removed;
        Some(format!("+{added} -{removed}"))
    }
}

fn describe_bucket(change: &ShownChange) -> String {
    match (&change.from, &change.sequence) {
        (Some(from), _) => format!("moved from {from}"),
        (None, Some([old, new])) if change.kind == ShownKind::Changed => {
            format!("sequence {old} → {new}")
        }
        _ => format!("bucket {}", change.kind),
    }
}

/// Describes a change of a binary value by its lengths.
fn describe_lengths(sides: &[Option<ChangeValue<'_>>; 2]) -> String {
    let [old, new] = sides
        .each_ref()
        .map(|side| side.as_ref().map(ChangeValue::length));
    match (old, new) {
        (Some(old), Some(new)) => format!("{old} → {}", count(new, "byte")),
        (Some(old), None) => format!("{} deleted", count(old, "byte")),
        (None, new) => format!("{} added", count(new.unwrap_or(0), "byte")),
    }
}

impl fmt::Display for Stat {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.rows.is_empty() {
            return Ok(());
        }
        let widths = self.rows.iter().map(|(path, _)| path.chars().count());
        let width = widths.max().unwrap_or(0).min(MAX_WIDTH);
        for (path, description) in &self.rows {
            writeln!(f, " {path:<width$} | {description}")?;
        }
        let changes = count(self.rows.len() as u64, "change");
        let added = self.added_lines as u64;
        let removed = self.removed_lines as u64;
        writeln!(
            f,
            " {changes}, {} added, {} removed",
            count(added, "line"),
            count(removed, "line")
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_change_has_a_line() {
        let change = |kind: &str, path: &str| ShownChange {
            kind: kind.into(),
            path: path.to_owned(),
            bucket: path.ends_with('/'),
            from: None,
            old_len: None,
            new_len: None,
            sequence: None,
            warnings: Vec::new(),
        };
        let mut stat = Stat::default();
        assert_eq!(stat.to_string(), "");
        let side = |bytes: &'static [u8]| Some(ChangeValue::of(bytes));
        stat.add(
            &change("changed", "b/k"),
            &[side(b"a\nb\n"), side(b"a\nc\nd\n")],
            Form::Text,
        );
        stat.add(
            &change("changed", "b/json"),
            &[side(b"{\"a\":1}"), side(b"{\"a\":2}")],
            Form::Text,
        );
        stat.add(
            &change("deleted", "b/binary"),
            &[side(b"\0"), None],
            Form::Text,
        );
        stat.add(&change("added", "new/"), &[None, None], Form::Text);
        let expected = " b/k      | +2 -1\n b/json   | +1 -1\n b/binary | 1 byte deleted\n \
                        new/     | bucket added\n \
                        4 changes, 3 lines added, 2 lines removed\n";
        assert_eq!(stat.to_string(), expected);
    }
}
