//! Verifies that data directories belong to different members of one cluster.

use std::path::PathBuf;

use os_display::Quotable;

use crate::etcd::directory::DataDir;
use crate::etcd::membership::compare::member::MemberState;
use crate::host::failure::{Failure, Result};

const ONE_CLUSTER: &str = "Give the directories of one cluster. A repair, an edit or a restore \
                           creates a new cluster, and keeps the old member in member.old-….";
const EACH_MEMBER_ONCE: &str = "Give each member once: a copy would count twice towards a quorum.";

/// Refuses directories of different clusters, and the same member twice. `paths`, `directories` and
/// `members` have the same order.
pub(super) fn verify(
    paths: &[PathBuf],
    directories: &[DataDir],
    members: &[MemberState<'_>],
) -> Result<()> {
    let pairs = (0..paths.len()).flat_map(|later| (0..later).map(move |n| (n, later)));
    for (a, b) in pairs {
        let both = format!("{} and {}", paths[a].maybe_quote(), paths[b].maybe_quote());
        let one = &members[a];
        let other = &members[b];
        if directories[a] == directories[b] {
            return Err(Failure::new(
                format!("{both} are the same directory"),
                EACH_MEMBER_ONCE,
            ));
        }
        if let (Some(id), Some(other_id)) = (one.cluster_id(), other.cluster_id())
            && id != other_id
        {
            let what = format!("{both} have different cluster IDs, {id:x} and {other_id:x}");
            return Err(Failure::new(what, ONE_CLUSTER));
        }
        if let Some(id) = one.id()
            && other.id() == Some(id)
        {
            return Err(Failure::new(
                format!("{both} are both member {id:x}"),
                EACH_MEMBER_ONCE,
            ));
        }
        // Without a WAL there is no cluster ID, but the database lists the members.
        if (one.id().is_none() || other.id().is_none()) && have_no_member_in_common(one, other) {
            let what = format!("{both} belong to clusters with no member in common");
            return Err(Failure::new(what, ONE_CLUSTER));
        }
    }
    Ok(())
}

fn have_no_member_in_common(one: &MemberState<'_>, other: &MemberState<'_>) -> bool {
    let member_ids = |state: &MemberState<'_>| {
        let current = state.members().into_iter().map(|member| member.id);
        current
            .chain(state.cluster.removed.iter().copied())
            .collect::<Vec<_>>()
    };
    let ids = member_ids(one);
    let other_ids = member_ids(other);
    !ids.is_empty() && !other_ids.is_empty() && !ids.iter().any(|id| other_ids.contains(id))
}
