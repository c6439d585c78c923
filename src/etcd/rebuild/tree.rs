//! Walks bucket `key` of one transaction, and finds the revisions that its B+tree has lost.

use super::leaf::{self, Found};
use super::root::Root;
use crate::bolt::raw::{Part, RawFile};
use crate::etcd::mvcc::record::RecordKey;

/// Inclusive ranges of main revisions, sorted and disjoint.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Ranges(pub Vec<(i64, i64)>);

impl Ranges {
    /// Sorts and joins `ranges`, and drops the empty ones.
    pub fn new(mut ranges: Vec<(i64, i64)>) -> Ranges {
        ranges.retain(|(first, last)| first <= last);
        ranges.sort_unstable();
        ranges.dedup_by(|next, range| {
            let touches = next.0 <= range.1.saturating_add(1);
            if touches {
                range.1 = range.1.max(next.1);
            }
            touches
        });
        Ranges(ranges)
    }

    /// Returns these revisions and those of `range`.
    #[must_use]
    pub fn with(&self, range: (i64, i64)) -> Ranges {
        Ranges::new(self.0.iter().copied().chain([range]).collect())
    }

    /// Returns true if a range has a revision in `first..=last`.
    pub fn overlaps(&self, first: i64, last: i64) -> bool {
        let next = self.0.partition_point(|range| range.1 < first);
        self.0.get(next).is_some_and(|range| range.0 <= last)
    }

    /// Returns the revisions that `other` does not have.
    #[must_use]
    pub fn without(&self, other: &Ranges) -> Ranges {
        let mut rest = Vec::new();
        for &(first, last) in &self.0 {
            let start = other.0.partition_point(|range| range.1 < first);
            let mut from = Some(first);
            for cut in other.0.iter().skip(start).take_while(|cut| cut.0 <= last) {
                rest.extend(from.map(|from| (from, cut.0.saturating_sub(1))));
                from = cut.1.checked_add(1);
            }
            rest.extend(from.map(|from| (from, last)));
        }
        Ranges::new(rest)
    }
}

/// The first revision that can have a record. An empty etcd is at revision 1.
pub const FIRST_REVISION: i64 = 2;

/// The result of a walk.
#[derive(Debug, Clone, Default)]
pub struct Tree {
    /// The pages that are missing, damaged or stale.
    pub damaged_pages: Vec<u64>,
    /// The revisions whose records may be missing.
    pub gaps: Vec<(i64, i64)>,
    /// The first record.
    pub first: Option<RecordKey>,
    /// The last record.
    pub last: Option<RecordKey>,
    /// The last leaf is readable.
    pub has_end: bool,
}

/// An undamaged leaf, or the undamaged beginning of a leaf.
pub struct Leaf<'l, 'a> {
    pub pgid: u64,
    pub records: &'l [Found<'a>],
    /// The first record of the next leaf, if this one is undamaged and not the last.
    pub next: Option<RecordKey>,
}

/// Calls `visit` for each readable leaf of bucket `key`, in revision order.
pub fn walk<'a>(file: &RawFile<'a>, root: &Root<'a>, visit: &mut dyn FnMut(Leaf<'_, 'a>)) -> Tree {
    let (mut tree, mut records) = (Tree::default(), Vec::new());
    file.walk_bucket(&root.records, &mut |part| {
        let (page_size, compacted) = (file.page_size(), root.compacted);
        visit(tree.add_part(&part, page_size, compacted, &mut records));
        true
    });
    tree
}

impl Tree {
    /// Reads the next part of a B+tree whose last compaction was at `compacted` into `records`.
    pub fn add_part<'l, 'a>(
        &mut self,
        part: &Part<'a>,
        page_size: usize,
        compacted: i64,
        records: &'l mut Vec<Found<'a>>,
    ) -> Leaf<'l, 'a> {
        let bound = |key: Option<&[u8]>| key.and_then(|key| RecordKey::from_bytes(key).ok());
        let (from, to) = (bound(part.from), bound(part.to));
        records.clear();
        let mut is_whole = (part.leaf).is_some_and(|page| leaf::read(&page, page_size, records));
        let is_in_place = |found: &Found<'_>| {
            self.last < Some(found.record.key) && to.is_none_or(|to| found.record.key < to)
        };
        if !records.iter().all(is_in_place) {
            records.clear();
            is_whole = false;
        }
        for found in records.iter() {
            self.add(found.record.key, compacted);
        }
        if !is_whole {
            let first = records.last().map(|found| found.record.key).or(from);
            let last = to.map(|to| to.revision.main - i64::from(to.revision.sub == 0));
            let first = first.or(self.last);
            let first = first.map_or(FIRST_REVISION, |first| first.revision.main);
            self.gaps.push((first, last.unwrap_or(i64::MAX)));
            self.damaged_pages.push(part.pgid);
        }
        self.has_end = is_whole;
        Leaf {
            pgid: part.pgid,
            records,
            next: to.filter(|_| is_whole),
        }
    }

    /// Notes the next record. After the last compaction every revision has its records.
    fn add(&mut self, key: RecordKey, compacted: i64) {
        let (last, now) = (
            self.last.map(|last| last.revision).unwrap_or_default(),
            key.revision,
        );
        let expected_sub = if now.main == last.main {
            last.sub.saturating_add(1)
        } else {
            0
        };
        let first = last
            .main
            .max(compacted)
            .saturating_add(1)
            .max(FIRST_REVISION);
        if first < now.main {
            self.gaps.push((first, now.main - 1));
        }
        if now.main > compacted && now.sub > expected_sub {
            self.gaps.push((now.main, now.main));
        }
        self.first.get_or_insert(key);
        self.last = Some(key);
    }

    /// Returns the revision of the transaction, if the tree is undamaged.
    pub fn revision(&self, root: &Root<'_>) -> i64 {
        let last = self.last.map_or(1, |last| last.revision.main);
        last.max(root.compacted)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ranges_are_joined_and_subtracted() {
        let ranges = Ranges::new(vec![(8, 9), (2, 4), (5, 5), (7, 6), (20, i64::MAX)]);
        assert_eq!(ranges.0, [(2, 5), (8, 9), (20, i64::MAX)]);
        assert!(ranges.overlaps(6, 8) && !ranges.overlaps(6, 7));
        let rest = ranges.without(&Ranges::new(vec![(3, 3), (5, 8), (30, i64::MAX)]));
        assert_eq!(rest.0, [(2, 2), (4, 4), (9, 9), (20, 29)]);
    }
}
