//! The root buckets of etcd's database.

use crate::bolt::{Bucket, Result, Snapshot};

/// The bucket of MVCC records.
pub const KEY_BUCKET: &[u8] = b"key";
/// The bucket with the consistent index, the raft term and the compaction revisions.
pub const META_BUCKET: &[u8] = b"meta";
/// The bucket of leases.
pub const LEASE_BUCKET: &[u8] = b"lease";
/// The bucket of active alarms.
pub const ALARM_BUCKET: &[u8] = b"alarm";
/// The bucket with the cluster version.
pub const CLUSTER_BUCKET: &[u8] = b"cluster";
/// The bucket of members.
pub const MEMBERS_BUCKET: &[u8] = b"members";
/// The bucket with the IDs of removed members.
pub const REMOVED_BUCKET: &[u8] = b"members_removed";
/// The bucket with the authentication setting and the auth revision.
pub const AUTH_BUCKET: &[u8] = b"auth";
/// The bucket of users.
pub const USERS_BUCKET: &[u8] = b"authUsers";
/// The bucket of roles.
pub const ROLES_BUCKET: &[u8] = b"authRoles";
/// The buckets that decide who may access etcd.
pub const AUTH_BUCKETS: [&[u8]; 3] = [AUTH_BUCKET, ROLES_BUCKET, USERS_BUCKET];
/// The buckets that etcd creates at its first start.
pub const ALL_BUCKETS: [&[u8]; 10] = [
    ALARM_BUCKET,
    AUTH_BUCKET,
    ROLES_BUCKET,
    USERS_BUCKET,
    CLUSTER_BUCKET,
    KEY_BUCKET,
    LEASE_BUCKET,
    MEMBERS_BUCKET,
    REMOVED_BUCKET,
    META_BUCKET,
];

/// Returns the root bucket `name`; `None` if it is missing or is not a bucket.
pub fn bucket<'a>(snapshot: &'a Snapshot, name: &[u8]) -> Result<Option<Bucket<'a>>> {
    let root = snapshot.root();
    match root.get(name)? {
        Some(element) if element.is_bucket() => root.sub_bucket(&element).map(Some),
        _ => Ok(None),
    }
}
