//! Keeps the bytes of a binary value whose JSON file was moved in an exported directory.
//!
//! A scan sees a deleted key and a new one, and the JSON would get the encoding of its new place. A
//! file counts as moved if it was not written to since the export, and shows a value that has left
//! its key. That value is then staged in place of the JSON.

use std::collections::{HashMap, HashSet};
use std::path::PathBuf;
use std::sync::Arc;

use sha2::{Digest, Sha256};

use crate::bolt::Snapshot;
use crate::fs::overlay::Ino;
use crate::host::failure::Result;
use crate::ops::direct::path::find_exact;
use crate::ops::direct::steps::store_at;
use crate::store::Store;

/// The two ends of the possible moves.
#[derive(Default)]
pub struct MovedFiles {
    /// The offsets of the base's elements that are deleted or overwritten.
    sources: Vec<u64>,
    /// The paths of the staged files that still have their exported content.
    targets: Vec<PathBuf>,
}

impl MovedFiles {
    /// Adds a key or bucket that is deleted or overwritten.
    pub fn add_source(&mut self, ino: Ino) {
        if !ino.is_in_key_tree() {
            self.sources.extend(ino.element().map(|(_, offset)| offset));
        }
    }

    /// Adds a staged file that still has its exported content.
    pub fn add_target(&mut self, path: PathBuf) {
        self.targets.push(path);
    }

    /// Stages the stored bytes for each moved file in `store`.
    pub fn restore_values(&self, store: &Store) -> Result<()> {
        if self.targets.is_empty() {
            return Ok(());
        }
        let vfs = store.vfs();
        let view = &vfs.options().view;
        // `None` stands for content that different values have.
        let mut by_content: HashMap<_, Option<&[u8]>> = HashMap::new();
        for value in self.source_values(vfs.snapshot()) {
            let content = Sha256::digest(view.form_in_buckets().shown(value));
            by_content.entry(content).or_insert(Some(value)).take_if(|known| *known != value);
        }
        for path in &self.targets {
            let entry = find_exact(store, path.as_os_str())?;
            if let Some(content) = entry.and_then(|entry| vfs.staged_content(entry.attr.ino))
                && let Some(content) = content.in_memory()
                && let Some(&Some(value)) = by_content.get(&Sha256::digest(content))
                && view.is_encoded(value)
            {
                store_at(store, path, Arc::new(value.to_vec().into()))?;
            }
        }
        Ok(())
    }

    /// Returns the readable values of the sources, at any depth.
    fn source_values<'a>(&self, snapshot: &'a Snapshot) -> Vec<&'a [u8]> {
        let sources = self.sources.iter().filter_map(|&offset| snapshot.element_at(offset).ok());
        let mut todo: Vec<_> = sources.collect();
        // In a corrupted file, a bucket can contain itself.
        let mut seen_buckets = HashSet::new();
        let mut values = Vec::new();
        while let Some(element) = todo.pop() {
            if !element.is_bucket() {
                values.push(element.value);
            } else if seen_buckets.insert(element.offset)
                && let Ok(bucket) = snapshot.bucket_ref(&element)
            {
                todo.extend(snapshot.bucket(bucket).iter().flatten());
            }
        }
        values
    }
}
