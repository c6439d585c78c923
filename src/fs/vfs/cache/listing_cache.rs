//! A cache of the rendered text of recently listed objects.
//!
//! A listing includes file sizes, so it has to render each object. Programs usually read the files
//! next (`grep -r`, `cp -r`), and the cache saves rendering them again.

use std::collections::{HashMap, VecDeque};

use crate::fs::overlay::Form;
use crate::host::sync::Mutex;

/// Cache capacity in bytes.
const CAPACITY: usize = 16 << 20;

/// The number of stale keys that `Texts::order` may have, in addition to one for each text.
const ORDER_SLACK: usize = 64;

/// The form of an object, and the offset of its value in the database.
type Key = (Form, u64);

/// The most recently listed texts.
#[derive(Default)]
pub struct ListingCache(Mutex<Texts>);

#[derive(Default)]
struct Texts {
    by_key: HashMap<Key, Vec<u8>>,
    /// Insertion order. May include keys that were taken since.
    order: VecDeque<Key>,
    bytes: usize,
}

impl Texts {
    /// Returns true if `order` has too many keys of texts that were taken.
    fn has_many_stale_keys(&self) -> bool {
        let max_stale_keys = self.by_key.len() + ORDER_SLACK;
        self.order.len() > self.by_key.len() + max_stale_keys
    }
}

impl ListingCache {
    /// Caches the text of an object and evicts the oldest texts.
    pub fn put(&self, key: Key, text: Vec<u8>) {
        let texts = &mut *self.0.lock();
        texts.bytes += text.len();
        texts.order.push_back(key);
        if let Some(replaced_text) = texts.by_key.insert(key, text) {
            texts.bytes -= replaced_text.len();
        }
        while texts.bytes > CAPACITY || texts.has_many_stale_keys() {
            let Some(oldest) = texts.order.pop_front() else {
                return;
            };
            if let Some(text) = texts.by_key.remove(&oldest) {
                texts.bytes -= text.len();
            }
        }
    }

    /// Returns the length in bytes of a cached text.
    pub fn len(&self, key: Key) -> Option<usize> {
        self.0.lock().by_key.get(&key).map(Vec::len)
    }

    /// Removes and returns a text. After a read, the kernel's page cache holds it.
    pub fn take(&self, key: Key) -> Option<Vec<u8>> {
        let texts = &mut *self.0.lock();
        let text = texts.by_key.remove(&key)?;
        texts.bytes -= text.len();
        Some(text)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_latest_texts_are_kept_once() {
        let listed = ListingCache::default();
        for number in 0..100 {
            listed.put((Form::Text, number), vec![b'x'; CAPACITY / 10]);
        }
        let kept = (0..100).filter(|&number| listed.take((Form::Text, number)).is_some());
        assert_eq!(kept.collect::<Vec<_>>(), Vec::from_iter(90..100));
        let texts = listed.0.lock();
        assert_eq!((texts.bytes, texts.by_key.len()), (0, 0));
    }
}
