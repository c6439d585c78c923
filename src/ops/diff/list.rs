//! Formats changes as a list: one line each, without values.

use crate::fs::overlay::diff::shown_change::ShownChange;
use crate::host::text::plural::{count, subject};

/// Maximum number of changes that are listed.
pub const MAX_LISTED: usize = 20;

/// Lists the first of `total` pending changes, and refers to `full_list` for the rest.
pub fn format_pending(changes: &[ShownChange], total: u64, full_list: &str) -> String {
    let listed_changes = changes.get(..MAX_LISTED).unwrap_or(changes);
    let mut text = format!(
        "{} pending:\n{}",
        subject(total, "change"),
        format_rows(listed_changes)
    );
    let unlisted_count = total.saturating_sub(listed_changes.len() as u64);
    if unlisted_count > 0 {
        text.push_str(&format!("  … and {unlisted_count} more: see {full_list}\n"));
    }
    text
}

/// Formats one line for each change, in columns.
fn format_rows(changes: &[ShownChange]) -> String {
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
            "  {kind:<7}  {path:<path_width$}  {:<20}  {}",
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
    if let Some([old, new]) = change.sequence {
        details.push(format!("sequence {old} → {new}"));
    }
    details.extend(change.warnings.iter().cloned());
    details
}
