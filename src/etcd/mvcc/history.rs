//! The MVCC history of keys: their changes, who made them, and when keys were deleted.

pub mod authorship;
pub mod changes;
pub mod rebuilt;
pub mod versions;

use super::history::rebuilt::is_guess;
use super::record::Record;
use crate::bolt::Snapshot;
use crate::etcd::buckets::{KEY_BUCKET, bucket};
use crate::etcd::meta::Compaction;
use crate::k8s::{object, scalar};

/// The deletion of one or more keys.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Deleted {
    /// The main revision of the last deletion.
    pub revision: i64,
    /// The revision just before the first deletion, or the compact revision if that is later.
    /// `None` if all the deleted values have been compacted.
    pub before: Option<i64>,
    /// The last deletion is a guess (see [`is_guess`]).
    pub is_guess: bool,
}

/// Finds the last deletions, up to `revision`, of the keys that `matches_key` selects. Returns
/// `None` if there are none, or if one of the keys was put afterwards. Scans all of bucket `key`.
pub fn deleted(
    snapshot: &Snapshot,
    matches_key: impl Fn(&[u8]) -> bool,
    revision: i64,
) -> Option<Deleted> {
    // The first and the last deletion since one of the keys was last put.
    let mut deletions: Option<(i64, i64)> = None;
    let mut ends_with_guess = false;
    for element in bucket(snapshot, KEY_BUCKET).ok()??.iter().flatten() {
        let Ok(record) = Record::read(&element) else {
            continue;
        };
        let main = record.key.revision.main;
        if main > revision {
            break;
        }
        if matches_key(record.kv.key) {
            let first = deletions.map_or(main, |(first, _)| first);
            // kube-apiserver first marks some objects, and deletes them once their finalizers have
            // run.
            let is_deletion = record.key.is_tombstone || is_terminating(record.kv.value);
            deletions = is_deletion.then_some((first, main));
            ends_with_guess = is_guess(record.key.revision);
        }
    }
    let (first, last) = deletions?;
    let compacted = Compaction::read(snapshot).lowest_shown();
    let before = compacted.unwrap_or(0).max(first - 1);
    Some(Deleted {
        revision: last,
        before: Some(before).filter(|&before| before < last),
        is_guess: ends_with_guess,
    })
}

/// Returns true if a stored value is a Kubernetes object with a `deletionTimestamp`.
pub fn is_terminating(value: &[u8]) -> bool {
    let node = object::read(value);
    let metadata = node.as_ref().and_then(|node| node.get("metadata"));
    let time = metadata.and_then(|metadata| metadata.get("deletionTimestamp"));
    time.is_some_and(|time| !scalar::is_null(time))
}
