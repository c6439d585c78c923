//! A cache of the binary values that were encoded from JSON.
//!
//! A commit needs each value several times: to refuse, list and write it. The value depends only on
//! the file, its path, its content and the last commit, which owns the cache.

use std::borrow::Cow;
use std::collections::HashMap;
use std::sync::Arc;

use parking_lot::Mutex;
use sha2::{Digest, Sha256};

use crate::fs::overlay::ino::Ino;
use crate::value::text::Stored;

/// Cache capacity in bytes. Further values are encoded each time.
const CAPACITY: usize = 64 << 20;
/// Overhead of one entry in bytes.
const ENTRY_OVERHEAD: usize = 256;

/// The latest encoded value of each file.
#[derive(Default)]
pub(super) struct EncodedFiles(Mutex<Entries>);

#[derive(Default)]
struct Entries {
    by_file: HashMap<Ino, Arc<Entry>>,
    bytes: usize,
}

struct Entry {
    /// The hash of the file's place and content.
    inputs: [u8; 32],
    stored: Stored<'static>,
}

impl Entry {
    fn size(&self) -> usize {
        ENTRY_OVERHEAD + self.stored.bytes.len()
    }
}

impl EncodedFiles {
    /// Returns the result of `convert` for the `content` of the file `ino`, which is in `dir` and
    /// has this `path`.
    pub fn get_or_convert<'a>(
        &self,
        ino: Ino,
        dir: Ino,
        path: &[Cow<'_, [u8]>],
        content: Cow<'a, [u8]>,
        convert: impl FnOnce(Cow<'a, [u8]>) -> Stored<'a>,
    ) -> Stored<'a> {
        // JSON of this length is never encoded.
        if content.len() > CAPACITY {
            return convert(content);
        }
        let inputs = hash_inputs(dir, path, &content);
        let cached = self.0.lock().by_file.get(&ino).cloned();
        if let Some(entry) = cached.filter(|entry| entry.inputs == inputs) {
            return entry.stored.clone();
        }
        let stored = convert(content);
        if stored.binary.is_some() {
            self.insert(ino, Entry { inputs, stored: stored.clone().into_owned() });
        }
        stored
    }

    fn insert(&self, ino: Ino, entry: Entry) {
        let entries = &mut *self.0.lock();
        entries.bytes -= entries.by_file.remove(&ino).map_or(0, |old| old.size());
        if entries.bytes + entry.size() <= CAPACITY {
            entries.bytes += entry.size();
            entries.by_file.insert(ino, Arc::new(entry));
        }
    }
}

fn hash_inputs(dir: Ino, path: &[Cow<'_, [u8]>], content: &[u8]) -> [u8; 32] {
    let mut hasher = Sha256::new_with_prefix(dir.0.to_le_bytes());
    for part in path.iter().map(|key| &**key).chain([content]) {
        hasher.update(part.len().to_le_bytes());
        hasher.update(part);
    }
    hasher.finalize().into()
}
