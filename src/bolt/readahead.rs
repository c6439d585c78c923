//! Decides how the pages of a database get from the disk into the page cache.
//!
//! On a page fault the kernel reads a whole read-ahead window. That suits a file that fits into
//! memory, because all of it is needed sooner or later. In a larger file the window is evicted
//! before a walk in key order returns to it, and the file is read hundreds of times.
//!
//! So a file that does not fit is mapped a second time, with `MADV_RANDOM`, and a [`Pager`] reads
//! pages from that mapping. The pager requests with `MADV_WILLNEED` what will be read next:
//!
//! - the overflow pages of a run. A very long run is read from the first mapping instead;
//! - the next children of a branch page, items of a list, or pages of a [`Scan`];
//! - the bytes after a series of adjacent reads, at most a quarter of the series.
//!
//! Code that reads a map as one slice, such as a hash, keeps the kernel's read-ahead. Both mappings
//! show the same page cache, so no result depends on this module.

use std::cell::Cell;
use std::fs::Metadata;
use std::ops::Range;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::sync::{Arc, Mutex, OnceLock, PoisonError, Weak};

use memmap2::{Advice, Mmap};

use super::memory;
use super::page::Page;

/// Files up to this size in bytes always count as fitting, which saves asking the system.
const MAX_SMALL_FILE: usize = 4 << 20;
/// The kernel may truncate a request to the read-ahead window, which has this size by default.
const MAX_REQUEST: usize = 128 << 10;
/// A longer run dwarfs any read-ahead window, and a reader may need only a part of it.
const MAX_REQUESTED_RUN: u64 = 16 << 20;
/// The most and the fewest bytes that are requested after a series of adjacent reads.
const MAX_AHEAD: usize = 2 << 20;
const MIN_AHEAD: usize = 16 << 10;
/// Number of pages that a walk or a scan requests at once. It stays one batch ahead.
const BATCH: usize = 32;

/// The claim of a mapped database on the page cache, which lasts until it is dropped.
struct Claim {
    /// The device and the inode.
    file: (u64, u64),
    len: u64,
}

/// The way in which the pages of one map are read.
#[derive(Default)]
pub(super) struct Paging {
    _claim: Option<Arc<Claim>>,
    /// The second mapping of a file that does not fit.
    random: Option<RandomMap>,
}

struct RandomMap {
    bytes: Mmap,
    /// The length in bytes of the longest run that is requested as a whole: a quarter of the
    /// memory, up to [`MAX_REQUESTED_RUN`].
    max_run: usize,
}

impl Paging {
    /// Decides for a map of `len` bytes. `file` describes the mapped file, and `map_again` maps the
    /// same bytes to another address. If anything fails, the kernel's read-ahead stays in use.
    pub fn choose(
        len: usize,
        file: impl FnOnce() -> Option<Metadata>,
        map_again: impl FnOnce() -> Option<Mmap>,
    ) -> Paging {
        static MEMORY: OnceLock<Option<u64>> = OnceLock::new();
        if len <= MAX_SMALL_FILE {
            return Paging::default();
        }
        let memory = *MEMORY.get_or_init(|| memory::available(Path::new("/")));
        let Some((memory, file)) = memory.zip(file()) else {
            return Paging::default();
        };
        // The margin is for the heap, and for the file that is being written.
        let room = memory / 4 * 3;
        match claim(Claim { file: (file.dev(), file.ino()), len: len as u64 }, room) {
            Some(claim) => Paging { _claim: Some(claim), random: None },
            None => map_again().map_or_else(Paging::default, |bytes| Paging::random(bytes, memory)),
        }
    }

    /// Reads pages from the mapping `bytes`, with `memory` bytes of page cache.
    pub fn random(bytes: Mmap, memory: u64) -> Paging {
        let max_run = (memory / 4).clamp(MAX_REQUEST as u64, MAX_REQUESTED_RUN) as usize;
        let random = bytes.advise(Advice::Random).ok().map(|()| RandomMap { bytes, max_run });
        Paging { _claim: None, random }
    }

    /// Returns the second mapping, if there is one.
    pub fn second_mapping(&self) -> Option<&[u8]> {
        self.random.as_ref().map(|random| &random.bytes[..])
    }
}

/// Registers `new`, if it fits into `room` bytes together with the claims of other files.
fn claim(new: Claim, room: u64) -> Option<Arc<Claim>> {
    static CLAIMS: Mutex<Vec<Weak<Claim>>> = Mutex::new(Vec::new());
    let mut claims = CLAIMS.lock().unwrap_or_else(PoisonError::into_inner);
    claims.retain(|claim| claim.strong_count() > 0);
    let mut others: Vec<_> = claims.iter().filter_map(Weak::upgrade).collect();
    others.retain(|other| other.file != new.file);
    others.sort_by_key(|other| other.file);
    others.dedup_by_key(|other| other.file);
    if others.iter().map(|other| other.len).sum::<u64>() + new.len > room {
        return None;
    }
    let new = Arc::new(new);
    claims.push(Arc::downgrade(&new));
    Some(new)
}

/// Reads the pages of one map. For a file that fits, it only slices the map.
#[derive(Clone, Copy)]
pub(super) struct Pager<'a> {
    whole: &'a [u8],
    random: Option<&'a RandomMap>,
    page_size: usize,
}

impl<'a> Pager<'a> {
    /// Returns true if the file fits into memory.
    #[cfg(feature = "cli")]
    pub fn fits(self) -> bool {
        self.random.is_none()
    }

    /// Creates a pager for the map `whole`, which has pages of `page_size` bytes.
    #[inline]
    pub fn new(whole: &'a [u8], paging: Option<&'a Paging>, page_size: usize) -> Pager<'a> {
        Pager { whole, random: paging.and_then(|paging| paging.random.as_ref()), page_size }
    }

    /// Returns the whole file, for reading a few bytes here and there.
    #[inline]
    pub fn bytes(self) -> &'a [u8] {
        self.random.map_or(self.whole, |random| &random.bytes)
    }

    /// Returns `range` of the file, for reading all of it; `None` if it is out of bounds.
    #[inline]
    pub fn read(self, range: Range<usize>) -> Option<&'a [u8]> {
        match self.random {
            Some(random) if range.len() <= random.max_run => random.read(range),
            _ => self.whole.get(range),
        }
    }

    /// Tells that a walk enters the child `index` of `branch`, and will go on to the later children
    /// that `is_wanted` accepts.
    #[inline]
    pub fn enter_child(self, branch: &Page<'_>, index: usize, is_wanted: impl Fn(u64) -> bool) {
        self.enter_item(index, |index| {
            branch.child(index).ok().map(|child| child.pgid).filter(|&pgid| is_wanted(pgid))
        });
    }

    /// Tells that a reader is at item `index` of a list, and will go on to the later ones.
    /// `page_of` returns the page that an item needs; `None` past the end of the list.
    #[inline]
    pub fn enter_item(self, index: usize, page_of: impl Fn(usize) -> Option<u64>) {
        // A reader of the first item may only look for the first key. The batches depend on the
        // index alone, so that a listing which seeks anew for each request gets them too.
        if self.random.is_some() && index % BATCH == 1 {
            let first = if index == 1 { index } else { index + BATCH };
            self.request((first..index + 2 * BATCH).filter_map(page_of));
        }
    }

    /// Starts reading these pages, adjacent ones in one request. The IDs need not be valid.
    pub fn request(self, pgids: impl Iterator<Item = u64>) {
        let Some(random) = self.random else {
            return;
        };
        let pages = (self.whole.len() / self.page_size) as u64;
        let mut pgids: Vec<_> = pgids.filter(|&pgid| pgid < pages).collect();
        pgids.sort_unstable();
        pgids.dedup();
        for adjacent in pgids.chunk_by(|one, next| one + 1 == *next) {
            let start = adjacent[0] as usize * self.page_size;
            random.request(start..start + adjacent.len() * self.page_size);
        }
    }
}

/// A pass over some of the pages of a file, by ascending page ID.
pub(super) struct Scan<'a> {
    pager: Pager<'a>,
    /// The first page that was not considered for a request yet.
    next: u64,
}

impl<'a> Scan<'a> {
    pub fn new(pager: Pager<'a>) -> Scan<'a> {
        Scan { pager, next: 0 }
    }

    /// Tells that the pass is at page `pgid`, and will read the pages that `is_wanted` accepts.
    pub fn advance(&mut self, pgid: u64, is_wanted: impl Fn(u64) -> bool) {
        let batch = BATCH as u64;
        if pgid + batch > self.next {
            let pgids = self.next.max(pgid)..pgid + 2 * batch;
            self.next = pgids.end;
            self.pager.request(pgids.filter(|&pgid| is_wanted(pgid)));
        }
    }
}

thread_local! {
    /// The series that this thread has read last, the latest first. A walk alternates between
    /// branch pages and leaves, and may compare two files.
    static SERIES: Cell<[Series; 4]> = const { Cell::new([Series::NONE; 4]) };
}

impl RandomMap {
    fn read(&self, range: Range<usize>) -> Option<&[u8]> {
        let bytes = self.bytes.get(range.clone())?;
        // Addresses tell the series of different maps apart.
        let base = self.bytes.as_ptr().addr();
        let read = base + range.start..base + range.end;
        let mut all = SERIES.get();
        let continued = all.iter().position(|series| series.is_continued_at(read.start));
        let last = continued.unwrap_or(all.len() - 1);
        all[..=last].rotate_right(1);
        if continued.is_none() {
            all[0] = Series { start: read.start, end: read.start, ..Series::NONE };
        }
        let wanted = all[0].advance(read, MAX_AHEAD.min(self.max_run / 4));
        SERIES.set(all);
        // A page fault reads a single page just as well.
        if wanted.len() > rustix::param::page_size() {
            self.request(wanted.start - base..wanted.end - base);
        }
        Some(bytes)
    }

    /// Starts reading the part of `range` that lies in the file.
    fn request(&self, range: Range<usize>) {
        let end = range.end.min(self.bytes.len());
        for start in (range.start..end).step_by(MAX_REQUEST) {
            // After a failure, page faults read the bytes.
            let _ = self.bytes.advise_range(Advice::WillNeed, start, MAX_REQUEST.min(end - start));
        }
    }
}

/// A series of reads at ascending addresses.
///
/// Invariant: the bytes that are requested and never read are at most a quarter of those that are
/// read. Each read earns that much credit once the next one follows. A gap between two reads is
/// paid from the credit, and requests reach no further than the rest of it.
#[derive(Clone, Copy)]
struct Series {
    /// The bounds of the last read.
    start: usize,
    end: usize,
    credit: usize,
    /// The end of the bytes that were requested.
    requested: usize,
}

impl Series {
    const NONE: Series = Series { start: 0, end: 0, credit: 0, requested: 0 };

    fn is_continued_at(&self, address: usize) -> bool {
        (self.start..=self.end + self.credit).contains(&address)
    }

    /// Adds a read that continues the series. Returns the addresses to request.
    fn advance(&mut self, read: Range<usize>, max_credit: usize) -> Range<usize> {
        if read.end <= self.end {
            return 0..0;
        }
        let earned = (read.start.min(self.end) - self.start) / 4;
        let gap = read.start.saturating_sub(self.end);
        self.credit = (self.credit + earned - gap).min(max_credit);
        (self.start, self.end) = (read.start, read.end);
        let ahead = if self.credit < MIN_AHEAD { 0 } else { self.credit };
        // Waiting until half is used up makes the requests large.
        if self.requested >= read.end + ahead / 2 {
            return 0..0;
        }
        let wanted = self.requested.max(read.start)..read.end + ahead;
        self.requested = wanted.end;
        wanted
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const PAGE: usize = 4096;

    /// Returns the number of requests and of requested pages for reads of these pages.
    fn requests(pages: impl Iterator<Item = usize>) -> (usize, usize) {
        let mut series = Series::NONE;
        let (mut count, mut bytes) = (0, 0);
        for start in pages.map(|page| (page + 1) * PAGE) {
            if !series.is_continued_at(start) {
                series = Series { start, end: start, ..Series::NONE };
            }
            let wanted = series.advance(start..start + PAGE, MAX_AHEAD);
            count += usize::from(!wanted.is_empty());
            bytes += wanted.len();
        }
        (count, bytes / PAGE)
    }

    #[test]
    fn adjacent_reads_become_few_requests() {
        let (count, pages) = requests(0..100_000);
        assert!(count < 500, "{count}");
        assert!((100_000..=100_000 + MAX_AHEAD / PAGE).contains(&pages), "{pages}");
    }

    #[test]
    fn at_most_a_quarter_more_is_requested_than_read() {
        for stretch in [1, 2, 5, 17, 64, 1000] {
            for gap in [1, 2, 7, 30, 5000] {
                let (_, pages) = requests((0..10_000).map(|n| n + n / stretch * gap));
                assert!(pages <= 12_500, "{pages} pages for {stretch} with gaps of {gap}");
            }
        }
    }

    // Proves T460.
    #[test]
    fn files_share_the_room_and_the_maps_of_one_file_count_once() {
        // Other tests may hold claims, which are small in comparison.
        const UNIT: u64 = 1 << 50;
        let claim = |inode, units| claim(Claim { file: (0, inode), len: units * UNIT }, 10 * UNIT);
        let first = [claim(1, 6).unwrap(), claim(1, 6).unwrap()];
        assert!(claim(2, 3).is_some());
        assert!(claim(2, 6).is_none());
        drop(first);
        assert!(claim(2, 6).is_some());
    }
}
