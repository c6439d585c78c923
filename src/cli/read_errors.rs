//! The end of a command during which a disk has failed to read one of the user's files.
//!
//! Any other advice would rest on bytes that were not read. So the one next step is the rescue copy.

use std::path::{Path, PathBuf};

use super::exit::Failed;
use crate::etcd::directory::DataDir;
use crate::host::command_line::CommandLine;
use crate::host::failure::{Failure, FailureKind};
use crate::host::file::resolve::is_same_file;
use crate::host::invocation::{self, NamedDatabase, Word};
use crate::host::terminal::message::{Message, Note};
use crate::host::terminal::printer::say;
use crate::host::text::quote::Quotable;
use crate::open;
use crate::store::copy::rescue::steps_while_in_use;
use crate::store::database::read_errors::{self, without_hints};

/// The files that could not be read. There is at least one.
pub struct ReadErrors(Vec<PathBuf>);

impl ReadErrors {
    /// Returns the read errors that were not reported yet. The caller must report them.
    pub fn take() -> Option<ReadErrors> {
        let files = read_errors::take();
        (!files.is_empty()).then_some(ReadErrors(files))
    }

    /// Returns one statement for each file.
    pub fn statements(&self) -> impl Iterator<Item = String> {
        self.0.iter().map(|file| {
            format!("the disk fails to read a part of {} (input/output error)", file.maybe_quote())
        })
    }

    /// Returns the steps to a rescue copy of each database or data directory. This process must have
    /// released its own locks.
    pub fn advice(&self) -> Vec<Note> {
        let mut commands = Vec::new();
        let mut is_in_use = false;
        for file in &self.0 {
            let directory = directory_of(file);
            is_in_use |= open::is_in_use(directory.as_ref().map_or(file, DataDir::root));
            let command = match directory {
                Some(directory) => directory.command("snapshot"),
                None => CommandLine::on("snapshot", file),
            };
            let command = command.placeholder("COPY").flag("--rescue");
            if !commands.contains(&command) {
                commands.push(command);
            }
        }
        let mut notes = if is_in_use { steps_while_in_use().into() } else { Vec::new() };
        for command in commands {
            let text = "copy all that can be read to another disk, and go on with the copy";
            let note = if is_in_use { Note::step(text) } else { Note::hint(text) };
            notes.push(note.run(command));
        }
        notes
    }

    /// Returns the statements as errors, and the advice.
    pub fn notes(&self) -> Vec<Note> {
        self.statements().map(Note::error).chain(self.advice()).collect()
    }

    fn warning(&self) -> Message {
        let mut statements = self.statements();
        Message::warning(statements.next().unwrap_or_default())
            .with_all(statements.map(Note::warning))
            .with_all(self.advice())
    }
}

/// The treatment of a failure's own hints after a read error.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum OwnHints {
    /// The advice to make a rescue copy replaces them.
    Replaced,
    /// They stay, because they may lead to the user's edits.
    Kept,
}

/// Adds the read errors to the `result` of a command: to its failure, or else as a warning.
pub fn report(result: Result<u8, Failed>, hints: OwnHints) -> Result<u8, Failed> {
    let Some(errors) = ReadErrors::take() else {
        return result;
    };
    let Err(Failed { failure, status }) = result else {
        say(errors.warning());
        return result;
    };
    // The last copy of a deleted file must be saved first.
    let keeps_hints = hints == OwnHints::Kept || failure.kind() == FailureKind::DeletedWhileInUse;
    let notes = if keeps_hints { failure.notes().to_vec() } else { without_hints(failure.notes()) };
    let failure = Failure::of(failure.what()).with_all(notes).with_all(errors.notes());
    Err(Failed { failure, status })
}

/// Returns the data directory that `file` belongs to. A copy of the file alone would lack the rest.
fn directory_of(file: &Path) -> Option<DataDir> {
    let parent = file.parent()?;
    let named = invocation::current().into_iter().flat_map(|typed| &typed.databases);
    let around = parent.parent().and_then(DataDir::find);
    named.filter_map(named_directory).chain(around).find(|directory| {
        is_same_file(file, &directory.database())
            || is_same_file(parent, directory.wal())
            || (is_same_file(parent, &directory.snap()) && is_member_file(file))
    })
}

/// Returns true for the name of a raft snapshot, or of a database from the leader.
fn is_member_file(file: &Path) -> bool {
    let name = file.as_os_str().as_encoded_bytes();
    name.ends_with(b".snap") || name.ends_with(b".snap.db")
}

/// Returns the data directory of an operand, with the WAL of its `--wal-dir`.
fn named_directory(database: &NamedDatabase) -> Option<DataDir> {
    let wal_dir = database.options.iter().find_map(|option| match &option.value {
        Some(Word::Path(path)) if option.flag == "--wal-dir" => Some(path.as_path()),
        _ => None,
    });
    let mut paths = [&database.resolved].into_iter().chain(&database.other_paths);
    paths.find_map(|path| DataDir::find_with_wal_dir(path, wal_dir))
}
