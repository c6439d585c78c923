//! The findings of a check, and their messages.

use std::fmt;

use crate::bolt::pageset::PageSet;
use crate::bolt::snapshot::Snapshot;
use crate::bolt::text::{escaped_head, is_mostly_text, is_text, push_escaped};

/// A function that identifies data after the pages in use. Returns the kind of finding and the rest
/// of a sentence about the file, or `None` if the data is not recognised.
#[doc(hidden)]
pub type DescribeTrailing = fn(&Snapshot) -> Option<(Kind, String)>;

/// Maximum number of findings kept per severity. Further findings are only counted.
#[doc(hidden)]
pub const KEPT: usize = 1000;
/// Bytes that the bucket paths in one list of findings or losses may take together: 1,000 findings
/// in a bucket 20,000 levels deep must not take gigabytes.
pub(in crate::bolt) const MAX_NAME_BYTES: usize = 16 << 20;
/// Most bytes of one key that are shown.
const MAX_KEY_SHOWN: usize = 120;

/// The severity of a finding.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Severity {
    /// Informational: nothing is wrong.
    Note,
    /// The format is violated, but all content is readable.
    Warning,
    /// Content is damaged, or the next writer may destroy some.
    Error,
}

/// The kind of a finding. P1 to P9 are the B+tree invariants in `docs/reference/formats.md`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Kind {
    /// A page, an element or a bucket header is unreadable, and its content is lost.
    Unreadable,
    /// A page is used twice (P9): one of the two users shows the other's content.
    Shared,
    /// A page leads back to itself.
    Cycle,
    /// Keys are unsorted in a page, or outside the range that the parent assigns (P1, P2).
    KeyOrder,
    /// An empty key in a branch page (P7).
    EmptyKey,
    /// Elements of a page overlap, because a size or position is corrupted.
    Overlap,
    /// The file ends before the high-water mark.
    Truncated,
    /// Pages below an inline bucket, which bbolt does not count as used.
    Hidden,
    /// The freelist cannot be read.
    FreelistUnreadable,
    /// The freelist holds page IDs outside the database.
    FreelistRange,
    /// The freelist holds a page more than once.
    FreelistTwice,
    /// The freelist holds a page that is in use: the next writer would overwrite it.
    FreelistLive,
    /// The key in a branch is lower than the first key of the child (P3).
    BranchKey,
    /// A branch with one child (P4).
    LoneChild,
    /// An empty leaf below a branch (P5).
    EmptyLeaf,
    /// Leaves of one bucket at different depths (P6).
    UnevenDepth,
    /// More elements, or a longer element, than bbolt can handle (P8).
    Oversize,
    /// A run of pages longer than its content needs.
    Surplus,
    /// Element data with gaps, which no writer produces.
    Gaps,
    /// Unknown element flags.
    ElementFlags,
    /// A bucket's value longer than it must be.
    BucketValue,
    /// An inline bucket that bbolt would not have stored inline.
    Inline,
    /// A plain key where only buckets are expected.
    RootKey,
    /// Pages that nothing uses and the freelist does not list.
    Leak,
    /// One of the two meta pages is corrupted or unusable.
    Meta,
    /// The SHA-256 at the end of an etcd snapshot does not match the preceding bytes.
    SnapshotHash,
    /// A meta page has flags set, although none are defined.
    MetaFlags,
    /// Data follows the last page in use.
    Trailing,
    /// No freelist is stored.
    NoFreelist,
}

impl Kind {
    /// Returns the severity of this kind of finding.
    pub fn severity(self) -> Severity {
        use Kind::*;
        match self {
            Unreadable | Shared | Cycle | KeyOrder | EmptyKey | Overlap | Truncated | Hidden
            | FreelistUnreadable | FreelistRange | FreelistTwice | FreelistLive => Severity::Error,
            BranchKey | LoneChild | EmptyLeaf | UnevenDepth | Oversize | Surplus | Gaps
            | ElementFlags | BucketValue | Inline | RootKey | Leak | Meta | SnapshotHash => {
                Severity::Warning
            }
            MetaFlags | Trailing | NoFreelist => Severity::Note,
        }
    }

    /// Returns true if the stored freelist is wrong and must not be carried into the next commit.
    pub fn condemns_freelist(self) -> bool {
        use Kind::*;
        matches!(self, FreelistUnreadable | FreelistRange | FreelistTwice | FreelistLive)
    }

    /// Returns true if a page may have a second reference, or one that the check did not follow.
    pub(super) fn shares_pages(self) -> bool {
        use Kind::*;
        matches!(self, Shared | Cycle | EmptyKey | Overlap | Truncated)
    }

    /// Returns true if the bucket's B+tree has a shape that bbolt corrupts, or loses keys from, on
    /// its next write. Rewriting the bucket with the same content repairs it.
    pub fn misshapes_bucket(self) -> bool {
        use Kind::*;
        matches!(self, Hidden | BranchKey | LoneChild | EmptyLeaf | UnevenDepth | Inline)
    }

    /// Returns true if it is uncertain which pages are in use: orphaned pages may still hold
    /// content that can be salvaged.
    pub fn hides_pages(self) -> bool {
        use Kind::*;
        matches!(self, Unreadable | Shared | Cycle | KeyOrder | EmptyKey | Overlap | Truncated)
    }
}

/// The location of a finding.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Place {
    /// A bucket, by its path from the root (empty for the root bucket).
    Bucket(Vec<Vec<u8>>),
    /// The stored freelist.
    Freelist,
    /// The meta page in this slot.
    Meta(u8),
    /// The file as a whole.
    File,
}

/// One finding of a check.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Finding {
    /// The kind of finding, which determines its severity.
    pub kind: Kind,
    /// The location.
    pub place: Place,
    /// The affected page, if any.
    pub pgid: Option<u64>,
    /// The description, worded to follow the location. Safe to print.
    pub text: String,
}

impl Finding {
    /// Returns the finding's severity.
    pub fn severity(&self) -> Severity {
        self.kind.severity()
    }

    /// Returns the path of the affected bucket. The path is empty for the root bucket and for
    /// findings that are not about a bucket.
    pub fn path(&self) -> &[Vec<u8>] {
        match &self.place {
            Place::Bucket(path) => path,
            _ => &[],
        }
    }
}

/// Returns the memory that `path` takes, for [`MAX_NAME_BYTES`].
pub(in crate::bolt) fn path_bytes(path: &[Vec<u8>]) -> usize {
    const MIN_ALLOCATION: usize = 32;
    let names = path.iter().map(|name| name.len().max(MIN_ALLOCATION));
    size_of_val(path) + names.sum::<usize>()
}

/// Formats a bucket path for safe printing: each name as in [`show_key`], without quotes.
pub(crate) fn show_path(path: &[Vec<u8>]) -> String {
    let names: Vec<String> = path.iter().map(|name| format_key(name)).collect();
    names.join("/")
}

/// Formats a key in quotes for safe printing: as text if it is mostly text, otherwise in hex.
pub(crate) fn show_key(key: &[u8]) -> String {
    format!("\"{}\"", format_key(key))
}

/// Formats a mostly textual key with percent-encoding, and any other key in hex. Truncates long
/// keys.
fn format_key(key: &[u8]) -> String {
    let head = key.get(..MAX_KEY_SHOWN).unwrap_or(key);
    let more = if head.len() < key.len() { "…" } else { "" };
    if is_text(key) || is_mostly_text(key) {
        // Do not split a character.
        let end = match std::str::from_utf8(head) {
            Err(e) if !more.is_empty() && e.error_len().is_none() => e.valid_up_to(),
            _ => head.len(),
        };
        let head = head.get(..end).unwrap_or(head);
        let mut text = Vec::new();
        push_escaped(&mut text, head, escaped_head(key), usize::MAX);
        return format!("{}{more}", String::from_utf8_lossy(&text));
    }
    let hex = head.iter().map(|byte| format!("{byte:02x}"));
    format!("0x{}{more}", hex.collect::<String>())
}

/// Formats the first runs of `pages`: `3, 7 to 9, …`.
pub(crate) fn show_pages(pages: &PageSet) -> String {
    const SHOWN: usize = 8;
    let mut runs = pages.runs();
    let shown: Vec<String> = runs
        .by_ref()
        .take(SHOWN)
        .map(|(first, count)| match count {
            1 => first.to_string(),
            2 => format!("{first}, {}", first + 1),
            _ => format!("{first} to {}", first + count - 1),
        })
        .collect();
    let more = if runs.next().is_some() { ", …" } else { "" };
    format!("{}{more}", shown.join(", "))
}

impl fmt::Display for Severity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Severity::Note => "note",
            Severity::Warning => "warning",
            Severity::Error => "error",
        })
    }
}

impl fmt::Display for Place {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Place::Bucket(path) if path.is_empty() => f.write_str("root bucket"),
            Place::Bucket(path) => write!(f, "bucket {}", show_path(path)),
            Place::Freelist => f.write_str("freelist"),
            Place::Meta(slot) => write!(f, "meta {slot}"),
            Place::File => f.write_str("file"),
        }
    }
}

impl fmt::Display for Finding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}: {}", self.severity(), self.place, self.text)
    }
}

/// The findings of a check: a bounded list, and the total counts.
#[derive(Debug, Default, Clone)]
pub struct Findings {
    kept: Vec<Finding>,
    name_bytes: usize,
    /// Number of findings, indexed by [`Severity`].
    counts: [u64; 3],
    /// Number of findings in `kept`, indexed likewise.
    kept_counts: [usize; 3],
    /// One bit for each [`Kind`] that was found.
    seen_kinds: u64,
    condemns_freelist: bool,
    hides_pages: bool,
    shares_pages: bool,
    /// The pages with an element that ends too far from its header for bbolt.
    overlong_pages: PageSet,
}

impl Findings {
    /// Counts a finding. If there is room to keep it, calls `describe` and stores the result.
    pub(in crate::bolt) fn add(
        &mut self,
        kind: Kind,
        describe: impl FnOnce() -> (Place, Option<u64>, String),
    ) {
        let rank = kind.severity() as usize;
        self.counts[rank] += 1;
        self.condemns_freelist |= kind.condemns_freelist();
        self.hides_pages |= kind.hides_pages();
        self.shares_pages |= kind.shares_pages();
        // The first finding of a kind is always kept: it may be the cause of all the others.
        let kind_bit = 1 << kind as u32;
        if self.is_full(kind.severity()) && self.seen_kinds & kind_bit != 0 {
            return;
        }
        self.seen_kinds |= kind_bit;
        if self.kept_counts[rank] >= KEPT {
            self.drop_a_repetition(kind.severity());
        }
        let (place, pgid, text) = describe();
        if let Place::Bucket(path) = &place {
            self.name_bytes += path_bytes(path);
        }
        self.kept_counts[rank] += 1;
        self.kept.push(Finding { kind, place, pgid, text });
    }

    /// Drops the last kept finding of this severity that is not the first of its kind.
    fn drop_a_repetition(&mut self, severity: Severity) {
        let is_repetition = |&index: &usize| {
            let kind = self.kept[index].kind;
            kind.severity() == severity && self.kept[..index].iter().any(|f| f.kind == kind)
        };
        if let Some(index) = (0..self.kept.len()).rev().find(is_repetition) {
            self.kept.remove(index);
            self.kept_counts[severity as usize] -= 1;
        }
    }

    /// Returns true if further findings of this severity would only be counted.
    pub(super) fn is_full(&self, severity: Severity) -> bool {
        self.kept_counts[severity as usize] >= KEPT || self.name_bytes >= MAX_NAME_BYTES
    }

    /// Removes and returns the kept findings that `is_wanted` selects.
    pub(in crate::bolt) fn take(&mut self, is_wanted: impl Fn(&Finding) -> bool) -> Vec<Finding> {
        let taken: Vec<_> = self.kept.extract_if(.., |found| is_wanted(found)).collect();
        for finding in &taken {
            self.counts[finding.severity() as usize] -= 1;
            self.kept_counts[finding.severity() as usize] -= 1;
        }
        taken
    }

    pub(super) fn kept_mut(&mut self) -> &mut Vec<Finding> {
        &mut self.kept
    }

    /// Sorts the worst first, and otherwise keeps the order found. Messages quote the first
    /// finding, so among the errors a wrong freelist, which loses no content, comes last.
    pub(in crate::bolt) fn sort(&mut self) {
        let rank = |f: &Finding| (std::cmp::Reverse(f.severity()), f.kind.condemns_freelist());
        self.kept.sort_by_key(rank);
    }

    /// Returns true if there are no findings.
    pub fn is_empty(&self) -> bool {
        self.counts == [0; 3]
    }

    /// Iterates over the kept findings, worst first: at most 1,000 of each severity.
    pub fn iter(&self) -> std::slice::Iter<'_, Finding> {
        self.kept.iter()
    }

    /// Returns the number of findings of this severity, including those that were not kept.
    pub fn count(&self, severity: Severity) -> u64 {
        self.counts[severity as usize]
    }

    /// Returns the number of findings that were counted but not kept.
    pub fn dropped(&self) -> u64 {
        self.counts.iter().sum::<u64>() - self.kept.len() as u64
    }

    /// See [`Kind::condemns_freelist`].
    pub(super) fn condemns_freelist(&self) -> bool {
        self.condemns_freelist
    }

    /// Records that bbolt panics when it reads page `pgid`, although all content is intact.
    pub(super) fn mark_overlong(&mut self, pgid: u64) {
        self.overlong_pages.insert(pgid);
    }

    /// Returns true if `finding` is about an intact page on which bbolt panics.
    #[cfg(feature = "cli")]
    pub(crate) fn is_overlong_page(&self, finding: &Finding) -> bool {
        finding.kind == Kind::Oversize
            && finding.pgid.is_some_and(|pgid| self.overlong_pages.contains(pgid))
    }

    /// Returns the first finding about an intact page on which bbolt panics.
    #[cfg(feature = "cli")]
    pub(crate) fn first_overlong_page(&self) -> Option<&Finding> {
        self.iter().find(|finding| self.is_overlong_page(finding))
    }

    /// Records that a subtree was not followed, so the pages that it reaches are unknown.
    pub(super) fn mark_unfollowed(&mut self) {
        self.shares_pages = true;
    }

    /// See [`Kind::shares_pages`].
    pub(super) fn shares_pages(&self) -> bool {
        self.shares_pages
    }

    /// See [`Kind::hides_pages`].
    pub(super) fn hides_pages(&self) -> bool {
        self.hides_pages
    }
}

impl<'a> IntoIterator for &'a Findings {
    type Item = &'a Finding;
    type IntoIter = std::slice::Iter<'a, Finding>;

    /// Iterates like [`Findings::iter`].
    fn into_iter(self) -> Self::IntoIter {
        self.iter()
    }
}

impl IntoIterator for Findings {
    type Item = Finding;
    type IntoIter = std::vec::IntoIter<Finding>;

    /// Iterates like [`Findings::iter`], and hands over the findings.
    fn into_iter(self) -> Self::IntoIter {
        self.kept.into_iter()
    }
}

/// Page, bucket and key counts of a database. The root bucket is not counted as a bucket.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
pub struct Counts {
    /// Buckets with pages of their own.
    pub buckets: u64,
    /// Inline buckets.
    pub inline_buckets: u64,
    /// Plain keys, including those in inline buckets.
    pub keys: u64,
    /// Branch pages (runs).
    pub branches: u64,
    /// Leaf pages (runs), without those inside inline buckets.
    pub leaves: u64,
    /// Overflow pages of branch and leaf pages.
    pub overflow: u64,
    /// Bytes of all branch and leaf runs.
    pub allocated: u64,
    /// Bytes of those runs that hold content.
    pub used: u64,
    /// Maximum B+tree height of any bucket.
    pub height: u32,
    /// Maximum nesting depth of buckets (1: top-level buckets only).
    pub depth: u64,
    /// Pages of the longest run.
    pub longest_run: u64,
    /// Unreachable pages, excluding the freelist's own.
    pub free: u64,
    /// Unreachable pages that are missing from the stored freelist.
    pub leaked: u64,
    /// Pages of the stored freelist itself.
    pub freelist: u64,
}

impl Counts {
    pub(super) fn merge(&mut self, other: &Counts) {
        self.buckets += other.buckets;
        self.inline_buckets += other.inline_buckets;
        self.keys += other.keys;
        self.branches += other.branches;
        self.leaves += other.leaves;
        self.overflow += other.overflow;
        self.allocated += other.allocated;
        self.used += other.used;
        self.height = self.height.max(other.height);
        self.depth = self.depth.max(other.depth);
        self.longest_run = self.longest_run.max(other.longest_run);
    }

    /// Returns how full the branch and leaf pages are, in percent.
    pub fn fill(&self) -> u64 {
        let percent = u128::from(self.used) * 100;
        percent.checked_div(u128::from(self.allocated)).unwrap_or(0) as u64
    }
}
