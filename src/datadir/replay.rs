//! How far a WAL is replayed, and point-in-time recovery: a WAL replayed on top of a snapshot.

use std::path::Path;

use os_display::Quotable;

use crate::bolt::Snapshot;
use crate::etcd::index::Index;
use crate::etcd::meta::Cluster;
use crate::etcd::wal::continuity::goes_on;
use crate::etcd::wal::read::Wal;
use crate::etcd::wal::replay::{Replayed, Until, replay};
use crate::host::failure::{Failure, Result};

/// How far a WAL is replayed.
#[derive(Debug, Clone, Copy, Default)]
pub struct ReplayOptions {
    /// Stop after the entry that creates this revision.
    pub revision: Option<i64>,
    /// Also apply the entries that are not known to be committed.
    pub include_uncommitted: bool,
    /// `consistent_index` of the database next to the WAL. Applied entries are committed.
    pub applied_beside_wal: Option<u64>,
}

/// Where replay over `base` stops. A member of a larger cluster can hold entries that never reached
/// a quorum; [`Replayed::uncommitted`] counts the requests among them.
pub fn committed_limit(base: &Snapshot, log: &Wal<'_>, options: ReplayOptions) -> Until {
    let cluster = Cluster::read(base);
    // etcd does not sync the WAL for a new commit index alone, so the database can be ahead of it.
    let applied = cluster.consistent_index.max(options.applied_beside_wal);
    let committed = log.state.commit.max(applied.unwrap_or(0));
    let is_alone = cluster.members.iter().filter(|m| !m.is_learner).count() < 2;
    Until {
        entry: (!is_alone && !options.include_uncommitted).then_some(committed),
        revision: options.revision,
    }
}

/// Replays `log` over the snapshot `base`, which was read from `path`.
///
/// # Errors
/// The WAL does not continue the snapshot, or does not reach the requested revision.
pub fn replay_over_snapshot<'a>(
    path: &Path,
    base: &'a Snapshot,
    index: &'a Index,
    log: &Wal<'a>,
    options: ReplayOptions,
) -> Result<Replayed<'a>> {
    let revision = options.revision;
    let from = index.revision();
    if let Some(asked) = revision.filter(|&asked| asked < from) {
        return Err(Failure::new(
            format!(
                "{} is at revision {from} already, after {asked}",
                path.maybe_quote()
            ),
            "Give an older snapshot, or a later revision.",
        ));
    }
    let applied = Cluster::read(base).consistent_index.unwrap_or(0);
    if !goes_on(base, index, log, applied) {
        return Err(Failure::new(
            format!(
                "the log is not that of the cluster that {} is from, or the cluster was restored \
                 or edited since",
                path.maybe_quote()
            ),
            "Give the directory that it was in then, perhaps a member.old-…, or leave out --log.",
        ));
    }
    let until = committed_limit(base, log, options);
    let replayed = replay(base, index, log, until).map_err(|e| {
        Failure::new(
            format!("the log does not go on from {}: {e}", path.maybe_quote()),
            "Leave out --log to restore the snapshot alone.",
        )
    })?;
    match revision {
        Some(asked) if replayed.revisions.1 < asked => Err(Failure::new(
            format!(
                "the log ends at revision {}, before {asked}",
                replayed.revisions.1
            ),
            "Leave out --revision to go to its end.",
        )),
        _ => Ok(replayed),
    }
}
