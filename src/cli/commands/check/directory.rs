//! The part of `boltfs check` that examines a whole etcd data directory.

use std::path::Path;

use os_display::Quotable;
use serde_json::{Value, json};

use super::start::StartOutlook;
use crate::bolt::Snapshot;
use crate::cli::commands::etcd::check::EtcdReport;
use crate::etcd::datadir::diagnosis::DirectoryFiles;
use crate::etcd::datadir::outlook::Outlook;
use crate::etcd::open::{self, Options};
use crate::etcd::repair::plan::{Invocation, MAX_LINES, Plan, fit};
use crate::etcd::repair::planner::{PlannerOptions, recover};
use crate::etcd::startup::Fault;
use crate::fs::copy::snapshot_hash;
use crate::fs::database::OpenMode;
use crate::fs::program::wal::WalOptions;
use crate::host::failure::Result;
use crate::host::terminal::progress::Progress;
use crate::host::terminal::stdout::print;

/// The number of keys of each kind that the JSON field `advice` lists. `plan` lists all keys.
const SHOWN_KEYS: usize = 10;
/// The number of faults that are listed.
const SHOWN_FAULTS: usize = 3;
/// The number of lines reserved for a warning that a lower module may have logged.
const LOGGED_LINES: usize = 1;

/// The verdict on a data directory.
#[derive(Default)]
pub struct DirectoryVerdict {
    /// The faults; none if etcd starts with the right keys.
    pub faults: Vec<Fault>,
    /// The plan of a repair, if there is a fault.
    pub plan: Option<Plan>,
    /// The database that etcd starts with, if it is undamaged.
    pub database: Option<Snapshot>,
    /// The next step, if there is a fault.
    pub next_step: Vec<String>,
    /// The conditions under which etcd serves, if there is no fault.
    pub start: Option<StartOutlook>,
}

impl DirectoryVerdict {
    /// Examines the directory at `path`. Returns `None` if it is no data directory, or if `options`
    /// ask for the database file alone.
    ///
    /// # Errors
    /// The files cannot be read or locked.
    pub fn examine(path: &Path, options: &Options) -> Result<Option<DirectoryVerdict>> {
        let Some(directory) = open::whole_directory(path, options) else {
            return Ok(None);
        };
        let files = open::directory_files(directory, OpenMode::Read, options)?;
        DirectoryVerdict::examine_files(path, &files, options).map(Some)
    }

    /// Examines the open `files` of the directory at `path`.
    ///
    /// # Errors
    /// The files cannot be read.
    pub fn examine_files(
        path: &Path,
        files: &DirectoryFiles,
        options: &Options,
    ) -> Result<DirectoryVerdict> {
        let wal = files.read_wal()?;
        let progress = Progress::shown(path);
        let diagnosis = files.diagnose(&wal, &progress);
        let database = diagnosis.database.as_ref().map(|db| db.snapshot.clone());
        if diagnosis.faults.is_empty() {
            let start = database.as_ref().map(|database| {
                let outlook = Outlook::of(&files.directory, database, &wal);
                StartOutlook::new(path, &options.wal, outlook)
            });
            return Ok(DirectoryVerdict {
                start,
                database,
                ..DirectoryVerdict::default()
            });
        }
        let plan_with = |wal: &WalOptions| {
            let recovery = PlannerOptions {
                include_uncommitted: wal.include_uncommitted,
                keep_later: wal.keep_later,
                ..PlannerOptions::default()
            };
            recover(files, &diagnosis, recovery, &progress).map(|recovered| recovered.plan)
        };
        let mut plan = plan_with(&options.wal)?;
        // The advised command may add --include-uncommitted. Plan again with its options, so that
        // the report describes what that command writes.
        let repair_wal_options = plan.wal_options_with_uncommitted(&options.wal);
        if repair_wal_options != options.wal {
            plan = plan_with(&repair_wal_options)?;
        }
        Ok(DirectoryVerdict {
            next_step: plan.next_step(&Invocation::new(path, &repair_wal_options)),
            plan: Some(plan),
            database,
            faults: diagnosis.faults,
            start: None,
        })
    }

    /// Returns true if etcd starts with the right keys.
    pub fn is_sound(&self) -> bool {
        self.faults.is_empty()
    }

    /// Prints the verdict on a damaged directory.
    ///
    /// # Errors
    /// Standard output cannot be written.
    pub fn print(&self, path: &Path, options: &Options, as_json: bool) -> Result<()> {
        if !as_json {
            return print(&self.text(path));
        }
        let mut result = match open::to_check(path, options) {
            Ok(opened) => {
                let report = snapshot_hash::check(&opened.snapshot, &Progress::shown(path));
                super::json::report_json(
                    path,
                    &opened.snapshot,
                    &report,
                    &EtcdReport::default(),
                    &[],
                )
            }
            Err(_) => json!({"warnings": 0, "omitted": 0}),
        };
        self.add_to(path, &mut result);
        print(&format!("{result:#}\n"))
    }

    /// Describes the behavior of etcd, if there is a fault.
    fn prediction(&self, path: &Path) -> Option<String> {
        let first = self.faults.first()?;
        Some(first.symptom.describe(&path.maybe_quote()))
    }

    /// Returns the outcome of a repair, the prediction, the gravest findings and the next step.
    pub fn text(&self, path: &Path) -> String {
        let Some(plan) = &self.plan else {
            return String::new();
        };
        let shown = path.maybe_quote();
        let outcome = plan.outcome();
        let mut lines = vec![format!(
            "{shown} is damaged. After a repair it has {outcome}"
        )];
        if let Some(prediction) = self.prediction(path) {
            lines.push(prediction);
        }
        let causes = self
            .faults
            .iter()
            .map(|fault| format!("error: {}", fault.cause));
        lines.extend(fit(causes.collect(), SHOWN_FAULTS, "--json"));
        let used_lines = lines.len() + self.next_step.len() + LOGGED_LINES;
        let free_lines = MAX_LINES.saturating_sub(used_lines);
        lines.extend(plan.findings(free_lines, "--json"));
        lines.extend_from_slice(&self.next_step);
        lines.join("\n") + "\n"
    }

    /// Adds the verdict to `result`, the JSON of the database file or an empty object.
    pub fn add_to(&self, path: &Path, result: &mut Value) {
        let fault_findings = self.faults.iter().map(|fault| {
            json!({"severity": "error", "layer": "data directory", "place": null, "bucket": null,
                "page": null, "message": fault.cause})
        });
        let file_findings = result["findings"].as_array().cloned().unwrap_or_default();
        let errors = result["errors"].as_u64().unwrap_or(0) + self.faults.len() as u64;
        result["findings"] = fault_findings.chain(file_findings).collect();
        result["errors"] = json!(errors);
        result["database"] = json!(path.to_string_lossy());
        if let Some(plan) = &self.plan {
            result["advice"] = json!([plan.describe(SHOWN_KEYS), self.next_step.clone()].concat());
        }
        result["data_directory"] = json!({
            "is_sound": self.faults.is_empty(),
            "prediction": self.prediction(path),
            "repair_is_exact": self.plan.as_ref().is_none_or(Plan::is_exact),
            "plan": self.plan.as_ref().map(Plan::json),
        });
        if let Some(start) = &self.start {
            start.add_to(result);
        }
    }
}
