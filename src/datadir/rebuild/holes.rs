//! Finds the revisions that neither the WAL nor any page has, after the start of the WAL.
//!
//! A state that has writes from after such a *hole* never existed. The state before the first hole
//! did, and its records are all there unless a compaction has gone beyond it.
//!
//! A revision of an unseen request is no hole if the pages account for it. After the last
//! compaction every revision has records, so all of them must be found. Up to it a revision may
//! have none, so it suffices that the B+tree has no gap there, or that some leaf covers it.

use super::join::Unseen;
use super::ranges::{Ranges, RevisionRange};
use super::records::{PageRecord, PageRecords};
use crate::etcd::revision::Revision;

/// Revisions without records or requests.
#[derive(Debug, Clone, Copy)]
pub struct RevisionHole {
    pub first: i64,
    pub last: i64,
    /// The raft index of the last readable entry before the hole.
    pub after_entry: u64,
}

/// The treatment of a record whose value may have a stale overflow page.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Suspects {
    /// The record counts as lost. A wrong suspicion costs only the writes that the WAL lacks.
    AreLost,
    /// The record is kept, and is doubtful. Without a WAL, a hole can cost hours of writes.
    AreKept,
}

/// Returns the holes in the `unseen` periods up to `last_revision`, in order. No compaction went
/// beyond `compacted`.
pub fn find(
    pages: &PageRecords<'_>,
    unseen: &[Unseen],
    compacted: i64,
    last_revision: i64,
    suspects: Suspects,
) -> Vec<RevisionHole> {
    if unseen.is_empty() {
        return Vec::new();
    }
    let uncovered = pages.gaps.without(&pages.covered);
    let Ranges(old_revisions) = Ranges::between(0, compacted).without(&uncovered);
    let mut accounted = whole_revisions(pages, compacted, suspects);
    accounted.extend(old_revisions);
    let accounted = Ranges::new(accounted);

    let mut holes = Vec::new();
    for period in unseen {
        let revisions =
            Ranges::between(period.revisions.min, period.revisions.max.min(last_revision));
        let Ranges(lost) = revisions.without(&accounted);
        holes.extend(lost.into_iter().map(|range| RevisionHole {
            first: range.first,
            last: range.last,
            after_entry: period.after_entry,
        }));
    }
    holes
}

/// Returns the revisions after `compacted` of which the pages have all records, undamaged.
fn whole_revisions(
    pages: &PageRecords<'_>,
    compacted: i64,
    suspects: Suspects,
) -> Vec<RevisionRange> {
    let revision = |stored: &PageRecord<'_>| stored.record.key.revision;
    let start = pages.records.partition_point(|stored| stored.revision() <= compacted);
    let later = pages.records.get(start..).unwrap_or_default();
    let mut groups = later.chunk_by(|a, b| revision(a).main == revision(b).main).peekable();
    let mut whole = Vec::new();
    while let Some(group) = groups.next() {
        let Some(last) = group.last() else {
            continue;
        };
        let Revision { main, sub } = revision(last);
        // Sub revisions count from 0 without gaps.
        let has_no_sub_gap = usize::try_from(sub) == Ok(group.len() - 1);
        // The records of a revision can continue in a leaf that is lost. Without a sign of that, a
        // revision is taken to end before the next one, and a lone put to be a whole revision.
        let next = groups.peek().and_then(|next| next.first());
        let is_likely_end = next.is_some_and(|next| revision(next).main - 1 == main)
            || sub == 0 && !last.record.key.is_tombstone;
        let has_end = pages.ended_revisions.contains(main)
            || is_likely_end && !pages.is_continued(revision(last));
        let is_intact =
            suspects == Suspects::AreKept || group.iter().all(|stored| !stored.is_suspect);
        if has_no_sub_gap && has_end && is_intact {
            whole.push(RevisionRange::only(main));
        }
    }
    whole
}
