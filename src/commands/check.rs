//! `boltfs check DB`: checks a database for corruption, and prints the findings with advice.

mod directory;
mod json;
mod members;
mod start;

use std::path::{Path, PathBuf};

use clap::Args;
use os_display::Quotable;

use super::etcd::check::EtcdReport;
use super::repair::command;
use crate::bolt::check::{Kind, OtherMeta, OtherState, Report, Severity};
use crate::bolt::repair::Plan;
use crate::bolt::{OpenOptions, Snapshot};
use crate::commands::args::{KeyFileArgs, LockArgs, WalArgs};
use crate::datadir::key_files::read_keys;
use crate::host::failure::{Failure, Result};
use crate::host::terminal::progress::Progress;
use crate::host::terminal::stdout::print;
use crate::open;
use crate::store::advice::{COPY_AGAIN, read_only_mount_command};
use crate::store::commit::lost_commit::damaged_newer_meta;
use crate::store::copy::snapshot_hash;
use crate::store::recovery::warn_of_edits;
use crate::view::plural::count;

/// No errors were found; warnings do not count.
const NO_ERRORS: u8 = 0;
/// Errors were found.
const ERRORS: u8 = 1;

/// Check a database for corruption
///
/// For an etcd data directory, also checks the WAL and the raft snapshots, and predicts whether
/// etcd starts with the right keys. With several etcd data directories, compares the members of one
/// cluster: prints the member to continue with, and where the members have diverged.
///
/// Exit status: 0 no errors (there may be warnings), 1 errors, 2 the file could not be checked.
#[derive(Debug, Args)]
#[command(after_help = "Example: boltfs check db")]
pub struct CheckArgs {
    /// Database file, etcd snapshot or etcd data directory
    #[arg(value_name = "DB")]
    database: PathBuf,

    /// Data directories of other members of the same etcd cluster
    #[arg(value_name = "DIR", conflicts_with_all = ["meta", "ignore_wal", "include_uncommitted"])]
    members: Vec<PathBuf>,

    /// Check the state of this meta page, 0 or 1 (default: the newer one)
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u8).range(0..=1))]
    meta: Option<u8>,

    /// Print the findings, counts and advice as JSON
    #[arg(long)]
    json: bool,

    #[command(flatten)]
    keys: KeyFileArgs,

    #[command(flatten)]
    wal: WalArgs,

    #[command(flatten)]
    lock: LockArgs,
}

impl CheckArgs {
    /// Checks the database, and prints findings and a summary. Returns the exit status. The lock is
    /// held during the check.
    ///
    /// # Errors
    /// The file cannot be opened or locked, or was truncated during the check.
    pub fn run(self) -> Result<u8> {
        if !self.members.is_empty() {
            let paths = [vec![self.database], self.members].concat();
            return members::run(&paths, &self.wal.opening(&self.lock), self.json);
        }
        let path = &*self.database;
        let keys = read_keys(&self.keys.key_files)?;
        let mut options = self.wal.opening(&self.lock);
        options.state = OpenOptions {
            meta: self.meta,
            allow_truncated: true,
        };
        let directory = directory::Verdict::of(path, &options)?;
        if let Some(verdict) = directory.as_ref().filter(|verdict| !verdict.is_sound()) {
            verdict.print(path, &options, self.json)?;
            return Ok(ERRORS);
        }
        let opened = open::to_check(path, &options)?;
        let (file, snapshot) = (opened.file, opened.snapshot);
        warn_of_edits(file.path());
        let report = snapshot_hash::check(&snapshot, &Progress::shown(path));
        if snapshot.map().has_lost_since(0) && snapshot.map().cut().is_some() {
            let what = format!("{} was truncated by another program", path.maybe_quote());
            return Err(Failure::new(
                format!("{what} while it was checked"),
                "Stop that program, and check again.",
            ));
        }
        let mut etcd = EtcdReport::of(&snapshot, &keys).unwrap_or_default();
        let mut advice = advice(path, &snapshot, &report);
        // Damaged pages crash etcd whatever its records hold, so advice on records would mislead.
        if report.findings.count(Severity::Error) == 0 {
            match directory.as_ref().and_then(|found| found.start.as_ref()) {
                Some(start) => advice.extend(start.conclude(&mut etcd)),
                None => advice.extend(etcd.advice(path, &options.wal)),
            }
        }
        print(&match self.json {
            true => {
                let mut result = json::json(path, &snapshot, &report, &etcd, &advice);
                directory.inspect(|verdict| verdict.add_to(path, &mut result));
                format!("{result:#}\n")
            }
            false => text(path, &snapshot, &report, &etcd, &advice),
        })?;
        Ok(match report.findings.count(Severity::Error) + etcd.errors {
            0 => NO_ERRORS,
            _ => ERRORS,
        })
    }
}

fn text(
    path: &Path,
    snapshot: &Snapshot,
    report: &Report,
    etcd: &EtcdReport,
    advice: &[String],
) -> String {
    let mut lines: Vec<String> = report.findings.iter().map(ToString::to_string).collect();
    match report.findings.dropped() {
        0 => {}
        n => lines.push(format!("… and {n} more")),
    }
    lines.extend(etcd.findings.iter().map(ToString::to_string));
    match etcd.omitted() {
        0 => {}
        n => lines.push(format!("… and {n} more in etcd's records")),
    }
    lines.push(format!(
        "{}: {}. {}",
        path.maybe_quote(),
        verdict(report, etcd),
        statistics(snapshot, report)
    ));
    lines.extend_from_slice(advice);
    lines.push(String::new());
    lines.join("\n")
}

fn verdict(report: &Report, etcd: &EtcdReport) -> String {
    let findings = &report.findings;
    let counts = [
        (findings.count(Severity::Error) + etcd.errors, "error"),
        (findings.count(Severity::Warning) + etcd.warnings, "warning"),
    ];
    let counts = counts.into_iter().filter(|&(n, _)| n > 0);
    let counts: Vec<String> = counts.map(|(n, noun)| count(n, noun)).collect();
    if counts.is_empty() {
        "sound".into()
    } else {
        counts.join(", ")
    }
}

fn statistics(snapshot: &Snapshot, report: &Report) -> String {
    let counts = &report.counts;
    let meta = snapshot.meta();
    let inline = match counts.inline_buckets {
        0 => String::new(),
        n => format!(" ({n} inline)"),
    };
    format!(
        "Transaction {} (meta {}): {}{inline}, {}; {} pages of {} bytes: {} branch, {} leaf, {} \
         overflow, {} freelist, {} free; at most {}, pages {} % full.",
        meta.txid,
        snapshot.slot(),
        count(counts.buckets + counts.inline_buckets, "bucket"),
        count(counts.keys, "key"),
        meta.hwm,
        snapshot.page_size(),
        counts.branches,
        counts.leaves,
        counts.overflow,
        counts.freelist,
        counts.free,
        count(u64::from(counts.height), "level"),
        counts.fill(),
    )
}

/// Returns the next steps for the user, one per line.
fn advice(path: &Path, snapshot: &Snapshot, report: &Report) -> Vec<String> {
    let mut lines = Vec::new();
    lines.extend(readability(path, snapshot, report));
    let plan = Plan::of(snapshot, report);
    if plan.as_ref().is_some_and(|plan| !plan.is_empty()) {
        let lost = match snapshot.newer() {
            Some(newer) => format!(" (gives up transaction {}, which is newer)", newer.txid),
            None => String::new(),
        };
        let mut force = "";
        if let Some(slot) = damaged_newer_meta(snapshot) {
            lines.push(format!(
                "Meta page {slot} may belong to a newer commit, which any write destroys. Save its \
                 pages first: boltfs salvage {} OUT",
                path.maybe_quote()
            ));
            force = " --force";
        }
        lines.push(format!(
            "Repair it, with no change of content: {}{force}{lost}",
            command(path, older_slot(snapshot))
        ));
    }
    if let Some(other) = &report.other
        && report.findings.count(Severity::Error) > 0
    {
        lines.push(other_state(path, other, plan.is_some()));
    }
    lines
}

/// Returns the `--meta` argument that selects this state; `None` for the current state.
fn older_slot(snapshot: &Snapshot) -> Option<u8> {
    snapshot.newer().map(|_| snapshot.slot())
}

/// Describes how much of the content is still readable; `None` for a sound database.
fn readability(path: &Path, snapshot: &Snapshot, report: &Report) -> Option<String> {
    let has = |test: fn(Kind) -> bool| report.findings.iter().any(|f| test(f.kind));
    // If the other meta page is damaged, it may have had a later transaction.
    let of = if has(|kind| kind == Kind::Meta) {
        format!(" of transaction {}", snapshot.meta().txid)
    } else {
        String::new()
    };
    let content = if has(|kind| kind == Kind::Gaps) {
        format!(
            "All keys{of} can be read; only a comparison can show whether their values are intact"
        )
    } else {
        format!("All content{of} can be read")
    };
    let mount_command = read_only_mount_command(path, older_slot(snapshot));
    Some(if has(|kind| kind == Kind::Truncated) {
        format!(
            "{COPY_AGAIN} The truncated part cannot be recovered.\nSave what is left in a new \
             database: boltfs salvage {} OUT\nOr look at it: {mount_command}",
            path.maybe_quote()
        )
    } else if has(Kind::hides_pages) {
        format!(
            "Keep this file as it is, and work on a copy. Everything not listed above can be read: \
             {mount_command}\nSave it in a new database: boltfs salvage {0} OUT\nOr mount the \
             readable part, for cp -a or tar: boltfs -o salvage {0} MOUNTPOINT",
            path.maybe_quote()
        )
    } else if report.findings.count(Severity::Error) > 0 {
        let shown = path.maybe_quote();
        format!("{content}. Let no other program write to {shown} before it is repaired.")
    } else if has(|kind| kind == Kind::SnapshotHash) {
        "The B+tree is intact; only a comparison can show whether the values are.".into()
    } else if report.findings.count(Severity::Warning) > 0 {
        format!("{content}.")
    } else {
        return None;
    })
}

/// Describes the state of the other meta page, for a database with errors.
fn other_state(path: &Path, other: &OtherMeta, can_be_repaired: bool) -> String {
    let slot = other.slot;
    match &other.state {
        OtherState::Walked {
            txid, errors: 0, ..
        } => {
            let go_back = if can_be_repaired {
                String::new()
            } else {
                format!("\nRoll back to it with: {}", command(path, Some(slot)))
            };
            format!(
                "The file's other state (transaction {txid}, meta {slot}) has no such error. Look \
                 at it with: {}{go_back}",
                read_only_mount_command(path, Some(slot))
            )
        }
        OtherState::Walked { txid, errors, .. } => format!(
            "The file's other state (transaction {txid}, meta {slot}) is damaged too, with {}.",
            count(*errors, "error")
        ),
        OtherState::Invalid(why) => {
            format!("There is no other state to go back to: meta {slot} is damaged ({why}).")
        }
        OtherState::Unusable(e) => {
            format!("The file's other state (meta {slot}) cannot be used: {e}.")
        }
    }
}
