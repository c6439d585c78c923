//! The free space for a new file, and the part of it that is reserved for a running application.
//!
//! An application can exit on a single ENOSPC, as etcd does. So the size of a copy is compared with
//! the free space before the first write, and again as the copy grows.

use std::fs;
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};

use crate::host::text::size::size;

/// The largest reserve, in bytes. On a fuller file system, half of the free space is reserved.
const MAX_RESERVE: u64 = 1 << 30;

/// The number of bytes that may be written before the free space is measured again.
const MEASURE_EVERY: u64 = 4 << 20;

/// The space that an application keeps on its file systems. The default reserves nothing.
#[derive(Debug, Default)]
pub struct Reserve(Vec<FileSystem>);

/// The space that new files in one directory may take.
#[derive(Debug)]
pub struct Room {
    directory: PathBuf,
    /// The bytes that must stay free.
    reserved: u64,
    /// The bytes that may be written before the next measurement.
    credit: AtomicU64,
}

/// The reason why a file does not fit. It is the source of an [`io::ErrorKind::StorageFull`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum NoRoom {
    /// The file is larger than the free space.
    #[error("it needs {}, and only {} is free", size(*.needed), size(*.free))]
    Full {
        /// The size of the file in bytes.
        needed: u64,
        /// The free space in bytes.
        free: u64,
    },
    /// The file would take a part of the reserve.
    #[error("it would leave less than {} free for the running application", size(*.reserved))]
    Reserved {
        /// The reserve in bytes.
        reserved: u64,
    },
}

/// A file system, at the time of the measurement.
#[derive(Debug)]
struct FileSystem {
    device: u64,
    /// The magic number of its type.
    kind: u32,
    /// The size in bytes.
    total: u64,
    /// The bytes that an ordinary user, such as the application's, may use.
    available: u64,
    /// The bytes that root may use.
    free: u64,
}

impl FileSystem {
    /// Returns `None` if the file system of `path` does not report its size.
    fn of(path: &Path) -> Option<FileSystem> {
        let space = rustix::fs::statvfs(path).ok().filter(|space| space.f_blocks > 0)?;
        let bytes = |blocks: u64| blocks.saturating_mul(space.f_frsize);
        Some(FileSystem {
            device: fs::metadata(path).ok()?.dev(),
            kind: kind_of(&rustix::fs::statfs(path).ok()?),
            total: bytes(space.f_blocks),
            available: bytes(space.f_bavail),
            free: bytes(space.f_bfree),
        })
    }

    /// Returns true if both may draw on the same free blocks. The subvolumes of Btrfs, the datasets
    /// of ZFS and the overlay of a container each have a device number of their own.
    fn shares_space_with(&self, other: &FileSystem) -> bool {
        let has_volumes = |it: &FileSystem| [BTRFS, BCACHEFS, OVERLAYFS].contains(&it.kind);
        self.device == other.device
            || (self.total == other.total && (has_volumes(self) || has_volumes(other)))
            || (self.kind == ZFS && other.kind == ZFS)
    }
}

// The magic numbers of file systems, as `statfs(2)` reports them.
const BCACHEFS: u32 = 0xCA45_1A4E;
const BTRFS: u32 = 0x9123_683E;
const EXT: u32 = 0xEF53;
const F2FS: u32 = 0xF2F5_2010;
const OVERLAYFS: u32 = 0x794C_7630;
const TMPFS: u32 = 0x0102_1994;
const XFS: u32 = 0x5846_5342;
const ZFS: u32 = 0x2FC1_2FC1;

fn kind_of(file_system: &rustix::fs::StatFs) -> u32 {
    // The kernel's numbers have 32 bits, and some architectures extend their sign.
    file_system.f_type as u32
}

/// Returns true if `file` is on a local file system, where every process sees the same locks, and
/// reads see writes in their order.
pub fn is_local(file: &fs::File) -> bool {
    let local = [EXT, XFS, BTRFS, TMPFS, F2FS, ZFS, OVERLAYFS, BCACHEFS];
    rustix::fs::fstatfs(file).is_ok_and(|file_system| local.contains(&kind_of(&file_system)))
}

impl Reserve {
    /// Reserves space on the file systems of those `paths` that exist.
    pub fn on<'a>(paths: impl IntoIterator<Item = &'a Path>) -> Reserve {
        Reserve(paths.into_iter().filter_map(FileSystem::of).collect())
    }

    /// Returns the room for the new file or directory `path`.
    pub fn room_for(&self, path: &Path) -> Room {
        let parent = path.parent().filter(|parent| !parent.as_os_str().is_empty());
        let directory = parent.unwrap_or(Path::new(".")).to_owned();
        let shared = FileSystem::of(&directory)
            .and_then(|own| self.0.iter().find(|other| own.shares_space_with(other)));
        let reserved = shared.map_or(0, |shared| MAX_RESERVE.min(shared.available / 2).max(1));
        Room { directory, reserved, credit: AtomicU64::new(0) }
    }
}

impl Room {
    /// Returns true if the directory is on a file system of the application.
    pub fn has_reserve(&self) -> bool {
        self.reserved > 0
    }

    /// Returns true if the new file `path` would take space from this room.
    pub fn also_holds(&self, path: &Path) -> bool {
        Reserve::on([self.directory.as_path()]).room_for(path).has_reserve()
    }

    /// Verifies that `needed` bytes fit now. Returns the number of bytes that would remain.
    ///
    /// # Errors
    /// [`NoRoom`].
    pub fn verify(&self, needed: u64) -> io::Result<u64> {
        let Some(now) = FileSystem::of(&self.directory) else {
            return Ok(u64::MAX);
        };
        let free = if rustix::process::geteuid().is_root() { now.free } else { now.available };
        let spare =
            if self.has_reserve() { now.available.saturating_sub(self.reserved) } else { free };
        spare.checked_sub(needed).ok_or_else(|| {
            let why = if needed > free {
                NoRoom::Full { needed, free }
            } else {
                NoRoom::Reserved { reserved: self.reserved }
            };
            io::Error::new(io::ErrorKind::StorageFull, why)
        })
    }

    /// Accounts for a write of `bytes`, before it is made. Other processes take space as well.
    ///
    /// # Errors
    /// [`NoRoom`].
    pub fn take(&self, bytes: u64) -> io::Result<()> {
        let credit = match self.credit.load(Ordering::Relaxed).checked_sub(bytes) {
            Some(rest) => rest,
            // Only half of the rest: the file system needs blocks of its own.
            None => MEASURE_EVERY.min(self.verify(bytes)? / 2),
        };
        self.credit.store(credit, Ordering::Relaxed);
        Ok(())
    }
}

impl NoRoom {
    /// Returns the reason in `e`, if a [`Room`] has refused the write.
    pub fn of(e: &io::Error) -> Option<NoRoom> {
        e.get_ref()?.downcast_ref().copied()
    }
}
