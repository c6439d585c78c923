//! `boltfs diff`: compares two databases, or shows the pending changes of a mount or an export.

use std::path::PathBuf;

use clap::Args;

use crate::commands::args::{LockArgs, NameStyleArgs, ViewArgs};
use crate::commands::mounted;
use crate::commands::source_args::SnapshotArgs;
use crate::host::failure::Result;
use crate::ops::diff::databases::DatabaseDiff;
use crate::ops::worktree::status;

/// Show pending changes, or compare two databases
///
/// Text values are compared line by line (JSON as a mount shows it), and binary values field by
/// field if boltfs can decode them. Other values are shown in hex, or by length and SHA-256 if they
/// are long. Exit status: 0 no differences, 1 differences, 2 error.
#[derive(Debug, Args)]
#[command(after_help = "Example: boltfs diff mnt; boltfs diff db1 db2")]
#[command(mut_arg("raw", |raw| raw.requires("new")))]
#[command(mut_arg("name_style", |names| names.requires("new")))]
#[command(mut_arg("snapshot", |snapshot| snapshot.requires("new")))]
pub struct DiffArgs {
    /// Mount point, directory created by boltfs export, or database
    #[arg(value_name = "MOUNTPOINT")]
    old: PathBuf,

    /// A second database, to compare with the first
    #[arg(value_name = "DB")]
    new: Option<PathBuf>,

    /// Show only the number of changed lines and bytes
    #[arg(long)]
    stat: bool,

    #[command(flatten)]
    snapshot: SnapshotArgs,

    #[command(flatten)]
    view: ViewArgs,

    #[command(flatten)]
    names: NameStyleArgs,

    #[command(flatten)]
    lock: LockArgs,
}

impl DiffArgs {
    /// Prints the differences. Returns the exit status.
    ///
    /// # Errors
    /// A database cannot be read, or the path is neither a mount nor an exported directory.
    pub fn run(self) -> Result<u8> {
        let old = &self.old;
        let stat = self.stat;
        let view = self.names.applied_to(self.view.view());
        match &self.new {
            Some(new) => {
                let diff = DatabaseDiff {
                    old,
                    new,
                    view: &view,
                    stat,
                    wait: self.lock.wait,
                    snapshot: self.snapshot.snapshot,
                };
                diff.run()
                    .map_err(|failure| self.snapshot.add_snapshot_hint(failure))
            }
            None if status::is_exported(old) => status::run_diff(old, self.view.values, stat),
            None => mounted::run_diff(old, self.view.values, stat),
        }
    }
}
