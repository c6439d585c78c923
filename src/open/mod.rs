//! The one way from a path to a database.
//!
//! After a crash, the last acknowledged writes of etcd are only in its WAL. A command that opened
//! the database file by itself would lose them, so every command goes through [`open`], and must
//! say what becomes of the WAL. `tests/project/architecture.rs` forbids any other way in.

mod copies;
mod etcd;
mod store;

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use os_display::Quotable;

use crate::bolt::{DbFile, Disk, OpenOptions, Snapshot};
use crate::datadir::history::WalHistory;
use crate::datadir::notices;
use crate::datadir::replay::ReplayOptions;
use crate::datadir::state::{self, WalSummary};
use crate::datadir::target::MemberFacts;
use crate::datadir::wal_files::WalFiles;
use crate::etcd::buckets::{KEY_BUCKET, bucket};
use crate::etcd::directory::DataDir;
use crate::etcd::is_etcd;
use crate::etcd::meta::Cluster;
use crate::etcd::wal::read;
use crate::etcd::wal::replay::Replayed;
use crate::host::failure::{Failure, Result};
use crate::host::lock;
use crate::keyspace::wal::WalOptions;
use crate::store::advice::unusable;
use crate::store::{database, lost_commit};
use crate::view::plural;

pub use copies::{in_use, salvage, salvaged, snapshot};
pub use etcd::verify_etcd;
pub use store::transaction;

/// What a command does with a database.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Access {
    /// Shows it. If the WAL cannot be replayed, the file alone is shown, with a warning.
    Read,
    /// Makes a copy of it, which must not lack the WAL's writes.
    Copy,
    /// Rewrites or replaces the file. Takes the exclusive lock.
    Rewrite,
    /// Commits edits, which in a data directory makes a new `member`. Takes the exclusive lock.
    Edit,
}

/// What becomes of the WAL entries that the database file lacks.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Wal {
    /// They are replayed, as etcd does at its start.
    Replay,
    /// The command works on the pages of the file alone, and says how many writes it leaves out.
    Leave,
    /// The command replays a WAL itself.
    Given,
}

/// The options of a command that say how to open its database.
#[derive(Debug, Clone, Default)]
pub struct Options {
    /// Which meta page to read, and whether the file may be truncated.
    pub state: OpenOptions,
    /// How long to wait for the lock.
    pub wait: Duration,
    /// Where the WAL is, and how much of it to replay.
    pub wal: WalOptions,
    /// Lets [`Access::Rewrite`] overwrite a commit whose meta page is damaged: the user has forced
    /// it, or the command keeps the old file. See [`lost_commit`].
    pub overwrite_lost_commit: bool,
}

/// An open, locked database.
pub struct Opened {
    /// The file that `snapshot` was read from, with the WAL's writes in a layer over it.
    pub file: DbFile,
    /// The state to work on.
    pub snapshot: Snapshot,
    /// The file at the database's path, if `file` is a copy or has a layer.
    pub original: Option<DbFile>,
    /// The etcd member, if the database is in a data directory with a WAL.
    pub member: Option<MemberFacts>,
    /// What the WAL holds, if it has entries.
    pub wal: Option<WalSummary>,
    /// Compacted revisions, as far as the replayed WAL has them.
    pub history: Option<Arc<WalHistory>>,
}

/// Opens and locks the database at `path`, as [`database::find`] returns it.
///
/// # Errors
/// The database cannot be opened, locked or read; or a WAL that is needed cannot be replayed.
pub fn open(path: &Path, access: Access, wal: Wal, options: &Options) -> Result<Opened> {
    let exclusive = matches!(access, Access::Rewrite | Access::Edit);
    let (file, snapshot) = database::open(path, exclusive, options.state, options.wait)?;
    // Edits are refused at their commit, which `boltfs umount --force` can still ask for.
    if access == Access::Rewrite && !options.overwrite_lost_commit {
        lost_commit::refuse_overwriting(path, &snapshot)?;
    }
    Opened::alone(file, snapshot).with_data_dir(access, wal, options)
}

/// Opens the file alone for `boltfs check`, which reports damaged meta pages itself. Messages use
/// the path as it was `given`.
///
/// # Errors
/// The database cannot be opened, locked or read.
pub fn to_check(given: &Path, options: &Options) -> Result<Opened> {
    let file = database::open_file(&database::find(given, false)?, false)?;
    lock::take(&file, options.wait)?;
    let map = database::map(&file)?;
    let snapshot = Snapshot::open(map.clone(), options.state);
    let snapshot = snapshot.map_err(|e| unusable(given, &map, options.state.meta, &e))?;
    Opened::alone(file, snapshot).with_data_dir(Access::Read, Wal::Leave, options)
}

/// Locks the database at `path`, which is about to be replaced and may be unreadable.
///
/// # Errors
/// The file cannot be opened, or another process has the lock.
pub fn to_replace(path: &Path, wait: Duration) -> Result<DbFile> {
    database::lock(path, true, wait)
}

/// Reads the file at `path` without its lock and without its WAL, for a lower bound of its
/// `consistent_index` or revision. Returns `None` if it is unreadable.
pub fn peek(path: &Path) -> Option<Snapshot> {
    let map = database::open_file(path, false).ok()?.map().ok()?;
    let options = OpenOptions {
        meta: None,
        allow_truncated: true,
    };
    Snapshot::open(map, options).ok()
}

/// Returns the file that etcd will rename to the database at `path` when it starts, if any.
fn waiting_database(path: &Path, options: &WalOptions) -> Option<PathBuf> {
    let directory = DataDir::of_database(path)?.with_wal_dir(options.dir.as_deref());
    if options.ignore || directory.received_databases().is_empty() {
        return None;
    }
    let applied = peek(path).and_then(|db| Cluster::read(&db).consistent_index);
    let files = WalFiles::open(directory.wal()).ok()?;
    let waiting = directory.waiting_database(&files.read().ok()?, applied.unwrap_or(0))?;
    log::warn!(
        "{} is out of date: etcd replaces it by {}, which it had received from the leader. That \
         file is used here too",
        path.maybe_quote(),
        waiting.maybe_quote()
    );
    Some(waiting)
}

/// Finds the data directory of `base`, which was read from `path`. Returns `None` if there is none,
/// or if it has no WAL.
fn data_dir(
    (path, base): (&Path, &Snapshot),
    (access, wal): (Access, Wal),
    options: &WalOptions,
) -> Result<Option<DataDir>> {
    let directory = DataDir::of_database(path);
    let Some(directory) = directory.filter(|_| !matches!(bucket(base, KEY_BUCKET), Ok(None)))
    else {
        if options.dir.is_some() {
            let path = path.maybe_quote();
            log::warn!("--wal-dir is not used for {path}, which is not in an etcd data directory");
        }
        return Ok(None);
    };
    let directory = directory.with_wal_dir(options.dir.as_deref());
    if directory.has_wal() || options.dir.is_some() {
        return Ok(Some(directory));
    }
    if options.ignore || wal == Wal::Given || !is_etcd(base) {
        return Ok(None);
    }
    let what = format!(
        "{} has no WAL, and etcd's last writes may be only there",
        directory.member().maybe_quote()
    );
    let next = "If etcd runs with --wal-dir, give boltfs the same --wal-dir DIR";
    if access == Access::Edit {
        let lost = "If the WAL is lost, make a new one first: boltfs etcd restore DIR DIR --force";
        return Err(Failure::new(what, format!("{next}. {lost}")));
    }
    log::warn!("{what}. {next}");
    Ok(None)
}

/// Maps the WAL of `directory`, and refuses a `--wal-dir` of another member than that of `base`.
fn wal_files(directory: &DataDir, base: &Snapshot, options: &WalOptions) -> Result<WalFiles> {
    let files = state::open_wal(directory, base)?;
    let id = files.metadata().member;
    // A member that has just joined has no members in its database yet.
    let is_foreign = || !Cluster::read(base).members.is_empty() && !state::is_member(base, id);
    if options.dir.is_some() && (files.is_empty() || is_foreign()) {
        let (wal, member) = (directory.wal(), directory.member().maybe_quote());
        let what = match files.is_empty() {
            true => "has no *.wal file".to_owned(),
            false => format!("is the WAL of member {id:x}, which the database in {member} lacks"),
        };
        return Err(Failure::new(
            format!("{} {what}", wal.maybe_quote()),
            "Give the --wal-dir that etcd was started with.",
        ));
    }
    Ok(files)
}

fn replay_options(options: &WalOptions) -> ReplayOptions {
    ReplayOptions {
        include_uncommitted: options.include_uncommitted,
        ..ReplayOptions::default()
    }
}

/// Warns of damage in `wal` and of entries that replay has skipped.
fn warn_of_losses(files: &WalFiles, wal: &read::Wal<'_>, summary: Option<&WalSummary>) {
    // A running etcd is in the middle of a record now and then.
    let damage = wal.damage.iter();
    let damage = damage.filter(|damage| !(damage.is_last && files.is_in_use));
    damage.for_each(state::warn_of_damage);
    state::warn_of_uncommitted(summary.map_or(0, |summary| summary.left_out));
}

/// Counts what `wal` has beyond `database`: "3 writes". Returns `None` if it has nothing.
fn unapplied(
    database: (&DbFile, &Snapshot),
    wal: &read::Wal<'_>,
    options: &WalOptions,
    summary: &mut WalSummary,
) -> Option<String> {
    match state::replay(database, wal, replay_options(options), summary, |_| Ok(())) {
        Ok(_) if summary.writes == 0 => None,
        Ok(_) => Some(plural::count(summary.writes, "write")),
        Err(_) => {
            let entries = summary.entries.1.saturating_sub(summary.applied);
            Some(format!("up to {}", plural::count(entries, "request")))
        }
    }
}

impl Opened {
    /// Wraps a database without a data directory.
    pub fn alone(file: DbFile, snapshot: Snapshot) -> Opened {
        Opened {
            file,
            snapshot,
            original: None,
            member: None,
            wal: None,
            history: None,
        }
    }

    /// Adds what the data directory around the database has.
    fn with_data_dir(mut self, access: Access, wal: Wal, options: &Options) -> Result<Opened> {
        let path = self.file.path().to_owned();
        let directory = data_dir((&path, &self.snapshot), (access, wal), &options.wal)?;
        let Some(directory) = directory else {
            return Ok(self);
        };
        let is_older = options.state.meta.is_some();
        if !is_older && let Some(waiting) = waiting_database(&path, &options.wal) {
            self.take_waiting(&waiting, (access, wal), options)?;
        }
        let wal = match wal {
            Wal::Given => return Ok(self),
            Wal::Replay if is_older || options.wal.ignore => Wal::Leave,
            wal => wal,
        };
        match self.read_wal(directory, (access, wal), &options.wal) {
            Err(failure) if access == Access::Edit => return Err(failure),
            Err(failure) if access != Access::Read && wal == Wal::Replay => return Err(failure),
            Err(failure) => log::warn!("this is the database without its WAL: {failure}"),
            Ok(()) => {}
        }
        Ok(self)
    }

    /// Continues with the database at `waiting`, and keeps the lock of the one that it replaces.
    fn take_waiting(
        &mut self,
        waiting: &Path,
        (access, wal): (Access, Wal),
        options: &Options,
    ) -> Result<()> {
        let exclusive = access == Access::Rewrite;
        let (mut file, snapshot) = database::open(waiting, exclusive, options.state, options.wait)?;
        if wal != Wal::Leave {
            // Commits and their journal belong to the path of the database.
            let same = file.file().try_clone().map_err(|e| {
                let what = format!("cannot open {}: {e}", waiting.maybe_quote());
                Failure::new(what, "Try again.")
            })?;
            file = DbFile::from_file(same, self.file.path());
        }
        self.continue_with((file, snapshot));
        Ok(())
    }

    /// Continues with a later state of the same database, whose file stays locked.
    pub fn continue_with(&mut self, (file, snapshot): (DbFile, Snapshot)) {
        let before = std::mem::replace(&mut self.file, file);
        self.original.get_or_insert(before);
        self.snapshot = snapshot;
    }

    /// Replays the WAL of `directory`, or says how many of its writes are left out.
    fn read_wal(
        &mut self,
        directory: DataDir,
        (access, mode): (Access, Wal),
        options: &WalOptions,
    ) -> Result<()> {
        let files = wal_files(&directory, &self.snapshot, options)?;
        let wal = files.read()?;
        let database = (&self.file, &self.snapshot);
        let mut summary = state::summarize(&files, &wal, &self.snapshot);
        let (mut replayed, mut lacks_writes) = (None, false);
        match (&mut summary, mode) {
            (None, _) => {}
            (Some(summary), Wal::Replay) => {
                let layered = |replayed: &Replayed<'_>| state::layered(database, replayed);
                replayed =
                    state::replay(database, &wal, replay_options(options), summary, layered)?;
            }
            (Some(summary), _) => {
                let writes = unapplied(database, &wal, options, summary);
                lacks_writes = writes.is_some() || summary.is_cut;
                writes.inspect(|writes| warn_of_unapplied(&directory, writes));
            }
        }
        let v2_keys = directory.count_v2_keys(&wal);
        if mode == Wal::Replay {
            warn_of_losses(&files, &wal, summary.as_ref());
            warn_of_v2_keys(&directory, v2_keys);
        }
        let id = wal.metadata.member;
        drop(wal);
        files.verify()?;
        if let Some(replayed) = replayed {
            self.continue_with(replayed);
        }
        self.member = Some(MemberFacts {
            directory,
            id,
            v2_keys,
            lacks_writes,
        });
        self.wal = summary;
        if let (Some(summary), Wal::Replay) = (summary, mode) {
            self.finish_replay(files, &summary, access)?;
        }
        Ok(())
    }

    fn finish_replay(&mut self, files: WalFiles, wal: &WalSummary, access: Access) -> Result<()> {
        let (from, to) = wal.revisions;
        if from != to {
            log::info!(
                "{} ends at revision {from}; the WAL adds {}, up to revision {to}",
                self.file.path().maybe_quote(),
                plural::count(wal.writes, "write")
            );
        }
        let replayed = self.snapshot.clone();
        if access == Access::Edit && wal.is_cut {
            self.continue_with(state::bumped((&self.file, &self.snapshot))?);
        }
        let now = (self.file.clone(), self.snapshot.clone());
        self.history = Some(Arc::new(WalHistory::new(files, replayed, now)));
        Ok(())
    }

    /// Says which writes of the WAL a copy of this database includes, if any.
    pub fn note_on_copy(&self) -> Option<String> {
        self.history
            .as_ref()
            .and(self.wal.as_ref())
            .and_then(included)
    }
}

/// Says which writes were replayed into a copy, if any.
fn included(wal: &WalSummary) -> Option<String> {
    (wal.writes > 0).then(|| {
        format!(
            "it includes {} that only etcd's WAL had, up to revision {}",
            plural::count(wal.writes, "write"),
            wal.revisions.1
        )
    })
}

fn warn_of_unapplied(directory: &DataDir, writes: &str) {
    log::warn!(
        "this is the database file alone, without the {writes} that only the WAL in {} has",
        directory.wal().maybe_quote()
    );
}

fn warn_of_v2_keys(directory: &DataDir, count: u64) {
    if count > 0 {
        let keys = notices::v2_keys(directory.member(), count);
        log::warn!("{keys}, which boltfs does not show, copy or keep in a commit");
    }
}
