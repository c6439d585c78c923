//! Decides whether a backup or a database is older than every entry of a WAL.
//!
//! Applications put the same values again, so a record that equals a put of the WAL need not come
//! from that put. No record of an older state does, and so none of them may serve as an anchor.

use std::collections::HashMap;

use crate::bolt::{Map, OpenOptions, Snapshot};
use crate::etcd::meta::Cluster;
use crate::etcd::mvcc::append::last_revision;
use crate::etcd::mvcc::history::records;
use crate::etcd::mvcc::record::Record;
use crate::etcd::wal::read::Wal;
use crate::etcd::wal::request::{Put, PutCondition, Request};
use crate::etcd::wal::requested_writes::{NO_LEASE, request_of};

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
    share_of_puts(state, wal) != PutShare::Most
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

/// The share of a WAL's committed puts that a state has.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PutShare {
    /// More than half of all puts, or of the updates under `mod = N`.
    Most,
    /// At most half. The others may have failed, or a compaction may have removed their records.
    Few,
    /// At most half, and the state is from before one of the others.
    EndsEarly,
}

/// Looks for the committed puts of `wal` in `state`.
pub fn share_of_puts(state: &Snapshot, wal: &Wal<'_>) -> PutShare {
    let mut stored = StoredPuts::read(state);
    let mut puts = Vec::new();
    for entry in wal.all_entries().filter(|entry| entry.index <= wal.hard_state.commit) {
        let Some((_, request)) = request_of(entry) else {
            continue;
        };
        stored.may_have_refused |= matches!(request, Request::Alarm { .. } | Request::Auth(_));
        if let Some(txn) = request.into_txn() {
            txn.visit_puts(&mut |put, condition| puts.push((put, condition)));
        }
    }

    let mut all = Tally::default();
    // Revisions decide these puts, so they can show a later state that has compacted the others.
    let mut updates = Tally::default();
    // For each key, the puts since the last one that was found.
    let mut unknown_puts: HashMap<&[u8], usize> = HashMap::new();
    let mut has_ended = false;
    for (put, condition) in puts {
        // A state that has not reached one put has reached no later one, whatever its values.
        let presence = if has_ended { Presence::NotReached } else { stored.take(put, condition) };
        all.add(presence);
        if let PutCondition::ModRevision(_) = condition {
            updates.add(presence);
        }
        match presence {
            Presence::Found if stored.is_compacted => {
                // A compaction removes the overwritten values, so those puts do not count.
                all.missing -= unknown_puts.remove(put.key).unwrap_or(0);
            }
            Presence::Found | Presence::Repeated => {}
            Presence::Unknown => *unknown_puts.entry(put.key).or_default() += 1,
            Presence::NotReached => has_ended = true,
        }
    }
    if all.found > all.missing || updates.found > updates.missing {
        PutShare::Most
    } else if has_ended {
        PutShare::EndsEarly
    } else {
        PutShare::Few
    }
}

/// The trace of one put in a state.
#[derive(Clone, Copy)]
enum Presence {
    /// The state has the put, or a later write of its key.
    Found,
    /// The state has the value, but only in records that earlier puts explain.
    Repeated,
    /// The put may have failed, or a compaction may have removed its record.
    Unknown,
    /// The state is from before the put.
    NotReached,
}

#[derive(Default)]
struct Tally {
    found: usize,
    missing: usize,
}

impl Tally {
    fn add(&mut self, presence: Presence) {
        match presence {
            Presence::Found => self.found += 1,
            Presence::Unknown | Presence::NotReached => self.missing += 1,
            Presence::Repeated => {}
        }
    }
}

/// The numbers of records and of puts with one key and value.
#[derive(Default)]
struct ValueCounts {
    records: usize,
    puts: usize,
    /// The puts whose record the state must have, if it has reached them.
    certain_puts: usize,
}

/// The records of a state, by key and value.
#[derive(Default)]
struct StoredPuts<'a> {
    values: HashMap<(&'a [u8], &'a [u8]), ValueCounts>,
    /// The revision of the last record of each key.
    last_revisions: HashMap<&'a [u8], i64>,
    is_compacted: bool,
    /// An alarm or a missing permission may have stopped any put.
    may_have_refused: bool,
}

impl<'a> StoredPuts<'a> {
    fn read(state: &'a Snapshot) -> StoredPuts<'a> {
        let cluster = Cluster::read(state);
        let mut stored = StoredPuts {
            is_compacted: cluster.compaction.compact_revision().is_some(),
            may_have_refused: cluster.auth || !cluster.alarms.is_empty(),
            ..StoredPuts::default()
        };
        for Record { key, kv } in records(state).flatten() {
            stored.last_revisions.insert(kv.key, key.revision.main);
            if !key.is_tombstone {
                stored.values.entry((kv.key, kv.value)).or_default().records += 1;
            }
        }
        stored
    }

    /// Looks for `put`, the next one in raft order. Each record is found only once.
    fn take(&mut self, put: Put<'a>, condition: PutCondition) -> Presence {
        if let PutCondition::ModRevision(read_revision) = condition {
            // The client has read the key at this revision, so revisions decide and values do not.
            return match self.last_revisions.get(put.key) {
                Some(&last) if last > read_revision => Presence::Found,
                Some(&last) if last < read_revision => Presence::NotReached,
                _ => Presence::Unknown,
            };
        }
        // etcd refuses a put whose lease has ended, or that keeps a part of a missing key.
        let may_have_failed = condition != PutCondition::None
            || self.may_have_refused
            || put.lease != NO_LEASE
            || put.ignore_value
            || put.ignore_lease;
        let is_certain = !may_have_failed && !self.is_compacted;
        let Some(counts) = self.values.get_mut(&(put.key, put.value)) else {
            return if is_certain { Presence::NotReached } else { Presence::Unknown };
        };
        counts.puts += 1;
        counts.certain_puts += usize::from(is_certain);
        if counts.certain_puts > counts.records {
            Presence::NotReached
        } else if counts.puts > counts.records {
            Presence::Repeated
        } else {
            Presence::Found
        }
    }
}
