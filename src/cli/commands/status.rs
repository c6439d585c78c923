//! `boltfs status`: shows the state of all mounts, of one mount, or of an exported directory.

use std::path::PathBuf;

use clap::Args;

use super::mounted;
use crate::cli::programs::open_store;
use crate::host::failure::Result;
use crate::ops::export::status;

/// Show mounts and their pending changes
#[derive(Debug, Args)]
#[command(after_help = "Example: boltfs status mnt")]
pub struct StatusArgs {
    /// Mount point, or directory created by boltfs export (default: all mounts)
    #[arg(value_name = "MOUNTPOINT")]
    point: Option<PathBuf>,

    /// Print .boltfs/info and the pending changes of each mount, as a JSON array
    #[arg(long)]
    json: bool,
}

impl StatusArgs {
    /// Prints the status. Returns the exit status.
    pub fn run(self) -> Result<u8> {
        match &self.point {
            Some(point) if status::is_exported(point) => {
                status::run_status(point, open_store, self.json)
            }
            point => mounted::run_status(point.as_deref(), self.json),
        }
    }
}
