//! The snapshot records of a WAL: `walpb.Snapshot`.

use super::{SnapshotRecord, Wal};
use crate::etcd::proto::{ConfState, WalSnapshot};

impl SnapshotRecord {
    fn term(&self) -> u64 {
        self.location.term
    }
}

impl Wal<'_> {
    /// Returns true if the WAL has a snapshot record with this index and term.
    pub fn has_snapshot(&self, index: u64, term: u64) -> bool {
        self.snapshots
            .iter()
            .any(|record| (record.index, record.term()) == (index, term))
    }

    /// Returns the index of the last snapshot record that is not beyond the committed index, or 0.
    pub fn committed_snapshot(&self) -> u64 {
        self.snapshot_up_to(self.hard_state.commit)
            .map_or(0, |record| record.index)
    }

    fn snapshot_up_to(&self, index: u64) -> Option<&SnapshotRecord> {
        self.snapshots.iter().rfind(|record| record.index <= index)
    }

    /// Returns the index of the last snapshot record up to `index`, and the IDs of the voters and
    /// learners in it. Returns `None` if the record has none, as with etcd 3.4.
    pub fn members_at_snapshot(&self, index: u64) -> Option<(u64, Vec<u64>)> {
        let record = self.snapshot_up_to(index)?;
        let snapshot = WalSnapshot::from_bytes_lossy(self.data_at(&record.location)?);
        let state = ConfState::from_bytes(snapshot.conf_state?).ok()?;
        let ids = [
            state.voters,
            state.learners,
            state.voters_outgoing,
            state.learners_next,
        ]
        .concat();
        (!ids.is_empty()).then_some((record.index, ids))
    }

    /// Returns true if the WAL was written by a restore, which records a snapshot in term 1. A new
    /// cluster elects its first leader, and takes snapshots, in later terms.
    pub fn is_restored(&self) -> bool {
        self.snapshots.iter().any(|record| record.term() == 1)
    }

    /// Returns the term of the entry with this index, from a snapshot record or from the entry.
    pub fn term(&self, index: u64) -> Option<u64> {
        self.snapshots
            .iter()
            .rfind(|record| record.index == index)
            .map(SnapshotRecord::term)
            .or_else(|| self.entry(index).map(|entry| entry.term))
    }

    /// Returns the index up to which the entries must be ignored, or 0. The entries before a
    /// snapshot from the leader may never have been committed.
    pub(in crate::etcd) fn last_superseded(&self) -> u64 {
        if self.superseded_after(0).is_some() {
            self.snapshot
        } else {
            0
        }
    }

    /// Returns true if the valid entries start from an empty database: the WAL begins with the
    /// cluster, and no snapshot from the leader has superseded that beginning.
    pub(in crate::etcd) fn starts_from_empty(&self) -> bool {
        self.begins_with_cluster() && self.last_superseded() == 0
    }

    /// Returns the last valid entry after `applied`, if a snapshot from the leader has superseded
    /// the later ones. The committed index then covers entries that were never committed.
    pub fn superseded_after(&self, applied: u64) -> Option<u64> {
        let first = self.range().map_or(0, |run| run.first);
        let committed = first..=self.hard_state.commit;
        self.snapshots
            .iter()
            .filter(|record| record.index > applied && committed.contains(&record.index))
            .find(|record| self.is_from_leader(record))
            .map(|record| record.commit_before)
    }

    /// Returns true if the member has received this snapshot instead of taking it.
    ///
    /// A member takes a snapshot at one of its own entries, so the WAL has an entry with the same
    /// index and term. It installs a snapshot from the leader only if it lacks that entry.
    fn is_from_leader(&self, snapshot: &SnapshotRecord) -> bool {
        match self.entry(snapshot.index) {
            Some(entry) => entry.term != snapshot.term(),
            // If another run follows, damage explains the missing entry.
            None => self.behind_gap().next().is_none(),
        }
    }
}
