//! `boltfs apply`: commits the changes in an exported directory.

use std::path::PathBuf;

use clap::Args;

use super::args::{LockArgs, WalArgs};
use super::source_args::EditArgs;
use crate::host::failure::Result;
use crate::ops::worktree::apply::{ApplyRequest, run_apply};

/// Commit what was edited in an exported directory
///
/// In one transaction. It is refused if the database was changed since the export. Exit status:
/// 0 done, or nothing to do; 1 nothing was changed.
#[derive(Debug, Args)]
#[command(after_help = "Example: boltfs apply files")]
pub struct ApplyArgs {
    /// A directory that boltfs export has made
    #[arg(value_name = "DIRECTORY")]
    directory: PathBuf,

    /// Commit also if the database was changed since, but not in the same places
    #[arg(long)]
    merge: bool,

    /// Where the database is now, if it was moved or renamed since
    #[arg(long, value_name = "DB")]
    database: Option<PathBuf>,

    #[command(flatten)]
    edit: EditArgs,

    #[command(flatten)]
    wal: WalArgs,

    #[command(flatten)]
    lock: LockArgs,
}

impl ApplyArgs {
    /// Commits what was changed in the directory since its export, and says so. Returns the exit
    /// status.
    ///
    /// # Errors
    /// Those of [`run_apply`].
    pub fn run(self) -> Result<u8> {
        let request = ApplyRequest {
            destination: self.edit.destination(),
            force: self.edit.force,
            merge: self.merge,
            database: self.database,
            wait: self.lock.wait,
            wal: self.wal.options(),
        };
        run_apply(&self.directory, &request)
    }
}
