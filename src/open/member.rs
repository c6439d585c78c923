//! Finds one of several data directories that are compared as the members of a cluster.

use std::fs;
use std::io::ErrorKind;
use std::path::Path;

use os_display::Quotable;

use crate::etcd::directory::DataDir;
use crate::host::failure::{Failure, Result};

/// Finds the data directory at `given`, which may have lost its database or its WAL.
///
/// # Errors
/// `given` is not a directory, or has none of etcd's files.
pub fn find_member(given: &Path) -> Result<DataDir> {
    let shown = given.maybe_quote();
    let next = "Give the data directory of each member, such as a copy of /var/lib/etcd.";
    match fs::metadata(given) {
        Ok(metadata) if metadata.is_dir() => {}
        Ok(_) => {
            let what = format!(
                "{shown} is not a directory, and several paths are compared as the members of \
                 an etcd cluster"
            );
            return Err(Failure::new(
                what,
                format!("{next} Check database files one at a time."),
            ));
        }
        Err(e) if e.kind() == ErrorKind::PermissionDenied => {}
        Err(e) => return Err(Failure::new(format!("{shown}: {e}"), "Check the path.")),
    }
    let candidates = [given.join("member"), given.to_owned()].map(|m| DataDir::of_member(&m));
    // An unreadable directory is reported with the others.
    let may_exist = |path: &Path| match path.try_exists() {
        Ok(exists) => exists,
        Err(e) => e.kind() == ErrorKind::PermissionDenied,
    };
    let mut candidates = candidates.into_iter();
    let found = candidates.find(|found| may_exist(&found.snap()) || may_exist(found.wal()));
    found.ok_or_else(|| Failure::new(format!("{shown} is not an etcd data directory"), next))
}
