//! The root buckets of etcd's MVCC store.

use crate::bolt::{Bucket, Result, Snapshot};

/// The bucket of MVCC records.
pub const KEY_BUCKET: &[u8] = b"key";
/// The bucket with the consistent index, the raft term and the compaction revisions.
pub const META_BUCKET: &[u8] = b"meta";

/// Returns the root bucket `name`; `None` if it is missing or is not a bucket.
///
/// # Errors
/// A page on the path to the bucket is damaged.
pub fn bucket<'a>(snapshot: &'a Snapshot, name: &[u8]) -> Result<Option<Bucket<'a>>> {
    let root = snapshot.root();
    match root.get(name)? {
        Some(element) if element.is_bucket() => root.sub_bucket(&element).map(Some),
        _ => Ok(None),
    }
}
