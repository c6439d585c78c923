//! Adds the records of a snapshot to those of the pages.
//!
//! A snapshot has every key that was live at its revision. So it supplies old records that no page
//! has, corrects damaged values, and shows that every other old record was dead by then. It does
//! not show later deletions: those need a tombstone, a request, or a leaf that lacks the record.
//!
//! **The snapshot is a floor.** One of its keys is removed or replaced only if the files show a
//! later deletion or a later write. A compaction removes a record after either, so a leaf without
//! the record shows a deletion only if no update can be lost.

use std::collections::HashSet;

use super::ranges::{Ranges, RevisionRange};
use super::records::{PageRecord, PageRecords, RecordOrigin, Removal};
use super::root::SmallBuckets;
use super::steps::Steps;
use super::tree::FIRST_REVISION;
use crate::bolt::Snapshot;
use crate::datadir::age::precedes_wal;
use crate::etcd::buckets::{KEY_BUCKET, bucket};
use crate::etcd::meta::Cluster;
use crate::etcd::mvcc::record::Record;
use crate::etcd::wal::read::Wal;

/// An undamaged, earlier state of the cluster.
pub struct BaseState<'a> {
    /// In revision order.
    records: Vec<Record<'a>>,
    pub buckets: SmallBuckets,
    pub revision: i64,
    pub compacted: i64,
    /// The `consistent_index`; 0 if it counts the entries of an earlier raft log.
    pub applied: u64,
    /// The state is from before the restore or the repair with which the raft log began.
    pub is_of_earlier_log: bool,
    /// The state is older than the first entry of the WAL.
    pub precedes_wal: bool,
}

impl<'a> BaseState<'a> {
    /// Reads `state`. Returns `None` if it is damaged.
    pub fn read(
        state: &'a Snapshot,
        wal: &Wal<'_>,
        is_of_earlier_log: bool,
    ) -> Option<BaseState<'a>> {
        let Ok(Some(key_bucket)) = bucket(state, KEY_BUCKET) else {
            return None;
        };
        let mut records = Vec::new();
        for element in key_bucket.iter() {
            let element = element.ok()?;
            records.push(Record::read(&element).ok()?);
        }
        let cluster = Cluster::read(state);
        let last_revision = records.last().map_or(0, |last| last.key.revision.main);
        Some(BaseState {
            buckets: SmallBuckets::read(state)?,
            revision: cluster.compaction.revision().max(last_revision),
            compacted: cluster.compaction.compact_revision().unwrap_or(0),
            applied: cluster.consistent_index.filter(|_| !is_of_earlier_log).unwrap_or(0),
            is_of_earlier_log,
            precedes_wal: is_of_earlier_log || precedes_wal(state, wal),
            records,
        })
    }

    /// Returns true if `wal` begins no later than with the first entry after the snapshot.
    pub fn is_reached_by(&self, wal: &Wal<'_>) -> bool {
        !self.is_of_earlier_log
            && wal.runs().next().is_some_and(|run| run.first <= self.applied.saturating_add(1))
    }

    /// Keeps the snapshot's keys that a lost write up to the revision `last_lost` may have updated.
    pub fn keep_keys(&self, pages: &mut PageRecords<'a>, last_lost: i64) {
        if last_lost <= self.revision {
            return;
        }
        let keys: HashSet<_> = self.records.iter().map(|record| record.kv.key).collect();
        for stored in pages.records.iter_mut().take_while(|stored| stored.revision() < last_lost) {
            if stored.removal != Removal::None && keys.contains(stored.record.kv.key) {
                stored.removal = Removal::Unexplained;
                stored.is_in_tree = false;
            }
        }
    }

    /// Replaces the records of `pages` up to the snapshot's revision. No compaction went beyond
    /// `compacted`. If `wal` reaches back to the snapshot, `steps` must begin right after it.
    pub fn add_to(
        &self,
        pages: &mut PageRecords<'a>,
        compacted: i64,
        wal: &Wal<'_>,
        steps: &Steps<'_>,
    ) {
        // If every later deletion has left a tombstone or a request, the snapshot takes the place
        // of the old part of the B+tree. A compaction request comes after all the deletions that it
        // erases, so the WAL has those if it has no gap before that request.
        let replaces_tree = compacted <= self.revision
            || self.is_reached_by(wal) && steps.compacted_before_gap >= compacted;
        let to_page_record = |&record: &Record<'a>| {
            let mut stored = PageRecord {
                record,
                is_in_tree: replaces_tree,
                is_suspect: false,
                origin: RecordOrigin::Snapshot,
                removal: Removal::None,
            };
            if replaces_tree {
                return stored;
            }
            if let Some(copy) = pages.get(record.key.revision) {
                stored.is_in_tree = copy.is_in_tree;
                stored.removal = copy.removal;
                stored.origin = RecordOrigin::Both;
            } else if pages.is_removed(record.key) {
                stored.removal = Removal::ByLeaf;
            }
            stored
        };
        let mut records: Vec<_> = self.records.iter().map(to_page_record).collect();
        // No record of the snapshot is after its revision, so the result is in revision order.
        let page_records = pages.records.iter();
        records.extend(page_records.filter(|stored| stored.revision() > self.revision));
        pages.records = records;

        let snapshot_revisions = RevisionRange::new(FIRST_REVISION, self.revision);
        pages.covered = pages.covered.with(snapshot_revisions);
        if replaces_tree {
            let erased = RevisionRange::new(self.revision.saturating_add(1), compacted);
            pages.gaps = pages.gaps.without(&Ranges::new(vec![snapshot_revisions])).with(erased);
            pages.compacted = self.compacted;
        }
    }
}
