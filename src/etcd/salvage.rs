//! The revisions that a salvaged database lacks.

use std::ops::RangeInclusive;

use super::buckets::{KEY_BUCKET, bucket};
use super::meta::CompactionState;
use super::mvcc::record::{Record, Revision};
use crate::bolt::Snapshot;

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
