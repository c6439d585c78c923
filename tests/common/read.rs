//! Reads a database with boltfs's reader into a [`Tree`].

use std::fs::File;
use std::path::Path;

use boltfs::bolt::{Bucket, Damage, Error, Map, OpenOptions, Snapshot};

use super::tree::{Node, Tree};

/// The readable part of a database, and the problems found while reading it.
#[derive(Debug, Default)]
pub struct Reading {
    pub tree: Tree,
    /// Each error, with the path of the bucket or key at which it occurred.
    pub errors: Vec<(Vec<Vec<u8>>, Error)>,
    /// Keys that iteration returns but lookup misses, because they are outside the key range of
    /// their branch element.
    pub lost: Vec<Vec<Vec<u8>>>,
    /// Keys for which lookup and iteration find different elements.
    pub doubled: Vec<Vec<Vec<u8>>>,
    /// The remaining number of entries that may be read.
    remaining: usize,
}

/// Opens the current state of `file`.
///
/// # Errors
/// Fails if the file as a whole is unusable.
pub fn open(file: &Path) -> Result<Snapshot, Error> {
    let file = File::open(file).unwrap_or_else(|e| panic!("cannot open {}: {e}", file.display()));
    let map = Map::of(&file).map_err(|e| Error::io("map the file", e))?;
    Snapshot::open(map, OpenOptions::default())
}

/// Reads everything that is readable. Each key is read by iteration, and again by lookup.
pub fn read(snapshot: &Snapshot) -> Reading {
    read_at_most(snapshot, usize::MAX).unwrap()
}

/// Like [`read`], but returns `None` if the limit of `entries` is reached. In a corrupted file,
/// buckets can share pages, so the number of entries is not bounded by the file size.
pub fn read_at_most(snapshot: &Snapshot, entries: usize) -> Option<Reading> {
    let mut reading = Reading { remaining: entries, ..Reading::default() };
    reading.tree = reading.read_bucket(snapshot.root(), &mut Vec::new(), &mut Vec::new());
    (reading.remaining > 0).then_some(reading)
}

/// Reads a file, and asserts that it has no errors.
#[track_caller]
pub fn read_all(file: &Path) -> Tree {
    let snapshot = open(file).unwrap_or_else(|e| panic!("{}: {e}", file.display()));
    let reading = read(&snapshot);
    if let Some((path, error)) = reading.errors.first() {
        panic!("{}: {}: {error}", file.display(), show(path));
    }
    if let Some(path) = reading.lost.iter().chain(&reading.doubled).next() {
        panic!("{}: {}: listed, but not found by lookup", file.display(), show(path));
    }
    reading.tree
}

impl Reading {
    /// Reads one bucket. `ancestors` holds the root pages of the enclosing buckets, to detect a
    /// corrupted bucket that contains itself.
    fn read_bucket(
        &mut self,
        bucket: Bucket<'_>,
        path: &mut Vec<Vec<u8>>,
        ancestors: &mut Vec<u64>,
    ) -> Tree {
        let mut tree = Tree { seq: bucket.sequence(), ..Tree::default() };
        let root = bucket.at().root;
        if root != 0 && ancestors.contains(&root) {
            self.errors.push((path.clone(), Error::page(root, Damage::BucketCycle)));
            return tree;
        }
        ancestors.push(root);
        for element in bucket.iter() {
            self.remaining = self.remaining.saturating_sub(1);
            if self.remaining == 0 {
                return tree;
            }
            let element = match element {
                Ok(element) => element,
                Err(error) => {
                    self.errors.push((path.clone(), error));
                    continue;
                }
            };
            path.push(element.key.to_vec());
            match bucket.get(element.key) {
                // Only a corrupted bucket has two elements with the same key.
                Ok(Some(found)) if found.offset != element.offset => {
                    self.doubled.push(path.clone())
                }
                Ok(Some(_)) => {}
                Ok(None) => self.lost.push(path.clone()),
                Err(error) => self.errors.push((path.clone(), error)),
            }
            let node = if element.is_bucket() {
                match bucket.sub_bucket(&element) {
                    Ok(sub) => Node::Bucket(self.read_bucket(sub, path, ancestors)),
                    Err(error) => {
                        self.errors.push((path.clone(), error));
                        Node::Bucket(Tree::default())
                    }
                }
            } else {
                Node::Value(element.value.to_vec())
            };
            let before = tree.nodes.insert(element.key.to_vec(), node);
            assert!(before.is_none(), "{}: listed twice", show(path));
            path.pop();
        }
        ancestors.pop();
        tree
    }
}

/// Formats a path for a message.
pub fn show(path: &[Vec<u8>]) -> String {
    path.iter().map(|name| format!("/{}", name.escape_ascii())).collect()
}
