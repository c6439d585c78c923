//! The MVCC records that the pages of a file have, and the evidence of their removal.

use super::ranges::Ranges;
use crate::etcd::mvcc::record::{Record, RecordKey, Revision};

/// The files that have a record.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RecordOrigin {
    Pages,
    Snapshot,
    Both,
}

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
    pub origin: RecordOrigin,
    pub removal: Removal,
}

impl PageRecord<'_> {
    /// Returns the main revision.
    pub fn revision(&self) -> i64 {
        self.record.key.revision.main
    }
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
    /// The B+tree has earlier versions of lost branch pages.
    pub is_grafted: bool,
    /// The revisions whose last record a leaf shows to be the last.
    pub closed: Ranges,
    /// The first and the last key of each leaf, sorted. Each last key is the highest so far.
    pub leaves: Vec<(RecordKey, RecordKey)>,
    /// The keys of all branch pages, sorted. Each is that of a record.
    pub named: Vec<RecordKey>,
}

impl<'a> PageRecords<'a> {
    /// Returns the record of `revision`.
    pub fn get(&self, revision: Revision) -> Option<&PageRecord<'a>> {
        let revision_of = |stored: &PageRecord<'_>| stored.record.key.revision;
        let found = self.records.binary_search_by_key(&revision, revision_of);
        self.records.get(found.ok()?)
    }

    /// Returns true if a leaf or the B+tree shows that a record that no page has was removed.
    pub fn is_removed(&self, key: RecordKey) -> bool {
        let after = self.leaves.partition_point(|&(first, _)| first <= key);
        let leaf = after.checked_sub(1).and_then(|at| self.leaves.get(at));
        leaf.is_some_and(|&(_, last)| key <= last) || !self.gaps.contains(key.revision.main)
    }

    /// Returns true if a branch page names a later record of the same main revision.
    pub fn is_continued(&self, revision: Revision) -> bool {
        let next = self.named.partition_point(|key| key.revision <= revision);
        let next = self.named.get(next);
        next.is_some_and(|next| next.revision.main == revision.main)
    }

    /// Returns the highest revision that a branch page names, or 0.
    pub fn highest(&self) -> i64 {
        self.named.last().map_or(0, |key| key.revision.main)
    }
}
