//! A concurrent set of page IDs.

use std::sync::OnceLock;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use crate::bolt::pageset::PageSet;

/// Words of one block, each of 64 pages.
const WORDS: usize = 1024;
const BLOCK: u64 = WORDS as u64 * 64;

type Words = Box<[AtomicU64; WORDS]>;

/// A bounded set of page IDs, stored in lazily allocated blocks.
///
/// Relaxed read-modify-write operations suffice: the order in which threads see insertions does not
/// matter, only that each page is new to exactly one thread.
pub(super) struct AtomicPageSet {
    blocks: Vec<OnceLock<Words>>,
}

impl AtomicPageSet {
    /// Creates an empty set for pages below `end`.
    pub(super) fn new(end: u64) -> AtomicPageSet {
        let blocks = end.div_ceil(BLOCK);
        AtomicPageSet { blocks: (0..blocks).map(|_| OnceLock::new()).collect() }
    }

    /// Adds a page; `false` if it was a member already, or is not below the bound.
    pub(super) fn insert(&self, pgid: u64) -> bool {
        let Some(block) = self.blocks.get((pgid / BLOCK) as usize) else {
            return false;
        };
        let words = block.get_or_init(|| Box::new([const { AtomicU64::new(0) }; WORDS]));
        let bit = 1 << (pgid % 64);
        words[(pgid % BLOCK / 64) as usize].fetch_or(bit, Relaxed) & bit == 0
    }

    /// Copies the members into a [`PageSet`].
    pub(super) fn to_set(&self) -> PageSet {
        let mut set = PageSet::new();
        for (n, block) in self.blocks.iter().enumerate() {
            let Some(words) = block.get() else {
                continue;
            };
            for (i, word) in words.iter().enumerate() {
                let mut word = word.load(Relaxed);
                while word != 0 {
                    let bit = u64::from(word.trailing_zeros());
                    set.insert(n as u64 * BLOCK + i as u64 * 64 + bit);
                    word &= word - 1; // clears the lowest set bit
                }
            }
        }
        set
    }
}
