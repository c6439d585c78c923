//! The options with which a command opens a database.

use std::path::Path;
use std::time::Duration;

use super::source::SnapshotRead;
use crate::bolt::{DbFile, OpenOptions};
use crate::datadir::deleted;
use crate::datadir::path::find_file;
use crate::fs::program::wal::WalOptions;
use crate::guard::{Consent, rules};
use crate::host::failure::Result;
use crate::store::copy::in_use::TemporaryCopy;
use crate::store::copy::limits::CopyLimits;
use crate::store::database::{self, OpenMode};

/// The purpose for which a command opens a database.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Access {
    /// Shows the database. If the WAL cannot be replayed, the file alone is shown, with a warning.
    Read,
    /// Like `Read`, for the older revisions too, which a state that is rebuilt from pages lacks.
    ReadHistory,
    /// Copies the database. The copy must not lack the WAL's writes.
    Copy,
    /// Commits edits to a copy of the database, or to nothing.
    EditCopy,
    /// Rewrites or replaces the file. Takes the exclusive lock.
    Rewrite,
    /// Commits edits, which in a data directory makes a new `member`. Takes the exclusive lock.
    Edit,
}

impl Access {
    /// Returns true if the command writes to the database or replaces it.
    pub(super) fn writes(self) -> bool {
        matches!(self, Access::Rewrite | Access::Edit)
    }

    /// Returns the mode in which the database file is opened and locked.
    pub(super) fn open_mode(self) -> OpenMode {
        if self.writes() { OpenMode::Write } else { OpenMode::Read }
    }

    /// Returns true if the command only shows the database.
    pub(super) fn only_shows(self) -> bool {
        matches!(self, Access::Read | Access::ReadHistory)
    }
}

/// The depth to which a data directory is diagnosed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Depth {
    /// Every record is read, and compared with the WAL.
    #[default]
    Full,
    /// As `Full`, unless the directory is large and the end of its database matches the WAL.
    Quick,
    /// The caller has diagnosed the directory, or audits what it takes from it.
    Skip,
}

/// The handling of the WAL entries that the database file lacks.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum WalMode {
    /// The entries are replayed, as etcd does at its start.
    Replay,
    /// The command works on the pages of the file alone, and says how many writes it leaves out.
    Leave,
    /// The command replays a WAL itself.
    Given,
}

/// The options of a command that say how to open its database.
#[derive(Debug, Clone, Default)]
pub struct Options {
    /// The meta page to read, and whether the file may be truncated.
    pub state: OpenOptions,
    /// How long to wait for the lock.
    pub wait: Duration,
    /// Reads a temporary copy, since the database may be in use. Has no effect on writes.
    pub snapshot: Option<SnapshotRead>,
    /// The location of the WAL, and how much of the WAL to replay.
    pub wal: WalOptions,
    /// With [`Access::Rewrite`], the file is kept as it is under another name. So a newer commit whose
    /// meta page is damaged is not destroyed.
    pub keeps_original: bool,
    /// With [`Access::Edit`], the command commits at once. So the database of a data directory is
    /// copied for the new `member` while it is diagnosed.
    pub commits_at_once: bool,
    /// With [`WalMode::Leave`], the command has examined the whole data directory, and its WAL stays
    /// in place. So no write is left out.
    pub covers_wal: bool,
    /// The depth of the diagnosis of a data directory.
    pub depth: Depth,
    /// The options that override refusals.
    pub consent: Consent,
    /// Lets a copy take the space that is reserved for a running application.
    pub uses_reserve: bool,
}

impl Options {
    /// Returns the file to work on for the database at `path`: the locked file, or its temporary copy.
    pub(super) fn acquire(&self, path: &Path, mode: OpenMode) -> Result<DbFile> {
        match self.temporary_copy(path, mode) {
            Some(copy) => copy.map(|copy| copy.file),
            None if mode == OpenMode::Write && !self.consent.overrides(rules::HIDDEN_WRITER) => {
                database::lock_unused(path, self.wait).map_err(deleted::lock_failure)
            }
            None => database::lock(path, mode, self.wait).map_err(deleted::lock_failure),
        }
    }

    /// Returns the temporary copy of the database at `path`, if the command reads one.
    pub(super) fn temporary_copy(
        &self,
        path: &Path,
        mode: OpenMode,
    ) -> Option<Result<TemporaryCopy>> {
        let snapshot = self.snapshot.as_ref().filter(|_| mode == OpenMode::Read)?;
        Some(snapshot.copy(path, self.copy_limits()))
    }

    /// Returns the limits for a copy of a database in use.
    pub(super) fn copy_limits(&self) -> CopyLimits {
        CopyLimits {
            patience: self.wait,
            wal_dir: self.wal.dir.clone(),
            uses_reserve: self.uses_reserve,
        }
    }

    /// Verifies that a new database `output` leaves its reserve to the application that has the
    /// database or data directory `user_path` open.
    pub fn verify_room_for_output(&self, user_path: &Path, output: &Path) -> Result<()> {
        // The command itself reports a database that is missing, or is locked.
        match self.snapshot.as_ref().and_then(|_| find_file(user_path).ok()) {
            Some(path) => self.copy_limits().verify_room_for_output(&path, output),
            None => Ok(()),
        }
    }
}
