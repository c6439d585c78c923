//! Finds the written objects that have the UID of another live object of their cluster.
//!
//! Owner references and the garbage collector identify an object by its UID alone, so the objects
//! of all kinds are compared.

use std::collections::{BTreeMap, HashMap};

use crate::bolt::Snapshot;
use crate::etcd::mvcc::append::KeyChange;
use crate::etcd::mvcc::index::Index;
use crate::k8s::object::{self, UID_FIELD};
use crate::value::codec::protobuf::Fields;
use crate::value::object::Node;

const UID: [&str; 2] = ["metadata", "uid"];

/// The keys that get each UID.
type KeysByUid = HashMap<Vec<u8>, Vec<Vec<u8>>>;

/// The UIDs that an edit gives to keys which did not have them, by the key prefix of the cluster.
#[derive(Default)]
pub struct NewUids(HashMap<String, KeysByUid>);

impl NewUids {
    /// Records the UID of `written`, unless `before`, the object that it replaces, has the same.
    pub fn add(&mut self, root: &str, key: &[u8], written: &Node, before: Option<&Node>) {
        let uid = written.text_at(&UID);
        if !uid.is_empty() && before.is_none_or(|before| before.text_at(&UID) != uid) {
            let cluster = self.0.entry(root.to_owned()).or_default();
            cluster.entry(uid.into()).or_default().push(key.to_vec());
        }
    }

    /// Returns each recorded key whose UID another key has after `changes`, with that other key.
    /// Reads the objects of a cluster once, and none if no UID was recorded.
    pub fn find_shared(
        &self,
        snapshot: &Snapshot,
        index: &Index,
        changes: &BTreeMap<Vec<u8>, KeyChange<'_>>,
    ) -> BTreeMap<Vec<u8>, Vec<u8>> {
        let mut shared = BTreeMap::new();
        for (root, keys_by_uid) in &self.0 {
            let stored = index
                .range(snapshot, root.as_bytes())
                .filter_map(|position| index.read(snapshot, position))
                .filter(|kv| !changes.contains_key(kv.key));
            let written = changes.iter().filter_map(|(key, change)| match change {
                KeyChange::Put(value) if key.starts_with(root.as_bytes()) => {
                    Some((&key[..], *value))
                }
                _ => None,
            });
            let mut holders: HashMap<&[u8], Vec<&[u8]>> = HashMap::new();
            for (key, value) in stored.map(|kv| (kv.key, kv.value)).chain(written) {
                if let Some(uid) = wanted_uid(value, keys_by_uid) {
                    holders.entry(uid).or_default().push(key);
                }
            }
            for (uid, holders) in holders {
                for key in keys_by_uid.get(uid).into_iter().flatten() {
                    if let Some(other) = holders.iter().find(|&&holder| holder != &key[..]) {
                        shared.insert(key.clone(), other.to_vec());
                    }
                }
            }
        }
        shared
    }
}

/// Returns the UID of the stored object `value`, if it is among `wanted`. Decodes few objects.
fn wanted_uid<'w>(value: &[u8], wanted: &'w KeysByUid) -> Option<&'w [u8]> {
    let find = |uid: &[u8]| wanted.get_key_value(uid).map(|(uid, _)| &uid[..]);
    if let Some((_, metadata)) = object::metadata(value) {
        let uid = Fields::new(metadata).flatten().find(|field| field.number == UID_FIELD)?;
        return find(uid.bytes().ok()?);
    }
    if value.starts_with(b"{") && !uid_members(value).any(|uid| find(uid).is_some()) {
        return None;
    }
    find(object::read(value)?.text_at(&UID).as_bytes())
}

/// Returns the next string after each string `uid` in JSON, at any depth.
fn uid_members(json: &[u8]) -> impl Iterator<Item = &[u8]> {
    let parts = || json.split(|&byte| byte == b'"');
    // The part between a name and its value is the colon.
    parts().zip(parts().skip(2)).filter_map(|(name, value)| (name == b"uid").then_some(value))
}
