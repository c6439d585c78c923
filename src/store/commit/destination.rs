//! The destination of a commit (the database, a copy, or a dry run), and the validation of the
//! paths of `--output`, `--backup` and `--report`.

use std::path::{Path, PathBuf};

use crate::fs::journal;
use crate::host::command_line::CommandLine;
use crate::host::failure::{Failure, Result};
use crate::host::file::resolve;
use crate::host::terminal::logging;
use crate::host::terminal::message::Note;
use crate::host::text::quote::Quotable;
use crate::store::copy::option::NewFileOption;
use crate::store::database::archive::has_archive_name;
use crate::store::database::directory::verify_writable;
use crate::store::recovery::command::{RECOVER, recover_command};
use crate::store::recovery::journal_file::is_in_use;
use crate::store::recovery::journal_state;

/// The destination of a commit.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Destination {
    /// To the database.
    Database {
        /// `--backup`: keep a copy of the database from before the first commit here.
        backup: Option<PathBuf>,
    },
    /// `--output`: to a copy of the database, which itself stays as it is.
    Output {
        /// The copy. The first commit creates it, or the unmount if there was no commit.
        file: PathBuf,
        /// `--backup`, as above.
        backup: Option<PathBuf>,
    },
    /// `--dry-run`: only report what would be committed.
    DryRun,
}

impl Destination {
    /// Returns true if commits change the database itself.
    pub fn writes_database(&self) -> bool {
        matches!(self, Destination::Database { .. })
    }

    /// Returns the same destination with canonical paths. `point` is the mount point, if the
    /// database will be mounted.
    pub fn resolve(&self, database: &Path, point: Option<&Path>) -> Result<Destination> {
        let resolve_backup = |backup: &Option<PathBuf>| match backup {
            Some(path) => resolve_new(path, NewFileOption::Backup, database, point).map(Some),
            None => Ok(None),
        };
        Ok(match self {
            Destination::DryRun => Destination::DryRun,
            Destination::Database { backup } => {
                Destination::Database { backup: resolve_backup(backup)? }
            }
            Destination::Output { file, backup } => {
                let file = resolve_new(file, NewFileOption::Output, database, point)?;
                let backup = resolve_backup(backup)?;
                if backup.as_ref() == Some(&file) {
                    let what = format!("{} is the output and the backup", file.maybe_quote());
                    return Err(Failure::new(what, "give two names"));
                }
                Destination::Output { file, backup }
            }
        })
    }

    /// Returns the file of `--output`.
    pub fn output(&self) -> Option<&Path> {
        match self {
            Destination::Output { file, .. } => Some(file),
            _ => None,
        }
    }

    /// Returns the file of `--backup`.
    pub fn backup(&self) -> Option<&Path> {
        match self {
            Destination::Database { backup } | Destination::Output { backup, .. } => {
                backup.as_deref()
            }
            Destination::DryRun => None,
        }
    }
}

/// Returns the canonical path of the new file that `option` names. `point` is the mount point, if
/// the database will be mounted.
pub fn resolve_new(
    user_path: &Path,
    option: NewFileOption,
    database: &Path,
    point: Option<&Path>,
) -> Result<PathBuf> {
    let shown = user_path.maybe_quote();
    let absolute = resolve::absolute(user_path)
        .map_err(|e| Failure::new(format!("the {option} file {shown}: {e}"), "give a file"))?;
    let (Some(parent), Some(name)) = (absolute.parent(), absolute.file_name()) else {
        let what = format!("the {option} file {shown} is not a file name");
        return Err(Failure::new(what, "give a file"));
    };
    let cannot_create = |e: &dyn std::fmt::Display, next| {
        let parent = parent.maybe_quote();
        let what = format!("the {option} file {shown} cannot be created in {parent}: {e}");
        Failure::new(what, next)
    };
    let directory = resolve::canonical(parent)
        .map_err(|e| cannot_create(&e, "give a file in a directory that exists"))?;
    let path = directory.join(name);

    if point.is_some_and(|point| path.starts_with(point)) {
        return Err(Failure::new(
            format!("the {option} file {shown} would be inside the mount"),
            "give a file elsewhere",
        ));
    }
    if path.symlink_metadata().is_ok() || path == journal::path_of(database) {
        let advice = match option {
            NewFileOption::Output | NewFileOption::Rescue => {
                advice_for_output_with_journal(&path, database)
            }
            NewFileOption::Backup | NewFileOption::Report => None,
        };
        let what = format!("the {option} file {shown} exists already, and is never replaced");
        let move_away = || vec![Note::hint("move it away, or give another name")];
        return Err(Failure::of(what).with_all(advice.unwrap_or_else(move_away)));
    }
    verify_writable(&directory).map_err(|e| {
        let next = "give a file in a directory that you can write to";
        cannot_create(&e, next)
    })?;
    let is_plain_database = matches!(option, NewFileOption::Backup | NewFileOption::Output);
    if is_plain_database && has_archive_name(user_path) {
        logging::warn(format!(
            "despite its name, {shown} will be a plain database: boltfs writes no archives"
        ));
    }
    Ok(path)
}

/// Returns the advice for an existing output file that has a journal.
fn advice_for_output_with_journal(output: &Path, database: &Path) -> Option<Vec<Note>> {
    let journal = journal::path_of(output);
    let shown = output.maybe_quote();
    if journal.symlink_metadata().is_err() {
        return None;
    }
    if is_in_use(&journal) {
        let hint = Note::hint("a mount commits to it now: give another name, or see the mounts");
        return Some(vec![hint.run(CommandLine::new("status"))]);
    }
    let holds = Note::fact(format!("{} holds edits of an earlier mount", journal.maybe_quote()));
    if journal_state::fits(&journal, output) {
        // The earlier mount created the file by a commit, and was edited after that.
        let hint = Note::hint(format!("they belong to {shown} as it is; to recover them"));
        return Some(vec![holds, hint.run(recover_command(RECOVER, output, &journal))]);
    }
    journal_state::fits(&journal, database).then(|| {
        let recover = recover_command(RECOVER, database, &journal).path_option("--output", output);
        vec![
            holds,
            Note::step(format!("move {shown} away")),
            Note::step("mount again").run(recover),
        ]
    })
}
