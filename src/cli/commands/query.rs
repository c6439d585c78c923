//! `boltfs query`: prints the results of a jq filter for the records of a database.

use std::ffi::OsString;
use std::io::{self, IsTerminal, Write};

use clap::Args;

use super::args::{ExactArgs, SnapshotArgs, SourceArgs};
use super::filter_args::FilterArgs;
use crate::bolt::live::Below;
use crate::cli::exit::{Failed, failure_if};
use crate::host::terminal::backlog::{Backlog, queued_stdout};
use crate::host::terminal::message::Note;
use crate::host::terminal::printer::say_note;
use crate::host::text::visible::visible;
use crate::ops::direct::filter::prepare;
use crate::ops::direct::filter::query::Query;
use crate::ops::direct::path::{path_components, tree_name};
use crate::value::filter::{Inputs, Layout};

/// Print fields of records, with a jq filter
///
/// The filter gets each value as cat --values all shows it, with exact integers, and with $path and
/// $key. Nested buckets are entered. Exit status: 0 done; 1 a path does not exist or cannot be read, or
/// the filter fails for a record; 2 the filter is invalid.
#[derive(Debug, Args)]
#[command(after_help = "Example: boltfs query -r db '[$key, .mail] | @csv' users")]
#[command(mut_arg("raw", |arg| arg.hide(true)), mut_arg("values", |arg| arg.hide(true)))]
pub struct QueryArgs {
    #[command(flatten)]
    source: SourceArgs,

    /// A filter in jq's language
    #[arg(value_name = "FILTER")]
    filter: String,

    /// Buckets and keys (default: all); '*', '?' and '[…]' match names and key bytes
    #[arg(value_name = "PATH")]
    paths: Vec<OsString>,

    #[command(flatten)]
    filters: FilterArgs,

    /// Print strings without quotes
    #[arg(short, long)]
    raw_output: bool,

    /// Print each result on one line
    #[arg(short, long)]
    compact_output: bool,

    /// Run the filter once; it reads the records with `inputs`
    #[arg(short, long, conflicts_with = "slurp")]
    null_input: bool,

    /// Run the filter once, on an array of all records in memory
    #[arg(short, long)]
    slurp: bool,

    #[command(flatten)]
    snapshot: SnapshotArgs,

    #[command(flatten)]
    exact: ExactArgs,
}

impl QueryArgs {
    /// Prints the results in key order. Returns the exit status.
    pub fn run(self) -> Result<u8, Failed> {
        let inputs = match (self.slurp, self.null_input) {
            (true, _) => Inputs::Slurped,
            (_, true) => Inputs::OnDemand,
            _ => Inputs::Each,
        };
        let filter = self.filters.compile_filter(&self.source.view, &self.filter, inputs)?;
        let condition = self.filters.compile_condition(&self.source.view)?;
        let source = self.snapshot.source_of(&self.source, &self.paths, Below::Everything);
        let mut source = self.exact.applied_to(source);
        prepare(&mut source.view);
        let store = source.open_to_read()?;
        let layout = Layout { is_raw: self.raw_output, is_compact: self.compact_output };
        let query = Query { filter: &filter, condition: condition.as_ref(), inputs, layout };
        let mut out = queued_stdout(Backlog::Values);
        let outcome = if io::stdout().is_terminal() {
            query.print(&store, &self.paths, &mut Terminal(out))
        } else {
            query.print(&store, &self.paths, &mut out)
        };
        let has_only_root = self.paths.iter().all(|path| path_components(path).is_empty());
        let Some(tree) = tree_name(&store).filter(|_| has_only_root) else {
            return Ok(failure_if(!outcome?));
        };
        let hint = Note::hint(format!(
            "this query covered etcd's raw buckets; to query etcd's keys, add the path {tree}"
        ));
        let is_complete = outcome.map_err(|failure| failure.with(hint.clone()))?;
        say_note(&hint);
        Ok(failure_if(!is_complete))
    }
}

/// Output in which control characters are made visible. Each write must have whole characters.
struct Terminal<W>(W);

impl<W: Write> Write for Terminal<W> {
    fn write(&mut self, text: &[u8]) -> io::Result<usize> {
        self.0.write_all(visible(&String::from_utf8_lossy(text)).as_bytes())?;
        Ok(text.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        self.0.flush()
    }
}
