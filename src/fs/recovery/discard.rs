//! Removes the journal of a killed mount, for `boltfs umount --discard`.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use os_display::Quotable;

use super::journal_file::{JournalFile, JournalOpenError, open};
use super::journal_state;
use crate::fs::vfs::JournalStorage;
use crate::host::failure::{Failure, Result};

/// Removes the journal that a mount of `database` has left. Returns true if there was one.
///
/// # Errors
/// The journal belongs to another user or database, or is in use. It is then left unchanged.
pub fn discard(database: &Path, journal: &Path) -> Result<bool> {
    let shown = journal.maybe_quote();
    let failure = |what: String| {
        let next = format!("It was left as it is. See what it holds: boltfs journal {shown}");
        Failure::new(what, next)
    };
    let db_owner = fs::metadata(database).map(|db| db.uid());
    let opened = open(journal, db_owner.ok()).map_err(|e| {
        failure(match e {
            JournalOpenError::NotOurs => format!("{shown} is not a journal of this user"),
            JournalOpenError::InUse => format!("{shown} is being written by another mount"),
            JournalOpenError::Open(e) => format!("{shown} cannot be opened: {e}"),
            JournalOpenError::Lock(e) => format!("{shown} cannot be locked: {e}"),
        })
    })?;
    // Locked until it is removed.
    let Some(_file) = opened else {
        return Ok(false);
    };
    if !journal_state::fits(journal, database) {
        let database = database.maybe_quote();
        return Err(failure(format!(
            "{shown} does not start from the state of {database}"
        )));
    }
    JournalFile::new(journal.to_owned())
        .remove()
        .map_err(|e| failure(format!("{shown} cannot be removed: {e}")))?;
    Ok(true)
}
