//! Standard output, which may be a terminal.

use std::io::{self, Write};

use super::message::Message;
use super::printer::{Style, has_colours};
use super::{backlog, progress};
use crate::host::failure::{Failure, Result};
use crate::host::text::visible::visible;

/// Prints `text`, made safe for a terminal.
pub fn print(text: &str) -> Result<()> {
    write(&visible(text))
}

/// Prints a message that is the answer of a command, such as the verdict of `check`. The outcome has
/// no prefix and no label.
pub fn print_report(message: &Message) -> Result<()> {
    write(&Style::of(&io::stdout()).render(None, message))
}

fn write(text: &str) -> Result<()> {
    finish()?;
    drop(progress::erase());
    let mut out = io::stdout().lock();
    let written = out.write_all(text.as_bytes());
    printed(written.and_then(|()| out.flush()))
}

/// Waits until the consumer has taken the [queued output](backlog).
pub fn finish() -> Result<()> {
    printed(backlog::finish())
}

/// Converts the result of writing to standard output, up to the last flush. A closed pipe, as after
/// `head`, is not an error.
pub fn printed(written: io::Result<()>) -> Result<()> {
    match written {
        Err(e) if e.kind() != io::ErrorKind::BrokenPipe => Err(Failure::new(
            format!("cannot write to standard output: {e}"),
            "the output is incomplete: write it to another place",
        )),
        _ => Ok(()),
    }
}

/// Returns true if standard output is a terminal with colours, and `NO_COLOR` is not set.
pub fn wants_colours() -> bool {
    has_colours(&io::stdout())
}
