//! Checks of a single page: its elements must be in bounds, disjoint, sorted, and within the key
//! range that the parent branch page assigns.

use super::report::{Kind, show_key};
use super::walk::{Bounds, PageFacts, Walker};
use std::ops::Range;

use crate::bolt::error::{Error, Result};
use crate::bolt::limits::{MAX_ELEMENT, MAX_KEY};
use crate::bolt::page::{BUCKET_FLAG, MAX_COUNT, Page, element_offset};

/// Bytes after the last item of a run that are verified to be zero.
const CHECKED_PADDING: usize = 64;

/// The layout of a page's data area.
struct Layout {
    /// Where the next item starts if items are packed.
    next: usize,
    packed: bool,
    /// The end of the last item.
    used: usize,
}

impl Layout {
    fn add_item(&mut self, start: usize, len: usize) {
        self.packed &= start == self.next;
        self.next = start + len;
        self.used = self.used.max(self.next);
    }
}

/// A summary of a page's elements.
struct Scan<'a> {
    layout: Layout,
    keys: Keys<'a>,
    buckets: usize,
    plain_keys: u64,
    /// True if an element was unreadable (and reported), so its extent is unknown.
    broken: bool,
    /// A key with unknown flags, and the flags.
    unknown_flags: Option<(&'a [u8], u32)>,
    /// A key whose item ends too far from its header.
    too_far_key: Option<&'a [u8]>,
    /// A plain key that is too long.
    too_long_key: Option<&'a [u8]>,
}

/// An element of a leaf or branch page.
struct Item<'a> {
    key: &'a [u8],
    /// The combined length of key and value.
    len: usize,
    /// The flags, on a leaf page.
    flags: Option<u32>,
}

fn read_item<'a>(page: &Page<'a>, index: usize) -> Result<Item<'a>> {
    if page.is_leaf() {
        let element = page.leaf(index)?;
        Ok(Item {
            key: element.key,
            len: element.key.len() + element.value.len(),
            flags: Some(element.flags),
        })
    } else {
        let key = page.child(index)?.key;
        Ok(Item { key, len: key.len(), flags: None })
    }
}

/// Returns the offset of the subslice `part` in `page`.
fn offset_in(page: &Page<'_>, part: &[u8]) -> usize {
    part.as_ptr() as usize - page.bytes().as_ptr() as usize
}

impl<'a> Walker<'_, 'a> {
    /// Runs all checks on `page`.
    pub(super) fn inspect(&mut self, page: &Page<'a>, bounds: Bounds<'a>) -> PageFacts {
        let mut scan = self.scan(page);
        self.counts.keys += scan.plain_keys;
        self.counts.height = self.counts.height.max(bounds.level);
        if !bounds.inline {
            self.counts.used += scan.layout.used as u64;
        }
        if let Err(e) = page.verify_count() {
            scan.broken = true;
            let last = scan.keys.last;
            let below = bounds.below;
            self.report(Kind::Unreadable, page.pgid(), || {
                let to =
                    below.map_or(String::new(), |key| format!(", to before {},", show_key(key)));
                match last.map(show_key) {
                    Some(key) => {
                        format!("{e}; the keys after {key}{to} of this bucket cannot be read")
                    }
                    None => format!("{e}; no key{to} of this bucket can be read"),
                }
            });
        }
        self.check_order(page.pgid(), &scan.keys, &bounds);
        self.check_elements(page, &scan);
        self.check_shape(page, &bounds);
        if !scan.broken {
            self.check_extent(page, scan.layout.used, bounds.inline);
        }
        PageFacts {
            buckets: scan.buckets,
            unsorted: scan.keys.out_of_order > 0,
            overlap: !scan.layout.packed && self.check_unpacked(page, scan.broken),
        }
    }

    /// Checks the first and last key of an already checked page, whose parent may be new.
    pub(super) fn inspect_ends(&mut self, pgid: u64, bounds: &Bounds<'a>) {
        let Ok(page) = self.context.snapshot.page(pgid) else {
            return;
        };
        let mut keys = Keys::default();
        let last = page.count().saturating_sub(1);
        let ends: &[usize] = if last == 0 { &[0] } else { &[0, last] };
        for &index in ends {
            if let Ok(Item { key, .. }) = read_item(&page, index) {
                keys.add(index, key);
            }
        }
        self.check_order(pgid, &keys, bounds);
    }

    /// Reads all elements, and reports those that cannot be read.
    fn scan(&mut self, page: &Page<'a>) -> Scan<'a> {
        let data_start = page.headers_end();
        let mut scan = Scan {
            layout: Layout { next: data_start, packed: true, used: data_start },
            keys: Keys::default(),
            buckets: 0,
            plain_keys: 0,
            broken: false,
            unknown_flags: None,
            too_far_key: None,
            too_long_key: None,
        };
        for index in 0..page.count() {
            let Item { key, len, flags } = match read_item(page, index) {
                Ok(item) => item,
                Err(e) => {
                    scan.broken = true;
                    self.report_lost_element(page, e, scan.keys.last);
                    continue;
                }
            };
            match flags {
                Some(flags) if flags & BUCKET_FLAG != 0 => scan.buckets += 1,
                Some(_) => {
                    scan.plain_keys += 1;
                    if key.len() > MAX_KEY {
                        scan.too_long_key = Some(key);
                    }
                }
                None => {}
            }
            if let Some(flags) = flags.filter(|flags| flags & !BUCKET_FLAG != 0) {
                scan.unknown_flags = scan.unknown_flags.or(Some((key, flags)));
            }
            let start = offset_in(page, key);
            scan.layout.add_item(start, len);
            if start + len - element_offset(index) > MAX_ELEMENT {
                scan.too_far_key = Some(key);
            }
            scan.keys.add(index, key);
        }
        scan
    }

    /// Verifies flags and limits (P8), and that the root has no plain keys.
    fn check_elements(&mut self, page: &Page<'a>, scan: &Scan<'a>) {
        let pgid = page.pgid();
        let count = page.count();
        let plain_keys = scan.plain_keys;
        if let Some((key, flags)) = scan.unknown_flags {
            self.report(Kind::ElementFlags, pgid, || {
                let key = show_key(key);
                format!("page {pgid}: {key} has flags {flags:#x}, bbolt knows only 0 and 1")
            });
        }
        if let Some(key) = scan.too_far_key {
            self.findings.mark_overlong(pgid);
            self.report(Kind::Oversize, pgid, || {
                let key = show_key(key);
                format!("page {pgid}: {key} reaches past 2 GiB; bbolt panics when it reads it")
            });
        }
        if let Some(key) = scan.too_long_key {
            self.report(Kind::Oversize, pgid, || {
                let name = show_key(key);
                let len = key.len();
                format!("page {pgid}: {name} has {len} bytes, bbolt takes keys up to {MAX_KEY}")
            });
        }
        if count > MAX_COUNT {
            self.report(Kind::Oversize, pgid, || {
                format!("page {pgid} has {count} elements, bbolt can write {MAX_COUNT}")
            });
        }
        if plain_keys > 0 && self.is_in_root() {
            self.report(Kind::RootKey, pgid, || {
                format!(
                    "page {pgid} holds {plain_keys} plain key{} where only buckets belong; `bbolt \
                     stats` and `bbolt compact` crash on that",
                    if plain_keys == 1 { "" } else { "s" }
                )
            });
        }
    }

    /// Verifies the shape of the tree: no lone child, no empty leaf, even depth (P4 to P6).
    fn check_shape(&mut self, page: &Page<'a>, bounds: &Bounds<'a>) {
        let pgid = page.pgid();
        if page.is_leaf() {
            if page.count() == 0 && bounds.level > 1 {
                self.report(Kind::EmptyLeaf, pgid, || {
                    format!(
                        "leaf page {pgid} is empty: bbolt can read it, its next write may damage \
                         the file"
                    )
                });
            }
            self.record_leaf_level(pgid, bounds.level);
        } else if page.count() == 1 {
            self.report(Kind::LoneChild, pgid, || {
                format!(
                    "branch page {pgid} has one child only: bbolt can read it, its next write may \
                     fail or damage the file"
                )
            });
        }
    }

    fn report_lost_element(&mut self, page: &Page<'a>, e: Error, last: Option<&[u8]>) {
        self.report(Kind::Unreadable, page.pgid(), || {
            let what = if page.is_leaf() { "this element" } else { "what is below it" };
            match last {
                Some(key) => format!("{e}, after {}; {what} cannot be read", show_key(key)),
                None => format!("{e}; {what} cannot be read"),
            }
        });
    }

    /// Verifies that the keys ascend, fit the parent's keys, and are not empty (P1 to P3, P7).
    fn check_order(&mut self, pgid: u64, keys: &Keys<'_>, bounds: &Bounds<'_>) {
        if let Some(Offender { index, key, previous }) = keys.offender {
            let more = keys.out_of_order - 1;
            self.report(Kind::KeyOrder, pgid, || {
                let a = show_key(key);
                let b = show_key(previous);
                let relation = if key == previous { "again" } else { "after" };
                let more = match more {
                    0 => String::new(),
                    n => format!(", and {n} more"),
                };
                format!(
                    "page {pgid} has its keys out of order: element {index} is {a} {relation} \
                     {b}{more}; look-ups may miss keys"
                )
            });
        }
        if let Some(index) = keys.empty_index {
            self.report(Kind::EmptyKey, pgid, || {
                format!("page {pgid} has an empty key (element {index}); bbolt's next write fails")
            });
        }
        if let (Some(lowest), Some(branch_key)) = (keys.first, bounds.first) {
            match lowest.cmp(branch_key) {
                std::cmp::Ordering::Less => self.report(Kind::KeyOrder, pgid, || {
                    let a = show_key(lowest);
                    let b = show_key(branch_key);
                    format!(
                        "page {pgid} starts with {a}, the branch above says {b}: it may be an \
                         older copy of the page, and look-ups miss keys on it"
                    )
                }),
                std::cmp::Ordering::Greater => self.report(Kind::BranchKey, pgid, || {
                    let a = show_key(lowest);
                    let b = show_key(branch_key);
                    format!(
                        "page {pgid} starts with {a}, the branch above says {b}: bbolt can read \
                         it, its next write may damage the file"
                    )
                }),
                std::cmp::Ordering::Equal => {}
            }
        }
        if let (Some(highest), Some(below)) = (keys.highest, bounds.below)
            && highest >= below
        {
            self.report(Kind::KeyOrder, pgid, || {
                let a = show_key(highest);
                let b = show_key(below);
                format!(
                    "page {pgid} holds {a}, and its neighbour begins with {b}: it may be an older \
                     copy of the page, and look-ups miss keys on it"
                )
            });
        }
    }

    /// Verifies that the run or inline page is as long as its content needs, and zero-padded.
    fn check_extent(&mut self, page: &Page<'a>, used: usize, inline: bool) {
        let pgid = page.pgid();
        let len = page.bytes().len();
        if inline {
            if used < len {
                self.report(Kind::BucketValue, pgid, || {
                    format!(
                        "its inline page on page {pgid} has {len} bytes, and content for {used}"
                    )
                });
            }
            return;
        }
        let page_size = self.context.snapshot.page_size();
        // Old boltdb took one page more where the content fills its pages exactly.
        if len / page_size > used / page_size + 1 {
            self.report(Kind::Surplus, pgid, || {
                let pages = len / page_size;
                let need = used.div_ceil(page_size);
                format!("page {pgid} claims {pages} pages, its content needs {need}")
            });
        }
        // Nothing is stored there, so every writer leaves zeros. (Reading all of it would cost more
        // than the rest of the check. A shortened value shows right after its end.)
        let padding = page.bytes().get(used..).unwrap_or_default();
        if padding.iter().take(CHECKED_PADDING).any(|&b| b != 0) {
            self.report(Kind::Gaps, pgid, || {
                format!(
                    "page {pgid} has data after its last item: a size on it may have been \
                     altered, and a value be shorter than it was"
                )
            });
        }
    }

    /// Checks data that is not stored in element order. Returns `true` if elements overlap.
    /// `broken` means that unreadable elements explain the gaps.
    fn check_unpacked(&mut self, page: &Page<'a>, broken: bool) -> bool {
        let pgid = page.pgid();
        let mut items: Vec<Range<usize>> = (0..page.count())
            .filter_map(|index| read_item(page, index).ok())
            .map(|Item { key, len, .. }| {
                let start = offset_in(page, key);
                start..start + len
            })
            .collect();
        items.sort_unstable_by_key(|item| (item.start, item.end));
        let overlap = items.windows(2).any(|pair| pair[1].start < pair[0].end);
        if overlap {
            self.report(Kind::Overlap, pgid, || {
                format!(
                    "page {pgid} has elements that share bytes: a size or a position on it was \
                     altered, and a key or value is wrong"
                )
            });
        } else if !broken {
            self.report(Kind::Gaps, pgid, || {
                format!(
                    "page {pgid} does not hold its data contiguously, as bbolt writes it: \
                     a size on it may have been altered, and a value be shorter than it was"
                )
            });
        }
        overlap
    }
}

/// The state of the key order check for one page.
#[derive(Default)]
struct Keys<'a> {
    first: Option<&'a [u8]>,
    last: Option<&'a [u8]>,
    /// The greatest key. Differs from `last` only on an unsorted page.
    highest: Option<&'a [u8]>,
    /// Index of an empty key.
    empty_index: Option<usize>,
    /// Number of keys that are not greater than the previous key.
    out_of_order: usize,
    /// The first key that is out of order.
    offender: Option<Offender<'a>>,
}

/// A key that is not greater than the previous one.
#[derive(Clone, Copy)]
struct Offender<'a> {
    index: usize,
    key: &'a [u8],
    previous: &'a [u8],
}

impl<'a> Keys<'a> {
    fn add(&mut self, index: usize, key: &'a [u8]) {
        match self.last {
            Some(last) if last >= key => {
                self.out_of_order += 1;
                self.offender.get_or_insert(Offender { index, key, previous: last });
            }
            Some(_) => {}
            None => self.first = Some(key),
        }
        if key.is_empty() {
            self.empty_index = Some(index);
        }
        self.last = Some(key);
        if self.out_of_order == 0 || self.highest.is_none_or(|h| h < key) {
            self.highest = Some(key);
        }
    }
}
