//! `boltfs salvage` of a damaged etcd data directory: saves the state that a repair would write.

use std::path::Path;

use os_display::Quotable;
use serde_json::json;

use crate::datadir::recovered::Recovered;
use crate::host::failure::Result;
use crate::host::terminal::progress::Progress;
use crate::host::terminal::stdout::print;
use crate::open::{self, Options};
use crate::store::commit::destination::{self, NewFileOption};
use crate::store::commit::output_lock;
use crate::store::copy;

/// The arguments of `boltfs salvage`.
pub struct Request<'a> {
    pub given: &'a Path,
    pub output: &'a Path,
    pub report: Option<&'a Path>,
    pub likely: bool,
}

impl Request<'_> {
    /// Saves the recovered state as `output`, and returns true if it is exact. Returns `None`
    /// unless `given` is a damaged data directory.
    pub fn salvage(&self, options: &Options) -> Result<Option<bool>> {
        let Request {
            given,
            output,
            report,
            ..
        } = *self;
        let Some(directory) = open::whole_directory(given, options) else {
            return Ok(None);
        };
        let place =
            |file: &Path, what| destination::resolve_new(file, what, &directory.database(), None);
        let target = place(output, NewFileOption::Output)?;
        let report = report
            .map(|file| place(file, NewFileOption::Report))
            .transpose()?;
        let Some((_files, recovered)) = open::recovered(given, &target, options)? else {
            return Ok(None);
        };
        let _claim = output_lock::claim(&target)?;
        copy::unchanged(
            &recovered.file,
            &target,
            NewFileOption::Output,
            &Progress::shown(given),
        )?;
        report.map_or(Ok(()), |report| {
            write_report(&report, (&directory.database(), &target), &recovered)
        })?;
        let is_exact = recovered.report.is_exact();
        let mut lines = recovered.describe(usize::MAX);
        lines.push(format!(
            "{} has the state that `boltfs repair {}` would write: {}\n",
            target.maybe_quote(),
            given.maybe_quote(),
            if is_exact {
                "nothing is lost"
            } else {
                "it is not provably exact"
            }
        ));
        print(&lines.join("\n"))?;
        if self.likely {
            log::warn!(
                "--likely changes nothing: probable keys are included, and listed as doubtful"
            );
        }
        Ok(Some(is_exact))
    }
}

fn write_report(
    path: &Path,
    (database, output): (&Path, &Path),
    recovered: &Recovered,
) -> Result<()> {
    let report = json!({
        "database": database.display().to_string(),
        "output": output.display().to_string(),
        "transaction": recovered.snapshot.meta().txid,
        "root": recovered.snapshot.meta().root,
        "whole": recovered.report.is_exact(),
        "missing": [],
        "lost+found": [],
        "older": recovered.describe(usize::MAX),
    });
    super::report_file::write(path, &report, &recovered.file, output)
}
