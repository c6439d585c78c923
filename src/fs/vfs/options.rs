//! The options of a file system, and the properties that `.boltfs/info` shows.

use std::sync::Arc;
use std::time::SystemTime;

use crate::fs::overlay::ViewOptions;

/// The view options, default attributes and mount information of a file system.
#[derive(Clone)]
pub struct VfsOptions {
    /// The view options from the command line. If the key tree is shown alone or its revision is
    /// bumped, [`Vfs::open_keys`](super::Vfs::open_keys) must have opened it.
    pub view: Arc<ViewOptions>,
    /// Initial owner of every node: the database file's.
    pub uid: u32,
    /// Initial group of every node: the database file's.
    pub gid: u32,
    /// Initial permission bits of keys: the database file's.
    pub file_mode: u16,
    /// Initial permission bits of buckets: the keys' bits, plus search permission for readers.
    pub dir_mode: u16,
    /// Initial timestamps: the database file's modification time.
    pub time: SystemTime,
    /// Information about the mount, for `.boltfs/info` and messages.
    pub about: MountInfo,
    /// Returns the free space of the file system that the commits go to.
    pub space: Option<Arc<Space>>,
}

/// The free space of a file system, in bytes.
#[derive(Debug, Clone, Copy, Default)]
pub struct FreeSpace {
    /// All free bytes.
    pub free: u64,
    /// The bytes that ordinary users may allocate.
    pub available: u64,
}

/// A callback that returns free disk space.
pub type Space = dyn Fn() -> Option<FreeSpace> + Send + Sync;

impl VfsOptions {
    /// Returns options whose initial attributes are derived from the database file.
    pub fn of_file(uid: u32, gid: u32, mode: u32, time: SystemTime) -> VfsOptions {
        let file_mode = (mode & 0o666) as u16;
        // The shift turns each read bit into the search bit of the same class.
        let dir_mode = file_mode | ((file_mode & 0o444) >> 2);
        VfsOptions {
            view: Arc::default(),
            uid,
            gid,
            file_mode,
            dir_mode,
            time,
            about: MountInfo::default(),
            space: None,
        }
    }
}

// The properties of a mount that never change, as shown in `.boltfs/info`.

/// The destination of the edits of a mount.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Mode {
    /// Edits are refused.
    ReadOnly,
    /// Edits are committed to the database itself.
    ReadWrite,
    /// Edits are committed to another file.
    Output,
    /// Edits are accepted, but never committed.
    DryRun,
}

impl Mode {
    /// Returns the name of the mode in `.boltfs/info`.
    pub fn word(self) -> &'static str {
        match self {
            Mode::ReadOnly => "read-only",
            Mode::ReadWrite => "read-write",
            Mode::Output => "output",
            Mode::DryRun => "dry-run",
        }
    }
}

/// The fixed properties of a mount. Paths are formatted for messages.
#[derive(Debug, Clone)]
pub struct MountInfo {
    /// The database.
    pub database: String,
    /// The mount point.
    pub mountpoint: String,
    /// The destination of edits.
    pub mode: Mode,
    /// The file that commits go to, if it is not the database.
    pub output: Option<String>,
    /// The backup file that the first commit creates.
    pub backup: Option<String>,
    /// The time of the mount, in UTC and RFC 3339 format.
    pub started: String,
    /// The user ID of the mount daemon.
    pub user: u32,
}

/// A placeholder: messages call its database `DB`.
impl Default for MountInfo {
    fn default() -> MountInfo {
        MountInfo {
            database: "DB".to_owned(),
            mountpoint: String::new(),
            mode: Mode::ReadWrite,
            output: None,
            backup: None,
            started: String::new(),
            user: 0,
        }
    }
}
