//! The limits of WAL replay, and point-in-time recovery: a WAL replayed on top of a snapshot.

use std::path::Path;

use os_display::Quotable;

use crate::bolt::Snapshot;
use crate::etcd::membership::members::raft::membership;
use crate::etcd::meta::Cluster;
use crate::etcd::mvcc::index::Index;
use crate::etcd::wal::continuity::{self, Continuity};
use crate::etcd::wal::read::Wal;
use crate::etcd::wal::replay::{
    Ambiguity, Assumptions, Patch, ReplayError, ReplayLimit, Replayed, replay_assuming,
};
use crate::host::failure::{Failure, Result};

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
/// reached a quorum; [`Replayed::uncommitted`] counts the requests among them.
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

/// Replays `wal` over the snapshot `base`, which was read from `path`.
///
/// # Errors
/// The WAL does not continue the snapshot, or does not reach the requested revision.
pub fn replay_over_snapshot<'a>(
    path: &Path,
    base: &'a Snapshot,
    index: &'a Index,
    wal: &Wal<'a>,
    options: ReplayOptions,
) -> Result<Replayed<'a>> {
    let shown = path.maybe_quote();
    let base_revision = index.revision();
    if let Some(asked) = options.revision.filter(|&asked| asked < base_revision) {
        return Err(Failure::new(
            format!("{shown} is at revision {base_revision} already, after {asked}"),
            "Give an older snapshot, or a later revision.",
        ));
    }
    let continuity = continuity::check(base, index, wal).map_err(|mismatch| {
        Failure::new(
            format!("the WAL does not continue {shown}: {mismatch}"),
            "If the cluster was restored or edited since, give the directory that the snapshot was \
             taken from, perhaps a member.old-…. A salvaged database that lacks records does not \
             match its WAL: give an older, intact snapshot. Or leave out --wal.",
        )
    })?;

    let assumptions = find_assumptions(base, index, wal, options)
        .map_err(|reached| not_continued(path, reached, options))?;
    let limit = committed_limit(base, wal, options);
    let mut replayed = replay_assuming(base, index, wal, limit, assumptions.unwrap_or_default())
        .map_err(|e| not_replayed(path, &e))?;
    let end_revision = replayed.revision;
    if let Some(asked) = options.revision.filter(|&asked| end_revision < asked) {
        return Err(Failure::new(
            format!("the WAL ends at revision {end_revision}, before {asked}"),
            "Leave out --revision to go to its end.",
        ));
    }

    if assumptions.is_some() {
        let verified_index = options.applied_beside_wal.unwrap_or(0);
        replayed
            .ambiguities
            .retain(|ambiguity| ambiguity.entry > verified_index);
    } else if continuity == Continuity::SharesMembers && base_revision > 1 {
        log::warn!(
            "boltfs cannot prove that the WAL continues {shown}. The member IDs agree, but a \
             restore by etcdutl reuses them, and the WAL has no write from before the snapshot"
        );
    }
    warn_of_ambiguities(&replayed.ambiguities);
    let last_index = replayed.applied;
    let committed = committed_index(wal, options);
    if options.revision.is_none() && last_index < committed {
        log::warn!(
            "the cluster had committed entry {committed}, but this WAL ends at entry \
             {last_index}: later writes are missing. Another member's WAL may have them"
        );
    }
    Ok(replayed)
}

/// Replays up to the `consistent_index` of the database next to the WAL, and compares revisions.
/// Returns the assumptions under which they agree, or `None` if they cannot be compared.
///
/// # Errors
/// The revisions differ. The error is the revision that the replay reaches.
pub(super) fn find_assumptions<'a>(
    base: &'a Snapshot,
    index: &'a Index,
    wal: &Wal<'a>,
    options: ReplayOptions,
) -> Result<Option<Assumptions>, i64> {
    let (Some(entry), Some(expected_revision)) =
        (options.applied_beside_wal, options.revision_beside_wal)
    else {
        return Ok(None);
    };
    let last_valid = committed_limit(base, wal, options).entry;
    let limit = ReplayLimit {
        entry: Some(last_valid.map_or(entry, |last_valid| last_valid.min(entry))),
        revision: None,
    };
    let mut reached_revision = None;
    for drops_reads in [false, true] {
        for patch in [None, Some(Patch::Latest), Some(Patch::First)] {
            let assumptions = Assumptions { patch, drops_reads };
            match replay_assuming(base, index, wal, limit, assumptions) {
                Ok(replayed) if replayed.applied != entry => return Ok(None),
                Ok(replayed) if replayed.revision == expected_revision => {
                    return Ok(Some(assumptions));
                }
                Ok(replayed) => reached_revision = reached_revision.or(Some(replayed.revision)),
                Err(ReplayError::Ambiguous(_)) => {}
                // The replay itself reports the error, unless it stops earlier.
                Err(_) => return Ok(None),
            }
        }
    }
    Err(reached_revision.unwrap_or_default())
}

fn not_continued(path: &Path, reached: i64, options: ReplayOptions) -> Failure {
    Failure::new(
        format!(
            "the WAL does not continue {}: together they reach revision {reached} at entry {}, \
             where the database next to the WAL has revision {}",
            path.maybe_quote(),
            options.applied_beside_wal.unwrap_or_default(),
            options.revision_beside_wal.unwrap_or_default()
        ),
        "Give the directory that the snapshot was taken from, perhaps a member.old-…. If that \
         database is damaged or was edited, move it away to skip this check.",
    )
}

fn not_replayed(path: &Path, e: &ReplayError) -> Failure {
    let next = match e {
        ReplayError::Ambiguous(Ambiguity { revision, .. }) => format!(
            "Stop before that entry with --revision {revision}, or give a directory whose database \
             has applied the entry: its revision tells the outcome."
        ),
        _ => "Leave out --wal to restore the snapshot alone.".to_owned(),
    };
    let shown = path.maybe_quote();
    Failure::new(
        format!("the WAL cannot be replayed over {shown}: {e}"),
        next,
    )
}
