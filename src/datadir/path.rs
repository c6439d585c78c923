//! Finds the database that a path stands for: a file, a data directory or a folder with a backup.

use std::path::{Path, PathBuf};

use super::deleted;
use crate::etcd::directory::{PathKind, classify, database_in};
use crate::host::command_line::CommandLine;
use crate::host::failure::{Failure, Result};
use crate::host::file::resolve;
use crate::host::terminal::message::Note;
use crate::host::text::quote::Quotable;
use crate::store::database;
use crate::store::database::archive::openshift;
use crate::store::database::directory::no_permission;
use crate::store::database::file_type;

/// Returns the canonical path of the database at `user_path`, or of the archive or backup folder
/// that holds it.
pub fn find_file(user_path: &Path) -> Result<PathBuf> {
    find_with_advice(user_path, "check the path")
}

/// Like [`find_file`], for a mount that could create the database.
pub fn find_file_to_edit(user_path: &Path) -> Result<PathBuf> {
    find_with_advice(user_path, "check the path; --create creates an empty database")
}

fn find_with_advice(user_path: &Path, if_missing: &str) -> Result<PathBuf> {
    if resolve::canonical(user_path).is_err() {
        deleted::refuse(user_path)?;
    }
    let path = database::locate(user_path, if_missing)?;
    if path.is_dir() {
        if let Some(database) = database_in(&path) {
            return Ok(database);
        }
        if openshift::backup_in(user_path)?.is_some() {
            return Ok(path);
        }
        return Err(directory_refusal(user_path, "give a database file"));
    }

    // `snap` or `db` may be a link to another disk, where the WAL would not be found.
    if let Ok(unresolved) = resolve::absolute(user_path)
        && unresolved.ends_with("snap/db")
        && let Some(member) = unresolved.parent().and_then(Path::parent)
        && let Some(database) = database_in(member)
    {
        return Ok(database);
    }
    Ok(path)
}

/// Returns the failure for `directory`, in which no database was found. `default_advice` is
/// the advice for a directory that boltfs knows nothing about.
pub fn directory_refusal(directory: &Path, default_advice: &str) -> Failure {
    // `member` may be a link to another disk.
    let not_in_use =
        deleted::refuse(directory).and_then(|()| deleted::refuse(&directory.join("member")));
    if let Err(failure) = not_in_use {
        return failure;
    }
    let shown = directory.maybe_quote();
    let candidates = ["snap/db", "db"].map(|relative| directory.join(relative));
    let likely_database = candidates.iter().find(|path| path.is_file());
    match (classify(directory), likely_database) {
        (PathKind::Denied, _) => no_permission(directory, "read"),
        (PathKind::DataDir, _) => without_database(directory),
        (_, Some(path)) => Failure::new(
            format!("{shown} is a directory"),
            format!("did you mean {}?", path.maybe_quote()),
        ),
        (PathKind::Parent(children), None) => parent_of_data_dirs(directory, &children),
        (PathKind::Directory | PathKind::NoDirectory, None) => {
            match file_type::of_directory(directory) {
                Some((what, next)) => Failure::new(format!("{shown} is {what}"), next),
                None => Failure::new(format!("{shown} is a directory"), default_advice),
            }
        }
    }
}

/// Returns the failure for a data directory that has lost its database.
fn without_database(directory: &Path) -> Failure {
    Failure::new(
        format!("{} is an etcd data directory whose database is missing", directory.maybe_quote()),
        Note::hint("see what can be saved")
            .run(CommandLine::on("check", directory).without("--ignore-wal")),
    )
}

/// Returns the failure for `directory`, which contains the data directories `children`.
pub fn parent_of_data_dirs(directory: &Path, children: &[PathBuf]) -> Failure {
    const SHOWN: usize = 5;
    let names = children
        .iter()
        .take(SHOWN)
        .map(|child| child.maybe_quote().to_string())
        .collect::<Vec<_>>()
        .join(", ");
    let next = match children {
        [_] => format!("give the data directory in it: {names}"),
        _ => format!("give one of the data directories in it, such as: {names}"),
    };
    let shown = directory.maybe_quote();
    Failure::new(format!("{shown} is not an etcd data directory"), next)
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn a_path_that_is_not_a_database_gets_advice() {
        let temporary = tempfile::tempdir().unwrap();
        let directory = temporary.path();
        let find = |path: &Path| find_file_to_edit(path).unwrap_err().to_string();
        let missing = directory.join("missing");
        assert!(
            find(&missing).ends_with(
                "does not exist\nhint: check the path; --create creates an empty database"
            )
        );
        assert!(find(directory).ends_with("is a directory\nhint: give a database file"));
        fs::create_dir_all(directory.join("member/snap")).unwrap();
        fs::write(directory.join("member/snap/db"), "").unwrap();
        assert!(find_file_to_edit(directory).is_ok_and(|db| db.ends_with("member/snap/db")));
        assert!(find(&directory.join("member/snap")).ends_with("member/snap/db?"));
        assert!(find(Path::new("/dev/null")).starts_with("/dev/null is not a regular file\n"));
    }
}
