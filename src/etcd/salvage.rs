//! What a salvage of a damaged database may rely on in bucket `key`, and what it cannot bring back.
//!
//! etcd never changes a record. Only a compaction removes some, up to its revision. So a later
//! record that is found anywhere is part of the database. Of an earlier one nobody knows whether
//! it was removed: to bring it back could bring back a deleted key. So that is done only if it is
//! asked for.

use std::ops::RangeInclusive;

use super::buckets::{KEY_BUCKET, META_BUCKET, bucket};
use super::meta::{Compaction, FINISHED, SCHEDULED};
use super::mvcc::record::{KEY_LEN, Record, Revision};
use crate::bolt::salvage::{About, Log};
use crate::bolt::{Element, Snapshot};

/// What is known of bucket `key` in `state`, which may be damaged; `None` if it is not etcd's.
/// `before`: the state before, if it can be read. `likely`: put back earlier records too, where
/// they were probably kept.
pub fn log(state: &Snapshot, before: Option<&Snapshot>, likely: bool) -> Option<Log> {
    let is_bucket = |name: &[u8]| {
        let element = state.root().get(name);
        element.is_ok_and(|element| element.is_some_and(|element| element.is_bucket()))
    };
    if !is_bucket(KEY_BUCKET) || !is_bucket(META_BUCKET) {
        return None;
    }
    let now = compaction(state);
    let kept_from = now.map(|compaction| match compaction.lowest_shown() {
        Some(revision) => Revision::first_of(revision.saturating_add(1))
            .to_bytes()
            .to_vec(),
        None => Vec::new(),
    });
    // A compaction removes records in several transactions, and its revision is the finished one
    // when all are gone.
    let is_idle = |compaction: &Compaction| compaction.scheduled == compaction.finished;
    let has_only_grown = now.filter(is_idle).is_some() && before.and_then(compaction) == now;
    Some(Log {
        bucket: KEY_BUCKET.to_vec(),
        about,
        kept_from,
        has_only_grown,
        likely,
    })
}

fn about<'a>(element: &Element<'a>) -> Option<About<'a>> {
    let Record { key, kv } = Record::read(element).ok()?;
    (key.is_tombstone || kv.mod_revision == key.revision.main).then_some(About {
        subject: kv.key,
        is_end: key.is_tombstone,
    })
}

/// As [`Compaction::read`]; `None` where something that it says cannot be read.
fn compaction(snapshot: &Snapshot) -> Option<Compaction> {
    let meta = bucket(snapshot, META_BUCKET).ok()??;
    let revision = |name| {
        let Some(element) = meta.get(name).ok()? else {
            return Some(None);
        };
        Revision::from_bytes(element.value.get(..KEY_LEN)?)
            .ok()
            .map(Some)
    };
    Some(Compaction {
        scheduled: revision(SCHEDULED)?,
        finished: revision(FINISHED)?,
    })
}

/// The revisions after the last compaction that have no record, or not their first ones. What they
/// changed is as it was before.
pub fn missing_revisions(snapshot: &Snapshot) -> Vec<RangeInclusive<i64>> {
    let Ok(Some(records)) = bucket(snapshot, KEY_BUCKET) else {
        return Vec::new();
    };
    let compacted = Compaction::read(snapshot).revision();
    let after = Revision::first_of(compacted.saturating_add(1)).to_bytes();
    let mut missing = Vec::new();
    let mut last = Revision::first_of(compacted);
    for element in records.iter_from(&after).flatten() {
        let Ok(Record { key, .. }) = Record::read(&element) else {
            continue;
        };
        let Revision { main, sub } = key.revision;
        let first = last.main.saturating_add(1);
        let (is_next, is_same) = (main == first && sub == 0, main == last.main);
        if is_same && sub > last.sub + 1 {
            missing.push(main..=main);
        } else if !is_next && !is_same {
            missing.push(first..=if sub == 0 { main - 1 } else { main });
        }
        last = key.revision;
    }
    missing
}
