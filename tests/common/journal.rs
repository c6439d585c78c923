//! In-memory storage for a journal, with fault injection.

use std::io;
use std::path::Path;
use std::sync::atomic::{AtomicU32, Ordering::Relaxed};
use std::sync::{Arc, Mutex};

use boltfs::bolt::{Disk, Map};
use boltfs::fs::vfs::{JournalStorage, ReplacedJournal};

use super::disk::MemDisk;

const ENOSPC: i32 = 28;

/// The storage of one journal file, which may or may not exist. Clones share the file.
#[derive(Clone, Default)]
pub struct MemJournal(Arc<State>);

#[derive(Default)]
struct State {
    file: Mutex<Option<Arc<MemDisk>>>,
    /// The errno values for the next calls of `create`, in reverse order.
    create_errors: Mutex<Vec<i32>>,
    /// The number of upcoming syncs that fail.
    failing_syncs: Arc<AtomicU32>,
}

impl JournalStorage for MemJournal {
    fn create(&mut self) -> io::Result<Box<dyn Disk>> {
        if let Some(errno) = self.0.create_errors.lock().unwrap().pop() {
            return Err(io::Error::from_raw_os_error(errno));
        }
        Ok(self.install(Arc::default()))
    }

    fn replace(
        &mut self,
        fill: &mut dyn FnMut(&dyn Disk) -> io::Result<()>,
    ) -> io::Result<ReplacedJournal> {
        let disk = Arc::<MemDisk>::default();
        fill(&*disk)?;
        fail_if_scheduled(&self.0.failing_syncs)?;
        Ok(ReplacedJournal { disk: self.install(disk), named: Ok(()) })
    }

    fn remove(&mut self) -> io::Result<()> {
        *self.0.file.lock().unwrap() = None;
        Ok(())
    }

    fn path(&self) -> &Path {
        Path::new("in memory")
    }
}

impl MemJournal {
    fn install(&self, disk: Arc<MemDisk>) -> Box<dyn Disk> {
        *self.0.file.lock().unwrap() = Some(disk.clone());
        Box::new(Shared { disk, failing_syncs: self.0.failing_syncs.clone() })
    }

    /// Returns the journal file, if it exists.
    pub fn disk(&self) -> Option<Arc<MemDisk>> {
        self.0.file.lock().unwrap().clone()
    }

    /// Makes the next calls of `create` fail with these errno values, in reverse order.
    pub fn refuse(&self, errors: &[i32]) {
        *self.0.create_errors.lock().unwrap() = errors.to_vec();
    }

    /// Makes the next `count` syncs fail, of this file or of its replacement.
    pub fn fail_syncs(&self, count: u32) {
        self.0.failing_syncs.store(count, Relaxed);
    }
}

fn fail_if_scheduled(failures: &AtomicU32) -> io::Result<()> {
    match failures.fetch_update(Relaxed, Relaxed, |left| left.checked_sub(1)) {
        Ok(_) => Err(io::Error::from_raw_os_error(ENOSPC)),
        Err(_) => Ok(()),
    }
}

/// A disk that a test can read while the journal writes to it.
pub struct Shared {
    disk: Arc<MemDisk>,
    failing_syncs: Arc<AtomicU32>,
}

impl From<Arc<MemDisk>> for Shared {
    fn from(disk: Arc<MemDisk>) -> Shared {
        Shared { disk, failing_syncs: Arc::default() }
    }
}

impl Disk for Shared {
    fn size(&self) -> io::Result<u64> {
        self.disk.size()
    }

    fn read_exact_at(&self, buf: &mut [u8], offset: u64) -> io::Result<()> {
        self.disk.read_exact_at(buf, offset)
    }

    fn write_all_at(&self, buf: &[u8], offset: u64) -> io::Result<()> {
        self.disk.write_all_at(buf, offset)
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        self.disk.set_len(len)
    }

    fn sync(&self) -> io::Result<()> {
        fail_if_scheduled(&self.failing_syncs)?;
        self.disk.sync()
    }

    fn map(&self) -> io::Result<Map> {
        self.disk.map()
    }
}
