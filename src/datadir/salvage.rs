//! The revisions and keys that a salvaged database lacks.

use std::collections::{HashMap, HashSet};
use std::ops::RangeInclusive;

use super::rebuild::LOST_AND_FOUND;
use crate::bolt::{Bucket, Snapshot};
use crate::etcd::buckets::{KEY_BUCKET, bucket};
use crate::etcd::meta::CompactionState;
use crate::etcd::mvcc::record::Record;
use crate::etcd::revision::Revision;

/// The numbers of etcd's keys in a salvaged database.
pub struct SalvagedKeys {
    /// The keys with a record in bucket `key`.
    pub in_place: usize,
    /// The keys that have records only in `lost+found`, the last of which is not a tombstone. Keys
    /// are counted and not records, because free pages have many old revisions of one key.
    pub orphaned: usize,
}

impl SalvagedKeys {
    /// Counts the keys of `snapshot`. Returns `None` if `lost+found` has no record.
    pub fn count(snapshot: &Snapshot) -> Option<SalvagedKeys> {
        fn records(bucket: Bucket<'_>) -> impl Iterator<Item = Record<'_>> {
            bucket.iter().flatten().flat_map(|element| Record::read(&element))
        }
        let root = snapshot.root();
        let mut last_records = HashMap::new();
        // A second salvage adds a number to the name.
        let elements = root.iter().flatten();
        let folders = elements.filter(|element| element.key.starts_with(LOST_AND_FOUND));
        for folder in folders.flat_map(|element| root.sub_bucket(&element)) {
            let parts = folder.iter().flatten().filter(|part| part.is_bucket());
            for record in parts.flat_map(|part| folder.sub_bucket(&part)).flat_map(records) {
                let last = last_records.entry(record.kv.key).or_insert(record.key);
                if last.revision < record.key.revision {
                    *last = record.key;
                }
            }
        }
        if last_records.is_empty() {
            return None;
        }
        let in_place = bucket(snapshot, KEY_BUCKET).ok()?.into_iter().flat_map(records);
        let in_place: HashSet<_> = in_place.map(|record| record.kv.key).collect();
        last_records.retain(|key, last| !last.is_tombstone && !in_place.contains(key));
        Some(SalvagedKeys { in_place: in_place.len(), orphaned: last_records.len() })
    }
}

/// Returns the main revisions after the last compaction that have no record, or a gap in their sub
/// revisions. The keys that the missing records changed keep their previous state.
pub fn missing_revisions(snapshot: &Snapshot) -> Vec<RangeInclusive<i64>> {
    let Ok(Some(records)) = bucket(snapshot, KEY_BUCKET) else {
        return Vec::new();
    };
    let compact_revision = CompactionState::read(snapshot).revision();
    let start_key = Revision::first_of(compact_revision.saturating_add(1)).to_bytes();
    let mut missing = Vec::new();
    let mut previous = Revision::first_of(compact_revision);
    for element in records.iter_from(&start_key).flatten() {
        let Ok(Record { key, .. }) = Record::read(&element) else {
            continue;
        };
        let Revision { main, sub } = key.revision;
        let next_main = previous.main.saturating_add(1);
        let is_next = main == next_main && sub == 0;
        let is_same = main == previous.main;
        if is_same && sub > previous.sub.saturating_add(1) {
            missing.push(main..=main);
        } else if !is_next && !is_same {
            let last_missing = if sub == 0 { main - 1 } else { main };
            missing.push(next_main..=last_missing);
        }
        previous = key.revision;
    }
    missing
}
