//! Finds the bucket from which a new bucket was copied.
//!
//! A file system sees a copy only as new directories and files. But the damage that a copy can do,
//! such as a lost sequence or a rounded number, is found only by comparing it with the original.

use std::cell::OnceCell;
use std::collections::{HashMap, VecDeque};
use std::ops::Bound;

use crate::bolt::Result;
use crate::fs::overlay::commit::stored_value::{BaseElement, StagedDir, StoreRules, StoredEntry};
use crate::fs::overlay::ino::Ino;
use crate::fs::overlay::merged::Merged;

/// The bucket of the old tree that a new bucket stands for.
#[derive(Clone, Copy)]
pub(super) struct OriginalBucket {
    pub ino: Ino,
    /// True if the new bucket is at the original's path; false if the two only have the same keys.
    pub is_replaced: bool,
}

/// An original that is open for lookups.
pub(super) struct OriginalDir<'a> {
    pub original: OriginalBucket,
    dir: StagedDir<'a>,
}

impl<'a> OriginalDir<'a> {
    /// Opens `original` in the tree `old`.
    ///
    /// # Errors
    /// The bucket is damaged.
    pub fn open(old: Merged<'a>, original: OriginalBucket, rules: StoreRules<'a>) -> Result<Self> {
        let dir = StagedDir::new(old, original.ino, rules)?;
        Ok(OriginalDir { original, dir })
    }

    /// Returns the entry at `key`. A damaged one counts as missing: the commit does not need it.
    pub fn entry(&self, key: &[u8]) -> StoredEntry<'a> {
        let staged = self.dir.tree.staged.entry(self.original.ino, key);
        let stored = self.dir.stored(key, staged, &mut BaseElement::default());
        stored.unwrap_or(StoredEntry::Nothing)
    }
}

/// The buckets and values near the root of the mounted state. The index is built at its first use.
/// Its size is limited, so that its cost does not grow with the database.
#[derive(Default)]
pub(super) struct BucketIndex(OnceCell<ByKey>);

#[derive(Default)]
struct ByKey {
    buckets_by_first_key: HashMap<Vec<u8>, Vec<Ino>>,
    files_by_key: HashMap<Vec<u8>, Vec<Ino>>,
}

impl BucketIndex {
    /// The maximum number of elements that are read in total.
    const MAX_ELEMENTS: usize = 16_384;
    /// The maximum number of elements that are read from one bucket.
    const MAX_ELEMENTS_PER_BUCKET: usize = 256;
    /// The maximum number of buckets, and of values, that are kept for one key.
    const MAX_CANDIDATES: usize = 16;
    /// The minimum number of keys of a copy. Two buckets can share fewer by chance.
    const MIN_KEYS: usize = 3;

    /// Returns a mounted bucket with exactly the keys of the new bucket `ino`. Of several, returns
    /// the one with the highest sequence.
    pub fn with_same_keys(&self, new: Merged<'_>, ino: Ino) -> Option<OriginalBucket> {
        let keys = || {
            new.staged
                .entries(ino, Bound::Unbounded)
                .map(|(key, _)| key)
        };
        if keys().take(Self::MIN_KEYS).count() < Self::MIN_KEYS {
            return None;
        }
        let index = self.0.get_or_init(|| Self::build(new));
        let first_key = keys().next()?;
        let with_first_key = index.buckets_by_first_key.get(&*first_key)?;
        let candidates = with_first_key.iter().filter_map(|&candidate| {
            let Ok(Some(dir)) = new.base.dir(candidate) else {
                return None;
            };
            let bucket = dir.bucket;
            let mut new_keys = keys();
            let has_all = bucket.iter().all(|element| {
                element.is_ok_and(|element| new_keys.next().as_deref() == Some(element.key))
            });
            (has_all && new_keys.next().is_none()).then(|| (bucket.sequence(), candidate))
        });
        candidates.max().map(|(_, ino)| OriginalBucket {
            ino,
            is_replaced: false,
        })
    }

    /// Returns the values that `key` has in the mounted buckets.
    pub fn values_at<'a>(&self, tree: Merged<'a>, key: &[u8]) -> Vec<&'a [u8]> {
        let index = self.0.get_or_init(|| Self::build(tree));
        let Some(files) = index.files_by_key.get(key) else {
            return Vec::new();
        };
        files
            .iter()
            .filter_map(|&ino| tree.base.element(ino).ok().flatten())
            .map(|element| element.value)
            .collect()
    }

    /// Indexes the base breadth first, within the limits on elements.
    fn build(tree: Merged<'_>) -> ByKey {
        let mut index = ByKey::default();
        let add = |to: &mut HashMap<Vec<u8>, Vec<Ino>>, key: &[u8], ino| {
            let candidates = to.entry(key.to_vec()).or_default();
            if candidates.len() < Self::MAX_CANDIDATES {
                candidates.push(ino);
            }
        };
        let mut queue = VecDeque::from([Ino::ROOT]);
        let mut elements_left = Self::MAX_ELEMENTS;
        while let Some(ino) = queue.pop_front() {
            let Ok(Some(dir)) = tree.base.dir(ino) else {
                continue;
            };
            if let Some(Ok(first)) = dir.bucket.iter().next()
                && !ino.is_root()
            {
                add(&mut index.buckets_by_first_key, first.key, ino);
            }
            let limit = elements_left.min(Self::MAX_ELEMENTS_PER_BUCKET);
            for element in dir.bucket.iter().take(limit).flatten() {
                elements_left -= 1;
                match dir.ino(&element) {
                    Ok(ino) if element.is_bucket() => queue.push_back(ino),
                    Ok(ino) => add(&mut index.files_by_key, element.key, ino),
                    Err(_) => {}
                }
            }
        }
        index
    }
}
