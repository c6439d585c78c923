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
    /// The granted TTL and the attached keys of each lease.
    pub leases: BTreeMap<String, (i64, Vec<String>)>,
    pub keys: Keys,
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
        let leases = json(&["lease", "list"]);
        let leases = leases["leases"]
            .as_array()
            .into_iter()
            .flatten()
            .map(|lease| {
                let id = format!("{:x}", number(&lease["id"]));
                let about = json(&["lease", "timetolive", &id, "--keys"]);
                let mut attached: Vec<_> = about["keys"].as_array().into_iter().flatten().collect();
                attached.sort_by_key(|key| key.to_string());
                let attached = attached.into_iter().map(Value::to_string).collect();
                (id, (number(&about["granted-ttl"]), attached))
            });
        ClusterState {
            revision,
            hash,
            leases: leases.collect(),
            keys,
        }
    }
}
