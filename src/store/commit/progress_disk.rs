//! A file that tells how much of what is to be written is there, and can be stopped.

use std::io;

use parking_lot::Mutex;

use crate::bolt::{DbFile, Disk, Map};
use crate::host::terminal::progress::Phase;
use crate::store::open_store::Store;

/// Passes everything on to a file, and tells how many bytes were written. A write fails with the
/// error of whoever is told.
pub struct ProgressDisk<'a, F> {
    disk: &'a dyn Disk,
    /// Bytes that are likely to be written, and those that were; and who is told of both.
    all: u64,
    done: Mutex<(u64, F)>,
}

impl<'a, F: FnMut(u64, u64) -> io::Result<()>> ProgressDisk<'a, F> {
    /// `tell` gets the bytes that were written, and `all`.
    pub fn new(disk: &'a dyn Disk, all: u64, tell: F) -> ProgressDisk<'a, F> {
        let done = Mutex::new((0, tell));
        ProgressDisk { disk, all, done }
    }
}

impl<F: FnMut(u64, u64) -> io::Result<()> + Send> Disk for ProgressDisk<'_, F> {
    fn size(&self) -> io::Result<u64> {
        self.disk.size()
    }

    fn read_exact_at(&self, buf: &mut [u8], offset: u64) -> io::Result<()> {
        self.disk.read_exact_at(buf, offset)
    }

    fn write_all_at(&self, buf: &[u8], offset: u64) -> io::Result<()> {
        self.disk.write_all_at(buf, offset)?;
        let (done, tell) = &mut *self.done.lock();
        *done = done.saturating_add(buf.len() as u64);
        tell(*done, self.all)
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        self.disk.set_len(len)
    }

    fn sync(&self) -> io::Result<()> {
        self.disk.sync()
    }

    fn map(&self) -> io::Result<Map> {
        self.disk.map()
    }
}

impl Store {
    /// Has the listener told how much of a commit to `disk` is written.
    pub(in crate::store) fn telling<'a>(
        &'a self,
        disk: &'a DbFile,
    ) -> ProgressDisk<'a, impl FnMut(u64, u64) -> io::Result<()> + Send> {
        let all = self.vfs.bytes_to_write();
        let mut tell = self.progress.of(Phase::Writing);
        ProgressDisk::new(disk, all, move |done, all| {
            tell(done, all);
            Ok(())
        })
    }
}
