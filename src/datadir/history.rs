//! The history in a data directory that its database lacks: compacted revisions, rebuilt from the
//! WAL; writes behind a gap in the WAL; and old `member` directories.

use std::collections::{HashMap, HashSet};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use parking_lot::Mutex;

use super::layer::{commit_to_layer, not_applied};
use super::member::backups_of;
use super::path::find_file;
use super::state::is_member;
use super::wal_files::WalFiles;
use crate::bolt::{Error, Snapshot};
use crate::etcd::directory::DataDir;
use crate::etcd::meta::{Cluster, CompactionState};
use crate::etcd::mvcc::append::last_revision;
use crate::etcd::mvcc::history::stored_before;
use crate::etcd::mvcc::index::IndexError;
use crate::etcd::wal::history::{
    CompactedDatabase, RebuiltRevisions, RequestedWrite, Requests, Uncertainty, requested_writes,
};
use crate::fs::program::wal::WalOptions;
use crate::fs::program::{self, OpenTreeError};
use crate::host::failure::{Failure, Result};
use crate::host::terminal::logging;
use crate::host::terminal::message::{Message, Note};
use crate::host::text::quote::Quotable;
use crate::host::text::visible;
use crate::store::copy;
use crate::store::database::OpenDatabase;

/// The number of keys or ranges that a warning lists.
const MAX_LISTED: usize = 10;

/// The compacted revisions that were rebuilt from the WAL.
#[derive(Debug, Clone)]
pub struct HistoryRange {
    /// The oldest rebuilt revision.
    pub first: i64,
    /// The database's compact revision.
    pub compacted: i64,
    /// The revisions and keys in this range that could not be rebuilt exactly.
    pub uncertainty: Uncertainty,
}

impl HistoryRange {
    /// Returns the error for a revision that cannot be shown; `None` if `revision` is certain.
    pub fn refusal(&self, revision: i64) -> Option<Failure> {
        let (first, last) = self.uncertainty.around(revision)?.into_inner();
        let what =
            format!("compacted revisions {first} to {last} cannot be rebuilt exactly from the WAL");
        let failure = Failure::new(what, format!("use revision {}", self.neighbours(revision)?));
        Some(failure.with(Note::hint("`boltfs etcd log -p` shows the values that clients sent")))
    }

    /// Names the certain revisions next to `revision`; `None` if that is certain itself.
    fn neighbours(&self, revision: i64) -> Option<String> {
        let (first, last) = self.uncertainty.around(revision)?.into_inner();
        Some(if first > self.first {
            format!("{} or {}", first - 1, last + 1)
        } else {
            format!("{} or a later one", last + 1)
        })
    }

    /// Returns a warning that lists the requested keys whose value at `revision` is unknown; `None`
    /// if there are none. A deleted range counts as its first key.
    pub fn unknown_keys_warning(
        &self,
        revision: i64,
        is_requested: impl Fn(&[u8]) -> bool,
    ) -> Option<Message> {
        let keys = self
            .uncertainty
            .unknown_keys(revision)
            .filter(|key| is_requested(key))
            .map(|key| visible::key(key).to_string());
        let ranges =
            self.uncertainty.incomplete_ranges(revision).filter(|(key, _)| is_requested(key)).map(
                |(key, end)| {
                    let key = visible::key(key);
                    let end = visible::key(end);
                    format!("any older key from {key} to {end}")
                },
            );
        let mut unknown = ranges.chain(keys);
        let mut listed: Vec<_> =
            unknown.by_ref().take(MAX_LISTED).map(|key| Note::detail(key).quoting_data()).collect();
        if listed.is_empty() {
            return None;
        }
        if let more @ 1.. = unknown.count() {
            listed.push(Note::detail(format!("and {more} more")));
        }
        let what = format!("the values of these keys at revision {revision} are unknown:");
        let why = Note::background("the values are older than the WAL, or ambiguous");
        Some(Message::warning(what).with_all(listed).with(why))
    }

    /// Returns a warning if `revision` may lack keys whose names are unknown.
    pub fn unnamed_keys_warning(&self, revision: i64) -> Option<String> {
        let has_ranges = self.uncertainty.incomplete_ranges(revision).count() > 0;
        let cause = match (has_ranges, self.uncertainty.may_lack_leased_keys(revision)) {
            (true, true) => "a range deletion or a lease",
            (true, false) => "a range deletion",
            (false, true) => "the end of a lease",
            (false, false) => return None,
        };
        Some(format!("revision {revision} lacks keys older than the WAL that {cause} removed"))
    }

    /// Returns the oldest revision that can be shown.
    fn oldest(&self) -> i64 {
        match self.uncertainty.around(self.first) {
            Some(uncertain) => uncertain.end().saturating_add(1).min(self.compacted),
            None => self.first,
        }
    }
}

/// Returns the newest `member.old-…` in the data directory of `database`. That directory has the
/// history from before the last commit or restore.
pub fn old_member(database: &Path) -> Option<PathBuf> {
    old_members(database).pop()
}

/// Returns all `member.old-…` in the data directory of `database`, oldest first.
pub fn old_members(database: &Path) -> Vec<PathBuf> {
    let path = find_file(database).ok();
    let directory = path.and_then(|path| DataDir::of_database(&path));
    directory.map_or_else(Vec::new, |directory| backups_of(directory.member()))
}

/// The entries of a WAL that its database lacks, and that replay could not add.
pub struct Unapplied {
    files: WalFiles,
    /// The `consistent_index` of the database.
    applied_index: u64,
    /// The revision of the database.
    revision: i64,
    /// False if the replay has failed altogether.
    is_replayed: bool,
}

impl Unapplied {
    /// Maps the WAL of `state`, which was read from `path`. `is_replayed` is false if the
    /// replay has failed altogether. Returns `None` if there is no readable WAL of this member.
    pub fn open(
        path: &Path,
        state: &Snapshot,
        is_replayed: bool,
        options: &WalOptions,
    ) -> Option<Unapplied> {
        if options.ignore {
            return None;
        }
        let directory = DataDir::of_database(path)?;
        let files = WalFiles::open(directory.with_wal_dir(options.dir.as_deref()).wal()).ok()?;
        let cluster = Cluster::read(state);
        // The ID is 0 if the start of each segment is damaged.
        let member_id = files.metadata().member;
        let is_same_member = is_replayed
            || member_id == 0
            || cluster.members.is_empty()
            || is_member(state, member_id);
        is_same_member.then(|| Unapplied {
            files,
            applied_index: cluster.consistent_index.unwrap_or(0),
            revision: last_revision(state).unwrap_or(0),
            is_replayed,
        })
    }

    /// Returns the lowest revision that one of the entries can have created.
    pub fn next_revision(&self) -> i64 {
        self.revision.saturating_add(1)
    }

    /// Returns the writes that the entries request, in raft order.
    pub fn writes(&self) -> Result<Vec<RequestedWrite<'_>>> {
        let wal = self.files.read()?.continuing(self.applied_index);
        if self.is_replayed {
            // The rest of the selected run is only waiting for its raft commit.
            return Ok(requested_writes(wal.behind_gap()));
        }
        Ok(requested_writes(wal.after(self.applied_index).chain(wal.behind_gap())))
    }
}

/// A database with the rebuilt revisions added, and their range.
type RebuiltHistory = (Snapshot, Arc<HistoryRange>);

/// The WAL of a data directory, as it was when the database was opened.
pub struct WalHistory {
    files: WalFiles,
    /// The database after the WAL was replayed. The rebuilt revisions are layered over it.
    replayed: OpenDatabase,
    /// The result of [`read`](Self::read), or `None` before its first success. No other lock is
    /// taken under this one.
    cached: Mutex<Option<Option<RebuiltHistory>>>,
}

impl WalHistory {
    /// Prepares to rebuild the history of `replayed` from the WAL in `files`.
    pub fn new(files: WalFiles, replayed: OpenDatabase) -> WalHistory {
        WalHistory { files, replayed, cached: Mutex::new(None) }
    }

    /// Returns true if the WAL still begins with the commit, repair or restore that has created it.
    pub fn begins_with_new_member(&self) -> bool {
        self.files.read().is_ok_and(|wal| wal.is_restored())
    }

    /// Rebuilds the history, once. Returns `None` if the WAL begins after the last compaction.
    pub fn read(&self) -> Result<Option<RebuiltHistory>> {
        let mut cached = self.cached.lock();
        if let Some(cached) = &*cached {
            return Ok(cached.clone());
        }
        let history = self.rebuild()?;
        *cached = Some(history.clone());
        Ok(history)
    }

    fn rebuild(&self) -> Result<Option<RebuiltHistory>> {
        let OpenDatabase { file, snapshot: replayed } = &self.replayed;
        let path = file.path();
        let cluster = Cluster::read(replayed);
        let Some(compacted) = cluster.compaction.compact_revision() else {
            return Ok(None);
        };
        let losses = replayed.map().losses();
        let wal = self.files.read_beside(replayed)?;
        let revision = last_revision(replayed).map_err(|e| not_applied(path, &e))?;
        let rebuilt = RebuiltRevisions::new(
            CompactedDatabase::read(replayed, &cluster, revision),
            &Requests::read(&wal, cluster.consistent_index.unwrap_or(0)),
        );
        let Some(first) = rebuilt.first() else {
            return Ok(None);
        };
        let layered =
            commit_to_layer(file, replayed, &rebuilt, |rebuilt, base| rebuilt.edits(base))
                .map_err(|e| copy::failed(path, &e))?;
        self.files.verify()?;
        if replayed.map().has_lost_since(losses) {
            return Err(copy::failed(path, &Error::lost().into()));
        }
        let range = HistoryRange { first, compacted, uncertainty: rebuilt.uncertainty };
        Ok(Some((layered.snapshot, Arc::new(range))))
    }
}

impl program::HistorySource for WalHistory {
    fn state(&self, revision: i64) -> std::result::Result<Option<Snapshot>, OpenTreeError> {
        let compact_revision = CompactionState::read(&self.replayed.snapshot).compact_revision();
        if compact_revision.is_none_or(|compact_revision| revision >= compact_revision) {
            return Ok(None);
        }
        let refused = |why: String| OpenTreeError::Refused { why, damage: None };
        let Some((state, range)) = self.read().map_err(|e| refused(e.what().to_owned()))? else {
            return Ok(None);
        };
        if revision < range.first {
            return Err(OpenTreeError::from(IndexError::Compacted {
                asked: revision,
                compacted: range.oldest(),
            }));
        }
        if let Some(neighbours) = range.neighbours(revision) {
            return Err(refused(format!(
                "revision {revision} cannot be rebuilt exactly from the WAL; use {neighbours}"
            )));
        }
        let unknown = range.unknown_keys_warning(revision, |_| true);
        let unnamed = range.unnamed_keys_warning(revision).map(Message::warning);
        unknown.iter().chain(&unnamed).for_each(logging::warn);
        Ok(Some(state))
    }

    fn oldest(&self) -> Option<i64> {
        match self.read() {
            Ok(cached) => cached.map(|(_, range)| range.oldest()),
            Err(failure) => {
                logging::warn(format!(
                    "{}: {}",
                    self.replayed.file.path().maybe_quote(),
                    failure.what()
                ));
                None
            }
        }
    }

    fn known_oldest(&self) -> Option<i64> {
        // Do not wait for a thread that is rebuilding the history.
        let cached = self.cached.try_lock()?;
        let (_, range) = cached.as_ref()?.as_ref()?;
        Some(range.oldest())
    }

    fn stored_before<'k>(&self, values: &HashMap<&'k [u8], &[u8]>) -> HashSet<&'k [u8]> {
        match self.read() {
            Ok(Some((state, _))) => stored_before(&state, values),
            _ => HashSet::new(),
        }
    }
}
