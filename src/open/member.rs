//! Finds the data directory for a command that takes no database file.

use std::fs;
use std::path::Path;

use os_display::Quotable;

use crate::etcd::directory::{DataDir, classify};
use crate::host::failure::{Failure, Result};
use crate::host::file::deleted;
use crate::keyspace::path_kind::PathKind;
use crate::store::directory::parent_of_data_dirs;

/// Finds the data directory at `given`, which may have lost its database or its WAL. If the user
/// may not read the directory, the attempt to open its files says so.
///
/// # Errors
/// `given` is not a directory, or has none of etcd's files.
pub fn find_member(given: &Path) -> Result<DataDir> {
    let shown = given.maybe_quote();
    let next = "Give the data directory of each member, such as a copy of /var/lib/etcd.";
    let failure = match classify(given) {
        PathKind::DataDir | PathKind::Denied => return Ok(DataDir::at(given)),
        PathKind::Parent(children) => parent_of_data_dirs(given, &children),
        PathKind::Directory => Failure::new(format!("{shown} is not an etcd data directory"), next),
        PathKind::NoDirectory => match fs::metadata(given) {
            Ok(_) => Failure::new(
                format!(
                    "{shown} is not a directory, and several paths are compared as the members of \
                     an etcd cluster"
                ),
                format!("{next} Check database files without data directories."),
            ),
            Err(e) => Failure::new(format!("{shown}: {e}"), "Check the path."),
        },
    };
    deleted::refuse(given)?;
    Err(failure)
}
