//! Finds the stored value that a new file was copied from, where binary values are shown as JSON.
//!
//! The index is built from all values when it is first needed. An edit of a value at its own key
//! needs it only if fields were added or removed.

use std::collections::HashSet;
use std::sync::{Arc, OnceLock};

use crate::bolt::{Element, Snapshot};
use crate::decoded::editable::{Catalog, Lookup, Query};
use crate::keyspace::tree::Tree;

/// The values of the mounted state and of the last commit, by their JSON.
#[derive(Default)]
pub(in crate::overlay) struct Patterns {
    buckets: OnceLock<Catalog<Place>>,
    /// The places are keys.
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
    /// Looks up `query`, saved at `key`, in all buckets of `states`. Every call must pass the same
    /// states.
    pub fn in_buckets(
        &self,
        states: &[&Snapshot],
        key: &[u8],
        query: Query<'_>,
    ) -> Lookup<Vec<u8>> {
        let catalog = self.buckets.get_or_init(|| {
            let mut catalog = Catalog::default();
            for (state, snapshot) in states.iter().enumerate() {
                each_value(snapshot, |element| {
                    let offset = element.offset;
                    catalog.add(element.key, element.value, Place { state, offset });
                });
            }
            catalog
        });
        catalog.lookup(key, query, |place| {
            let snapshot = states.get(place.state)?;
            let value = || Some(snapshot.element_at(place.offset).ok()?.value.to_vec());
            snapshot.map().steady(value)
        })
    }

    /// Looks up `query`, saved in a file `name`, in the mounted key tree.
    pub fn in_key_tree(
        &self,
        tree: &dyn Tree,
        snapshot: &Snapshot,
        name: &[u8],
        query: Query<'_>,
    ) -> Lookup<Vec<u8>> {
        let catalog = self.key_tree.get_or_init(|| {
            let mut catalog = Catalog::default();
            // The keys that begin with a slash are not below the empty prefix.
            let prefixes: [&[u8]; 2] = [b"", b"/"];
            for prefix in prefixes {
                for key in tree.keys_below(snapshot, prefix) {
                    let name = key.rsplit(|&byte| byte == b'/').next().unwrap_or(key);
                    let value = tree.value(snapshot, key).unwrap_or_default();
                    catalog.add(name, value, Arc::from(key));
                }
            }
            catalog
        });
        catalog.lookup(name, query, |key| Some(tree.value(snapshot, key)?.to_vec()))
    }
}

/// Calls `each` with every readable value. Damage only hides patterns, which leads to a refusal.
fn each_value(snapshot: &Snapshot, mut each: impl FnMut(&Element<'_>)) {
    let (mut left, mut seen) = (vec![snapshot.root()], HashSet::new());
    while let Some(bucket) = left.pop() {
        let mut elements = bucket.iter().flatten().peekable();
        // In a corrupted file, buckets can share pages or contain themselves.
        if !elements
            .peek()
            .is_some_and(|first| seen.insert(first.offset))
        {
            continue;
        }
        for element in elements {
            if element.is_bucket() {
                left.extend(bucket.sub_bucket(&element));
            } else {
                each(&element);
            }
        }
    }
}
