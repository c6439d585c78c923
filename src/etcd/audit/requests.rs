//! The puts and deletions that a WAL requests, whatever their outcome was.
//!
//! No compare is evaluated. A request that may have failed can excuse a difference, but only a put
//! that cannot have failed ([`certain_puts`]) can show a loss.

use std::collections::{HashMap, HashSet};

use crate::etcd::wal::apply::auth::Auth;
use crate::etcd::wal::entry::{EntryData, RaftEntry};
use crate::etcd::wal::read::Wal;
use crate::etcd::wal::request::{KeyRange, Operation, Put, Request};

/// A request that can create a revision.
pub struct Write<'a> {
    /// The raft index.
    pub index: u64,
    /// The puts of all branches.
    pub puts: Vec<Put<'a>>,
    /// The deletions of all branches.
    deletions: Vec<KeyRange<'a>>,
    /// The lease that is revoked.
    revoked: Option<i64>,
}

impl<'a> Write<'a> {
    /// Returns `None` for an entry that certainly creates no revision.
    pub fn of(entry: RaftEntry<'a>) -> Option<Write<'a>> {
        let (_, request) = request_of(entry)?;
        Write::of_request(entry.index, &request)
    }

    /// Returns true if the request can delete a key.
    pub fn can_delete(&self) -> bool {
        !self.deletions.is_empty() || self.revoked.is_some()
    }

    fn of_request(index: u64, request: &Request<'a>) -> Option<Write<'a>> {
        let mut write = Write {
            index,
            puts: Vec::new(),
            deletions: Vec::new(),
            revoked: None,
        };
        match request {
            Request::Put(put) => write.puts.push(*put),
            Request::Delete(range) => write.deletions.push(*range),
            Request::Revoke(lease) => write.revoked = Some(*lease),
            Request::Transaction(txn) => txn.visit(&mut |operation| match operation {
                Operation::Put(put) => write.puts.push(*put),
                Operation::Delete(range) => write.deletions.push(*range),
                _ => {}
            }),
            _ => return None,
        }
        let is_read = write.puts.is_empty() && write.deletions.is_empty();
        (!is_read || write.revoked.is_some()).then_some(write)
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
    puts: HashSet<(&'a [u8], &'a [u8])>,
    deleted: HashSet<&'a [u8]>,
    /// The deleted ranges, sorted by start. Each has the highest end so far; `None` is unbounded.
    ranges: Vec<(&'a [u8], Option<&'a [u8]>)>,
    revoked: HashSet<i64>,
}

impl<'a> WalWrites<'a> {
    /// Reads all runs of `wal`.
    pub fn read(wal: &Wal<'a>) -> WalWrites<'a> {
        let mut requests = WalWrites::default();
        let mut leased = Vec::new();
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
            if let Some(lease) = write.revoked {
                requests.revoked.insert(lease);
            }
            for put in write.puts {
                requests.puts.insert((put.key, put.value));
                if put.lease != 0 {
                    leased.push((put.key, put.lease));
                }
            }
            for KeyRange { key, end } in write.deletions {
                match end {
                    [] => {
                        requests.deleted.insert(key);
                    }
                    [0] => requests.ranges.push((key, None)),
                    end => requests.ranges.push((key, Some(end))),
                }
            }
        }

        // The end of a lease can delete each key that was ever attached to it.
        leased.retain(|(_, lease)| requests.revoked.contains(lease));
        requests
            .deleted
            .extend(leased.into_iter().map(|(key, _)| key));
        requests.ranges.sort_unstable();
        // Raise each end to the highest one so far. A lookup then needs only the last range that
        // starts at or before the key.
        let mut highest = Some(&[][..]);
        for (_, end) in &mut requests.ranges {
            highest = highest.zip(*end).map(|(one, other)| one.max(other));
            *end = highest;
        }
        requests
    }

    /// Returns true if a request puts this value. The WAL has checksums, so the value is intact.
    pub fn has_put(&self, key: &[u8], value: &[u8]) -> bool {
        self.puts.contains(&(key, value))
    }

    /// Returns true if a request can have deleted `key`, which was attached to `lease`.
    pub fn may_delete(&self, key: &[u8], lease: i64) -> bool {
        let after = self.ranges.partition_point(|(start, _)| *start <= key);
        let range = after.checked_sub(1).and_then(|last| self.ranges.get(last));
        self.deleted.contains(key)
            || lease != 0 && self.revoked.contains(&lease)
            || range.is_some_and(|(_, end)| end.is_none_or(|end| key < end))
    }
}

/// Returns each key and value whose put is the last up to the entry `last`, and cannot have failed.
/// `auth` has the users after that entry, and no alarm is active then.
pub fn certain_puts<'a>(wal: &Wal<'a>, last: u64, auth: &Auth) -> HashMap<&'a [u8], &'a [u8]> {
    let mut certain = HashMap::new();
    let superseded = wal.last_superseded();
    for entry in wal
        .after(superseded)
        .take_while(|entry| entry.index <= last)
    {
        match request_of(entry) {
            Some((data, Request::Put(put))) if cannot_fail(&put) && auth.permits_request(data) => {
                certain.insert(put.key, put.value);
            }
            // Before a change of alarms or permissions, etcd may have refused any request.
            Some((_, Request::Alarm { .. } | Request::Auth(_) | Request::Other(_))) => {
                certain = HashMap::new();
            }
            Some((_, request)) => {
                let write = Write::of_request(entry.index, &request);
                for put in write.iter().flat_map(|write| &write.puts) {
                    certain.remove(put.key);
                }
            }
            None => {}
        }
    }
    certain
}

fn cannot_fail(put: &Put<'_>) -> bool {
    put.lease == 0 && !put.ignore_value && !put.ignore_lease
}
