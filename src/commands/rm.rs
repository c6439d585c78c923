//! `boltfs rm`: deletes keys and buckets in one transaction.

use std::ffi::OsString;

use clap::Args;

use super::source_args::{EditArgs, SourceArgs};
use crate::host::failure::Result;
use crate::ops::direct::edit::remove;

/// Delete keys
///
/// Without a mount, in one transaction: all of them, or none if one is not there. Exit status:
/// 0 done; 1 nothing was changed.
#[derive(Debug, Args)]
#[command(after_help = "Example: boltfs rm db members/dd212e7b59732e04")]
pub struct RmArgs {
    #[command(flatten)]
    source: SourceArgs,

    /// Keys, as a mount names them; '*', '?' and '[…]' match names
    #[arg(value_name = "PATH", required = true)]
    paths: Vec<OsString>,

    /// Delete buckets too, with all that is in them
    #[arg(short, long)]
    recursive: bool,

    /// Do not mind a PATH where nothing is
    #[arg(short = 'f')]
    missing: bool,

    #[command(flatten)]
    edit: EditArgs,
}

impl RmArgs {
    /// Deletes keys and buckets, and says so. Returns the exit status.
    ///
    /// # Errors
    /// Nothing was changed.
    pub fn run(self) -> Result<u8> {
        self.edit.run(&self.source, |store| {
            remove(store, &self.paths, self.recursive, self.missing)
        })
    }
}
