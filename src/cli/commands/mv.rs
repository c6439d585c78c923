//! `boltfs mv`: renames or moves keys and buckets in one transaction.

use std::ffi::OsString;

use clap::Args;

use super::args::{EditArgs, ExactArgs, SourceArgs};
use crate::host::failure::Result;
use crate::ops::direct::edit::rename;
use crate::value::editable::Values;

/// Rename or move a key or bucket
///
/// Needs no mount, and uses one transaction. An existing key is overwritten. With several sources,
/// or with a key and a final slash, TO must be a bucket. Exit status: 0 done; 1 nothing was changed.
#[derive(Debug, Args)]
#[command(after_help = "Example: boltfs mv db users/bob users/robert")]
#[command(override_usage = "boltfs mv [OPTIONS] <DB> <FROM>... <TO>")]
pub struct MvArgs {
    #[command(flatten)]
    source: SourceArgs,

    /// Keys and buckets, as ls prints them; '*', '?' and '[…]' match names and key bytes
    #[arg(value_name = "FROM")]
    from: OsString,

    // Also has all sources but the first. If `from` were the list, clap would reject an option
    // between the paths.
    /// The last path: the new path, or an existing bucket to move the others into
    #[arg(value_name = "TO", required = true)]
    rest: Vec<OsString>,

    #[command(flatten)]
    exact: ExactArgs,

    #[command(flatten)]
    edit: EditArgs,
}

impl MvArgs {
    /// Moves the keys and buckets and prints the report. Returns the exit status.
    ///
    /// If two sources have the same name, nothing is moved. A new name whose wildcards would match
    /// another entry makes the edit unsafe, except with `--force`. <!-- U65 -->
    ///
    /// # Errors
    /// The database cannot be opened, or the move is refused. Nothing was changed.
    pub fn run(self) -> Result<u8> {
        let mut sources = [vec![self.from], self.rest].concat();
        let to = sources.pop().unwrap_or_default();
        let mut source = self.exact.applied_to(self.source.source());
        if self.exact.exact {
            // A move between etcd's keys and a bucket is a copy, which other values would encode.
            source.view.values = Values::Binary;
        }
        self.edit.run(&source, |store| rename(store, &sources, &to, self.edit.force))
    }
}
