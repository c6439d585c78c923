//! A cache of the binary values that were encoded from JSON.
//!
//! A commit needs each value several times: to refuse, list and write it. The value depends only on
//! the file, its path, its content and the last commit, which owns the cache.

use std::borrow::Cow;
use std::sync::Arc;

use parking_lot::Mutex;
use sha2::{Digest, Sha256};

use crate::fs::overlay::ino::Ino;
use crate::fs::overlay::ino_map::InoMap;
use crate::value::text::Stored;

/// Cache capacity in bytes. Further values are encoded each time.
const CAPACITY: usize = 64 << 20;
/// For content that is in memory anyway, this many times its length do not count against the capacity.
/// So a bulk edit of any size encodes an ordinary record once, in memory proportional to its own.
const FREE_PER_CONTENT_BYTE: usize = 2;
/// Overhead of one entry in bytes.
const ENTRY_OVERHEAD: usize = 256;

/// The latest encoded value of each file.
#[derive(Default)]
pub(super) struct EncodedFiles(Mutex<Entries>);

#[derive(Default)]
struct Entries {
    by_file: InoMap<Arc<Entry>>,
    bytes: usize,
}

struct Entry {
    /// The hash of the file's place and content.
    inputs: [u8; 32],
    stored: Stored<'static>,
    /// The bytes that count against the capacity.
    cost: usize,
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
        let free = match content {
            Cow::Borrowed(in_memory) => FREE_PER_CONTENT_BYTE * in_memory.len(),
            Cow::Owned(_) => 0,
        };
        let stored = convert(content);
        if stored.binary.is_some() {
            let cost = (ENTRY_OVERHEAD + stored.bytes.len()).saturating_sub(free);
            self.insert(ino, Entry { inputs, stored: stored.clone().into_owned(), cost });
        }
        stored
    }

    fn insert(&self, ino: Ino, entry: Entry) {
        let entries = &mut *self.0.lock();
        entries.bytes -= entries.by_file.remove(&ino).map_or(0, |old| old.cost);
        if entries.bytes + entry.cost <= CAPACITY {
            entries.bytes += entry.cost;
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
