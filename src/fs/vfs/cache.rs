//! Caches of rendered values, and the kernel's caches: read-ahead and invalidation.

use std::borrow::Cow;
use std::collections::{HashMap, HashSet, VecDeque};
use std::ops::Range;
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
/// Cache capacity in bytes. The texts that are being read may exceed it.
const TEXT_CAPACITY: usize = 16 << 20;
/// A text whose reader has not returned while this many others were rendered counts as abandoned.
/// The file system is not told when a file is closed.
const MAX_IDLE_RENDERINGS: usize = 16;

/// The most recently read large texts.
#[derive(Default)]
pub struct TextCache {
    /// The least recently read first.
    texts: Mutex<Vec<CachedText>>,
    /// Objects whose size was reported and that have not been read since.
    listing_cache: ListingCache,
}

/// A file, and the version of the staged tree.
type EditId = (Ino, u64);

/// Identifies a text.
#[derive(Clone, Copy, PartialEq, Eq)]
enum TextId {
    /// The rendering of the stored value of `len` bytes at `offset` of the database.
    Stored { form: Form, offset: u64, len: usize },
    /// The decoded text of an edited value.
    Edited(EditId),
}

impl TextId {
    fn of(element: &Element<'_>, form: Form) -> TextId {
        TextId::Stored { form, offset: element.value_offset, len: element.value.len() }
    }
}

/// The result of rendering a value.
#[derive(Clone)]
enum RenderedText {
    Rendered(Arc<[u8]>),
    /// The text is the value itself, which has this length. Finding that out can take as long as a
    /// rendering.
    AsStored(usize),
}

impl RenderedText {
    fn bytes<'a>(&'a self, value: &'a [u8]) -> &'a [u8] {
        match self {
            RenderedText::Rendered(text) => text,
            RenderedText::AsStored(_) => value,
        }
    }

    fn len(&self) -> u64 {
        match self {
            RenderedText::Rendered(text) => text.len() as u64,
            RenderedText::AsStored(len) => *len as u64,
        }
    }

    /// Returns the bytes that the text takes of the capacity. The minimum bounds the number of
    /// texts.
    fn weight(&self) -> usize {
        match self {
            RenderedText::Rendered(text) => text.len().max(MAX_UNCACHED_TEXT),
            RenderedText::AsStored(_) => MAX_UNCACHED_TEXT,
        }
    }
}

/// Invariant: a text that had to be rendered for a read past its start stays until its end is read,
/// or it is abandoned. Otherwise files that are read in turns would evict each other, and each read
/// would render a whole value. A program that reads only the start of files pins nothing.
struct CachedText {
    id: TextId,
    text: RenderedText,
    is_pinned: bool,
    /// Number of texts that were cached since this one was last read.
    idle_renderings: usize,
}

/// Returns the bytes of a text that a read asks for.
fn read_range(offset: u64, size: usize) -> Range<u64> {
    offset..offset.saturating_add(size as u64)
}

impl TextCache {
    /// Returns the rendered length in bytes of the value of `element`.
    pub fn len(&self, element: &Element<'_>, form: Form) -> u64 {
        if element.value.len() > MAX_UNCACHED_VALUE
            && let Some(text) = self.get(TextId::of(element, form), 0..0)
        {
            return text.len();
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
        let id = TextId::of(element, form);
        if value.len() > MAX_UNCACHED_VALUE
            && let Some(text) = self.get(id, read_range(offset, size))
        {
            return reply(slice_for_read(text.bytes(value), offset, size));
        }
        let listed_text = if form.is_costly() {
            self.listing_cache.take((form, element.value_offset))
        } else {
            None
        };
        let text = listed_text.map_or_else(|| form.shown(value), Cow::Owned);
        let answer = reply(slice_for_read(&text, offset, size));
        if value.len() > MAX_UNCACHED_VALUE && text.len() > MAX_UNCACHED_TEXT {
            let text = match text {
                Cow::Owned(text) => RenderedText::Rendered(text.into()),
                Cow::Borrowed(text) if std::ptr::eq(text, value) => {
                    RenderedText::AsStored(value.len())
                }
                Cow::Borrowed(_) => return answer,
            };
            self.put(id, text, read_range(offset, size));
        }
        answer
    }

    /// Returns the decoded text of an edited value, for a read of `size` bytes at `offset`. Calls
    /// `decode` unless the text is cached.
    pub fn edited<E>(
        &self,
        id: EditId,
        offset: u64,
        size: usize,
        decode: impl FnOnce() -> Result<Vec<u8>, E>,
    ) -> Result<Arc<[u8]>, E> {
        let id = TextId::Edited(id);
        if let Some(RenderedText::Rendered(text)) = self.get(id, read_range(offset, size)) {
            return Ok(text);
        }
        let text: Arc<[u8]> = decode()?.into();
        self.put(id, RenderedText::Rendered(Arc::clone(&text)), read_range(offset, size));
        Ok(text)
    }

    /// Returns a cached text, of which the caller reads the bytes `read`.
    fn get(&self, id: TextId, read: Range<u64>) -> Option<RenderedText> {
        let mut texts = self.texts.lock();
        let position = texts.iter().rposition(|cached| cached.id == id)?;
        let mut cached = texts.remove(position);
        cached.is_pinned &= read.end < cached.text.len();
        cached.idle_renderings = 0;
        let text = cached.text.clone();
        texts.push(cached);
        Some(text)
    }

    /// Caches a text that was rendered for a read of the bytes `read`.
    fn put(&self, id: TextId, text: RenderedText, read: Range<u64>) {
        let mut texts = self.texts.lock();
        texts.retain(|cached| cached.id != id);
        let weights = texts.iter().map(|cached| cached.text.weight());
        let mut total_bytes = text.weight() + weights.sum::<usize>();
        texts.retain_mut(|cached| {
            cached.idle_renderings += 1;
            cached.is_pinned &= cached.idle_renderings <= MAX_IDLE_RENDERINGS;
            let stays = cached.is_pinned || total_bytes <= TEXT_CAPACITY;
            if !stays {
                total_bytes -= cached.text.weight();
            }
            stays
        });
        // The latest text stays whatever its length.
        let is_pinned = read.start > 0 && read.end < text.len();
        texts.push(CachedText { id, text, is_pinned, idle_renderings: 0 });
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

/// The number of stale keys that `RenderedTexts::order` may have, in addition to one for each text.
const ORDER_SLACK: usize = 64;

/// The form of an object, and the offset of its value in the database.
type Key = (Form, u64);

/// The most recently listed texts.
#[derive(Default)]
struct ListingCache(Mutex<RenderedTexts>);

#[derive(Default)]
struct RenderedTexts {
    by_key: HashMap<Key, Vec<u8>>,
    /// Insertion order. May include keys that were taken since.
    order: VecDeque<Key>,
    bytes: usize,
}

impl RenderedTexts {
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
                cache.get(TextId::of(&element(value), Form::Text), 0..0).map(|text| text.len()),
                kept.then_some(len)
            );
            assert_eq!(cache.len(&element(value), Form::Text), len);
            let end = cache.read(&element(value), Form::Text, len - 3, 10, <[u8]>::len);
            assert_eq!(end, 3);
        }
    }

    /// Texts of which two exceed the capacity, with a count of their renderings.
    #[derive(Default)]
    struct LargeTexts {
        cache: TextCache,
        renderings: usize,
    }

    impl LargeTexts {
        const PIECES: u64 = 10;
        const PIECE_LEN: usize = TEXT_CAPACITY / 16;

        fn read(&mut self, file: u64, piece: u64) {
            let offset = piece * Self::PIECE_LEN as u64;
            let render = || {
                self.renderings += 1;
                Ok::<_, ()>(vec![0; Self::PIECES as usize * Self::PIECE_LEN])
            };
            self.cache.edited((Ino(file), 0), offset, Self::PIECE_LEN, render).unwrap();
        }

        fn cached(&self) -> usize {
            self.cache.texts.lock().len()
        }
    }

    #[test]
    fn texts_that_are_read_in_turns_are_rendered_twice_and_then_released() {
        for files in [2, 3, 8] {
            let mut texts = LargeTexts::default();
            for piece in 0..LargeTexts::PIECES {
                (0..files).for_each(|file| texts.read(file, piece));
            }
            assert!(texts.renderings <= 2 * files as usize, "{} of {files}", texts.renderings);
            texts.read(files, 0);
            assert_eq!(texts.cached(), 1);
        }
    }

    #[test]
    fn abandoned_texts_are_released() {
        let mut texts = LargeTexts::default();
        texts.read(0, 1);
        for file in 1..=MAX_IDLE_RENDERINGS as u64 {
            texts.read(file, 0);
            texts.read(file, 1);
            assert_eq!(texts.cached(), 2);
        }
        texts.read(100, 0);
        assert_eq!(texts.cached(), 1);
    }

    #[test]
    fn a_long_value_that_is_no_json_is_parsed_once() {
        let broken = format!("[{}1}}", "1,".repeat(MAX_UNCACHED_TEXT)).into_bytes();
        let cache = TextCache::default();
        assert_eq!(cache.read(&element(&broken), Form::Text, 0, 3, <[u8]>::to_vec), b"[1,");
        // The cache knows a value by its place. Another parse would indent this one.
        let valid = [&broken[..broken.len() - 1], b"]"].concat();
        assert_eq!(cache.read(&element(&valid), Form::Text, 0, 3, <[u8]>::to_vec), b"[1,");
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
