//! Decides from several WALs whether the last entries of one member are committed.
//!
//! The committed index on disk lags behind the acknowledged writes. But an entry of the newest term
//! that a quorum of the voting members stores is committed, and so is every entry before it.

use super::member::{Health, MemberState};
use crate::etcd::wal::entry::{EntryData, RaftEntry};

/// The numbers of requests after a member's own committed index, which a replay skips by default.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Tail {
    /// The requests that the other members prove to be committed.
    pub committed: u64,
    /// The requests that may be committed: that depends on WALs that are missing or damaged.
    pub undecided: u64,
    /// The requests that never reached a quorum. No client had an answer.
    pub uncommitted: u64,
}

impl Tail {
    /// Classifies the last requests of `member`, one of `members`.
    pub(super) fn of(
        member: &MemberState<'_>,
        members: &[MemberState<'_>],
        voters: &[u64],
    ) -> Tail {
        let mut tail = Tail::default();
        if member.id().is_some_and(|id| voters == [id]) {
            // The replay of the only voter skips nothing.
            return tail;
        }
        let last_proved_index = proved_index(member, members, voters);
        let last_possible_index = possible_index(member, members, voters);
        for entry in member.entries_after(member.committed()).filter(is_request) {
            if entry.index <= last_proved_index {
                tail.committed += 1;
            } else if entry.index <= last_possible_index {
                tail.undecided += 1;
            } else {
                tail.uncommitted += 1;
            }
        }
        tail
    }

    /// Returns true if skipping the requests could lose an acknowledged write.
    pub fn is_needed(&self) -> bool {
        self.committed + self.undecided > 0
    }
}

/// Returns false for the empty entry with which a leader starts its term.
fn is_request(entry: &RaftEntry<'_>) -> bool {
    entry.content != EntryData::Request(&[])
}

/// Returns the index up to which the entries of `member` are provably committed.
pub(super) fn proved_index(
    member: &MemberState<'_>,
    members: &[MemberState<'_>],
    voters: &[u64],
) -> u64 {
    let recorded_commit = members
        .iter()
        .map(|m| m.committed().min(last_shared_index(member, m)))
        .max()
        .unwrap_or(0)
        .max(member.committed());
    let newest_term = members.iter().filter_map(|m| m.position()?.term).max();
    // A voter whose WAL is unknown could have entries of a later term, and overwrite an entry that
    // a quorum stores (figure 8 of the raft paper). That takes the vote of one of the quorum.
    let are_all_voters_intact = voters.iter().all(|&id| find_intact(members, id).is_some());
    let stored_indexes = voters.iter().map(|&id| {
        let Some(voter) = members.iter().find(|voter| voter.id() == Some(id)) else {
            return 0;
        };
        let term = voter.wal.as_ref().map(|wal| wal.hard_state.term);
        if are_all_voters_intact || term <= newest_term {
            last_shared_index(member, voter)
        } else {
            0
        }
    });
    let quorum_index =
        reached_by_quorum(stored_indexes).filter(|&index| member.term(index) == newest_term);
    recorded_commit.max(quorum_index.unwrap_or(0))
}

/// Returns the index up to which a quorum may have stored the entries of `member`.
fn possible_index(member: &MemberState<'_>, members: &[MemberState<'_>], voters: &[u64]) -> u64 {
    let stored_indexes = voters.iter().map(|&id| {
        let voter = find_intact(members, id);
        // A raft snapshot hides which entries a member had before it.
        let bound = |voter| last_shared_index(member, voter).max(MemberState::committed(voter));
        // A voter without an intact WAL may have stored every entry.
        voter.map_or(u64::MAX, bound)
    });
    reached_by_quorum(stored_indexes).unwrap_or(u64::MAX)
}

/// Returns the member with this ID, if its WAL has every entry that it ever acknowledged.
fn find_intact<'m, 'a>(members: &'m [MemberState<'a>], id: u64) -> Option<&'m MemberState<'a>> {
    members
        .iter()
        .filter(|m| m.health == Health::Intact)
        .find(|member| member.id() == Some(id))
}

/// Returns the highest index that a majority of `indexes` reaches.
fn reached_by_quorum(indexes: impl Iterator<Item = u64>) -> Option<u64> {
    let mut indexes: Vec<u64> = indexes.collect();
    indexes.sort_unstable_by(|one, other| other.cmp(one));
    indexes.get(indexes.len() / 2).copied()
}

/// Returns the last index, from the committed index of `member` on, at which `other` has the same
/// entry; 0 if there is none. By raft's Log Matching Property all earlier entries are equal too.
fn last_shared_index(member: &MemberState<'_>, other: &MemberState<'_>) -> u64 {
    let shared_entries = member
        .entries_after(member.committed().saturating_sub(1))
        .filter(|entry| match other.entry(entry.index) {
            Some(other_entry) => other_entry == *entry,
            None => other.term(entry.index) == Some(entry.term),
        });
    shared_entries.last().map_or(0, |entry| entry.index)
}
