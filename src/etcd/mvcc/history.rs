//! The MVCC history of keys: their changes, who made them, and when keys were deleted.

pub mod authorship;
pub mod changes;
pub mod rebuilt;
pub mod versions;

use crate::bolt::Snapshot;
use crate::etcd::meta::CompactionState;
use crate::k8s::deletion_mark::is_marked;
use versions::{KeyVersion, versions};

/// The number of revisions that are tried as [`Deleted::before`].
const MAX_CANDIDATES: usize = 8;

/// The deletion of one or more keys.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Deleted {
    /// The main revision of the last deletion.
    pub revision: i64,
    /// A revision that shows a deleted value: if possible the one just before the first deletion.
    pub before: Option<i64>,
    /// The history has a value of one of the keys, even if no revision shows it.
    pub has_value: bool,
    /// The last deletion is a guess (see [`rebuilt::is_guess`]).
    pub is_guess: bool,
}

/// Finds the last deletions, up to `revision`, of the keys that `matches_key` selects. Returns
/// `None` if there are none, or if one of the keys was put afterwards. `is_known` returns true if
/// the value of a key at a revision is certain. Scans all of bucket `key`.
pub fn deleted(
    snapshot: &Snapshot,
    matches_key: impl Fn(&[u8]) -> bool,
    revision: i64,
    is_known: impl Fn(&[u8], i64) -> bool,
) -> Option<Deleted> {
    let keys = versions(snapshot, matches_key);
    let mut changes: Vec<_> = keys
        .values()
        .flatten()
        .filter(|one| one.revision.main <= revision)
        .collect();
    changes.sort_unstable_by_key(|change| change.revision);
    // kube-apiserver first marks some objects, and deletes them once their finalizers have run.
    let is_deletion = |change: &&KeyVersion<'_>| change.is_tombstone || is_marked(change.kv.value);
    let last_put = changes.iter().rposition(|change| !is_deletion(change));
    let deletions = changes.get(last_put.map_or(0, |put| put + 1)..)?;
    let first = deletions.first()?;
    let last = deletions.last()?;

    let oldest_revision = CompactionState::read(snapshot)
        .compact_revision()
        .unwrap_or(0);
    let shows_value = |&revision: &i64| {
        keys.iter().any(|(key, versions)| {
            let end = versions.partition_point(|version| version.revision.main <= revision);
            let shown = versions[..end].last();
            shown.is_some_and(|shown| !shown.is_tombstone && !shown.is_guess())
                && is_known(key, revision)
        })
    };
    // The revision before the deletion may be uncertain, or have a value that is older than the
    // WAL.
    let puts = changes
        .iter()
        .skip(last_put.unwrap_or(0))
        .filter(|put| !put.is_tombstone)
        .map(|put| put.revision.main);
    let candidates = [first.revision.main.saturating_sub(1)]
        .into_iter()
        .chain(puts)
        .take(MAX_CANDIDATES)
        .map(|revision| revision.max(oldest_revision));
    Some(Deleted {
        revision: last.revision.main,
        before: candidates
            .filter(|&before| before < last.revision.main)
            .find(shows_value),
        has_value: changes.iter().any(|change| !change.is_tombstone),
        is_guess: last.is_guess(),
    })
}
