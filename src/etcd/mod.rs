//! etcd's key space in a bbolt database, and the Kubernetes objects in it.
//!
//! This room knows nothing of FUSE, staged edits or mounts; it reads a [`Snapshot`](crate::bolt)
//! and returns values, so it could be a library. Floors, lower first:
//!
//! | module | owns |
//! | --- | --- |
//! | [`buckets`] | the buckets of the root that matter here |
//! | [`crate::codec::protobuf`] | protobuf's wire format |
//! | [`mvcc::record`] | a record of bucket `key` and its bytes |
//! | [`mvcc::index`], `mvcc::key_sort` | the live keys at a revision, in order |
//! | [`mvcc::history`] | when a key was deleted |
//! | [`tree::directories`] | the directories that keys make |
//! | [`tree::mounted`], [`tree::appended`] | the keys as a mount shows and edits them |
//! | [`program`] | all this as the layers above know it |
//! | [`meta`] | what the other buckets say about the cluster |
//! | [`check`] | records that etcd would end at or serve wrongly |
//! | [`mvcc::append`], [`mvcc::compact`] | the records that a commit appends; those that a compaction drops |
//! | [`tree::originals`] | the records that new keys are copies of |
//! | [`crate::k8s::object_key`], [`cluster::discovery`] | where an object belongs; which versions of it the cluster knows |
//! | [`crate::k8s::server_defaults`] | what a server sets in an object that is written |
//! | [`cluster::manifests`] | the objects that somebody would apply to another cluster |
//! | [`cluster::validation`] | what is wrong with a set of changes, though each is right by itself |
//! | [`mvcc::usage`] | what takes the room |
//! | [`cluster::redact`] | values without what is secret in them |
//! | [`directory`] | where a member keeps its database and its log |
//! | [`salvage`] | which records of a damaged database can be brought back |
//! | [`wal`] | etcd's write-ahead log: read, applied to a database, begun anew |
//! | [`crate::k8s`] | Kubernetes objects: stored bytes, an object model, JSON and YAML |
//! | [`crate::k8s::resources`] | what people call the kinds, and where etcd has their objects |
//! | [`crate::k8s::encryption`] | objects that the server has encrypted |
//!
//! How a mount uses it. The room has no state: whoever shows the tree keeps one
//! [`Index`](mvcc::index::Index) for the latest revision, built at the first look-up, and one for
//! each older revision that is looked at.
//!
//! 1. [`is_etcd`] decides whether a database gets the tree.
//! 2. A directory is a [`Directory`](tree::directories::Directory): a position in the index and the
//!    length of a prefix. An inode number can carry both. A file is a position in the index. List
//!    one with [`tree::directories::children`], find one name with [`tree::directories::find`].
//! 3. A file's content is [`Shown::of`](crate::k8s::display::Shown::of) the value.
//! 4. Saved content becomes a value by [`save`](crate::k8s::display::save), which returns no
//!    change, a new value, or why a server would refuse it.
//! 5. A commit passes the staged changes (etcd's key to value or deletion) to
//!    [`cluster::validation`](cluster::validation::review), and if nothing is fatal to
//!    [`mvcc::append::append`]. It writes what that returns into buckets `key` and `meta`.

pub mod buckets;
pub mod check;
pub mod cluster;
pub mod directory;
pub mod membership;
pub mod meta;
pub mod mvcc;
pub mod program;
pub mod salvage;
pub mod tree;
pub mod wal;

use buckets::{KEY_BUCKET, META_BUCKET, bucket};

use crate::bolt::Snapshot;

/// Whether the database looks like etcd's: it has buckets `key` and `meta`, and the first record
/// of `key`, if it has any, reads as one. It takes the same short time for every database.
pub fn is_etcd(snapshot: &Snapshot) -> bool {
    let (Ok(Some(key)), Ok(Some(meta))) =
        (bucket(snapshot, KEY_BUCKET), bucket(snapshot, META_BUCKET))
    else {
        return false;
    };
    match key.iter().next() {
        Some(Ok(element)) => mvcc::record::Record::read(&element).is_ok(),
        // In its first moments etcd has made its buckets alone.
        None => {
            matches!(meta.get(meta::CONSISTENT_INDEX), Ok(Some(_)))
                || matches!(bucket(snapshot, b"members_removed"), Ok(Some(_)))
        }
        Some(Err(_)) => false,
    }
}
