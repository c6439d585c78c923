//! Finds the data directory for a command that takes no database file.

use std::fs;
use std::path::Path;

use os_display::Quotable;

use crate::etcd::datadir::path::parent_of_data_dirs;
use crate::etcd::directory::{DataDir, PathKind, classify};
use crate::fs::database::advice::for_path_error;
use crate::host::failure::{Failure, Result};
use crate::host::file::deleted;

/// Finds the data directory at `path`, which may have lost its database or its WAL. If the user
/// may not read the directory, the attempt to open its files says so.
///
/// # Errors
/// `path` is not a directory, or has none of etcd's files.
pub fn find_member(path: &Path) -> Result<DataDir> {
    let shown = path.maybe_quote();
    let next = "Give the data directory of each member, such as a copy of /var/lib/etcd.";
    let failure = match classify(path) {
        PathKind::DataDir | PathKind::Denied => return Ok(DataDir::at(path)),
        PathKind::Parent(children) => parent_of_data_dirs(path, &children),
        PathKind::Directory => Failure::new(format!("{shown} is not an etcd data directory"), next),
        PathKind::NoDirectory => match fs::metadata(path) {
            Ok(_) => Failure::new(
                format!(
                    "{shown} is not a directory, and several paths are compared as the members of \
                     an etcd cluster"
                ),
                format!("{next} Check database files without data directories."),
            ),
            Err(e) => Failure::new(format!("{shown}: {e}"), for_path_error(&e)),
        },
    };
    deleted::refuse(path)?;
    Err(failure)
}
