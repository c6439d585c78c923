//! Counts the keys and buckets by which two trees differ, by the same rules as the writer, which
//! counts what a transaction does to the mounted tree.

use super::pending::{Change, ChangeKind};
use crate::bolt::writer::Stats;
use crate::fs::overlay::ino::Ino;
use crate::fs::overlay::merged::{ListingPosition, Merged};
use crate::fs::overlay::staged::NodeKind;

/// Counts `change`, a difference between the trees `old` and `new`.
///
/// Skips changes in a key tree, which [`Appended`](crate::fs::program::tree::Appended) counts.
pub fn count(stats: &mut Stats, old: Merged<'_>, new: Merged<'_>, change: &Change<'_>) {
    if change.objects.is_some() {
        return;
    }
    let is_bucket = change.pending.bucket;
    match change.pending.kind {
        ChangeKind::Added if is_bucket => stats.buckets_added += 1,
        ChangeKind::Added => stats.keys_added += 1,
        // A new sequence number is not counted.
        ChangeKind::Changed if is_bucket => {}
        ChangeKind::Changed => stats.keys_changed += 1,
        ChangeKind::Deleted if is_bucket => {
            if let Some(ino) = change.deleted_bucket {
                count_deleted(stats, old, new, ino);
            }
        }
        ChangeKind::Deleted => stats.keys_deleted += 1,
        ChangeKind::Moved => stats.buckets_moved += 1,
    }
}

/// Counts the bucket `ino` of `old` with all that is in it, except buckets that `new` still has.
/// Damaged parts that cannot be read are not counted.
fn count_deleted(stats: &mut Stats, old: Merged<'_>, new: Merged<'_>, ino: Ino) {
    let mut todo = vec![ino];
    while let Some(dir) = todo.pop() {
        stats.buckets_deleted += 1;
        let Ok(list) = old.list(dir, ListingPosition::Start) else {
            continue;
        };
        // A nested bucket survives if it was moved out before `dir` was removed. `is_linked` alone
        // cannot tell, because the staged entries of a removed directory are dropped.
        let was_moved_out =
            |ino| new.place(ino).is_some_and(|(parent, _)| parent != dir) && new.is_linked(ino);
        for found in list.flatten().map(|entry| entry.found) {
            match found.kind {
                NodeKind::File => stats.keys_deleted += 1,
                NodeKind::Directory if was_moved_out(found.ino) => {}
                NodeKind::Directory => todo.push(found.ino),
            }
        }
    }
}
