//! Keeps the texts of objects that were listed a moment ago.
//!
//! A listing tells the length of each file, so an object has to be printed for it. Who lists a
//! directory mostly reads its files next (`grep -r`, `cp -r`): they need not be printed again.

use crate::overlay::Form;
use crate::sync::Mutex;
use std::collections::{HashMap, VecDeque};

/// Most bytes that are kept.
const MOST: usize = 16 << 20;

/// How an object is shown, and where its value lies in the database.
type Key = (Form, u64);

/// The texts that were listed last.
#[derive(Default)]
pub struct ListingCache(Mutex<Texts>);

#[derive(Default)]
struct Texts {
    by_key: HashMap<Key, Vec<u8>>,
    /// In the order in which they came; some were taken since.
    order: VecDeque<Key>,
    bytes: usize,
}

impl ListingCache {
    /// Keeps the text of an object, and forgets the oldest ones.
    pub fn put(&self, key: Key, text: Vec<u8>) {
        let texts = &mut *self.0.lock();
        texts.bytes += text.len();
        texts.order.push_back(key);
        if let Some(before) = texts.by_key.insert(key, text) {
            texts.bytes -= before.len();
        }
        while texts.bytes > MOST || texts.order.len() > 2 * texts.by_key.len() + 64 {
            let Some(oldest) = texts.order.pop_front() else {
                return;
            };
            if let Some(text) = texts.by_key.remove(&oldest) {
                texts.bytes -= text.len();
            }
        }
    }

    /// Length in bytes of a text that is kept.
    pub fn len(&self, key: Key) -> Option<usize> {
        self.0.lock().by_key.get(&key).map(Vec::len)
    }

    /// Takes a text out: the kernel keeps what it has read.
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
            listed.put((Form::Text, number), vec![b'x'; MOST / 10]);
        }
        let kept = (0..100).filter(|&number| listed.take((Form::Text, number)).is_some());
        assert_eq!(kept.collect::<Vec<_>>(), Vec::from_iter(90..100));
        let texts = listed.0.lock();
        assert_eq!((texts.bytes, texts.by_key.len()), (0, 0));
    }
}
