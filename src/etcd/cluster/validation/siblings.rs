//! Summarizes the values next to a key, which show what kube-apiserver expects at that key.

use std::collections::HashMap;
use std::ops::Range;

use crate::bolt::Snapshot;
use crate::etcd::mvcc::index::Index;
use crate::k8s::encryption::ENCRYPTED;
use crate::k8s::object;
use crate::k8s::object_key::ObjectKey;

/// A summary of the values next to a key.
pub enum SiblingValues {
    /// All of them are encrypted.
    Encrypted,
    /// Objects of this kind, judging by the first and the last one.
    Objects(String),
    /// There are none, or they differ.
    Mixed,
}

/// A cache of the summaries of the directories that contain changed keys.
pub struct Siblings<'a> {
    pub snapshot: &'a Snapshot,
    pub index: &'a Index,
    summaries: HashMap<Vec<u8>, SiblingValues>,
}

impl<'a> Siblings<'a> {
    pub fn new(snapshot: &'a Snapshot, index: &'a Index) -> Siblings<'a> {
        Siblings { snapshot, index, summaries: HashMap::new() }
    }

    /// Summarizes the siblings of `key`. `root` is the prefix of its cluster, if that is known.
    pub fn of(&mut self, key: &[u8], root: Option<&str>) -> &SiblingValues {
        match self.nearest_directory(key, root) {
            None => &SiblingValues::Mixed,
            Some((prefix, range)) => {
                let summary = || summarize(self.snapshot, self.index, range);
                self.summaries.entry(prefix.to_vec()).or_insert_with(summary)
            }
        }
    }

    /// Returns the nearest directory above `key` (its namespace or its resource) that has other
    /// keys, and their positions in the index.
    fn nearest_directory<'k>(
        &self,
        key: &'k [u8],
        root: Option<&str>,
    ) -> Option<(&'k [u8], Range<usize>)> {
        let mut directory = key;
        // Directories above the resource hold other kinds.
        let resource_len = object_key(key, root).map_or(0, |object_key| object_key.resource.len());
        while let Some(slash) = directory.iter().rposition(|&byte| byte == b'/') {
            let prefix = key.get(..=slash).unwrap_or_default();
            directory = key.get(..slash).unwrap_or_default();
            // The directory of a resource has at least three slashes: `/registry/pods/`.
            let is_above = prefix.iter().filter(|&&byte| byte == b'/').count() < 3;
            if is_above || prefix.len() < resource_len {
                return None;
            }
            let range = self.index.range(self.snapshot, prefix);
            let key_exists = self.index.find(self.snapshot, key).is_ok();
            let len_without_siblings = if key_exists { 1 } else { 0 };
            if range.len() != len_without_siblings {
                return Some((prefix, range));
            }
        }
        None
    }
}

/// Summarizes the values at these positions.
fn summarize(snapshot: &Snapshot, index: &Index, range: Range<usize>) -> SiblingValues {
    let value_at = |at| index.read(snapshot, at).map(|kv| kv.value);
    let mut values = range.clone().filter_map(value_at);
    if values.all(|value| value.starts_with(ENCRYPTED)) {
        return SiblingValues::Encrypted;
    }
    let kind_at = |at| object::kind_of(value_at(at)?).map(|(_, kind)| kind);
    match (kind_at(range.start), kind_at(range.end.saturating_sub(1))) {
        (Some(first), Some(last)) if first == last => SiblingValues::Objects(first),
        _ => SiblingValues::Mixed,
    }
}

/// Splits the key of an object. `root` is the prefix of its cluster, if that is known.
pub fn object_key<'k>(key: &'k [u8], root: Option<&str>) -> Option<ObjectKey<'k>> {
    match root {
        Some(root) => ObjectKey::split_at(key, root.len()).filter(ObjectKey::names_object),
        None => ObjectKey::of(key),
    }
}
