//! A single transaction of a command without a mount: to the database, to a copy, or as a dry run.
//!
//! 1. The database is locked and checked.
//! 2. The backup is created, if one was requested.
//! 3. The transaction is written, and verified before its meta page is written. An etcd snapshot is
//!    replaced by a new file, as its hash must match at every moment.

use std::path::{Path, PathBuf};
use std::time::Duration;

use os_display::Quotable;

use crate::bolt::check::Report;
use crate::bolt::{CommitError, Committed, DbFile, Disk, Error, OpenOptions, Snapshot};
use crate::host::failure::{Failure, Result};
use crate::host::process::signals;
use crate::host::terminal::progress::Progress;
use crate::store::commit::destination::{NewFileOption, resolve_new};
use crate::store::commit::dry_run::DryRunDisk;
use crate::store::commit::errors::space_advice;
use crate::store::commit::output_lock;
use crate::store::copy::snapshot_hash::{self, SnapshotHash, WRONG_HASH};
use crate::store::copy::{self, Placement};
use crate::store::database::{self, OpenDatabase, OpenMode};
use crate::store::doubt::Doubts;
use crate::store::proof::{ExtraCheck, VerifyingDisk};
use crate::store::recovery::{refuse_if_journal_exists, warn_of_edits};

type CommitResult = std::result::Result<Committed, CommitError>;

/// The database and the destination of a command's transaction.
#[derive(Debug, Clone)]
pub struct TransactionRequest {
    /// The database, as given.
    pub database: PathBuf,
    /// The meta page (0 or 1) to start from; `None` for the newer state.
    pub meta: Option<u8>,
    /// The path for a copy of the database from before the transaction.
    pub backup: Option<PathBuf>,
    /// Path of a new copy that gets the transaction; the database itself is then not modified.
    pub output: Option<PathBuf>,
    /// Only report what would be done.
    pub dry_run: bool,
    /// Write even if that destroys a newer commit whose meta page is damaged.
    pub force: bool,
    /// How long to wait for the database's lock.
    pub wait: Duration,
}

/// A locked and checked database that gets one transaction.
pub struct Transaction {
    file: DbFile,
    /// The state that the transaction starts from.
    pub base: Snapshot,
    /// The findings of the check of `base`.
    pub report: Report,
    backup: Option<PathBuf>,
    output: Option<PathBuf>,
    dry_run: bool,
    /// Shows the progress on the terminal.
    pub progress: Progress,
}

/// The result of a transaction.
pub struct TransactionResult {
    /// The transaction.
    pub committed: Committed,
    /// Notes for the user.
    pub notes: Vec<String>,
}

impl Transaction {
    /// Opens and checks the database. `open` opens and locks a path in the given mode.
    ///
    /// # Errors
    /// The database cannot be used, or a requested file cannot be created.
    pub fn open(
        request: &TransactionRequest,
        open: impl FnOnce(&Path, OpenMode, OpenOptions) -> Result<(OpenDatabase, Doubts)>,
    ) -> Result<Transaction> {
        signals::survive_limits();
        let path = database::find(&request.database)?;
        let resolve = |file: &Option<PathBuf>, option| match file {
            Some(file) => resolve_new(file, option, &path, None).map(Some),
            None => Ok(None),
        };
        let backup = resolve(&request.backup, NewFileOption::Backup)?;
        let output = resolve(&request.output, NewFileOption::Output)?;
        if output.is_some() && output == backup {
            let what = "the output and the backup are the same file";
            return Err(Failure::new(what, "Give two names."));
        }

        let mode = if request.dry_run || output.is_some() {
            OpenMode::Read
        } else {
            OpenMode::Write
        };
        let options = OpenOptions {
            meta: request.meta,
            allow_truncated: true,
        };
        let (
            OpenDatabase {
                file,
                snapshot: base,
            },
            doubts,
        ) = open(&path, mode, options)?;
        if !request.dry_run {
            refuse_if_journal_exists(output.as_deref().unwrap_or(&path))?;
        }
        if output.is_some() {
            warn_of_edits(&path);
        }

        let progress = Progress::shown(&path);
        let report = doubts.check(&base, &progress);
        if base.map().has_lost_any() {
            return Err(commit_failure(
                &path,
                &CommitError::NotCommitted(Error::lost()),
            ));
        }
        Ok(Transaction {
            file,
            base,
            report,
            backup,
            output,
            dry_run: request.dry_run,
            progress,
        })
    }

    /// Returns the path of the database.
    pub fn path(&self) -> &Path {
        self.file.path()
    }

    /// Returns the open database.
    pub fn file(&self) -> &DbFile {
        &self.file
    }

    /// Returns the file of `--output`.
    pub fn output(&self) -> Option<&Path> {
        self.output.as_deref()
    }

    /// Returns the path of the file that gets the transaction.
    pub fn target(&self) -> &Path {
        self.output.as_deref().unwrap_or(self.file.path())
    }

    /// Returns true if nothing is to be written.
    pub fn is_dry_run(&self) -> bool {
        self.dry_run
    }

    /// Returns true if the transaction changes the database, and no backup was requested.
    pub fn loses_original(&self) -> bool {
        !self.dry_run && self.output.is_none() && self.backup.is_none()
    }

    /// Copies the database as it is to the new file `place`.
    ///
    /// # Errors
    /// The file cannot be created.
    pub fn back_up(&self, place: &Path) -> Result<()> {
        self.copy_to(place, NewFileOption::Backup)
    }

    /// Creates the file of `--output` when there is nothing to write: the user expects it.
    ///
    /// # Errors
    /// Another mount has claimed the file, or it cannot be created.
    pub fn copy_unchanged(&self) -> Result<()> {
        if let Some(output) = &self.output
            && !self.dry_run
        {
            let _claim = output_lock::claim(output)?;
            self.copy_to(output, NewFileOption::Output)?;
        }
        Ok(())
    }

    /// Runs `write`, which commits to the disk that it receives. The new state must pass the
    /// consistency check and `extra_check`. In a dry run nothing is written.
    ///
    /// # Errors
    /// The backup, a write or the verification failed. Nothing was committed, unless the message
    /// calls the outcome unknown.
    pub fn commit(
        &self,
        write: impl Fn(&dyn Disk) -> CommitResult,
        extra_check: &ExtraCheck<'_>,
    ) -> Result<TransactionResult> {
        let mut notes = Vec::new();
        if self.dry_run {
            let cannot_read = |e| CommitError::NotCommitted(Error::io("read it", e));
            let committed = DryRunDisk::new(&self.file)
                .map_err(cannot_read)
                .and_then(|disk| write(&disk))
                .map_err(|e| commit_failure(self.path(), &e))?;
            return Ok(TransactionResult { committed, notes });
        }
        if let Some(backup) = &self.backup {
            self.back_up(backup)?;
            notes.push(format!(
                "the database as it was before is kept in {}",
                backup.maybe_quote()
            ));
        }

        let trailer = snapshot_hash::of(&self.base, &self.progress);
        let replaces_file = self.output.is_none() && trailer != SnapshotHash::None;
        let write_verified = |disk: &dyn Disk| {
            let disk =
                VerifyingDisk::over(disk, &self.base, &self.report, extra_check, &self.progress);
            disk.explain_refusal(write(&disk))
        };
        if replaces_file && let Some(note) = copy::note_other_names(self.file.file(), self.path()) {
            notes.push(note);
        }
        let committed = if self.output.is_some() {
            self.write_copy(trailer, Placement::NewName, write_verified)?
        } else if replaces_file {
            self.write_copy(trailer, Placement::OverSource, write_verified)?
        } else {
            write_verified(&self.file).map_err(|e| commit_failure(self.target(), &e))?
        };
        if trailer == SnapshotHash::Wrong {
            notes.push(format!(
                "{WRONG_HASH}, and is left out: restore needs --skip-hash-check"
            ));
        }
        Ok(TransactionResult { committed, notes })
    }

    /// Copies the database as it is.
    fn copy_to(&self, file: &Path, option: NewFileOption) -> Result<()> {
        copy::unchanged(&self.file, file, option, &self.progress)
    }

    fn write_copy(
        &self,
        trailer: SnapshotHash,
        placement: Placement,
        write: impl Fn(&dyn Disk) -> CommitResult,
    ) -> Result<Committed> {
        let _claim = match &self.output {
            Some(output) => output_lock::claim(output)?,
            None => None,
        };
        let source = &self.file;
        let copy_and_commit = || {
            let min_len = 0;
            let new = copy::start(source, self.target(), min_len, &self.progress)?;
            let committed = write(&new.file).map_err(copy::abandoned)?;
            new.finish(
                source.file(),
                &committed.meta,
                trailer,
                placement,
                &self.progress,
            )?;
            Ok(committed)
        };
        copy_and_commit().map_err(|e| commit_failure(self.target(), &e))
    }
}

fn commit_failure(path: &Path, e: &CommitError) -> Failure {
    let advice = match e {
        CommitError::NotCommitted(Error::Io { source, .. })
        | CommitError::Unknown {
            why: Error::Io { source, .. },
            ..
        } => space_advice(source),
        _ => None,
    };
    let next = match (advice, e) {
        (Some(advice), _) => advice.to_owned(),
        (None, CommitError::Unknown { .. }) => format!(
            "Its disk fails: copy the file to another one, and see what it holds with `boltfs \
             check {}`.",
            path.maybe_quote()
        ),
        (None, _) => "Try it on a copy: --output FILE.".to_owned(),
    };
    Failure::new(format!("{}: {e}", path.maybe_quote()), next)
}
