//! Explains why a directory cannot be opened as a database, or cannot be written to.

use std::path::{Path, PathBuf};

use os_display::Quotable;
use rustix::fs::Access;

use super::file_type;
use crate::host::failure::{Failure, FailureKind};
use crate::host::file::deleted;
use crate::keyspace::path_kind::PathKind;
use crate::keyspace::wal::WalOptions;
use crate::programs;

/// Returns the failure for `directory`, in which no database was found. `default_advice` is
/// the advice for a directory that boltfs knows nothing about.
pub fn refusal(directory: &Path, default_advice: &str) -> Failure {
    // `member` may be a link to another disk.
    let not_in_use =
        deleted::refuse(directory).and_then(|()| deleted::refuse(&directory.join("member")));
    if let Err(failure) = not_in_use {
        return failure;
    }
    let shown = directory.maybe_quote();
    let candidates = ["snap/db", "db"].map(|relative| directory.join(relative));
    let likely_database = candidates.iter().find(|path| path.is_file());
    match (programs::classify(directory), likely_database) {
        (PathKind::Denied, _) => no_permission(directory, "read"),
        (PathKind::DataDir, _) => without_database(directory, &WalOptions::default()),
        (_, Some(path)) => Failure::new(
            format!("{shown} is a directory"),
            format!("Did you mean {}?", path.maybe_quote()),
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
pub fn without_database(directory: &Path, wal: &WalOptions) -> Failure {
    Failure::new(
        format!(
            "{} is an etcd data directory whose database is missing",
            directory.maybe_quote()
        ),
        format!("See what can be saved: {}", wal.command("check", directory)),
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
        [_] => format!("Give the data directory in it: {names}"),
        _ => format!("Give one of the data directories in it, such as: {names}"),
    };
    let shown = directory.maybe_quote();
    Failure::new(format!("{shown} is not an etcd data directory"), next)
}

/// Verifies that the user may create files in `directory`.
///
/// # Errors
/// As [`verify_access`].
pub fn verify_writable(directory: &Path) -> Result<(), &'static str> {
    verify_access(directory, Access::WRITE_OK | Access::EXEC_OK)
}

/// Verifies that the user has this `access` to `directory`.
///
/// # Errors
/// The description of the errno, without its number: "Permission denied".
pub fn verify_access(directory: &Path, access: Access) -> Result<(), &'static str> {
    rustix::fs::access(directory, access)
        .map_err(|e| nix::errno::Errno::from_raw(e.raw_os_error()).desc())
}

/// Returns the failure for a `path` that the user may not access. `how` completes "cannot be".
pub fn no_permission(path: &Path, how: &str) -> Failure {
    Failure::new(
        format!("{} cannot be {how}: permission denied", path.maybe_quote()),
        "Run boltfs as a user with access (sudo boltfs …), or work on a copy that you own.",
    )
    .with_kind(FailureKind::PermissionDenied)
}
