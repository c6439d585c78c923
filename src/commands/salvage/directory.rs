//! `boltfs salvage` of a damaged etcd data directory: saves the state that a repair would write.

use std::path::Path;

use os_display::Quotable;
use serde_json::{Value, json};

use super::report_file;
use crate::datadir::recovered::{Recovered, save};
use crate::etcd::mvcc::record::Revision;
use crate::etcd::rebuild::report::RevisionRange;
use crate::host::failure::Result;
use crate::host::terminal::progress::Progress;
use crate::host::terminal::stdout::print;
use crate::open::{self, Diagnosed, Options};
use crate::store::commit::destination::{self, NewFileOption};
use crate::store::commit::output_lock;
use crate::store::database::OpenMode;
use crate::view::name::{self, Parent};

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
        let Some(directory) = open::whole_directory(self.given, options) else {
            return Ok(None);
        };
        let database = directory.database();
        let place = |file: &Path, what| destination::resolve_new(file, what, &database, None);
        let target = place(self.output, NewFileOption::Output)?;
        let report = self.report.map(|file| place(file, NewFileOption::Report));
        let report = report.transpose()?;
        let diagnosed = Diagnosed::of(directory, OpenMode::Read, Some(&target), options)?;
        let Some(recovered) = &diagnosed.damage else {
            return Ok(None);
        };
        let _claim = output_lock::claim(&target)?;
        let model = diagnosed.files.database.as_ref().unwrap_or(&recovered.file);
        let progress = Progress::shown(self.given);
        let checksum = Some(recovered.checksum);
        save(&recovered.file, checksum, model, &target, &progress)?;
        if let Some(place) = &report {
            let report = report_of(recovered, &database, &target);
            report_file::write(place, &report, model, &target)?;
        }
        if self.likely {
            log::warn!("--likely changes nothing: probable keys are kept, and listed as doubtful");
        }
        let plan = &recovered.plan;
        let mut lines = plan.describe(usize::MAX);
        lines.push(format!(
            "{} has the state that a repair of {} would write: {}\n",
            target.maybe_quote(),
            self.given.maybe_quote(),
            if plan.is_exact() {
                "nothing is lost"
            } else {
                "it is not provably exact"
            }
        ));
        print(&lines.join("\n"))?;
        Ok(Some(plan.is_exact()))
    }
}

/// Returns the report, with the keys of the report on a database file, and the plan.
fn report_of(recovered: &Recovered, database: &Path, output: &Path) -> Value {
    let plan = &recovered.plan;
    let first_of = |main: i64| {
        let key = Revision::first_of(main).to_bytes();
        String::from_utf8_lossy(&name::encode(&key, Parent::Other)).into_owned()
    };
    let missing = plan.report.missing.iter().map(|range| {
        let RevisionRange { first, last } = *range;
        json!({
            "bucket": ["key"],
            "from": first_of(first),
            "to": first_of(last.saturating_add(1)),
            "page": null,
            "keys": null,
            "why": format!("neither a page nor the WAL has revisions {first} to {last}"),
            "found": null,
        })
    });
    json!({
        "database": database.display().to_string(),
        "output": output.display().to_string(),
        "transaction": recovered.snapshot.meta().txid,
        "root": recovered.snapshot.meta().root,
        "whole": plan.is_exact(),
        "missing": Vec::from_iter(missing),
        "lost+found": [],
        "older": plan.describe(usize::MAX),
        "plan": plan.json(),
    })
}
