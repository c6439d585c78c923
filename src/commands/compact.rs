//! `boltfs compact DB OUT`: defragments a database, into a new file or in place.

use std::path::{Path, PathBuf};

use clap::Args;
use os_display::Quotable;

use super::size::size;
use crate::bolt::check::Report;
use crate::bolt::compact::{compact, compact_in_place};
use crate::bolt::{CommitError, DbFile, Disk, Error, Snapshot};
use crate::commands::args::{ForceArgs, LockArgs, WalArgs};
use crate::commands::etcd::compact::remaining_values;
use crate::commands::exit::copied;
use crate::host::failure::{Failure, Result};
use crate::host::file::new_file;
use crate::host::process::signals;
use crate::host::terminal::logging::say;
use crate::host::terminal::message::Message;
use crate::host::terminal::progress::{Phase, Progress};
use crate::open::{self, Access, WalMode};
use crate::store::commit::destination::{self, NewFileOption};
use crate::store::commit::errors::space_advice;
use crate::store::commit::lost_commit::damaged_newer_meta;
use crate::store::commit::output_lock;
use crate::store::copy::snapshot_hash::{self, SnapshotHash, WRONG_HASH};
use crate::store::copy::{self, Placement};
use crate::store::lost_writes;
use crate::store::proof::VerifyingDisk;
use crate::store::recovery::{refuse_if_journal_exists, warn_of_edits};

/// Shrink a database by removing free pages (defragment)
///
/// The result has the same content in as few pages as possible, and no deleted data. A damaged
/// database is refused. Exit status: 0 done; 1 refused or failed, and no new file was created.
#[derive(Debug, Args)]
#[command(after_help = "Example: boltfs compact db smaller.db")]
pub struct CompactArgs {
    /// Database file, etcd snapshot or etcd data directory
    #[arg(value_name = "DB")]
    database: PathBuf,

    /// The new file (must not exist)
    #[arg(value_name = "OUT", required_unless_present = "in_place")]
    output: Option<PathBuf>,

    /// Compact DB in place (needs disk space for a second copy)
    #[arg(long, conflicts_with = "output")]
    in_place: bool,

    /// How full to pack pages; a lower value leaves space for inserts
    #[arg(
        long,
        value_name = "PERCENT",
        default_value = "100",
        value_parser = clap::value_parser!(u8).range(50..=100)
    )]
    fill: u8,

    #[command(flatten)]
    overwrite: ForceArgs,

    #[command(flatten)]
    wal: WalArgs,

    #[command(flatten)]
    lock: LockArgs,
}

impl CompactArgs {
    /// Compacts the database, and prints its old and new size.
    ///
    /// # Errors
    /// The database is damaged or locked, or the result cannot be written. The content of the
    /// database is unchanged.
    pub fn run(self) -> Result<u8> {
        signals::survive_limits();
        let path = open::find(&self.database, &self.wal.options())?;
        let output = self.output.as_deref();
        let output = output
            .map(|output| destination::resolve_new(output, NewFileOption::Output, &path, None))
            .transpose()?;
        let options = open::Options {
            overwrite_lost_commit: self.overwrite.force,
            force: self.overwrite.force,
            ..self.wal.opening(&self.lock)
        };
        let opened = match output {
            Some(_) => open::open(&path, Access::Copy, WalMode::Replay, &options)?,
            None => open::open(&path, Access::Rewrite, WalMode::Leave, &options)?,
        };
        let (file, base) = (opened.file.clone(), opened.snapshot.clone());
        let target = output.as_deref().unwrap_or(file.path());
        refuse_if_journal_exists(target)?;
        warn_of_edits(&path);
        let _claim = output.as_deref().map(output_lock::claim).transpose()?;
        if output.is_none() {
            // Remove the temporary file of a killed process. The lock proves that it is not in use.
            new_file::remove_stale(target)
                .map_err(|e| failed(target, &Error::io("begin", e).into()))?;
        }
        let progress = Progress::shown(&path);
        let report = snapshot_hash::check(&base, &progress);
        if base.map().has_lost_since(0) {
            return Err(failed(&path, &Error::lost().into()));
        }
        if report.free.is_none() {
            return Err(refused(&path, &report));
        }
        if !self.overwrite.force {
            lost_writes::refuse_stale(&path, &base, &report)?;
        }
        let job = Job {
            file: &file,
            base: &base,
            report: &report,
            target,
            fill: self.fill,
        };
        let old = remaining_values(&path, &base, output.is_none().then_some(&options.wal));
        let names = match output.is_none() && snapshot_hash::is_snapshot(&base) {
            true => copy::note_other_names(file.file(), &path),
            false => None,
        };
        let (len, mut notes) = job.write(output.is_none(), &progress)?;
        notes.extend(opened.note_on_copy().into_iter().chain(names).chain(old));
        say(&job.summary(output.is_some(), len, notes));
        Ok(copied(output.is_some() && opened.is_inexact()))
    }
}

/// Returns the refusal for a database with unreadable content, which the result would lack.
fn refused(path: &Path, report: &Report) -> Failure {
    let shown = path.maybe_quote();
    let first = report.findings.iter().next();
    let first = first.map_or(String::new(), |f| format!(": {}: {}", f.place, f.text));
    Failure::new(
        format!("content of {shown} is damaged, and a compacted file would lack it{first}"),
        format!("Nothing was written. Save what can be read instead: boltfs salvage {shown} OUT"),
    )
}

fn failed(path: &Path, e: &CommitError) -> Failure {
    let source = match e {
        CommitError::NotCommitted(Error::Io { source, .. }) => Some(source),
        _ => None,
    };
    let next = source
        .and_then(space_advice)
        .unwrap_or("Try it on another disk: boltfs compact DB FILE");
    match e {
        CommitError::NotCommitted(why) => {
            let what = format!("cannot create {}: {why}", path.maybe_quote());
            Failure::new(what, format!("The database is as it was. {next}"))
        }
        e if e.is_committed() => Failure::new(
            format!("{} has all of its content: {e}", path.maybe_quote()),
            format!("The file may be larger than before. Compact it again. {next}"),
        ),
        e => Failure::new(format!("{}: {e}", path.maybe_quote()), next),
    }
}

/// One compaction.
struct Job<'a> {
    file: &'a DbFile,
    base: &'a Snapshot,
    report: &'a Report,
    target: &'a Path,
    fill: u8,
}

impl Job<'_> {
    /// Writes the compacted database. Returns the file length and notes for the user.
    fn write(&self, replace: bool, progress: &Progress) -> Result<(u64, Vec<String>)> {
        let trailer = snapshot_hash::of(self.base, progress);
        let written = match (replace, trailer) {
            (true, SnapshotHash::None) => self.rewrite(progress),
            _ => self.write_new(trailer, replace, progress),
        };
        let len = written.map_err(|e| failed(self.target, &e))?;
        let mut notes = Vec::new();
        if trailer == SnapshotHash::Wrong {
            notes.push(format!(
                "{WRONG_HASH}, and is left out: restore needs --skip-hash-check"
            ));
        }
        Ok((len, notes))
    }

    /// Compacts the file in place, so that a process waiting for its lock sees the new content.
    fn rewrite(&self, progress: &Progress) -> std::result::Result<u64, CommitError> {
        let verify = |_: &Snapshot, now: &Report| self.verify_same(now);
        let disk = VerifyingDisk::over(self.file, self.base, self.report, &verify, progress);
        let each = progress.each(Phase::Compacting, 2 * self.elements());
        let meta = compact_in_place(&disk, self.base, self.fill, &mut || each());
        disk.explain_refusal(meta)?;
        let len = disk.size();
        len.map_err(|e| Error::io("read the length of the file", e).into())
    }

    /// Writes a new file. With `replace`, the new file replaces the database.
    fn write_new(
        &self,
        trailer: SnapshotHash,
        replace: bool,
        progress: &Progress,
    ) -> std::result::Result<u64, CommitError> {
        let new = copy::start_empty(self.target)?;
        let verify = |_: &Snapshot, now: &Report| self.verify_same(now);
        let disk = VerifyingDisk::empty(&new.file, &verify, progress);
        let each = progress.each(Phase::Compacting, self.elements());
        let meta = compact(self.base, &disk, self.fill, &mut || each());
        let meta = disk.explain_refusal(meta.map_err(CommitError::from))?;
        if self.base.map().has_lost_since(0) {
            return Err(Error::lost().into());
        }
        let source = self.file.file();
        let placement = if replace {
            Placement::OverSource
        } else {
            Placement::NewName
        };
        let copy = new.finish(source, &meta, trailer, placement, progress)?;
        copy.size()
            .map_err(|e| Error::io("read the length of the new file", e).into())
    }

    /// Returns the number of keys and buckets.
    fn elements(&self) -> u64 {
        let counts = &self.report.counts;
        counts.keys + counts.buckets + counts.inline_buckets
    }

    /// Checks that the new state has as many keys and buckets as the old one.
    fn verify_same(&self, now: &Report) -> std::result::Result<(), String> {
        let counted = |report: &Report| {
            let counts = report.counts;
            (counts.keys, counts.buckets + counts.inline_buckets)
        };
        let (keys, buckets) = counted(now);
        match (keys, buckets) == counted(self.report) {
            true => Ok(()),
            false => Err(format!("it has {keys} keys and {buckets} buckets")),
        }
    }

    fn summary(&self, is_new: bool, len: u64, notes: Vec<String>) -> Message {
        let (path, before) = (self.file.path().maybe_quote(), self.base.file_len());
        let what = if is_new {
            let state = match damaged_newer_meta(self.base) {
                Some(_) => format!("transaction {} of ", self.base.meta().txid),
                None => String::new(),
            };
            format!(
                "{} has all content of {state}{path}",
                self.target.maybe_quote()
            )
        } else {
            format!("compacted {path}")
        };
        let saved = match before.saturating_sub(len) {
            0 => "nothing saved".to_owned(),
            bytes => format!("{} % saved", u128::from(bytes) * 100 / u128::from(before)),
        };
        let text = format!(
            "{what}: {} before, {} now ({saved})",
            size(before),
            size(len)
        );
        Message { text, notes }
    }
}
