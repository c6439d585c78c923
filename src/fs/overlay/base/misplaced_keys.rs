//! Misplaced keys: keys that corruption has put on a page where a B+tree search misses them.
//!
//! Such keys are listed and readable. An edit of one would go to another page and duplicate the
//! key, so it is refused once a listing or a check has found that the bucket has misplaced keys.

use crate::bolt::{Bucket, Element, Result, Snapshot};

/// The keys of a bucket that no lookup finds.
pub struct MisplacedKeys {
    /// The offsets of their elements, in the order of the keys.
    offsets: Vec<u64>,
}

impl MisplacedKeys {
    /// Finds the misplaced keys by looking up each key of `bucket`.
    pub fn scan(bucket: Bucket<'_>) -> MisplacedKeys {
        let elements = bucket.iter().filter_map(Result::ok);
        let mut displaced: Vec<(&[u8], u64)> = elements
            .filter(|element| matches!(bucket.get(element.key), Ok(None)))
            .map(|element| (element.key, element.offset))
            .collect();
        displaced.sort_unstable();
        let offsets = displaced.into_iter().map(|(_, offset)| offset).collect();
        MisplacedKeys { offsets }
    }

    /// Returns the element of `key`, if the key is misplaced.
    pub fn find<'a>(&self, snapshot: &'a Snapshot, key: &[u8]) -> Option<Element<'a>> {
        let element = |offset| snapshot.element_at(offset).ok();
        let at = self
            .offsets
            .partition_point(|&at| element(at).is_some_and(|e| e.key < key));
        element(*self.offsets.get(at)?).filter(|e| e.key == key)
    }
}
