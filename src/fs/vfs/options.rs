//! The options of a file system.

use std::sync::Arc;
use std::time::SystemTime;

use super::info::MountInfo;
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
