//! The puts and deletions that a WAL requests, whatever their outcome was.
//!
//! No compare is evaluated. A request that may have failed can excuse a difference, but only a put
//! that cannot have failed ([`certain_puts`]) can show a loss.

use std::collections::{HashMap, HashSet};

use crate::etcd::wal::apply::auth::Auth;
use crate::etcd::wal::entry::{EntryData, RaftEntry};
use crate::etcd::wal::read::Wal;
use crate::etcd::wal::request::{KeyRange, Operation, Put, Request};

/// The lease ID of a key without a lease.
pub const NO_LEASE: i64 = 0;

/// A request that can create a revision.
pub struct Write<'a> {
    /// The raft index.
    pub index: u64,
    /// The puts of all branches.
    pub puts: Vec<Put<'a>>,
    /// The deletions of all branches.
    pub deletions: Vec<KeyRange<'a>>,
    /// The lease that is revoked.
    pub revoked_lease: Option<i64>,
}

impl<'a> Write<'a> {
    /// Returns `None` for an entry that certainly creates no revision.
    pub fn of(entry: RaftEntry<'a>) -> Option<Write<'a>> {
        let (_, request) = request_of(entry)?;
        Write::of_request(entry.index, &request)
    }

    /// Returns true if the request can delete a key.
    pub fn can_delete(&self) -> bool {
        !self.deletions.is_empty() || self.revoked_lease.is_some()
    }

    fn of_request(index: u64, request: &Request<'a>) -> Option<Write<'a>> {
        let mut write =
            Write { index, puts: Vec::new(), deletions: Vec::new(), revoked_lease: None };
        match request {
            Request::Put(put) => write.puts.push(*put),
            Request::Delete(range) => write.deletions.push(*range),
            Request::Revoke(lease) => write.revoked_lease = Some(*lease),
            Request::Transaction(txn) => txn.visit(&mut |operation| match operation {
                Operation::Put(put) => write.puts.push(*put),
                Operation::Delete(range) => write.deletions.push(*range),
                _ => {}
            }),
            _ => return None,
        }
        let is_read = write.puts.is_empty() && write.deletions.is_empty();
        (!is_read || write.revoked_lease.is_some()).then_some(write)
    }
}

/// Returns the data of an entry, and the request in it.
pub fn request_of(entry: RaftEntry<'_>) -> Option<(&[u8], Request<'_>)> {
    match entry.content {
        EntryData::Request(data) => Some((data, Request::read(data).ok()?)),
        EntryData::ConfChange(_) => None,
    }
}

/// The writes of all readable entries of a WAL.
#[derive(Default)]
pub struct WalWrites<'a> {
    /// The number of requests that can create a revision.
    pub writes: i64,
    /// The highest revision of a compaction request.
    pub compacted: i64,
    /// The key and the value of each put.
    puts: HashSet<(&'a [u8], &'a [u8])>,
    deleted_keys: HashSet<&'a [u8]>,
    /// Sorted by start. Each end is raised to the highest end of the ranges before it.
    ranges: Vec<DeletedKeys<'a>>,
    revoked_leases: HashSet<i64>,
}

/// A range of keys that a request may have deleted.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct DeletedKeys<'a> {
    start: &'a [u8],
    /// Exclusive; `None` is unbounded.
    end: Option<&'a [u8]>,
}

impl<'a> WalWrites<'a> {
    /// Reads all runs of `wal`.
    pub fn read(wal: &Wal<'a>) -> WalWrites<'a> {
        let mut requests = WalWrites::default();
        let mut leased_keys = Vec::new();
        for entry in wal.all_entries() {
            let Some((_, request)) = request_of(entry) else {
                continue;
            };
            if let Request::Compact(revision) = request {
                requests.compacted = requests.compacted.max(revision);
            }
            let Some(write) = Write::of_request(entry.index, &request) else {
                continue;
            };
            requests.writes += 1;
            if let Some(lease) = write.revoked_lease {
                requests.revoked_leases.insert(lease);
            }
            for put in write.puts {
                requests.puts.insert((put.key, put.value));
                if put.lease != NO_LEASE {
                    leased_keys.push((put.key, put.lease));
                }
            }
            for KeyRange { key, end } in write.deletions {
                match end {
                    [] => {
                        requests.deleted_keys.insert(key);
                    }
                    [0] => requests.ranges.push(DeletedKeys { start: key, end: None }),
                    end => requests.ranges.push(DeletedKeys { start: key, end: Some(end) }),
                }
            }
        }

        // The end of a lease can delete each key that was ever attached to it.
        leased_keys.retain(|(_, lease)| requests.revoked_leases.contains(lease));
        requests.deleted_keys.extend(leased_keys.into_iter().map(|(key, _)| key));
        requests.ranges.sort_unstable();
        // Raise each end to the highest one so far. A lookup then needs only the last range that
        // starts at or before the key.
        let mut max_end = Some(&[][..]);
        for range in &mut requests.ranges {
            max_end = match (max_end, range.end) {
                (Some(max_end), Some(end)) => Some(max_end.max(end)),
                (None, _) | (_, None) => None,
            };
            range.end = max_end;
        }
        requests
    }

    /// Returns true if a request puts this value. The WAL has checksums, so the value is intact.
    pub fn has_put(&self, key: &[u8], value: &[u8]) -> bool {
        self.puts.contains(&(key, value))
    }

    /// Returns true if a request can have deleted `key`, which was attached to `lease`.
    pub fn may_delete(&self, key: &[u8], lease: i64) -> bool {
        let after = self.ranges.partition_point(|range| range.start <= key);
        let range = after.checked_sub(1).and_then(|last| self.ranges.get(last));
        self.deleted_keys.contains(key)
            || lease != NO_LEASE && self.revoked_leases.contains(&lease)
            || range.is_some_and(|range| range.end.is_none_or(|end| key < end))
    }
}

/// Returns the value of the last put of each key up to the entry `last_index`, if that put cannot
/// have failed. `auth` has the users after that entry, and no alarm may be active then.
pub fn certain_puts<'a>(
    wal: &Wal<'a>,
    last_index: u64,
    auth: &Auth,
) -> HashMap<&'a [u8], &'a [u8]> {
    let mut values = HashMap::new();
    let skipped = wal.last_unverifiable(last_index);
    for entry in wal.after(skipped).take_while(|entry| entry.index <= last_index) {
        let Some((data, request)) = request_of(entry) else {
            continue;
        };
        match request {
            Request::Put(put) if cannot_fail(&put) && auth.permits_request(data) => {
                values.insert(put.key, put.value);
            }
            // Before a change of alarms or permissions, etcd may have refused any request.
            Request::Alarm { .. } | Request::Auth(_) | Request::Other(_) => {
                values = HashMap::new();
            }
            Request::Put(_) | Request::Transaction(_) => {
                let write = Write::of_request(entry.index, &request);
                for put in write.iter().flat_map(|write| &write.puts) {
                    values.remove(put.key);
                }
            }
            Request::Nothing
            | Request::V2 { .. }
            | Request::Delete(_)
            | Request::Compact(_)
            | Request::Grant { .. }
            | Request::Revoke(_)
            | Request::ClusterVersion(_)
            | Request::Member(_)
            | Request::Checkpoint(_) => {}
        }
    }
    values
}

fn cannot_fail(put: &Put<'_>) -> bool {
    put.lease == NO_LEASE && !put.ignore_value && !put.ignore_lease
}
