//! Finds a database that is well-formed, but is not the one to which the WAL was applied.
//!
//! Raft indexes start anew in each restored cluster, and etcd derives its IDs from names and URLs.
//! So a database that was copied from elsewhere can fit a WAL by index and by ID.

use std::collections::HashSet;

use crate::bolt::Snapshot;
use crate::etcd::buckets::{KEY_BUCKET, bucket};
use crate::etcd::mvcc::append::last_revision;
use crate::etcd::mvcc::record::Record;
use crate::etcd::revision::Revision;
use crate::etcd::wal::apply::auth::{Auth, Caller};
use crate::etcd::wal::read::Wal;
use crate::etcd::wal::request::{Put, Request};
use crate::etcd::wal::requested_writes::{Write, request_of};

/// The number of revisions at the end of a database that are compared with the WAL.
const NEWEST_REVISIONS: i64 = 64;
/// The number of the database's newest puts that the WAL must repeat. Fewer could match by chance.
const REPEATED_PUTS: usize = 3;

/// The proof that a database does not belong to a WAL.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum Foreign {
    /// Clients have logged in, and the database has never had a user.
    #[error(
        "The database is from another cluster: the WAL has requests of users, and the database \
         has no user, so authentication would be off."
    )]
    LacksUsers,
    /// The database was restored from a snapshot that is newer than the start of the WAL.
    #[error(
        "The database already has the writes of the WAL, but its consistent_index is {applied}, \
         as after a restore, so they would be applied twice."
    )]
    HasLaterWrites {
        /// The `consistent_index`.
        applied: u64,
    },
}

/// Compares `database`, whose `consistent_index` is `applied`, with `wal`.
pub fn prove_foreign(database: &Snapshot, applied: u64, wal: &Wal<'_>) -> Option<Foreign> {
    if lacks_users(database, applied, wal) {
        return Some(Foreign::LacksUsers);
    }
    has_later_writes(database, applied, wal).then_some(Foreign::HasLaterWrites { applied })
}

/// Returns true if `database` has never had a user, and `wal` has a request of a user who cannot
/// have been added after the entry `applied`.
pub(in crate::datadir) fn lacks_users(database: &Snapshot, applied: u64, wal: &Wal<'_>) -> bool {
    if !Auth::read(database).is_unused() {
        return false;
    }
    for entry in wal.all_entries() {
        let Some((data, request)) = request_of(entry) else {
            continue;
        };
        if entry.index > applied && matches!(request, Request::Auth(_)) {
            return false;
        }
        if Caller::read(data).suggests_auth() {
            return true;
        }
    }
    false
}

/// Returns true if `database` already has writes that its `consistent_index` counts as unapplied.
/// This is detected only if `wal` begins with the cluster or with its restore, all its writes come
/// after the entry `applied`, and they include the newest values of `database`.
fn has_later_writes(database: &Snapshot, applied: u64, wal: &Wal<'_>) -> bool {
    let mut writes = wal.all_entries().filter_map(Write::of).peekable();
    let has_start = wal.begins_with_cluster() || wal.is_restored();
    if !has_start || writes.peek().is_none_or(|first| first.index <= applied) {
        return false;
    }
    let puts = newest_records(database)
        .into_iter()
        .filter(|record| !record.key.is_tombstone && !record.kv.key.is_empty());
    let mut unmatched_puts = HashSet::new();
    for record in puts.rev() {
        if unmatched_puts.len() < REPEATED_PUTS {
            unmatched_puts.insert((record.kv.key, record.kv.value));
        }
    }
    if unmatched_puts.len() < REPEATED_PUTS {
        return false;
    }
    for put in writes.flat_map(|write| write.puts) {
        unmatched_puts.remove(&(put.key, put.value));
    }
    unmatched_puts.is_empty()
}

/// Returns true if the newest record of `database` can be that of one of the last writes up to the
/// entry `applied`. This reads few pages, and the pages that a power cut leaves stale are usually
/// among them. A healthy database can fail the test, after requests without effect.
pub fn ends_like_wal(database: &Snapshot, applied: u64, wal: &Wal<'_>) -> bool {
    const MAX_ENTRIES: u64 = 1000;
    const MAX_WRITES: usize = 8;
    let Some(&Record { key, kv }) = newest_records(database).last() else {
        return false;
    };
    let mut writes = (applied.saturating_sub(MAX_ENTRIES)..=applied)
        .rev()
        .filter_map(|index| wal.entry(index))
        .filter_map(|entry| Some((entry, Write::of(entry)?)))
        .peekable();
    // A database that a restore has written is older than all writes of its WAL.
    if writes.peek().is_none() {
        return true;
    }
    let may_have_produced =
        |put: &Put<'_>| put.key == kv.key && (put.ignore_value || put.value == kv.value);
    for (entry, write) in writes.take(MAX_WRITES) {
        if key.is_tombstone && write.can_delete() || write.puts.iter().any(may_have_produced) {
            return true;
        }
        // A put without a condition has created a later revision than any earlier request.
        if matches!(request_of(entry), Some((_, Request::Put(_)))) {
            break;
        }
    }
    false
}

/// Returns the records of the last [`NEWEST_REVISIONS`] revisions, in order.
fn newest_records(database: &Snapshot) -> Vec<Record<'_>> {
    let (Ok(last), Ok(Some(records))) = (last_revision(database), bucket(database, KEY_BUCKET))
    else {
        return Vec::new();
    };
    let from = Revision::first_of(last.saturating_sub(NEWEST_REVISIONS).max(0)).to_bytes();
    records.iter_from(&from).flatten().filter_map(|element| Record::read(&element).ok()).collect()
}
