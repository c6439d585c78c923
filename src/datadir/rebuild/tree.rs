//! Walks bucket `key` of one transaction, and finds the revisions that its B+tree has lost.
//!
//! **Invariant.** The keys of the records of a walk rise strictly. A section of a leaf ends at
//! a damaged or unordered record. It counts as lost if it overlaps the records before it, or
//! the key range of the next leaf. Each lost or damaged leaf leaves a gap. So does each jump in
//! the revisions after the last compaction; up to the compaction, a revision can have no records.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::ops::Bound;

use super::leaf::{self, LeafRecord, SectionEnd};
use super::ranges::RevisionRange;
use super::root::EtcdRoot;
use crate::bolt::bucket::BucketRef;
use crate::bolt::raw::{Part, RawFile};
use crate::etcd::mvcc::record::RecordKey;
use crate::etcd::wal::timeline::EMPTY_REVISION;

/// The first revision that can have a record.
pub const FIRST_REVISION: i64 = EMPTY_REVISION + 1;

/// The result of a walk.
#[derive(Debug, Clone, Default)]
pub struct Tree {
    /// The pages that are missing, damaged or stale.
    pub damaged_pages: Vec<u64>,
    /// The revisions whose records may be missing. The ranges can overlap.
    pub gaps: Vec<RevisionRange>,
    /// The first record.
    pub first: Option<RecordKey>,
    /// The last record.
    pub last: Option<RecordKey>,
    /// The last leaf is undamaged.
    pub has_end: bool,
}

/// An undamaged leaf, or the undamaged beginning of a [section](SectionEnd) of a leaf.
pub struct Leaf<'l, 'a> {
    pub pgid: u64,
    pub records: &'l [LeafRecord<'a>],
    /// The first record of the next leaf, if this one is undamaged and not the last.
    pub next: Option<RecordKey>,
}

/// Calls `visit` for each leaf of bucket `key`, in revision order. A lost page counts as a leaf
/// without records.
pub fn walk<'a>(
    file: &RawFile<'a>,
    root: &EtcdRoot<'a>,
    visit: &mut dyn FnMut(Leaf<'_, 'a>),
) -> Tree {
    let mut tree = Tree::default();
    let mut records = Vec::new();
    for part in file.walk_bucket(&root.records) {
        tree.add_part(&part, file.page_size(), root.compacted, &mut records, visit);
    }
    tree
}

impl Tree {
    /// Reads the next part of a B+tree whose last compaction was at `compacted`, and calls `visit`
    /// for each of its sections. `records` is a reusable buffer.
    pub fn add_part<'a>(
        &mut self,
        part: &Part<'a>,
        page_size: usize,
        compacted: i64,
        records: &mut Vec<LeafRecord<'a>>,
        visit: &mut dyn FnMut(Leaf<'_, 'a>),
    ) {
        let parse_key = |key: Option<&[u8]>| key.and_then(|key| RecordKey::from_bytes(key).ok());
        let to = parse_key(part.to);
        let mut section = Some((0, parse_key(part.from)));
        while let Some((first, from)) = section {
            records.clear();
            let mut end = match part.leaf {
                Some(page) => leaf::read_section(&page, first, page_size, records),
                None => SectionEnd::Damaged,
            };
            if !records.iter().all(|stored| self.is_in_place(stored.record.key, to)) {
                // The leaf overlaps one of its neighbors, so it counts as lost.
                records.clear();
                end = SectionEnd::Damaged;
            }
            for stored in records.iter() {
                self.add(stored.record.key, compacted);
            }
            section = match (end, part.leaf) {
                (SectionEnd::Before(next), Some(page)) => parse_key(page.key(next).ok())
                    .filter(|&key| self.is_in_place(key, to))
                    .map(|key| (next, Some(key))),
                _ => None,
            };
            self.has_end = end == SectionEnd::Whole;
            if !self.has_end {
                let gap_end = section.map_or(to, |(_, next_key)| next_key);
                self.gaps.push(self.gap_of_part(records, from, gap_end));
                self.damaged_pages.extend((first == 0).then_some(part.pgid));
            }
            visit(Leaf { pgid: part.pgid, records, next: to.filter(|_| self.has_end) });
        }
    }

    /// Returns true if `key` lies after all records so far, and before `to`, the first key of the
    /// next part.
    fn is_in_place(&self, key: RecordKey, to: Option<RecordKey>) -> bool {
        if let Some(last) = self.last
            && key <= last
        {
            return false;
        }
        to.is_none_or(|to| key < to)
    }

    /// Returns the revisions that a damaged part may have lost. The part is for the keys from
    /// `from` up to `to`, and `records` are its readable beginning.
    ///
    /// For example, a leaf is readable up to revision 120, and the next one begins at revision 150
    /// with sub revision 0. The gap is 120 to 149. It includes 120, which may have more records.
    fn gap_of_part(
        &self,
        records: &[LeafRecord<'_>],
        from: Option<RecordKey>,
        to: Option<RecordKey>,
    ) -> RevisionRange {
        let first = if let Some(last_read) = records.last() {
            last_read.record.key.revision.main
        } else if let Some(from) = from {
            from.revision.main
        } else if let Some(previous) = self.last {
            // The part has no lower bound, so it may begin right after the previous record.
            previous.revision.main
        } else {
            FIRST_REVISION
        };
        let last = match to {
            Some(to) if to.revision.sub == 0 => to.revision.main - 1,
            // The next part begins within a revision, whose earlier records may be in this part.
            Some(to) => to.revision.main,
            None => i64::MAX,
        };
        RevisionRange::new(first, last)
    }

    /// Notes the next record. After the last compaction every revision has its records.
    fn add(&mut self, key: RecordKey, compacted: i64) {
        let last = self.last.map(|last| last.revision).unwrap_or_default();
        let current = key.revision;
        let expected_sub = if current.main == last.main { last.sub.saturating_add(1) } else { 0 };
        let expected_main = last.main.max(compacted).max(EMPTY_REVISION).saturating_add(1);
        if expected_main < current.main {
            self.gaps.push(RevisionRange::new(expected_main, current.main - 1));
        }
        if current.main > compacted && current.sub > expected_sub {
            self.gaps.push(RevisionRange::only(current.main));
        }
        self.first.get_or_insert(key);
        self.last = Some(key);
    }

    /// Returns the revision of the transaction, if the tree is undamaged.
    pub fn revision(&self, root: &EtcdRoot<'_>) -> i64 {
        self.last.map_or(EMPTY_REVISION, |last| last.revision.main).max(root.compacted)
    }
}

// Replaces lost branch pages of bucket `key` with their earlier versions from free pages.
//
// Every commit rewrites the branch pages from the top down to the last leaf, so a power failure
// often loses one of them, while the leaves below it have not been written for hours. An earlier
// version of the page points to the same leaves, and shows which of the file's leaves are in use.
//
// The result may be the B+tree of an earlier transaction. That is as good a start for a join,
// since each of its puts is followed by its tombstone, if the key was deleted. But the file does
// not prove that the pages belong together, so a state that relies on a graft is never exact.
//
// **Invariant.** The parts are in key order, and use no leaf twice. Each graft is followed by a
// lost part for the keys that its page lacks, so that these count as a gap and not as deleted.
// Only a seam between two sibling pages is closed.

/// The keys and page IDs of the children of each branch page.
pub type Branches = HashMap<u64, Vec<(RecordKey, u64)>>;

/// No B+tree of etcd has more levels of branch pages.
pub const MAX_LEVELS: usize = 8;

/// The number of leaves that outweigh one lost child. An outdated page has many lost children.
const LOST_CHILD_WEIGHT: i64 = 16;

/// The greatest distance in revisions at which two branch pages count as neighbors. So few
/// revisions cannot fill a page between them.
const MAX_SEAM: i64 = 32;

/// The pages that are reachable from one page.
#[derive(Debug, Clone, Copy)]
struct Subtree {
    first: RecordKey,
    /// The highest key of its branch pages.
    last_branch_key: RecordKey,
    leaves: i64,
    /// The number of lost children, apart from the last one.
    lost_children: i64,
    /// The last child is lost. Each commit replaces that child, so this says nothing of the rest.
    has_lost_end: bool,
}

impl Subtree {
    fn leaf(first: RecordKey) -> Subtree {
        Subtree { first, last_branch_key: first, leaves: 1, lost_children: 0, has_lost_end: false }
    }

    /// Returns true if all keys of the branch pages are below the bound `to`, or if there is none.
    fn ends_before(&self, to: Option<RecordKey>) -> bool {
        to.is_none_or(|to| self.last_branch_key < to)
    }

    fn score(&self) -> i64 {
        let penalty = self.lost_children.saturating_mul(LOST_CHILD_WEIGHT);
        self.leaves.saturating_sub(penalty)
    }
}

/// The branch pages that can stand in for lost ones.
pub struct Grafts<'f, 'a> {
    file: &'f RawFile<'a>,
    subtrees: HashMap<u64, Subtree>,
    /// The unused branch pages by their first key, the best last.
    by_first: BTreeMap<RecordKey, Vec<u64>>,
    /// The last revision before the WAL. The loss of a later page is no reason for a graft.
    revision_before_wal: i64,
    /// The highest revision up to which a compaction can have removed records.
    compacted: i64,
    parts: Vec<Part<'a>>,
    is_grafted: bool,
}

impl<'f, 'a> Grafts<'f, 'a> {
    /// Rates `branches`. `leaves` has the first key of each leaf.
    pub fn new(
        file: &'f RawFile<'a>,
        branches: &Branches,
        leaves: impl Iterator<Item = (u64, RecordKey)>,
        revision_before_wal: i64,
        compacted: i64,
    ) -> Self {
        let mut subtrees: HashMap<_, _> =
            leaves.map(|(pgid, first)| (pgid, Subtree::leaf(first))).collect();
        // After round N, the subtrees of at most N levels are final. So a cycle ends, too.
        for _ in 0..MAX_LEVELS {
            let mut rated = Vec::new();
            for (&pgid, children) in branches {
                if let Some(subtree) = rate_branch(children, &subtrees) {
                    rated.push((pgid, subtree));
                }
            }
            subtrees.extend(rated);
        }

        let mut rated = Vec::new();
        for &pgid in branches.keys() {
            // A substitute must be worth more than a single leaf, whose score is 1.
            if let Some(subtree) = subtrees.get(&pgid)
                && subtree.score() > 1
            {
                rated.push((pgid, subtree));
            }
        }
        rated.sort_unstable_by_key(|&(pgid, subtree)| {
            (subtree.score(), subtree.last_branch_key, pgid)
        });
        let mut by_first: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for (pgid, subtree) in rated {
            by_first.entry(subtree.first).or_default().push(pgid);
        }
        Grafts {
            file,
            subtrees,
            by_first,
            revision_before_wal,
            compacted,
            parts: Vec::new(),
            is_grafted: false,
        }
    }

    /// Returns the parts of bucket `key` of `root`, in key order. Returns `None` if no page is
    /// replaced.
    pub fn parts(mut self, root: Option<&EtcdRoot<'a>>) -> Option<Vec<Part<'a>>> {
        let stored_top =
            root.and_then(|root| BucketRef::read(&root.records, 0).ok()).map(|bucket| bucket.root);
        let mut used_leaves = HashSet::new();
        let substitute = self.better_top(stored_top);
        let top = substitute.or(stored_top)?;
        match (self.first_sibling(top), substitute) {
            (Some(first), _) => self.graft_siblings(first, &mut used_leaves),
            (None, Some(_)) => self.graft_siblings(top, &mut used_leaves),
            // The top page is right, and only lower pages can be lost.
            (None, None) => self.walk(top, None, 0, &mut used_leaves),
        }
        self.is_grafted.then_some(self.parts)
    }

    /// Returns the branch page of the oldest revisions, if it ends before `top` begins. Then `top`
    /// is a lower page, and no version of the top page is left.
    fn first_sibling(&self, top: u64) -> Option<u64> {
        let first = *self.by_first.values().next()?.last()?;
        (self.subtrees.get(&first)?.last_branch_key < self.subtrees.get(&top)?.first)
            .then_some(first)
    }

    /// Walks `first`, and then the branch pages that follow it.
    fn graft_siblings(&mut self, first: u64, used_leaves: &mut HashSet<u64>) {
        let mut pgid = first;
        while let Some(next) = self.sibling_after(pgid) {
            let to = self.file.page(next).and_then(|page| page.key(0).ok());
            self.graft(pgid, to, 0, used_leaves);
            if let [.., last, rest] = &mut self.parts[..]
                && is_seam(last, rest.to)
            {
                last.to = rest.to;
                self.parts.pop();
            }
            pgid = next;
        }
        self.graft(pgid, None, 0, used_leaves);
    }

    /// Returns the best branch page among those that begin first after `pgid` ends.
    fn sibling_after(&self, pgid: u64) -> Option<u64> {
        let after = Bound::Excluded(self.subtrees.get(&pgid)?.last_branch_key);
        self.by_first.range((after, Bound::Unbounded)).find_map(|(_, pgids)| pgids.last().copied())
    }

    /// Returns the page that should replace `stored_top`, to which the root bucket points. If that
    /// page has not reached the disk, it can hold a leaf or lower branch page of an earlier commit.
    fn better_top(&self, stored_top: Option<u64>) -> Option<u64> {
        let candidates = self
            .by_first
            .values()
            .filter_map(|pgids| pgids.last())
            .filter_map(|pgid| Some((*pgid, self.subtrees.get(pgid)?)));
        let (pgid, best) =
            candidates.max_by_key(|&(pgid, tree)| (tree.score(), tree.last_branch_key, pgid))?;
        let Some(stored_tree) = stored_top.and_then(|top| self.subtrees.get(&top)) else {
            return Some(pgid);
        };
        // The substitute must reach as far as the stored page, or at least to the start of the WAL.
        let stored_revision = stored_tree.last_branch_key.revision.main;
        let required_revision = stored_revision.min(self.revision_before_wal);
        let is_recent = best.last_branch_key.revision.main >= required_revision;
        let has_more = stored_tree.lost_children > 0 || best.first < stored_tree.first;
        (is_recent && has_more && best.score() > stored_tree.score()).then_some(pgid)
    }

    /// Appends the parts below `pgid`, which hold the keys up to `to`. `level` counts the grafts
    /// of lower pages that have led here; it is 0 for a top page and its siblings.
    fn walk(
        &mut self,
        pgid: u64,
        to: Option<&'a [u8]>,
        level: usize,
        used_leaves: &mut HashSet<u64>,
    ) {
        for mut part in self.file.walk(pgid) {
            // Pages that are shared would be read many times.
            if part.leaf.is_some() && !used_leaves.insert(part.pgid) {
                part.leaf = None;
            }
            let to = part.to.or(to);
            if part.leaf.is_some() {
                self.parts.push(part);
            } else if level < MAX_LEVELS
                && let Some(earlier) = self.take_best_page(part.from, to)
            {
                self.graft(earlier, to, level + 1, used_leaves);
            } else {
                self.parts.push(Part { to, ..part });
            }
        }
    }

    /// Like [`walk`](Self::walk), for an earlier version of a page, which lacks the later keys.
    fn graft(
        &mut self,
        pgid: u64,
        to: Option<&'a [u8]>,
        level: usize,
        used_leaves: &mut HashSet<u64>,
    ) {
        self.is_grafted = true;
        self.walk(pgid, to, level, used_leaves);
        self.parts.push(Part { pgid, leaf: None, from: None, to });
    }

    /// Takes the best page for the keys from `from` up to `to`.
    ///
    /// For example, a lost branch page was for the revisions from 1000 up to 5000. The last
    /// compaction was at 800, and the WAL begins at 6000. Two free pages begin with the same key
    /// and end before 5000. One has 40 leaves, and scores 40. The other has 50 leaves and 1 lost
    /// child, and scores 50 - 16 = 34. The first is taken. The first page is the worse choice if
    /// the second is the newer version, and has lost its child in the same power failure.
    fn take_best_page(&mut self, from: Option<&[u8]>, to: Option<&[u8]>) -> Option<u64> {
        let from = RecordKey::from_bytes(from?).ok()?;
        let to = to.and_then(|to| RecordKey::from_bytes(to).ok());
        if let Some(to) = to
            && to.revision.main <= self.compacted
        {
            // Only a compaction rewrites a page of old revisions. The earlier version has puts
            // whose tombstones the compaction has removed from the pages that follow.
            return None;
        }
        if !self.is_grafted && from.revision.main > self.revision_before_wal {
            // The WAL has these revisions, and a first graft would make the state inexact.
            return None;
        }
        let candidates = self.by_first.get_mut(&from)?;
        // The candidates are sorted with the best last.
        let best = candidates.iter().rposition(|pgid| {
            self.subtrees.get(pgid).is_some_and(|subtree| subtree.ends_before(to))
        })?;
        Some(candidates.remove(best))
    }
}

/// Sums up the `subtrees` of the `children` of a branch page.
fn rate_branch(children: &[(RecordKey, u64)], subtrees: &HashMap<u64, Subtree>) -> Option<Subtree> {
    let mut sum = Subtree { leaves: 0, ..Subtree::leaf(children.first()?.0) };
    for &(key, child) in children {
        // The lost end of the previous child is not the end of this page, so it counts now.
        if sum.has_lost_end {
            sum.lost_children = sum.lost_children.saturating_add(1);
        }
        // A child with another first key is a page of another commit, and counts as lost.
        let child = subtrees.get(&child).filter(|child| child.first == key);
        sum.has_lost_end = child.is_none_or(|child| child.has_lost_end);
        sum.last_branch_key = child.map_or(key, |child| child.last_branch_key);
        if let Some(child) = child {
            sum.leaves = sum.leaves.saturating_add(child.leaves);
            sum.lost_children = sum.lost_children.saturating_add(child.lost_children);
        }
    }
    Some(sum)
}

/// Returns true if the leaf `last` ends so shortly before the key `next` that no page is missing.
fn is_seam(last: &Part<'_>, next: Option<&[u8]>) -> bool {
    let revision = |key: Option<&[u8]>| Some(RecordKey::from_bytes(key?).ok()?.revision.main);
    let end = last.leaf.and_then(|leaf| leaf.key(leaf.count().checked_sub(1)?).ok());
    let distance = revision(next).zip(revision(end)).map(|(next, end)| next - end);
    distance.is_some_and(|distance| (0..=MAX_SEAM).contains(&distance))
}
