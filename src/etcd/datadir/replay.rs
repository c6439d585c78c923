//! The limits of WAL replay.

use crate::bolt::Snapshot;
use crate::etcd::membership::members::raft::membership;
use crate::etcd::meta::Cluster;
use crate::etcd::mvcc::index::Index;
use crate::etcd::wal::read::Wal;
use crate::etcd::wal::replay::{
    Ambiguity, Assumptions, Patch, ReplayError, ReplayLimit, replay_assuming,
};

/// The options that decide how far a WAL is replayed.
#[derive(Debug, Clone, Copy, Default)]
pub struct ReplayOptions {
    /// Stop after the entry that creates this revision.
    pub revision: Option<i64>,
    /// Also apply the entries that are not known to be committed.
    pub include_uncommitted: bool,
    /// `consistent_index` of the database next to the WAL. Applied entries are committed.
    pub applied_beside_wal: Option<u64>,
    /// The revision of that database. A replay up to its `consistent_index` must reach it.
    pub revision_beside_wal: Option<i64>,
}

/// Returns where replay over `base` stops. A member of a larger cluster can hold entries that never
/// reached a quorum; `Replayed::uncommitted` counts the requests among them.
pub fn committed_limit(base: &Snapshot, wal: &Wal<'_>, options: ReplayOptions) -> ReplayLimit {
    let cluster = Cluster::read(base);
    let applied_index = cluster.consistent_index.unwrap_or(0);
    let commit_index = committed_index(wal, options).max(applied_index);
    // A member records the commit index with the first entry after a membership change took effect.
    // So the quorum at the commit index is the one under which all later entries were appended.
    let is_only_voter =
        || membership(&cluster, wal, commit_index).is_only_voter(wal.metadata.member);
    let last_entry = match wal.superseded_after(applied_index) {
        Some(last_valid) => Some(last_valid),
        None if options.include_uncommitted || is_only_voter() => None,
        None => Some(commit_index),
    };
    ReplayLimit {
        entry: last_entry,
        revision: options.revision,
    }
}

/// Returns the highest index that is known to be committed. etcd does not flush the WAL for a new
/// commit index alone, so the database can be ahead of it.
fn committed_index(wal: &Wal<'_>, options: ReplayOptions) -> u64 {
    let applied = options.applied_beside_wal.unwrap_or(0);
    wal.hard_state.commit.max(applied)
}

/// Warns of the entries that replay has left out although etcd may have applied them.
pub fn warn_of_ambiguities(ambiguities: &[Ambiguity]) {
    match ambiguities {
        [] => {}
        [ambiguity] => log::warn!("{ambiguity}. The entry was left out"),
        [first, rest @ ..] => log::warn!(
            "{first}. The entry was left out, as were {} more with an uncertain outcome",
            rest.len()
        ),
    }
}

/// Replays up to the `consistent_index` of the database next to the WAL, and compares revisions.
/// Returns the assumptions under which they agree, if there are any. A damaged database may have
/// a wrong revision, so a mismatch is left to the audit.
pub(in crate::etcd) fn find_assumptions<'a>(
    base: &'a Snapshot,
    index: &'a Index,
    wal: &Wal<'a>,
    options: ReplayOptions,
) -> Option<Assumptions> {
    let entry = options.applied_beside_wal?;
    let expected_revision = options.revision_beside_wal?;
    let last_valid = committed_limit(base, wal, options).entry;
    let limit = ReplayLimit {
        entry: Some(last_valid.map_or(entry, |last_valid| last_valid.min(entry))),
        revision: None,
    };
    for drops_reads in [false, true] {
        for patch in [None, Some(Patch::Latest), Some(Patch::First)] {
            let assumptions = Assumptions { patch, drops_reads };
            match replay_assuming(base, index, wal, limit, assumptions) {
                Ok(replayed) if replayed.applied != entry => return None,
                Ok(replayed) if replayed.revision == expected_revision => return Some(assumptions),
                Ok(_) | Err(ReplayError::Ambiguous(_)) => {}
                // The replay itself reports the error, unless it stops earlier.
                Err(_) => return None,
            }
        }
    }
    None
}
