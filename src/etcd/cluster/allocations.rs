//! Finds the cluster IPs and node ports that a written Service shares with another Service.

use std::collections::{BTreeMap, HashMap};

use crate::bolt::Snapshot;
use crate::etcd::mvcc::append::KeyChange;
use crate::etcd::mvcc::index::Index;
use crate::k8s::node::Node;
use crate::k8s::{object, service};

/// The keys of the Services that use each cluster IP and node port of one cluster.
pub struct Allocations(HashMap<String, Vec<Vec<u8>>>);

impl Allocations {
    /// Reads the Services below the key prefix `root`, as they are after `changes`.
    pub fn read(
        snapshot: &Snapshot,
        index: &Index,
        changes: &BTreeMap<Vec<u8>, KeyChange<'_>>,
        root: &str,
    ) -> Allocations {
        let prefix = format!("{root}services/specs/").into_bytes();
        let stored = index.range(snapshot, &prefix);
        let stored = stored.filter_map(|position| index.read(snapshot, position));
        let stored = stored.filter(|kv| !changes.contains_key(kv.key));
        let written = changes.iter().filter_map(|(key, change)| match change {
            KeyChange::Put(value) if key.starts_with(&prefix) => Some((&key[..], *value)),
            _ => None,
        });
        let mut users: HashMap<_, Vec<_>> = HashMap::new();
        for (key, value) in stored.map(|kv| (kv.key, kv.value)).chain(written) {
            for allocation in object::read(value).iter().flat_map(service::allocations) {
                users.entry(allocation).or_default().push(key.to_vec());
            }
        }
        Allocations(users)
    }

    /// Returns a new allocation of the Service at `key` that another Service uses too, and the key
    /// of that Service. `before` is the Service that is replaced.
    pub fn conflict(
        &self,
        key: &[u8],
        written: &Node,
        before: Option<&Node>,
    ) -> Option<(String, &[u8])> {
        let had = before.map(service::allocations).unwrap_or_default();
        let all = service::allocations(written).into_iter();
        all.filter(|new| !had.contains(new)).find_map(|new| {
            let other = self.0.get(&new)?.iter().find(|user| *user != key)?;
            Some((new, &other[..]))
        })
    }
}
