//! Compares the MVCC records of two members. Every member applies the same entries, so the records
//! of a revision are equal, as far as both members have reached it and have not compacted it.

use std::cmp::Ordering;

use super::member::{Health, MemberState};
use crate::etcd::buckets::{KEY_BUCKET, bucket};
use crate::etcd::meta::Cluster;
use crate::etcd::mvcc::append::last_revision;
use crate::etcd::mvcc::index::Index;
use crate::etcd::mvcc::record::{Record, Revision};

/// The differences between the MVCC records of two members.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RecordDivergence {
    /// The numbers of the two members.
    pub members: [usize; 2],
    /// The first revision at which the records differ.
    pub revision: Revision,
    /// The etcd key of each member's record at that revision; `None` if it has no record.
    pub keys: [Option<Vec<u8>>; 2],
    /// The number of records that differ, or that one member lacks.
    pub count: u64,
}

/// The range of revisions that a database covers.
struct Coverage<'a> {
    cluster: &'a Cluster,
    revision: i64,
}

impl Coverage<'_> {
    /// Returns true if this database must have `record`, which the database `holder` has.
    fn requires(&self, record: &Record<'_>, holder: &Coverage<'_>) -> bool {
        let main = record.key.revision.main;
        let applied_indexes = self
            .cluster
            .consistent_index
            .zip(holder.cluster.consistent_index);
        let is_reached =
            main <= self.revision || applied_indexes.is_some_and(|(own, other)| own >= other);
        let compact_revision = self.cluster.compaction.compact_revision().unwrap_or(0);
        // A value that survives a compaction survives every earlier one. Releases differ in the
        // tombstones that they keep.
        let holder_compaction = holder.cluster.compaction.finished;
        let survives = !record.key.is_tombstone
            && holder_compaction.is_some_and(|at| at.main >= compact_revision);
        is_reached && (main > compact_revision || survives)
    }
}

/// Returns the records of a member in revision order, and the revisions that they cover.
fn read_records<'a>(
    member: &'a MemberState<'_>,
) -> Option<(impl Iterator<Item = Record<'a>>, Coverage<'a>)> {
    // A damaged member is compared too, unless unreadable records would look like a divergence.
    let database = member.database.filter(|database| {
        member.health == Health::Intact
            || Index::latest_of(database, &mut |_| false).is_ok_and(|index| index.damaged() == 0)
    })?;
    let coverage = Coverage {
        cluster: &member.cluster,
        revision: last_revision(database).ok()?,
    };
    let Ok(Some(key_bucket)) = bucket(database, KEY_BUCKET) else {
        return None;
    };
    let records = key_bucket
        .iter()
        .flatten()
        .filter_map(|element| Record::read(&element).ok());
    Some((records, coverage))
}

/// Compares the databases of two members in one pass. Returns `None` if they agree, or if one of
/// the members has unreadable records.
pub(super) fn compare(members: &[MemberState<'_>], pair: [usize; 2]) -> Option<RecordDivergence> {
    let (left, left_covers) = read_records(&members[pair[0]])?;
    let (right, right_covers) = read_records(&members[pair[1]])?;
    let mut left = left.peekable();
    let mut right = right.peekable();
    let mut divergence: Option<RecordDivergence> = None;
    loop {
        let order = match (left.peek(), right.peek()) {
            (Some(one), Some(other)) => one.key.revision.cmp(&other.key.revision),
            (Some(_), None) => Ordering::Less,
            (None, _) => Ordering::Greater,
        };
        let records = [
            left.next_if(|_| order.is_le()),
            right.next_if(|_| order.is_ge()),
        ];
        let (record, differs) = match &records {
            [Some(one), Some(other)] => (one, one != other),
            [Some(one), None] => (one, right_covers.requires(one, &left_covers)),
            [None, Some(other)] => (other, left_covers.requires(other, &right_covers)),
            [None, None] => return divergence,
        };
        if differs {
            let first = || RecordDivergence {
                members: pair,
                revision: record.key.revision,
                keys: records.map(|record| record.map(|record| record.kv.key.to_vec())),
                count: 0,
            };
            divergence.get_or_insert_with(first).count += 1;
        }
    }
}
