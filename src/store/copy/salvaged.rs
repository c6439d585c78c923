//! Salvages a damaged database into a new file: for `boltfs salvage` and for `-o salvage`.

use std::io;
use std::path::Path;
use std::time::Duration;

use os_display::Quotable;

use crate::bolt::salvage::{Doubt, Kind, Log, Missing, Options, Salvage, Start, Stray};
use crate::bolt::{CommitError, DbFile, Disk, Error, Map, Meta, OpenError, OpenOptions, Snapshot};
use crate::host::failure::{Failure, Result};
use crate::host::file::lock;
use crate::host::file::new_file::NewFile;
use crate::host::terminal::progress::{Phase, Progress};
use crate::keyspace::Program;
use crate::programs;
use crate::store::advice::unusable;
use crate::store::proof::{Proved, any};
use crate::store::{copy, database};
use crate::view::plural;

/// A new database with the recoverable content of a damaged one.
pub struct Salvaged {
    /// The damaged database, locked.
    pub source: DbFile,
    /// The verified new file, still unnamed, and the same file opened as a database.
    pub new: (NewFile, DbFile),
    /// The meta of the new database.
    pub meta: Meta,
    /// The state that was salvaged.
    pub start: Start,
    /// The differences from the original content.
    pub lost: SalvageLosses,
}

/// The differences between a salvaged database and the original content.
pub struct SalvageLosses {
    /// True if nothing is missing or orphaned.
    pub is_whole: bool,
    /// The missing parts, each with its replacement if one was found.
    pub missing: Vec<Missing>,
    /// One sentence for each part that may have outdated values.
    pub older: Vec<String>,
    /// The orphaned parts, which are in the `lost+found` bucket.
    pub strays: Vec<Stray>,
    /// The name of that bucket, in the root bucket.
    pub lost_and_found: Vec<u8>,
}

impl SalvageLosses {
    /// Summarizes the losses in a few words.
    pub fn verdict(&self) -> String {
        let count = |n: usize, one: &str, many: &str| match n {
            0 => None,
            1 => Some(format!("1 {one}")),
            n => Some(format!("{n} {many}")),
        };
        let found = self
            .missing
            .iter()
            .filter(|missing| missing.found.is_some())
            .count();
        let strays = self
            .strays
            .iter()
            .filter(|stray| stray.kind != Kind::Free)
            .count();
        let parts = [
            count(
                self.missing.len() - found,
                "part is missing",
                "parts are missing",
            ),
            count(found, "gap was refilled", "gaps were refilled"),
            count(
                strays,
                "orphaned part is in lost+found",
                "orphaned parts are in lost+found",
            ),
        ];
        let parts: Vec<_> = parts.into_iter().flatten().collect();
        match (parts.is_empty(), self.older.is_empty()) {
            (true, true) => "all content is there".to_owned(),
            (true, false) => "all content of this state is there".to_owned(),
            (false, _) => parts.join(", "),
        }
    }
}

/// Salvages the selected `state` of the database at `path` into an unnamed file for `place`. Waits
/// at most `wait` for the database's lock.
///
/// # Errors
/// The database cannot be opened or locked, has no usable root, or the new file cannot be written.
pub fn salvage(
    path: &Path,
    place: &Path,
    state: Options,
    wait: Duration,
    progress: &Progress,
) -> Result<Salvaged> {
    let source = database::open_file(path, false)?;
    lock::take(&source, wait)?;
    let map = source.map().map_err(|e| {
        let what = format!("cannot map {}: {e}", path.maybe_quote());
        Failure::new(what, "Copy it to a local disk and try there.")
    })?;
    let start = map.steady(|| Start::find(&map, state));
    let start = start.map_err(|e| nothing(path, &map, state.meta, &e))?;

    // Most pages are visited three times.
    let pages = map.len() as u64 / u64::from(start.page_size.max(1));
    let tick = progress.each(Phase::Searching, pages.saturating_mul(3));
    // Read errors here are not lost: the next pass meets them again.
    let log = log(&map, &start, state.likely);
    let salvage =
        map.steady(|| Salvage::plan(&map, &start, log.as_ref().map(|(_, log)| log), &tick));
    let written = progress.each(Phase::Salvaging, salvage.elements);
    let write = || -> Result<_, CommitError> {
        let new = copy::start_empty(place)?;
        let disk = Unsynced(&new.1);
        let disk = Proved::empty(&disk, &any, progress);
        let meta = salvage.write(&disk, &mut || written());
        let meta = disk.judge(meta.map_err(CommitError::from))?;
        Ok((new, meta))
    };
    let (new, meta) = write().map_err(|e| copy::failed(place, &e))?;
    let mut older = log.map_or(Vec::new(), |log| older_values(&log, &salvage, &new.1));
    let doubt = start.doubt.filter(|doubt| *doubt != Doubt::NoMeta);
    older.extend(doubt.map(|doubt| doubt.to_string()));
    let lost = SalvageLosses {
        is_whole: salvage.is_whole() && doubt.is_none(),
        older,
        missing: salvage.missing,
        strays: salvage.strays,
        lost_and_found: salvage.lost_and_found,
    };
    Ok(Salvaged {
        source,
        new,
        meta,
        start,
        lost,
    })
}

/// Opens the result of salvaging the database at `path` into a temporary file for `place`. Returns
/// the database, unlocked; the new file, which stands in for it under the same path; and the
/// losses.
///
/// # Errors
/// A file cannot be opened.
pub fn open_copy(
    path: &Path,
    place: &Path,
    salvaged: Salvaged,
) -> Result<(DbFile, DbFile, Snapshot, SalvageLosses)> {
    let open = || -> Result<_, CommitError> {
        let file = copy::stand_in(salvaged.new, &salvaged.source)?;
        let map = file.map().map_err(|e| Error::io("map the new file", e))?;
        Ok((file, Snapshot::open(map, OpenOptions::default())?))
    };
    let (file, snapshot) = open().map_err(|e| copy::failed(place, &e))?;
    // Reopened without the lock: the mount does not depend on the original.
    let source = database::open_file(path, false)?;
    Ok((source, file, snapshot, salvaged.lost))
}

/// Returns the application's rules for its append-only bucket (etcd's MVCC records), if the
/// database has one and the current state is being salvaged.
fn log(map: &Map, start: &Start, likely: bool) -> Option<(&'static dyn Program, Log)> {
    let state = |slot| {
        let options = OpenOptions {
            meta: Some(slot),
            allow_truncated: true,
        };
        Snapshot::open(map.clone(), options).ok()
    };
    let slot = start.slot?;
    let (now, other) = (state(slot)?, state(1 - slot.min(1)));
    if now.newer().is_some() {
        return None;
    }
    programs::log(&now, other.as_ref(), likely)
}

/// Describes the revisions of `program` that are missing in `copy`; the keys that they changed have
/// older values. Also describes the records from before the last compaction.
fn older_values(
    (program, log): &(&dyn Program, Log),
    salvage: &Salvage<'_>,
    copy: &DbFile,
) -> Vec<String> {
    let title = program.title();
    let is_open =
        |missing: &&Missing| missing.bucket == [log.bucket.clone()] && missing.found.is_none();
    let open: Vec<_> = salvage.missing.iter().filter(is_open).collect();
    // The number of revisions after the last surviving record is unknown.
    let mut missing = salvage.missing.iter();
    let has_lost_end =
        missing.any(|missing| missing.bucket == [log.bucket.clone()] && missing.to.is_none());
    if open.is_empty() && !has_lost_end {
        return Vec::new();
    }
    let snapshot = copy.map().map_err(|e| Error::io("map the new file", e));
    let snapshot = snapshot.and_then(|map| Snapshot::open(map, OpenOptions::default()));
    let missing = snapshot.map_or(Vec::new(), |new| program.missing_revisions(&new));
    let words = missing.iter().map(|revisions| {
        let (first, last) = (revisions.start(), revisions.end());
        let which = match first == last {
            true => format!("revision {first} is missing"),
            false => format!("revisions {first} to {last} are missing"),
        };
        format!(
            "{title}: {which}: keys that were created there may be missing, and changed keys have \
             their previous value"
        )
    });
    let mut words: Vec<_> = words.collect();
    if has_lost_end {
        words.push(format!(
            "{title}: the latest revisions may be missing: keys that were changed there have \
             their previous value, and deleted keys are back"
        ));
    }
    let is_earlier = |missing: &&Missing| match (&missing.from, &log.kept_from) {
        (Some(from), Some(kept)) => from < kept,
        (None, Some(kept)) => !kept.is_empty(),
        (_, None) => true,
    };
    match salvage.likely {
        0 if log.likely || !open.iter().any(is_earlier) => {}
        0 => words.push(format!(
            "{title}: records that may have been compacted are not restored but in lost+found; \
             --likely restores the ones that were probably still live"
        )),
        likely => words.push(format!(
            "{title}: restored {} that probably belong there: a key that was deleted long ago may \
             be among them",
            plural::count(likely as u64, "earlier record")
        )),
    }
    words
}

/// Returns the error for a file without a state to salvage.
fn nothing(path: &Path, map: &Map, meta: Option<u8>, e: &Error) -> Failure {
    use OpenError::{Checksum, MetasLost, Truncated};
    match e {
        Error::Open(MetasLost { .. } | Checksum | Truncated { .. }) => {
            let shown = path.maybe_quote();
            Failure::new(
                format!("{shown}: {e}; no page in it can be the root of a database"),
                "Take another copy or a backup of the database.",
            )
        }
        e => unusable(path, map, meta, e),
    }
}

/// A `Disk` that skips syncs: the file is synced when it gets its name, if ever.
struct Unsynced<'a>(&'a DbFile);

impl Disk for Unsynced<'_> {
    fn size(&self) -> io::Result<u64> {
        self.0.size()
    }

    fn read_exact_at(&self, buf: &mut [u8], offset: u64) -> io::Result<()> {
        self.0.read_exact_at(buf, offset)
    }

    fn write_all_at(&self, buf: &[u8], offset: u64) -> io::Result<()> {
        self.0.write_all_at(buf, offset)
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        self.0.set_len(len)
    }

    fn sync(&self) -> io::Result<()> {
        Ok(())
    }

    fn map(&self) -> io::Result<Map> {
        self.0.map()
    }
}
