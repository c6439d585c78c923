//! A `Disk` wrapper that reports write progress and can be cancelled.

use std::io;

use parking_lot::Mutex;

use crate::bolt::{DbFile, Disk, Map};
use crate::fs::store::Store;
use crate::host::terminal::progress::Phase;

/// Forwards all calls to a disk, and passes the number of bytes written to a callback. An error
/// from the callback fails the write.
pub struct ProgressDisk<'a, F> {
    disk: &'a dyn Disk,
    /// Estimated number of bytes to write.
    total_bytes: u64,
    counter: Mutex<Counter<F>>,
}

struct Counter<F> {
    /// Bytes written so far.
    written_bytes: u64,
    on_write: F,
}

impl<'a, F: FnMut(u64, u64) -> io::Result<()>> ProgressDisk<'a, F> {
    /// Wraps `disk`. After each write, `on_write` receives the bytes written so far and
    /// `total_bytes`.
    pub fn new(disk: &'a dyn Disk, total_bytes: u64, on_write: F) -> ProgressDisk<'a, F> {
        let counter = Mutex::new(Counter {
            written_bytes: 0,
            on_write,
        });
        ProgressDisk {
            disk,
            total_bytes,
            counter,
        }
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
        let Counter {
            written_bytes,
            on_write,
        } = &mut *self.counter.lock();
        *written_bytes = written_bytes.saturating_add(buf.len() as u64);
        on_write(*written_bytes, self.total_bytes)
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
    /// Wraps `disk` so that a commit to it reports its progress.
    pub(in crate::fs) fn with_progress<'a>(
        &'a self,
        disk: &'a DbFile,
    ) -> ProgressDisk<'a, impl FnMut(u64, u64) -> io::Result<()> + Send> {
        let total_bytes = self.vfs.bytes_to_write();
        let mut show_progress = self.progress.of(Phase::Writing);
        ProgressDisk::new(disk, total_bytes, move |written_bytes, total_bytes| {
            show_progress(written_bytes, total_bytes);
            Ok(())
        })
    }
}
