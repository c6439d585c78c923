//! `boltfs diff`: of a mount, of an exported directory, or of two databases.

use std::path::PathBuf;

use clap::Args;

use crate::commands::args::{LockArgs, ViewArgs};
use crate::commands::mounted;
use crate::host::failure::Result;
use crate::ops::diff::databases::run_diff_of;
use crate::ops::worktree::status;

/// Show what is pending, or how two databases differ
///
/// Text values are compared by their lines (JSON as the mount shows it). Short values that are
/// no text are shown in hex, long ones by length and SHA-256. Exit status: 0 nothing is
/// pending or different, 1 something is, 2 trouble.
#[derive(Debug, Args)]
#[command(after_help = "Example: boltfs diff mnt; boltfs diff db1 db2")]
#[command(mut_arg("raw", |raw| raw.requires("new")))]
pub struct DiffArgs {
    /// Where the database is mounted, a directory of boltfs export, or a database
    #[arg(value_name = "MOUNTPOINT")]
    old: PathBuf,

    /// Another database: show what is different there
    #[arg(value_name = "DB")]
    new: Option<PathBuf>,

    /// Only tell how much is different, in lines and bytes
    #[arg(long)]
    stat: bool,

    #[command(flatten)]
    view: ViewArgs,

    #[command(flatten)]
    lock: LockArgs,
}

impl DiffArgs {
    /// Prints what is different. Returns the exit status.
    ///
    /// # Errors
    /// Why nothing can be compared.
    pub fn run(self) -> Result<u8> {
        let (old, stat) = (&self.old, self.stat);
        match &self.new {
            Some(new) => run_diff_of(old, new, &self.view.view(), stat, self.lock.wait),
            None if status::is_exported(old) => status::run_diff(old, stat),
            None => mounted::run_diff(old, stat),
        }
    }
}
