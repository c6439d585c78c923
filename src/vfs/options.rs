//! How a mount looks and what it may do.

use crate::overlay::ViewOptions;
use crate::view::info::MountInfo;
use std::sync::Arc;
use std::time::SystemTime;

/// How a mount looks and what it may do.
#[derive(Clone)]
pub struct VfsOptions {
    /// What the command line asks for. [`Vfs::open_keys`](super::Vfs::open_keys) must have opened
    /// the tree of keys that is to be shown alone, or whose revision is to be raised.
    pub view: Arc<ViewOptions>,
    /// Owner of every node at first: the database file's.
    pub uid: u32,
    /// Group of every node at first: the database file's.
    pub gid: u32,
    /// Permission bits of keys at first: the database file's.
    pub file_mode: u16,
    /// Permission bits of buckets at first: those of keys, and whoever may read may search.
    pub dir_mode: u16,
    /// All times at first: the database file's last change.
    pub time: SystemTime,
    /// What is mounted where: for `.boltfs/info` and messages.
    pub about: MountInfo,
    /// Returns the free bytes of the file system that the commits go to: all, and those for
    /// ordinary users.
    pub space: Option<Arc<Space>>,
}

/// A way to ask for free space.
pub type Space = dyn Fn() -> Option<(u64, u64)> + Send + Sync;

impl VfsOptions {
    /// Attributes that follow those of a database file with this owner, mode and time.
    pub fn of_file(uid: u32, gid: u32, mode: u32, time: SystemTime) -> VfsOptions {
        let file_mode = (mode & 0o666) as u16;
        let dir_mode = file_mode | (file_mode & 0o444) >> 2;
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
