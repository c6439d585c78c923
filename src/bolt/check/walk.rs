//! The check's depth-first walk over all pages reachable from a meta page, with an explicit stack.
//!
//! Each page is inspected when it is entered (`inspect`), before its children. A run is entered at
//! most once, however many references it has, so the walk terminates on any file. The stack holds
//! at most one frame for each page and for each level of inline buckets.

use std::collections::{HashMap, VecDeque};
use std::sync::atomic::Ordering::Relaxed;

use super::preflight::WalkContext;
use super::report::{
    Counts, Findings, Kind, MAX_NAME_BYTES, Place, Severity, path_bytes, show_key,
};
use crate::bolt::bucket::{BUCKET_HEADER, BucketRef, inline_page};
use crate::bolt::error::{Damage, Error};
use crate::bolt::page::{Element, FIRST_DATA_PAGE, Header, Page};
use crate::bolt::pageset::PageSet;
use crate::bolt::snapshot::{MAX_LEVELS, Reading};
use crate::bolt::unread;

/// Maximum nesting of inline buckets that is followed. bbolt never nests them.
const MAX_INLINE_DEPTH: u32 = 256;

/// Distance past the high-water mark, in pages, up to which dangling references are recorded.
/// Larger than one commit can grow the file.
const MAX_DANGLING: u64 = 1 << 28;

/// A page whose children are being walked.
#[derive(Clone, Copy)]
pub(super) struct Frame<'a> {
    pub(super) page: Page<'a>,
    /// Index of the next child, or of the next element that may be a bucket.
    next: usize,
    bounds: Bounds<'a>,
    /// The result of `inspect` for the page.
    facts: PageFacts,
}

/// A bucket on the way to the current page.
#[derive(Clone, Copy)]
pub(super) struct BucketFrame<'a> {
    pub(super) name: &'a [u8],
    /// Root page, 0 for an inline bucket.
    pub(super) root: u64,
    /// Nesting depth: 0 for the root bucket.
    pub(super) depth: u64,
    /// Level of the first leaf that was met.
    pub(super) leaf_level: Option<u32>,
    /// A leaf at another level was reported.
    pub(super) uneven: bool,
    /// Nesting depth counted from the outermost inline bucket; 0 outside of inline buckets.
    pub(super) inline_depth: u32,
    /// Other threads walk other parts of this bucket.
    pub(super) split: bool,
}

/// A part of the tree for one thread.
pub(super) struct Task<'a> {
    frame: Frame<'a>,
    bucket: BucketFrame<'a>,
}

/// The constraints that a page's ancestors impose on it.
#[derive(Clone, Copy)]
pub(super) struct Bounds<'a> {
    /// The page's key in its parent branch page.
    pub(super) first: Option<&'a [u8]>,
    /// Exclusive upper bound of the page's keys, if there is one.
    pub(super) below: Option<&'a [u8]>,
    /// 1 for the bucket's root page.
    pub(super) level: u32,
    /// The page is in the value of an inline bucket.
    pub(super) inline: bool,
}

impl Bounds<'_> {
    /// The bounds of a bucket's root page.
    const ROOT: Bounds<'static> = Bounds { first: None, below: None, level: 1, inline: false };
}

/// Facts about a page that are needed to walk its children.
#[derive(Clone, Copy, Default)]
pub(super) struct PageFacts {
    /// Number of elements with the bucket flag.
    pub(super) buckets: usize,
    /// The keys are unsorted, so they give no valid bounds for the children.
    pub(super) unsorted: bool,
    /// Elements overlap, so several of them may contain the same inline bucket.
    pub(super) overlap: bool,
}

pub(super) struct Walker<'g, 'a> {
    pub(super) context: &'g WalkContext<'a>,
    pub(super) stack: Vec<Frame<'a>>,
    pub(super) buckets: Vec<BucketFrame<'a>>,
    pub(super) findings: Findings,
    pub(super) counts: Counts,
    /// By root page, the leaf level of each bucket that several threads share.
    pub(super) leaf_levels: HashMap<u64, u32>,
    /// Pages whose first reference is being searched for, and its location once found.
    pub(super) wanted: HashMap<u64, Option<Place>>,
    /// The memory that the locations in `wanted` take, in bytes.
    pub(super) wanted_bytes: usize,
    /// Pages past the high-water mark that something refers to, or claims for its run.
    pub(super) dangling: PageSet,
}

impl<'g, 'a> Walker<'g, 'a> {
    pub(super) fn new(context: &'g WalkContext<'a>) -> Walker<'g, 'a> {
        Walker {
            context,
            stack: Vec::new(),
            buckets: Vec::new(),
            findings: Findings::default(),
            counts: Counts::default(),
            leaf_levels: HashMap::new(),
            wanted: HashMap::new(),
            wanted_bytes: 0,
            dangling: PageSet::new(),
        }
    }

    /// Returns the number of pages in the file, including those past the high-water mark and a
    /// partial last page.
    fn pages_in_file(&self) -> u64 {
        let snapshot = self.context.snapshot;
        snapshot.file_len().div_ceil(snapshot.page_size() as u64)
    }

    /// Enters the root bucket. Follow with [`run`](Self::run) or [`split`](Self::split).
    pub(super) fn enter_root(&mut self) {
        let root = self.context.snapshot.root_ref().root;
        self.buckets.push(BucketFrame {
            name: &[],
            root,
            depth: 0,
            leaf_level: None,
            uneven: false,
            inline_depth: 0,
            split: false,
        });
        if !self.enter(root, Bounds::ROOT) {
            self.buckets.pop();
        }
    }

    /// Walks everything on the stack. `tick` is called after each page.
    pub(super) fn run(&mut self, tick: &mut dyn FnMut()) {
        while !self.stack.is_empty() {
            if self.step() {
                tick();
            }
        }
    }

    /// Walks one task of a split.
    pub(super) fn run_task(&mut self, task: Task<'a>, tick: &mut dyn FnMut()) {
        self.buckets.push(task.bucket);
        self.stack.push(task.frame);
        while !self.stack.is_empty() && !self.context.needs_serial_walk.load(Relaxed) {
            if self.step() {
                tick();
            }
        }
        self.buckets.clear();
        self.stack.clear();
    }

    /// Splits the pending work into at least `min_tasks` tasks, if the tree's upper levels allow
    /// it. Tasks lose their bucket paths, so findings must be reproduced by an unsplit walk.
    pub(super) fn split(&mut self, min_tasks: usize) -> Vec<Task<'a>> {
        let mut tasks = VecDeque::new();
        self.defer_top_page(&mut tasks);
        // Expanding a task may yield no further ones, so the number of attempts is limited.
        let mut attempts = min_tasks;
        while tasks.len() < min_tasks && attempts > 0 {
            let Some(Task { frame, bucket }) = tasks.pop_front() else {
                break;
            };
            attempts -= 1;
            self.buckets = vec![bucket];
            self.stack = vec![frame];
            while !self.stack.is_empty() {
                self.step();
                if self.stack.len() > 1 {
                    self.defer_top_page(&mut tasks);
                    self.buckets.truncate(1);
                }
            }
        }
        tasks.into()
    }

    /// Moves the top page from the stack to `tasks`, and marks its bucket as split.
    fn defer_top_page(&mut self, tasks: &mut VecDeque<Task<'a>>) {
        if let Some(frame) = self.stack.pop()
            && let Some(bucket) = self.buckets.last_mut()
        {
            bucket.split = true;
            tasks.push_back(Task { frame, bucket: *bucket });
        }
    }

    /// Visits the next child of the top page. Returns `true` if a page was entered.
    fn step(&mut self) -> bool {
        let Some(frame) = self.stack.last_mut() else {
            return false;
        };
        let index = frame.next;
        if index >= frame.page.count() {
            if frame.bounds.level == 1 {
                self.buckets.pop();
            }
            self.stack.pop();
            return false;
        }
        frame.next += 1;
        let frame = *frame;
        if !frame.page.is_leaf() {
            let context = self.context;
            context.snapshot.pager().enter_child(&frame.page, index, |pgid| !context.skips(pgid));
            // An element that cannot be read was reported by `inspect`.
            let Ok(child) = frame.page.child(index) else {
                return false;
            };
            let next = frame.page.child(index + 1).ok().map(|c| c.key);
            let below = if frame.facts.unsorted { None } else { next.or(frame.bounds.below) };
            let bounds = Bounds {
                first: Some(child.key),
                below,
                level: frame.bounds.level + 1,
                inline: false,
            };
            self.enter(child.pgid, bounds);
            return true;
        }
        let Ok(element) = frame.page.leaf(index) else {
            return false;
        };
        if element.is_bucket() {
            self.enter_bucket(&element, &frame);
            return true;
        }
        false
    }

    fn enter_bucket(&mut self, element: &Element<'a>, frame: &Frame<'a>) {
        let Some(&outer) = self.buckets.last() else {
            return;
        };
        let pgid = frame.page.pgid();
        let at = BucketRef::read(element, pgid);
        self.buckets.push(BucketFrame {
            name: element.key,
            root: at.as_ref().map_or(0, |at| at.root),
            depth: outer.depth + 1,
            leaf_level: None,
            uneven: false,
            inline_depth: outer.inline_depth,
            split: false,
        });
        self.counts.depth = self.counts.depth.max(outer.depth + 1);
        let entered = match at {
            Err(e) => {
                self.report(Kind::Unreadable, pgid, || e.to_string());
                false
            }
            Ok(at) if at.is_inline() => self.enter_inline(element, frame, outer.inline_depth + 1),
            Ok(at) => {
                self.counts.buckets += 1;
                if at.value_len != BUCKET_HEADER {
                    self.report(Kind::BucketValue, pgid, || {
                        format!(
                            "its value on page {pgid} has {} bytes, {BUCKET_HEADER} belong there",
                            at.value_len
                        )
                    });
                }
                if outer.inline_depth > 0 {
                    self.report(Kind::Hidden, pgid, || {
                        format!(
                            "has its pages (from page {} on) below an inline bucket, where bbolt \
                             does not look for pages in use: its next write may destroy them",
                            at.root
                        )
                    });
                }
                self.enter(at.root, Bounds::ROOT)
            }
        };
        if !entered {
            self.buckets.pop();
        }
    }

    /// Like [`enter`](Self::enter), for the page of the inline bucket in `element`.
    fn enter_inline(
        &mut self,
        element: &Element<'a>,
        frame: &Frame<'a>,
        inline_depth: u32,
    ) -> bool {
        let pgid = frame.page.pgid();
        let value = element.value;
        self.counts.inline_buckets += 1;
        if frame.facts.overlap {
            return false;
        }
        if inline_depth > MAX_INLINE_DEPTH {
            let e = Error::page(pgid, Damage::TooDeep);
            self.findings.mark_unfollowed();
            self.report(Kind::Unreadable, pgid, || e.to_string());
            return false;
        }
        if let Some(bucket) = self.buckets.last_mut() {
            bucket.inline_depth = inline_depth;
        }
        if inline_depth > 1 {
            self.report(Kind::Inline, pgid, || {
                format!("is inside an inline bucket (on page {pgid}), which bbolt never writes")
            });
        }
        let page = match inline_page(pgid, value, element.value_offset) {
            Ok(page) => page,
            Err(e) => {
                self.report(Kind::Unreadable, pgid, || format!("its inline page: {e}"));
                return false;
            }
        };
        let image = page.bytes();
        let limit = self.context.snapshot.page_size() / 4;
        if image.len() > limit {
            self.report(Kind::Inline, pgid, || {
                format!(
                    "is inline on page {pgid} with {} bytes, bbolt keeps at most {limit} inline",
                    image.len()
                )
            });
        }
        if let Some(header) = Header::read(image)
            && (header.id, header.overflow) != (0, 0)
        {
            self.report(Kind::Inline, pgid, || {
                format!(
                    "its inline page on page {pgid} has number {} and {} overflow pages, both \
                     must be 0",
                    header.id, header.overflow
                )
            });
        }
        let bounds = Bounds { inline: true, ..Bounds::ROOT };
        let facts = self.inspect(&page, bounds);
        if facts.buckets == 0 {
            return false;
        }
        self.stack.push(Frame { page, next: 0, bounds, facts });
        true
    }

    /// Enters the run at `pgid`: claims its pages, inspects it, and pushes it if it has children.
    /// Returns true if the run was pushed.
    fn enter(&mut self, pgid: u64, bounds: Bounds<'a>) -> bool {
        let hwm = self.context.snapshot.meta().hwm;
        if pgid < FIRST_DATA_PAGE || pgid >= hwm {
            self.record_dangling(pgid, hwm);
            return self.report_lost_page(
                pgid,
                bounds,
                &Error::page(pgid, Damage::OutOfRange { hwm }),
            );
        }
        if pgid >= self.context.page_count {
            return self.report_lost_page(pgid, bounds, &Error::page(pgid, Damage::PastEndOfFile));
        }
        // A second visit to the same run ends the descent. A page that was only claimed as another
        // run's overflow is reported, and still entered: the claim may be what is corrupted.
        let is_unclaimed = self.claim(pgid);
        if !self.context.reached_runs.insert(pgid) {
            self.report_second_visit(pgid);
            return false;
        }
        if !is_unclaimed {
            self.report_shared(pgid, pgid);
        }
        if self.skip_known(pgid, &bounds) {
            return false;
        }
        self.context.run_count.fetch_add(1, Relaxed);
        if bounds.level as usize > MAX_LEVELS {
            self.findings.mark_unfollowed();
            return self.report_lost_page(pgid, bounds, &Error::page(pgid, Damage::TooDeep));
        }
        let page = match self.context.snapshot.page_for(pgid, Reading::Keys) {
            Ok(page) => page,
            Err(e) => {
                if let Error::Page { damage: Damage::OverflowPastEnd { overflow }, .. } = e {
                    // Its tail may still be there, after the pages in use.
                    let end = self.pages_in_file().min(pgid + 1 + u64::from(overflow));
                    let count = end.saturating_sub(hwm).min(MAX_DANGLING);
                    self.dangling.insert_run(hwm, count);
                }
                return self.report_lost_page(pgid, bounds, &e);
            }
        };
        self.claim_overflow(pgid, &page);
        let facts = self.inspect(&page, bounds);
        if page.is_leaf() && facts.buckets == 0 {
            if page.overflow() == 0 {
                self.context.plain_leaves.insert(pgid);
            }
            return false;
        }
        self.stack.push(Frame { page, next: 0, bounds, facts });
        true
    }

    /// Records a reference to `pgid`, if that page lies past the high-water mark `hwm`.
    fn record_dangling(&mut self, pgid: u64, hwm: u64) {
        if (hwm..hwm.saturating_add(MAX_DANGLING)).contains(&pgid) {
            self.dangling.insert(pgid);
        }
        // If the page is in the file, its children may be too, past the high-water mark.
        let in_file = self.pages_in_file();
        if (hwm..in_file).contains(&pgid) {
            let count = (in_file - hwm).min(MAX_DANGLING);
            self.dangling.insert_run(hwm, count);
        }
    }

    /// Returns true if an earlier check has covered the page `pgid` and all below it.
    fn skip_known(&mut self, pgid: u64, bounds: &Bounds<'a>) -> bool {
        let context = self.context;
        let is_in = |set: Option<&PageSet>| set.is_some_and(|set| set.contains(pgid));
        if !is_in(context.checked_roots) {
            return is_in(context.checked_leaves);
        }
        context.reached_checked_roots.insert(pgid);
        if context.checked_leaves.is_none() {
            self.inspect_ends(pgid, bounds);
        }
        true
    }

    /// Claims the overflow pages of the run, and counts the run.
    fn claim_overflow(&mut self, pgid: u64, page: &Page<'a>) {
        let overflow = u64::from(page.overflow());
        for next in pgid + 1..=pgid + overflow {
            if !self.claim(next) {
                self.report_shared(next, pgid);
                // Stop: many runs that each claim the rest of the file would take too long.
                break;
            }
        }
        let counts = &mut self.counts;
        counts.overflow += overflow;
        counts.longest_run = counts.longest_run.max(overflow + 1);
        counts.allocated += page.bytes().len() as u64;
        if page.is_leaf() {
            counts.leaves += 1;
        } else {
            counts.branches += 1;
        }
    }

    /// Reports that page `pgid` cannot be entered because of `e`, and returns `false`.
    fn report_lost_page(&mut self, pgid: u64, bounds: Bounds<'a>, e: &Error) -> bool {
        let snapshot = self.context.snapshot;
        self.report(Kind::Unreadable, pgid, || {
            let e = match e {
                Error::Page { damage: Damage::Unreadable, .. } if snapshot.is_marked(pgid) => {
                    unread::describe(pgid)
                }
                e => e.to_string(),
            };
            let keys = match (bounds.first, bounds.below) {
                (Some(a), Some(b)) => {
                    format!("; the keys from {} to before {}", show_key(a), show_key(b))
                }
                (Some(a), None) => format!("; the keys from {} on", show_key(a)),
                (None, _) => return format!("{e}; no key of this bucket can be read"),
            };
            format!("{e}{keys} of this bucket cannot be read")
        });
        false
    }
}

// Page accounting during a check: which pages are used, which twice, and by which bucket.

impl Walker<'_, '_> {
    /// Marks a page as used. Returns `false` if it was already marked.
    pub(super) fn claim(&mut self, pgid: u64) -> bool {
        if !self.context.reached_pages.insert(pgid) {
            return false;
        }
        if self.context.free_pages.contains(pgid) {
            self.report(Kind::FreelistLive, pgid, || {
                format!(
                    "page {pgid} is in use and the freelist lists it as free: bbolt's next write \
                     may destroy it"
                )
            });
        }
        if self.context.freelist_run.contains(&pgid) {
            self.report(Kind::FreelistLive, pgid, || {
                format!("page {pgid} is also used by the freelist: bbolt's next write frees it")
            });
        }
        if !self.wanted.is_empty()
            && self.wanted_bytes < MAX_NAME_BYTES
            && self.wanted.contains_key(&pgid)
        {
            let place = self.place();
            if let Place::Bucket(path) = &place {
                self.wanted_bytes += path_bytes(path);
            }
            self.wanted.insert(pgid, Some(place));
        }
        true
    }

    /// Reports that the run starting at `pgid` was reached twice.
    pub(super) fn report_second_visit(&mut self, pgid: u64) {
        // Searching a deep stack for each of many findings would take too long.
        let is_cycle = !self.findings.is_full(Severity::Error)
            && self.stack.iter().any(|f| f.page.pgid() == pgid);
        if is_cycle {
            self.report(Kind::Cycle, pgid, || {
                format!(
                    "page {pgid} leads back to itself; the keys that belong here cannot be read"
                )
            });
        } else {
            self.report_shared(pgid, pgid);
        }
    }

    /// Reports that `page`, which is part of the run that starts at `pgid`, has two users.
    pub(super) fn report_shared(&mut self, page: u64, pgid: u64) {
        self.report(Kind::Shared, page, || {
            if page == pgid {
                format!("page {page} is used in two places")
            } else {
                format!("page {page} is used in two places, here by the run that starts at {pgid}")
            }
        });
    }

    /// Records that the current leaf page is at `level`, and reports uneven depth.
    pub(super) fn record_leaf_level(&mut self, pgid: u64, level: u32) {
        let Some(bucket) = self.buckets.last_mut() else {
            return;
        };
        let first = match bucket.leaf_level {
            Some(first) => first,
            // An earlier task of this thread may have met a leaf of the same bucket.
            None if bucket.split => *self.leaf_levels.entry(bucket.root).or_insert(level),
            None => level,
        };
        bucket.leaf_level = Some(first);
        if first != level && !bucket.uneven {
            bucket.uneven = true;
            self.report(Kind::UnevenDepth, pgid, || {
                format!(
                    "leaf page {pgid} is at level {level}, others are at {first}: bbolt can read \
                     it, its next write may lose keys"
                )
            });
        }
    }

    /// Adds a finding about the current bucket.
    pub(super) fn report(&mut self, kind: Kind, pgid: u64, text: impl FnOnce() -> String) {
        let buckets = &self.buckets;
        self.findings.add(kind, || (bucket_place(buckets), Some(pgid), text()));
    }

    fn place(&self) -> Place {
        bucket_place(&self.buckets)
    }

    pub(super) fn is_in_root(&self) -> bool {
        self.buckets.last().is_some_and(|bucket| bucket.depth == 0)
    }
}

/// Returns the path of the innermost bucket. Names are truncated if they would take far more memory
/// than is ever shown of them.
fn bucket_place(buckets: &[BucketFrame<'_>]) -> Place {
    /// Bytes that are kept of each name.
    const MAX_NAME: usize = 64 << 10;
    /// Bytes of a path after which only `SHORT_NAME` bytes of each further name are kept.
    const MAX_PATH: usize = 1 << 20;
    const SHORT_NAME: usize = 64;
    let mut path = Vec::with_capacity(buckets.len());
    let mut path_bytes = 0;
    // The first bucket is the root bucket, which has no name.
    for bucket in buckets.iter().skip(1) {
        let limit = if path_bytes < MAX_PATH { MAX_NAME } else { SHORT_NAME };
        let name = bucket.name.get(..limit).unwrap_or(bucket.name);
        path_bytes += name.len();
        path.push(name.to_vec());
    }
    Place::Bucket(path)
}
