//! The refusals for a data directory on which etcd is running.

use std::path::Path;

use os_display::Quotable;

use crate::etcd::directory::DataDir;
use crate::fs::program::wal::WalOptions;
use crate::host::failure::{Failure, FailureKind, Result};
use crate::host::file::deleted;

/// Adds `--wal-dir` to the commands that `failure` advises for the locked `database`. Without the
/// option, a copy would lack the writes that are only in the WAL.
pub fn with_wal_dir(failure: Failure, database: &Path, wal: &WalOptions) -> Failure {
    let Some(dir) = &wal.dir else {
        return failure;
    };
    let words = format!("snapshot {} ", database.maybe_quote());
    failure.with_words_after(&words, &format!("--wal-dir {} ", dir.maybe_quote()))
}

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
        let next = if self.database().exists() {
            "Stop etcd first.".to_owned()
        } else {
            format!("Its database is missing. {}", deleted::IF_HIDDEN)
        };
        Failure::new(what, next).with_kind(FailureKind::InUse)
    }
}
