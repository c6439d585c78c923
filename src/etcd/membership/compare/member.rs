//! The raft state of one member, from whichever of its WAL and its database is readable.

use crate::bolt::Snapshot;
use crate::etcd::membership::members::raft;
use crate::etcd::meta::{Cluster, Member};
use crate::etcd::wal::entry::RaftEntry;
use crate::etcd::wal::read::Wal;

/// The condition of a data directory, from best to worst.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Health {
    /// etcd starts from the directory with all its data.
    Intact,
    /// The directory is damaged, and a repair is exact.
    Repairable,
    /// The directory is damaged, and a repair may lose data.
    Lossy,
}

/// The last entry of a raft log.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct RaftPosition {
    /// The term; `None` if only a database of etcd 3.4 has the entry.
    pub term: Option<u64>,
    /// The raft index.
    pub index: u64,
}

/// The entries that a snapshot from the leader has replaced. They may never have been committed.
#[derive(Clone, Copy)]
struct Superseded {
    /// The index of the last valid entry before them.
    after: u64,
    /// The index of the last replaced entry.
    last: u64,
}

/// The readable parts of one member's data directory.
pub struct MemberState<'a> {
    /// The WAL.
    pub wal: Option<Wal<'a>>,
    /// The database file, without the writes that are only in the WAL.
    pub database: Option<&'a Snapshot>,
    /// The metadata in the database; empty without one.
    pub cluster: Cluster,
    /// The condition of the directory.
    pub health: Health,
    /// For a [`Health::Lossy`] member, the raft index that its repair reaches, less the number of
    /// earlier writes that the repair may lose.
    pub recoverable: u64,
    /// The raft index of the state on the pages, for a database whose B+tree is unreadable.
    pub index_on_pages: Option<u64>,
    superseded: Option<Superseded>,
}

impl<'a> MemberState<'a> {
    /// Describes a member. A WAL without a member ID counts as missing.
    pub fn new(wal: Option<Wal<'a>>, database: Option<&'a Snapshot>, health: Health) -> Self {
        let wal = wal.filter(|wal| wal.metadata.member != 0);
        let superseded = wal.as_ref().and_then(|wal| {
            let after = wal.superseded_after(0)?;
            let last = wal.range()?.last;
            let is_continued = wal.term(last) >= wal.term(wal.snapshot);
            let last = if is_continued { wal.snapshot } else { last };
            Some(Superseded { after, last })
        });
        MemberState {
            wal,
            database,
            cluster: database.map(Cluster::read).unwrap_or_default(),
            health,
            recoverable: 0,
            index_on_pages: None,
            superseded,
        }
    }

    /// Returns the member ID, which only the WAL has.
    pub fn id(&self) -> Option<u64> {
        self.wal.as_ref().map(|wal| wal.metadata.member)
    }

    /// Returns the cluster ID, which only the WAL has.
    pub fn cluster_id(&self) -> Option<u64> {
        self.wal.as_ref().map(|wal| wal.metadata.cluster)
    }

    /// Returns the highest index that this member alone shows to be committed.
    pub fn committed(&self) -> u64 {
        self.wal
            .as_ref()
            .map_or(0, |wal| wal.hard_state.commit)
            .max(self.cluster.consistent_index.unwrap_or(0))
    }

    /// Returns the last entry of the WAL, of a raft snapshot or of the database.
    pub(super) fn position(&self) -> Option<RaftPosition> {
        let wal_end = self.last_in_wal();
        let applied_index = self.cluster.consistent_index.or(self.index_on_pages);
        if let Some(index) = applied_index
            && wal_end.is_none_or(|last| last.index < index)
        {
            let term = self.cluster.term.filter(|&term| term > 0);
            return Some(RaftPosition { term, index });
        }
        wal_end
    }

    /// Returns the last entry or raft snapshot of the WAL.
    pub(super) fn last_in_wal(&self) -> Option<RaftPosition> {
        let wal = self.wal.as_ref()?;
        let last = wal.range().map(|run| run.last);
        // etcd ignores a snapshot record that no HardState has committed.
        let snapshot = (wal.snapshot <= wal.hard_state.commit).then_some(wal.snapshot);
        let ends = last.into_iter().chain(snapshot).map(|index| RaftPosition {
            term: wal.term(index),
            index,
        });
        ends.filter(|end| end.index > 0).max()
    }

    fn is_superseded(&self, index: u64) -> bool {
        let contains = |Superseded { after, last }| after < index && index <= last;
        self.superseded.is_some_and(contains)
    }

    /// Returns the entry with this index, unless a snapshot has replaced it.
    pub(super) fn entry(&self, index: u64) -> Option<RaftEntry<'a>> {
        if self.is_superseded(index) {
            return None;
        }
        self.wal.as_ref()?.entry(index)
    }

    /// Iterates over the entries after `index` that no snapshot has replaced.
    pub(super) fn entries_after(&self, index: u64) -> impl Iterator<Item = RaftEntry<'a>> + '_ {
        self.wal
            .iter()
            .flat_map(move |wal| wal.after(index))
            .filter(|entry| !self.is_superseded(entry.index))
    }

    /// Returns the term of the entry with this index, from the WAL.
    pub(super) fn term(&self, index: u64) -> Option<u64> {
        let wal = self.wal.as_ref()?;
        let is_valid = index == wal.snapshot || !self.is_superseded(index);
        if is_valid { wal.term(index) } else { None }
    }

    /// Returns the members of the cluster at the committed index.
    pub fn members(&self) -> Vec<Member> {
        match &self.wal {
            Some(wal) => raft::membership(&self.cluster, wal, self.committed())
                .iter()
                .cloned()
                .collect(),
            None => self.cluster.members.clone(),
        }
    }

    /// Returns the IDs of the voting members at the committed index.
    pub(super) fn voters(&self) -> Vec<u64> {
        self.members()
            .into_iter()
            .filter(|m| !m.is_learner)
            .map(|member| member.id)
            .collect()
    }
}
