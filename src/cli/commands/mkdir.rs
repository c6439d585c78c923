//! `boltfs mkdir`: creates buckets in one transaction.

use std::ffi::OsString;

use clap::Args;

use super::args::{EditArgs, ExactArgs, SourceArgs};
use crate::host::failure::Result;
use crate::ops::direct::edit::{MissingBucket, make_buckets};
use crate::ops::direct::target::{path_to_create, spells_key_with_final_slash};

/// Create buckets
///
/// Needs no mount, and uses one transaction. Exit status: 0 done; 1 nothing was changed.
#[derive(Debug, Args)]
#[command(after_help = "Example: boltfs mkdir -p db notes/2026")]
pub struct MkdirArgs {
    #[command(flatten)]
    source: SourceArgs,

    /// The new buckets, as ls will print them
    #[arg(value_name = "PATH", required = true)]
    paths: Vec<OsString>,

    /// Create missing parent buckets, and accept a bucket that exists
    #[arg(short, long)]
    parents: bool,

    #[command(flatten)]
    exact: ExactArgs,

    #[command(flatten)]
    edit: EditArgs,
}

impl MkdirArgs {
    /// Creates the buckets and prints the report. Returns the exit status.
    ///
    /// # Errors
    /// The database cannot be opened, or a bucket cannot be created. Nothing was changed.
    pub fn run(self) -> Result<u8> {
        let missing =
            if self.parents { MissingBucket::Create } else { MissingBucket::SuggestParents };
        let source = self.exact.applied_to(self.source.source());
        self.edit.run(&source, |store| {
            for typed in &self.paths {
                let path = if spells_key_with_final_slash(store, typed) {
                    typed.clone()
                } else {
                    path_to_create(store, typed, self.parents, self.edit.force)?
                };
                make_buckets(store, &[path], missing)?;
            }
            Ok(())
        })
    }
}
