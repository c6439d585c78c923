//! Finds the cluster IPs and node ports that a written Service shares with another Service, and
//! the cluster IPs that are outside of the service IP ranges.

use std::collections::{BTreeMap, HashMap};

use crate::bolt::Snapshot;
use crate::etcd::mvcc::append::KeyChange;
use crate::etcd::mvcc::index::Index;
use crate::k8s::object;
use crate::k8s::service;
use crate::value::object::Node;

/// The cluster IPs and node ports of one cluster.
pub struct Allocations {
    /// The keys of the Services that use each cluster IP and node port.
    users: HashMap<String, Vec<Vec<u8>>>,
    /// The ranges of the ServiceCIDRs. Empty if there are none, or if one cannot be read.
    pub ranges: Vec<String>,
}

impl Allocations {
    /// Reads the Services and ServiceCIDRs below the prefix `root`, as they are after `changes`.
    pub fn read(
        snapshot: &Snapshot,
        index: &Index,
        changes: &BTreeMap<Vec<u8>, KeyChange<'_>>,
        root: &str,
    ) -> Allocations {
        let objects = |directory: &str| {
            let prefix = format!("{root}{directory}/").into_bytes();
            let stored = index
                .range(snapshot, &prefix)
                .filter_map(|position| index.read(snapshot, position))
                .filter(|kv| !changes.contains_key(kv.key));
            let written = changes.iter().filter_map(move |(key, change)| match change {
                KeyChange::Put(value) if key.starts_with(&prefix) => Some((&key[..], *value)),
                _ => None,
            });
            stored
                .map(|kv| (kv.key, kv.value))
                .chain(written)
                .map(|(key, value)| (key, object::read(value)))
        };
        let mut users: HashMap<_, Vec<_>> = HashMap::new();
        for (key, object) in objects("services/specs") {
            for allocation in object.iter().flat_map(service::allocations) {
                users.entry(allocation).or_default().push(key.to_vec());
            }
        }
        let service_cidrs: Option<Vec<_>> =
            objects("servicecidrs").map(|(_, object)| object).collect();
        let ranges = service_cidrs
            .iter()
            .flatten()
            .flat_map(|object| object.items_at(&["spec", "cidrs"]))
            .filter_map(Node::as_text)
            .map(str::to_owned)
            .collect();
        Allocations { users, ranges }
    }

    /// Returns a new cluster IP of `written` that none of the ranges contains, if there are ranges.
    /// `before` is the Service that is replaced.
    pub fn find_out_of_range<'n>(
        &self,
        written: &'n Node,
        before: Option<&Node>,
    ) -> Option<&'n str> {
        if self.ranges.is_empty() {
            return None;
        }
        let old_addresses: Vec<_> = before.into_iter().flat_map(service::addresses).collect();
        let is_inside = |ip| self.ranges.iter().any(|range| service::is_in_range(ip, range));
        service::addresses(written)
            .filter(|address| !old_addresses.contains(address))
            .find(|address| address.parse().is_ok_and(|ip| !is_inside(ip)))
    }

    /// Returns a new allocation of the Service at `key` that another Service uses too, and the key
    /// of that Service. `before` is the Service that is replaced.
    pub fn find_conflict(
        &self,
        key: &[u8],
        written: &Node,
        before: Option<&Node>,
    ) -> Option<(String, &[u8])> {
        let old_allocations = before.map(service::allocations).unwrap_or_default();
        service::allocations(written)
            .into_iter()
            .filter(|new| !old_allocations.contains(new))
            .find_map(|new| {
                let other = self.users.get(&new)?.iter().find(|user| *user != key)?;
                Some((new, &other[..]))
            })
    }
}
