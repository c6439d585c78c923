//! The part of `boltfs repair` that gives an etcd data directory a new `member`, and the result of
//! any repair as JSON.

use std::path::PathBuf;

use clap::Args;
use os_display::Quotable;
use serde_json::json;

use super::outcome::Outcome;
use crate::commands::exit::SUCCESS;
use crate::datadir::plan::Plan;
use crate::host::failure::{Failure, Result};
use crate::host::terminal::logging::say;
use crate::host::terminal::stdout::print;
use crate::open::{self, Options};
use crate::ops::repair::{DirectoryRepair, RepairReport, Repaired};
use crate::store::commit::transaction::TransactionRequest;

/// The database was repaired, and the result is not provably exact.
const NOT_EXACT: u8 = 1;

#[derive(Debug, Args)]
pub struct DirectoryArgs {
    /// An etcd snapshot or another member's data directory, to fill and verify the result; can be
    /// repeated
    #[arg(long, value_name = "SNAPSHOT", conflicts_with_all = ["meta", "ignore_wal"])]
    from: Vec<PathBuf>,

    /// Make this member of several the only member of a new cluster
    #[arg(long, conflicts_with_all = ["meta", "ignore_wal"])]
    force_new_cluster: bool,

    /// Print the outcome and the plan as JSON
    #[arg(long)]
    json: bool,
}

/// The end of a repair.
struct Ended {
    outcome: Result<Outcome>,
    /// The plan, if a data directory needs a new `member`.
    plan: Option<Box<Plan>>,
    /// The report, if that plan was run.
    report: RepairReport,
}

impl DirectoryArgs {
    /// Repairs a damaged data directory, and anything else with `repair_file`. Returns the exit
    /// status.
    ///
    /// # Errors
    /// The repair was refused or failed.
    pub fn run(
        &self,
        request: &TransactionRequest,
        options: Options,
        repair_file: &dyn Fn() -> Result<Outcome>,
    ) -> Result<u8> {
        let without_plan = |outcome| Ended {
            outcome,
            plan: None,
            report: RepairReport::default(),
        };
        let ended = match self.repair_directory(request, options) {
            Err(failure) => without_plan(Err(failure)),
            Ok(Repaired::Sound) => without_plan(repair_file()),
            Ok(Repaired::Access) => without_plan(repair_file().map(|outcome| match outcome {
                Outcome::NothingToDo => Outcome::Exact,
                outcome => outcome,
            })),
            Ok(Repaired::Stopped { plan, failure }) => Ended {
                outcome: Err(failure),
                plan: Some(plan),
                report: RepairReport::default(),
            },
            Ok(Repaired::Done { plan, report }) => {
                let summary = report.summary.join("\n");
                if self.json {
                    say(&summary);
                } else {
                    print(&(summary + "\n"))?;
                }
                let outcome = if plan.is_exact() {
                    Outcome::Exact
                } else {
                    Outcome::WithLosses
                };
                Ended {
                    outcome: Ok(outcome),
                    plan: Some(plan),
                    report,
                }
            }
        };
        if self.json {
            print(&ended.json(request))?;
        }
        Ok(match ended.outcome? {
            Outcome::WithLosses => NOT_EXACT,
            Outcome::NothingToDo | Outcome::Exact | Outcome::RolledBack => SUCCESS,
        })
    }

    fn repair_directory(&self, request: &TransactionRequest, options: Options) -> Result<Repaired> {
        let Some(directory) = open::whole_directory(&request.database, &options) else {
            if self.from.is_empty() && !self.force_new_cluster {
                return Ok(Repaired::Sound);
            }
            let shown = request.database.maybe_quote();
            return Err(Failure::new(
                format!("{shown} is not an etcd data directory"),
                "--from and --force-new-cluster need one: give the directory that contains member.",
            ));
        };
        let repair = DirectoryRepair {
            directory: request.database.clone(),
            output: request.output.clone(),
            backup: request.backup.clone(),
            from: self.from.clone(),
            force_new_cluster: self.force_new_cluster,
            force: request.force,
            dry_run: request.dry_run,
            options,
        };
        repair.run(directory)
    }
}

impl Ended {
    fn json(&self, request: &TransactionRequest) -> String {
        let outcome = match self.outcome {
            Ok(Outcome::NothingToDo) => "nothing_to_repair",
            Ok(Outcome::Exact) => "repaired_exactly",
            Ok(Outcome::WithLosses | Outcome::RolledBack) => "repaired_with_losses",
            Err(_) => "refused",
        };
        let failure = self.outcome.as_ref().err();
        let failure = failure.map(|e| json!({"kind": e.kind().name(), "message": e.to_string()}));
        let result = json!({
            "database": request.database.to_string_lossy(),
            "outcome": outcome,
            "dry_run": request.dry_run,
            "failure": failure,
            "plan": self.plan.as_deref().map(Plan::json),
            "report": self.report.file.as_ref().map(|path| path.to_string_lossy()),
            "old_member": self.report.old_member.as_ref().map(|path| path.to_string_lossy()),
            "way_back": self.report.way_back,
            "notes": self.report.notes,
        });
        format!("{result:#}\n")
    }
}
