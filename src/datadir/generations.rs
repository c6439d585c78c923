//! The other `member` directories of a data directory, which earlier repairs, restores and commits
//! have written or replaced. Clients may have seen their revisions.

use std::fs;
use std::path::{Path, PathBuf};

use super::plan::ServedRevision;
use super::wal_files::WalFiles;
use crate::bolt::{Map, OpenOptions, Snapshot};
use crate::etcd::audit::last_revision_on_pages;
use crate::etcd::directory::DataDir;
use crate::etcd::mvcc::append::last_revision;

impl DataDir {
    /// Lists the directories next to `member` whose names are `member` or `member.old-…`.
    pub fn other_generations(&self) -> Vec<PathBuf> {
        let parent = self.member().parent();
        let entries = parent.and_then(|parent| fs::read_dir(parent).ok());
        let paths = entries.into_iter().flatten().flatten().map(|e| e.path());
        let is_generation = |path: &Path| {
            let name = path.file_name().unwrap_or_default().as_encoded_bytes();
            name == b"member" || name.starts_with(b"member.old-")
        };
        paths
            .filter(|path| is_generation(path) && path != self.member())
            .collect()
    }

    /// Returns the highest revision of the other generations on which etcd has run.
    pub fn served_revision(&self) -> Option<ServedRevision> {
        let served = self.other_generations().into_iter().filter_map(|member| {
            let other = DataDir::of_member(&member);
            if !other.has_run() {
                return None;
            }
            let revision = other.revision_on_disk()?;
            Some(ServedRevision { member, revision })
        });
        served.max_by_key(|served| served.revision)
    }

    /// Returns false if the WAL shows that etcd has never run here: a new WAL is in term 1 until
    /// the first election.
    pub fn has_run(&self) -> bool {
        let files = WalFiles::open(self.wal()).ok();
        let wal = files.as_ref().and_then(|files| files.read().ok());
        self.member().exists() && wal.is_none_or(|wal| wal.hard_state.term != 1)
    }

    /// Returns the revision of the database or, if its B+tree is unreadable, of its newest page.
    pub fn revision_on_disk(&self) -> Option<i64> {
        let map = Map::of(&fs::File::open(self.database()).ok()?).ok()?;
        let state = Snapshot::open(map.clone(), OpenOptions::default()).ok();
        let of_tree = state.and_then(|state| last_revision(&state).ok());
        // A failed start leaves an empty database in place of a missing one.
        of_tree
            .or_else(|| Some(last_revision_on_pages(&map)))
            .filter(|&revision| revision > 1)
    }
}
