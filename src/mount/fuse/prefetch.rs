//! Puts small files into the kernel's page cache before a program asks for them.
//!
//! A program that lists a directory and reads one small file of it (`grep -r`, `rg`, `tar`) mostly
//! reads the others too, and each costs a round trip. So after the READ of a listed file, a thread
//! of its own hands the kernel a window of the nearest listed files that it lacks, before and after
//! that file (`FUSE_NOTIFY_STORE`). This serves every order of reading. The READ is answered after
//! the first batch of the window, so that the reader cannot overtake the stores.
//!
//! We never hear of a read that the page cache serves. But a reader that uses up its window sends
//! its next READ just beyond that window, and only such a READ gets a window of twice the size.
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
//! All this was verified for the kernels in `RELEASES`. A read-only mount has no
//! writers, so it is safe on every kernel.
//!
//! # Why it cannot deadlock
//!
//! The storing thread answers no request and holds none of our locks while it stores. A store may
//! wait for a READ or WRITE of the same file, and these never wait for the store: a resize (5)
//! waits on a thread of its own. The READ of another file waits as a
//! [reader](super::workers) waits for a disk, which leaves event loops free, and at most for
//! [`MAX_WAIT`]. After SIGKILL, a waiting store keeps the process from exiting, until
//! [`stuck`](crate::host::mount::stuck) frees it.

use std::collections::{BTreeMap, HashMap, VecDeque};
use std::fs::{self, File};
use std::ops::{Bound, Range, RangeInclusive};
use std::os::fd::OwnedFd;
use std::os::unix::fs::FileExt;
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use std::{io, thread};

use parking_lot::{Condvar, Mutex};
use rustix::fs::MemfdFlags;
use rustix::io::Errno;

use super::notify;
use crate::bolt::Map;
use crate::bolt::page::ELEMENT_SIZE;
use crate::fs::overlay::{Ino, NodeKind};
use crate::fs::vfs::{Attr, Vfs};
use crate::host::terminal::logging;
use crate::host::terminal::message::Message;

/// Longest file that is stored, in bytes: its content must lie in one folio.
const MAX_FILE_LEN: usize = 4096;
/// The number of files after which a batch takes no further run.
const BATCH_FILES: usize = 256;
/// The maximum size of a batch, in bytes.
const MAX_BATCH_BYTES: usize = (BATCH_FILES + MAX_RUN_LEN as usize) * MAX_FILE_LEN;
/// The window of a READ that follows no other: the number of files that are stored for it, each in
/// one page of the kernel's cache.
const MIN_WINDOW: usize = 64;
/// The largest window, in files.
const MAX_WINDOW: usize = 2048;
/// The number of readers whose last window is remembered.
const MAX_READERS: usize = 16;
/// The maximum number of jobs in each queue.
const MAX_JOBS: usize = 16;
/// The longest time that a READ waits for a batch, which may need a slow or failing disk.
const MAX_WAIT: Duration = Duration::from_millis(500);

/// The files that remain to be stored for one READ.
struct Job {
    /// The position of the file that was read.
    around: RunPosition,
    files_left: usize,
}

/// The files that one READ has asked for.
#[derive(Clone, Copy)]
struct Window {
    /// The position of the file that was read.
    around: RunPosition,
    files: usize,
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
    /// The last window of each reader, the latest first.
    windows: VecDeque<Window>,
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
    fn queue_job(&mut self, around: RunPosition) -> Ticket {
        // The reader may have caught up with the stores, so the window's files may still be listed.
        let is_followed = |last: &Window| self.listed.is_within(last.files, last.around, around);
        let index = self.windows.iter().position(is_followed);
        let last = index.and_then(|index| self.windows.remove(index));
        let files = last.map_or(MIN_WINDOW, |last| (last.files * 2).min(MAX_WINDOW));
        self.windows.push_front(Window { around, files });
        self.windows.truncate(MAX_READERS);
        self.last_queued.0 += 1;
        let job = Job { around, files_left: files };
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
        if has_writers && let Some(reason) = unverified_reason(protocol) {
            return Err(io::Error::other(reason));
        }
        let memory = Memory::new()?;
        let _ = self.memory.set(memory);
        let this = Arc::clone(self);
        self.state.lock().is_running = true;
        let name = "prefetch".to_owned();
        let started = thread::Builder::new().name(name).spawn(move || this.run(&device));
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
        if !self.strike(&mut state, ino) {
            return None;
        }
        let around = state.listed.position(ino).filter(|_| state.new_jobs.len() < MAX_JOBS);
        let ticket = around.map(|around| state.queue_job(around));
        let event = if state.is_stalled { "stall" } else { "miss" };
        drop(state);
        log::debug!("prefetch {event}: inode {:#x} is read before it was stored", ino.0);
        if ticket.is_some() {
            self.wake.notify_one();
        }
        ticket
    }

    /// Waits until the first batch of a job is over.
    pub(super) fn wait_for(&self, ticket: Ticket) {
        let is_pending =
            |state: &mut State| state.is_running && !state.is_stalled && state.last_begun < ticket;
        let mut state = self.state.lock();
        self.job_begun.wait_while_for(&mut state, is_pending, MAX_WAIT);
        state.is_stalled |= is_pending(&mut state);
    }

    /// Keeps `ino` from being stored. Returns true if the file was not spent before.
    fn strike(&self, state: &mut State, ino: Ino) -> bool {
        self.abort_store(state, ino);
        state.is_running && ListedDirectory::of(ino).is_some() && state.spent.insert(ino)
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
                logging::warn(Message::error(format!("a prefetch cannot be stopped: {e}")));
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
                Ok(()) | Err(Errno::FAULT | Errno::INTR | Errno::AGAIN | Errno::NOMEM) => {}
                Err(Errno::NOENT) => {
                    log::debug!("prefetch miss: the kernel does not know inode {:#x}", ino.0);
                }
                Err(e) => return Err(e.into()),
            }
        }
        Ok(())
    }
}

// The small files that the kernel knows from listings, and that were not prefetched yet.
//
// Neighbours on a leaf page have evenly spaced inode numbers, so one entry describes a run of
// them, and memory grows with the listed pages, not with their files.

/// The difference between the inode numbers of neighbours on a page.
const STRIDE: u64 = ELEMENT_SIZE as u64;
/// The maximum number of files in a run.
const MAX_RUN_LEN: u64 = 64;
/// The files of a shorter reply are not prefetched. A job has to wake the prefetch thread, and then
/// the READ that waits for it. In a bucket of 3 keys, that takes longer than the 2 other READs.
const MIN_FILES_IN_REPLY: u64 = 8;
/// The number of runs at which all are forgotten: about 80 MiB.
const MAX_RUNS: usize = 1 << 20;
/// The number of concurrent listings whose latest reply is remembered.
const MAX_LISTINGS: usize = 16;

/// A directory of the base.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct ListedDirectory(u32);

impl ListedDirectory {
    /// Returns the directory of `ino`; `None` for a node that is never prefetched.
    pub fn of(ino: Ino) -> Option<ListedDirectory> {
        if ino.undecoded().is_some() {
            return None;
        }
        let (slot, _) = ino.element()?;
        Some(ListedDirectory(slot << 1 | u32::from(ino.is_in_key_tree())))
    }
}

/// The place of a run in the listing of its directory.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct RunPosition {
    pub directory: ListedDirectory,
    /// Grows in listing order.
    index: u32,
}

/// Files that were listed in a row, and whose inode numbers are [`STRIDE`] apart.
#[derive(Clone, Copy)]
struct Run {
    first: Ino,
    len: u64,
}

impl Run {
    fn end(self) -> Ino {
        Ino(self.first.0 + self.len * STRIDE)
    }

    fn files(self) -> impl DoubleEndedIterator<Item = Ino> {
        (0..self.len).map(move |index| Ino(self.first.0 + index * STRIDE))
    }
}

/// Whole runs, nearest first.
#[derive(Default)]
pub struct Nearest {
    pub files: Vec<Ino>,
    runs: Vec<RunPosition>,
}

/// The runs of all listed directories.
#[derive(Default)]
pub struct Listed {
    runs: BTreeMap<RunPosition, Run>,
    /// The index of each run, by its first file.
    indexes: BTreeMap<Ino, u32>,
    last_index: u32,
    /// The first position of the latest reply for each directory that is being listed. The kernel
    /// creates the inodes of a reply some time after it was sent, and refuses a store until then.
    /// The next request of the listing shows that they exist, and so does a READ of one of them.
    latest_replies: VecDeque<(Ino, RunPosition)>,
}

impl Listed {
    /// Adds the files of one reply to a listing of `dir`, except those that were added before.
    fn add_reply(&mut self, dir: Ino, files: impl Iterator<Item = Ino>) {
        if self.runs.len() >= MAX_RUNS || self.last_index > u32::MAX / 2 {
            *self = Listed::default();
        }
        self.latest_replies.retain(|&(listed, _)| listed != dir);
        let mut runs: Vec<Run> = Vec::new();
        for ino in files.filter(|&ino| self.position(ino).is_none()) {
            match runs.last_mut() {
                Some(last) if last.end() == ino && last.len < MAX_RUN_LEN => last.len += 1,
                _ => runs.push(Run { first: ino, len: 1 }),
            }
        }
        if runs.iter().map(|run| run.len).sum::<u64>() < MIN_FILES_IN_REPLY {
            return;
        }
        let mut first = None;
        for run in runs {
            let Some(directory) = ListedDirectory::of(run.first) else {
                continue;
            };
            self.last_index += 1;
            let index = self.last_index;
            let position = RunPosition { directory, index };
            first.get_or_insert(position);
            self.runs.insert(position, run);
            self.indexes.insert(run.first, index);
        }
        if let Some(first) = first {
            self.latest_replies.push_front((dir, first));
            self.latest_replies.truncate(MAX_LISTINGS);
        }
    }

    /// Returns the position of the run that has `ino`.
    pub fn position(&self, ino: Ino) -> Option<RunPosition> {
        let directory = ListedDirectory::of(ino)?;
        let (_, &index) = self.indexes.range(..=ino).next_back()?;
        let position = RunPosition { directory, index };
        (ino < self.runs.get(&position)?.end()).then_some(position)
    }

    /// Returns true if `a` and `b` are in one directory, with at most `count` files between them.
    fn is_within(&self, count: usize, a: RunPosition, b: RunPosition) -> bool {
        let (low, high) = (a.min(b), a.max(b));
        let mut between = self.runs.range(low..high).filter(|&(&at, _)| at != low);
        a.directory == b.directory
            && between.try_fold(count as u64, |left, (_, run)| left.checked_sub(run.len)).is_some()
    }

    /// Returns the runs that are nearest to `from` in its directory, on either side, until they
    /// have `count` files.
    pub fn nearest(&self, from: RunPosition, count: usize) -> Nearest {
        let is_beside = |(at, _): &(&RunPosition, &Run)| at.directory == from.directory;
        let mut before = self.runs.range(..from).rev().take_while(is_beside).peekable();
        let after = self.runs.range((Bound::Included(from), self.end_of_known_runs(from)));
        let mut after = after.take_while(is_beside).peekable();
        let distance = |(at, _): &(&RunPosition, &Run)| at.index.abs_diff(from.index);
        let mut nearest = Nearest::default();
        while nearest.files.len() < count {
            // Take the nearer of the two next runs. At equal distances, the later run wins.
            let to_after = after.peek().map_or(u32::MAX, distance);
            if let Some((&at, run)) = before.next_if(|run| distance(run) < to_after) {
                nearest.files.extend(run.files().rev());
                nearest.runs.push(at);
            } else if let Some((&at, run)) = after.next() {
                nearest.files.extend(run.files());
                nearest.runs.push(at);
            } else {
                break;
            }
        }
        nearest
    }

    /// Returns the end of the runs after `from` whose inodes the kernel is known to have. The
    /// kernel may not have created those of a listing's latest reply yet.
    fn end_of_known_runs(&self, from: RunPosition) -> Bound<RunPosition> {
        let replies = self.latest_replies.iter().map(|&(_, first)| first);
        match replies.filter(|&first| first > from).min() {
            Some(first) => Bound::Excluded(first),
            None => Bound::Unbounded,
        }
    }

    /// Removes the runs of `nearest`.
    pub fn remove(&mut self, nearest: &Nearest) {
        for position in &nearest.runs {
            if let Some(run) = self.runs.remove(position) {
                self.indexes.remove(&run.first);
            }
        }
    }
}

// The kernels whose page cache is verified to behave as `prefetch` requires.

/// The version of a kernel or of the FUSE protocol.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Version {
    major: u32,
    minor: u32,
}

impl Version {
    pub const fn new(major: u32, minor: u32) -> Version {
        Version { major, minor }
    }

    /// Parses the first two numbers of a kernel release, such as `5.10.0-32-amd64`.
    fn parse_release(release: &str) -> Option<Version> {
        let mut numbers = release.split(|c: char| !c.is_ascii_digit());
        let major = numbers.next()?.parse().ok()?;
        let minor = numbers.next()?.parse().ok()?;
        Some(Version { major, minor })
    }
}

/// Releases whose sources were read, and on which `release/test-kernels` has passed. An older
/// number may stand for a newer FUSE, as in the kernels of Red Hat, so the protocol counts too.
const RELEASES: RangeInclusive<Version> = Version::new(4, 18)..=Version::new(7, 3);

/// Versions of the protocol that these kernels speak.
const PROTOCOLS: RangeInclusive<Version> = Version::new(7, 31)..=Version::new(7, 46);

/// Returns the reason why this kernel, with FUSE version `protocol`, is not verified; `None` if it
/// is.
fn unverified_reason(protocol: Version) -> Option<String> {
    // Unlike uname(2), this file is not affected by `setarch`.
    let release = fs::read_to_string("/proc/sys/kernel/osrelease").unwrap_or_default();
    unverified_reason_for(release.trim_end(), protocol)
}

fn unverified_reason_for(release: &str, protocol: Version) -> Option<String> {
    let is_known_release = Version::parse_release(release).is_some_and(|v| RELEASES.contains(&v));
    if is_known_release && PROTOCOLS.contains(&protocol) {
        return None;
    }
    let Version { major, minor } = protocol;
    Some(format!("Linux {release} (FUSE {major}.{minor}) needs -r or a newer boltfs"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn kernels_are_known_by_release_and_protocol() {
        let known = [
            ("4.18.0-553.el8_10.x86_64", 33),
            ("5.2.0", 31),
            ("5.10.0-32-cloud-amd64", 32),
            ("6.18.44", 45),
            ("7.2.13+deb14-arm64", 45),
            ("7.3-rc7", 46),
            ("7.3.4+deb13-amd64", 46),
        ];
        for (release, minor) in known {
            assert_eq!(unverified_reason_for(release, Version::new(7, minor)), None, "{release}");
        }
        let unknown = [
            // Newer releases with a known protocol.
            ("7.4.0", 46),
            ("7.10.1", 45),
            ("8.0.0", 46),
            ("10.1", 46),
            // A known release with a backport of a newer FUSE.
            ("6.12.0-900.el10", 47),
            ("5.1.0", 29),
            ("", 45),
            ("7", 45),
        ];
        for (release, minor) in unknown {
            let reason = unverified_reason_for(release, Version::new(7, minor)).expect(release);
            assert!(reason.contains(&format!("Linux {release} (FUSE 7.{minor})")));
        }
    }
}
