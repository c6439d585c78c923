//! `boltfs apply`: commits the changes in an exported directory.

use std::path::PathBuf;

use clap::Args;

use super::args::{EditArgs, LockArgs, WalArgs};
use crate::cli::programs::open_store;
use crate::datadir::path::find_file;
use crate::host::failure::Result;
use crate::ops::export::apply::{ApplyRequest, run_apply};

/// Commit the edits in an exported directory
///
/// Uses one transaction. Refuses if the database was changed since the export, unless --merge is
/// given. Stores only the changes that `boltfs status` lists, and warns of keys that still differ
/// from their files. If Git manages the directory, deleting a bucket is an unsafe edit. Exit status:
/// 0 done, or nothing to do; 1 nothing was changed.
#[derive(Debug, Args)]
#[command(after_help = "Example: boltfs apply files")]
pub struct ApplyArgs {
    /// A directory created by boltfs export
    #[arg(value_name = "DIRECTORY")]
    directory: PathBuf,

    /// Merge with changes to the database since the export, unless both changed the same key
    #[arg(long)]
    merge: bool,

    /// The database's new path, if it was moved or renamed since the export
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
    /// Commits the changes and prints the report. Returns the exit status.
    pub fn run(self) -> Result<u8> {
        let request = ApplyRequest {
            destination: self.edit.destination(),
            consent: self.edit.consent(),
            merge: self.merge,
            database: self.database.as_deref().map(find_file).transpose()?,
            opener: open_store,
            wait: self.lock.wait,
            wal: self.wal.options(),
        };
        run_apply(&self.directory, &request)
    }
}
