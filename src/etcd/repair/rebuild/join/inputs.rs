//! The facts from which a state is joined.

use std::collections::HashSet;

use crate::etcd::repair::rebuild::anchors::Anchor;
use crate::etcd::repair::rebuild::records::{PageRecord, PageRecords};
use crate::etcd::repair::rebuild::steps::{StartState, Steps};
use crate::etcd::wal::timeline::EMPTY_REVISION;
use crate::etcd::wal::verdicts::Verdicts;

/// An upper bound for every revision. It is far below `i64::MAX`, so that sums do not overflow.
pub const UNBOUNDED: i64 = i64::MAX / 4;

/// The records of the pages, the steps of the WAL, and the state around them.
pub struct Inputs<'p, 'a> {
    pub pages: &'p PageRecords<'a>,
    /// The records of `pages`, sorted by key and revision.
    pub by_key: &'p [&'p PageRecord<'a>],
    pub steps: &'p Steps<'a>,
    pub anchors: &'p [Anchor<'a>],
    pub start: StartState,
    /// No page is newer than the last step, as far as the files show.
    pub has_wal_end: bool,
    /// An alarm may have been active.
    pub may_have_alarm: bool,
    /// Authentication may have been enabled.
    pub may_have_auth: bool,
    /// The requests that an alarm or a missing permission has probably stopped.
    pub verdicts: &'p Verdicts,
    /// The leases of the newest root.
    pub leases: HashSet<i64>,
}

/// Returns the highest revision that the pages show.
pub fn last_revision(pages: &PageRecords<'_>) -> i64 {
    pages
        .records
        .last()
        .map_or(EMPTY_REVISION, PageRecord::revision)
        .max(pages.compacted)
        .min(UNBOUNDED)
}
