//! `boltfs repair DB`: makes a database file usable in one transaction, which mends its structure
//! or rolls back to a complete state. A damaged etcd data directory gets a new `member` instead.

use std::path::PathBuf;

use clap::Args;
use serde_json::{Value, json};

use super::args::{LockArgs, WalArgs};
use crate::cli::exit::SUCCESS;
use crate::etcd::repair::{
    Repair, RepairCommit, RepairReport, RepairVerdict, Repaired, RepairedFile, Trust,
};
use crate::fs::database::lost_writes::{self, COPY_DATA_DIRECTORY};
use crate::host::failure::{Failure, Result};
use crate::host::process::signals;
use crate::host::terminal::message::Message;
use crate::host::terminal::printer::say;
use crate::host::terminal::stdout::print;
use crate::host::text::plural::{count, subject};
use crate::host::text::quote::Quotable;

/// Exit status: the database was repaired, and the result is not provably exact.
const NOT_EXACT: u8 = 1;

/// Repair a database file or an etcd data directory
///
/// If etcd would not start from a data directory, or would serve wrong keys, writes a new member
/// from the database, the WAL and free pages. The old one is kept as member.old-DATE, and
/// repair-DATE.txt next to it lists the losses and the way back.
///
/// In a database file, rebuilds the freelist and the meta pages. If content is damaged or stale,
/// rolls back to the newest complete state in the file; without one, the repair is refused. A
/// damaged original is kept as DB.old-DATE. See the cost first with --dry-run.
///
/// Exit status: 0 repaired exactly, or nothing to do; 1 refused, failed, or repaired with a result
/// that is not provably exact.
#[derive(Debug, Args)]
#[command(after_help = "Example: boltfs repair db --backup db.before")]
pub struct RepairArgs {
    /// Database file, etcd snapshot or etcd data directory
    #[arg(value_name = "DB")]
    database: PathBuf,

    /// Roll back to the state of this meta page, 0 or 1
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u8).range(0..=1))]
    meta: Option<u8>,

    /// Copy DB to a new FILE before the repair
    #[arg(long, value_name = "FILE")]
    backup: Option<PathBuf>,

    /// Write the result to a new FILE instead of DB; a new directory if DB needs a new member
    #[arg(long, value_name = "FILE")]
    output: Option<PathBuf>,

    /// An etcd snapshot or another member's data directory, to fill and verify the result; can be
    /// repeated
    #[arg(long, value_name = "SNAPSHOT", conflicts_with_all = ["meta", "ignore_wal"])]
    from: Vec<PathBuf>,

    /// Make this member of several the only member of a new cluster
    #[arg(long, conflicts_with_all = ["meta", "ignore_wal"])]
    force_new_cluster: bool,

    /// The member's name, if no file says which member the data directory is
    #[arg(long, value_name = "NAME", conflicts_with_all = ["meta", "ignore_wal"])]
    name: Option<String>,

    /// That member's peer URLs, if no file has them
    #[arg(long, value_name = "URL", value_delimiter = ',', requires = "name")]
    peer_url: Vec<String>,

    /// Print the outcome and the plan as JSON
    #[arg(long)]
    json: bool,

    /// Show what would be done, and write nothing
    #[arg(short = 'n', long)]
    dry_run: bool,

    /// Repair even if the database, WAL entries or v2 keys are lost, a commit with a damaged meta
    /// page is overwritten, a rollback loses many keys or does not match etcd's WAL, or the
    /// original cannot be kept
    #[arg(long)]
    force: bool,

    #[command(flatten)]
    wal: WalArgs,

    #[command(flatten)]
    lock: LockArgs,
}

impl RepairArgs {
    /// Repairs the database, and prints what was done.
    ///
    /// # Errors
    /// As [`Repair::run`]. Also if a plan was stopped, or standard output cannot be written.
    pub fn run(self) -> Result<u8> {
        let mut options = self.wal.open_options(&self.lock);
        options.state.meta = self.meta;
        signals::survive_limits();
        let repair = Repair {
            database: self.database,
            output: self.output,
            backup: self.backup,
            from: self.from,
            force_new_cluster: self.force_new_cluster,
            name: self.name,
            peer_urls: self.peer_url,
            force: self.force,
            dry_run: self.dry_run,
            options,
        };
        let result = repair.run();
        match &result {
            Ok(Repaired::File { file, .. }) => say(&describe_file_repair(file)),
            // Standard output is for the JSON alone.
            Ok(Repaired::Done { report, .. }) if self.json => say(report.summary.join("\n")),
            Ok(Repaired::Done { report, .. }) => print(&(report.summary.join("\n") + "\n"))?,
            Ok(Repaired::Stopped { .. }) | Err(_) => {}
        }
        if self.json {
            print(&format!("{:#}\n", to_json(&repair, &result)))?;
        }
        Ok(match result?.verdict().map_err(Failure::clone)? {
            RepairVerdict::WithLosses => NOT_EXACT,
            RepairVerdict::NothingToDo | RepairVerdict::Exact | RepairVerdict::RolledBack => {
                SUCCESS
            }
        })
    }
}

fn to_json(repair: &Repair, result: &Result<Repaired>) -> Value {
    let verdict = result.as_ref().and_then(Repaired::verdict);
    let outcome = match verdict {
        Ok(RepairVerdict::NothingToDo) => "nothing_to_repair",
        Ok(RepairVerdict::Exact) => "repaired_exactly",
        Ok(RepairVerdict::WithLosses | RepairVerdict::RolledBack) => "repaired_with_losses",
        Err(_) => "refused",
    };
    let failure = verdict.err().map(|e| json!({"kind": e.kind().name(), "message": e.to_string()}));
    let (plan, report) = match result {
        Ok(Repaired::Done { plan, report }) => (Some(plan.json()), report),
        Ok(Repaired::Stopped { plan, .. }) => (Some(plan.json()), &RepairReport::default()),
        Ok(Repaired::File { .. }) | Err(_) => (None, &RepairReport::default()),
    };
    json!({
        "database": repair.database.to_string_lossy(),
        "outcome": outcome,
        "dry_run": repair.dry_run,
        "failure": failure,
        "plan": plan,
        "report": report.file.as_ref().map(|path| path.to_string_lossy()),
        "old_member": report.old_member.as_ref().map(|path| path.to_string_lossy()),
        "way_back": report.way_back,
        "notes": report.notes,
    })
}

// The messages of `boltfs repair` for a database file.

/// Describes the repair of a database file.
pub fn describe_file_repair(repaired: &RepairedFile) -> Message {
    let Some(commit) = &repaired.commit else {
        return describe_unchanged(repaired).into();
    };
    let path = repaired.database.maybe_quote();
    let action = if repaired.is_dry_run {
        format!("dry run, nothing was written; would repair {path}")
    } else if let Some(output) = &repaired.output {
        format!("{} is a repaired copy of {path}", output.maybe_quote())
    } else {
        format!("repaired {path}")
    };
    let result = match &commit.rollback {
        Some(rollback) => format!(
            "rolled back to {}, with {}",
            lost_writes::describe_state(rollback),
            lost_writes::describe_cost(rollback)
        ),
        None => describe_structural_repair(commit, repaired.trust),
    };
    let mut notes = commit.notes.clone();
    if repaired.trust != Trust::Verified {
        let doubt = describe_doubt(commit, repaired.trust);
        notes.push(format!("{doubt}. {COPY_DATA_DIRECTORY}"));
    }
    if let Some(doubt) = repaired.doubt {
        notes.push(format!("the result {}: {}", doubt.effect(), doubt.cause()));
    }
    Message::outcome(format!("{action}: {result}")).with_all(notes)
}

fn describe_unchanged(repaired: &RepairedFile) -> String {
    let path = repaired.database.maybe_quote();
    let mut text = format!("nothing to repair in {path}");
    if let Some(doubt) = repaired.doubt {
        text.push_str(&format!(", but it {}: see `boltfs check {path}`", doubt.effect()));
    } else if repaired.trust != Trust::Verified {
        text.push_str(&format!(", but its content is not verified: see `boltfs check {path}`"));
    } else if repaired.has_warnings {
        text.push_str(&format!(": the warnings of `boltfs check {path}` do not affect bbolt"));
    }
    if repaired.may_need_freelist {
        text.push_str(&format!(
            ". The file has no freelist, which applications built with boltdb/bolt 1.3.1 need. To \
             add one: boltfs compact --in-place {path}"
        ));
    }
    if let Some(output) = &repaired.output
        && !repaired.is_dry_run
    {
        text.push_str(&format!("; {} is a copy of it", output.maybe_quote()));
    }
    text
}

/// Describes a repair that changes no content.
fn describe_structural_repair(commit: &RepairCommit, trust: Trust) -> String {
    let plan = &commit.plan;
    let mut steps = Vec::new();
    if plan.go_back {
        steps.push("this state is the current one again".to_owned());
    }
    if plan.freelist {
        steps.push("the freelist is rebuilt".to_owned());
    }
    if plan.meta {
        steps.push("both meta pages are valid".to_owned());
    }
    if !plan.buckets.is_empty() {
        let buckets = subject(plan.buckets.len() as u64, "bucket");
        steps.push(format!("{buckets} rewritten"));
    }
    let content = if trust == Trust::Verified {
        "all content".to_owned()
    } else {
        format!("the {}", count(commit.keys, "readable key"))
    };
    format!(
        "transaction {} has {content} of transaction {}; {}",
        commit.new_txid,
        commit.old_txid,
        steps.join(", ")
    )
}

/// Says why the content of the result is not proved.
fn describe_doubt(commit: &RepairCommit, trust: Trust) -> String {
    match (&commit.rollback, trust) {
        (_, Trust::Stale) => "the result has stale content".to_owned(),
        (Some(rollback), _) => format!(
            "this state {}. It is not proved: the disk has lost writes, and a stale page that fits \
             its place cannot be seen",
            lost_writes::describe_evidence(rollback)
        ),
        (None, _) => "the content is not verified: no freelist accounts for the tree, so any \
                      bucket may have a stale page"
            .to_owned(),
    }
}
