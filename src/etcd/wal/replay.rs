//! WAL replay: applies the entries after the database's consistent index, as etcd does at startup.

use std::borrow::Cow;

use super::apply::Applier;
pub use super::apply::ReplayError;
pub use super::apply::rules::{Ambiguity, Assumptions, Cause, Patch};
use super::buckets::Buckets;
use super::entry::{EntryData, RaftEntry};
use super::keys::TouchedKeys;
use super::read::Wal;
use super::request::Request;
use crate::bolt::{Edit, Edits, Snapshot};
use crate::etcd::buckets::META_BUCKET;
use crate::etcd::meta::{CONSISTENT_INDEX, Cluster, TERM, applied_index};
use crate::etcd::mvcc::index::{Index, IndexError};
use crate::etcd::mvcc::record::{KeyValue, RecordKey};
use crate::etcd::wal::members::{self, Membership};
use crate::host::terminal::logging;

/// The result of a replay: the changes that the WAL adds to a database.
pub struct Replayed<'a> {
    base: &'a Snapshot,
    /// The new MVCC records, in revision order.
    records: Vec<(RecordKey, KeyValue<'a>)>,
    /// The raft index of the entry that has created each of the `records`.
    record_entries: Vec<u64>,
    buckets: Buckets,
    /// The revision of the database.
    pub revision_before: i64,
    /// The revision after the replay.
    pub revision: i64,
    /// The consistent index of the database.
    pub applied_before: u64,
    /// The consistent index after the replay.
    pub applied: u64,
    /// The number of requests that failed, as they do in etcd.
    pub refused: u64,
    /// Entries after [`ReplayLimit::entry`], skipped because they are not known to be committed.
    /// Entries that change nothing, such as the empty one of a new leader, are not counted.
    pub uncommitted: u64,
    /// The entries that were left out although etcd may have applied them.
    pub ambiguities: Vec<Ambiguity>,
}

impl Replayed<'_> {
    /// Returns true if no entry was applied.
    pub fn is_empty(&self) -> bool {
        self.applied == self.applied_before
    }

    /// Returns the number of puts and deletions of keys.
    pub fn writes(&self) -> usize {
        self.records.len()
    }

    /// Returns the records that the entries after the raft index `entry` have created.
    pub fn records_after(&self, entry: u64) -> &[(RecordKey, KeyValue<'_>)] {
        &self.records[self.record_entries.partition_point(|&index| index <= entry)..]
    }

    /// Returns the changes as edits of the root bucket.
    pub fn edits(&self) -> Edits<'_> {
        let records = self.records.iter().map(|(key, kv)| {
            let edit = Edit::Put(Cow::Owned(kv.to_bytes()));
            Ok((Cow::Owned(key.to_bytes()), edit))
        });
        self.buckets.edits(self.base, Box::new(records))
    }
}

/// The point at which a replay stops.
#[derive(Debug, Clone, Copy, Default)]
pub struct ReplayLimit {
    /// The index of the last entry to apply.
    pub entry: Option<u64>,
    /// Stop after the entry that creates this revision.
    pub revision: Option<i64>,
}

/// The raft index and the term of an entry.
#[derive(Clone, Copy)]
struct EntryId {
    index: u64,
    term: u64,
}

/// Indexes only the keys of `base` that [`replay`] needs. Sorting all keys would take longer than
/// the replay itself.
///
/// # Errors
/// As for [`Index::latest`].
pub fn index(base: &Snapshot, wal: &Wal<'_>) -> Result<Index, IndexError> {
    // With a damaged index the replay fails, and needs no key.
    let applied = applied_index(base).unwrap_or(u64::MAX);
    let mut touched = TouchedKeys::collect(wal, applied);
    Index::latest_of(base, &mut |kv| touched.select(kv))
}

/// Applies the entries of `wal` after the consistent index of `base`. `index` is the latest index
/// of `base`, or the result of [`index`](fn@index).
///
/// # Errors
/// The result could differ from etcd's: the database is damaged, entries are missing, or an entry
/// is unreadable, unsupported or ambiguous.
pub fn replay<'a>(
    base: &'a Snapshot,
    index: &'a Index,
    wal: &Wal<'a>,
    limit: ReplayLimit,
) -> Result<Replayed<'a>, ReplayError> {
    replay_assuming(base, index, wal, limit, Assumptions::default())
}

/// Like [`replay`], with assumptions about the behavior of the etcd that wrote the WAL.
///
/// # Errors
/// As for [`replay`].
pub fn replay_assuming<'a>(
    base: &'a Snapshot,
    index: &'a Index,
    wal: &Wal<'a>,
    limit: ReplayLimit,
    assumptions: Assumptions,
) -> Result<Replayed<'a>, ReplayError> {
    let cluster = Cluster::read(base);
    let applied = applied_index(base).ok_or(ReplayError::DamagedIndex)?;
    let mut state = Applier::new(base, index, &cluster);
    state.assumptions = assumptions;
    state.members = members::raft_membership(&cluster, wal, applied);
    let mut last = EntryId { index: applied, term: cluster.term.unwrap_or(0) };
    let mut record_entries = Vec::new();
    if let Some(run) = wal.range().filter(|run| run.last > applied) {
        if index.damaged() > 0 {
            return Err(ReplayError::Damaged(index.damaged()));
        }
        if run.first > applied.saturating_add(1) {
            return Err(ReplayError::Gap { ends: applied, begins: run.first });
        }
        state.collect_attached_keys(wal, applied);
        for entry in wal.after(applied) {
            if limit.entry.is_some_and(|last| entry.index > last)
                || limit.revision.is_some_and(|last| state.revision >= last)
            {
                break;
            }
            state.apply(&entry)?;
            record_entries.resize(state.records.len(), entry.index);
            last = EntryId { index: entry.index, term: entry.term };
        }
    }

    check_ambiguities(&state)?;
    // etcd 3.4 can take a raft snapshot beyond its `consistent_index`.
    members::correct_membership(&mut state.members, wal, last.index, state.minor);
    let stored = Membership::of_database(&cluster);
    state.members.save(&stored, &mut state.buckets);
    set_consistent_index(&mut state, applied, last);

    let is_at_revision = limit.revision.is_some_and(|last| state.revision >= last);
    let uncommitted = if is_at_revision { 0 } else { count_requests_after(wal, last.index) };
    Ok(Replayed {
        base,
        records: state.records,
        record_entries,
        buckets: state.buckets,
        revision_before: index.revision(),
        revision: state.revision,
        applied_before: applied,
        applied: last.index,
        refused: state.refused,
        uncommitted,
        ambiguities: state.ambiguities,
    })
}

/// Fails if a write has followed an ambiguous entry on which its revision depends.
fn check_ambiguities(state: &Applier<'_>) -> Result<(), ReplayError> {
    let blocking = state.ambiguities.iter().find(|ambiguity| ambiguity.cause.blocks_later_writes());
    match blocking {
        Some(&first) if state.revision > first.revision => Err(ReplayError::Ambiguous(first)),
        _ => Ok(()),
    }
}

/// Changes to the buckets other than `key` and `lease`.
pub struct ClusterChanges(Buckets);

impl ClusterChanges {
    /// Returns the changes as edits of the root bucket.
    pub fn edits<'e>(&'e self, base: &'e Snapshot) -> Edits<'e> {
        self.0.edits(base, Box::new(std::iter::empty()))
    }
}

/// Applies the changes of members, users and alarms in all runs of `wal`, from the consistent index
/// of `base` up to the entry `last_index`. `base` already has the keys and leases of that time.
pub fn replay_cluster_state(base: &Snapshot, wal: &Wal<'_>, last_index: u64) -> ClusterChanges {
    let Ok(index) = Index::latest_of(base, &mut |_| false) else {
        return ClusterChanges(Buckets::default());
    };
    let cluster = Cluster::read(base);
    let applied = cluster.consistent_index.unwrap_or(0);
    let mut state = Applier::new(base, &index, &cluster);
    let mut last_entry = EntryId { index: applied, term: cluster.term.unwrap_or(0) };
    let mut errors = Vec::new();
    let is_unapplied = |entry: &RaftEntry<'_>| entry.index > applied && entry.index <= last_index;
    for entry in wal.all_entries().filter(is_unapplied) {
        last_entry = EntryId { index: entry.index, term: entry.term };
        if changes_cluster_state(&entry)
            && let Err(e) = state.apply(&entry)
        {
            errors.push(e);
        }
    }
    match &errors[..] {
        [] => {}
        [only] => logging::warn(format!("{only}. The entry was left out")),
        [first, rest @ ..] => {
            logging::warn(format!("{first}. The entry and {} more were left out", rest.len()))
        }
    }
    members::correct_membership(&mut state.members, wal, last_entry.index, state.minor);
    state.members.save(&Membership::of_database(&cluster), &mut state.buckets);
    set_consistent_index(&mut state, applied, last_entry);
    ClusterChanges(state.buckets)
}

/// Returns true if `entry` changes members, the cluster version, alarms or the auth store.
fn changes_cluster_state(entry: &RaftEntry<'_>) -> bool {
    match entry.content {
        EntryData::ConfChange(_) => true,
        EntryData::Request(data) => matches!(
            Request::read(data),
            Ok(Request::V2 { .. }
                | Request::ClusterVersion(_)
                | Request::Member(_)
                | Request::Alarm { .. }
                | Request::Auth(_))
        ),
    }
}

/// Counts the entries that a replay up to the raft `index` skips, without those that change nothing.
pub(crate) fn count_requests_after(wal: &Wal<'_>, index: u64) -> u64 {
    wal.after(index).filter(carries_request).count() as u64
}

/// Returns false for an entry that changes nothing, such as the empty one of a new leader.
pub(crate) fn carries_request(entry: &RaftEntry<'_>) -> bool {
    match entry.content {
        EntryData::Request(data) => Request::read(data) != Ok(Request::Nothing),
        EntryData::ConfChange(_) => true,
    }
}

/// Updates the consistent index and, if the database has one, the term.
fn set_consistent_index(state: &mut Applier<'_>, applied: u64, last: EntryId) {
    if last.index == applied {
        return;
    }
    let encode = |number: u64| Some(number.to_be_bytes().to_vec());
    let buckets = &mut state.buckets;
    buckets.set(META_BUCKET, CONSISTENT_INDEX, encode(last.index));
    if buckets.get(state.base, META_BUCKET, TERM).is_some() {
        buckets.set(META_BUCKET, TERM, encode(last.term));
    }
}
