//! `boltfs diff`: prints the differences between two states of a database.

pub mod databases;
pub mod list;
mod unified;

use std::io::{self, BufWriter, Write};
use std::ops::ControlFlow;

use crate::fs::overlay::diff::pending::{ChangeValue, ShownChange};
use crate::fs::overlay::{Change, Form};
use crate::host::failure::Result;
use crate::host::terminal::backlog::{Backlog, QueuedStdout, queued_stdout};
use crate::host::terminal::stdout::{printed, wants_colours};
use list::Stat;
use unified::Diff;
pub use unified::compare_lines;

/// Exit status if nothing is different.
const SAME: u8 = 0;
/// Exit status if there are differences.
const DIFFERENT: u8 = 1;

/// Prints changes on standard output.
pub struct Printer {
    diff: Diff<BufWriter<QueuedStdout>>,
    /// The summary for `--stat`, which is printed instead of the diff.
    stat: Option<Stat>,
    is_different: bool,
    /// The first write error. A reader such as `head` closes the pipe when it has enough.
    write_error: Option<io::Error>,
}

impl Printer {
    /// Creates a printer that shows values in `form`. With `stat` it prints only a summary.
    pub fn new(form: Form, stat: bool) -> Printer {
        Printer {
            diff: Diff { out: queued_stdout(Backlog::Values), form, colours: wants_colours() },
            stat: stat.then(Stat::default),
            is_different: false,
            write_error: None,
        }
    }

    /// Prints a staged change.
    pub fn print_staged(&mut self, change: &Change<'_>) {
        let shown = ShownChange::from(&change.pending);
        let values = change.values();
        let [old, new] = values.each_ref().map(|value| value.as_deref().map(ChangeValue::of));
        let _ = self.print_change(&shown, [old, new]);
    }

    /// Prints a change with its old and its new value. Breaks after a write error.
    pub fn print_change(
        &mut self,
        change: &ShownChange,
        sides: [Option<ChangeValue<'_>>; 2],
    ) -> ControlFlow<()> {
        self.is_different = true;
        if let Some(stat) = &mut self.stat {
            stat.add(change, &sides, self.diff.form);
        } else if self.write_error.is_none() {
            self.write_error = self.diff.write_change(change, sides).err();
        }
        if self.has_failed() { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
    }

    /// Returns true after a write error.
    pub fn has_failed(&self) -> bool {
        self.write_error.is_some()
    }

    /// Prints the summary, if any, and flushes. Returns the exit status.
    ///
    /// # Errors
    /// A write to standard output has failed.
    pub fn finish(mut self) -> Result<u8> {
        let out = &mut self.diff.out;
        let written = match (self.write_error, self.stat) {
            (Some(e), _) => Err(e),
            (None, Some(stat)) => out.write_all(stat.to_string().as_bytes()),
            (None, None) => Ok(()),
        };
        printed(written.and_then(|()| out.flush()))?;
        Ok(if self.is_different { DIFFERENT } else { SAME })
    }
}
