//! Formats changes without their values: a line for each change, or for each bucket (`--stat`).

use similar::ChangeTag;

use super::unified::{compare_lines, split_lines, text_of};
use crate::fs::overlay::Form;
use crate::fs::overlay::diff::pending::{ChangeKind, ChangeValue, SequenceChange, ShownChange};
use crate::host::text::plural::{count, subject};

/// Maximum number of changes that are listed.
pub const MAX_LISTED: usize = 20;

/// Lists the first of `total` pending changes, and refers to `full_list` for the rest.
pub fn format_pending(changes: &[ShownChange], total: u64, full_list: &str) -> String {
    let listed_changes = changes.get(..MAX_LISTED).unwrap_or(changes);
    let mut text =
        format!("{} pending:\n{}", subject(total, "change"), format_rows(listed_changes));
    let unlisted_count = total.saturating_sub(listed_changes.len() as u64);
    if unlisted_count > 0 {
        text.push_str(&format!("  … and {unlisted_count} more: see {full_list}\n"));
    }
    text
}

/// Formats one line for each change, in columns.
pub(super) fn format_rows(changes: &[ShownChange]) -> String {
    /// The column of paths is at most this wide. A longer path shifts the rest of its line.
    const MAX_WIDTH: usize = 40;
    let path_width = changes
        .iter()
        .map(|change| change.path.chars().count())
        .filter(|&width| width <= MAX_WIDTH)
        .max()
        .unwrap_or(MAX_WIDTH);
    let mut lines = String::new();
    for change in changes {
        let ShownChange { kind, path, .. } = change;
        let text = format!(
            "  {:<7}  {path:<path_width$}  {:<20}  {}",
            kind.name(),
            format_sizes(change),
            details(change).join(", ")
        );
        lines.push_str(text.trim_end());
        lines.push('\n');
    }
    lines
}

fn format_sizes(change: &ShownChange) -> String {
    match (change.old_len, change.new_len) {
        (Some(old), Some(new)) => format!("{old} → {}", count(new, "byte")),
        (Some(len), None) | (None, Some(len)) => count(len, "byte"),
        (None, None) => String::new(),
    }
}

/// Returns the last column: the origin of a move, a changed sequence, and the warnings.
fn details(change: &ShownChange) -> Vec<String> {
    let mut details = Vec::new();
    if let Some(from) = &change.from {
        details.push(format!("from {from}"));
    }
    if let Some(SequenceChange { old, new }) = change.sequence {
        details.push(format!("sequence {old} → {new}"));
    }
    details.extend(change.warnings.iter().cloned());
    details
}

// `boltfs diff --stat`: a summary with one line for each changed key and bucket.

/// The column of paths is at most this wide, in characters.
const MAX_WIDTH: usize = 60;

/// The summary of the changes so far.
#[derive(Default)]
pub struct Stat {
    /// Path and description of each change that is not printed yet.
    rows: Vec<(String, String)>,
    changes: u64,
    added_lines: usize,
    removed_lines: usize,
}

impl Stat {
    /// Counts a change with its old and its new value.
    pub fn add(&mut self, change: &ShownChange, sides: &[Option<ChangeValue<'_>>; 2], form: Form) {
        let description = if change.bucket {
            describe_bucket(change)
        } else {
            self.count_lines(sides, form).unwrap_or_else(|| describe_lengths(sides))
        };
        self.rows.push((change.path.clone(), description));
        self.changes += 1;
    }

    /// Returns the number of rows that are not printed yet.
    pub fn row_count(&self) -> usize {
        self.rows.len()
    }

    /// Formats the rows that are not printed yet, and forgets them.
    pub fn take_rows(&mut self) -> String {
        let widths = self.rows.iter().map(|(path, _)| path.chars().count());
        let width = widths.max().unwrap_or(0).min(MAX_WIDTH);
        let mut lines = String::new();
        for (path, description) in self.rows.drain(..) {
            lines.push_str(&format!(" {path:<width$} | {description}\n"));
        }
        lines
    }

    /// Returns the last line; nothing if there was no change.
    pub fn summary(&self) -> String {
        if self.changes == 0 {
            return String::new();
        }
        let changes = count(self.changes, "change");
        let added = count(self.added_lines as u64, "line");
        let removed = count(self.removed_lines as u64, "line");
        format!(" {changes}, {added} added, {removed} removed\n")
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
        let diff = compare_lines(&old, &new);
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
        (None, Some(SequenceChange { old, new })) if change.kind == ChangeKind::Changed => {
            format!("sequence {old} → {new}")
        }
        _ => format!("bucket {}", change.kind.name()),
    }
}

/// Describes a change of a binary value by its lengths.
fn describe_lengths(sides: &[Option<ChangeValue<'_>>; 2]) -> String {
    let [old, new] = sides.each_ref().map(|side| side.as_ref().map(ChangeValue::length));
    match (old, new) {
        (Some(old), Some(new)) => format!("{old} → {}", count(new, "byte")),
        (Some(old), None) => format!("{} deleted", count(old, "byte")),
        (None, new) => format!("{} added", count(new.unwrap_or(0), "byte")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_change_has_a_line() {
        let change = |kind: ChangeKind, path: &str| ShownChange {
            kind,
            path: path.to_owned(),
            bucket: path.ends_with('/'),
            from: None,
            old_len: None,
            new_len: None,
            sequence: None,
            warnings: Vec::new(),
        };
        let mut stat = Stat::default();
        assert_eq!(stat.summary(), "");
        let side = |bytes: &'static [u8]| Some(ChangeValue::of(bytes));
        stat.add(
            &change(ChangeKind::Changed, "b/k"),
            &[side(b"a\nb\n"), side(b"a\nc\nd\n")],
            Form::Text,
        );
        stat.add(
            &change(ChangeKind::Changed, "b/json"),
            &[side(b"{\"a\":1}"), side(b"{\"a\":2}")],
            Form::Text,
        );
        stat.add(&change(ChangeKind::Deleted, "b/binary"), &[side(b"\0"), None], Form::Text);
        stat.add(&change(ChangeKind::Added, "new/"), &[None, None], Form::Text);
        let expected = " b/k      | +2 -1\n b/json   | +1 -1\n b/binary | 1 byte deleted\n \
                        new/     | bucket added\n \
                        4 changes, 3 lines added, 2 lines removed\n";
        assert_eq!(stat.take_rows() + &stat.summary(), expected);
    }
}
