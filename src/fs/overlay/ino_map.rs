//! A hash table for inode numbers, in which the nodes of adjacent keys are adjacent too.
//!
//! A commit visits the staged nodes several times, in key order. With an ordinary hash, each visit of
//! each node would miss the processor's cache. Here a run of 16 numbers shares one random position.

use std::collections::{HashMap, HashSet};
use std::hash::{BuildHasher, Hasher};

use foldhash::fast::RandomState;

use super::ino::Ino;

/// A map from inode numbers.
pub(super) type InoMap<V> = HashMap<Ino, V, RunHashing>;
/// A set of inode numbers.
pub(super) type InoSet = HashSet<Ino, RunHashing>;

/// The bits that give the index of a number in its run.
const INDEX_MASK: u64 = 0xf;
/// The elements of a page are 16 bytes apart, so their numbers differ only above this many bits.
const ELEMENT_BITS: u32 = 4;
/// The standard table takes the position of an entry from the low bits of its hash. It tells the
/// entries at one position apart by the bits from here on.
const TAG_SHIFT: u32 = 57;

/// The hash function of an [`InoMap`].
#[derive(Debug, Clone, Default)]
pub(super) struct RunHashing(RandomState);

impl BuildHasher for RunHashing {
    type Hasher = RunHasher;

    #[inline]
    fn build_hasher(&self) -> RunHasher {
        RunHasher { of_run: self.0.build_hasher(), index: 0 }
    }
}

/// The state of [`RunHashing`] for one number.
pub(super) struct RunHasher {
    of_run: <RandomState as BuildHasher>::Hasher,
    index: u64,
}

impl Hasher for RunHasher {
    #[inline]
    fn write_u64(&mut self, number: u64) {
        let shift = if Ino(number).is_staged() { 0 } else { ELEMENT_BITS };
        self.index = number >> shift & INDEX_MASK;
        self.of_run.write_u64(number & !(INDEX_MASK << shift));
    }

    fn write(&mut self, bytes: &[u8]) {
        self.of_run.write(bytes);
    }

    #[inline]
    fn finish(&self) -> u64 {
        self.of_run.finish().wrapping_add(self.index << TAG_SHIFT | self.index)
    }
}
