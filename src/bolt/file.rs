//! File I/O: open, lock, map, write and sync.
//!
//! All other code reads a database through a [`Map`] and writes it through a [`Disk`], so that
//! tests can substitute a disk that loses, tears or fails writes.

use super::failed_files;
use super::layer::Layer;
use super::map::{Map, record_loss_after};
use rustix::fs::OFlags;
use std::fs::{File, OpenOptions, TryLockError};
use std::io;
use std::ops::Range;
use std::os::unix::fs::{FileExt, MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// The file operations that the writer needs. Offsets and lengths are in bytes.
pub trait Disk: Send + Sync {
    /// Returns the length of the file.
    fn size(&self) -> io::Result<u64>;

    /// Fills `buf` from `offset`. Fails if the file is too short.
    fn read_exact_at(&self, buf: &mut [u8], offset: u64) -> io::Result<()>;

    /// Writes all of `buf` at `offset`, extending the file if necessary.
    fn write_all_at(&self, buf: &[u8], offset: u64) -> io::Result<()>;

    /// Truncates the file, or extends it with a hole.
    fn set_len(&self, len: u64) -> io::Result<()>;

    /// Preallocates the bytes from `from` to `to`, which may lie past the end of the file, without
    /// changing the file's length. Does nothing if preallocation is unsupported.
    ///
    /// # Errors
    /// The disk is full, or the user's quota is exceeded.
    fn make_room(&self, from: u64, to: u64) -> io::Result<()> {
        let _ = (from, to);
        Ok(())
    }

    /// Makes all writes and the file's length durable. After an error, nothing may be assumed about
    /// any write since the last successful sync. Do not retry: the kernel may have dropped the
    /// dirty pages.
    fn sync(&self) -> io::Result<()>;

    /// Maps the file's current content for reading.
    fn map(&self) -> io::Result<Map>;
}

/// A database file, opened as bbolt opens it. Clones share the open file.
#[derive(Debug, Clone)]
pub struct DbFile {
    file: Arc<File>,
    path: PathBuf,
    writable: bool,
    /// The path names an archive or a directory that contains the file.
    is_contained: bool,
    /// A layer that replaces the start and the end of the file for reads.
    layer: Option<Arc<Layer>>,
}

impl DbFile {
    /// Opens an existing database for reading, or for reading and writing. Takes no lock. Waits
    /// for a lease, such as that of a mount that is committing.
    ///
    /// # Errors
    /// Any error from `open(2)`.
    pub fn open(path: &Path, write: bool) -> io::Result<DbFile> {
        let open = |flags: OFlags| {
            let flags = (flags | OFlags::CLOEXEC).bits().cast_signed();
            OpenOptions::new().read(true).write(write).custom_flags(flags).open(path)
        };
        // O_NONBLOCK: a FIFO must be rejected later by its file type, not block here.
        let file = match open(OFlags::NONBLOCK) {
            // Another process has a lease, which only a regular file can have.
            Err(e) if e.kind() == io::ErrorKind::WouldBlock => open(OFlags::empty())?,
            opened => opened?,
        };
        Ok(DbFile {
            file: Arc::new(file),
            path: path.to_owned(),
            writable: write,
            is_contained: false,
            layer: None,
        })
    }

    /// Wraps a file that is already open for reading and writing.
    pub fn from_file(file: File, path: &Path) -> DbFile {
        DbFile {
            file: Arc::new(file),
            path: path.to_owned(),
            writable: true,
            is_contained: false,
            layer: None,
        }
    }

    /// Wraps a file for reading that the archive or directory at `container` holds. The file is
    /// known by that path, and always counts as [in place](Self::is_in_place).
    pub(crate) fn contained_in(file: File, container: &Path) -> DbFile {
        DbFile { writable: false, is_contained: true, ..DbFile::from_file(file, container) }
    }

    /// Returns true for a file from [`contained_in`](Self::contained_in).
    pub(crate) fn is_contained(&self) -> bool {
        self.is_contained
    }

    /// Takes bbolt's lock without waiting: `flock(2)` on the database file, exclusive for
    /// writing and shared for reading. Held until the file is dropped.
    ///
    /// # Returns
    /// `false` if another process holds it.
    ///
    /// # Errors
    /// Any other error from `flock(2)`.
    pub fn try_lock(&self) -> io::Result<bool> {
        let taken = if self.writable { self.file.try_lock() } else { self.file.try_lock_shared() };
        match taken {
            Ok(()) => Ok(true),
            Err(TryLockError::WouldBlock) => Ok(false),
            Err(TryLockError::Error(e)) => Err(e),
        }
    }

    /// Returns the path with which the file was opened.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Returns true if the file is open for writing.
    pub(crate) fn is_writable(&self) -> bool {
        self.writable
    }

    /// Returns the open file, which lacks part of the content if there is a [`layer`](Self::layer).
    pub fn file(&self) -> &File {
        &self.file
    }

    /// Returns the file that holds the start and the end of the content, and the range between them
    /// that is read from [`file`](Self::file). Returns `None` if there is no layer.
    #[doc(hidden)]
    pub fn layer(&self) -> Option<(&File, Range<u64>)> {
        let layer = self.layer.as_ref()?;
        Some((&layer.file, layer.below.clone()))
    }

    /// Returns the same file with `layer` over it.
    pub(super) fn with_layer(&self, layer: Arc<Layer>) -> DbFile {
        DbFile { layer: Some(layer), ..self.clone() }
    }

    /// Returns the file that holds the end of the content.
    fn tail_file(&self) -> &File {
        self.layer.as_ref().map_or(&*self.file, |layer| &layer.file)
    }

    /// Fails if the file has a layer, and so must not be modified.
    fn verify_not_layered(&self) -> io::Result<()> {
        match self.layer {
            None => Ok(()),
            Some(_) => Err(io::ErrorKind::ReadOnlyFilesystem.into()),
        }
    }

    /// Returns true if the path still refers to the open file.
    ///
    /// # Errors
    /// Any error from `stat(2)`, except that a missing path returns `false`.
    pub fn is_in_place(&self) -> io::Result<bool> {
        if self.is_contained {
            return Ok(true);
        }
        let opened = self.file.metadata()?;
        match std::fs::metadata(&self.path) {
            Ok(at_path) => Ok((at_path.dev(), at_path.ino()) == (opened.dev(), opened.ino())),
            Err(e) if e.kind() == io::ErrorKind::NotFound => Ok(false),
            Err(e) => Err(e),
        }
    }
}

impl Disk for DbFile {
    fn size(&self) -> io::Result<u64> {
        Ok(self.tail_file().metadata()?.len())
    }

    fn read_exact_at(&self, buf: &mut [u8], offset: u64) -> io::Result<()> {
        match &self.layer {
            None => FileExt::read_exact_at(&*self.file, buf, offset)
                .inspect_err(|e| failed_files::record_error(&self.file, e)),
            Some(layer) => layer.read_exact_at(&self.file, buf, offset),
        }
    }

    fn write_all_at(&self, buf: &[u8], offset: u64) -> io::Result<()> {
        self.verify_not_layered()?;
        FileExt::write_all_at(&*self.file, buf, offset).inspect_err(|e| record_loss_after(e, buf))
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        self.verify_not_layered()?;
        self.file.set_len(len)
    }

    #[cfg(mounts)]
    fn make_room(&self, from: u64, to: u64) -> io::Result<()> {
        use rustix::fs::{FallocateFlags, fallocate};
        use rustix::io::Errno;
        let len = to.saturating_sub(from);
        match fallocate(&*self.file, FallocateFlags::KEEP_SIZE, from, len) {
            Err(e @ (Errno::NOSPC | Errno::DQUOT)) => Err(e.into()),
            // Not every file system supports preallocation.
            _ => Ok(()),
        }
    }

    fn sync(&self) -> io::Result<()> {
        // fdatasync: it makes the length durable too, as far as reading back needs it.
        self.file.sync_data()
    }

    fn map(&self) -> io::Result<Map> {
        // The map shares this descriptor instead of duplicating it.
        let file = Arc::clone(&self.file);
        match &self.layer {
            None => Map::shared(file),
            Some(layer) => Map::layered(file, Arc::clone(layer)),
        }
    }
}
