//! Collects the MVCC records of all pages of a file, whether used or free.
//!
//! etcd never changes a record, so a copy on a free page is as good as the original. Records are
//! only appended, and removed by compaction. So a leaf that has a smaller and a greater revision
//! than a record, and lacks the record, proves that the record was removed.

use std::cmp::Reverse;
use std::collections::{HashMap, HashSet};

use super::leaf::{self, LeafRecord, SectionEnd, ValueTrust};
use super::ranges::{Ranges, RevisionRange};
use super::records::{LeafBounds, PageRecord, PageRecords, RecordOrigin, Removal};
use super::root::EtcdRoot;
use super::tree::{self, Branches, FIRST_REVISION, Grafts, Leaf, MAX_LEVELS, Tree};
use crate::bolt::page::Page;
use crate::bolt::raw::{RawFile, children};
use crate::etcd::mvcc::record::{Record, RecordKey};
use crate::etcd::wal::timeline::EMPTY_REVISION;

/// The number of outdated leaves that can lie before the first leaf of a damaged B+tree. With more,
/// its top page is more likely a stale lower page.
const MAX_LEAVES_BEFORE: usize = 8;

/// The pages of a file, by kind.
#[derive(Default)]
pub struct PageSurvey<'a> {
    /// The root buckets of all transactions that have left one, newest first.
    pub roots: Vec<EtcdRoot<'a>>,
    /// The highest revision that a leaf has a record of, or 0.
    pub last_revision: i64,
    leaves: Vec<u64>,
    branches: Vec<u64>,
}

/// A record on one page.
struct RecordCopy<'a> {
    stored: LeafRecord<'a>,
    /// The page is in the B+tree of the newest root.
    is_in_tree: bool,
}

/// The leaves of one B+tree.
#[derive(Default)]
struct WalkedTree<'a> {
    tree: Tree,
    copies: Vec<RecordCopy<'a>>,
    spans: Spans,
    compacted: i64,
}

impl<'a> WalkedTree<'a> {
    fn add(&mut self, leaf: &Leaf<'_, 'a>) {
        for &stored in leaf.records {
            self.copies.push(RecordCopy { stored, is_in_tree: true });
        }
        if let Some(span) = Span::of(leaf.records, leaf.next.is_some()) {
            let next = leaf.next;
            self.spans.entry(leaf.pgid).or_default().push(Span { next, ..span });
        }
    }
}

/// The span of each section of a leaf, by page ID.
type Spans = HashMap<u64, Vec<Span>>;

/// The records that a leaf holds: from `first` to `last`, and none from there up to `next`.
#[derive(Clone, Copy)]
struct Span {
    first: RecordKey,
    last: RecordKey,
    is_whole: bool,
    next: Option<RecordKey>,
}

impl<'a> PageSurvey<'a> {
    /// Reads the header of every page. `tick` is called for each.
    pub fn read(file: &RawFile<'a>, tick: &dyn Fn()) -> PageSurvey<'a> {
        let mut survey = PageSurvey::default();
        for pgid in 0..file.pages() {
            tick();
            let Some(page) = file.page(pgid) else {
                continue;
            };
            let has_records = page.key(0).is_ok_and(|key| RecordKey::from_bytes(key).is_ok());
            if has_records && page.is_leaf() {
                survey.add_leaf(pgid, &page);
            } else if has_records {
                survey.branches.push(pgid);
            } else if EtcdRoot::is_candidate(&page)
                && let Some(root) = EtcdRoot::read(file, pgid)
            {
                survey.roots.push(root);
            }
        }
        survey.roots.sort_by_key(|root| {
            Reverse((root.applied, root.compacted, root.is_compaction_finished))
        });
        survey
    }

    fn add_leaf(&mut self, pgid: u64, page: &Page<'_>) {
        self.leaves.push(pgid);
        let last = page.count().checked_sub(1).and_then(|last| page.leaf(last).ok());
        // A put stores its revision in its key and in its value. A flipped bit makes them differ.
        if let Some(Ok(Record { key, kv })) = last.as_ref().map(Record::read)
            && (key.is_tombstone || key.revision.main == kv.mod_revision)
        {
            self.last_revision = self.last_revision.max(key.revision.main);
        }
    }

    /// Returns the copies of the records `keys` that lie in any leaf.
    pub fn copies(&self, file: &RawFile<'a>, keys: &HashSet<RecordKey>) -> Vec<LeafRecord<'a>> {
        let mut copies = Vec::new();
        let mut in_leaf = Vec::new();
        for page in self.leaves.iter().filter_map(|&pgid| file.page(pgid)) {
            leaf::read(&page, file.page_size(), &mut in_leaf);
            copies.extend(in_leaf.drain(..).filter(|copy| keys.contains(&copy.record.key)));
        }
        copies
    }

    /// Reads all records. `root` is the newest root; no compaction went beyond `max_compacted`.
    pub fn records(
        &self,
        file: &RawFile<'a>,
        root: Option<&EtcdRoot<'a>>,
        max_compacted: i64,
    ) -> PageRecords<'a> {
        let mut walked = WalkedTree::default();
        if let Some(root) = root {
            walked.tree = tree::walk(file, root, &mut |leaf| walked.add(&leaf));
            walked.compacted = root.compacted;
        }
        self.with_free_pages(file, walked, max_compacted)
    }

    /// Reads all records as if every page were free, and any revision could be compacted.
    pub fn records_without_tree(&self, file: &RawFile<'a>) -> PageRecords<'a> {
        self.records(file, None, i64::MAX)
    }

    /// Like [`records`](Self::records), with the lost branch pages up to `revision_before_wal`
    /// replaced. Returns `None` if no page can be replaced.
    pub fn grafted_records(
        &self,
        file: &RawFile<'a>,
        root: Option<&EtcdRoot<'a>>,
        max_compacted: i64,
        revision_before_wal: i64,
    ) -> Option<PageRecords<'a>> {
        let first_key = |&pgid: &u64| {
            let first = RecordKey::from_bytes(file.page(pgid)?.key(0).ok()?);
            Some((pgid, first.ok()?))
        };
        let leaves = self.leaves.iter().filter_map(first_key);
        let grafts =
            Grafts::new(file, &self.branches(file), leaves, revision_before_wal, max_compacted);
        let mut walked = WalkedTree { compacted: max_compacted, ..WalkedTree::default() };
        let mut in_leaf = Vec::new();
        let mut tree = Tree::default();
        for part in grafts.parts(root)? {
            let visit = &mut |leaf: Leaf<'_, 'a>| walked.add(&leaf);
            tree.add_part(&part, file.page_size(), max_compacted, &mut in_leaf, visit);
        }
        walked.tree = tree;
        let mut pages = self.with_free_pages(file, walked, max_compacted);
        // The earlier B+tree may be from before a compaction.
        for record in &mut pages.records {
            record.is_in_tree &= record.removal == Removal::None;
        }
        pages.is_grafted = true;
        Some(pages)
    }

    /// Adds the records of the leaves that are not in the B+tree.
    fn with_free_pages(
        &self,
        file: &RawFile<'a>,
        mut walked: WalkedTree<'a>,
        max_compacted: i64,
    ) -> PageRecords<'a> {
        let mut copies = std::mem::take(&mut walked.copies);
        let spans = &mut walked.spans;
        let start = copies
            .first()
            .map(|first| TreeStart { key: first.stored.record.key, records: copies.len() });
        let mut in_leaf = Vec::new();
        for &pgid in &self.leaves {
            let Some(page) = file.page(pgid).filter(|_| !spans.contains_key(&pgid)) else {
                continue;
            };
            let mut end = SectionEnd::Before(0);
            while let SectionEnd::Before(first) = end {
                end = leaf::read_section(&page, first, file.page_size(), &mut in_leaf);
                // Without a root, any revision may have been compacted.
                if !self.roots.is_empty() && !leaf::drop_foreign(&mut in_leaf, max_compacted) {
                    end = SectionEnd::Damaged;
                }
                if let Some(span) = Span::of(&in_leaf, end == SectionEnd::Whole) {
                    spans.entry(pgid).or_default().push(span);
                }
                copies.extend(
                    in_leaf.drain(..).map(|stored| RecordCopy { stored, is_in_tree: false }),
                );
            }
        }
        let branches = self.branches(file);
        Self::extend_spans(&branches, spans);
        let (mut records, copy_counts) = best_copies(copies);
        mark_removed(&mut records, &copy_counts, spans, max_compacted);

        let mut pages = with_coverage(records, &walked, start);
        pages.branch_keys = branches.values().flatten().map(|&(key, _)| key).collect();
        pages.branch_keys.sort_unstable();
        pages
    }

    fn branches(&self, file: &RawFile<'a>) -> Branches {
        let parse = |&pgid: &u64| {
            let children = children(file.page(pgid)?)?
                .into_iter()
                .map(|(key, child)| Some((RecordKey::from_bytes(key).ok()?, child)));
            Some((pgid, children.collect::<Option<Vec<_>>>()?))
        };
        self.branches.iter().filter_map(parse).collect()
    }

    /// Sets [`Span::next`] to the key that follows the leaf in a branch page. A branch page counts
    /// only if its key for the leaf is the leaf's first key.
    fn extend_spans(branches: &Branches, spans: &mut Spans) {
        let pairs =
            branches.values().flat_map(|children| children.iter().zip(children.iter().skip(1)));
        for (&(mut key, mut child), &(next, _)) in pairs {
            // Descend to the last leaf below `child`, as long as each page starts with its key.
            for _ in 0..MAX_LEVELS {
                match branches.get(&child).map(Vec::as_slice) {
                    Some([(first, _), .., last]) if *first == key => (key, child) = *last,
                    _ => break,
                }
            }
            if let Some(span) = spans.get_mut(&child).and_then(|spans| spans.first_mut())
                && span.is_whole
                && span.first == key
                && span.last < next
            {
                span.next = span.next.max(Some(next));
            }
        }
    }
}

impl Span {
    fn of(records: &[LeafRecord<'_>], is_whole: bool) -> Option<Span> {
        Some(Span {
            first: records.first()?.record.key,
            last: records.last()?.record.key,
            is_whole,
            next: None,
        })
    }

    fn revisions(&self) -> RevisionRange {
        let before_next = self.next.map_or(0, |next| next.revision.main - 1);
        RevisionRange::new(self.first.revision.main, self.last.revision.main.max(before_next))
    }
}

/// The first record of a B+tree, and the number of its records.
#[derive(Clone, Copy)]
struct TreeStart {
    key: RecordKey,
    records: usize,
}

/// Adds the gaps of the B+tree and the coverage of all leaves to `records`.
fn with_coverage<'a>(
    mut records: Vec<PageRecord<'a>>,
    walked: &WalkedTree<'a>,
    start: Option<TreeStart>,
) -> PageRecords<'a> {
    let WalkedTree { tree, spans, .. } = walked;
    let last_revision = tree.last.map_or(EMPTY_REVISION, |last| last.revision.main);
    let tree_revision =
        if tree.has_end { last_revision.max(walked.compacted) } else { last_revision };
    // Even an undamaged last leaf can be stale, so every later revision counts as a gap.
    let mut gaps = tree.gaps.clone();
    gaps.push(RevisionRange::starting_at(tree_revision.saturating_add(1)));
    let mut covered: Vec<_> = spans.values().flatten().map(Span::revisions).collect();

    // Records before the first one of the B+tree count as removed only if the top page is the true
    // one. Otherwise their revisions are a gap.
    if let Some(start) = start {
        let revisions_before = RevisionRange::new(FIRST_REVISION, start.key.revision.main - 1);
        let records_before = records.partition_point(|stored| stored.record.key < start.key);
        let is_current = records.last().map(|last| last.record.key) == tree.last && tree.has_end;
        let leaves_before: HashSet<_> = spans
            .values()
            .flatten()
            .map(|span| span.first)
            .filter(|&first| first < start.key)
            .collect();
        // A stale top page looks like a whole B+tree of fewer records.
        let is_true_top = records_before < start.records
            && (is_current || leaves_before.len() <= MAX_LEAVES_BEFORE)
            && tree.gaps.iter().all(|gap| gap.first >= start.key.revision.main);
        if is_true_top {
            for record in records.iter_mut().take(records_before) {
                if record.removal == Removal::None {
                    record.removal = Removal::ByBranch;
                }
            }
            covered.push(revisions_before);
        }
        if !is_true_top || records_before > 0 && !is_current {
            gaps.push(revisions_before);
        }
    } else if !records.is_empty() {
        gaps.push(RevisionRange::starting_at(FIRST_REVISION));
    }

    PageRecords {
        records,
        gaps: Ranges::new(gaps),
        covered: Ranges::new(covered),
        compacted: walked.compacted,
        ended_revisions: ended_revisions(walked, last_revision),
        leaves: leaf_bounds(spans),
        ..PageRecords::default()
    }
}

/// Returns the revisions whose end lies in a readable leaf. `last_revision` is that of the last
/// record of the B+tree.
fn ended_revisions(walked: &WalkedTree<'_>, last_revision: i64) -> Ranges {
    let mut ranges = Vec::new();
    for span in walked.spans.values().flatten() {
        // This revision can have records in the next leaf. All earlier ones end in this leaf.
        let open_revision = span.next.unwrap_or(span.last).revision.main;
        ranges.push(RevisionRange::new(span.first.revision.main, open_revision - 1));
    }
    if walked.tree.has_end {
        ranges.push(RevisionRange::only(last_revision));
    }
    Ranges::new(ranges)
}

/// Returns the bounds of the leaves, sorted by their first key.
fn leaf_bounds(spans: &Spans) -> Vec<LeafBounds> {
    let mut spans: Vec<_> = spans.values().flatten().collect();
    spans.sort_unstable_by_key(|span| (span.first, span.last));
    let mut leaves: Vec<LeafBounds> = Vec::with_capacity(spans.len());
    for &Span { first, last, .. } in spans {
        let max_last = match leaves.last() {
            Some(previous) => previous.max_last.max(last),
            None => last,
        };
        leaves.push(LeafBounds { first, max_last });
    }
    leaves
}

/// Chooses the best copy of each record. The second list has the number of copies of each record,
/// at the same position.
fn best_copies(mut copies: Vec<RecordCopy<'_>>) -> (Vec<PageRecord<'_>>, Vec<i64>) {
    copies.sort_unstable_by_key(|copy| {
        let rank = (copy.stored.trust, copy.is_in_tree);
        (copy.stored.record.key, Reverse(rank))
    });
    let chosen = copies
        .chunk_by(|one, other| one.stored.record.key == other.stored.record.key)
        .filter_map(|group| {
            let (RecordCopy { stored: best, .. }, others) = group.split_first()?;
            let is_rival = |RecordCopy { stored, .. }: &RecordCopy<'_>| {
                stored.trust == best.trust && stored.record != best.record
            };
            let record = PageRecord {
                record: best.record,
                is_in_tree: group.iter().any(|copy| copy.is_in_tree),
                is_suspect: best.trust < ValueTrust::Overflow || others.iter().any(is_rival),
                origin: RecordOrigin::Pages,
                removal: Removal::None,
            };
            Some((record, group.len() as i64))
        });
    chosen.unzip()
}

/// The number of leaves that span a record, or the change in that number from the previous record.
#[derive(Clone, Copy, Default)]
struct Spanning {
    /// The record lies between the first and the last record of the leaf.
    leaves: i64,
    /// The record lies after the leaf, and before the next key of a branch page.
    extensions: i64,
}

/// Marks a record as removed if more leaves span its key than have a copy of it. `copy_counts[i]`
/// is the number of copies of `records[i]`.
///
/// A leaf that spans a record and lacks it was written after the record's removal. One sweep over
/// the changes at the ends of the leaves counts the spanning leaves of all records.
fn mark_removed(
    records: &mut [PageRecord<'_>],
    copy_counts: &[i64],
    spans: &Spans,
    max_compacted: i64,
) {
    let mut changes = vec![Spanning::default(); records.len() + 1];
    for span in spans.values().flatten() {
        let position = |key| records.partition_point(|stored| stored.record.key < key);
        let first = position(span.first);
        let after_last = position(span.last) + 1;
        let next = span.next.map_or(after_last, position);
        // The leaf covers `first..after_last`, and its extension `after_last..next`.
        for (at, leaves, extensions) in [(first, 1, 0), (after_last, -1, 1), (next, 0, -1)] {
            if let Some(change) = changes.get_mut(at) {
                change.leaves += leaves;
                change.extensions += extensions;
            }
        }
    }
    let mut spanning = Spanning::default();
    for ((record, &copies), change) in records.iter_mut().zip(copy_counts).zip(changes) {
        spanning.leaves += change.leaves;
        spanning.extensions += change.extensions;
        if spanning.leaves > copies {
            record.removal = Removal::ByLeaf;
        } else if spanning.extensions > 0 && record.revision() <= max_compacted {
            record.removal = Removal::ByBranch;
        }
    }
}
