//! Caches of rendered values, and the kernel's caches: read-ahead and invalidation.

use std::borrow::Cow;
use std::collections::{HashMap, HashSet, VecDeque};
use std::sync::Arc;

use crate::bolt::Element;
use crate::fs::overlay::{Form, Ino};
use crate::host::sync::Mutex;

// A cache of the rendered text of large values, which the kernel reads in chunks.

/// Values up to this length, in bytes, are rendered for each read. That is cheaper than a cache
/// lookup, even if deep nesting expands one to 2 MiB of text.
const MAX_UNCACHED_VALUE: usize = 4 << 10;
/// Texts up to this length, in bytes, are not cached: they are read in one or two chunks.
const MAX_UNCACHED_TEXT: usize = 64 << 10;
/// Cache capacity in bytes.
const TEXT_CAPACITY: usize = 16 << 20;

/// The most recently read large texts.
#[derive(Default)]
pub struct TextCache {
    /// Oldest first.
    texts: Mutex<Vec<(TextId, Arc<[u8]>)>>,
    /// Objects whose size was reported and that have not been read since.
    listing_cache: ListingCache,
    /// The decoded text of the most recently requested edited value.
    edited: Mutex<Option<(EditId, Arc<[u8]>)>>,
}

/// A file, and the version of the staged tree.
type EditId = (Ino, u64);

/// Identifies the rendering of a stored value.
#[derive(PartialEq, Eq)]
struct TextId {
    form: Form,
    /// The offset of the value in the database, in bytes.
    offset: u64,
    len: usize,
}

impl TextId {
    fn of(element: &Element<'_>, form: Form) -> TextId {
        TextId { form, offset: element.value_offset, len: element.value.len() }
    }
}

impl TextCache {
    /// Returns the rendered length in bytes of the value of `element`.
    pub fn len(&self, element: &Element<'_>, form: Form) -> u64 {
        if element.value.len() > MAX_UNCACHED_VALUE
            && let Some(text) = self.get(element, form)
        {
            return text.len() as u64;
        }
        if !form.is_costly() {
            return form.shown_len(element.value);
        }
        let key = (form, element.value_offset);
        if let Some(len) = self.listing_cache.len(key) {
            return len as u64;
        }
        let text = form.shown(element.value);
        let len = text.len() as u64;
        if let Cow::Owned(text) = text {
            self.listing_cache.put(key, text);
        }
        len
    }

    /// Passes the bytes `[offset, offset + size)` of the rendered value of `element` to `reply`.
    pub fn read<T>(
        &self,
        element: &Element<'_>,
        form: Form,
        offset: u64,
        size: usize,
        reply: impl FnOnce(&[u8]) -> T,
    ) -> T {
        let value = element.value;
        if value.len() > MAX_UNCACHED_VALUE
            && let Some(text) = self.get(element, form)
        {
            return reply(slice_for_read(&text, offset, size));
        }
        let listed_text = if form.is_costly() {
            self.listing_cache.take((form, element.value_offset))
        } else {
            None
        };
        match listed_text.map_or_else(|| form.shown(value), Cow::Owned) {
            Cow::Borrowed(bytes) => reply(slice_for_read(bytes, offset, size)),
            Cow::Owned(text) => {
                let answer = reply(slice_for_read(&text, offset, size));
                if value.len() > MAX_UNCACHED_VALUE && text.len() > MAX_UNCACHED_TEXT {
                    self.put(element, form, text.into());
                }
                answer
            }
        }
    }

    /// Returns the text that [`put_edited`](Self::put_edited) cached for `id`.
    pub fn edited(&self, id: EditId) -> Option<Arc<[u8]>> {
        let cached = self.edited.lock();
        cached.as_ref().filter(|(cached_id, _)| *cached_id == id).map(|(_, text)| Arc::clone(text))
    }

    /// Caches the decoded text of one edited value, since it is read in chunks.
    pub fn put_edited(&self, id: EditId, text: &Arc<[u8]>) {
        *self.edited.lock() = Some((id, Arc::clone(text)));
    }

    fn get(&self, element: &Element<'_>, form: Form) -> Option<Arc<[u8]>> {
        let key = TextId::of(element, form);
        let texts = self.texts.lock();
        texts.iter().rev().find(|(k, _)| *k == key).map(|(_, text)| text.clone())
    }

    fn put(&self, element: &Element<'_>, form: Form, text: Arc<[u8]>) {
        let key = TextId::of(element, form);
        let mut texts = self.texts.lock();
        texts.retain(|(k, _)| *k != key);
        texts.push((key, text));
        // The latest text stays whatever its length, or reading it in pieces would take quadratic
        // time.
        let mut total_bytes: usize = texts.iter().map(|(_, text)| text.len()).sum();
        while total_bytes > TEXT_CAPACITY && texts.len() > 1 {
            let (_, oldest) = texts.remove(0);
            total_bytes -= oldest.len();
        }
    }
}

/// Returns the part of `bytes` that a read of `size` bytes at `offset` covers.
pub fn slice_for_read(bytes: &[u8], offset: u64, size: usize) -> &[u8] {
    let start = usize::try_from(offset).unwrap_or(usize::MAX).min(bytes.len());
    let end = start.saturating_add(size).min(bytes.len());
    &bytes[start..end]
}

// A cache of the rendered text of recently listed objects.
//
// A listing includes file sizes, so it has to render each object. Programs usually read the files
// next (`grep -r`, `cp -r`), and the cache saves rendering them again.

/// Cache capacity in bytes.
const LISTING_CAPACITY: usize = 16 << 20;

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
        while texts.bytes > LISTING_CAPACITY || texts.has_many_stale_keys() {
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

// Entries of the kernel's caches that a discard or a commit has made stale.

/// The directory entries and inodes to invalidate in the kernel.
#[derive(Debug, Default)]
pub struct Invalidations {
    /// Directory entries, as parent inode and name.
    pub names: Vec<(Ino, Vec<u8>)>,
    /// Inodes.
    pub nodes: HashSet<Ino>,
}

#[cfg(test)]
mod tests {
    use super::*;

    fn element(value: &[u8]) -> Element<'_> {
        Element { flags: 0, key: b"key", value, offset: 0, value_offset: 0 }
    }

    #[test]
    fn a_long_value_is_shown_once_for_all_its_pieces() {
        let value = format!("[{}1]", "1,".repeat(MAX_UNCACHED_TEXT)).into_bytes();
        let whole = Form::Text.shown(&value).into_owned();
        assert!(whole.len() > value.len());
        let cache = TextCache::default();
        let mut pieces = Vec::new();
        let mut first = None;
        for offset in (0..whole.len()).step_by(MAX_UNCACHED_TEXT / 2) {
            cache.read(
                &element(&value),
                Form::Text,
                offset as u64,
                MAX_UNCACHED_TEXT / 2,
                |bytes| {
                    pieces.extend_from_slice(bytes);
                    if offset > 0 {
                        // The text's address must not change between reads.
                        let start = bytes.as_ptr() as usize - offset;
                        assert_eq!(*first.get_or_insert(start), start);
                    }
                },
            );
        }
        assert!(pieces == whole);
        assert_eq!(cache.len(&element(&value), Form::Text), whole.len() as u64);
    }

    #[test]
    fn a_text_is_kept_by_its_own_length() {
        let cache = TextCache::default();
        // Deep inside brackets each short line is indented far.
        let deep = |lines: usize| {
            let lines = vec!["1"; lines].join(",");
            format!("{0}{lines}{1}", "[".repeat(400), "]".repeat(400)).into_bytes()
        };
        let long = deep(5000);
        let short = vec![b'['; 60_000];
        for (value, kept) in [(&long, true), (&short, false)] {
            let len = Form::Text.shown_len(value);
            assert_eq!(len > MAX_UNCACHED_TEXT as u64, kept);
            assert_eq!(cache.read(&element(value), Form::Text, 0, 10, <[u8]>::len), 10);
            assert_eq!(
                cache.get(&element(value), Form::Text).map(|text| text.len() as u64),
                kept.then_some(len)
            );
            assert_eq!(cache.len(&element(value), Form::Text), len);
            let end = cache.read(&element(value), Form::Text, len - 3, 10, <[u8]>::len);
            assert_eq!(end, 3);
        }
    }

    #[test]
    fn the_latest_texts_are_kept_once() {
        let listed = ListingCache::default();
        for number in 0..100 {
            listed.put((Form::Text, number), vec![b'x'; LISTING_CAPACITY / 10]);
        }
        let kept = (0..100).filter(|&number| listed.take((Form::Text, number)).is_some());
        assert_eq!(kept.collect::<Vec<_>>(), Vec::from_iter(90..100));
        let texts = listed.0.lock();
        assert_eq!((texts.bytes, texts.by_key.len()), (0, 0));
    }
}
