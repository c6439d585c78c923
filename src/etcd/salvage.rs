//! Rules for salvaging bucket `key` of a damaged database, and the revisions that stay lost.
//!
//! etcd never modifies an MVCC record. Only a compaction removes records, up to its revision. So a
//! later record belongs to the database, wherever it is found. An earlier record may have been
//! removed, and restoring it could resurrect a deleted key, so that is done only on request.

use std::ops::RangeInclusive;

use super::buckets::{KEY_BUCKET, META_BUCKET, bucket};
use super::meta::{Compaction, FINISHED, SCHEDULED};
use super::mvcc::record::{KEY_LEN, Record, Revision};
use crate::bolt::salvage::{About, Log};
use crate::bolt::{Element, Snapshot};

/// Describes bucket `key` of `state`, which may be damaged, as an append-only bucket. Returns
/// `None` if the database is not etcd's. `before` is the previous transaction, if readable. With
/// `likely`, records older than the last compaction are restored if they were probably live.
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
    // A compaction removes records in several transactions, and sets `finishedCompactRev` in the
    // last one.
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

/// Like [`Compaction::read`], but returns `None` if either revision is damaged.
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

/// Returns the revisions after the last compaction that lack all their records, or some before the
/// last one found. The keys that those records changed keep their previous state.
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
