//! Keys that damage has put where no look-up finds them: on a page that belongs to other keys.
//!
//! They are listed and can be read. An edit of such a key would go to another page, and the bucket
//! would have the key twice. So it is refused if the bucket is known to have such keys. A listing
//! or a check finds that out.

use crate::bolt::{Bucket, Element, Result, Snapshot};

/// The keys of a bucket that no look-up finds.
pub struct MisplacedKeys {
    /// The offsets of their elements, in the order of the keys.
    offsets: Vec<u64>,
}

impl MisplacedKeys {
    /// Finds them by a look-up for each key of `bucket`.
    pub fn of(bucket: Bucket<'_>) -> MisplacedKeys {
        let elements = bucket.iter().filter_map(Result::ok);
        let mut displaced: Vec<(&[u8], u64)> = elements
            .filter(|element| matches!(bucket.get(element.key), Ok(None)))
            .map(|element| (element.key, element.offset))
            .collect();
        displaced.sort_unstable();
        let offsets = displaced.into_iter().map(|(_, offset)| offset).collect();
        MisplacedKeys { offsets }
    }

    /// The element with this key, if it is one of them.
    pub fn find<'a>(&self, snapshot: &'a Snapshot, key: &[u8]) -> Option<Element<'a>> {
        let element = |offset| snapshot.element_at(offset).ok();
        let at = self
            .offsets
            .partition_point(|&at| element(at).is_some_and(|e| e.key < key));
        element(*self.offsets.get(at)?).filter(|e| e.key == key)
    }
}
