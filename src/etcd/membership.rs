//! Cluster membership: member IDs, the files that a new cluster starts from, and the v2 store that
//! holds the members in etcd 3.4 and 3.5.

pub mod confirmed;
pub mod electorate;
pub mod force_new_cluster;
pub mod ids;
pub mod new_cluster;
pub mod v2keys;
