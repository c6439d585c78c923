//! Sets of main revisions.

/// The main revisions from `first` up to and including `last`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct RevisionRange {
    /// The first revision.
    pub first: i64,
    /// The last revision; `i64::MAX` if the range has no known end.
    pub last: i64,
}

impl RevisionRange {
    pub(super) fn new(first: i64, last: i64) -> RevisionRange {
        RevisionRange { first, last }
    }

    pub(super) fn only(revision: i64) -> RevisionRange {
        RevisionRange::new(revision, revision)
    }

    pub(super) fn starting_at(first: i64) -> RevisionRange {
        RevisionRange::new(first, i64::MAX)
    }

    pub(super) fn contains(self, revision: i64) -> bool {
        (self.first..=self.last).contains(&revision)
    }

    /// Returns the number of revisions. The range must not be empty.
    pub fn count(self) -> u64 {
        self.last.abs_diff(self.first).saturating_add(1)
    }
}

/// A set of revisions, as sorted ranges that are not empty and do not touch.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Ranges(pub Vec<RevisionRange>);

impl Ranges {
    /// Sorts and joins `ranges`, and drops the empty ones.
    pub fn new(mut ranges: Vec<RevisionRange>) -> Ranges {
        ranges.retain(|range| range.first <= range.last);
        ranges.sort_unstable();
        ranges.dedup_by(|next, range| {
            let touches = next.first <= range.last.saturating_add(1);
            if touches {
                range.last = range.last.max(next.last);
            }
            touches
        });
        Ranges(ranges)
    }

    /// Returns the ranges, in order.
    pub fn into_vec(self) -> Vec<RevisionRange> {
        self.0
    }

    /// Returns the revisions `first..=last`, which may be none.
    pub fn between(first: i64, last: i64) -> Ranges {
        Ranges::new(vec![RevisionRange::new(first, last)])
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns these revisions and those of `range`.
    #[must_use]
    pub fn with(&self, range: RevisionRange) -> Ranges {
        Ranges::new(self.0.iter().copied().chain([range]).collect())
    }

    /// Returns true if a range has a revision in `first..=last`.
    pub fn overlaps(&self, first: i64, last: i64) -> bool {
        let next = self.0.partition_point(|range| range.last < first);
        self.0.get(next).is_some_and(|range| range.first <= last)
    }

    pub fn contains(&self, revision: i64) -> bool {
        self.overlaps(revision, revision)
    }

    /// Returns the revisions that `other` has too.
    #[must_use]
    pub fn intersection(&self, other: &Ranges) -> Ranges {
        self.without(&self.without(other))
    }

    /// Returns the revisions that `other` does not have.
    #[must_use]
    pub fn without(&self, other: &Ranges) -> Ranges {
        let mut rest = Vec::new();
        for &RevisionRange { first, last } in &self.0 {
            let start = other.0.partition_point(|range| range.last < first);
            let cuts = other.0.iter().skip(start);
            // `None` after a cut that reaches to `i64::MAX`.
            let mut from = Some(first);
            for cut in cuts.take_while(|cut| cut.first <= last) {
                if let Some(from) = from {
                    rest.push(RevisionRange::new(from, cut.first.saturating_sub(1)));
                }
                from = cut.last.checked_add(1);
            }
            if let Some(from) = from {
                rest.push(RevisionRange::new(from, last));
            }
        }
        Ranges::new(rest)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn list(pairs: &[(i64, i64)]) -> Vec<RevisionRange> {
        let ranges = pairs.iter().map(|&(first, last)| RevisionRange { first, last });
        ranges.collect()
    }

    #[test]
    fn ranges_are_joined_and_subtracted() {
        let ranges = Ranges::new(list(&[(8, 9), (2, 4), (5, 5), (7, 6), (20, i64::MAX)]));
        assert_eq!(ranges.0, list(&[(2, 5), (8, 9), (20, i64::MAX)]));
        assert!(ranges.overlaps(6, 8) && !ranges.overlaps(6, 7));
        let rest = ranges.without(&Ranges::new(list(&[(3, 3), (5, 8), (30, i64::MAX)])));
        assert_eq!(rest.0, list(&[(2, 2), (4, 4), (9, 9), (20, 29)]));
    }
}
