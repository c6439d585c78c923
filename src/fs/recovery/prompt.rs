//! Prompts the user to recover or discard the edits of an earlier mount.

use std::fs::OpenOptions;
use std::io::{self, BufRead, BufReader, IsTerminal, Write};
use std::path::Path;

use os_display::Quotable;

use super::journal_state::JournalDamage;
use super::operations::summary;
use crate::host::failure::{Failure, Result};
use crate::host::text::visible::visible;
use crate::value::name::NameStyle;

/// The user's decision about the edits of an earlier mount.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Decision {
    /// Make them pending again.
    Recover,
    /// Recover the edits that fit the database, and keep the journal.
    RecoverPartial,
    /// Drop them.
    Discard,
}

/// Summarizes the journal at `path`, and prompts on the terminal.
///
/// # Errors
/// There is no terminal, or the user quits. The message names the options to mount with.
pub fn ask(
    path: &Path,
    journal: &[u8],
    damage: Option<&JournalDamage>,
    names: NameStyle,
) -> Result<Decision> {
    let shown = path.maybe_quote();
    let summary = summary(journal, names);
    let (holds, next) = match damage {
        None => (
            format!("{shown} holds {summary}, never committed"),
            "Mount with --recover to make them pending again, or with --discard to drop them.",
        ),
        Some(damage) => (
            format!("{shown} is {damage}. Before that it holds {summary}, never committed"),
            "Mount with --recover to restore the edits before the damage (the damaged journal is \
             kept under another name), or with --discard to drop all of them.",
        ),
    };
    let undecided = || {
        let next = format!("{next} See them all: boltfs journal {shown}");
        Failure::new(&holds, next)
    };
    if !io::stderr().is_terminal() {
        return Err(undecided());
    }
    let Ok(terminal) = OpenOptions::new().read(true).write(true).open("/dev/tty") else {
        return Err(undecided());
    };
    let mut answers = BufReader::new(&terminal).lines();
    let question = format!(
        "boltfs: {holds}.\nRecover them [r], discard them [d], or leave all as it is [q]? "
    );
    while (&terminal).write_all(visible(&question).as_bytes()).is_ok() {
        let answer = answers.next().and_then(io::Result::ok);
        match answer.as_deref().map(str::trim) {
            Some("r" | "R" | "recover") => return Ok(Decision::Recover),
            Some("d" | "D" | "discard") => return Ok(Decision::Discard),
            Some("q" | "Q") | None => break,
            Some(_) => {}
        }
    }
    Err(undecided())
}
