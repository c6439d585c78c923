//! etcd's storage: the MVCC store in its bbolt database, the raft WAL, and cluster membership.
//!
//! This module reads a [`Snapshot`] and returns values or edits. It does not depend on FUSE, staged
//! edits or mounts. Kubernetes objects are decoded by [`crate::k8s`].
//!
//! | module | content |
//! | --- | --- |
//! | [`buckets`], [`meta`] | the root buckets; consistent index, compaction, members, alarms |
//! | `proto` | etcd's protobuf messages |
//! | [`directory`] | the layout of a data directory |
//! | [`mvcc`] | bucket `key`: records, key index, history, appends, compaction |
//! | [`wal`] | the WAL: parsing, replay, and rebuilding compacted revisions |
//! | [`membership`] | member IDs, the v2 store, and the files of a new cluster |
//! | [`cluster`] | a Kubernetes cluster's objects: discovery, validation, manifests, redaction |
//! | [`tree`] | the keys as the directory tree `.etcd/` |
//! | [`check`] | consistency checks of etcd's data |
//! | [`startup`] | the faults that keep etcd from starting |
//! | [`release`], [`upgrade`] | the release that the files belong to; what a later one rejects |
//! | [`rebuild`] | etcd's state from all pages and the WAL |
//! | [`audit`] | whether an input contradicts a recovered state |
//! | [`salvage`] | the revisions that a salvaged database lacks |
//! | [`program`] | the implementation of the [`crate::fs::program`] traits |
//!
//! The module keeps no state. A mount keeps one [`Index`](mvcc::index::Index) for the latest
//! revision, built at the first lookup, and one for each older revision that is accessed:
//!
//! 1. [`is_etcd`] decides whether a database gets the tree.
//! 2. A [`Directory`](tree::directories::Directory) is a position in the index and a prefix length;
//!    an inode number can carry both. A file is a position in the index.
//!    [`tree::directories::children`] lists a directory, [`tree::directories::find`] looks up a
//!    name.
//! 3. [`ShownValue::of`](crate::k8s::display::ShownValue::of) renders a value as file content.
//! 4. [`save`](crate::k8s::display::save) converts saved content back. It returns no change, a new
//!    value, or the reason why kube-apiserver would reject the object.
//! 5. A commit passes the staged puts and deletions to [`cluster::validation::review`] and, if no
//!    finding is fatal, to [`mvcc::append::append`], which returns the edits of the buckets `key`
//!    and `meta`.

pub(crate) mod api;
pub mod buckets;
pub mod check;
pub mod cluster;
pub(crate) mod compact;
pub(crate) mod datadir;
pub mod directory;
pub mod membership;
pub mod meta;
pub mod mvcc;
pub(crate) mod open;
pub mod program;
mod proto;
pub mod redact;
pub mod release;
pub mod repair;
pub(crate) mod restore;
pub mod salvage;
pub mod startup;
pub mod tree;
pub mod undelete;
pub mod upgrade;
pub mod wal;

use buckets::{KEY_BUCKET, META_BUCKET, bucket};

use crate::bolt::Snapshot;
use crate::etcd::buckets::REMOVED_BUCKET;

/// Returns true if the database looks like etcd's: it has the buckets `key` and `meta`, and the
/// first element of `key`, if any, is an MVCC record. The time does not depend on the size.
pub fn is_etcd(snapshot: &Snapshot) -> bool {
    let (Ok(Some(key)), Ok(Some(meta))) =
        (bucket(snapshot, KEY_BUCKET), bucket(snapshot, META_BUCKET))
    else {
        return false;
    };
    match key.iter().next() {
        Some(Ok(element)) => mvcc::record::Record::read(&element).is_ok(),
        // A new etcd has created its buckets, but no records yet.
        None => {
            matches!(meta.get(meta::CONSISTENT_INDEX), Ok(Some(_)))
                || matches!(bucket(snapshot, REMOVED_BUCKET), Ok(Some(_)))
        }
        Some(Err(_)) => false,
    }
}
