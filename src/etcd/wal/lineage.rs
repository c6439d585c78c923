//! Decides by member IDs whether a database belongs to another raft log than a WAL.
//!
//! A commit, a repair and a restore start a raft log with new member IDs, and store only those in
//! the database. The `consistent_index` of an earlier database then counts the wrong entries. Its
//! keys need not show that: under an alarm, etcd may have refused every put of the WAL.
//!
//! If such a database is copied to `member/snap/db`, a repair treats it as a backup, and adds the
//! writes of the WAL. Only a later input can make that result exact.

use super::members::added_after;
use crate::etcd::meta::Cluster;
use crate::etcd::wal::read::Wal;

/// Returns true if `database` provably belongs to another raft log than `wal`, which has not begun
/// with an empty cluster. Equal member IDs prove nothing.
pub fn is_of_other_log(database: &Cluster, wal: &Wal<'_>) -> bool {
    let own_id = wal.metadata.member;
    if own_id == 0 || database.members.is_empty() || wal.begins_with_cluster() {
        return false;
    }
    let has_id = |id: u64| {
        database.members.iter().any(|member| member.id == id) || database.removed.contains(&id)
    };
    if has_id(own_id) {
        return has_run_under_old_alarm(database, wal);
    }
    // The restore of etcd 3.4 leaves the old members in the database, and records no IDs.
    let recorded_ids = wal.members_of_snapshots();
    !recorded_ids.is_empty() && !recorded_ids.into_iter().chain(added_after(wal, 0)).any(has_id)
}

/// Returns true if etcd has started `wal` on an earlier database, whose alarm is still active.
///
/// Example: a commit replaces member A by B, and the old database is copied back. At its start, etcd
/// adds B to the database, and keeps A and the alarm of A. A database that has inherited the alarm
/// through the commit has only B.
fn has_run_under_old_alarm(database: &Cluster, wal: &Wal<'_>) -> bool {
    if database.alarms.is_empty() || database.members.len() == 1 || !wal.has_restored_members() {
        return false;
    }
    let applied = database.consistent_index.unwrap_or(0);
    if !wal.range().is_some_and(|run| run.first == 1 && applied <= run.last) {
        // A lost entry may have added the member.
        return false;
    }
    let mut known_ids = wal.members_of_snapshots();
    known_ids.extend(added_after(wal, 0));
    database.members.iter().any(|member| !known_ids.contains(&member.id))
        && database.alarms.iter().any(|alarm| !known_ids.contains(&alarm.member))
}
