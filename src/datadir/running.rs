//! An etcd that runs on a data directory, or waits for its lock.

use std::io;
use std::path::Path;

use super::deleted;
use crate::bolt::{CommitError, DbFile, Disk, Error, Meta, Metas};
use crate::etcd::directory::DataDir;
use crate::guard::Consent;
use crate::host::failure::{Failure, FailureKind, Result};
use crate::host::file::{new_file, openers};
use crate::host::terminal::message::Note;
use crate::host::terminal::progress::ProgressReporter;
use crate::host::text::quote::Quotable;
use crate::store::copy::{self, Model, Placement};
use crate::store::write::{Target, write};

impl DataDir {
    /// Refuses the directory if a running etcd holds its deleted database or WAL. No lock shows
    /// such an etcd: the locks are on the deleted files.
    ///
    /// # Errors
    /// As [`deleted::refuse`].
    pub fn refuse_deleted_files(&self) -> Result<()> {
        deleted::refuse(self.member())
    }

    /// Returns the failure for a WAL that a running etcd has locked. The caller has called
    /// [`refuse_deleted_files`](Self::refuse_deleted_files).
    pub fn in_use(&self) -> Failure {
        let what = format!("the WAL in {} is in use by etcd", self.wal().maybe_quote());
        let failure = Failure::of(what).with_kind(FailureKind::InUse);
        if self.database().exists() {
            return failure.with(Note::hint("stop etcd first"));
        }
        failure.with(Note::detail("its database is missing")).with_all(deleted::if_hidden(self))
    }
}

// Keeps an etcd that waits for the database's lock from starting on the replaced database.
//
// systemd and kubelet restart etcd while boltfs works. That etcd has opened the old database, and
// opens the WAL by its path once it has the lock. It would serve the old keys and append to the
// new WAL. So the old `member` gets a copy of its database, and the file that the process waits
// for is made invalid: etcd exits, and finds the new `member` at its next start.

/// If another process has the locked database `old` open, replaces the file at `path` by an
/// identical copy, and invalidates the original. Returns the copy, locked. `new_meta` is the new
/// database's meta page.
///
/// # Errors
/// The copy cannot be made, or the original cannot be invalidated. The message names the process.
pub fn replace_if_open(
    old: &DbFile,
    path: &Path,
    new_meta: &Meta,
) -> Result<Option<DbFile>, CommitError> {
    if !openers::is_open_elsewhere(old.file(), path) {
        return Ok(None);
    }
    let to_error = |why: &dyn std::fmt::Display| {
        let doing = format!(
            "keep {} off the old {} (stop it first)",
            openers::names(path),
            path.maybe_quote()
        );
        CommitError::NotCommitted(Error::io(doing, io::Error::other(why.to_string())))
    };
    if new_file::count_other_links(old.file()) > 0 {
        return Err(to_error(&"the file has hard links"));
    }
    let file = old.file().try_clone().map_err(|e| to_error(&e))?;
    let old = DbFile::from_file(file, path);
    // `write` invalidates both meta pages of the old file, and locates the second one by this page
    // size. The old and the new database can have different page sizes.
    let old_metas = old.map().ok().and_then(|map| Metas::find(&map).ok());
    let meta = Meta {
        page_size: old_metas.map_or(new_meta.page_size, |metas| metas.page_size),
        ..*new_meta
    };
    let no_progress = ProgressReporter::default();
    let replace = || -> Result<_, CommitError> {
        let new = copy::start(&old, path, 0, &no_progress)?;
        let model = Model {
            placement: Placement::OverSource { consent: Consent::NONE },
            ..Model::plain(&old)
        };
        let (locked_copy, ()) = write(Target::Copy(new, model), &no_progress, |_| Ok((meta, ())))?;
        Ok(Some(locked_copy))
    };
    replace().map_err(|e| match e {
        CommitError::NotCommitted(why) | CommitError::Unknown { why, .. } => to_error(&why),
        e => to_error(&e),
    })
}
