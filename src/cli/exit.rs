//! The exit statuses of `boltfs`.

use clap::error::{ContextKind, ErrorKind};

use crate::host::failure::Failure;
use crate::host::terminal::message::Message;
use crate::host::terminal::printer::say;
use crate::host::terminal::stdout::print;
use crate::store::commit::report::CommitReport;
use crate::store::database::doubt::DatabaseDoubt;
use crate::store::database::read_errors::drop_outdated_hints;

/// The command succeeded, and any edits are committed.
pub const SUCCESS: u8 = 0;
/// Nothing was mounted, the commit failed, or `check` found errors.
pub const FAILURE: u8 = 1;
/// The command line is invalid.
pub const USAGE: u8 = 2;
/// `diff` or `check` could not do their work, as with diff(1).
pub const TROUBLE: u8 = 2;
/// With `-- COMMAND`: boltfs itself failed, before the command ran or during the commit.
pub const FAILURE_WITH_COMMAND: u8 = 125;

/// Returns [`FAILURE`] if `has_failed`, and otherwise [`SUCCESS`].
pub fn failure_if(has_failed: bool) -> u8 {
    if has_failed { FAILURE } else { SUCCESS }
}

/// A failure that is not printed yet, and the exit status that follows it.
pub struct Failed {
    /// The failure.
    pub failure: Failure,
    /// The exit status.
    pub status: u8,
}

impl From<Failure> for Failed {
    fn from(failure: Failure) -> Failed {
        Failed { failure, status: FAILURE }
    }
}

/// Prints the report of a commit or discard, and returns its exit status.
pub fn reported(report: CommitReport) -> u8 {
    let mut status = report.exit_status();
    if let Err(failure) = print(&report.listing) {
        say(&failure);
        status = FAILURE;
    }
    say(if report.failed { drop_outdated_hints(report.message) } else { report.message });
    status
}

/// Prints clap's usage error, help or version, and returns the exit status.
pub fn usage(mut e: clap::Error) -> u8 {
    // Drop clap's tip "To pass it as a value, use --": in boltfs, `--` introduces a command.
    if e.kind() != ErrorKind::ArgumentConflict {
        e.remove(ContextKind::Suggested);
    }
    let _ = e.print();
    match e.kind() {
        ErrorKind::DisplayHelp | ErrorKind::DisplayVersion => SUCCESS,
        _ => USAGE,
    }
}

/// Returns the exit status of a command that has made a copy, and says why it is not 0. `doubt` is
/// from [`DatabaseDoubts::of_copy`](crate::store::database::doubt::DatabaseDoubts::of_copy).
pub fn finish_copy(doubt: Option<DatabaseDoubt>) -> u8 {
    let Some(doubt) = doubt else {
        return SUCCESS;
    };
    say(Message::error(doubt.describe_copy()));
    FAILURE
}
