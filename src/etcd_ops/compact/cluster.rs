//! The compaction of a cluster of several members, which must all keep one compact revision.

use std::path::Path;

use crate::bolt::Snapshot;
use crate::datadir::notices::Inherited;
use crate::etcd::directory::DataDir;
use crate::etcd::meta::Cluster;

/// Returns true if the database at `path` is in the data directory of a member that has peers.
pub fn is_member_of_several(path: &Path, state: &Snapshot) -> bool {
    DataDir::of_database(path).is_some() && Cluster::read(state).members.len() > 1
}

/// Returns the etcdctl command that compacts all members of a running cluster at `revision`.
pub fn online_compaction(state: &Snapshot, revision: i64) -> String {
    Inherited::of(state).etcdctl(&format!("compact {revision}"))
}
