//! The state of a running etcd, for comparing two clusters.

use std::collections::BTreeMap;

use serde_json::Value;

use super::gateway::number;
use super::keys::{Keys, served_state};
use crate::common::Etcd;

/// The state of a cluster that clients can observe.
#[derive(Debug, PartialEq, Eq)]
pub struct ClusterState {
    pub revision: i64,
    /// etcd's own hash of all MVCC records.
    pub hash: i64,
    /// The leases by their hexadecimal ID.
    pub leases: BTreeMap<String, Lease>,
    pub keys: Keys,
}

#[derive(Debug, PartialEq, Eq)]
pub struct Lease {
    granted_ttl: i64,
    /// The attached keys, sorted.
    keys: Vec<String>,
}

impl ClusterState {
    #[track_caller]
    pub fn of(etcd: &Etcd) -> ClusterState {
        let json = |arguments: &[&str]| -> Value {
            let arguments = [arguments, &["-w", "json"]].concat();
            serde_json::from_str(&etcd.ask(&arguments)).expect("etcdctl prints JSON")
        };
        let (keys, revision) = served_state(etcd);
        let hash = json(&["endpoint", "hashkv"]);
        let hash = number(&hash[0]["HashKV"]["hash"]);
        let mut leases = BTreeMap::new();
        let list = json(&["lease", "list"]);
        for lease in list["leases"].as_array().into_iter().flatten() {
            let id = format!("{:x}", number(&lease["id"]));
            let details = json(&["lease", "timetolive", &id, "--keys"]);
            let attached = details["keys"].as_array().into_iter().flatten();
            let mut keys: Vec<_> = attached.map(Value::to_string).collect();
            keys.sort();
            let granted_ttl = number(&details["granted-ttl"]);
            leases.insert(id, Lease { granted_ttl, keys });
        }
        ClusterState { revision, hash, leases, keys }
    }
}
