//! etcd's data directory: where its database and its log are.
//!
//! ```text
//! member/snap/db                   the database
//! member/snap/TERM-INDEX.snap      a snapshot of the old store
//! member/wal/NUMBER-FIRSTINDEX.wal the log
//! ```

use std::path::{Path, PathBuf};

/// A data directory that holds a database and a log.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DataDir {
    member: PathBuf,
}

impl DataDir {
    /// The data directory at `path`, or the one whose `member` that is.
    pub fn at(path: &Path) -> Option<DataDir> {
        let places = [path.join("member"), path.to_owned()];
        let is_one =
            |member: &PathBuf| member.join("snap/db").is_file() && member.join("wal").is_dir();
        let member = places.into_iter().find(is_one)?;
        Some(DataDir { member })
    }

    /// The data directory that the database at `path`, which has no links in it, lies in.
    pub fn of_database(path: &Path) -> Option<DataDir> {
        let member = path.parent()?.parent()?.to_owned();
        let found = DataDir { member };
        (found.database() == path && found.member.join("wal").is_dir()).then_some(found)
    }

    /// Its part that belongs to the member: all but what others may keep beside it.
    pub fn member(&self) -> &Path {
        &self.member
    }

    /// The database.
    pub fn database(&self) -> PathBuf {
        self.member.join("snap/db")
    }

    /// The directory of the log.
    pub fn log(&self) -> PathBuf {
        self.member.join("wal")
    }
}
