//! Disk usage of a database: keys, values and pages for each bucket.
//!
//! The walk reads each page once and terminates on any file. Unreadable parts are left out of the
//! totals and listed in [`Stats::damage`].

use super::bucket::BucketRef;
use super::error::{Damage, Error, Result};
use super::limits::MIN_FILE;
use super::page::{Element, Page};
use super::pageset::PageSet;
use super::snapshot::{Bucket, Reading, Snapshot};
use super::writer::Measure;

/// Number of largest values that are remembered.
const MAX_LARGEST: usize = 10;
/// Number of damaged places that are remembered; the others are counted.
const MAX_ERRORS: usize = 20;
/// Maximum nesting of inline buckets that is followed. bbolt never nests them.
const MAX_INLINE: u32 = 16;

/// Totals for a bucket, including its sub-buckets.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
pub struct Totals {
    /// Number of keys.
    pub keys: u64,
    /// Bytes of all keys.
    pub key_bytes: u64,
    /// Bytes of all values.
    pub value_bytes: u64,
    /// Number of sub-buckets, at any depth.
    pub buckets: u64,
    /// Number of buckets without pages of their own, this one included.
    pub inline_buckets: u64,
    /// Bytes of these inline buckets.
    pub inline_bytes: u64,
    /// Number of branch pages, excluding overflow pages.
    pub branches: u64,
    /// Number of leaf pages, excluding overflow pages.
    pub leaves: u64,
    /// Number of overflow pages of branch and leaf pages.
    pub overflow: u64,
    /// Bytes of all these pages that hold content.
    pub used: u64,
}

impl Totals {
    /// Returns the total number of pages.
    pub fn pages(&self) -> u64 {
        self.branches + self.leaves + self.overflow
    }
}

/// A direct sub-bucket of the measured bucket.
#[derive(Debug, Clone, Copy)]
pub struct Row<'a> {
    /// The bucket's name.
    pub name: &'a [u8],
    /// True if the bucket has no pages of its own.
    pub is_inline: bool,
    /// The bucket's totals.
    pub totals: Totals,
}

/// One of the largest values.
#[derive(Debug, Clone)]
pub struct Large<'a> {
    /// The path from the measured bucket: bucket names, then the key.
    pub path: Vec<&'a [u8]>,
    /// Its length in bytes.
    pub len: usize,
}

/// The disk usage of a bucket or of a whole database.
#[derive(Debug)]
pub struct Stats<'a> {
    /// The grand total.
    pub total: Totals,
    /// The part that is in none of `rows`: the bucket's own keys and pages.
    pub own: Totals,
    /// The direct sub-buckets, in key order.
    pub rows: Vec<Row<'a>>,
    /// The largest values, the largest first.
    pub largest: Vec<Large<'a>>,
    /// The first errors that were met.
    pub damage: Vec<Error>,
    /// Number of unreadable parts, which are missing from the totals.
    pub damaged: u64,
    /// Every page that was reached.
    pub reached: PageSet,
    /// Number of pages that the B+trees would take after compaction.
    compacted_pages: u64,
}

impl Stats<'_> {
    /// Returns the file length in bytes after compaction, or `None` if something was unreadable.
    /// Meaningful only for the statistics of a whole database.
    pub fn compacted(&self, page_size: usize) -> Option<u64> {
        /// Both meta pages and the freelist.
        const FIXED_PAGES: u64 = 3;
        let pages = self.compacted_pages + FIXED_PAGES;
        (self.damaged == 0).then(|| (pages * page_size as u64).max(MIN_FILE))
    }
}

/// Measures `bucket`. `progress` receives the number of pages read.
pub fn stats<'a>(bucket: Bucket<'a>, progress: &mut dyn FnMut(u64)) -> Stats<'a> {
    let map = bucket.state().map();
    // If the walk is repeated, unreadable bytes are already known to be lost.
    map.steady(|| Walk::new(bucket).run(progress))
}

/// The place of a page in its bucket's B+tree.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Role {
    BucketRoot,
    Child,
}

/// A page whose elements are being counted.
struct Frame<'a> {
    page: Page<'a>,
    next: usize,
    role: Role,
    /// Number of enclosing inline buckets.
    inline_depth: u32,
    /// Bytes left for inline buckets on this page. Elements of a hostile page may overlap.
    inline_budget: usize,
}

/// A bucket on the way to the current page.
struct OpenBucket<'a> {
    name: &'a [u8],
    measure: Measure,
}

/// A candidate for the largest values: its length, key, and bucket in [`Walk::names`].
struct Candidate<'a> {
    len: usize,
    key: &'a [u8],
    bucket: usize,
}

struct Walk<'a> {
    snapshot: &'a Snapshot,
    frames: Vec<Frame<'a>>,
    open_buckets: Vec<OpenBucket<'a>>,
    stats: Stats<'a>,
    largest: Vec<Candidate<'a>>,
    /// The buckets on the paths in [`Walk::largest`], as (parent index, name).
    names: Vec<(usize, &'a [u8])>,
    /// The current bucket in `names`.
    current_bucket: usize,
}

impl<'a> Walk<'a> {
    fn new(bucket: Bucket<'a>) -> Walk<'a> {
        let stats = Stats {
            total: Totals::default(),
            own: Totals::default(),
            rows: Vec::new(),
            largest: Vec::new(),
            damage: Vec::new(),
            damaged: 0,
            reached: PageSet::new(),
            compacted_pages: 0,
        };
        let mut walk = Walk {
            snapshot: bucket.state(),
            frames: Vec::new(),
            open_buckets: Vec::new(),
            stats,
            largest: Vec::new(),
            names: Vec::new(),
            current_bucket: 0,
        };
        walk.open_bucket(&[], bucket.at());
        walk
    }

    fn run(mut self, progress: &mut dyn FnMut(u64)) -> Stats<'a> {
        let mut pages = 0;
        while let Some(frame) = self.frames.last_mut() {
            let page = frame.page;
            let index = frame.next;
            if index >= page.count() {
                let role = frame.role;
                self.frames.pop();
                pages += 1 + u64::from(page.overflow());
                progress(pages);
                if role == Role::BucketRoot {
                    self.close_bucket();
                }
                continue;
            }
            frame.next += 1;
            let result = if page.is_leaf() {
                page.leaf(index).map(|element| self.count_element(&element))
            } else {
                self.snapshot.pager().enter_child(&page, index, |_| true);
                page.child(index).and_then(|child| self.enter(child.pgid, Role::Child))
            };
            if let Err(e) = result {
                self.record_damage(e);
            }
        }
        self.finish()
    }

    /// Returns the totals of the row that the current page belongs to.
    fn totals_mut(&mut self) -> &mut Totals {
        match self.stats.rows.last_mut() {
            Some(row) if self.open_buckets.len() > 1 => &mut row.totals,
            _ => &mut self.stats.own,
        }
    }

    fn record_damage(&mut self, e: Error) {
        self.stats.damaged += 1;
        if self.stats.damage.len() < MAX_ERRORS {
            self.stats.damage.push(e);
        }
    }

    fn count_element(&mut self, element: &Element<'a>) {
        if element.is_bucket() {
            let pgid = self.snapshot.pgid_at(element.offset);
            match BucketRef::read(element, pgid) {
                Ok(at) => self.open_bucket(element.key, at),
                Err(e) => self.record_damage(e),
            }
            return;
        }
        let key_len = element.key.len();
        let value_len = element.value.len();
        let totals = self.totals_mut();
        totals.keys += 1;
        totals.key_bytes = totals.key_bytes.saturating_add(key_len as u64);
        totals.value_bytes = totals.value_bytes.saturating_add(value_len as u64);
        if let Some(bucket) = self.open_buckets.last_mut() {
            bucket.measure.add_key(key_len, value_len);
        }

        let is_large = |least: &Candidate<'_>| least.len < value_len;
        if self.largest.len() < MAX_LARGEST || self.largest.last().is_some_and(is_large) {
            let at = self.largest.partition_point(|other| other.len >= value_len);
            let candidate =
                Candidate { len: value_len, key: element.key, bucket: self.current_bucket };
            self.largest.insert(at, candidate);
            self.largest.truncate(MAX_LARGEST);
        }
    }

    /// Enters a bucket, possibly the one where the walk starts.
    fn open_bucket(&mut self, name: &'a [u8], at: BucketRef) {
        if self.open_buckets.len() == 1 {
            self.stats.rows.push(Row {
                name,
                is_inline: at.is_inline(),
                totals: Totals::default(),
            });
        } else if self.open_buckets.len() > 1 {
            self.totals_mut().buckets += 1;
        }
        let measure = Measure::new(self.snapshot.page_size());
        self.open_buckets.push(OpenBucket { name, measure });
        self.names.push((self.current_bucket, name));
        self.current_bucket = self.names.len() - 1;
        let entered = if at.is_inline() {
            self.enter_inline(at)
        } else {
            self.enter(at.root, Role::BucketRoot)
        };
        if let Err(e) = entered {
            self.record_damage(e);
            self.close_bucket();
        }
    }

    /// Leaves the innermost bucket.
    fn close_bucket(&mut self) {
        let Some(OpenBucket { name, measure }) = self.open_buckets.pop() else {
            return;
        };
        let compacted = measure.finish(!self.open_buckets.is_empty());
        self.stats.compacted_pages += compacted.pages;
        if let Some(above) = self.open_buckets.last_mut() {
            above.measure.add_bucket(name.len(), compacted.value_len);
        }
        let closed_index = self.current_bucket;
        self.current_bucket = self.names.get(closed_index).map_or(0, |&(above, _)| above);
        // Keep only buckets that are on the path to one of the largest values. The entries of
        // `names` from `closed_index` on are the closed bucket and its descendants.
        if self.largest.iter().all(|large| large.bucket < closed_index) {
            self.names.truncate(closed_index);
        }
    }

    fn enter_inline(&mut self, at: BucketRef) -> Result<()> {
        let page = self.snapshot.bucket(at).root_page()?;
        let len = page.bytes().len();
        let mut inline_depth = 1;
        if let Some(above) = self.frames.last_mut() {
            inline_depth += above.inline_depth;
            if len > above.inline_budget || inline_depth > MAX_INLINE {
                let damage = Damage::BucketValue { len: at.value_len };
                return Err(Error::page(page.pgid(), damage));
            }
            above.inline_budget -= len;
        }
        let totals = self.totals_mut();
        totals.inline_buckets += 1;
        totals.inline_bytes += page.used().unwrap_or(0) as u64;
        self.push(page, Role::BucketRoot, inline_depth);
        Ok(())
    }

    /// Starts counting a page. Its readable elements count even if others are unreadable.
    fn push(&mut self, page: Page<'a>, role: Role, inline_depth: u32) {
        self.frames.push(Frame {
            page,
            next: 0,
            role,
            inline_depth,
            inline_budget: page.bytes().len(),
        });
        if let Err(e) = page.verify_count() {
            self.record_damage(e);
        }
    }

    fn enter(&mut self, pgid: u64, role: Role) -> Result<()> {
        let page = self.snapshot.page_for(pgid, Reading::Keys)?;
        let shared_error = |page| Error::page(page, Damage::Shared);
        if !self.stats.reached.insert(pgid) {
            return Err(shared_error(pgid));
        }
        let overflow = u64::from(page.overflow());
        let mut rest = pgid + 1..=pgid + overflow;
        // Stop here: many runs that each claim the rest of the file would take quadratic time.
        let shared_page = rest.find(|&next| !self.stats.reached.insert(next));
        let used = page.used().unwrap_or(0) as u64;
        let totals = self.totals_mut();
        if page.is_leaf() {
            totals.leaves += 1;
        } else {
            totals.branches += 1;
        }
        totals.overflow = totals.overflow.saturating_add(overflow);
        totals.used += used;
        if let Some(shared_page) = shared_page {
            self.record_damage(shared_error(shared_page));
        }
        self.push(page, role, 0);
        Ok(())
    }

    fn finish(self) -> Stats<'a> {
        let mut stats = self.stats;
        stats.total = stats.own;
        for row in &stats.rows {
            stats.total.add(&row.totals);
            stats.total.buckets += 1;
        }
        let path = |large: &Candidate<'a>| {
            let mut path = vec![large.key];
            let mut at = large.bucket;
            while at > 0
                && let Some(&(above, name)) = self.names.get(at)
            {
                path.push(name);
                at = above;
            }
            path.reverse();
            path
        };
        let large = |large| Large { path: path(large), len: large.len };
        stats.largest = self.largest.iter().map(large).collect();
        stats
    }
}

impl Totals {
    fn add(&mut self, other: &Totals) {
        self.keys += other.keys;
        self.key_bytes = self.key_bytes.saturating_add(other.key_bytes);
        self.value_bytes = self.value_bytes.saturating_add(other.value_bytes);
        self.buckets += other.buckets;
        self.inline_buckets += other.inline_buckets;
        self.inline_bytes += other.inline_bytes;
        self.branches += other.branches;
        self.leaves += other.leaves;
        self.overflow = self.overflow.saturating_add(other.overflow);
        self.used = self.used.saturating_add(other.used);
    }
}
