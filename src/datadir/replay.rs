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

/// How far a log is certain. One of several members can have entries that the others never got.
pub fn committed_limit(base: &Snapshot, log: &Wal<'_>) -> Until {
    let voters = Cluster::read(base).members;
    let is_alone = voters.iter().filter(|member| !member.is_learner).count() < 2;
    Until {
        entry: (!is_alone).then_some(log.state.commit),
        revision: None,
    }
}

/// What the log adds to the snapshot.
pub fn replay_over_snapshot<'a>(
    path: &Path,
    base: &'a Snapshot,
    index: &'a Index,
    log: &Wal<'a>,
    revision: Option<i64>,
) -> Result<Replayed<'a>> {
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
    let until = Until {
        revision,
        ..committed_limit(base, log)
    };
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
