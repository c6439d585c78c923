//! Computes how many pages a B+tree would take after compaction. Only element lengths matter, so
//! nothing is written.

use super::level::{Level, Piece};
use crate::bolt::bucket::BUCKET_HEADER;
use crate::bolt::page::{ELEMENT_SIZE, HEADER};

/// The size of a leaf element. Lengths are in bytes.
struct Leaf {
    key_len: usize,
    value_len: usize,
}

/// An entry of a branch page: the length of its key.
struct Branch(usize);

impl Piece for Leaf {
    const MIN_COUNT: usize = 1;

    fn size(&self) -> usize {
        ELEMENT_SIZE + self.key_len + self.value_len
    }
}

impl Piece for Branch {
    const MIN_COUNT: usize = 2;

    fn size(&self) -> usize {
        ELEMENT_SIZE + self.0
    }
}

/// A bucket that is measured. Its elements come in key order.
pub struct Measure {
    page_size: usize,
    leaves: Level<Leaf>,
    branches: Vec<Level<Branch>>,
    has_bucket: bool,
    pages: u64,
}

/// The size of a bucket after compaction.
pub struct Measured {
    /// Pages of its own; 0 if it would be inline.
    pub pages: u64,
    /// Length in bytes of the value of its element.
    pub value_len: usize,
}

impl Measure {
    /// Starts measuring a bucket with full pages of this size.
    pub fn new(page_size: usize) -> Measure {
        Measure {
            page_size,
            leaves: Level::dense(page_size, page_size),
            branches: Vec::new(),
            has_bucket: false,
            pages: 0,
        }
    }

    /// Adds a sub-bucket with a name and a value of these lengths in bytes.
    pub fn add_bucket(&mut self, name_len: usize, value_len: usize) {
        self.has_bucket = true;
        self.add_key(name_len, value_len);
    }

    /// Adds a key and a value of these lengths in bytes.
    pub fn add_key(&mut self, key_len: usize, value_len: usize) {
        self.leaves.push(Leaf { key_len, value_len });
        while let Some(items) = self.leaves.split_page() {
            self.count_leaf(&items);
        }
    }

    fn count_leaf(&mut self, items: &[Leaf]) {
        self.count_page(items);
        self.push_entry(0, Branch(items.first().map_or(0, |item| item.key_len)));
    }

    fn count_page<T: Piece>(&mut self, pieces: &[T]) {
        let size = HEADER + pieces.iter().map(Piece::size).sum::<usize>();
        self.pages += size.div_ceil(self.page_size) as u64;
    }

    /// Adds an entry to a branch level (0 is just above the leaves), and propagates splits upwards.
    fn push_entry(&mut self, mut level: usize, entry: Branch) {
        let mut entries = vec![entry];
        while !entries.is_empty() {
            if self.branches.len() == level {
                self.branches.push(self.leaves.empty_like());
            }
            let mut above = Vec::new();
            for entry in entries {
                self.branches[level].push(entry);
                while let Some(full) = self.branches[level].split_page() {
                    self.count_page(&full);
                    // A page's entry in its parent has the page's first key.
                    if let Some(first) = full.into_iter().next() {
                        above.push(first);
                    }
                }
            }
            level += 1;
            entries = above;
        }
    }

    /// Ends the bucket. `may_be_inline` is false for the root bucket.
    pub fn finish(mut self, may_be_inline: bool) -> Measured {
        let is_one_page = self.branches.is_empty() && self.leaves.is_one_page();
        let size = self.leaves.size();
        if may_be_inline && is_one_page && !self.has_bucket && size <= self.page_size / 4 {
            let value_len = BUCKET_HEADER + size;
            return Measured { pages: 0, value_len };
        }
        for items in self.leaves.flush() {
            self.count_leaf(&items);
        }
        let mut level = 0;
        while level < self.branches.len() {
            let is_top = level + 1 == self.branches.len();
            let entries = &mut self.branches[level];
            if is_top && entries.len() == 1 {
                break; // The only page below is the root.
            }
            for entries in entries.flush() {
                self.count_page(&entries);
                if let Some(first) = entries.into_iter().next() {
                    self.push_entry(level + 1, first);
                }
            }
            level += 1;
        }
        Measured { pages: self.pages, value_len: BUCKET_HEADER }
    }
}
