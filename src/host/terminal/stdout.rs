//! Standard output, which may be a terminal.

use std::io::{self, IsTerminal, Write};

use super::{backlog, progress};
use crate::host::failure::{Failure, Result};
use crate::host::text::visible::visible;

/// Prints `text`, made safe for a terminal.
///
/// # Errors
/// As [`printed`].
pub fn print(text: &str) -> Result<()> {
    finish()?;
    drop(progress::erase());
    let mut out = io::stdout().lock();
    let written = out.write_all(visible(text).as_bytes());
    printed(written.and_then(|()| out.flush()))
}

/// Waits until the consumer has taken the [queued output](backlog).
///
/// # Errors
/// As [`printed`].
pub fn finish() -> Result<()> {
    printed(backlog::finish())
}

/// Converts the result of writing to standard output, up to the last flush. A closed pipe, as after
/// `head`, is not an error.
///
/// # Errors
/// The output is incomplete, as on a full disk.
pub fn printed(written: io::Result<()>) -> Result<()> {
    match written {
        Err(e) if e.kind() != io::ErrorKind::BrokenPipe => Err(Failure::new(
            format!("cannot write to standard output: {e}"),
            "The output is incomplete: write it to another place.",
        )),
        _ => Ok(()),
    }
}

/// Returns true if standard output is a terminal with colours, and `NO_COLOR` is not set.
pub fn wants_colours() -> bool {
    let non_empty_var = |name| std::env::var_os(name).filter(|value| !value.is_empty());
    std::io::stdout().is_terminal()
        && non_empty_var("NO_COLOR").is_none()
        && non_empty_var("TERM").is_some_and(|term| term != "dumb")
}
