//! An in-memory disk that records its operations, guards pages against writes, and injects
//! failures.

use std::io;
use std::ops::Range;
use std::sync::{Mutex, MutexGuard};

use boltfs::bolt::{Disk, Map, OpenOptions, PageSet, Snapshot};

/// One call that changes the disk.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Op {
    Write {
        offset: u64,
        bytes: Vec<u8>,
    },
    SetLen(u64),
    Sync,
    /// A call that failed and did nothing.
    Failed,
}

/// An in-memory implementation of [`Disk`].
#[derive(Default)]
pub struct MemDisk {
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    bytes: Vec<u8>,
    ops: Vec<Op>,
    guarded: Vec<Range<u64>>,
    fail: Option<Fail>,
    unmappable: bool,
}

/// A failure to inject.
#[derive(Clone, Copy, Debug)]
pub struct Fail {
    /// The number of calls that succeed before the failing one.
    pub at: usize,
    /// The number of bytes that a failing write still stores.
    pub through: usize,
    /// The error number.
    pub errno: i32,
}

impl MemDisk {
    /// Creates a disk with this content.
    pub fn new(bytes: Vec<u8>) -> Self {
        let disk = MemDisk::default();
        disk.lock().bytes = bytes;
        disk
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(|poisoned| poisoned.into_inner())
    }

    /// Returns a copy of the content.
    pub fn bytes(&self) -> Vec<u8> {
        self.lock().bytes.clone()
    }

    /// Opens the current state of the database.
    pub fn snapshot(&self) -> Snapshot {
        let map = Map::from(self.bytes());
        Snapshot::open(map, OpenOptions::default()).unwrap()
    }

    /// Clears the recorded operations, the guards and the pending failure.
    pub fn reset(&self) {
        let mut state = self.lock();
        state.ops.clear();
        state.guarded.clear();
        state.fail = None;
    }

    /// Makes any later write to `pages` panic.
    pub fn guard(&self, pages: &PageSet, page_size: usize) {
        let size = page_size as u64;
        let ranges = pages.runs().map(|(first, n)| first * size..(first + n) * size);
        self.lock().guarded.extend(ranges);
    }

    /// Schedules a failure, counting calls from now.
    pub fn fail(&self, mut fail: Fail) {
        let mut state = self.lock();
        fail.at += state.ops.len();
        state.fail = Some(fail);
    }

    /// Makes `map` fail with ENOMEM. A map of this disk is a copy, so only a reader without one
    /// sees later writes.
    pub fn refuse_maps(&self) {
        self.lock().unmappable = true;
    }

    /// Returns the operations since the last reset.
    pub fn ops(&self) -> Vec<Op> {
        self.lock().ops.clone()
    }
}

/// Applies `op` to the content of a file.
pub fn apply(bytes: &mut Vec<u8>, op: &Op) {
    match op {
        Op::Write { offset, bytes: new } => {
            let start = *offset as usize;
            let end = *offset as usize + new.len();
            bytes.resize(bytes.len().max(end), 0);
            bytes[start..end].copy_from_slice(new);
        }
        Op::SetLen(len) => bytes.resize(*len as usize, 0),
        Op::Sync | Op::Failed => {}
    }
}

impl State {
    fn perform(&mut self, op: Op) -> io::Result<()> {
        if let Op::Write { offset, bytes } = &op {
            let end = offset + bytes.len() as u64;
            let hit = self.guarded.iter().find(|r| r.start < end && *offset < r.end);
            assert!(hit.is_none(), "{offset}..{end} overwrites live pages {hit:?}");
        }
        let failure = self.fail.filter(|fail| fail.at == self.ops.len());
        let performed = match (failure, op) {
            (None, op) => op,
            (Some(fail), Op::Write { offset, mut bytes }) if fail.through > 0 => {
                bytes.truncate(fail.through);
                Op::Write { offset, bytes }
            }
            (Some(_), _) => Op::Failed,
        };
        apply(&mut self.bytes, &performed);
        self.ops.push(performed);
        match failure {
            Some(fail) => Err(io::Error::from_raw_os_error(fail.errno)),
            None => Ok(()),
        }
    }
}

impl Disk for MemDisk {
    fn size(&self) -> io::Result<u64> {
        Ok(self.lock().bytes.len() as u64)
    }

    fn read_exact_at(&self, buf: &mut [u8], offset: u64) -> io::Result<()> {
        let state = self.lock();
        let from = state.bytes.get(offset as usize..).unwrap_or_default();
        let found = from.get(..buf.len()).ok_or(io::ErrorKind::UnexpectedEof)?;
        buf.copy_from_slice(found);
        Ok(())
    }

    fn write_all_at(&self, buf: &[u8], offset: u64) -> io::Result<()> {
        let bytes = buf.to_vec();
        self.lock().perform(Op::Write { offset, bytes })
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        self.lock().perform(Op::SetLen(len))
    }

    fn sync(&self) -> io::Result<()> {
        self.lock().perform(Op::Sync)
    }

    fn map(&self) -> io::Result<Map> {
        if self.lock().unmappable {
            return Err(io::ErrorKind::OutOfMemory.into());
        }
        Ok(Map::from(self.bytes()))
    }
}
