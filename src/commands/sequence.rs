//! `boltfs sequence`: prints or sets the sequence of a bucket.

use std::ffi::OsString;

use clap::Args;
use os_display::Quotable;

use super::put::run_edit;
use crate::commands::exit::SUCCESS;
use crate::commands::source_args::{EditArgs, SourceArgs};
use crate::host::failure::{Failure, Result};
use crate::host::terminal::logging::say;
use crate::host::terminal::stdout::print;
use crate::ops::direct::path::{PathEntry, each_inside, find_one};
use crate::ops::direct::refused;
use crate::ops::worktree::sequence_xattr::SEQUENCE;
use crate::store::commit::destination::Destination;
use crate::store::open_store::Store;
use crate::vfs::{Error, SetXattr};
use crate::view::ids;
use crate::view::name::{self, Decoded};

/// Print or set the sequence of a bucket
///
/// The sequence is the last ID that bbolt's NextSequence has assigned. After you add a record with
/// a new ID, raise the sequence to that ID, or the application assigns it again. In a mount the
/// sequence is the directory's attribute user.bbolt.sequence. Exit status: 0 done; 1 nothing was
/// changed.
#[derive(Debug, Args)]
#[command(after_help = "Example: boltfs sequence db cluster 14")]
#[command(mut_arg("force", |force| force.help("Set it even if IDs would be assigned twice")))]
pub struct SequenceArgs {
    #[command(flatten)]
    source: SourceArgs,

    /// The bucket, as a mount names it
    #[arg(value_name = "BUCKET")]
    bucket: OsString,

    /// The new sequence (default: print the current one)
    #[arg(value_name = "NUMBER")]
    number: Option<u64>,

    #[command(flatten)]
    edit: EditArgs,
}

impl SequenceArgs {
    /// Prints the sequence, or sets it in one transaction. Returns the exit status.
    ///
    /// # Errors
    /// Nothing was changed.
    pub fn run(self) -> Result<u8> {
        let Some(number) = self.number else {
            let store = self.source.source().open_to_look()?;
            let current = sequence(&store, &find_one(&store, &self.bucket)?)?;
            print(&format!("{current}\n"))?;
            return Ok(SUCCESS);
        };
        let status = run_edit(&self.source, &self.edit, |store| {
            let bucket = find_one(store, &self.bucket)?;
            let current = sequence(store, &bucket)?;
            if !self.edit.force {
                refuse_reuse(store, &bucket, current, number)?;
            }
            let (name, digits) = (SEQUENCE.as_bytes(), number.to_string());
            let vfs = store.vfs();
            let set = vfs.setxattr(bucket.attr.ino, name, digits.as_bytes(), SetXattr::Any);
            set.map_err(|e| refused(store, &bucket.shown(), &e))
        })?;
        // The report of the commit counts keys and buckets only.
        if status == SUCCESS && self.edit.destination() != Destination::DryRun {
            let bucket = self.bucket.maybe_quote();
            say(&format!("the sequence of {bucket} is {number}"));
        }
        Ok(status)
    }
}

fn sequence(store: &Store, bucket: &PathEntry) -> Result<u64> {
    let digits = store.vfs().getxattr(bucket.attr.ino, SEQUENCE.as_bytes());
    let number = digits.and_then(|digits| {
        let number = String::from_utf8_lossy(&digits).parse();
        number.map_err(|_| Error::Invalid)
    });
    number.map_err(|e| match e {
        Error::NoAttribute => Failure::new(
            format!("{} has no sequence", bucket.shown().maybe_quote()),
            "Name a bucket other than the root.",
        ),
        e => refused(store, &bucket.shown(), &e),
    })
}

/// Refuses a new sequence `number` from which the application would assign an ID a second time.
fn refuse_reuse(store: &Store, bucket: &PathEntry, current: u64, number: u64) -> Result<()> {
    let mut highest = current;
    let listed = each_inside(&store.vfs(), bucket, &mut |entry| {
        if let Ok(Decoded::Key(key)) = name::decode(&entry.name, false) {
            highest = highest.max(ids::ahead_of(number, &key).unwrap_or(0));
        }
        true
    });
    listed.map_err(|e| refused(store, &bucket.shown(), &e))?;
    if highest <= number {
        return Ok(());
    }
    Err(Failure::new(
        format!(
            "{} has used IDs up to {highest}: from {number} the application would assign them \
             again",
            bucket.shown().maybe_quote()
        ),
        format!("Give {highest}, or add --force."),
    ))
}
