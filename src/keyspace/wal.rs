//! Command-line choices about the write-ahead log (WAL) of a data directory.

use std::path::PathBuf;

/// Where the WAL of a data directory is, and how much of it is replayed.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct WalOptions {
    /// `--wal-dir`: the WAL is in this directory, not in the data directory.
    pub dir: Option<PathBuf>,
    /// `--include-uncommitted`: also replay entries that raft is not known to have committed.
    pub include_uncommitted: bool,
    /// `--ignore-wal`: use the database file alone.
    pub ignore: bool,
}
