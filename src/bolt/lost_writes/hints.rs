//! Hints of a lost write: things that are unusual, but that a healthy file can show.

use std::cell::LazyCell;
use std::cmp::Reverse;

use super::compare::{Comparison, Pair};
use super::vanished::CurrentTree;
use crate::bolt::check::{self, Finding, Kind, Place, Report, Severity};
use crate::bolt::meta::{Meta, NO_FREELIST};
use crate::bolt::page::Page;
use crate::bolt::salvage::Path;
use crate::bolt::salvage::pages::Pages;
use crate::bolt::salvage::search::all_roots;
use crate::bolt::salvage::tree::{mentions, top_page};
use crate::bolt::snapshot::{Bucket, Snapshot};
use crate::bolt::text::is_text;

/// Maximum number of keys that are compared with the previous state. After a large transaction, a
/// check would otherwise read everything twice.
const MAX_COMPARED: usize = 50_000;

/// The kind of a [`Hint`]. Each kind has an innocent explanation of its own.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum HintKind {
    /// The previous transaction is missing: the IDs of the meta pages are not consecutive, or its
    /// root page was never written.
    Gap,
    /// Keys have disappeared in bulk, as they also do when the application deletes them.
    Vanished,
    /// A nested bucket lists exactly the top-level buckets.
    RepeatsRoot,
    /// A value may have lost an overflow page.
    ZeroedText,
}

impl HintKind {
    /// Returns true if a hint of this kind makes one of the kind `other` a proof. Applications pad
    /// values with zeros, so only a write that is known to be lost gives that hint any weight.
    pub(super) fn confirms(self, other: HintKind) -> bool {
        match (self, other) {
            (HintKind::ZeroedText, _) => false,
            (_, HintKind::ZeroedText) => self == HintKind::Gap,
            _ => self != other,
        }
    }
}

/// Something that a lost write causes, and a healthy file rarely has.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Hint {
    /// The kind of hint.
    pub kind: HintKind,
    /// The location.
    pub place: Place,
    /// The affected page, if any.
    pub pgid: Option<u64>,
    /// The description, worded to follow the location. Safe to print.
    pub text: String,
}

/// Returns a hint if the meta page of a transaction between `previous` and `state` was lost.
pub(super) fn find_txid_gap(state: &Meta, previous: &Meta) -> Option<Hint> {
    // Each transaction writes the slot of its parity, so a lost write leaves an odd distance. An
    // even one is left by the first commit to a copy from `Tx.WriteTo`.
    let distance = state.txid.checked_sub(previous.txid)?;
    if distance < 3 || distance.is_multiple_of(2) || is_rollback(state, previous) {
        return None;
    }
    Some(Hint {
        kind: HintKind::Gap,
        place: Place::File,
        pgid: None,
        text: format!(
            "the meta pages have the transactions {} and {}, and bbolt leaves consecutive ones: \
             the disk has lost a write, and may have lost others",
            previous.txid, state.txid
        ),
    })
}

/// Returns true if `state` looks like a commit of boltfs on the older state `previous`. Such a
/// commit skips a transaction ID, and only appends pages.
fn is_rollback(state: &Meta, previous: &Meta) -> bool {
    let is_appended = |pgid| pgid >= previous.hwm;
    if state.freelist == NO_FREELIST {
        return is_appended(state.root);
    }
    is_appended(state.freelist) && (is_appended(state.root) || state.root == previous.root)
}

/// Returns a hint for each bucket that has no key in common with its larger version in `previous`.
/// `report` is the check of `state`.
pub(super) fn find_replaced_buckets(
    state: &Snapshot,
    report: &Report,
    previous: &Snapshot,
) -> Vec<Hint> {
    let mut hints = Vec::new();
    let mut comparison = Comparison::new(previous.meta().root, state);
    let mut budget = MAX_COMPARED;
    while let Some(bucket) = comparison.next_bucket() {
        let mut common = 0;
        let mut removed = 0;
        let mut added = 0;
        while budget > 0 {
            budget -= 1;
            let Some(pair) = comparison.next_pair() else {
                break;
            };
            match pair {
                Pair::Elements { new: None, .. } => removed += 1,
                Pair::Elements { old: None, .. } => added += 1,
                Pair::Elements { old, new } => {
                    common += 1;
                    comparison.follow(old, new);
                }
                Pair::Shared => common += 1,
            }
        }
        // Only a page that was used before can be stale, and an inline bucket has no page.
        let is_reused =
            |top: &Page<'_>| !Pages::of(state).is_inline(top) && top.pgid() < previous.meta().hwm;
        let is_replaced = common == 0 && 0 < added && added < removed;
        if let Some(top) = bucket.new
            && is_reused(&top)
            && is_replaced
            && !is_nested_in(state, bucket.old, top)
        {
            hints.push(Hint {
                kind: HintKind::Vanished,
                place: Place::Bucket(comparison.path()),
                pgid: Some(top.pgid()),
                text: format!(
                    "has none of the {removed} keys that it had in transaction {}: page {} is \
                     stale, unless the application has replaced the bucket",
                    previous.meta().txid,
                    top.pgid()
                ),
            });
        }
    }
    // The hints count only if the previous state is intact, and had more keys in total.
    if !hints.is_empty() && keys_if_intact(previous).is_none_or(|keys| keys <= report.counts.keys) {
        hints.clear();
    }
    hints
}

/// Returns true if `old` looks like a page of a bucket that is nested in `top`. An interrupted
/// commit has then written the next version of that bucket over the page of the previous state.
fn is_nested_in<'a>(state: &'a Snapshot, old: Option<Page<'a>>, top: Page<'a>) -> bool {
    const MAX_BUCKETS: usize = 64;
    let Some(key) = old.and_then(|old| old.key(0).ok()) else {
        return false;
    };
    let pages = Pages::of(state);
    let mut tops = vec![top];
    for index in 0..MAX_BUCKETS {
        let Some(page) = tops.get(index).copied().filter(Page::is_leaf) else {
            continue;
        };
        let elements = (0..page.count().min(MAX_BUCKETS)).flat_map(|index| page.leaf(index));
        tops.extend(elements.filter_map(|element| top_page(&pages, &element)));
    }
    tops.iter().any(|&top| mentions(&pages, top, key))
}

/// Returns the number of keys in `previous`, unless it shows damage. An interrupted commit
/// overwrites pages of the previous state, which then proves nothing.
pub(super) fn keys_if_intact(previous: &Snapshot) -> Option<u64> {
    let report = check::check(previous, check::Options::default(), &mut |_| ());
    let is_damage = |found: &Finding| found.severity() > Severity::Note && found.kind != Kind::Leak;
    (!report.findings.iter().any(is_damage)).then_some(report.counts.keys)
}

/// Returns a hint if another root page reaches far more than `state`: twice as much, or a quarter
/// more if an `earlier` hint suspects a root page. Applies only to a state without a freelist, in
/// which cut-off pages do not show as a leak. Searches the whole file if enough of it is free.
/// `other` is the state of the other meta page.
///
/// For example, the tree has 100 keys and buckets, so the limit is 208. If the intact state of the
/// other meta page has 5,000, a stale page has probably cut off the rest. The hint is wrong if the
/// application has just deleted 4,900 keys.
pub(super) fn find_shrinkage(
    state: &Snapshot,
    report: &Report,
    other: Option<&Snapshot>,
    earlier: &[Hint],
    tick: &dyn Fn(),
) -> Option<Hint> {
    if state.meta().freelist != NO_FREELIST {
        return None;
    }
    if state.meta().hwm <= shrinkage_limit(report.reachable.len(), earlier) {
        // The file has too few pages for a far larger tree.
        return None;
    }
    let counts = &report.counts;
    let now = counts.keys + counts.buckets + counts.inline_buckets;
    let limit = shrinkage_limit(now, earlier);
    let mut roots = all_roots(state, tick);
    roots.retain(|root| root.elements > limit);
    roots.sort_by_key(|root| Reverse((root.txid, root.elements)));
    let current = LazyCell::new(|| CurrentTree::of(state));
    let has_lost_write = earlier.iter().any(|hint| hint.kind == HintKind::Gap);
    // Unless its state is intact, the count of a root can include a key several times. That is
    // enough for a hint only in a file that is known to have lost a write.
    let largest = roots.iter().find(|root| {
        has_lost_write
            || is_root_of_intact_state(root.page, other)
            || current.lacks_more_than(limit - now, root.page)
    })?;
    Some(Hint {
        kind: HintKind::Vanished,
        place: Place::File,
        pgid: Some(largest.page),
        text: format!(
            "the tree has {now} keys and buckets, and the recent root page {} leads to {}: a page \
             is stale, unless the application has just deleted the others",
            largest.page, largest.elements
        ),
    })
}

/// Returns the largest size from which a tree can shrink to `count` pages or elements without
/// causing a hint.
fn shrinkage_limit(count: u64, earlier: &[Hint]) -> u64 {
    /// Small databases double and halve all the time.
    const SLACK: u64 = 8;
    let suspects_root = earlier.iter().any(|hint| hint.kind == HintKind::RepeatsRoot);
    let margin = if suspects_root { count / 4 } else { count };
    count + SLACK + margin
}

/// Returns true if `pgid` is the root page of `state`, and a check of that state finds no damage.
fn is_root_of_intact_state(pgid: u64, state: Option<&Snapshot>) -> bool {
    let Some(state) = state else {
        return false;
    };
    state.meta().root == pgid && keys_if_intact(state).is_some()
}

// Finds holes in buckets whose keys are consecutive IDs, such as the entries of a raft log.

/// A bucket counts as consecutive if it has at least this many IDs for each hole.
const IDS_PER_HOLE: u64 = 8;
/// Maximum nesting depth that is searched.
const MAX_DEPTH: usize = 8;

/// The holes in the IDs of one bucket.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct IdGap {
    /// The path of the bucket.
    pub bucket: Path,
    /// The first hole.
    pub first: std::ops::RangeInclusive<u64>,
    /// Number of holes.
    pub holes: u64,
    /// Number of missing IDs in all holes.
    pub missing: u64,
}

/// Returns the buckets of the undamaged `state` whose keys are 64-bit big-endian IDs that are
/// consecutive except for a few holes. The top-level bucket `skipped` is left out.
pub fn id_gaps(state: &Snapshot, skipped: &[u8]) -> Vec<IdGap> {
    let mut gaps = Vec::new();
    let mut pending = vec![(Path::new(), state.root())];
    while let Some((path, bucket)) = pending.pop() {
        if let Some(gap) = find_gap(&bucket, &path) {
            gaps.push(gap);
        }
        if path.len() == MAX_DEPTH {
            continue;
        }
        for element in bucket.iter().flatten().filter(|element| element.is_bucket()) {
            let is_skipped = path.is_empty() && element.key == skipped;
            if !is_skipped && let Ok(below) = bucket.sub_bucket(&element) {
                pending.push(([&path[..], &[element.key.to_vec()]].concat(), below));
            }
        }
    }
    gaps.sort_by(|a, b| a.bucket.cmp(&b.bucket));
    gaps
}

/// Returns the holes of `bucket`; `None` if it has none or too many, or a key that is no ID.
fn find_gap(bucket: &Bucket<'_>, path: &Path) -> Option<IdGap> {
    let mut found = None;
    let mut previous: Option<u64> = None;
    let mut ids = 0;
    for element in bucket.iter().flatten().filter(|element| !element.is_bucket()) {
        // Text such as `00000009` and `00000010` has a gap only if it is read as binary IDs.
        if is_text(element.key) {
            return None;
        }
        let id = u64::from_be_bytes(element.key.try_into().ok()?);
        let expected = previous.map_or(id, |previous| previous.saturating_add(1));
        if id > expected {
            let gap = found.get_or_insert_with(|| IdGap {
                bucket: path.clone(),
                first: expected..=id - 1,
                holes: 0,
                missing: 0,
            });
            gap.holes += 1;
            gap.missing += id - expected;
        }
        previous = Some(id);
        ids += 1;
    }
    found.filter(|gap| gap.holes * IDS_PER_HOLE <= ids)
}
