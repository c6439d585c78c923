//! Judges the last entries of a directory's WAL by the WALs of other members.

use crate::datadir::input::Input;
use crate::datadir::quorum::{Quorum, RaftLog};
use crate::datadir::state::without_unproved_membership;
use crate::etcd::meta::Cluster;
use crate::etcd::wal::read::Wal;
use crate::etcd::wal::replay::count_requests_after;

/// The evidence on the last entries of a WAL.
pub struct WalEnd {
    /// The highest index that any file shows to be committed.
    committed: u64,
    /// The highest index that the WALs of several members prove to be committed; 0 without others.
    pub committed_by_peers: u64,
    /// A later leader has overwritten the last entries, so a replay must skip them.
    pub is_overwritten: bool,
    /// Another member also continues the entry `committed` with committed entries of its own.
    is_replaced: bool,
}

impl WalEnd {
    /// Compares `log` with the logs of its `peers`, which are among the `inputs`.
    pub fn judge(log: &RaftLog, inputs: &[Input], peers: &[&RaftLog]) -> WalEnd {
        let committed_by_peers = match inputs.iter().find_map(|input| input.member.as_ref()) {
            Some(other) => {
                let logs = peers.iter().copied().chain([log]);
                Quorum::new(logs, &other.plan.members).committed_index(log)
            }
            None => 0,
        };
        let committed = log.commit_index.max(committed_by_peers);
        let successors: Vec<_> = peers.iter().filter(|peer| log.is_overwritten_by(peer)).collect();
        let continues_committed = |peer: &RaftLog| {
            let term = log.term_at(committed);
            peer.commit_index > committed && term.is_some() && peer.term_at(committed) == term
        };
        WalEnd {
            committed,
            committed_by_peers,
            is_overwritten: !successors.is_empty(),
            is_replaced: successors.iter().any(|peer| continues_committed(peer)),
        }
    }

    /// Returns the part of `wal` that counts for a recovery. `cluster` is the state of its database.
    ///
    /// For example, a deposed leader has the entries 21 to 50 of term 2, and another member has
    /// committed 21 to 23 in term 3. Without the former, that member is simply ahead. With them, its
    /// state would contradict the WAL, and its acknowledged writes would be lost.
    pub fn valid_part<'a>(&self, wal: &Wal<'a>, cluster: &Cluster) -> Wal<'a> {
        let wal = if self.is_replaced { wal.up_to(self.committed) } else { wal.clone() };
        without_unproved_membership(wal, cluster, self.committed)
    }

    /// Counts the requests of `wal` that [`valid_part`](Self::valid_part) removes. The report must
    /// still name them: `etcd --force-new-cluster` replaces acknowledged entries in the same way.
    pub fn replaced_requests(&self, wal: &Wal<'_>) -> u64 {
        if self.is_replaced { count_requests_after(wal, self.committed) } else { 0 }
    }
}
