//! The exit statuses of `boltfs`.

use clap::error::{ContextKind, ErrorKind};

use crate::control::report::Report;
use crate::host::failure::Result;
use crate::host::terminal::logging::say;

/// All is done. If there was anything to commit, it is committed.
pub const SUCCESS: u8 = 0;
/// Nothing was mounted, the commit failed, or `check` found errors.
pub const FAILURE: u8 = 1;
/// The command line was not understood.
pub const USAGE: u8 = 2;
/// `diff` or `check` could not do their work, as with diff(1).
pub const TROUBLE: u8 = 2;
/// With a command: boltfs itself failed, before the command or when it committed.
pub const FAILURE_WITH_COMMAND: u8 = 125;

/// Returns the exit status of a command that answers a question by it. A failure is neither yes nor
/// no.
pub fn or_trouble(answer: Result<u8>) -> u8 {
    answer.unwrap_or_else(|failure| {
        say(&failure);
        TROUBLE
    })
}

/// Says what became of the edits. Returns the exit status that goes with it.
pub fn reported(report: Report) -> u8 {
    say(&report.message);
    report.exit_status()
}

/// Tells what clap did not understand, or was asked for. Returns the exit status.
pub fn usage(mut e: clap::Error) -> u8 {
    // "To pass it as a value, use --": what comes after that is a command here.
    e.remove(ContextKind::Suggested);
    let _ = e.print();
    match e.kind() {
        ErrorKind::DisplayHelp | ErrorKind::DisplayVersion => SUCCESS,
        _ => USAGE,
    }
}
