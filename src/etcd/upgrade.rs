//! Finds the content of an undamaged data directory that a later release of etcd rejects.

use super::membership::v2keys;
use super::meta::{Cluster, Member};
use super::release::Version;
use super::wal::entry::EntryData;
use super::wal::members;
use super::wal::read::Wal;
use super::wal::request::Request;
use super::wal::snap::RaftSnapshot;

/// The default of etcd's `--max-learners`.
const MAX_LEARNERS: usize = 1;

/// An obstacle to an upgrade.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Blocker {
    /// The v2 store has keys, directories or users.
    V2Content {
        /// The number of keys.
        keys: u64,
    },
    /// etcd would replay this many requests of v2 clients.
    V2ClientRequests(u64),
    /// etcd would replay this many v2 requests with which 3.5 has published names and versions.
    V2MemberRequests(u64),
    /// The cluster has this many learners, more than the default allows.
    Learners(usize),
    /// Bucket `members` has these members, and raft does not.
    FormerMembers(Vec<Member>),
}

impl Blocker {
    /// Returns the first release that fails.
    pub fn release(&self) -> Version {
        match self {
            Blocker::V2Content { .. } | Blocker::V2ClientRequests(_) | Blocker::Learners(_) => {
                Version::V3_6
            }
            Blocker::V2MemberRequests(_) | Blocker::FormerMembers(_) => Version::V3_7,
        }
    }
}

/// Lists the obstacles in a data directory of the release `version`. etcd replays `wal` from the
/// raft snapshot at the index `start`.
pub fn blockers(
    database: &Cluster,
    wal: &Wal<'_>,
    start: u64,
    version: Option<Version>,
) -> Vec<Blocker> {
    let applied_index = database.consistent_index.unwrap_or(0);
    let committed_index = wal.hard_state.commit.max(applied_index);
    let mut blockers = Vec::new();
    // An unknown version (`None`) counts as older than every release.
    if version < Some(Version::V3_7)
        && let Some(blocker) = v2_blocker(wal, start, version)
    {
        blockers.push(blocker);
    }
    let former_members = members::former_members(database, wal, committed_index);
    let learners = members::raft_membership(database, wal, committed_index)
        .iter()
        .chain(&former_members)
        .filter(|m| m.is_learner)
        .count();
    if learners > MAX_LEARNERS {
        blockers.push(Blocker::Learners(learners));
    }
    if !former_members.is_empty() {
        blockers.push(Blocker::FormerMembers(former_members));
    }
    blockers
}

/// Returns the first trace of the v2 API that etcd meets. Its fix removes the later ones, too.
fn v2_blocker(wal: &Wal<'_>, start: u64, version: Option<Version>) -> Option<Blocker> {
    let snapshot = wal.snap_file.and_then(RaftSnapshot::read);
    let keys = v2keys::count(snapshot, wal);
    if keys > 0 || snapshot.is_some_and(v2keys::has_client_data) {
        return Some(Blocker::V2Content { keys });
    }
    let mut client_requests = 0;
    let mut member_requests = 0;
    for entry in wal.after(start) {
        if let EntryData::Request(data) = entry.content
            && Request::is_v2(data)
        {
            match Request::read(data) {
                Ok(Request::V2 { path, .. }) if path.starts_with(b"/0/") => member_requests += 1,
                _ => client_requests += 1,
            }
        }
    }
    if client_requests > 0 {
        return Some(Blocker::V2ClientRequests(client_requests));
    }
    // etcd 3.5 writes such a request at every start, so there is no fix before the upgrade to 3.6.
    (member_requests > 0 && version >= Some(Version::V3_6))
        .then_some(Blocker::V2MemberRequests(member_requests))
}
