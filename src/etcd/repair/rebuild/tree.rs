//! Walks bucket `key` of one transaction, and finds the revisions that its B+tree has lost.
//!
//! **Invariant.** The keys of the records of a walk rise strictly. A leaf is read only up to its
//! first damaged or unordered record. It counts as lost if it overlaps the records before it, or
//! the key range of the next leaf. Each lost or damaged leaf leaves a gap. So does each jump in
//! the revisions after the last compaction; up to the compaction, a revision can have no records.

use super::leaf::{self, LeafRecord};
use super::ranges::RevisionRange;
use super::root::EtcdRoot;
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

/// An undamaged leaf, or the undamaged beginning of a leaf.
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
        visit(tree.add_part(&part, file.page_size(), root.compacted, &mut records));
    }
    tree
}

impl Tree {
    /// Reads the next part of a B+tree whose last compaction was at `compacted` into `records`.
    pub fn add_part<'l, 'a>(
        &mut self,
        part: &Part<'a>,
        page_size: usize,
        compacted: i64,
        records: &'l mut Vec<LeafRecord<'a>>,
    ) -> Leaf<'l, 'a> {
        let parse_key = |key: Option<&[u8]>| key.and_then(|key| RecordKey::from_bytes(key).ok());
        let from = parse_key(part.from);
        let to = parse_key(part.to);
        records.clear();
        let mut is_whole = part
            .leaf
            .is_some_and(|page| leaf::read(&page, page_size, records));
        // Before the first record `self.last` is `None`, which compares below every key.
        let is_in_place = |stored: &LeafRecord<'_>| {
            self.last < Some(stored.record.key) && to.is_none_or(|to| stored.record.key < to)
        };
        if !records.iter().all(is_in_place) {
            records.clear();
            is_whole = false;
        }
        for stored in records.iter() {
            self.add(stored.record.key, compacted);
        }
        if !is_whole {
            // The gap reaches from the last record that is known, up to the next part.
            let last_read_key = records.last().map(|stored| stored.record.key);
            let first = last_read_key
                .or(from)
                .or(self.last)
                .map_or(FIRST_REVISION, |key| key.revision.main);
            let last = match to {
                Some(to) if to.revision.sub == 0 => to.revision.main - 1,
                Some(to) => to.revision.main,
                None => i64::MAX,
            };
            self.gaps.push(RevisionRange::new(first, last));
            self.damaged_pages.push(part.pgid);
        }
        self.has_end = is_whole;
        Leaf {
            pgid: part.pgid,
            records,
            next: if is_whole { to } else { None },
        }
    }

    /// Notes the next record. After the last compaction every revision has its records.
    fn add(&mut self, key: RecordKey, compacted: i64) {
        let last = self.last.map(|last| last.revision).unwrap_or_default();
        let current = key.revision;
        let expected_sub = if current.main == last.main {
            last.sub.saturating_add(1)
        } else {
            0
        };
        let expected_main = last
            .main
            .max(compacted)
            .max(EMPTY_REVISION)
            .saturating_add(1);
        if expected_main < current.main {
            self.gaps
                .push(RevisionRange::new(expected_main, current.main - 1));
        }
        if current.main > compacted && current.sub > expected_sub {
            self.gaps.push(RevisionRange::only(current.main));
        }
        self.first.get_or_insert(key);
        self.last = Some(key);
    }

    /// Returns the revision of the transaction, if the tree is undamaged.
    pub fn revision(&self, root: &EtcdRoot<'_>) -> i64 {
        self.last
            .map_or(EMPTY_REVISION, |last| last.revision.main)
            .max(root.compacted)
    }
}
