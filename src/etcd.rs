//! etcd's formats, its keys as a tree, and the objects of a Kubernetes cluster. [`crate::k8s`] has
//! the formats of single objects.
//!
//! | module | content |
//! | --- | --- |
//! | [`revision`], [`peers`] | an MVCC revision; the other members of a cluster, and the size of its quorum |
//! | `proto`, [`buckets`], [`meta`] | etcd's protobuf messages; the root buckets and their content |
//! | [`mvcc`] | bucket `key`: records, key index, history, appends, compaction |
//! | [`wal`] | the WAL: parsing, replay, and rebuilding compacted revisions |
//! | [`membership`] | member IDs, the voters, and the files of a new cluster |
//! | [`cluster`] | a Kubernetes cluster's objects: discovery, validation, manifests |
//! | [`tree`], [`program`] | the keys as `.etcd/`; the traits of [`crate::fs::program`] |
//! | [`check`] | inconsistent data |
//! | `raw_edits` | the edits of buckets that change what clients see of their keys |
//! | [`release`], [`upgrade`] | the release that the files belong to; what a later one rejects |
//! | [`directory`] | the layout of a data directory |

pub mod buckets;
pub mod check;
pub mod cluster;
pub mod directory;
pub mod membership;
pub mod meta;
pub mod mvcc;
pub mod peers;
pub mod program;
pub(crate) mod proto;
mod raw_edits;
pub mod release;
pub mod revision;
pub mod tree;
pub mod upgrade;
pub mod wal;

use buckets::{KEY_BUCKET, META_BUCKET, REMOVED_BUCKET, bucket};
use mvcc::record::Record;

use crate::bolt::Snapshot;

/// Returns true if the database is etcd's: it has the buckets `key`, `meta` and `members_removed`,
/// whatever their content, which may be damaged. Other applications use the first two names too, so
/// without the third the content must be etcd's. The time does not depend on the size.
pub fn is_etcd(snapshot: &Snapshot) -> bool {
    let has_bucket = |name| matches!(snapshot.root().get(name), Ok(Some(it)) if it.is_bucket());
    has_bucket(KEY_BUCKET)
        && has_bucket(META_BUCKET)
        && (has_bucket(REMOVED_BUCKET) || has_content_of_etcd(snapshot))
}

/// Returns true if bucket `key` starts with an MVCC record, or is empty while `meta` has the
/// consistent index.
fn has_content_of_etcd(snapshot: &Snapshot) -> bool {
    let (Ok(Some(key)), Ok(Some(meta))) =
        (bucket(snapshot, KEY_BUCKET), bucket(snapshot, META_BUCKET))
    else {
        return false;
    };
    match key.iter().next() {
        Some(first) => first.is_ok_and(|element| Record::read(&element).is_ok()),
        None => matches!(meta.get(meta::CONSISTENT_INDEX), Ok(Some(_))),
    }
}
