//! `boltfs rm`: deletes keys and buckets in one transaction.

use std::ffi::OsString;

use clap::Args;

use super::args::{EditArgs, SourceArgs};
use crate::host::failure::Result;
use crate::ops::direct::edit::{RemoveOptions, remove};

/// Delete keys
///
/// Needs no mount, and uses one transaction: if one path does not exist, nothing is deleted. Exit
/// status: 0 done; 1 nothing was changed.
#[derive(Debug, Args)]
#[command(after_help = "Example: boltfs rm db members/dd212e7b59732e04")]
pub struct RmArgs {
    #[command(flatten)]
    source: SourceArgs,

    /// Keys, as a mount names them; '*', '?' and '[…]' match names and key bytes
    #[arg(value_name = "PATH", required = true)]
    paths: Vec<OsString>,

    /// Also delete buckets and their contents
    #[arg(short, long)]
    recursive: bool,

    /// Ignore paths that do not exist
    #[arg(short = 'f')]
    missing: bool,

    #[command(flatten)]
    edit: EditArgs,
}

impl RmArgs {
    /// Deletes the keys and buckets and prints the report. Returns the exit status.
    ///
    /// # Errors
    /// The database cannot be opened, or a deletion is refused. Nothing was changed.
    pub fn run(self) -> Result<u8> {
        let options = RemoveOptions { recursive: self.recursive, ignore_missing: self.missing };
        self.edit.run(&self.source, |store| remove(store, &self.paths, options))
    }
}
