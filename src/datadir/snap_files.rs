//! The files next to the database in `member/snap`: raft snapshots, and databases received from
//! the leader.

use std::ffi::OsStr;
use std::fs;
use std::path::PathBuf;

use crate::bolt::Snapshot;
use crate::datadir::startup::{SnapshotSource, StartingSnapshot};
use crate::etcd::directory::DataDir;
use crate::etcd::membership::v2keys;
use crate::etcd::meta::applied_index;
use crate::etcd::release::Version;
use crate::etcd::wal::read::Wal;
use crate::etcd::wal::snap::RaftSnapshot;
use crate::store::database::read_errors::read_file;

/// The raft index and term of a snapshot.
struct SnapshotId {
    index: u64,
    term: u64,
}

impl DataDir {
    /// Lists the files whose name ends in a hexadecimal raft index and `suffix`, each with that
    /// index, newest first.
    fn indexed_files(&self, suffix: &str) -> Vec<(u64, PathBuf)> {
        let Ok(entries) = fs::read_dir(self.snap()) else {
            return Vec::new();
        };
        let mut files = Vec::new();
        for entry in entries.flatten() {
            if let Some(index) = parse_index(&entry.file_name(), suffix) {
                files.push((index, entry.path()));
            }
        }
        files.sort_unstable_by(|one, other| other.cmp(one));
        files
    }

    /// Lists the databases received from the leader (`INDEX.snap.db`), each with its raft index,
    /// newest first.
    pub fn received_databases(&self) -> Vec<(u64, PathBuf)> {
        self.indexed_files(".snap.db")
    }

    /// Returns the received database that etcd renames to `db` at its start, if any. It must be
    /// ahead of `db`, which has `consistent_index`, and not ahead of the newest committed snapshot
    /// in `wal`.
    pub fn pending_snap_db(&self, wal: &Wal<'_>, consistent_index: u64) -> Option<PathBuf> {
        let snapshot_index = wal.snapshot.min(wal.hard_state.commit);
        self.received_databases()
            .into_iter()
            .find(|&(index, _)| consistent_index < index && index <= snapshot_index)
            .map(|(_, path)| path)
    }

    /// Reads all raft snapshots, intact or not.
    pub(crate) fn snap_files(&self) -> Vec<Vec<u8>> {
        self.indexed_files(".snap")
            .into_iter()
            .filter_map(|(_, path)| read_file(&path).ok())
            .collect()
    }

    /// Reads the newest intact raft snapshot.
    pub fn newest_snap_file(&self) -> Option<Vec<u8>> {
        self.indexed_files(".snap")
            .into_iter()
            .filter_map(|(_, path)| read_file(&path).ok())
            .find(|file| RaftSnapshot::read(file).is_some())
    }

    /// Iterates over the intact raft snapshots, newest first.
    fn raft_snapshots(&self) -> impl Iterator<Item = SnapshotId> {
        self.indexed_files(".snap").into_iter().filter_map(|(_, path)| {
            let file = read_file(&path).ok()?;
            RaftSnapshot::read(&file)
                .map(|snapshot| SnapshotId { index: snapshot.index, term: snapshot.term })
        })
    }

    /// Returns the raft snapshot that etcd starts from. `database` is `None` if it is unreadable.
    pub fn starting_snapshot(
        &self,
        database: Option<&Snapshot>,
        wal: &Wal<'_>,
    ) -> StartingSnapshot {
        let version = Version::of_directory(database, wal);
        let recorded_index = wal.committed_snapshot();
        if version.is_some_and(|version| version >= Version::V3_7) {
            return StartingSnapshot { index: recorded_index, source: SnapshotSource::WalRecord };
        }

        let file = self
            .raft_snapshots()
            .find(|id| wal.has_snapshot(id.index, id.term) && id.index <= wal.hard_state.commit);
        let is_database_lost = database.and_then(applied_index).unwrap_or(0) == 0;
        if version.is_none() && is_database_lost && file.is_none() {
            return StartingSnapshot { index: recorded_index, source: SnapshotSource::Unknown };
        }
        StartingSnapshot { index: file.map_or(0, |id| id.index), source: SnapshotSource::SnapFile }
    }

    /// Returns the index of the newest intact raft snapshot that the member has taken itself, or 0.
    /// The WAL had reached that index. A snapshot from the leader comes with a database.
    pub fn last_own_snapshot(&self) -> u64 {
        let received = self.received_databases();
        self.raft_snapshots()
            .map(|id| id.index)
            .find(|index| received.iter().all(|(other, _)| other != index))
            .unwrap_or(0)
    }

    /// Counts the keys of the v2 API, from the newest intact raft snapshot and `wal`.
    pub fn count_v2_keys(&self, wal: &Wal<'_>) -> u64 {
        let newest = self.newest_snap_file();
        v2keys::count(newest.as_deref().and_then(RaftSnapshot::read), wal)
    }
}

/// Parses the raft index in a file name: `TERM-INDEX` or `INDEX`, followed by `suffix`.
fn parse_index(name: &OsStr, suffix: &str) -> Option<u64> {
    let stem = name.to_str()?.strip_suffix(suffix)?;
    let index = stem.rsplit('-').next()?;
    u64::from_str_radix(index, 16).ok()
}
