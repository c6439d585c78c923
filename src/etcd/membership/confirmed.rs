//! The members of a cluster, as far as raft confirms their records. Every decision on votes and on
//! members that may have data takes them from here.
//!
//! etcd 3.5.1 to 3.5.19 write a member's record to bucket `members` when the member is added, and
//! never update it. A member that has joined as a learner, has started and was promoted therefore
//! stays `{"id":…,"peerURLs":[…],"isLearner":true}`. The name and the promotion are only in the WAL
//! and in the `.snap` files.
//!
//! - A member is *confirmed* if those files have its whole history up to the state. Its learner flag
//!   is then raft's, and a missing name shows that the member has never started.
//! - Any other member may have started. It counts as a learner only if `meta/confState` agrees.
//!
//! The result is a guess that errs on the side of more voters, so it must never be stored.

use crate::etcd::meta::{Cluster, Member};
use crate::etcd::wal::apply::rules::minor_version_of;
use crate::etcd::wal::members::{self, Membership, members_from_wal, raft_membership};
use crate::etcd::wal::read::Wal;
use crate::etcd::wal::snap::RaftSnapshot;

/// Returns the members after the entry `index`, or after the `consistent_index` of `database` if
/// that is higher. `wal` continues the database.
pub fn at_index(database: &Cluster, wal: &Wal<'_>, index: u64) -> Vec<Member> {
    let index = index.max(database.consistent_index.unwrap_or(0));
    let members = raft_membership(database, wal, index).iter().cloned().collect();
    confirm(members, database, wal, index)
}

/// Returns the members in the bucket of `database`, which has no WAL.
pub fn in_file(database: &Cluster) -> Vec<Member> {
    in_state(database.members.clone(), database, &Wal::default())
}

/// Corrects `members`, those of the state `database`, with the evidence in `wal`. Keeps their order.
pub fn in_state(members: Vec<Member>, database: &Cluster, wal: &Wal<'_>) -> Vec<Member> {
    confirm(members, database, wal, database.consistent_index.unwrap_or(0))
}

/// Corrects `members`, as they are stored after the entry `index`.
fn confirm(mut members: Vec<Member>, database: &Cluster, wal: &Wal<'_>, index: u64) -> Vec<Member> {
    members::fill_in_names(&mut members, wal);
    let minor = minor_version_of(database);
    if members.len() <= 1 || minor.is_some_and(|minor| minor != 5) {
        return members;
    }

    let last_run = wal.continuing(u64::MAX);
    let listed = members_from_wal(&last_run, index, minor).unwrap_or_default();
    let is_listed = |member: &Member| listed.get(member.id).is_some();
    let added = if members.iter().all(is_listed) {
        Membership::default()
    } else {
        added_in_run(&last_run, index, minor)
    };
    for member in &mut members {
        if let Some(in_raft) = listed.get(member.id).or(added.get(member.id)) {
            member.is_learner = in_raft.is_learner;
        } else {
            member.is_unconfirmed = true;
            member.is_learner &= is_omitted_from_voters(member.id, database);
        }
    }
    members
}

/// Returns the members that the selected run of `wal` adds, as they are after the entry `index`.
/// Returns none if the run has lost its end, which may have had their names.
fn added_in_run(wal: &Wal<'_>, index: u64, minor: Option<u32>) -> Membership {
    let snapshot_index = wal.snap_file.and_then(RaftSnapshot::read).map_or(0, |file| file.index);
    let mut added = Membership::default();
    if wal.range().is_some_and(|run| run.last >= index.max(snapshot_index)) {
        members::apply_changes(&mut added, wal, 0, index, minor);
    }
    added
}

/// Returns true if `meta/confState` is readable, and does not list the member `id` as a voter.
///
/// A restore or an edit leaves that key stale, so it can only refute a learner: etcd never demotes
/// a voter.
fn is_omitted_from_voters(id: u64, database: &Cluster) -> bool {
    database.raft_voters.as_ref().is_some_and(|voters| !voters.contains(&id))
}
