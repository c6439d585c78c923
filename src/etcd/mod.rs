//! etcd's key space in a bbolt database, and the Kubernetes objects in it.
//!
//! This room knows nothing of FUSE, staged edits or mounts; it reads a [`Snapshot`](crate::bolt)
//! and returns values, so it could be a library. Floors, lower first:
//!
//! | module | owns |
//! | --- | --- |
//! | [`buckets`] | the buckets of the root that matter here |
//! | [`wire`] | protobuf's wire format |
//! | [`record`] | a record of bucket `key` and its bytes |
//! | [`index`], `order` | the live keys at a revision, in order |
//! | [`history`] | when a key was deleted |
//! | [`tree`] | the directories that keys make |
//! | [`mounted`], [`appended`] | the keys as a mount shows and edits them |
//! | [`program`] | all this as the layers above know it |
//! | [`meta`] | what the other buckets say about the cluster |
//! | [`check`] | records that etcd would end at or serve wrongly |
//! | [`edit`], [`compact`] | the records that a commit appends; those that a compaction drops |
//! | [`originals`] | the records that new keys are copies of |
//! | [`place`], [`api`] | where an object belongs; which versions of it the cluster knows |
//! | [`finish`] | what a server sets in an object that is written |
//! | [`manifests`] | the objects that somebody would apply to another cluster |
//! | [`review`] | what is wrong with a set of changes, though each is right by itself |
//! | [`usage`] | what takes the room |
//! | [`redacted`] | values without what is secret in them |
//! | [`directory`] | where a member keeps its database and its log |
//! | [`salvage`] | which records of a damaged database can be brought back |
//! | [`wal`] | etcd's write-ahead log: read, applied to a database, begun anew |
//! | [`k8s`] | Kubernetes objects: stored bytes, an object model, JSON and YAML |
//! | [`kinds`] | what people call the kinds, and where etcd has their objects |
//! | [`sealed`] | objects that the server has encrypted |
//!
//! How a mount uses it. The room has no state: whoever shows the tree keeps one
//! [`Index`](index::Index) for the latest revision, built at the first look-up, and one for each
//! older revision that is looked at.
//!
//! 1. [`is_etcd`] decides whether a database gets the tree.
//! 2. A directory is a [`Directory`](tree::Directory): a position in the index and the length of
//!    a prefix. An inode number can carry both. A file is a position in the index. List one with
//!    [`tree::children`], find one name with [`tree::find`].
//! 3. A file's content is [`Shown::of`](k8s::shown::Shown::of) the value.
//! 4. Saved content becomes a value by [`save`](k8s::shown::save), which returns no change, a new
//!    value, or why a server would refuse it.
//! 5. A commit passes the staged changes (etcd's key to value or deletion) to
//!    [`review`](review::review), and if nothing is fatal to [`edit::append`]. It writes what that
//!    returns into buckets `key` and `meta`.

pub mod api;
pub mod appended;
pub mod buckets;
pub mod check;
pub mod compact;
pub mod directory;
pub mod edit;
pub mod finish;
pub mod history;
pub mod index;
pub mod k8s;
pub mod kinds;
pub mod manifests;
pub mod meta;
pub mod mounted;
mod order;
pub mod originals;
pub mod place;
pub mod program;
pub mod record;
pub mod redacted;
pub mod review;
pub mod salvage;
pub mod sealed;
pub mod tree;
pub mod usage;
pub mod wal;
pub mod wire;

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
        Some(Ok(element)) => record::Record::read(&element).is_ok(),
        // In its first moments etcd has made its buckets alone.
        None => {
            matches!(meta.get(meta::CONSISTENT_INDEX), Ok(Some(_)))
                || matches!(bucket(snapshot, b"members_removed"), Ok(Some(_)))
        }
        Some(Err(_)) => false,
    }
}
