//! The fields of a page, for tests that corrupt them.

use boltfs::bolt::page::HEADER;

use crate::common::build::Build;

/// The size of an element header, in a leaf and in a branch.
const ELEMENT_HEADER: usize = 16;

/// A little-endian number in a page.
#[derive(Clone, Copy)]
pub struct Field {
    /// The offset from the start of the page, in bytes.
    pub offset: usize,
    size: usize,
}

impl Field {
    pub const PAGE_ID: Field = Field::new(0, 8);
    pub const FLAGS: Field = Field::new(8, 2);
    pub const COUNT: Field = Field::new(10, 2);
    pub const OVERFLOW: Field = Field::new(12, 4);
    /// The length of a freelist whose `COUNT` is 0xFFFF.
    pub const LONG_COUNT: Field = Field::new(HEADER, 8);

    const fn new(offset: usize, size: usize) -> Field {
        Field { offset, size }
    }

    fn in_element(index: usize, offset: usize, size: usize) -> Field {
        Field::new(HEADER + ELEMENT_HEADER * index + offset, size)
    }

    pub fn leaf_flags(index: usize) -> Field {
        Field::in_element(index, 0, 4)
    }

    pub fn leaf_pos(index: usize) -> Field {
        Field::in_element(index, 4, 4)
    }

    pub fn leaf_ksize(index: usize) -> Field {
        Field::in_element(index, 8, 4)
    }

    pub fn leaf_vsize(index: usize) -> Field {
        Field::in_element(index, 12, 4)
    }

    pub fn branch_ksize(index: usize) -> Field {
        Field::in_element(index, 4, 4)
    }

    pub fn branch_child(index: usize) -> Field {
        Field::in_element(index, 8, 8)
    }

    /// Overwrites this field of the page `pgid`.
    pub fn set(self, build: &mut Build, pgid: u64, number: u64) {
        build.put(pgid, self.offset, self.size, number);
    }
}
