//! The raft state of one member, from whichever of its WAL and its database is readable.

use super::quorum::{Position, RaftLog, superseded};
use crate::bolt::Snapshot;
use crate::etcd::membership::members::raft;
use crate::etcd::meta::{Cluster, Member};
use crate::etcd::repair::rebuild::report::Unproved;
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
    /// The outline of the WAL.
    pub log: RaftLog,
    superseded: Option<(u64, u64)>,
}

impl<'a> MemberState<'a> {
    /// Describes a member. `doubts` are those of its repair. A WAL without a member ID counts as
    /// missing.
    pub fn new(
        wal: Option<Wal<'a>>,
        database: Option<&'a Snapshot>,
        health: Health,
        doubts: &[Unproved],
    ) -> Self {
        let wal = wal.filter(|wal| wal.metadata.member != 0);
        let cluster = database.map(Cluster::read).unwrap_or_default();
        let applied = cluster.consistent_index.unwrap_or(0);
        MemberState {
            log: RaftLog::of(wal.as_ref().unwrap_or(&Wal::default()), applied, doubts),
            superseded: wal.as_ref().and_then(superseded),
            wal,
            database,
            cluster,
            health,
            recoverable: 0,
            index_on_pages: None,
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
        self.log.commit_index
    }

    /// Returns the last entry of the WAL, of a raft snapshot or of the database.
    pub(super) fn position(&self) -> Option<RaftPosition> {
        let wal_end = self.log.last();
        let applied_index = self.cluster.consistent_index.or(self.index_on_pages);
        if let Some(index) = applied_index
            && wal_end.is_none_or(|last| last.index < index)
        {
            let term = self.cluster.term.filter(|&term| term > 0);
            return Some(RaftPosition { term, index });
        }
        wal_end.map(|Position { term, index }| RaftPosition {
            term: Some(term),
            index,
        })
    }

    fn is_superseded(&self, index: u64) -> bool {
        let contains = |(after, last)| after < index && index <= last;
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
}
