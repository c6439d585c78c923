//! A bitmap set of elements.

use crate::bolt::page::{ELEMENT_SIZE, Element};
use crate::bolt::pageset::PageSet;

/// A set of elements, identified by the file offsets of their headers.
#[derive(Default)]
pub(super) struct ElementSet(PageSet);

impl ElementSet {
    /// Maps an offset to a bit number, which is unique because headers do not overlap.
    fn bit_index(offset: u64) -> u64 {
        offset / ELEMENT_SIZE as u64
    }

    /// Adds the element whose header lies at `offset` of the file, in bytes.
    pub fn insert(&mut self, offset: u64) {
        self.0.insert(ElementSet::bit_index(offset));
    }

    /// Returns true if the element is a member.
    pub fn contains(&self, element: &Element<'_>) -> bool {
        self.has_offset(element.offset)
    }

    /// Returns true if the element whose header lies at `offset` is a member.
    pub fn has_offset(&self, offset: u64) -> bool {
        self.0.contains(ElementSet::bit_index(offset))
    }
}
