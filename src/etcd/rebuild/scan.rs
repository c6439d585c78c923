//! Collects the MVCC records of all pages of a file, whether used or free.
//!
//! etcd never changes a record, so a copy on a free page is as good as the original. Records are
//! only appended, and removed by compaction. So a leaf that has a smaller and a greater revision
//! than a record, and lacks the record, proves that the record was removed.

use std::cmp::Reverse;
use std::collections::{HashMap, HashSet};

use super::leaf::{self, Found, Trust};
use super::root::Root;
use super::tree::{self, FIRST_REVISION, Ranges, Tree};
use crate::bolt::page::Page;
use crate::bolt::raw::{RawFile, children};
use crate::etcd::mvcc::record::{Record, RecordKey};

/// The levels of branch pages that are followed to the last leaf below one.
const MAX_LEVELS: usize = 8;

/// The evidence that a compaction has removed a record.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Removal {
    /// There is none.
    None,
    /// A branch page places the revision in a leaf that lacks it. The leaf could be stale.
    ByBranch,
    /// A leaf has records on both sides of it.
    ByLeaf,
}

/// The best copy of a record.
#[derive(Debug, Clone, Copy)]
pub struct PageRecord<'a> {
    pub record: Record<'a>,
    /// The B+tree of the newest root has the record.
    pub is_in_tree: bool,
    /// The value may be damaged: it has a page of zeros, or copies differ.
    pub is_suspect: bool,
    pub removal: Removal,
}

/// The pages of a file, by kind.
#[derive(Default)]
pub struct Survey<'a> {
    /// The root buckets of all transactions that have left one, newest first.
    pub roots: Vec<Root<'a>>,
    /// The highest revision that a leaf has a record of, or 0.
    pub last_revision: i64,
    leaves: Vec<u64>,
    branches: Vec<u64>,
}

/// The records of a file.
#[derive(Default)]
pub struct PageRecords<'a> {
    /// The records, in revision order.
    pub records: Vec<PageRecord<'a>>,
    /// The revisions of which the B+tree of the newest root may lack records.
    pub gaps: Ranges,
    /// The revisions that some leaf covers.
    pub covered: Ranges,
    /// The revision of the last compaction of that B+tree.
    pub compacted: i64,
}

/// The records that a leaf holds: from `first` to `last`, and none from there up to `next`.
#[derive(Clone, Copy)]
struct Span {
    first: RecordKey,
    last: RecordKey,
    is_whole: bool,
    next: Option<RecordKey>,
}

impl<'a> Survey<'a> {
    /// Reads the header of every page. `tick` is called for each.
    pub fn of(file: &RawFile<'a>, tick: &dyn Fn()) -> Survey<'a> {
        let mut survey = Survey::default();
        for pgid in 0..file.pages() {
            tick();
            let Some(page) = file.page(pgid) else {
                continue;
            };
            let has_records = page
                .key(0)
                .is_ok_and(|key| RecordKey::from_bytes(key).is_ok());
            match has_records {
                true if page.is_leaf() => survey.add_leaf(pgid, &page),
                true => survey.branches.push(pgid),
                false if Root::is_candidate(&page) => survey.roots.extend(Root::read(file, pgid)),
                false => {}
            }
        }
        let roots = &mut survey.roots;
        roots.sort_by_key(|root| {
            Reverse((root.applied, root.compacted, root.is_compaction_finished))
        });
        survey
    }

    fn add_leaf(&mut self, pgid: u64, page: &Page<'_>) {
        self.leaves.push(pgid);
        let last = page
            .count()
            .checked_sub(1)
            .and_then(|last| page.leaf(last).ok());
        // A record that has its revision twice is not the result of a flipped bit.
        if let Some(Ok(Record { key, kv })) = last.as_ref().map(Record::read)
            && (key.is_tombstone || key.revision.main == kv.mod_revision)
        {
            self.last_revision = self.last_revision.max(key.revision.main);
        }
    }

    /// Returns the copies of the record `key` that lie in any leaf.
    pub fn copies(&self, file: &RawFile<'a>, keys: &HashSet<RecordKey>) -> Vec<Found<'a>> {
        let (mut copies, mut found) = (Vec::new(), Vec::new());
        for page in self.leaves.iter().filter_map(|&pgid| file.page(pgid)) {
            leaf::read(&page, file.page_size(), &mut found);
            copies.extend(
                found
                    .drain(..)
                    .filter(|copy| keys.contains(&copy.record.key)),
            );
        }
        copies
    }

    /// Reads all records. `root` is the newest root; no compaction went beyond `max_compacted`.
    pub fn records(
        &self,
        file: &RawFile<'a>,
        root: Option<&Root<'a>>,
        max_compacted: i64,
    ) -> PageRecords<'a> {
        let (mut copies, mut spans) = (Vec::new(), HashMap::new());
        let tree = root.map_or_else(Tree::default, |root| {
            tree::walk(file, root, &mut |leaf| {
                copies.extend(leaf.records.iter().map(|&found| (found, true)));
                let span = Span::of(leaf.records, leaf.next.is_some());
                spans.extend(span.map(|span| {
                    (
                        leaf.pgid,
                        Span {
                            next: leaf.next,
                            ..span
                        },
                    )
                }));
            })
        });
        let (in_tree, first) = (
            copies.len(),
            copies.first().map(|(found, _)| found.record.key),
        );
        let mut found = Vec::new();
        for &pgid in &self.leaves {
            if let Some(page) = file.page(pgid).filter(|_| !spans.contains_key(&pgid)) {
                let is_whole = leaf::read(&page, file.page_size(), &mut found);
                spans.extend(Span::of(&found, is_whole).map(|span| (pgid, span)));
                copies.extend(found.drain(..).map(|found| (found, false)));
            }
        }
        self.extend_spans(file, &mut spans);
        let (mut records, holders) = best_copies(copies);
        mark_removed(&mut records, &holders, &spans, max_compacted);

        with_coverage(records, (root, &tree), (first, in_tree), &spans)
    }

    /// Extends each leaf to the next key of a branch page whose key for it is the leaf's first.
    fn extend_spans(&self, file: &RawFile<'a>, spans: &mut HashMap<u64, Span>) {
        let parse = |&pgid: &u64| {
            let children = children(file.page(pgid)?)?.into_iter();
            let children =
                children.map(|(key, child)| Some((RecordKey::from_bytes(key).ok()?, child)));
            Some((pgid, children.collect::<Option<Vec<_>>>()?))
        };
        let branches: HashMap<u64, Vec<_>> = self.branches.iter().filter_map(parse).collect();
        let pairs = branches
            .values()
            .flat_map(|children| children.iter().zip(children.iter().skip(1)));
        for (&(mut key, mut child), &(next, _)) in pairs {
            for _ in 0..MAX_LEVELS {
                match branches.get(&child).map(Vec::as_slice) {
                    Some([(first, _), .., last]) if *first == key => (key, child) = *last,
                    _ => break,
                }
            }
            if let Some(span) = spans.get_mut(&child)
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
    fn of(records: &[Found<'_>], is_whole: bool) -> Option<Span> {
        Some(Span {
            first: records.first()?.record.key,
            last: records.last()?.record.key,
            is_whole,
            next: None,
        })
    }

    fn revisions(&self) -> (i64, i64) {
        let before_next = self.next.map_or(0, |next| next.revision.main - 1);
        (
            self.first.revision.main,
            self.last.revision.main.max(before_next),
        )
    }
}

/// Adds the gaps of `tree` and the coverage of `spans` to `records`. The tree has `in_tree`
/// records, beginning with `first`.
fn with_coverage<'a>(
    mut records: Vec<PageRecord<'a>>,
    (root, tree): (Option<&Root<'a>>, &Tree),
    (first, in_tree): (Option<RecordKey>, usize),
    spans: &HashMap<u64, Span>,
) -> PageRecords<'a> {
    let revision = root.map_or(1, |root| tree.revision(root));
    let mut gaps = tree.gaps.clone();
    let after_last = tree
        .last
        .map_or(FIRST_REVISION, |last| last.revision.main.saturating_add(1));
    gaps.push((
        if tree.has_end {
            revision.saturating_add(1)
        } else {
            after_last
        },
        i64::MAX,
    ));
    let mut covered: Vec<_> = spans.values().map(Span::revisions).collect();
    if let Some(first) =
        first.filter(|first| !tree.gaps.iter().any(|gap| gap.0 < first.revision.main))
    {
        // A stale root page of bucket `key` looks like a whole B+tree of fewer records.
        let earlier = records.partition_point(|one| one.record.key < first);
        let start = (FIRST_REVISION, first.revision.main - 1);
        let is_current = records.last().map(|last| last.record.key) == tree.last && tree.has_end;
        if earlier < in_tree {
            let earlier = records.iter_mut().take(earlier);
            for record in earlier.filter(|record| record.removal == Removal::None) {
                record.removal = Removal::ByBranch;
            }
            covered.push(start);
        }
        gaps.extend((earlier >= in_tree || earlier > 0 && !is_current).then_some(start));
    } else if let Some(first) = first {
        // Revisions are missing before the first leaf, so the page above it may be stale as well.
        gaps.push((FIRST_REVISION, first.revision.main - 1));
    } else if !records.is_empty() {
        gaps.push((FIRST_REVISION, i64::MAX));
    }
    PageRecords {
        records,
        gaps: Ranges::new(gaps),
        covered: Ranges::new(covered),
        compacted: root.map_or(0, |root| root.compacted),
    }
}

/// Chooses the best copy of each record. Returns the number of its copies, too. The flag of a copy
/// says that it is in the newest B+tree.
fn best_copies(mut copies: Vec<(Found<'_>, bool)>) -> (Vec<PageRecord<'_>>, Vec<i64>) {
    copies.sort_unstable_by_key(|(found, is_in_tree)| {
        (found.record.key, Reverse((found.trust, *is_in_tree)))
    });
    let groups = copies.chunk_by(|one, other| one.0.record.key == other.0.record.key);
    let chosen = groups.filter_map(|group| {
        let (best, _) = group.first()?;
        let mut rivals = group
            .iter()
            .skip(1)
            .filter(|(other, _)| other.trust == best.trust);
        let record = PageRecord {
            record: best.record,
            is_in_tree: group.iter().any(|&(_, is_in_tree)| is_in_tree),
            is_suspect: matches!(best.trust, Trust::ZeroPage(_))
                || rivals.any(|(other, _)| other.record != best.record),
            removal: Removal::None,
        };
        Some((record, group.len() as i64))
    });
    chosen.unzip()
}

/// Marks the records that more leaves span than hold.
fn mark_removed(
    records: &mut [PageRecord<'_>],
    holders: &[i64],
    spans: &HashMap<u64, Span>,
    max_compacted: i64,
) {
    // The changes in the number of leaves, and of extensions of leaves, that span each record.
    let mut steps = vec![(0, 0); records.len() + 1];
    for span in spans.values() {
        let position = |key| records.partition_point(|one| one.record.key < key);
        let (first, after_last) = (position(span.first), position(span.last) + 1);
        let next = span.next.map_or(after_last, position);
        for (at, leaves, extensions) in [(first, 1, 0), (after_last, -1, 1), (next, 0, -1)] {
            if let Some(step) = steps.get_mut(at) {
                *step = (step.0 + leaves, step.1 + extensions);
            }
        }
    }
    let (mut leaves, mut extensions) = (0, 0);
    for ((record, &holders), step) in records.iter_mut().zip(holders).zip(steps) {
        (leaves, extensions) = (leaves + step.0, extensions + step.1);
        if leaves > holders {
            record.removal = Removal::ByLeaf;
        } else if extensions > 0 && record.record.key.revision.main <= max_compacted {
            record.removal = Removal::ByBranch;
        }
    }
}
