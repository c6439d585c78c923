//! Command-line choices about the write-ahead log (WAL) of a data directory.

use std::path::{Path, PathBuf};

use crate::host::text::quote::Quotable;

/// The location of a data directory's WAL, and how much of the WAL is replayed.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct WalOptions {
    /// `--wal-dir`: the WAL is in this directory, not in the data directory.
    pub dir: Option<PathBuf>,
    /// `--include-uncommitted`: also replay entries that raft is not known to have committed.
    pub include_uncommitted: bool,
    /// `--keep-later`: in a damaged directory, keep the writes after one that is lost.
    pub keep_later: bool,
    /// `--ignore-wal`: use the database file alone.
    pub ignore: bool,
}

impl WalOptions {
    /// Returns the options for a printed command that replaces the WAL. If these options skip
    /// entries, the command includes them: their clients may have had an answer.
    #[must_use]
    pub fn keeping_skipped(&self, has_skipped: bool) -> WalOptions {
        WalOptions { include_uncommitted: self.include_uncommitted || has_skipped, ..self.clone() }
    }

    /// Returns the command line that runs `subcommand` on `path` with these options.
    pub fn command(&self, subcommand: &str, path: &Path) -> String {
        let line = format!("boltfs {subcommand} {} {}", path.maybe_quote(), self.typed());
        line.trim_end().to_owned()
    }

    /// Returns the options as they are typed, each followed by a space.
    pub fn typed(&self) -> String {
        let mut typed = String::new();
        if let Some(dir) = &self.dir {
            typed += &format!("--wal-dir {} ", dir.maybe_quote());
        }
        if self.include_uncommitted {
            typed += "--include-uncommitted ";
        }
        if self.keep_later {
            typed += "--keep-later ";
        }
        if self.ignore {
            typed += "--ignore-wal ";
        }
        typed
    }
}
