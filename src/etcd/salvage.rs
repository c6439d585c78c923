//! The revisions that a salvaged database lacks.

use std::ops::RangeInclusive;

use super::buckets::{KEY_BUCKET, bucket};
use super::meta::CompactionState;
use super::mvcc::record::{Record, Revision};
use crate::bolt::Snapshot;

/// Returns the revisions after the last compaction that lack all their records, or some before the
/// last one found. The keys that those records changed keep their previous state.
pub fn missing_revisions(snapshot: &Snapshot) -> Vec<RangeInclusive<i64>> {
    let Ok(Some(records)) = bucket(snapshot, KEY_BUCKET) else {
        return Vec::new();
    };
    let compacted = CompactionState::read(snapshot).revision();
    let after = Revision::first_of(compacted.saturating_add(1)).to_bytes();
    let mut missing = Vec::new();
    let mut last = Revision::first_of(compacted);
    for element in records.iter_from(&after).flatten() {
        let Ok(Record { key, .. }) = Record::read(&element) else {
            continue;
        };
        let Revision { main, sub } = key.revision;
        let first = last.main.saturating_add(1);
        let is_next = main == first && sub == 0;
        let is_same = main == last.main;
        if is_same && sub > last.sub.saturating_add(1) {
            missing.push(main..=main);
        } else if !is_next && !is_same {
            let last_missing = if sub == 0 { main - 1 } else { main };
            missing.push(first..=last_missing);
        }
        last = key.revision;
    }
    missing
}
