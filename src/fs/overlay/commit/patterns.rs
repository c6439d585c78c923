//! Finds the stored value that a new file was copied from, where binary values are shown as JSON.
//!
//! The index is built from all values when it is first needed. An edit of a value at its own key
//! needs it only if fields were added or removed.

use std::borrow::Cow;
use std::collections::HashSet;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::sync::{Arc, OnceLock};

use crate::bolt::{Element, Snapshot};
use crate::fs::program::tree::Tree;
use crate::value::editable::{Address, Catalog, Lookup, PatternQuery, Values};

/// The values of the mounted state and of the last commit, by their JSON.
#[derive(Default)]
pub(in crate::fs::overlay) struct Patterns {
    buckets: OnceLock<Catalog<Place>>,
    /// The values of the key tree, each located by its key.
    key_tree: OnceLock<Catalog<Arc<[u8]>>>,
}

/// The place of a value in a bucket.
#[derive(Clone, Copy)]
struct Place {
    /// The index of the state.
    state: usize,
    /// The byte offset of the element.
    offset: u64,
}

impl Patterns {
    /// Looks up `query`, saved at `key` of the bucket at `path`, in all buckets of `states`. A new
    /// bucket has no path. Every call must pass the same states.
    pub fn in_buckets(
        &self,
        states: &[&Snapshot],
        path: Option<&[Cow<'_, [u8]>]>,
        key: &[u8],
        values: Values,
        query: PatternQuery<'_>,
    ) -> Lookup<Vec<u8>> {
        let catalog = self.buckets.get_or_init(|| {
            let mut catalog = Catalog::new(values);
            for (state, snapshot) in states.iter().enumerate() {
                for_each_value(snapshot, |bucket, element| {
                    let address = Address { bucket: Some(bucket), key: element.key };
                    let place = Place { state, offset: element.offset };
                    catalog.add(address, element.value, place);
                });
            }
            catalog
        });
        let bucket = path.map(|path| {
            path.iter().fold(ROOT_PATH_HASH, |parent, key| child_path_hash(parent, key))
        });
        catalog.lookup(Address { bucket, key }, query, |place| {
            let snapshot = states.get(place.state)?;
            let value = || Some(snapshot.element_at(place.offset).ok()?.value.to_vec());
            snapshot.map().steady(value)
        })
    }

    /// Looks up `query`, saved at `key`, in the mounted key tree.
    pub fn in_key_tree(
        &self,
        tree: &dyn Tree,
        snapshot: &Snapshot,
        key: &[u8],
        values: Values,
        query: PatternQuery<'_>,
    ) -> Lookup<Vec<u8>> {
        let catalog = self.key_tree.get_or_init(|| {
            let mut catalog = Catalog::new(values);
            // The keys that begin with a slash are not below the empty prefix.
            let prefixes: [&[u8]; 2] = [b"", b"/"];
            for prefix in prefixes {
                for key in tree.keys_below(snapshot, prefix) {
                    let value = tree.value(snapshot, key).unwrap_or_default();
                    catalog.add(address_in_tree(key), value, Arc::from(key));
                }
            }
            catalog
        });
        catalog.lookup(address_in_tree(key), query, |key| Some(tree.value(snapshot, key)?.to_vec()))
    }
}

/// The hash of the empty path.
const ROOT_PATH_HASH: u64 = 0;

/// Returns the hash of the path of the bucket `key` inside the bucket with the hash `parent`.
fn child_path_hash(parent: u64, key: &[u8]) -> u64 {
    BuildHasherDefault::<DefaultHasher>::default().hash_one((parent, key))
}

/// Splits a key of a key tree at its last slash. The directory counts as its bucket.
fn address_in_tree(key: &[u8]) -> Address<'_> {
    let mut parts = key.rsplitn(2, |&byte| byte == b'/');
    Address {
        key: parts.next().unwrap_or(key),
        bucket: Some(child_path_hash(ROOT_PATH_HASH, parts.next().unwrap_or_default())),
    }
}

/// Calls `each` with every readable value and the hash of its bucket's path. Unreadable values are
/// skipped. At worst an edit then finds no pattern, and is refused.
fn for_each_value(snapshot: &Snapshot, mut each: impl FnMut(u64, &Element<'_>)) {
    let mut todo = vec![(snapshot.root(), ROOT_PATH_HASH)];
    let mut seen_offsets = HashSet::new();
    while let Some((bucket, path_hash)) = todo.pop() {
        let mut elements = bucket.iter().flatten().peekable();
        // In a corrupted file, buckets can share pages or contain themselves.
        let is_new = elements.peek().is_some_and(|first| seen_offsets.insert(first.offset));
        if !is_new {
            continue;
        }
        for element in elements {
            if element.is_bucket() {
                if let Ok(inner) = bucket.sub_bucket(&element) {
                    todo.push((inner, child_path_hash(path_hash, element.key)));
                }
            } else {
                each(path_hash, &element);
            }
        }
    }
}
