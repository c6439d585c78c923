//! `boltfs status`: of all mounts, of one, or of an exported directory.

use std::path::PathBuf;

use clap::Args;

use super::mounted;
use crate::host::failure::Result;
use crate::ops::worktree::status;

/// Show what is mounted and what is pending
#[derive(Debug, Args)]
#[command(after_help = "Example: boltfs status mnt")]
pub struct StatusArgs {
    /// Where the database is mounted, or a directory of boltfs export (default: all mounts)
    #[arg(value_name = "MOUNTPOINT")]
    point: Option<PathBuf>,

    /// Print .boltfs/info and the pending changes of each mount, as a JSON array
    #[arg(long)]
    json: bool,
}

impl StatusArgs {
    /// Prints what is pending. Returns the exit status.
    ///
    /// # Errors
    /// Nothing is mounted there, or not all can be told.
    pub fn run(self) -> Result<u8> {
        match &self.point {
            Some(point) if status::is_exported(point) => status::run_status(point, self.json),
            point => mounted::run_status(point.as_deref(), self.json),
        }
    }
}
