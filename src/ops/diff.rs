//! `boltfs diff`: prints the differences between two states of a database.

pub mod databases;
pub mod fields;
pub mod json;
pub mod list;
pub mod selection;
mod unified;

use std::io::{self, BufWriter, Write};

use serde::{Deserialize, Serialize};

use crate::fs::overlay::diff::pending::{ChangeValue, ShownChange};
use crate::fs::overlay::{Change, Form, Values};
use crate::host::failure::Result;
use crate::host::terminal::backlog::{Backlog, QueuedStdout, queued_stdout};
use crate::host::terminal::stdout::{printed, wants_colours};
use crate::host::text::visible::line;
use fields::Summary;
use json::JsonChange;
use list::Stat;
use unified::Diff;
pub use unified::compare_lines;

/// Exit status if nothing is different.
const SAME: u8 = 0;
/// Exit status if there are differences.
const DIFFERENT: u8 = 1;

/// The number of rows whose columns are aligned, and which therefore wait in memory.
const ALIGNED_ROWS: usize = 4096;

/// The way in which changes are printed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Layout {
    /// A unified diff.
    Unified,
    /// The numbers of changed lines and bytes.
    Stat,
    /// One line for each change, as in `boltfs status`.
    Lines,
    /// JSON Lines.
    Json {
        /// A binary value also gets its JSON.
        shows_fields: bool,
    },
    /// A summary for each bucket and member.
    Fields {
        /// Numbers are shown in decimal, even if the mount has no `--int`.
        int: bool,
    },
}

impl Layout {
    /// Returns this layout for a view with the option `values`.
    pub fn with_values(self, values: Values) -> Layout {
        match self {
            Layout::Json { .. } => Layout::Json { shows_fields: values == Values::All },
            other => other,
        }
    }
}

/// The options for showing the pending changes of a mount or an export.
pub struct PendingRequest {
    /// The buckets and keys to show; none for all.
    pub paths: Vec<String>,
    /// The way in which the changes are printed.
    pub layout: Layout,
    /// Overrides the option of the mount or the export.
    pub values: Option<Values>,
    /// Show numbers in decimal.
    pub int: bool,
}

/// Prints changes on standard output.
pub struct Printer {
    diff: Diff<BufWriter<QueuedStdout>>,
    layout: Layout,
    stat: Stat,
    summary: Summary,
    /// The changes of [`Layout::Lines`] that are not printed yet.
    rows: Vec<ShownChange>,
    is_different: bool,
    /// The first write error. A reader such as `head` closes the pipe when it has enough.
    write_error: Option<io::Error>,
}

impl Printer {
    /// Creates a printer that shows values in `form`.
    pub fn new(form: Form, layout: Layout) -> Printer {
        Printer {
            diff: Diff { out: queued_stdout(Backlog::Values), form, colours: wants_colours() },
            layout,
            stat: Stat::default(),
            summary: Summary::new(form),
            rows: Vec::new(),
            is_different: false,
            write_error: None,
        }
    }

    /// Prints a staged change.
    pub fn print_staged(&mut self, change: &Change<'_>) {
        if let Layout::Json { shows_fields } = self.layout {
            return self.print_json(&JsonChange::of(change).line(shows_fields));
        }
        if let Layout::Fields { .. } = self.layout {
            self.is_different = true;
            return self.summary.add_staged(change);
        }
        let values = change.values();
        let shown = ShownChange::from(&change.pending);
        self.print_values(&shown, values.each_ref().map(Option::as_deref));
    }

    /// Prints a change with its whole old and new value, in any layout but JSON and fields.
    fn print_values(&mut self, change: &ShownChange, values: [Option<&[u8]>; 2]) {
        self.print_change(change, values.map(|value| value.map(ChangeValue::of)));
    }

    /// Prints a line of a [`Summary`]. It may come from a mount daemon, which can be another user's
    /// process, so control characters are escaped.
    pub fn print_summary_line(&mut self, text: &str) {
        self.is_different = true;
        self.write(&format!("{}\n", line(text)));
    }

    /// Prints a change with its old and its new value, in any layout but JSON and fields.
    pub fn print_change(&mut self, change: &ShownChange, sides: [Option<ChangeValue<'_>>; 2]) {
        self.is_different = true;
        match self.layout {
            _ if self.has_failed() => {}
            Layout::Stat => self.stat.add(change, &sides, self.diff.form),
            Layout::Lines => self.rows.push(change.clone()),
            Layout::Unified | Layout::Json { .. } | Layout::Fields { .. } => {
                self.write_error = self.diff.write_change(change, sides).err();
            }
        }
        if self.rows.len() + self.stat.row_count() >= ALIGNED_ROWS {
            self.write_rows();
        }
    }

    /// Prints the [line](JsonChange::line) of a change. It may come from another user's process, so
    /// control characters are escaped. Valid JSON has them only in strings.
    pub fn print_json(&mut self, line: &str) {
        self.is_different = true;
        let mut rest = line;
        while let Some((at, control)) = rest.char_indices().find(|(_, c)| c.is_control()) {
            self.write(&format!("{}\\u{:04x}", &rest[..at], u32::from(control)));
            rest = &rest[at + control.len_utf8()..];
        }
        self.write(rest);
        self.write("\n");
    }

    /// Returns true after a write error.
    pub fn has_failed(&self) -> bool {
        self.write_error.is_some()
    }

    /// Prints the remaining rows and the summary, if any, and flushes. Returns the exit status.
    pub fn finish(mut self) -> Result<u8> {
        self.write_rows();
        self.write(&self.stat.summary());
        self.write(&self.summary.text());
        printed(self.write_error.map_or_else(|| self.diff.out.flush(), Err))?;
        Ok(if self.is_different { DIFFERENT } else { SAME })
    }

    fn write_rows(&mut self) {
        let text = list::format_rows(&self.rows) + &self.stat.take_rows();
        self.rows.clear();
        self.write(&text);
    }

    fn write(&mut self, text: &str) {
        if !self.has_failed() {
            self.write_error = self.diff.out.write_all(text.as_bytes()).err();
        }
    }
}
