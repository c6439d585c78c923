//! Counts the keys and buckets by which two trees differ, by the same rules as the writer, which
//! counts what a transaction does to the mounted tree.

use super::pending::{Change, ChangeKind};
use crate::bolt::writer::Stats;
use crate::overlay::ino::Ino;
use crate::overlay::merged::{Merged, Position};
use crate::overlay::staged;

/// Counts `change`, a difference between the trees `old` and `new`.
///
/// Skips changes in a key tree, which [`Appended`](crate::keyspace::tree::Appended) counts.
pub fn count(stats: &mut Stats, old: Merged<'_>, new: Merged<'_>, change: &Change<'_>) {
    if change.objects.is_some() {
        return;
    }
    let Stats {
        keys_added,
        keys_changed,
        keys_deleted,
        buckets_added,
        buckets_deleted,
        buckets_moved,
        ..
    } = stats;
    let counter = match (change.pending.kind, change.pending.bucket) {
        (ChangeKind::Added, false) => keys_added,
        (ChangeKind::Changed, false) => keys_changed,
        (ChangeKind::Deleted, false) => keys_deleted,
        (ChangeKind::Added, true) => buckets_added,
        (ChangeKind::Moved, _) => buckets_moved,
        (ChangeKind::Changed, true) => return, // its sequence number
        (ChangeKind::Deleted, true) => {
            if let Some(ino) = change.gone {
                count_deleted(ino, old, new, keys_deleted, buckets_deleted);
            }
            return;
        }
    };
    *counter += 1;
}

/// Counts the bucket `ino` of `old` with all that is in it, except buckets that `new` still has.
/// Damaged parts that cannot be read are not counted.
fn count_deleted(ino: Ino, old: Merged<'_>, new: Merged<'_>, keys: &mut u64, buckets: &mut u64) {
    let mut todo = vec![ino];
    while let Some(dir) = todo.pop() {
        *buckets += 1;
        let Ok(list) = old.list(dir, Position::Start) else {
            continue;
        };
        // A bucket that was moved out before its directory was removed. Nothing is staged for a
        // directory that is gone.
        let is_elsewhere = |ino| {
            new.place(ino)
                .map(|(parent, _)| parent)
                .is_some_and(|parent| parent != dir)
                && new.is_linked(ino)
        };
        for found in list.flatten().map(|entry| entry.found) {
            match found.kind {
                staged::NodeKind::File => *keys += 1,
                staged::NodeKind::Directory if is_elsewhere(found.ino) => {}
                staged::NodeKind::Directory => todo.push(found.ino),
            }
        }
    }
}
