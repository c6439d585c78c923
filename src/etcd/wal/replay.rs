//! Applies the entries of a log that the database does not hold yet, as etcd does when it starts.

use std::borrow::Cow;

use super::apply::Applier;
pub use super::apply::error::ReplayError;
pub use super::apply::rules::{Ambiguity, Assumptions, Cause, Patch};
use super::buckets::Buckets;
use super::entry::{EntryData, RaftEntry};
use super::read::Wal;
use super::request::Request;
use super::touched_keys::TouchedKeys;
use crate::bolt::{Edit, Edits, Snapshot};
use crate::etcd::buckets::META_BUCKET;
use crate::etcd::membership::members::Membership;
use crate::etcd::membership::members::raft;
use crate::etcd::meta::{CONSISTENT_INDEX, Cluster, TERM};
use crate::etcd::mvcc::index::{Index, IndexError};
use crate::etcd::mvcc::record::{KeyValue, RecordKey};

/// What the log adds to a database.
pub struct Replayed<'a> {
    base: &'a Snapshot,
    /// The records, in the order of their revisions.
    records: Vec<(RecordKey, KeyValue<'a>)>,
    buckets: Buckets,
    /// The revision before and after.
    pub revisions: (i64, i64),
    /// The entry that the database holds, and the last one that was applied.
    pub entries: (u64, u64),
    /// Requests that etcd refuses, too.
    pub refused: u64,
    /// Entries after [`ReplayLimit::entry`], skipped because they are not known to be committed.
    /// Entries that change nothing, such as the empty one of a new leader, are not counted.
    pub uncommitted: u64,
    /// The entries that were left out although etcd may have applied them.
    pub ambiguities: Vec<Ambiguity>,
}

impl Replayed<'_> {
    /// Returns true if the log has nothing that the database does not hold.
    pub fn is_empty(&self) -> bool {
        self.entries.0 == self.entries.1
    }

    /// Number of changes of keys.
    pub fn writes(&self) -> usize {
        self.records.len()
    }

    /// As edits of the root.
    pub fn edits(&self) -> Edits<'_> {
        let records = self.records.iter().map(|(key, kv)| {
            let edit = Edit::Put(Cow::Owned(kv.to_bytes()));
            Ok((Cow::Owned(key.to_bytes()), edit))
        });
        self.buckets.edits(self.base, Box::new(records))
    }
}

/// Where to stop.
#[derive(Debug, Clone, Copy, Default)]
pub struct ReplayLimit {
    /// No entry after this one.
    pub entry: Option<u64>,
    /// No entry after the one that makes this revision.
    pub revision: Option<i64>,
}

/// The latest keys of `base`, as far as [`replay`] asks for them: to put all of them in order takes
/// longer than everything else.
///
/// # Errors
/// As those of [`Index::latest`].
pub fn index(base: &Snapshot, log: &Wal<'_>) -> Result<Index, IndexError> {
    let applied = Cluster::read(base).consistent_index.unwrap_or(0);
    let mut touched = TouchedKeys::by(log, applied);
    Index::latest_of(base, &mut |kv| touched.has(kv))
}

/// Applies the entries of `log` after the last one that `base` holds. `index` is the latest index
/// of `base`, or the result of [`index`](fn@index).
///
/// # Errors
/// The result would not be etcd's.
pub fn replay<'a>(
    base: &'a Snapshot,
    index: &'a Index,
    log: &Wal<'a>,
    until: ReplayLimit,
) -> Result<Replayed<'a>, ReplayError> {
    replay_assuming(base, index, log, until, Assumptions::default())
}

/// As [`replay`], for an etcd whose behavior is known.
///
/// # Errors
/// As for [`replay`].
pub fn replay_assuming<'a>(
    base: &'a Snapshot,
    index: &'a Index,
    log: &Wal<'a>,
    until: ReplayLimit,
    assumptions: Assumptions,
) -> Result<Replayed<'a>, ReplayError> {
    let cluster = Cluster::read(base);
    let ends = cluster.consistent_index.unwrap_or(0);
    let mut state = Applier::new(base, index, &cluster);
    state.assumptions = assumptions;
    state.members = raft::membership(&cluster, log, ends);
    let mut last = (ends, cluster.term.unwrap_or(0));
    if let Some((begins, _)) = log.range().filter(|&(_, last)| last > ends) {
        if index.damaged() > 0 {
            return Err(ReplayError::Damaged(index.damaged()));
        }
        if begins > ends.saturating_add(1) {
            return Err(ReplayError::Gap { ends, begins });
        }
        state.find_attached(log, ends);
        for entry in log.after(ends) {
            if until.entry.is_some_and(|last| entry.index > last)
                || until.revision.is_some_and(|last| state.revision >= last)
            {
                break;
            }
            state.apply(&entry)?;
            last = (entry.index, entry.term);
        }
    }
    let mut blocking = state.ambiguities.iter();
    if let Some(&first) = blocking.find(|ambiguity| ambiguity.cause.blocks_later_writes())
        && state.revision > first.revision
    {
        return Err(ReplayError::Ambiguous(first));
    }
    // etcd 3.4 can take a raft snapshot beyond its `consistent_index`.
    raft::correct(&mut state.members, log, last.0, state.minor);
    let stored = Membership::of_database(&cluster);
    state.members.save(&stored, &mut state.buckets);
    note_applied(&mut state, ends, last);
    let is_at_revision = until.revision.is_some_and(|last| state.revision >= last);
    let skipped = log.after(last.0).take_while(|_| !is_at_revision);
    let uncommitted = skipped.filter(carries_request).count() as u64;
    Ok(Replayed {
        base,
        records: state.records,
        buckets: state.buckets,
        revisions: (index.revision(), state.revision),
        entries: (ends, last.0),
        refused: state.refused,
        uncommitted,
        ambiguities: state.ambiguities,
    })
}

fn carries_request(entry: &RaftEntry<'_>) -> bool {
    match entry.content {
        EntryData::Request(data) => Request::read(data) != Ok(Request::Nothing),
        EntryData::ConfChange(_) => true,
    }
}

/// Notes the last entry, and its term.
fn note_applied(state: &mut Applier<'_>, ends: u64, (index, term): (u64, u64)) {
    if index == ends {
        return;
    }
    let number = |number: u64| Some(number.to_be_bytes().to_vec());
    let buckets = &mut state.buckets;
    buckets.set(META_BUCKET, CONSISTENT_INDEX, number(index));
    if buckets.get(state.base, META_BUCKET, TERM).is_some() {
        buckets.set(META_BUCKET, TERM, number(term));
    }
}
