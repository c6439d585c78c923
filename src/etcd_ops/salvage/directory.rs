//! `boltfs salvage` of a damaged data directory: saves the state that a repair would write.

use std::path::{Path, PathBuf};

use serde_json::{Value, json};

use crate::datadir::plan::{Exactness, Plan};
use crate::datadir::rebuild::report::RevisionRange;
use crate::datadir::recovered::{Recovered, save};
use crate::etcd::revision::Revision;
use crate::host::failure::Result;
use crate::host::terminal::logging;
use crate::host::terminal::progress::ProgressReporter;
use crate::open::{self, Diagnosed, Opened};
use crate::ops::salvage::report::{self, key_json};
use crate::ops::salvage::{NewFiles, SalvageRequest};
use crate::store::commit::output_lock;
use crate::store::database::OpenMode;

/// The outcome for a damaged etcd data directory.
pub struct SalvagedDirectory {
    /// The data directory.
    pub directory: PathBuf,
    /// The new database.
    pub output: PathBuf,
    /// The source of the state, and its losses.
    pub plan: Plan,
}

/// Saves the recovered state. Returns `None` unless the database of `request` is that of a damaged
/// data directory, and the request selects no state of the file.
pub fn salvage_directory(
    request: &SalvageRequest,
    options: &open::Options,
) -> Result<Option<SalvagedDirectory>> {
    // A meta page or a root page selects a state of the file, so the WAL has no part in it.
    if request.state.meta.is_some() || request.state.root.is_some() {
        return Ok(None);
    }
    let data_dir = open::directory_with_wal(&request.database, options);
    let source = data_dir.as_ref().unwrap_or(&request.database);
    let Some(directory) = open::whole_directory(source, options) else {
        return Ok(None);
    };
    let database = directory.database();
    let NewFiles { target, report } = request.resolve(&database)?;
    let diagnosed = Diagnosed::of(directory, OpenMode::Read, Some(&target), options)?;
    let Some(recovered) = &diagnosed.damage else {
        return Ok(None);
    };
    let _claim = output_lock::claim(&target)?;
    let model = diagnosed.files.database.as_ref().unwrap_or(&recovered.file);
    let progress = ProgressReporter::shown(source);
    let checksum = Some(recovered.checksum);
    save(&recovered.file, checksum, model, &target, &progress)?;
    if let Some(report_path) = &report {
        let content = report_on(recovered, &database, &target);
        report::write(report_path, &content, model, &target)?;
    }
    if request.state.likely {
        logging::warn("--likely changes nothing: probable keys are kept, and listed as doubtful");
    }
    Ok(Some(SalvagedDirectory {
        directory: source.to_owned(),
        output: target,
        plan: recovered.plan.clone(),
    }))
}

/// Returns the report on a data directory: the keys of [`report::of_file`], and the plan.
fn report_on(recovered: &Recovered, database: &Path, output: &Path) -> Value {
    let plan = &recovered.plan;
    let first_of = |main: i64| key_json(&Revision::first_of(main).to_bytes());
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
        "whole": plan.exactness() == Exactness::Exact,
        "missing": missing.collect::<Vec<_>>(),
        "lost+found": [],
        "older": plan.describe(usize::MAX),
        "plan": plan.json(),
    })
}

/// Saves the recovered state that a reader was given as the new file `target`.
pub fn save_opened(opened: &Opened, target: &Path) -> Result<()> {
    let model = opened.original.as_ref().unwrap_or(&opened.file);
    save(&opened.file, None, model, target, &ProgressReporter::shown(target))
}
