//! Decides whether a backup or a database is older than every entry of a WAL.
//!
//! Applications put the same values again, so a record that equals a put of the WAL need not come
//! from that put. No record of an older state does, and so none of them may serve as an anchor.

use std::collections::HashMap;

use super::audit::requests::{NO_LEASE, request_of};
use crate::bolt::{Map, OpenOptions, Snapshot};
use crate::etcd::meta::{Cluster, CompactionState};
use crate::etcd::mvcc::append::last_revision;
use crate::etcd::mvcc::history::records;
use crate::etcd::mvcc::record::Record;
use crate::etcd::wal::read::Wal;
use crate::etcd::wal::request::{Put, PutCondition};

/// Returns true if `state` is older than the first entry of `wal`.
///
/// Its raft index must lie before that entry. But a restore restarts the index and can keep the
/// member IDs, so a low index can also be that of a later cluster, which has the WAL's puts.
///
/// Example: the WAL begins at entry 104, and has 25 puts. A backup at index 59 has 5 of their
/// values, which the application puts at each start: it is older. A backup at index 7 has all 25:
/// it is from after a restore. The answer is wrong for a later cluster that has overwritten and
/// compacted most of the values, unless they were put under `mod = N`.
pub fn precedes_wal(state: &Snapshot, wal: &Wal<'_>) -> bool {
    let cluster = Cluster::read(state);
    let (Some(applied), Some(first_run)) = (cluster.consistent_index, wal.runs().next()) else {
        return false;
    };
    if first_run.first <= applied.saturating_add(1) {
        return false;
    }
    !has_most_puts(state, wal)
}

/// Returns the revision of the database in `map` if it [precedes](precedes_wal) `wal`, as a backup
/// does that was copied to `member/snap/db`.
pub fn outdated_revision(map: &Map, wal: &Wal<'_>) -> Option<i64> {
    let state = Snapshot::open(map.clone(), OpenOptions::default()).ok()?;
    if !precedes_wal(&state, wal) {
        return None;
    }
    last_revision(&state).ok()
}

/// Returns the puts of the committed entries, in raft order.
fn committed_puts<'a>(wal: &Wal<'a>) -> Vec<(Put<'a>, PutCondition)> {
    let mut puts = Vec::new();
    for entry in wal.all_entries().filter(|entry| entry.index <= wal.hard_state.commit) {
        if let Some((_, request)) = request_of(entry)
            && let Some(txn) = request.into_txn()
        {
            txn.visit_puts(&mut |put, condition| puts.push((put, condition)));
        }
    }
    puts
}

/// Returns true if `state` has more than half of the committed puts of `wal`.
pub fn has_most_puts(state: &Snapshot, wal: &Wal<'_>) -> bool {
    let mut stored = StoredPuts::read(state);
    let puts = committed_puts(wal);
    let mut found = 0;
    let mut total = puts.len();
    // For each key, the puts since the last one that was found.
    let mut unknown_puts: HashMap<&[u8], usize> = HashMap::new();
    for (put, condition) in puts {
        match stored.take(put, condition) {
            Presence::Found => {
                found += 1;
                if stored.is_compacted {
                    // A compaction removes the overwritten values, so those puts do not count.
                    total -= unknown_puts.remove(put.key).unwrap_or(0);
                }
            }
            Presence::Unknown => *unknown_puts.entry(put.key).or_default() += 1,
            // A state that has not reached this put has reached no later one, whatever its values.
            Presence::NotReached => break,
        }
    }
    found > total / 2
}

/// The trace of one put in a state.
enum Presence {
    /// The state has the put, or a later write of its key.
    Found,
    /// The put may have failed, or a compaction may have removed its record.
    Unknown,
    /// The state is from before the put.
    NotReached,
}

/// The records of a state, by key and value.
#[derive(Default)]
struct StoredPuts<'a> {
    /// The number of records with each key and value that no put has explained yet.
    unexplained: HashMap<(&'a [u8], &'a [u8]), usize>,
    /// The revision of the last record of each key.
    last_revisions: HashMap<&'a [u8], i64>,
    is_compacted: bool,
}

impl<'a> StoredPuts<'a> {
    fn read(state: &'a Snapshot) -> StoredPuts<'a> {
        let is_compacted = CompactionState::read(state).compact_revision().is_some();
        let mut stored = StoredPuts { is_compacted, ..StoredPuts::default() };
        for Record { key, kv } in records(state).flatten() {
            stored.last_revisions.insert(kv.key, key.revision.main);
            if !key.is_tombstone {
                *stored.unexplained.entry((kv.key, kv.value)).or_default() += 1;
            }
        }
        stored
    }

    /// Looks for `put`. Each record is found only once.
    fn take(&mut self, put: Put<'a>, condition: PutCondition) -> Presence {
        if let PutCondition::ModRevision(read_revision) = condition {
            // The client has read the key at this revision, so revisions decide and values do not.
            return match self.last_revisions.get(put.key) {
                Some(&last) if last > read_revision => Presence::Found,
                Some(&last) if last < read_revision => Presence::NotReached,
                _ => Presence::Unknown,
            };
        }
        if let Some(records) = self.unexplained.get_mut(&(put.key, put.value))
            && *records > 0
        {
            *records -= 1;
            return Presence::Found;
        }
        // etcd refuses a put whose lease has ended, or that keeps a part of a missing key.
        let may_have_failed = condition != PutCondition::None
            || put.lease != NO_LEASE
            || put.ignore_value
            || put.ignore_lease;
        if may_have_failed || self.is_compacted { Presence::Unknown } else { Presence::NotReached }
    }
}
