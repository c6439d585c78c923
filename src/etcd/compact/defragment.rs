//! Frees space in a full etcd: compacts the MVCC history, defragments and clears NOSPACE, in
//! one pass. Only the result is written, to a new file, so only the result needs disk space.

use std::io;
use std::sync::atomic::{AtomicU64, Ordering};

use crate::bolt::writer::{Shape, write_whole};
use crate::bolt::{Disk, Error, Map, Meta, Snapshot};
use crate::etcd::mvcc::compact::CompactionPlan;
use crate::etcd::mvcc::index::Index;
use crate::host::failure::Result;
use crate::host::terminal::progress::Phase;
use crate::ops::job::{Job, Start, Written};

/// One compaction of an etcd database.
pub struct Defragmentation<'a> {
    /// The database's state, which was checked.
    pub base: &'a Snapshot,
    /// The MVCC records to drop.
    pub plan: &'a CompactionPlan,
    /// Leave the NOSPACE alarms out.
    pub disarm: bool,
}

impl Defragmentation<'_> {
    /// Writes the result to the destination of `job`.
    ///
    /// # Errors
    /// The file cannot be written, or it would not hold the same live keys.
    pub fn write(&self, job: &Job) -> Result<Written<()>> {
        let verify = |new_state: &Snapshot, _: &_| verify_same(self.base, new_state);
        let mut tick = job.progress.each(Phase::Compacting, self.plan.kept);
        job.write(Start::Empty, &verify, |disk| {
            Ok((self.write_to(disk, &mut tick)?, ()))
        })
    }

    /// Returns the size of the result in bytes, without writing it.
    pub fn size(&self) -> Option<u64> {
        let disk = SizeOnly::default();
        self.write_to(&disk, &mut || {}).ok()?;
        disk.size().ok()
    }

    fn write_to(&self, disk: &dyn Disk, each: &mut dyn FnMut()) -> Result<Meta, Error> {
        let shape = Shape {
            page_size: self.base.metas().page_size,
            txid: self.base.meta().txid.saturating_add(1),
            fill: 100,
        };
        write_whole(disk, shape, self.plan.content(self.base, self.disarm), each)
    }
}

/// Verifies that a compaction has changed no live key, and not the revision.
fn verify_same(old_state: &Snapshot, new_state: &Snapshot) -> Result<(), String> {
    let read = |snapshot| Index::latest(snapshot).map_err(|e| e.to_string());
    let old_index = read(old_state)?;
    let new_index = read(new_state)?;
    let old_revision = old_index.revision();
    let new_revision = new_index.revision();
    if old_revision != new_revision {
        return Err(format!(
            "it is at revision {new_revision}, not {old_revision}"
        ));
    }
    if !old_index.iter(old_state).eq(new_index.iter(new_state)) {
        return Err("not all live keys are what they were".to_owned());
    }
    Ok(())
}

/// A `Disk` that discards what is written, and keeps track of its size.
#[derive(Default)]
struct SizeOnly(AtomicU64);

impl Disk for SizeOnly {
    fn size(&self) -> io::Result<u64> {
        Ok(self.0.load(Ordering::Relaxed))
    }

    fn read_exact_at(&self, _: &mut [u8], _: u64) -> io::Result<()> {
        Err(io::ErrorKind::Unsupported.into())
    }

    fn write_all_at(&self, buf: &[u8], offset: u64) -> io::Result<()> {
        let end = offset.saturating_add(buf.len() as u64);
        self.0.fetch_max(end, Ordering::Relaxed);
        Ok(())
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        self.0.store(len, Ordering::Relaxed);
        Ok(())
    }

    fn sync(&self) -> io::Result<()> {
        Ok(())
    }

    fn map(&self) -> io::Result<Map> {
        Err(io::ErrorKind::Unsupported.into())
    }
}
