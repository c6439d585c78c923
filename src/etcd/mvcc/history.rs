//! The history of keys: their changes, who made them, and when keys were deleted.

pub mod authorship;
pub mod changes;
pub mod rebuilt;

use super::history::rebuilt::is_guess;
use super::record::Record;
use crate::bolt::Snapshot;
use crate::etcd::buckets::{KEY_BUCKET, bucket};
use crate::etcd::meta::Compaction;
use crate::k8s::{object, scalar};

/// The deletion of one or more keys.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Deleted {
    /// The main revision at which the last of them was deleted.
    pub revision: i64,
    /// The revision that shows what they held, as many of them as can be shown, before anybody
    /// began to delete them; `None` if that has been compacted.
    pub before: Option<i64>,
    /// The last deletion is a guess (see [`is_guess`]).
    pub is_guess: bool,
}

/// The last deletions, up to `revision`, of the keys that are meant; `None` if the database knows
/// of none, or one of the keys is live then. Reads all of bucket `key`.
pub fn deleted(
    snapshot: &Snapshot,
    is_meant: impl Fn(&[u8]) -> bool,
    revision: i64,
) -> Option<Deleted> {
    // Where it began and where it ended, since one of the keys was written for another reason.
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
        if is_meant(record.kv.key) {
            let first = deletions.map_or(main, |(first, _)| first);
            // A server marks some objects first, and deletes them when nothing holds them any more.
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

/// Whether a stored value is an object that is being deleted.
pub fn is_terminating(value: &[u8]) -> bool {
    let node = object::read(value);
    let metadata = node.as_ref().and_then(|node| node.get("metadata"));
    let time = metadata.and_then(|metadata| metadata.get("deletionTimestamp"));
    time.is_some_and(|time| !scalar::is_null(time))
}
