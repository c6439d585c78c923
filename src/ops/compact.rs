//! Defragments a database, into a new file or in place.

use std::path::{Path, PathBuf};

use os_display::Quotable;

use super::job::{Job, Start, Written};
use super::remaining_values::{self, Scope};
use crate::bolt::check::Report;
use crate::bolt::compact::{compact, compact_in_place};
use crate::bolt::{Error, Snapshot};
use crate::host::failure::{Failure, Result};
use crate::host::file::new_file;
use crate::host::terminal::progress::Phase;
use crate::open::{self, Access, WalMode};
use crate::store::commit::destination::Destination;
use crate::store::commit::lost_commit::damaged_newer_meta;
use crate::store::lost_writes;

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
        let in_place = self.output.is_none();
        let destination = match self.output.clone() {
            Some(file) => Destination::Output { file, backup: None }.resolve(&path, None)?,
            None => Destination::Database { backup: None },
        };
        let (access, wal, scope) = if in_place {
            (
                Access::Rewrite,
                WalMode::Leave,
                Scope::DataDir(&options.wal),
            )
        } else {
            (Access::Copy, WalMode::Replay, Scope::Database)
        };
        let job = Job::start(&path, open::open(&path, access, wal, options)?, destination)?;
        let base = job.base();
        if in_place {
            // Remove the temporary file of a killed process. The lock proves that it is not in use.
            new_file::remove_stale(job.target())
                .map_err(|e| job.explain(&Error::io("begin", e).into()))?;
        }
        if job.report.free.is_none() {
            return Err(damage_refusal(&path, &job.report));
        }
        if !options.force {
            lost_writes::refuse_stale(&path, base, &job.report)?;
        }

        // These notes read the old file, which a compaction in place overwrites or replaces.
        let remaining_notes = remaining_values::notes(&path, base, scope);
        let Written {
            size, mut notes, ..
        } = self.write(&job)?;
        notes.extend(job.source.note_on_copy());
        notes.extend(remaining_notes);
        let is_older = !in_place && damaged_newer_meta(base).is_some();
        Ok(Compacted {
            database: job.source.file.path().to_owned(),
            output: job.destination.output().map(Path::to_owned),
            older_txid: is_older.then_some(base.meta().txid),
            size_before: base.file_len(),
            size_after: size,
            notes,
            is_inexact: !in_place && job.source.exactness().may_lack_writes(),
        })
    }

    /// Writes the compacted database, which must have as many keys and buckets as the old one.
    fn write(&self, job: &Job) -> Result<Written<()>> {
        let keys_and_buckets = |report: &Report| {
            let counts = report.counts;
            (counts.keys, counts.buckets + counts.inline_buckets)
        };
        let (keys, buckets) = keys_and_buckets(&job.report);
        let has_same_counts = |_: &Snapshot, now: &Report| match keys_and_buckets(now) {
            found if found == (keys, buckets) => Ok(()),
            (keys, buckets) => Err(format!("it has {keys} keys and {buckets} buckets")),
        };
        let base = job.base();
        if job.is_in_place() {
            // The tree is written twice: after the pages in use, and then at the start of the file.
            let mut tick = job.progress.each(Phase::Compacting, 2 * (keys + buckets));
            return job.write(Start::Database, &has_same_counts, |disk| {
                Ok((compact_in_place(disk, base, self.fill, &mut tick)?, ()))
            });
        }
        let mut tick = job.progress.each(Phase::Compacting, keys + buckets);
        job.write(Start::Empty, &has_same_counts, |disk| {
            Ok((compact(base, disk, self.fill, &mut tick)?, ()))
        })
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
