//! `boltfs update`: changes records with a jq filter, in one transaction.

use std::ffi::OsString;

use clap::Args;

use super::args::{EditArgs, ExactArgs, GlobArgs, SourceArgs};
use super::filter_args::FilterArgs;
use crate::cli::exit::Failed;
use crate::ops::diff::fields::summarize_staged;
use crate::ops::direct::edit::{RemoveOptions, find_to_edit};
use crate::ops::direct::filter::edit::{Action, stage};
use crate::ops::direct::filter::prepare;
use crate::ops::direct::vfs_failure;
use crate::store::Store;
use crate::value::filter::Inputs;

/// Change fields of records, with a jq filter
///
/// Each record gets the result of the filter, in its stored format: JSON, gob, protobuf, MessagePack or
/// a Kubernetes object. Unchanged members keep their bytes. --dry-run sums up the changes by field.
/// Exit status: 0 done; 1 nothing was changed; 2 the filter is invalid.
#[derive(Debug, Args)]
#[command(
    after_help = "Example: boltfs update db '.Status = \"queued\"' jobs --where '.Status == \"failed\"'"
)]
#[command(mut_arg("raw", |arg| arg.hide(true)), mut_arg("values", |arg| arg.hide(true)))]
pub struct UpdateArgs {
    #[command(flatten)]
    source: SourceArgs,

    /// A filter in jq's language that assigns, such as '.role = "author"'
    #[arg(value_name = "FILTER")]
    filter: String,

    /// Buckets and keys; nested buckets are entered
    #[arg(value_name = "PATH", required = true)]
    paths: Vec<OsString>,

    #[command(flatten)]
    filters: FilterArgs,

    #[command(flatten)]
    edit: EditArgs,

    #[command(flatten)]
    glob: GlobArgs,

    #[command(flatten)]
    exact: ExactArgs,
}

impl UpdateArgs {
    /// Changes the records and prints the report. Returns the exit status.
    pub fn run(self) -> Result<u8, Failed> {
        let filter = self.filters.compile_filter(&self.source.view, &self.filter, Inputs::Each)?;
        let condition = self.filters.compile_condition(&self.source.view)?;
        let options = RemoveOptions {
            recursive: true,
            ignore_missing: false,
            patterns: self.glob.patterns(&self.edit),
            literal: self.edit.force,
            consent: self.edit.consent(),
        };
        let mut source = self.exact.applied_to(self.source.source());
        prepare(&mut source.view);
        let preview = |store: &Store| {
            summarize_staged(&store.vfs()).map_err(|e| vfs_failure(store, "the changes", &e.into()))
        };
        Ok(self.edit.run_with_preview(&source, preview, |store| {
            let entries = find_to_edit(store, &self.paths, &[], options)?;
            stage(store, entries, condition.as_ref(), Action::Update(&filter))
        })?)
    }
}
