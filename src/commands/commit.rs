//! `boltfs commit MOUNTPOINT`: commits the pending edits without unmounting.

use std::path::PathBuf;

use clap::Args;

use super::exit::reported;
use super::mounted;
use crate::control::report::ControlRequest;
use crate::host::failure::Result;

/// Commit pending edits and stay mounted
///
/// If the commit is refused, the edits stay pending. This command has no --force: to override a
/// refusal, use `boltfs umount --force`.
#[derive(Debug, Args)]
#[command(after_help = "Example: boltfs commit mnt")]
pub struct CommitArgs {
    /// Where the database is mounted
    #[arg(value_name = "MOUNTPOINT")]
    point: PathBuf,
}

impl CommitArgs {
    /// Asks the mount daemon to commit, and prints its report. Returns the exit status.
    ///
    /// # Errors
    /// No database is mounted there, or the mount daemon cannot be reached.
    pub fn run(self) -> Result<u8> {
        mounted::run_order(&self.point, ControlRequest::Commit).map(reported)
    }
}
