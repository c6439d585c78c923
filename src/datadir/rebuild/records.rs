//! The MVCC records that the pages of a file have, and the evidence of their removal.

use super::ranges::Ranges;
use crate::etcd::mvcc::record::{Record, RecordKey};
use crate::etcd::revision::Revision;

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
    /// Nothing suggests a removal.
    None,
    /// A branch page places the revision in a leaf that lacks it. The leaf could be stale.
    ByBranch,
    /// A leaf has an earlier and a later record, and lacks this one.
    ByLeaf,
    /// The record is removed, but perhaps for a lost update, not for a deletion. A snapshot has the
    /// key, so the record stands in for that update.
    Unexplained,
}

/// The best copy of a record.
#[derive(Debug, Clone, Copy)]
pub struct PageRecord<'a> {
    pub record: Record<'a>,
    /// The B+tree of the newest root has the record.
    pub is_in_tree: bool,
    /// The value may be damaged: it has a page of zeros or a bad sector, or copies differ.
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
    /// The revisions whose end lies in a readable leaf. They do not continue in a lost leaf.
    pub ended_revisions: Ranges,
    /// The bounds of all leaves, sorted by their first key.
    pub leaves: Vec<LeafBounds>,
    /// The keys of all branch pages, sorted. Each is the key of a record that has existed.
    pub branch_keys: Vec<RecordKey>,
}

/// An element of [`PageRecords::leaves`].
pub struct LeafBounds {
    /// The first key of this leaf.
    pub first: RecordKey,
    /// The highest last key of this leaf and of all leaves before it in the list. Old and new
    /// leaves overlap; with this running maximum, one lookup tells whether any leaf spans a key.
    pub max_last: RecordKey,
}

impl<'a> PageRecords<'a> {
    /// Returns the record of `revision`.
    pub fn get(&self, revision: Revision) -> Option<&PageRecord<'a>> {
        let revision_of = |stored: &PageRecord<'_>| stored.record.key.revision;
        let position = self.records.binary_search_by_key(&revision, revision_of);
        self.records.get(position.ok()?)
    }

    /// Explains why no page has the record `key`. Returns true if a compaction has removed it, and
    /// false if it may have been on a lost page.
    pub fn is_removed(&self, key: RecordKey) -> bool {
        let after = self.leaves.partition_point(|leaf| leaf.first <= key);
        let leaf = after.checked_sub(1).and_then(|at| self.leaves.get(at));
        let is_spanned_by_leaf = leaf.is_some_and(|leaf| key <= leaf.max_last);
        is_spanned_by_leaf || !self.gaps.contains(key.revision.main)
    }

    /// Returns true if a branch page has a key with the same main revision as `revision`, and a
    /// higher sub revision.
    pub fn is_continued(&self, revision: Revision) -> bool {
        let position = self.branch_keys.partition_point(|key| key.revision <= revision);
        let next = self.branch_keys.get(position);
        next.is_some_and(|next| next.revision.main == revision.main)
    }

    /// Returns the highest revision in the keys of the branch pages, or 0.
    pub fn last_branch_revision(&self) -> i64 {
        self.branch_keys.last().map_or(0, |key| key.revision.main)
    }
}
