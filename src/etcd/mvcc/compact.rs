//! Offline MVCC compaction: drops superseded records and the records of deleted keys.
//!
//! A compaction at revision R keeps all that a reader at R or later can see: the last record of
//! each key up to R, unless it is a tombstone, and every record after R. A tombstone at R itself is
//! kept too, because a watch that starts at R receives that deletion. `scheduledCompactRev` and
//! `finishedCompactRev` both become R, as in etcd.

use std::borrow::Cow;
use std::collections::BTreeMap;

use super::append::{AppendError, last_revision};
use super::index::{Index, IndexError};
use super::record::Record;
use crate::bolt::compact::{content, content_of, edit};
use crate::bolt::nesting::Descent;
use crate::bolt::{Bucket, BucketEdit, Edit, Edits, Element, Snapshot, Source};
use crate::etcd::buckets::{ALARM_BUCKET, KEY_BUCKET, META_BUCKET, bucket};
use crate::etcd::meta::{AlarmKind, CompactionState, FINISHED, SCHEDULED, alarm};
use crate::etcd::revision::Revision;
use crate::host::text::plural;

/// The effect of a compaction.
#[derive(Debug, Clone)]
pub struct CompactionPlan {
    /// The compact revision.
    pub revision: i64,
    /// The number of dropped records.
    pub dropped: u64,
    /// The size of their keys and values in bytes.
    pub dropped_bytes: u64,
    /// The number of kept records.
    pub kept: u64,
    /// The sorted offsets of the kept records up to the revision.
    kept_offsets: Vec<u64>,
}

/// An error from compacting a database.
#[derive(Debug, thiserror::Error)]
pub enum CompactError {
    /// The keys at the revision cannot be indexed.
    #[error(transparent)]
    Index(IndexError),
    /// The current revision cannot be determined.
    #[error(transparent)]
    Edit(AppendError),
    /// Bucket `key` has this many damaged places, so it is uncertain which records are obsolete.
    #[error(
        "bucket `key` has {}; repair it before compacting",
        plural::count(*.0, "damaged place")
    )]
    Damaged(u64),
    /// The database is already compacted at a later revision.
    #[error("revision {asked} is compacted already; the last compaction was at {compacted}")]
    Done {
        /// The requested revision.
        asked: i64,
        /// The revision of the last compaction.
        compacted: i64,
    },
}

/// Plans a compaction at `revision`, by default the current one.
pub fn plan(snapshot: &Snapshot, revision: Option<i64>) -> Result<CompactionPlan, CompactError> {
    let current_revision = last_revision(snapshot).map_err(CompactError::Edit)?;
    let revision = revision.unwrap_or(current_revision);
    if let Some(compacted) = CompactionState::read(snapshot).compact_revision()
        && revision < compacted
    {
        let asked = revision;
        return Err(CompactError::Done { asked, compacted });
    }
    // The whole bucket must be intact, also after the revision.
    let latest_index = Index::latest(snapshot).map_err(CompactError::Index)?;
    if latest_index.damaged() > 0 {
        return Err(CompactError::Damaged(latest_index.damaged()));
    }
    let index = if revision == current_revision {
        latest_index.clone()
    } else {
        Index::at(snapshot, revision).map_err(CompactError::Index)?
    };
    let mut plan = CompactionPlan {
        revision,
        dropped: 0,
        dropped_bytes: 0,
        kept: latest_index.records(),
        kept_offsets: index.into_offsets(),
    };
    plan.kept_offsets.sort_unstable();
    let mut dropped = 0;
    let mut bytes = 0;
    for element in plan.dropped_elements(snapshot) {
        dropped += 1;
        bytes += (element.key.len() + element.value.len()) as u64;
    }
    plan.dropped = dropped;
    plan.dropped_bytes = bytes;
    plan.kept = latest_index.records().saturating_sub(dropped);
    Ok(plan)
}

impl CompactionPlan {
    /// Returns true if there is nothing to do: the database is already compacted at this revision.
    pub fn is_empty(&self, snapshot: &Snapshot) -> bool {
        let stored = CompactionState::read(snapshot);
        let revision = Some(Revision::first_of(self.revision));
        self.dropped == 0 && stored.finished == revision && stored.scheduled == revision
    }

    fn dropped_elements<'a>(&self, snapshot: &'a Snapshot) -> impl Iterator<Item = Element<'a>> {
        let bucket = bucket(snapshot, KEY_BUCKET).ok().flatten();
        bucket
            .into_iter()
            .flat_map(|bucket| bucket.iter())
            .flatten()
            .filter(|element| self.is_dropped(element))
    }

    fn is_dropped(&self, element: &Element<'_>) -> bool {
        let Ok(record) = Record::read(element) else {
            return false;
        };
        let main = record.key.revision.main;
        let is_deleted_now = record.key.is_tombstone && main == self.revision;
        // No client sees a record with an empty key.
        main <= self.revision
            && (!is_deleted_now || record.kv.key.is_empty())
            && self.kept_offsets.binary_search(&element.offset).is_err()
    }

    /// Returns the whole compacted database, as edits of an empty one. `disarm` removes NOSPACE
    /// alarms.
    pub fn content<'a>(&'a self, snapshot: &'a Snapshot, disarm: bool) -> Edits<'a> {
        let root = snapshot.root();
        Box::new(root.iter().map(move |element| {
            let element = element?;
            let name = Cow::Borrowed(element.key);
            if !element.is_bucket() {
                return Ok((name, Edit::Put(Cow::Borrowed(element.value))));
            }
            let bucket = root.sub_bucket(&element)?;
            let is_no_space =
                |e: &Element<'_>| alarm(e.key).is_some_and(|a| a.kind == AlarmKind::NoSpace);
            let edits = match element.key {
                KEY_BUCKET => content_without(bucket, |record| self.is_dropped(record)),
                ALARM_BUCKET if disarm => content_without(bucket, is_no_space),
                META_BUCKET => {
                    // The new compact revisions replace the stored ones.
                    let all = content(bucket).chain(compacted_at(self.revision));
                    let mut meta = BTreeMap::new();
                    for entry in all {
                        let (key, edit) = entry?;
                        meta.insert(key, edit);
                    }
                    Box::new(meta.into_iter().map(Ok))
                }
                _ => content(bucket),
            };
            let rewritten =
                BucketEdit { source: Source::New, sequence: Some(bucket.sequence()), edits };
            Ok((name, Edit::Bucket(rewritten)))
        }))
    }
}

/// Returns the content of `bucket` without the elements that `is_dropped` selects.
fn content_without<'a>(
    bucket: Bucket<'a>,
    is_dropped: impl Fn(&Element<'_>) -> bool + 'a,
) -> Edits<'a> {
    let kept = bucket.iter().filter(move |element| !element.as_ref().is_ok_and(&is_dropped));
    let at = Descent::new(bucket);
    Box::new(kept.map(move |element| {
        let element = element?;
        Ok((Cow::Borrowed(element.key), edit(&at, &element, content_of)?))
    }))
}

/// Returns the edits of bucket `meta` that record a finished compaction at `revision`.
pub(in crate::etcd) fn compacted_at<'a>(revision: i64) -> Edits<'a> {
    let revision = Revision::first_of(revision).to_bytes();
    let both = [FINISHED, SCHEDULED].map(|name| {
        let value = Cow::Owned(revision.to_vec());
        Ok((Cow::Borrowed(name), Edit::Put(value)))
    });
    Box::new(both.into_iter())
}
