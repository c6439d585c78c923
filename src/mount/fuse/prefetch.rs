//! Puts small files into the kernel's page cache before a program asks for them.
//!
//! A program that lists a directory and reads one small file of it (`grep -r`, `rg`, `tar`) mostly
//! reads the others too, and each costs a round trip. So after the READ of a listed file, a thread
//! of its own hands the kernel a window of the nearest listed files that it lacks, before and after
//! that file (`FUSE_NOTIFY_STORE`). This serves every order of reading. The READ is answered after
//! the first batch of the window, so that the reader cannot overtake the stores.
//!
//! # Why stale bytes are never read or written back
//!
//! A store locks the one page-cache folio of the file, copies our bytes into it, and marks it
//! valid. It does so without asking whether the folio was valid before. A writer that fills a folio
//! which is valid, or becomes so by being filled to its end, unlocks it *before* it sends us the
//! WRITE, and the bytes we get are those in the folio by then. So a store that comes between would
//! not only show old bytes, it would have them written in the place of the new ones. Hence the
//! rule:
//!
//! **No store touches a folio that may be valid, or has been filled by a writer.** A folio becomes
//! valid by a store, by a READ, or by a write of a whole page; and
//!
//! 1. a file is stored at most once in the life of a mount. One bit for each file says that it was
//!    stored or must not be ([`State::spent`]);
//! 2. READ, WRITE, SETATTR of the length and FALLOCATE come to us while the folio is not valid or
//!    locked, or while it is valid by (1). Each *strikes* its file before it is answered: if it has
//!    not been stored by then it will never be;
//! 3. a write of a whole page makes the folio valid before we hear of it. But ahead of the first
//!    write to an inode the kernel asks for its `security.capability` (`file_remove_privs`), and no
//!    folio is filled until we have answered. So GETXATTR of that name strikes as well, and must
//!    never be answered ENOSYS, since the kernel would not ask again;
//! 4. a file that is being stored at this very moment cannot be waited for: the store may wait for
//!    the folio's lock, which the reader or writer has until we answer. It is made to fail instead:
//!    the bytes to be stored lie in a memory file, which is cut to nothing. The kernel gets at them
//!    only under the folio's lock: either it has got at them, then whoever wants the folio next
//!    comes after the copy, or it gets a bad address, and the folio stays as it is;
//! 5. a store extends an inode that is shorter. Only SETATTR shortens one, and its caller holds no
//!    folio: so that, and that alone, waits until the store is over.
//!
//! All this was verified for the kernels in `kernel_allowlist.rs`. A read-only mount has no
//! writers, so it is safe on every kernel.
//!
//! # Why it cannot deadlock
//!
//! The storing thread answers no request and holds none of our locks while it stores. A store may
//! wait for a READ or WRITE of the same file, and these never wait for the store: a resize (5)
//! waits on a thread of its own. The READ of another file waits as a
//! [reader](super::readers) waits for a disk, which leaves event loops free, and at most for
//! [`MAX_WAIT`].

mod listed;

use std::collections::{HashMap, VecDeque};
use std::fs::File;
use std::ops::Range;
use std::os::fd::OwnedFd;
use std::os::unix::fs::FileExt;
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use std::{io, thread};

use parking_lot::{Condvar, Mutex};
use rustix::fs::MemfdFlags;
use rustix::io::Errno;

use super::kernel_allowlist::{self, Version};
use super::notify;
use crate::bolt::Map;
use crate::fs::overlay::{Ino, NodeKind};
use crate::fs::vfs::{Attr, Vfs};
use listed::{Directory, Listed, MAX_RUN_LEN, Nearest, Position, STRIDE};

/// Longest file that is stored, in bytes: its content must lie in one folio.
const MAX_FILE_LEN: usize = 4096;
/// The number of files after which a batch takes no further run.
const BATCH_FILES: usize = 256;
/// The maximum size of a batch, in bytes.
const MAX_BATCH_BYTES: usize = (BATCH_FILES + MAX_RUN_LEN as usize) * MAX_FILE_LEN;
/// The window of the first READ in a directory: the number of files that are stored for it, each in
/// one page of the kernel's cache. The window doubles with each further READ there.
const MIN_WINDOW: usize = 64;
/// The largest window, in files.
const MAX_WINDOW: usize = 2048;
/// The number of directories whose window is remembered.
const MAX_DIRECTORIES: usize = 8;
/// The maximum number of jobs in each queue.
const MAX_JOBS: usize = 16;
/// The longest time that a READ waits for a batch, which may need a slow or failing disk.
const MAX_WAIT: Duration = Duration::from_millis(500);

/// The files that remain to be stored for one READ.
struct Job {
    /// The position of the file that was read.
    around: Position,
    files_left: usize,
}

/// The number of a job, for a READ that waits for the job's first batch.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Ticket(u64);

/// A set of files of the base, with one word for 64 neighbours on a page.
#[derive(Default)]
struct FileBits(HashMap<u64, u64>);

impl FileBits {
    /// Returns the key of the word for `ino`, and the bit in that word.
    fn locate(ino: Ino) -> (u64, u64) {
        let index = ino.0 / STRIDE;
        (index / 64, 1 << (index % 64))
    }

    fn contains(&self, ino: Ino) -> bool {
        let (key, bit) = FileBits::locate(ino);
        self.0.get(&key).is_some_and(|word| word & bit != 0)
    }

    /// Adds `ino`. Returns true if the set lacked it.
    fn insert(&mut self, ino: Ino) -> bool {
        let (key, bit) = FileBits::locate(ino);
        let word = self.0.entry(key).or_default();
        let is_new = *word & bit == 0;
        *word |= bit;
        is_new
    }
}

/// The prefetch thread, and the state that it shares with the event loops.
pub struct Prefetch {
    vfs: Arc<Vfs>,
    state: Mutex<State>,
    /// Signals a new job, or the end.
    wake: Condvar,
    /// A store is over.
    store_done: Condvar,
    /// The first batch of a job is over.
    job_begun: Condvar,
    /// The version of the protocol that the kernel speaks.
    protocol: OnceLock<Version>,
    memory: OnceLock<Memory>,
}

#[derive(Default)]
struct State {
    /// The thread runs.
    is_running: bool,
    /// Files that were stored already, or were struck.
    spent: FileBits,
    /// The candidates for a store. Safety does not depend on them.
    listed: Listed,
    /// The last window of the directories that were read last.
    windows: VecDeque<(Directory, usize)>,
    /// Jobs whose first batch a READ waits for. They come before `begun_jobs`.
    new_jobs: VecDeque<(Ticket, Job)>,
    /// Jobs that take turns with their further batches.
    begun_jobs: VecDeque<Job>,
    /// The latest job.
    last_queued: Ticket,
    /// The latest job whose first batch is over.
    last_begun: Ticket,
    /// A READ has waited in vain, so no other waits until the current batch is over.
    is_stalled: bool,
    /// The file that is being stored.
    storing: Option<Ino>,
    /// The store was made to fail.
    aborted: bool,
}

impl State {
    /// Queues a job for a READ at `around`.
    fn queue_job(&mut self, around: Position) -> Ticket {
        let directory = around.directory;
        let index = self.windows.iter().position(|&(at, _)| at == directory);
        let last = index.and_then(|index| self.windows.remove(index));
        let files_left = last.map_or(MIN_WINDOW, |(_, files)| (files * 2).min(MAX_WINDOW));
        self.windows.push_front((directory, files_left));
        self.windows.truncate(MAX_DIRECTORIES);
        self.last_queued.0 += 1;
        let job = Job { around, files_left };
        self.new_jobs.push_back((self.last_queued, job));
        self.last_queued
    }
}

/// Bytes that can be taken away from the kernel while it waits to copy them.
struct Memory {
    file: Arc<File>,
    /// Never read here: reading it after the file was cut would fault.
    map: Map,
}

impl Memory {
    fn new() -> io::Result<Memory> {
        let memfd = rustix::fs::memfd_create("boltfs-prefetch", MemfdFlags::CLOEXEC)?;
        let file = Arc::new(File::from(memfd));
        file.set_len(MAX_BATCH_BYTES as u64)?;
        let map = Map::shared(Arc::clone(&file))?;
        Ok(Memory { file, map })
    }

    /// Invalidates the mapped bytes, so that the kernel gets EFAULT when it copies them.
    fn truncate(&self) -> io::Result<()> {
        self.file.set_len(0)
    }

    fn fill(&self, bytes: &[u8]) -> io::Result<()> {
        self.file.set_len(MAX_BATCH_BYTES as u64)?;
        self.file.write_all_at(bytes, 0)
    }
}

/// The files of one batch.
#[derive(Default)]
struct Batch {
    /// The files, each with the range of its content in `bytes`.
    files: Vec<(Ino, Range<usize>)>,
    bytes: Vec<u8>,
}

impl Prefetch {
    /// Creates the prefetcher. Nothing is stored until [`start`](Self::start).
    pub(super) fn new(vfs: Arc<Vfs>) -> Prefetch {
        Prefetch {
            vfs,
            state: Mutex::default(),
            wake: Condvar::new(),
            store_done: Condvar::new(),
            job_begun: Condvar::new(),
            protocol: OnceLock::new(),
            memory: OnceLock::new(),
        }
    }

    /// Notes the version of the protocol that the kernel speaks.
    pub(super) fn set_protocol(&self, major: u32, minor: u32) {
        let _ = self.protocol.set(Version::new(major, minor));
    }

    /// Starts to store through `device`, a descriptor of the connection to the kernel. A mount with
    /// writers has it only with kernels whose behaviour was verified.
    ///
    /// # Errors
    /// The kernel is not verified, or memory or a thread is lacking. The mount works without
    /// prefetch.
    pub fn start(self: &Arc<Prefetch>, device: Arc<OwnedFd>, has_writers: bool) -> io::Result<()> {
        let protocol = self.protocol.get().copied().unwrap_or_default();
        if has_writers && let Some(reason) = kernel_allowlist::unverified_reason(protocol) {
            return Err(io::Error::other(reason));
        }
        let memory = Memory::new()?;
        let _ = self.memory.set(memory);
        let this = Arc::clone(self);
        self.state.lock().is_running = true;
        let name = "prefetch".to_owned();
        let started = thread::Builder::new()
            .name(name)
            .spawn(move || this.run(&device));
        started.map(drop).inspect_err(|_| self.stop())
    }

    /// Ends the thread.
    pub(super) fn stop(&self) {
        self.state.lock().is_running = false;
        self.wake.notify_all();
        self.job_begun.notify_all();
    }

    /// Returns true if the entry of a listing with these attributes may be stored.
    pub(super) fn is_candidate(attr: &Attr) -> bool {
        attr.kind == NodeKind::File && (1..=MAX_FILE_LEN as u64).contains(&attr.size)
    }

    /// Notes the [candidates](Self::is_candidate) in one reply to a listing of `dir`. The kernel
    /// accepts a store only for an inode that it knows.
    pub(super) fn note_listed(&self, dir: Ino, files: Vec<Ino>) {
        let state = &mut *self.state.lock();
        if state.is_running {
            let unspent = files.into_iter().filter(|&ino| !state.spent.contains(ino));
            state.listed.add_reply(dir, unspent);
        }
    }

    /// Returns true if a READ of `ino` may wait for a batch.
    pub(super) fn is_listed(&self, ino: Ino) -> bool {
        self.state.lock().listed.position(ino).is_some()
    }

    /// Strikes `ino`. Must be called before a write, or the request that precedes one, is answered.
    pub(super) fn before_write(&self, ino: Ino) {
        self.strike(&mut self.state.lock(), ino);
    }

    /// Strikes `ino`, and queues a job if this is the first READ of a listed file. Must be called
    /// before a READ is answered, which should [wait](Self::wait_for) for the returned ticket.
    pub(super) fn before_read(&self, ino: Ino) -> Option<Ticket> {
        let mut state = self.state.lock();
        // The file that is being stored is spent, so its READ never waits.
        if !self.strike(&mut state, ino) || state.new_jobs.len() == MAX_JOBS {
            return None;
        }
        let around = state.listed.position(ino)?;
        self.wake.notify_one();
        Some(state.queue_job(around))
    }

    /// Waits until the first batch of a job is over.
    pub(super) fn wait_for(&self, ticket: Ticket) {
        let is_pending =
            |state: &mut State| state.is_running && !state.is_stalled && state.last_begun < ticket;
        let mut state = self.state.lock();
        self.job_begun
            .wait_while_for(&mut state, is_pending, MAX_WAIT);
        state.is_stalled |= is_pending(&mut state);
    }

    /// Keeps `ino` from being stored. Returns true if the file was not spent before.
    fn strike(&self, state: &mut State, ino: Ino) -> bool {
        self.abort_store(state, ino);
        state.is_running && Directory::of(ino).is_some() && state.spent.insert(ino)
    }

    /// Makes the store of `ino` fail, if one is under way (rule 4 in the module documentation).
    fn abort_store(&self, state: &mut State, ino: Ino) {
        if state.storing == Some(ino)
            && !state.aborted
            && let Some(memory) = self.memory.get()
        {
            state.aborted = true;
            if let Err(e) = memory.truncate() {
                // A memory file can always be cut.
                log::error!("a prefetch cannot be stopped: {e}");
            }
        }
    }

    /// Runs `change`, which resizes `ino`: at once, or, if a store of the file is under way, on a
    /// thread that waits for its end.
    pub(super) fn before_resize(
        self: &Arc<Prefetch>,
        ino: Ino,
        change: impl FnOnce() + Send + 'static,
    ) {
        self.before_write(ino);
        if self.state.lock().storing != Some(ino) {
            return change();
        }
        let this = Arc::clone(self);
        let wait = move || {
            let mut state = this.state.lock();
            while state.storing == Some(ino) {
                this.store_done.wait(&mut state);
            }
            drop(state);
            change();
        };
        // If no thread can be started the change is dropped, which answers the request with an
        // error.
        let _ = thread::Builder::new().spawn(wait);
    }

    fn run(&self, device: &OwnedFd) {
        while let Some((ticket, mut job)) = self.next_job() {
            let count = job.files_left.min(BATCH_FILES);
            let nearest = self.state.lock().listed.nearest(job.around, count);
            if let Err(e) = self.store(device, &self.collect_batch(&nearest)) {
                // This happens after an unmount. In any other case the thread can end as well,
                // since nothing depends on it.
                log::debug!("the prefetch ends: {e}");
                return self.stop();
            }
            let mut state = self.state.lock();
            // Only now, so that a READ that has caught up with the batch finds its position.
            state.listed.remove(&nearest);
            state.is_stalled = false;
            if let Some(ticket) = ticket {
                state.last_begun = ticket;
                self.job_begun.notify_all();
            }
            job.files_left = job.files_left.saturating_sub(nearest.files.len());
            let has_more = job.files_left > 0 && nearest.files.len() >= count;
            if has_more && state.begun_jobs.len() < MAX_JOBS {
                state.begun_jobs.push_back(job);
            }
        }
    }

    /// Waits for a job, which has a ticket if it is new. Returns `None` once the thread must end.
    fn next_job(&self) -> Option<(Option<Ticket>, Job)> {
        let mut state = self.state.lock();
        while state.is_running {
            if let Some((ticket, job)) = state.new_jobs.pop_front() {
                return Some((Some(ticket), job));
            }
            if let Some(job) = state.begun_jobs.pop_front() {
                return Some((None, job));
            }
            self.wake.wait(&mut state);
        }
        None
    }

    /// Reads the content of the files that are unedited.
    fn collect_batch(&self, nearest: &Nearest) -> Batch {
        let mut batch = Batch::default();
        let map = self.vfs.snapshot().map();
        let losses = map.losses();
        for &ino in &nearest.files {
            let start = batch.bytes.len();
            self.vfs.read_ahead(ino, MAX_FILE_LEN, &mut batch.bytes);
            if batch.bytes.len() > start {
                batch.files.push((ino, start..batch.bytes.len()));
            }
        }
        // Bytes that the database has lost were read as zeros.
        if map.has_lost_since(losses) {
            return Batch::default();
        }
        batch
    }

    /// Stores the files that are not spent.
    fn store(&self, device: &OwnedFd, batch: &Batch) -> io::Result<()> {
        let Some(memory) = self.memory.get() else {
            return Ok(());
        };
        memory.fill(&batch.bytes)?;
        for (ino, range) in &batch.files {
            {
                let mut state = self.state.lock();
                if !state.is_running {
                    return Ok(());
                }
                if !state.spent.insert(*ino) {
                    continue;
                }
                state.storing = Some(*ino);
                state.aborted = false;
            }
            let stored = notify::store(device, *ino, memory.map.get(range.clone()).unwrap_or(&[]));
            let aborted = {
                let mut state = self.state.lock();
                state.storing = None;
                state.aborted
            };
            self.store_done.notify_all();
            if aborted {
                memory.fill(&batch.bytes)?;
            }
            match stored {
                // ENOENT: the kernel has forgotten the inode.
                Ok(())
                | Err(Errno::NOENT | Errno::FAULT | Errno::INTR | Errno::AGAIN | Errno::NOMEM) => {}
                Err(e) => return Err(e.into()),
            }
        }
        Ok(())
    }
}
