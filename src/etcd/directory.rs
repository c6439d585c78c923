//! The layout of etcd's data directory.
//!
//! ```text
//! member/snap/db                       the database (MVCC keys, leases, members, users)
//! member/snap/INDEX.snap.db            a database received from the leader, not yet renamed to db
//! member/snap/TERM-INDEX.snap          a raft snapshot, with the v2 store
//! member/wal/SEQUENCE-FIRSTINDEX.wal   the WAL, unless etcd runs with --wal-dir
//! ```

use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use crate::host::command_line::CommandLine;
use crate::host::file::resolve;
use crate::host::file::volume::is_housekeeping;

/// The name of the data directory in `/var/lib/etcd`, with the etcd package of Debian and Ubuntu.
pub const DEBIAN_NAME: &str = "default";

/// The meaning of a path that the user has given.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum PathKind {
    /// A data directory, which may have lost some of its files.
    DataDir,
    /// A directory with data directories directly in it, such as Debian's `/var/lib/etcd`. Holds
    /// their paths, in order.
    Parent(Vec<PathBuf>),
    /// A path that the user may not examine, or a data directory that is closed to the user.
    Denied,
    /// Any other directory.
    Directory,
    /// A file, or a path that does not exist.
    NoDirectory,
}

/// Returns the database file in `directory`, if that is a data directory.
pub fn database_in(directory: &Path) -> Option<PathBuf> {
    let database = DataDir::find(directory)?.database();
    database.is_file().then_some(database)
}

/// Classifies a path that the user has given. `member` counts as its data directory.
pub fn classify(path: &Path) -> PathKind {
    if DataDir::find(path).is_some() {
        return PathKind::DataDir;
    }
    if is_denied(path) {
        return PathKind::Denied;
    }
    let entries = match path.read_dir() {
        Ok(entries) => entries.flatten(),
        Err(e) if e.kind() == ErrorKind::PermissionDenied => return PathKind::Denied,
        Err(_) => return PathKind::NoDirectory,
    };
    let is_data_dir = |child: &PathBuf| {
        DataDir::find(child).is_some() || child.ends_with(DEBIAN_NAME) && is_denied(child)
    };
    let non_files = entries.filter(|entry| entry.file_type().is_ok_and(|kind| !kind.is_file()));
    let mut children: Vec<_> = non_files.map(|entry| entry.path()).filter(is_data_dir).collect();
    children.sort_unstable();
    if children.is_empty() { PathKind::Directory } else { PathKind::Parent(children) }
}

/// Returns true if the user may not find out whether `directory` has etcd's database.
fn is_denied(directory: &Path) -> bool {
    directory
        .join("member/snap/db")
        .try_exists()
        .is_err_and(|e| e.kind() == ErrorKind::PermissionDenied)
}

/// Returns true if `directory` exists, and is as empty as a new file system.
fn is_empty(directory: &Path) -> bool {
    directory.read_dir().is_ok_and(|mut entries| {
        entries.all(|entry| entry.is_ok_and(|entry| is_housekeeping(&entry.file_name())))
    })
}

/// The files of one etcd member.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DataDir {
    member: PathBuf,
    wal: PathBuf,
}

impl DataDir {
    /// Finds the data directory at `path`, which may also name its `member`. The database or the
    /// WAL may be missing. [`classify`] also says what any other path is.
    pub fn find(path: &Path) -> Option<DataDir> {
        let candidates = [path.join("member"), path.to_owned()].map(|m| DataDir::of_member(&m));
        let plausible = || candidates.iter().filter(|data_dir| data_dir.is_plausible());
        let has_parts = |data_dir: &&DataDir| {
            data_dir.snap().is_dir() || data_dir.has_wal() && data_dir.member.ends_with("member")
        };
        plausible()
            .find(|data_dir| data_dir.database().is_file())
            .or_else(|| plausible().find(has_parts))
            .cloned()
    }

    /// Like [`find`](Self::find), for an etcd whose `--wal-dir` is `wal_dir`. That option also marks
    /// an empty directory as a data directory, whose disk was lost. Any other path may be a mistake,
    /// and its repair would replace the WAL of a member that lies elsewhere.
    pub fn find_with_wal_dir(path: &Path, wal_dir: Option<&Path>) -> Option<DataDir> {
        let directory = match DataDir::find(path) {
            Some(directory) => directory,
            None if wal_dir.is_some() && is_empty(path) => {
                DataDir::of_member(&resolve::canonical_or_same(path).join("member"))
            }
            None => return None,
        };
        Some(directory.with_wal_dir(wal_dir))
    }

    /// Like [`find`](Self::find), but describes a data directory that does not exist yet, too.
    pub fn at(path: &Path) -> DataDir {
        DataDir::find(path).unwrap_or_else(|| DataDir::of_member(&path.join("member")))
    }

    /// Finds the data directory that contains the database at the absolute `path`.
    pub fn of_database(path: &Path) -> Option<DataDir> {
        let data_dir = DataDir::of_member(path.parent()?.parent()?);
        (data_dir.database() == path && data_dir.is_plausible()).then_some(data_dir)
    }

    /// Describes the directory `member`, which need not exist. A symbolic link is followed, so
    /// that a replacement stays on the same disk.
    pub fn of_member(member: &Path) -> DataDir {
        let member = resolve::canonical_or_same(member);
        let wal = resolve::confined(&member.join("wal"));
        DataDir { member, wal }
    }

    /// Takes the WAL from `dir`, if given, as etcd does with `--wal-dir`.
    #[must_use]
    pub fn with_wal_dir(self, dir: Option<&Path>) -> DataDir {
        match dir.map(|dir| resolve::absolute(dir).unwrap_or_else(|_| dir.to_owned())) {
            Some(wal) => DataDir { wal: resolve::confined(&wal), ..self },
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
        if !self.member.ends_with("member") {
            return &self.member;
        }
        self.member.parent().unwrap_or(&self.member)
    }

    /// Returns the subcommand `name` on this directory and its WAL.
    pub fn command(&self, name: &'static str) -> CommandLine {
        self.add_to(CommandLine::new(name))
    }

    /// Adds this directory to `command`, with `--wal-dir` if the WAL is not at `member/wal`.
    pub fn add_to(&self, command: CommandLine) -> CommandLine {
        self.add_wal_to(command.database(self.root()))
    }

    /// Returns the command that replaces `member` by that of a new cluster with the same keys.
    pub fn restore_in_place_command(&self) -> CommandLine {
        let command = CommandLine::on("etcd restore", self.root()).path(self.root());
        self.add_wal_to(command).without("--snapshot")
    }

    fn add_wal_to(&self, command: CommandLine) -> CommandLine {
        let command = command.without("--ignore-wal");
        if self.wal == self.member.join("wal") {
            return command;
        }
        command.path_option("--wal-dir", &self.wal)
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
