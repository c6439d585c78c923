//! `boltfs discard MOUNTPOINT`: drops what was edited; the mount goes on.

use std::path::PathBuf;

use clap::Args;

use super::exit::reported;
use super::mounted;
use crate::control::report::ControlRequest;
use crate::host::failure::Result;

/// Drop what was edited; the mount goes on
#[derive(Debug, Args)]
#[command(after_help = "Example: boltfs discard mnt")]
pub struct DiscardArgs {
    /// Where the database is mounted
    #[arg(value_name = "MOUNTPOINT")]
    point: PathBuf,
}

impl DiscardArgs {
    /// Has the process that serves the mount do it, and says what became of the edits. Returns the
    /// exit status.
    ///
    /// # Errors
    /// No database is mounted there, or the process cannot be asked.
    pub fn run(self) -> Result<u8> {
        mounted::run_order(&self.point, ControlRequest::Discard).map(reported)
    }
}
