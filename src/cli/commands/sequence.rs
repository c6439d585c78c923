//! `boltfs sequence`: prints or sets the sequence of a bucket.

use std::ffi::OsString;
use std::path::Path;

use clap::Args;

use super::args::{EditArgs, ExactArgs, SnapshotFlag, SourceArgs, force_long_help};
use super::mounted;
use crate::bolt::live::Below;
use crate::cli::aliases::{is_certainly_database, see_help};
use crate::cli::exit::{SUCCESS, USAGE};
use crate::cli::programs::open_store;
use crate::guard::{Consent, rules};
use crate::host::failure::Result;
use crate::host::terminal::message::Message;
use crate::host::terminal::printer::say;
use crate::host::terminal::stdout::print;
use crate::host::text::quote::Quotable;
use crate::ops::direct::finder::Finder;
use crate::ops::direct::{sequence, target};
use crate::ops::export;
use crate::store::commit::destination::Destination;

/// Print or set the sequence of a bucket
///
/// The sequence is the last ID that bbolt's NextSequence has assigned. A commit raises it to the
/// highest new ID, unless you have stated 0, or the bucket had keys and the sequence 0. In a mount
/// or an export, give the bucket's directory in place of DB and BUCKET; the new sequence is
/// committed with the other edits. Exit status: 0 done; 1 nothing was changed.
#[derive(Debug, Args)]
#[command(override_usage = "boltfs sequence [OPTIONS] <DB> <BUCKET> [NUMBER]\n       \
    boltfs sequence [--force] <DIR/BUCKET> [NUMBER]")]
#[command(after_help = "Example: boltfs sequence db posts 14")]
#[command(mut_arg("force", |force| force.long_help(force_long_help(&[rules::REUSED_IDS]))))]
#[command(mut_arg("snapshot", |arg| arg.conflicts_with_all(["number"])))]
pub struct SequenceArgs {
    #[command(flatten)]
    source: SourceArgs,

    /// The bucket, as ls prints it
    #[arg(value_name = "BUCKET")]
    bucket: Option<OsString>,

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
    /// Prints the sequence, or sets it. Returns the exit status.
    ///
    /// # Errors
    /// The bucket does not exist, or the new sequence is refused. Nothing was changed.
    pub fn run(self) -> Result<u8> {
        // A value in a mount or an export can itself be a database.
        let first = &self.source.database;
        if mounted::is_in_mount(first) {
            if !is_certainly_database(first) {
                return self.run_in_directory(mounted::run_sequence);
            }
        } else if !is_certainly_database(first) && export::sequence::is_in_export(first) {
            let run = |bucket: &Path, number, consent| {
                export::sequence::run(bucket, number, consent, open_store)
            };
            return self.run_in_directory(run);
        }
        match &self.bucket {
            Some(path) => self.run_on_database(path),
            None => Ok(usage_error("the bucket is missing after the database")),
        }
    }

    /// Runs `boltfs sequence DIR/BUCKET [NUMBER]`, whose number is the second operand.
    fn run_in_directory(
        &self,
        run: impl FnOnce(&Path, Option<u64>, Consent) -> Result<()>,
    ) -> Result<u8> {
        let parsed = self.bucket.as_ref().map(|text| text.to_string_lossy().parse()).transpose();
        let (Ok(number), None) = (parsed, self.number) else {
            return Ok(usage_error(
                "in a mount or an export, give DIR/BUCKET as one path, and then the number",
            ));
        };
        if self.edit.destination() != (Destination::Database { backup: None }) {
            return Ok(usage_error(
                "--backup, --output and --dry-run must be given to the mount itself, or to apply",
            ));
        }
        run(&self.source.database, number, self.edit.consent())?;
        Ok(SUCCESS)
    }

    fn run_on_database(&self, path: &OsString) -> Result<u8> {
        let Some(number) = self.number else {
            let paths = std::slice::from_ref(path);
            let snapshot = self.snapshot.with_force(self.edit.force);
            let source = snapshot.source_of(&self.source, paths, Below::Nothing);
            let store = self.exact.applied_to(source).open_to_read()?;
            let current = sequence::get(&store, &Finder::new(&store, path).one()?)?;
            print(&format!("{current}\n"))?;
            return Ok(SUCCESS);
        };
        let source = self.exact.applied_to(self.source.source());
        let status = self.edit.run(&source, |store| {
            let bucket = Finder::new(store, path).one()?;
            target::report_spelling(store, path, &bucket);
            sequence::set(store, &bucket, number, self.edit.consent())
        })?;
        // The report of the commit counts keys and buckets only.
        if status == SUCCESS && self.edit.destination() != Destination::DryRun {
            let bucket = path.maybe_quote();
            say(format!("the sequence of {bucket} is {number}"));
        }
        Ok(status)
    }
}

/// Prints an error in the operands that the argument parser cannot see. Returns the exit status.
fn usage_error(what: &str) -> u8 {
    say(Message::error(what).with(see_help("sequence")));
    USAGE
}
