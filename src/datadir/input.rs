//! The inputs of a recovery other than the directory's own files: etcd snapshots, and the data
//! directories of other members.
//!
//! An acknowledged write is in the WALs of a quorum. If the members that were not compared, or
//! whose WALs have lost their end, are too few to be a quorum, then one of the complete WALs has
//! that write. So a state with all requests of those WALs has every acknowledged write.

use std::path::PathBuf;

use super::plan::Plan;
use crate::bolt::{DbFile, Snapshot};
use crate::etcd::meta::Cluster;
use crate::etcd::rebuild::report::Unproved;
use crate::etcd::wal::entry::{EntryData, Metadata};
use crate::etcd::wal::read::Wal;
use crate::etcd::wal::request::Request;

/// A snapshot, or the recovered state of another member.
pub struct Input {
    /// The path, as given.
    pub path: PathBuf,
    /// The file of `state`.
    pub file: DbFile,
    /// The state.
    pub state: Snapshot,
    /// The member, if the input is a data directory.
    pub member: Option<OtherMember>,
}

impl Input {
    /// Returns true if the cluster provably had this state: the input is a snapshot, or the plan
    /// for its directory says so.
    pub fn is_true_state(&self) -> bool {
        let member = self.member.as_ref();
        member.is_none_or(|member| member.plan.is_true_state())
    }

    /// Returns true if the state has the member `id`. An `id` of 0, which means unknown, matches.
    pub fn has_member(&self, id: u64) -> bool {
        let members = Cluster::read(&self.state).members;
        id == 0 || members.iter().any(|member| member.id == id)
    }
}

/// The data directory of another member.
pub struct OtherMember {
    /// The plan for that directory by itself.
    pub plan: Plan,
    /// The outline of its WAL.
    pub log: RaftLog,
}

/// The position of an entry in a raft log.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
struct Position {
    index: u64,
    term: u64,
}

/// The outline of a member's WAL.
#[derive(Debug, Clone, Default)]
pub struct RaftLog {
    /// The member ID and the cluster ID; 0 if they are lost.
    pub metadata: Metadata,
    /// The first entry of each term in the last run.
    term_starts: Vec<Position>,
    /// The index of the last entry.
    last_index: u64,
    /// The last entry that can change the state.
    last_request: Position,
    /// The raft commit index.
    commit_index: u64,
    /// The WAL has every entry that the member has acknowledged to a leader.
    has_end: bool,
}

impl RaftLog {
    /// Outlines `wal`. `doubts` are those of the state that was recovered from its directory.
    pub fn of(wal: &Wal<'_>, doubts: &[Unproved]) -> RaftLog {
        let mut log = RaftLog {
            metadata: wal.metadata,
            // The commit index of a member that has received a snapshot covers no earlier entry.
            commit_index: wal.superseded_after(0).unwrap_or(wal.hard_state.commit),
            // A torn end may be an interrupted write, or acknowledged entries that the disk has
            // lost.
            has_end: !wal.has_torn_end() && !doubts.iter().any(concerns_end_of_wal),
            ..RaftLog::default()
        };
        let last_run = wal.continuing(u64::MAX);
        for entry in last_run.after(0) {
            let index = entry.index;
            let term = entry.term;
            if log.term_starts.last().is_none_or(|last| last.term != term) {
                log.term_starts.push(Position { index, term });
            }
            let is_empty = matches!(entry.content, EntryData::Request(data)
                if Request::read(data) == Ok(Request::Nothing));
            if !is_empty {
                log.last_request = Position { index, term };
            }
            log.last_index = index;
        }
        log
    }

    fn term_at(&self, index: u64) -> Option<u64> {
        let started_terms = self
            .term_starts
            .partition_point(|start| start.index <= index);
        let start = self.term_starts[..started_terms].last()?;
        (index <= self.last_index).then_some(start.term)
    }

    /// Returns the highest index up to which this log and `other` have the same entries, or 0. By
    /// raft's log matching property, one common index and term covers all earlier entries.
    fn last_shared_index(&self, other: &RaftLog) -> u64 {
        // The common prefix ends where a term or one of the logs ends.
        let term_ends = self
            .term_starts
            .iter()
            .chain(&other.term_starts)
            .map(|start| start.index.saturating_sub(1));
        let is_shared = |&index: &u64| {
            self.term_at(index)
                .is_some_and(|t| other.term_at(index) == Some(t))
        };
        term_ends
            .chain([self.last_index, other.last_index])
            .filter(is_shared)
            .max()
            .unwrap_or(0)
    }

    /// Returns the highest index of this log that is provably committed. An entry is committed if
    /// the commit index of one of the `others` covers it, or if a quorum of the `voters` has it.
    pub fn committed_by(&self, others: &[&RaftLog], voters: &[u64]) -> u64 {
        let by_commit_index = others
            .iter()
            .map(|other| self.last_shared_index(other).min(other.commit_index));
        let mut shared_indexes = Vec::new();
        for &voter in voters {
            let log = others
                .iter()
                .copied()
                .chain([self])
                .find(|log| log.metadata.member == voter);
            shared_indexes.push(log.map_or(0, |log| self.last_shared_index(log)));
        }
        // In descending order, a quorum has reached the index in the middle.
        shared_indexes.sort_unstable_by(|one, other| other.cmp(one));
        let by_quorum = shared_indexes.get(quorum(voters) - 1).copied();
        by_commit_index.chain(by_quorum).max().unwrap_or(0)
    }

    /// Returns true if a state that has applied `source` up to `index` has every request of this
    /// log that raft can have committed. An entry after `index` with an earlier term was never
    /// committed.
    fn is_covered_by(&self, source: &RaftLog, index: u64) -> bool {
        let request = self.last_request;
        let is_stale = source
            .term_at(index)
            .is_some_and(|term| request.term < term);
        let is_applied = request.index <= index
            && source
                .term_at(request.index)
                .is_none_or(|term| request.term <= term);
        is_applied || is_stale
    }
}

/// Returns true if `doubt` means that the member may have had more entries than its WAL has.
fn concerns_end_of_wal(doubt: &Unproved) -> bool {
    matches!(
        doubt,
        Unproved::LostWalEnd { .. }
            | Unproved::LaterRecords
            | Unproved::LaterRoot { .. }
            | Unproved::DiscardedEntries
    )
}

/// Returns true if a quorum of `voters` can have the entry `commit_index`. Otherwise one of the
/// `logs` is an older copy, and proves nothing about later writes.
pub fn are_current(logs: &[&RaftLog], commit_index: u64, voters: &[u64]) -> bool {
    let highest_commit_index = logs
        .iter()
        .map(|log| log.commit_index)
        .fold(commit_index, u64::max);
    let lacks_entry = |voter: &&u64| {
        logs.iter()
            .filter(|log| log.metadata.member == **voter)
            .any(|log| log.has_end && log.last_index.max(log.commit_index) < highest_commit_index)
    };
    let possible_holders = voters.len() - voters.iter().filter(lacks_entry).count();
    possible_holders >= quorum(voters)
}

/// Returns the size of the smallest majority of `voters`.
fn quorum(voters: &[u64]) -> usize {
    voters.len() / 2 + 1
}

/// Returns true if the `logs` prove that no member of `voters` has an acknowledged write beyond the
/// state that has applied `source` up to `index`.
pub fn has_every_write(logs: &[&RaftLog], source: &RaftLog, index: u64, voters: &[u64]) -> bool {
    let is_compared = |voter: &&u64| {
        logs.iter()
            .any(|log| log.metadata.member == **voter && log.has_end)
    };
    let uncompared_voters = voters.iter().filter(|voter| !is_compared(voter)).count();
    uncompared_voters < quorum(voters)
        && logs.len() > 1
        && logs.iter().all(|log| log.is_covered_by(source, index))
}

/// Returns the IDs of the voting members of `state`.
pub fn voters(state: &Snapshot) -> Vec<u64> {
    Cluster::read(state)
        .members
        .into_iter()
        .filter(|member| !member.is_learner)
        .map(|member| member.id)
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn log(member: u64, last_index: u64) -> RaftLog {
        RaftLog {
            metadata: Metadata { member, cluster: 1 },
            last_index,
            commit_index: last_index,
            has_end: true,
            ..RaftLog::default()
        }
    }

    #[test]
    fn a_committed_entry_that_no_quorum_has_shows_an_older_copy() {
        let ahead = log(1, 149);
        let behind = log(3, 74);
        let voters = [1, 2, 3];
        assert!(are_current(&[&ahead, &behind], 149, &voters));
        assert!(!are_current(&[&ahead, &behind], 163, &voters));
        assert!(!are_current(&[&ahead, &log(2, 100), &behind], 0, &voters));
    }
}
