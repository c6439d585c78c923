//! etcd's keys, WAL, members and data directories, their repair and restore, and the objects of a
//! Kubernetes cluster. [`crate::k8s`] has the formats of single objects.
//!
//! | module | content |
//! | --- | --- |
//! | `proto`, [`buckets`], [`meta`] | etcd's protobuf messages; the root buckets and their content |
//! | [`mvcc`] | bucket `key`: records, key index, history, appends, compaction |
//! | [`wal`] | the WAL: parsing, replay, and rebuilding compacted revisions |
//! | [`membership`] | member IDs, the quorum rule, and the files of a new cluster |
//! | [`cluster`] | a Kubernetes cluster's objects: discovery, validation, manifests |
//! | [`tree`], [`program`] | the keys as `.etcd/`; the traits of [`crate::fs::program`] |
//! | [`check`], [`startup`] | inconsistent data; the faults that keep etcd from starting |
//! | `raw_edits` | the edits of buckets that change what clients see of their keys |
//! | [`release`], [`upgrade`] | the release that the files belong to; what a later one rejects |
//! | [`directory`], `datadir` | the layout of a data directory; its files, and a new `member` |
//! | `open` | opens the database of any command, with the WAL if there is one |
//! | [`repair`], `restore`, [`salvage`] | the recovery of a damaged directory or database |
//! | `compact`, [`redact`], [`undelete`], `api` | the commands of those names, and `etcd shell` |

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
mod raw_edits;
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
