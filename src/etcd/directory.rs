//! The layout of etcd's data directory.
//!
//! ```text
//! member/snap/db                       the database (MVCC keys, leases, members, users)
//! member/snap/INDEX.snap.db            a database received from the leader, not yet renamed to db
//! member/snap/TERM-INDEX.snap          a raft snapshot, with the v2 store
//! member/wal/SEQUENCE-FIRSTINDEX.wal   the WAL, unless etcd runs with --wal-dir
//! ```

use std::path::{Path, PathBuf};

/// The files of one etcd member.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DataDir {
    member: PathBuf,
    wal: PathBuf,
}

impl DataDir {
    /// Finds the data directory with a database at `path`, which may also name its `member`.
    pub fn at(path: &Path) -> Option<DataDir> {
        let members = [path.join("member"), path.to_owned()];
        let mut directories = members.iter().map(|member| DataDir::of_member(member));
        directories.find(|found| found.database().is_file() && found.is_plausible())
    }

    /// Like [`at`](Self::at), but the database may be missing.
    pub fn find(path: &Path) -> Option<DataDir> {
        let members = [path.join("member"), path.to_owned()];
        let mut directories = members.iter().map(|member| DataDir::of_member(member));
        let has_parts = |found: &DataDir| match found.member.ends_with("member") {
            true => found.snap().is_dir() || found.has_wal(),
            false => found.snap().is_dir() && found.is_plausible(),
        };
        DataDir::at(path).or_else(|| directories.find(has_parts))
    }

    /// Finds the data directory that contains the database at the absolute `path`.
    pub fn of_database(path: &Path) -> Option<DataDir> {
        let found = DataDir::of_member(path.parent()?.parent()?);
        (found.database() == path && found.is_plausible()).then_some(found)
    }

    /// Describes the directory `member`, which need not exist. A symbolic link is followed, so
    /// that a replacement stays on the same disk.
    pub fn of_member(member: &Path) -> DataDir {
        let member = member.canonicalize().unwrap_or_else(|_| member.to_owned());
        let wal = member.join("wal");
        DataDir { member, wal }
    }

    /// Takes the WAL from `dir`, if given, as etcd does with `--wal-dir`.
    #[must_use]
    pub fn with_wal_dir(self, dir: Option<&Path>) -> DataDir {
        match dir.map(|dir| std::path::absolute(dir).unwrap_or_else(|_| dir.to_owned())) {
            Some(wal) => DataDir { wal, ..self },
            None => self,
        }
    }

    /// Returns true if the directory has a WAL, or is named `member` or `member.old-…`.
    fn is_plausible(&self) -> bool {
        let name = self.member.file_stem().unwrap_or_default();
        self.has_wal() || name.as_encoded_bytes().starts_with(b"member")
    }

    /// Returns true if the WAL directory exists.
    pub fn has_wal(&self) -> bool {
        self.wal.is_dir()
    }

    /// Returns the path of `member`. Distributions keep files of their own next to it.
    pub fn member(&self) -> &Path {
        &self.member
    }

    /// Returns the path to give to etcd and to boltfs: the parent of `member`, unless that
    /// directory has another name.
    pub fn root(&self) -> &Path {
        let parent = self
            .member
            .parent()
            .filter(|_| self.member.ends_with("member"));
        parent.unwrap_or(&self.member)
    }

    /// Returns the directory with the database and the raft snapshots.
    pub fn snap(&self) -> PathBuf {
        self.member.join("snap")
    }

    /// Returns the path of the database.
    pub fn database(&self) -> PathBuf {
        self.member.join("snap/db")
    }

    /// Returns the directory with the WAL segments.
    pub fn wal(&self) -> &Path {
        &self.wal
    }
}
