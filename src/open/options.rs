//! The options with which a command opens a database.

use std::time::Duration;

use crate::bolt::OpenOptions;
use crate::keyspace::wal::WalOptions;

/// The purpose for which a command opens a database.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Access {
    /// Shows the database. If the WAL cannot be replayed, the file alone is shown, with a warning.
    Read,
    /// Copies the database. The copy must not lack the WAL's writes.
    Copy,
    /// Rewrites or replaces the file. Takes the exclusive lock.
    Rewrite,
    /// Commits edits, which in a data directory makes a new `member`. Takes the exclusive lock.
    Edit,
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
    /// The location of the WAL, and how much of the WAL to replay.
    pub wal: WalOptions,
    /// Lets [`Access::Rewrite`] overwrite a commit whose meta page is damaged: the user has forced
    /// it, or the command keeps the old file. See [`lost_commit`].
    pub overwrite_lost_commit: bool,
}
