//! Lock-free records of the bytes that each map has lost, shared with the SIGBUS handler.

use std::fs::File;
use std::ops::Range;
use std::os::fd::AsRawFd;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicI32, AtomicUsize, Ordering};

/// The OS page size in bytes: the granularity of losses. Set before the handler is installed.
pub static PAGE_SIZE: AtomicUsize = AtomicUsize::new(4096);

pub fn page_size() -> usize {
    PAGE_SIZE.load(Ordering::Relaxed)
}

/// The signal handler's record of one map. Never freed, because the handler may read it at any
/// moment; it is reused for other maps instead.
pub struct Watch {
    /// Address of the map, [`FREE`] or [`CLAIMED`]. Set last.
    pub start: AtomicUsize,
    /// Length of the map in bytes.
    pub len: AtomicUsize,
    /// Descriptor of the mapped file, or [`NO_FILE`].
    pub file: AtomicI32,
    /// Number of bytes that this file must have.
    min_file_len: AtomicUsize,
    /// Length of the prefix that is still readable, apart from `unreadable`. Only decreases.
    pub intact_len: AtomicUsize,
    /// Number of recorded losses. Incremented after the loss itself is stored.
    pub losses: AtomicUsize,
    /// Offsets of pages that are inside the file and could not be read from the disk, each with
    /// [`TAKEN`]. The first 0 ends the list.
    unreadable: [AtomicUsize; MAX_UNREADABLE],
    next: OnceLock<&'static Watch>,
}

/// No map.
pub const FREE: usize = 0;
/// Reserved for a new map. No real address is this small.
const CLAIMED: usize = 1;
/// Marks a used slot in `unreadable`. Page-aligned offsets never have this bit set.
const TAKEN: usize = 1;
/// Number of single pages that a disk may fail to read before the rest of the file counts as lost.
const MAX_UNREADABLE: usize = 256;

/// No descriptor: the file cannot be queried.
pub const NO_FILE: i32 = -1;

/// The head of the list of watches.
static FIRST: OnceLock<&Watch> = OnceLock::new();

impl Watch {
    /// Registers the map `bytes`, which requires `file` to have at least `min_file_len` bytes.
    pub fn start(bytes: &[u8], file: &File, min_file_len: usize) -> &'static Watch {
        let watch = Watch::claim();
        watch.len.store(bytes.len(), Ordering::SeqCst);
        watch.file.store(file.as_raw_fd(), Ordering::SeqCst);
        watch.min_file_len.store(min_file_len, Ordering::SeqCst);
        watch.intact_len.store(bytes.len(), Ordering::SeqCst);
        watch.losses.store(0, Ordering::SeqCst);
        for page in &watch.unreadable {
            page.store(0, Ordering::SeqCst);
        }
        let start = bytes.as_ptr() as usize;
        watch.start.store(start, Ordering::SeqCst);
        watch
    }

    /// Reserves a free watch, or appends a new one to the list.
    fn claim() -> &'static Watch {
        for watch in watches() {
            let claimed =
                watch
                    .start
                    .compare_exchange(FREE, CLAIMED, Ordering::SeqCst, Ordering::SeqCst);
            if claimed.is_ok() {
                return watch;
            }
        }
        let watch: &'static Watch = Box::leak(Box::new(Watch {
            start: AtomicUsize::new(CLAIMED),
            len: AtomicUsize::new(0),
            file: AtomicI32::new(NO_FILE),
            min_file_len: AtomicUsize::new(0),
            intact_len: AtomicUsize::new(0),
            losses: AtomicUsize::new(0),
            unreadable: [const { AtomicUsize::new(0) }; MAX_UNREADABLE],
            next: OnceLock::new(),
        }));
        // `set` fails for each link that is taken, also if another thread has just taken it.
        let mut last = &FIRST;
        while last.set(watch).is_err() {
            last = last.get().map_or(last, |before| &before.next);
        }
        watch
    }

    /// Returns true if the map contains `address`.
    pub fn covers(&self, address: usize) -> bool {
        let start = self.start.load(Ordering::SeqCst);
        let len = self.len.load(Ordering::SeqCst);
        // The length belongs to `start` only if the watch was not reused meanwhile.
        start > CLAIMED
            && self.start.load(Ordering::SeqCst) == start
            && address.checked_sub(start).is_some_and(|at| at < len)
    }

    /// Returns the number of bytes that the file must have.
    pub fn min_file_len(&self) -> usize {
        self.min_file_len.load(Ordering::SeqCst)
    }

    /// Returns true if a file length of `len` bytes means that the file was truncated.
    pub fn is_truncated(&self, len: usize) -> bool {
        len < self.min_file_len()
    }

    /// Records that the file currently has `len` bytes.
    pub fn record_file_len(&self, len: usize) {
        if self.is_truncated(len) {
            self.record_truncation(len);
        }
    }

    /// Records that only the first `len` bytes remain.
    pub fn record_truncation(&self, len: usize) {
        if self.intact_len.fetch_min(len, Ordering::SeqCst) > len {
            self.losses.fetch_add(1, Ordering::SeqCst);
        }
    }

    /// Records a read error on the page at `offset`. Returns `false` if the list is full.
    pub fn record_unreadable(&self, offset: usize) -> bool {
        let new = offset | TAKEN;
        for slot in &self.unreadable {
            match slot.compare_exchange(0, new, Ordering::SeqCst, Ordering::SeqCst) {
                Ok(_) => {
                    self.count_loss();
                    return true;
                }
                Err(known) if known == new => return true,
                Err(_) => {}
            }
        }
        false
    }

    /// Counts a loss, also on other maps of the same file: their readers may use this map too.
    fn count_loss(&self) {
        let file = self.file.load(Ordering::SeqCst);
        self.losses.fetch_add(1, Ordering::SeqCst);
        for other in watches().filter(|other| !std::ptr::eq(*other, self)) {
            if file != NO_FILE && other.file.load(Ordering::SeqCst) == file {
                other.losses.fetch_add(1, Ordering::SeqCst);
            }
        }
    }

    pub fn has_lost(&self, range: Range<usize>) -> bool {
        if self.losses.load(Ordering::Acquire) == 0 {
            return false;
        }
        range.end > self.intact_len.load(Ordering::Acquire)
            || self
                .unreadable
                .iter()
                .map(|slot| slot.load(Ordering::Acquire))
                .take_while(|&slot| slot != 0)
                .map(|slot| slot & !TAKEN)
                .any(|page| page < range.end && range.start < page + page_size())
    }
}

/// Iterates over all watches, without system calls or locks.
pub fn watches() -> impl Iterator<Item = &'static Watch> {
    let next = |watch: &&'static Watch| watch.next.get().copied();
    std::iter::successors(FIRST.get().copied(), next)
}
