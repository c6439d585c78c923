//! Puts small files into the kernel's page cache before a program asks for them.
//!
//! A program that reads one small file of a bucket (`grep -r`, `tar`) mostly reads the next ones
//! too, and each costs a round trip. So after the first READ on a leaf page, a thread of its own
//! hands the kernel the files that follow (`FUSE_NOTIFY_STORE`).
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
//! 1. a file is stored at most once in the life of a mount. One bit a page of the database says
//!    that the files on it were stored or must not be ([`State::spent`]). In a tree of keys each
//!    [record](Vfs::place_of) counts as a page;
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
//! The storing thread answers no request and holds none of our locks while it stores. The event
//! loops never wait for it: a resize (5) waits on a thread of its own. So a READ or WRITE of the
//! same file, for which the store may be waiting, is answered meanwhile.

use super::kernel_allowlist::{self, Version};
use super::notify;
use crate::bolt::{Map, PageSet};
use crate::overlay::Ino;
use crate::vfs::Vfs;
use parking_lot::{Condvar, Mutex};
use rustix::fs::MemfdFlags;
use rustix::io::Errno;
use std::collections::{HashSet, VecDeque};
use std::fs::File;
use std::io;
use std::ops::Range;
use std::os::fd::OwnedFd;
use std::os::unix::fs::FileExt;
use std::sync::{Arc, OnceLock};
use std::thread;

/// Longest file that is stored, in bytes: its content must lie in one folio.
const MAX_FILE_LEN: usize = 4096;
/// The initial window: the number of files that are stored for a reader at once. It doubles as long
/// as the reader continues where the last files ended. So for a reader that stops, at most about as
/// many files were stored as it has read, each in one page of the kernel's cache.
const MIN_WINDOW: usize = 64;
/// The largest window, in files.
const MAX_WINDOW: usize = 8192;
/// The number of files after which a batch takes no further page.
const MAX_BATCH_FILES: usize = 1024;
/// The maximum size of a batch, in bytes.
const MAX_BATCH_BYTES: usize = 512 << 10;
/// The maximum number of queued jobs. The files of further pages are not stored.
const MAX_JOBS: usize = 16;
/// After this many files in a row that the kernel does not know, the rest of the job is dropped.
const MAX_UNKNOWN: usize = 8;
/// The number of struck files above which the queued jobs are dropped.
const MAX_STRUCK: usize = 4096;
/// The number of concurrent readers whose position is remembered.
const MAX_READERS: usize = 8;

/// The kind of access to a file.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Touch {
    /// A read.
    Read,
    /// A write, or the request that precedes one.
    Write,
}

/// A file from which storing starts or continues.
#[derive(Clone, Copy)]
struct Start {
    ino: Ino,
    /// The file's [page](Vfs::place_of).
    page: u64,
}

/// The prefetch thread, and the state that it shares with the event loops.
pub struct Prefetch {
    vfs: Arc<Vfs>,
    state: Mutex<State>,
    /// Signals a new job, or the end.
    wake: Condvar,
    /// A store is over.
    store_done: Condvar,
    /// The version of the protocol that the kernel speaks.
    protocol: OnceLock<Version>,
    memory: OnceLock<Memory>,
}

#[derive(Default)]
struct State {
    /// The thread runs.
    is_running: bool,
    /// Pages of the database whose files were stored already, or must not be stored.
    spent: PageSet,
    /// Files that were read first on their page.
    jobs: VecDeque<Start>,
    /// A job is being worked on.
    busy: bool,
    /// Files that were read or written while a job was queued or running. They are not stored.
    struck: HashSet<Ino>,
    /// The file that is being stored.
    storing: Option<Ino>,
    /// The store was made to fail.
    aborted: bool,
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
    /// The file after the last one.
    next: Option<Start>,
}

impl Prefetch {
    /// Creates the prefetcher. Nothing is stored until [`start`](Self::start).
    pub(super) fn new(vfs: Arc<Vfs>) -> Prefetch {
        Prefetch {
            vfs,
            state: Mutex::default(),
            wake: Condvar::new(),
            store_done: Condvar::new(),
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
    }

    /// Strikes `ino`, and queues a job if this is the first read on its page. Must be called before
    /// a request on `ino` is answered.
    pub(super) fn touch(&self, ino: Ino, how: Touch) {
        let Some(page) = self.vfs.place_of(ino) else {
            return;
        };
        let mut state = self.state.lock();
        if !state.is_running && state.storing.is_none() {
            return;
        }
        let is_first = state.spent.insert(page);
        if is_first && how == Touch::Read && state.jobs.len() < MAX_JOBS {
            state.jobs.push_back(Start { ino, page });
            self.wake.notify_one();
        }
        if state.busy || !state.jobs.is_empty() {
            state.struck.insert(ino);
            if state.struck.len() > MAX_STRUCK {
                // Drop the queued jobs. `struck` is cleared when the thread next runs out of jobs.
                state.jobs.clear();
            }
        }
        self.abort_store(&mut state, ino);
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
        self.touch(ino, Touch::Write);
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
        // Where readers are expected to continue, and how many files were stored for them last.
        let mut readers: VecDeque<(Ino, usize)> = VecDeque::new();
        while let Some(job) = self.next_job() {
            let index = readers.iter().position(|&(next, _)| next == job.ino);
            let reader = index.and_then(|at| readers.remove(at));
            let window = reader.map_or(MIN_WINDOW, |(_, files)| (files * 2).min(MAX_WINDOW));
            let (next, stored) = self.run_job(device, job, window);
            if let Some(next) = next {
                readers.push_front((next, window));
                readers.truncate(MAX_READERS);
            }
            if let Err(e) = stored {
                // This happens after an unmount. In any other case the thread can end as well,
                // since nothing depends on it.
                log::debug!("the prefetch ends: {e}");
                return self.stop();
            }
        }
    }

    /// Stores `window` files, starting at `job`, or fewer if another job waits. Returns the file at
    /// which storing would continue, and the result of the last batch.
    fn run_job(
        &self,
        device: &OwnedFd,
        job: Start,
        window: usize,
    ) -> (Option<Ino>, io::Result<()>) {
        let mut at = job;
        let mut files_left = window;
        loop {
            let batch = self.collect_batch(at, files_left.min(MAX_BATCH_FILES));
            let stored = self.store(device, &batch);
            files_left = files_left.saturating_sub(batch.files.len());
            match batch.next {
                Some(next)
                    if files_left > 0
                        && matches!(stored, Ok(true))
                        && self.reserve_next_page(next.page) =>
                {
                    at = next;
                }
                next => return (next.map(|next| next.ino), stored.map(drop)),
            }
        }
    }

    /// Reserves `page` for the current job, unless the page is spent or another job waits.
    fn reserve_next_page(&self, page: u64) -> bool {
        let mut state = self.state.lock();
        let is_alone = state.jobs.is_empty() && state.struck.len() <= MAX_STRUCK;
        state.is_running && is_alone && state.spent.insert(page)
    }

    /// Waits for a job. Returns `None` once the thread must end.
    fn next_job(&self) -> Option<Start> {
        let mut state = self.state.lock();
        state.busy = false;
        loop {
            if !state.is_running {
                return None;
            }
            if let Some(job) = state.jobs.pop_front() {
                state.busy = true;
                return Some(job);
            }
            state.struck.clear();
            self.wake.wait(&mut state);
        }
    }

    /// Collects the files from `first` on that may be stored: on its page, which is reserved for
    /// this job, and on following pages that no request has touched.
    fn collect_batch(&self, first: Start, window: usize) -> Batch {
        let mut batch = Batch::default();
        let mut page = first.page;
        let map = self.vfs.snapshot().map();
        let losses = map.losses();
        let listed = self.vfs.siblings(first.ino, MAX_FILE_LEN, &mut |file| {
            let is_full = batch.bytes.len() + file.content.len() > MAX_BATCH_BYTES;
            if file.place != page {
                // A batch has whole pages, since the rest of a page that was begun would never be
                // stored.
                if is_full
                    || batch.files.len() >= window
                    || !self.state.lock().spent.insert(file.place)
                {
                    batch.next = Some(Start {
                        ino: file.ino,
                        page: file.place,
                    });
                    return false;
                }
                page = file.place;
            }
            if is_full {
                return false;
            }
            let start = batch.bytes.len();
            batch.bytes.extend_from_slice(file.content);
            batch.files.push((file.ino, start..batch.bytes.len()));
            true
        });
        match listed {
            // Bytes that the database has lost were read as zeros.
            Ok(()) if map.has_lost_since(losses) => Batch::default(),
            Ok(()) => batch,
            Err(e) => {
                log::debug!("nothing to prefetch: {e}");
                Batch::default()
            }
        }
    }

    /// Stores the files that were not struck. Returns whether the following files may be stored
    /// too.
    fn store(&self, device: &OwnedFd, batch: &Batch) -> io::Result<bool> {
        if batch.files.is_empty() {
            return Ok(false);
        }
        let Some(memory) = self.memory.get() else {
            return Ok(false);
        };
        memory.fill(&batch.bytes)?;
        let mut unknown_in_a_row = 0;
        let mut lead = Lead::default();
        for (ino, range) in &batch.files {
            {
                let mut state = self.state.lock();
                if !state.is_running {
                    return Ok(false);
                }
                if state.struck.contains(ino) {
                    lead.note_reader_first();
                    continue;
                }
                if lead.skip_next() {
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
                lead.note_reader_first();
                memory.fill(&batch.bytes)?;
            } else {
                lead.note_store_first();
            }
            match stored {
                Ok(()) => unknown_in_a_row = 0,
                Err(Errno::NOENT) => unknown_in_a_row += 1,
                Err(Errno::NODEV) => return Ok(false),
                Err(Errno::FAULT | Errno::INTR | Errno::AGAIN | Errno::NOMEM) => {}
                Err(e) => return Err(e.into()),
            }
            if unknown_in_a_row == MAX_UNKNOWN {
                return Ok(false);
            }
        }
        Ok(true)
    }
}

/// Keeps the stores ahead of the reader. If both are at the same file, they obstruct each other
/// there and at every following file. So the stores skip some files to get ahead again.
#[derive(Default)]
struct Lead {
    /// Number of files that remain to be skipped.
    files_to_skip: usize,
    /// Number of files in the last skip.
    last_skip: usize,
    /// Number of files stored since the reader last came first.
    stores_in_a_row: usize,
}

impl Lead {
    /// The number of files that are skipped the first time. It doubles with each further time.
    const MIN_SKIP: usize = 2;
    /// The maximum number of files that are skipped at once.
    const MAX_SKIP: usize = 64;
    /// The number of undisturbed stores after which skipping starts from `MIN_SKIP` again.
    const RESET_AFTER: usize = 32;

    /// Records that the reader reached this file first.
    fn note_reader_first(&mut self) {
        if self.files_to_skip == 0 {
            self.last_skip = (self.last_skip * 2).clamp(Self::MIN_SKIP, Self::MAX_SKIP);
            self.files_to_skip = self.last_skip;
        }
        self.stores_in_a_row = 0;
    }

    /// Records that the store reached this file first.
    fn note_store_first(&mut self) {
        self.stores_in_a_row += 1;
        if self.stores_in_a_row == Self::RESET_AFTER {
            self.last_skip = 0;
        }
    }

    /// Returns true if the next file is to be left out, and counts it.
    fn skip_next(&mut self) -> bool {
        let behind = self.files_to_skip > 0;
        self.files_to_skip = self.files_to_skip.saturating_sub(1);
        behind
    }
}
