//! A journal file that can be replaced by a copy while it is in use: by a file on disk if the
//! journal was only in memory, or by a new file if `fsync` failed on the first one.

use super::reader::is_whole;
use crate::bolt::{Disk, Map};
use parking_lot::RwLock;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

/// The size of the copy buffer.
const CHUNK: usize = 1 << 20;

/// Space is preallocated in multiples of this size.
const PAGE: u64 = 4096;

/// A replaceable [`Disk`]. Each call goes to the disk that is current when the call begins.
pub(super) struct Movable {
    disk: RwLock<Arc<dyn Disk>>,
    /// True after a failed sync. A later sync could succeed although data was lost.
    has_sync_failed: AtomicBool,
    /// The end of the preallocated space, in bytes.
    reserved_end: AtomicU64,
}

impl Movable {
    pub fn new(disk: Box<dyn Disk>) -> Movable {
        Movable {
            disk: RwLock::new(Arc::from(disk)),
            has_sync_failed: AtomicBool::default(),
            reserved_end: AtomicU64::new(0),
        }
    }

    /// Returns the current disk, so that the lock is not held during I/O.
    fn disk(&self) -> Arc<dyn Disk> {
        Arc::clone(&self.disk.read())
    }
}

impl Disk for Movable {
    fn size(&self) -> io::Result<u64> {
        self.disk().size()
    }

    fn read_exact_at(&self, buf: &mut [u8], offset: u64) -> io::Result<()> {
        self.disk().read_exact_at(buf, offset)
    }

    fn write_all_at(&self, buf: &[u8], offset: u64) -> io::Result<()> {
        self.disk().write_all_at(buf, offset)
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        // This releases the preallocated space after the end.
        self.reserved_end.store(0, Ordering::Release);
        self.disk().set_len(len)
    }

    fn make_room(&self, from: u64, to: u64) -> io::Result<()> {
        if to > self.reserved_end.load(Ordering::Acquire) {
            let to = to.next_multiple_of(PAGE);
            self.disk().make_room(from, to)?;
            self.reserved_end.store(to, Ordering::Release);
        }
        Ok(())
    }

    fn sync(&self) -> io::Result<()> {
        if self.has_sync_failed.load(Ordering::Acquire) {
            return Err(io::Error::other("an earlier fsync of the journal failed"));
        }
        let disk = self.disk();
        disk.sync().inspect_err(|_| {
            // The disk may have been replaced meanwhile.
            if Arc::ptr_eq(&disk, &self.disk()) {
                self.has_sync_failed.store(true, Ordering::Release);
            }
        })
    }

    fn map(&self) -> io::Result<Map> {
        self.disk().map()
    }
}

/// Copies the first `len` bytes of a journal to `to`, which is empty, and makes them durable there.
///
/// # Errors
/// An I/O operation fails, or the copy does not consist of valid records.
pub(super) fn copy(from: &dyn Disk, to: &dyn Disk, len: u64) -> io::Result<()> {
    let mut chunk = vec![0; CHUNK];
    let mut at = 0;
    while at < len {
        let chunk_len = usize::try_from(len - at).map_or(CHUNK, |left| left.min(CHUNK));
        let bytes = &mut chunk[..chunk_len];
        from.read_exact_at(bytes, at)?;
        to.write_all_at(bytes, at)?;
        at += chunk_len as u64;
    }
    if is_whole(&to.map()?, len) {
        to.sync()
    } else {
        Err(io::ErrorKind::InvalidData.into())
    }
}

/// The state of the directory entry of the file that a journal moves to.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum NewName {
    /// The file is found after a crash.
    Durable,
    /// A crash may lose the file, so every later sync of the journal fails.
    NotDurable,
}

/// A handle for moving a journal to another file.
pub struct Mover {
    disk: Arc<Movable>,
    len: u64,
}

impl Mover {
    pub(super) fn new(disk: Arc<Movable>, len: u64) -> Mover {
        Mover { disk, len }
    }

    /// Copies the whole journal to `new`, and makes the copy durable.
    ///
    /// # Errors
    /// An I/O operation fails, or the copy does not consist of valid records.
    pub fn copy_to(&self, new: &dyn Disk) -> io::Result<()> {
        copy(&*self.disk, new, self.len)
    }

    /// Continues the journal in `new`, to which it was [copied](Self::copy_to). Earlier content
    /// stays readable.
    pub fn switch(self, new: Box<dyn Disk>, name: NewName) {
        let mut disk = self.disk.disk.write();
        *disk = Arc::from(new);
        self.disk
            .has_sync_failed
            .store(name == NewName::NotDurable, Ordering::Release);
        self.disk.reserved_end.store(0, Ordering::Release);
    }
}
