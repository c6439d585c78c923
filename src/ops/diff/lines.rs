//! Compares texts by their lines.

use std::time::Duration;

use similar::TextDiff;

/// How long the exact comparison of two values may take. After that it becomes coarser.
pub const COMPARE_TIMEOUT: Duration = Duration::from_secs(3);

/// Compares two texts by their lines.
pub fn compare<'t>(old: &[&'t str], new: &[&'t str]) -> TextDiff<'t, 't, str> {
    TextDiff::configure()
        .timeout(COMPARE_TIMEOUT)
        .diff_slices(old, new)
}

/// Returns the lines of a text, each with its line end.
pub fn split_lines(text: &str) -> Vec<&str> {
    text.split_inclusive('\n').collect()
}
