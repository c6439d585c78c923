//! `boltfs discard MOUNTPOINT`: discards the pending edits without unmounting.

use std::path::PathBuf;

use clap::Args;

use super::mounted;
use crate::cli::exit::reported;
use crate::fs::commit::request::ControlRequest;
use crate::host::failure::Result;

/// Discard pending edits and stay mounted
#[derive(Debug, Args)]
#[command(after_help = "Example: boltfs discard mnt")]
pub struct DiscardArgs {
    /// Where the database is mounted
    #[arg(value_name = "MOUNTPOINT")]
    point: PathBuf,
}

impl DiscardArgs {
    /// Asks the mount daemon to discard the edits, and prints its report. Returns the exit status.
    ///
    /// # Errors
    /// No database is mounted there, or the mount daemon cannot be reached.
    pub fn run(self) -> Result<u8> {
        mounted::send_request(&self.point, ControlRequest::Discard).map(reported)
    }
}
