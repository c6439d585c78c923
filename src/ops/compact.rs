//! Defragments a database, into a new file or in place.

use std::path::{Path, PathBuf};

use os_display::Quotable;

use super::remaining_values::{self, Scope};
use crate::bolt::check::Report;
use crate::bolt::compact::{compact, compact_in_place};
use crate::bolt::{CommitError, DbFile, Disk, Error, Snapshot};
use crate::host::failure::{Failure, Result};
use crate::host::file::new_file;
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

/// The parameters of a compaction.
#[derive(Debug, Clone)]
pub struct Compaction {
    /// The database, as given.
    pub database: PathBuf,
    /// The new file; `None` compacts in place.
    pub output: Option<PathBuf>,
    /// How full to pack the pages, in percent.
    pub fill: u8,
    /// The options to open the database. `force` also accepts stale pages.
    pub options: open::Options,
}

/// The outcome of a compaction.
#[derive(Debug)]
pub struct Compacted {
    /// The database file.
    pub database: PathBuf,
    /// The new file, unless the database was compacted in place.
    pub output: Option<PathBuf>,
    /// The transaction in the new file, if the database has a newer one with a damaged meta page.
    pub older_txid: Option<u64>,
    /// The size of the database in bytes.
    pub size_before: u64,
    /// The size of the result in bytes.
    pub size_after: u64,
    /// Notes for the user.
    pub notes: Vec<String>,
    /// True if the new file is a copy of a damaged data directory, and may lack writes.
    pub is_inexact: bool,
}

impl Compaction {
    /// Compacts the database.
    ///
    /// # Errors
    /// The database is damaged or locked, or the result cannot be written. The content of the
    /// database is unchanged.
    pub fn run(&self) -> Result<Compacted> {
        let options = &self.options;
        let path = open::find(&self.database, &options.wal)?;
        let output = match &self.output {
            Some(output) => Some(destination::resolve_new(
                output,
                NewFileOption::Output,
                &path,
                None,
            )?),
            None => None,
        };
        let in_place = output.is_none();
        let opened = if in_place {
            open::open(&path, Access::Rewrite, WalMode::Leave, options)?
        } else {
            open::open(&path, Access::Copy, WalMode::Replay, options)?
        };
        let file = &opened.file;
        let base = &opened.snapshot;
        let target = output.as_deref().unwrap_or(file.path());
        refuse_if_journal_exists(target)?;
        warn_of_edits(&path);
        let _claim = output.as_deref().map(output_lock::claim).transpose()?;
        if in_place {
            // Remove the temporary file of a killed process. The lock proves that it is not in use.
            new_file::remove_stale(target)
                .map_err(|e| write_failure(target, &Error::io("begin", e).into()))?;
        }

        let progress = Progress::shown(&path);
        let report = self.check(&path, &opened, &progress)?;
        let job = Job {
            file,
            base,
            report: &report,
            target,
            in_place,
            fill: self.fill,
        };
        // These notes read the old file, which a compaction in place overwrites or replaces.
        let scope = if in_place {
            Scope::DataDir(&options.wal)
        } else {
            Scope::Database
        };
        let remaining_notes = remaining_values::notes(&path, base, scope);
        let hard_links_note = if in_place && snapshot_hash::is_snapshot(base) {
            copy::note_other_names(file.file(), &path)
        } else {
            None
        };
        let mut notes = Vec::new();
        let size_after = job.write(&progress, &mut notes)?;
        notes.extend(opened.note_on_copy());
        notes.extend(hard_links_note);
        notes.extend(remaining_notes);
        let is_older = !in_place && damaged_newer_meta(base).is_some();
        Ok(Compacted {
            database: file.path().to_owned(),
            output,
            older_txid: is_older.then_some(base.meta().txid),
            size_before: base.file_len(),
            size_after,
            notes,
            is_inexact: !in_place && opened.is_inexact(),
        })
    }

    /// Checks `base`, and refuses it if the result would lack content.
    fn check(&self, path: &Path, opened: &open::Opened, progress: &Progress) -> Result<Report> {
        let base = &opened.snapshot;
        let report = opened.check(progress);
        if base.map().has_lost_any() {
            return Err(write_failure(path, &Error::lost().into()));
        }
        if report.free.is_none() {
            return Err(damage_refusal(path, &report));
        }
        if !self.options.force {
            lost_writes::refuse_stale(path, base, &report)?;
        }
        Ok(report)
    }
}

/// Returns the refusal for a database with unreadable content, which the result would lack.
fn damage_refusal(path: &Path, report: &Report) -> Failure {
    let shown = path.maybe_quote();
    let first = report
        .findings
        .iter()
        .next()
        .map_or(String::new(), |f| format!(": {}: {}", f.place, f.text));
    Failure::new(
        format!("content of {shown} is damaged, and a compacted file would lack it{first}"),
        format!("Nothing was written. Save what can be read instead: boltfs salvage {shown} OUT"),
    )
}

fn write_failure(path: &Path, e: &CommitError) -> Failure {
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

/// The writing part of a compaction, on a locked and checked database.
struct Job<'a> {
    file: &'a DbFile,
    base: &'a Snapshot,
    report: &'a Report,
    target: &'a Path,
    in_place: bool,
    fill: u8,
}

impl Job<'_> {
    /// Writes the compacted database. Returns the size of the file in bytes.
    fn write(&self, progress: &Progress, notes: &mut Vec<String>) -> Result<u64> {
        let trailer = snapshot_hash::of(self.base, progress);
        // The hash of an etcd snapshot must match at all times, so such a file is replaced.
        let written = if self.in_place && trailer == SnapshotHash::None {
            self.rewrite(progress)
        } else {
            self.write_new(trailer, progress)
        };
        let len = written.map_err(|e| write_failure(self.target, &e))?;
        if trailer == SnapshotHash::Wrong {
            notes.push(format!(
                "{WRONG_HASH}, and is left out: restore needs --skip-hash-check"
            ));
        }
        Ok(len)
    }

    /// Compacts the file in place, so that a process waiting for its lock sees the new content.
    fn rewrite(&self, progress: &Progress) -> std::result::Result<u64, CommitError> {
        let verify = |_: &Snapshot, new_report: &Report| self.verify_same(new_report);
        let disk = VerifyingDisk::over(self.file, self.base, self.report, &verify, progress);
        // The tree is written twice: after the pages in use, and then at the start of the file.
        let tick = progress.each(Phase::Compacting, 2 * self.element_count());
        let meta = compact_in_place(&disk, self.base, self.fill, &mut || tick());
        disk.explain_refusal(meta)?;
        disk.size()
            .map_err(|e| Error::io("read the length of the file", e).into())
    }

    /// Writes a new file. In a compaction in place, the new file replaces the database.
    fn write_new(
        &self,
        trailer: SnapshotHash,
        progress: &Progress,
    ) -> std::result::Result<u64, CommitError> {
        let new = copy::start_empty(self.target)?;
        let verify = |_: &Snapshot, new_report: &Report| self.verify_same(new_report);
        let disk = VerifyingDisk::empty(&new.file, &verify, progress);
        let tick = progress.each(Phase::Compacting, self.element_count());
        let meta = compact(self.base, &disk, self.fill, &mut || tick());
        let meta = disk.explain_refusal(meta.map_err(CommitError::from))?;
        if self.base.map().has_lost_any() {
            return Err(Error::lost().into());
        }
        let source = self.file.file();
        let placement = if self.in_place {
            Placement::OverSource
        } else {
            Placement::NewName
        };
        let copy = new.finish(source, &meta, trailer, placement, progress)?;
        copy.size()
            .map_err(|e| Error::io("read the length of the new file", e).into())
    }

    /// Returns the number of keys and buckets.
    fn element_count(&self) -> u64 {
        let counts = &self.report.counts;
        counts.keys + counts.buckets + counts.inline_buckets
    }

    /// Checks that the new state has as many keys and buckets as the old one.
    fn verify_same(&self, new_report: &Report) -> std::result::Result<(), String> {
        let keys_and_buckets = |report: &Report| {
            let counts = report.counts;
            (counts.keys, counts.buckets + counts.inline_buckets)
        };
        let (keys, buckets) = keys_and_buckets(new_report);
        if (keys, buckets) != keys_and_buckets(self.report) {
            return Err(format!("it has {keys} keys and {buckets} buckets"));
        }
        Ok(())
    }
}
