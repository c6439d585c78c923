//! `boltfs export`: writes a database as a directory of plain files.

use std::ffi::OsString;
use std::path::PathBuf;

use clap::Args;

use super::args::{SnapshotArgs, SourceArgs};
use crate::cli::exit::finish_copy;
use crate::host::failure::Result;
use crate::host::terminal::logging;
use crate::host::terminal::message::{Message, Note};
use crate::host::terminal::printer::say;
use crate::host::text::plural;
use crate::host::text::quote::Quotable;
use crate::ops::export::advice::apply_command;
use crate::ops::export::write::export_to;
use crate::store::database::doubt::DatabaseDoubt;

/// Write all buckets and keys as plain files
///
/// Needs no mount. The files are those that a mount would show. Edit them, then commit with `boltfs
/// apply`. Exit status: 0 done; 1 the directory was not created, or it is a copy of a damaged
/// database or etcd data directory, or of a snapshot with a wrong SHA-256.
#[derive(Debug, Args)]
#[command(after_help = "Example: boltfs export db files")]
pub struct ExportArgs {
    #[command(flatten)]
    source: SourceArgs,

    #[command(flatten)]
    snapshot: SnapshotArgs,

    /// The new directory (must not exist)
    #[arg(value_name = "DIRECTORY")]
    directory: PathBuf,

    /// Export only these buckets, as ls prints them
    #[arg(value_name = "BUCKET")]
    buckets: Vec<OsString>,

    /// Export only etcd's keys, as a mount with --etcd shows them
    #[arg(long, conflicts_with = "buckets")]
    etcd: bool,
}

impl ExportArgs {
    /// Exports the database and prints a summary. Returns the exit status.
    pub fn run(self) -> Result<u8> {
        let mut source = self.snapshot.source(&self.source);
        source.view.keys_only = self.etcd;
        let exported = export_to(&source, &self.directory, &self.buckets)?;
        let shown = self.directory.maybe_quote();
        let is_whole =
            self.buckets.is_empty() && exported.doubt != Some(DatabaseDoubt::DamagedTree);
        let extent = if is_whole { "all" } else { "a part" };
        let outcome = Message::outcome(format!(
            "{shown} has {extent} of {}: {}, {}",
            source.database.maybe_quote(),
            plural::count(exported.buckets, "bucket"),
            plural::count(exported.keys, "key"),
        ));
        let apply = apply_command(&self.directory, &source.view.wal);
        say(outcome.with(Note::hint("edit it with any tool, and commit with").run(apply)));
        exported.warning.iter().for_each(logging::warn);
        Ok(finish_copy(exported.doubt))
    }
}
