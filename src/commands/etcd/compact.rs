//! `boltfs etcd compact DB`: compacts and defragments the database of an etcd that is down, and
//! clears the NOSPACE alarm.

use std::path::{Path, PathBuf};

use clap::Args;
use os_display::Quotable;

use super::database_args::{DatabaseArgs, no_index};
use crate::bolt::check::Severity;
use crate::bolt::{CommitError, Error, Snapshot};
use crate::commands::args::ForceArgs;
use crate::commands::exit::copied;
use crate::commands::size::size;
use crate::datadir::notices::deleted_values_remain;
use crate::etcd::directory::DataDir;
use crate::etcd::meta::{AlarmKind, Cluster};
use crate::etcd::mvcc::compact::{CompactError, plan};
use crate::host::failure::{Failure, Result};
use crate::host::file::new_file;
use crate::host::process::signals;
use crate::host::terminal::logging::say;
use crate::host::terminal::message::Message;
use crate::host::terminal::progress::Progress;
use crate::keyspace::wal::WalOptions;
use crate::open::{self, Access, Opened, WalMode, verify_etcd};
use crate::ops::defragment::Defragmentation;
use crate::store::archive;
use crate::store::commit::destination::{Destination, NewFileOption};
use crate::store::commit::errors::space_advice;
use crate::store::commit::output_lock;
use crate::store::copy;
use crate::store::copy::snapshot_hash::{self, SnapshotHash, WRONG_HASH};
use crate::store::recovery::{refuse_if_journal_exists, warn_of_edits};
use crate::view::plural;

/// Free space after a NOSPACE alarm: compact, defragment, disarm
///
/// Drops old revisions, writes the rest to a new, smaller file, and clears the NOSPACE alarm. Live
/// keys, the revision, the members and the WAL stay as they are. Needs disk space for the result
/// only. Exit status: 0 compacted, or nothing to do; 1 refused or failed.
#[derive(Debug, Args)]
#[command(after_help = "Example: boltfs etcd compact db")]
pub struct CompactArgs {
    #[command(flatten)]
    file: DatabaseArgs,

    /// Keep this revision and later ones (default: the latest)
    #[arg(long, value_name = "REV", value_parser = clap::value_parser!(i64).range(1..))]
    revision: Option<i64>,

    /// Copy DB to a new FILE first
    #[arg(long, value_name = "FILE", conflicts_with = "dry_run")]
    backup: Option<PathBuf>,

    /// Write the result to a new FILE, and leave DB unchanged
    #[arg(long, value_name = "FILE", conflicts_with = "dry_run")]
    output: Option<PathBuf>,

    /// Only show what would be done
    #[arg(long)]
    dry_run: bool,

    #[command(flatten)]
    overwrite: ForceArgs,
}

impl CompactArgs {
    /// Compacts the database, and says what was done.
    ///
    /// # Errors
    /// The command was refused or failed; the message says whether the database has changed.
    pub fn run(self) -> Result<u8> {
        signals::survive_limits();
        let path = open::find(&self.file.database, &self.file.wal.options())?;
        let destination =
            crate::commands::args::destination(self.output, self.backup, self.dry_run);
        let destination = destination.resolve(&path, None)?;
        let (opened, keeps_alarm) =
            open_to_compact(&path, &destination, &self.file, self.overwrite.force)?;
        let (file, base) = (&opened.file, &opened.snapshot);
        let progress = Progress::shown(&path);
        refuse_damaged(&path, base, &progress)?;
        verify_etcd(&path, base)?;
        let plan = plan(base, self.revision).map_err(|e| refused(&e))?;
        let alarms = Cluster::read(base).alarms;
        let has_alarm = alarms.iter().any(|alarm| alarm.kind == AlarmKind::NoSpace);
        let job = Defragmentation {
            file,
            base,
            plan: &plan,
            disarm: has_alarm && !keeps_alarm,
        };
        let before = file.file().metadata().map_or(0, |metadata| metadata.len());
        let mut notes = alarm_notes(base, &job);
        let is_done = plan.is_empty(base) && !job.disarm && destination.output().is_none();
        let text = if is_done && job.size().is_some_and(|size| size >= base_len(base)) {
            let (path, revision) = (path.maybe_quote(), plan.revision);
            format!("nothing to compact: {path} holds nothing older than revision {revision}")
        } else if destination == Destination::DryRun {
            let what = format!("dry run: would compact {}", path.maybe_quote());
            summary(&what, &job, (before, job.size()))
        } else {
            let after = write(&job, &destination, &progress, &mut notes)?;
            let what = match destination.output() {
                Some(copy) => format!(
                    "{} is a copy of {}, compacted",
                    copy.maybe_quote(),
                    path.maybe_quote()
                ),
                None => format!("compacted {}", path.maybe_quote()),
            };
            summary(&what, &job, (before, Some(after)))
        };
        notes.extend(match destination.output() {
            Some(_) => opened.note_on_copy(),
            None => in_data_dir(&path, &self.file.wal.options()),
        });
        say(&Message { text, notes });
        Ok(copied(
            destination.output().is_some() && opened.is_inexact(),
        ))
    }
}

/// Opens the database. Also returns true if a member of a multi-member cluster is compacted in
/// place, and so keeps its alarm.
///
/// Such a member keeps its alarm, which raft replicates: without it, this member would apply writes
/// that the others refuse. Its WAL is left to etcd, which knows what the others have committed.
fn open_to_compact(
    path: &Path,
    destination: &Destination,
    args: &DatabaseArgs,
    force: bool,
) -> Result<(Opened, bool)> {
    let access = match destination.writes_database() {
        true => Access::Rewrite,
        false => Access::Copy,
    };
    let is_one_of_several = |state: &Snapshot| {
        let stays = destination.output().is_none() && DataDir::of_database(path).is_some();
        stays && Cluster::read(state).members.len() > 1
    };
    let wal = match open::peek(path).is_some_and(|state| is_one_of_several(&state)) {
        true => WalMode::Leave,
        false => WalMode::Replay,
    };
    let options = open::Options {
        overwrite_lost_commit: force || destination.backup().is_some(),
        force,
        ..args.options()
    };
    let opened = open::open(path, access, wal, &options)?;
    match destination {
        Destination::DryRun => {
            archive::warn_of_dry_run(&opened.file);
            warn_of_edits(path);
        }
        Destination::Database { .. } => refuse_if_journal_exists(path)?,
        Destination::Output { file, .. } => {
            if !force {
                open::refuse_untested(path, &opened.snapshot)?;
            }
            refuse_if_journal_exists(file)?;
            warn_of_edits(path);
        }
    }
    let keeps_alarm = is_one_of_several(&opened.snapshot);
    Ok((opened, keeps_alarm))
}

fn refuse_damaged(path: &Path, base: &Snapshot, progress: &Progress) -> Result<()> {
    let report = snapshot_hash::check(base, progress);
    if report.findings.count(Severity::Error) == 0 && !base.map().has_lost_since(0) {
        return Ok(());
    }
    let shown = path.maybe_quote();
    Err(Failure::new(
        format!("{shown} is damaged"),
        format!("Nothing was written. See where, and what to do: boltfs check {shown}"),
    ))
}

/// Returns the size of the database in bytes, without the hash of a snapshot.
fn base_len(base: &Snapshot) -> u64 {
    match snapshot_hash::is_snapshot(base) {
        true => base.file_len() - snapshot_hash::LEN as u64,
        false => base.file_len(),
    }
}

/// Writes the backup and the result. Returns the size of the result in bytes.
fn write(
    job: &Defragmentation<'_>,
    destination: &Destination,
    progress: &Progress,
    notes: &mut Vec<String>,
) -> Result<u64> {
    let (file, path) = (job.file, job.file.path());
    let _claim = destination.output().map(output_lock::claim).transpose()?;
    if let Some(backup) = destination.backup() {
        copy::unchanged(file, backup, NewFileOption::Backup, progress)?;
        let backup = backup.maybe_quote();
        notes.push(format!("the database as it was before is kept in {backup}"));
    }
    if destination.writes_database() {
        // A killed process may have left a partial result, which uses disk space.
        let _ = new_file::remove_stale(path);
        notes.extend(copy::note_other_names(file.file(), path));
    }
    let trailer = snapshot_hash::of(job.base, progress);
    if trailer == SnapshotHash::Wrong {
        notes.push(format!(
            "{WRONG_HASH}, and is left out: restore needs --skip-hash-check"
        ));
    }
    let target = destination.output().unwrap_or(path);
    job.write(destination.output(), trailer, progress)
        .map_err(|e| match &e {
            CommitError::NotCommitted(Error::Io { source, .. })
                if space_advice(source).is_some() =>
            {
                let needed = job.size().map_or("more".to_owned(), size);
                Failure::new(
                    format!("the compacted database needs {needed} of free room: {source}"),
                    format!(
                        "{} is unchanged. Make room, or write the result to another disk: \
 --output FILE",
                        path.maybe_quote()
                    ),
                )
            }
            e => copy::failed(target, e),
        })
}

fn summary(what: &str, job: &Defragmentation<'_>, (before, after): (u64, Option<u64>)) -> String {
    let plan = job.plan;
    let after = after.map_or(String::new(), |after| format!(", {} after", size(after)));
    format!(
        "{what} at revision {}: {} dropped, {} left; {} before{after}; all live keys are as they \
         were{}",
        plan.revision,
        plural::subject(plan.dropped, "old record"),
        plan.kept,
        size(before),
        if job.disarm {
            "; the NOSPACE alarm is cleared"
        } else {
            ""
        }
    )
}

/// Names the alarms that stay.
fn alarm_notes(base: &Snapshot, job: &Defragmentation<'_>) -> Vec<String> {
    let alarms = Cluster::read(base).alarms.into_iter();
    let notes = alarms.filter_map(|alarm| {
        match alarm.kind {
        AlarmKind::NoSpace if job.disarm => None,
        AlarmKind::NoSpace => Some(
            "the NOSPACE alarm stays: all members of a cluster must clear it together. Compact the \
             other members too, start them, and run: etcdctl alarm disarm"
                .to_owned(),
        ),
        kind => Some(format!(
            "the alarm {kind} stays. When its cause is fixed: etcdctl alarm disarm"
        )),
    }
    });
    let mut notes: Vec<_> = notes.collect();
    notes.dedup();
    notes
}

/// Reports where the data directory of the database at `path` still has deleted values.
fn in_data_dir(path: &Path, wal: &WalOptions) -> Option<String> {
    let directory = DataDir::of_database(&path.with_file_name("db"))?;
    let directory = directory.with_wal_dir(wal.dir.as_deref());
    Some(deleted_values_remain(&directory))
}

/// Reports where deleted values of etcd remain after the free pages of `path` are wiped or dropped.
pub fn remaining_values(path: &Path, snapshot: &Snapshot, wal: Option<&WalOptions>) -> Vec<String> {
    let Ok(plan) = plan(snapshot, None) else {
        return Vec::new();
    };
    let shown = path.maybe_quote();
    let records = (plan.dropped > 0).then(|| {
        format!(
            "etcd keeps {} of deleted keys and earlier values in {shown}. To be rid of them: \
             boltfs etcd compact {shown}",
            plural::count(plan.dropped, "old record")
        )
    });
    let files = wal.and_then(|wal| in_data_dir(path, wal));
    records.into_iter().chain(files).collect()
}

fn refused(e: &CompactError) -> Failure {
    let next = match e {
        CompactError::Index(e) => return no_index(e),
        CompactError::Done { .. } => "Give a later revision, or none for the latest.",
        CompactError::Edit(_) | CompactError::Damaged(_) => "Look for damage: boltfs check DB",
    };
    Failure::new(e.to_string(), next)
}
