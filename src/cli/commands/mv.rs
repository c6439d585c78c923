//! `boltfs mv`: renames a key or bucket in one transaction.

use std::ffi::OsString;

use clap::Args;

use super::args::{EditArgs, SourceArgs};
use crate::host::failure::Result;
use crate::ops::direct::edit::rename;

/// Rename or move a key or bucket
///
/// Needs no mount, and uses one transaction. An existing key TO is overwritten. Exit status: 0
/// done; 1 nothing was changed.
#[derive(Debug, Args)]
#[command(after_help = "Example: boltfs mv db cluster/note cluster/old-note")]
pub struct MvArgs {
    #[command(flatten)]
    source: SourceArgs,

    /// The key or bucket, as a mount names it
    #[arg(value_name = "FROM")]
    from: OsString,

    /// The new path, or an existing bucket to move it into
    #[arg(value_name = "TO")]
    to: OsString,

    #[command(flatten)]
    edit: EditArgs,
}

impl MvArgs {
    /// Moves the key or bucket and prints the report. Returns the exit status.
    ///
    /// # Errors
    /// The database cannot be opened, or the move is refused. Nothing was changed.
    pub fn run(self) -> Result<u8> {
        self.edit.run(&self.source, |store| rename(store, &self.from, &self.to))
    }
}
