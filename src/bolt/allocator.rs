//! The page allocator of a write transaction.
//!
//! A transaction may write to pages that a check has proved to be free, and to pages past the
//! high-water mark. It never reuses a page that it frees itself, because the previous state must
//! stay intact until the new meta page is durable. It also avoids pages past the high-water mark
//! that a corrupted page refers to.

use super::pageset::PageSet;
use std::collections::BTreeMap;

/// A first-fit allocator of page runs. If no free run is long enough, it raises the high-water
/// mark.
pub struct Allocator {
    available: PageSet,
    hwm: u64,
    avoid: PageSet,
    /// For each run length, the page below which no such run is free. The bound only rises, because
    /// nothing is returned to `available`, and it also holds for longer runs.
    no_fit_below: BTreeMap<u64, u64>,
}

impl Allocator {
    /// Creates an allocator that uses `available`, then pages from `hwm` on, and skips `avoid`.
    pub fn new(mut available: PageSet, hwm: u64, avoid: PageSet) -> Allocator {
        for (first, count) in avoid.runs() {
            available.remove_run(first, count);
        }
        Allocator { available, hwm, avoid, no_fit_below: BTreeMap::new() }
    }

    /// Returns the high-water mark: the first page that was never allocated.
    pub fn hwm(&self) -> u64 {
        self.hwm
    }

    /// Returns the free pages that remain below the high-water mark.
    pub fn available(&self) -> &PageSet {
        &self.available
    }

    /// Allocates a run of `count` pages (at least one) and returns its first page.
    pub fn allocate(&mut self, count: u64) -> u64 {
        let floors = self.no_fit_below.range(..=count).map(|(_, &page)| page);
        let from = floors.max().unwrap_or(0);
        match self.available.first_fit(count, from) {
            Some(first) => {
                self.available.remove_run(first, count);
                self.no_fit_below.insert(count, first + count);
                first
            }
            None => {
                self.no_fit_below.insert(count, u64::MAX);
                // Move the run past each avoided page that it would contain.
                while let Some(page) = self.avoid.next_from(self.hwm)
                    && page - self.hwm < count
                {
                    self.hwm = page + 1;
                }
                let first = self.hwm;
                self.hwm += count;
                first
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::splitmix::Rng;

    #[test]
    fn the_lowest_fit_is_used_before_the_file_grows() {
        let mut a = Allocator::new([3, 5, 6, 7, 9, 10].into_iter().collect(), 12, PageSet::new());
        assert_eq!(a.allocate(2), 5);
        assert_eq!(a.allocate(1), 3);
        assert_eq!(a.allocate(3), 12);
        assert_eq!(a.allocate(2), 9);
        assert_eq!(a.allocate(2), 15);
        assert_eq!(a.allocate(1), 7);
        assert_eq!(a.allocate(1), 17);
        assert_eq!((a.hwm(), a.available().len()), (18, 0));
    }

    #[test]
    fn avoided_pages_are_skipped() {
        let avoid = [4, 11, 14].into_iter().collect();
        let mut a = Allocator::new([3, 4, 5].into_iter().collect(), 10, avoid);
        assert_eq!([2, 1, 1, 1, 4].map(|count| a.allocate(count)), [12, 3, 5, 15, 16]);
    }

    #[test]
    fn every_allocation_is_the_lowest_fit() {
        let mut rng = Rng::new(7);
        let mut random = |n: u64| rng.next() % n;
        for _ in 0..50 {
            let mut model: PageSet = (0..300).map(|_| 2 + random(500)).collect();
            let mut a = Allocator::new(model.clone(), 600, PageSet::new());
            for _ in 0..120 {
                let count = 1 + random(5);
                let fit = model.first_fit(count, 0);
                let expected = fit.unwrap_or(a.hwm());
                assert_eq!(a.allocate(count), expected);
                model.remove_run(expected, count);
            }
        }
    }
}
