//! The live keys on which a prediction is made.

use std::borrow::Cow;
use std::collections::{BTreeMap, HashMap};

use crate::bolt::Snapshot;
use crate::etcd::mvcc::append::KeyChange;
use crate::etcd::mvcc::index::Index;
use crate::etcd::mvcc::record::KeyValue;
use crate::k8s::object_key::Roots;

/// The live keys of an etcd database.
pub trait State {
    /// Returns the value of `key`, decrypted if that is possible.
    fn value(&self, key: &[u8]) -> Option<Cow<'_, [u8]>>;

    /// Returns the sorted keys that start with `prefix`.
    fn keys_below(&self, prefix: &[u8]) -> Vec<&[u8]>;

    /// Returns the key prefixes of the clusters.
    fn roots(&self) -> Roots {
        Roots::find(self.keys_below(b"/"))
    }
}

/// The keys of a database after a set of changes.
#[derive(Clone, Copy)]
pub struct IndexedState<'a> {
    /// The database.
    pub snapshot: &'a Snapshot,
    /// The live keys of `snapshot`.
    pub index: &'a Index,
    /// The changes, by key.
    pub changes: &'a BTreeMap<Vec<u8>, KeyChange<'a>>,
}

impl<'a> IndexedState<'a> {
    /// Returns the keys of `index` without any change.
    pub fn stored(snapshot: &'a Snapshot, index: &'a Index) -> IndexedState<'a> {
        static NO_CHANGES: BTreeMap<Vec<u8>, KeyChange<'static>> = BTreeMap::new();
        IndexedState { snapshot, index, changes: &NO_CHANGES }
    }
}

impl State for IndexedState<'_> {
    fn value(&self, key: &[u8]) -> Option<Cow<'_, [u8]>> {
        let IndexedState { snapshot, index, changes } = *self;
        match changes.get(key) {
            Some(&(KeyChange::Put(value) | KeyChange::PutWithLease(value, _))) => {
                Some(index.keys().decrypt(key, value).unwrap_or(Cow::Borrowed(value)))
            }
            Some(KeyChange::Delete) => None,
            None => Some(index.read(snapshot, index.find(snapshot, key).ok()?)?.value.into()),
        }
    }

    fn keys_below(&self, prefix: &[u8]) -> Vec<&[u8]> {
        let IndexedState { snapshot, index, changes } = *self;
        let stored = index.range(snapshot, prefix).filter_map(|at| index.get(snapshot, at));
        let unchanged = stored.map(|kv| kv.key).filter(|&key| !changes.contains_key(key));
        let written = changes
            .range(prefix.to_vec()..)
            .take_while(|(key, _)| key.starts_with(prefix))
            .filter(|(_, change)| **change != KeyChange::Delete);
        let mut keys: Vec<_> = unchanged.chain(written.map(|(key, _)| &key[..])).collect();
        keys.sort();
        keys
    }
}

/// The records that a recovery has collected, which need not be in any database yet.
impl State for HashMap<&[u8], KeyValue<'_>> {
    fn value(&self, key: &[u8]) -> Option<Cow<'_, [u8]>> {
        self.get(key).map(|kv| kv.value.into())
    }

    fn keys_below(&self, prefix: &[u8]) -> Vec<&[u8]> {
        let mut keys: Vec<_> = self.keys().copied().filter(|key| key.starts_with(prefix)).collect();
        keys.sort_unstable();
        keys
    }

    fn roots(&self) -> Roots {
        // This saves sorting all keys.
        Roots::find(self.keys().copied())
    }
}
