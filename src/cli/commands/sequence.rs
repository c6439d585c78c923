//! `boltfs sequence`: prints or sets the sequence of a bucket.

use std::ffi::OsString;

use clap::Args;

use super::args::{EditArgs, ExactArgs, SnapshotFlag, SourceArgs, force_long_help};
use crate::bolt::live::Below;
use crate::cli::exit::SUCCESS;
use crate::fs::commit::destination::Destination;
use crate::host::failure::Result;
use crate::host::terminal::printer::say;
use crate::host::terminal::stdout::print;
use crate::host::text::quote::Quotable;
use crate::ops::direct::finder::Finder;
use crate::ops::direct::{sequence, target};

/// The refusal that only this command has, for the help of `--force`.
const REUSE: &str = "- the application would assign IDs twice\n";

/// Print or set the sequence of a bucket
///
/// The sequence is the last ID that bbolt's NextSequence has assigned. After you add a record with
/// a new ID, raise the sequence to that ID, or the application assigns it again. In a mount the
/// sequence is the directory's attribute user.bbolt.sequence. Exit status: 0 done; 1 nothing was
/// changed.
#[derive(Debug, Args)]
#[command(after_help = "Example: boltfs sequence db posts 14")]
#[command(mut_arg("force", |force| force.long_help(force_long_help(REUSE))))]
#[command(mut_arg("snapshot", |arg| arg.conflicts_with_all(["number"])))]
pub struct SequenceArgs {
    #[command(flatten)]
    source: SourceArgs,

    /// The bucket, as ls prints it
    #[arg(value_name = "BUCKET")]
    bucket: OsString,

    /// The new sequence (default: print the current one)
    #[arg(value_name = "NUMBER")]
    number: Option<u64>,

    #[command(flatten)]
    snapshot: SnapshotFlag,

    #[command(flatten)]
    exact: ExactArgs,

    #[command(flatten)]
    edit: EditArgs,
}

impl SequenceArgs {
    /// Prints the sequence, or sets it in one transaction. Returns the exit status.
    ///
    /// # Errors
    /// The bucket does not exist, or the new sequence is refused. Nothing was changed.
    pub fn run(self) -> Result<u8> {
        let Some(number) = self.number else {
            let paths = std::slice::from_ref(&self.bucket);
            let snapshot = self.snapshot.with_force(self.edit.force);
            let source = snapshot.source_of(&self.source, paths, Below::Nothing);
            let store = self.exact.applied_to(source).open_to_read()?;
            let current = sequence::get(&store, &Finder::new(&store, &self.bucket).one()?)?;
            print(&format!("{current}\n"))?;
            return Ok(SUCCESS);
        };
        let source = self.exact.applied_to(self.source.source());
        let status = self.edit.run(&source, |store| {
            let bucket = Finder::new(store, &self.bucket).one()?;
            target::report_spelling(store, &self.bucket, &bucket);
            sequence::set(store, &bucket, number, self.edit.force)
        })?;
        // The report of the commit counts keys and buckets only.
        if status == SUCCESS && self.edit.destination() != Destination::DryRun {
            let bucket = self.bucket.maybe_quote();
            say(format!("the sequence of {bucket} is {number}"));
        }
        Ok(status)
    }
}
