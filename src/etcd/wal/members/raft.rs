//! The membership of a data directory, according to raft.
//!
//! etcd 3.4 and 3.5 build the membership from the newest `.snap` file and the ConfChange entries
//! after it. They write bucket `members` but never read it, and the bucket can be wrong: a restore
//! by etcd 3.4 leaves the former members in it. Since 3.6 the bucket is authoritative.

use super::Membership;
use crate::etcd::meta::Cluster;
use crate::etcd::wal::apply::rules::minor_version_of;
use crate::etcd::wal::entry::Content;
use crate::etcd::wal::read::Wal;

/// Returns the membership after the entry `index`, from the WAL and its `.snap` file alone. `None`
/// if they do not reach back far enough. The members have no names.
pub(in crate::etcd::wal) fn from_wal(
    log: &Wal<'_>,
    index: u64,
    minor: Option<u32>,
) -> Option<Membership> {
    let (first, last) = log.range()?;
    let (mut members, start) = match first {
        1 => (Membership::default(), 0),
        _ => Membership::from_snap_file(log.snap_file?)?,
    };
    if start > index || start.saturating_add(1) < first || index > last {
        return None;
    }
    apply_changes(&mut members, log, (start, index), minor);
    Some(members).filter(|members| members.iter().next().is_some())
}

/// Returns the membership after the entry `index`, for a database that `log` continues. `index`
/// must not be below the database's `consistent_index`.
pub fn membership(database: &Cluster, log: &Wal<'_>, index: u64) -> Membership {
    let minor = minor_version_of(database);
    let applied = database.consistent_index.unwrap_or(0);
    let mut members = Membership::of_database(database);
    if minor.is_none_or(|minor| minor < 6) {
        // A `.snap` file that is newer than the database serves for `index` alone.
        let known = [applied, index].into_iter().find_map(|start| {
            let members = from_wal(log, start, minor)?;
            Some((members, start))
        });
        if let Some((mut known, start)) = known {
            apply_changes(&mut known, log, (start, index), minor);
            known.copy_attributes(&members);
            return known;
        }
    }
    apply_changes(&mut members, log, (applied, index), minor);
    members
}

/// Applies the ConfChange entries after `range.0`, up to and including `range.1`.
fn apply_changes(members: &mut Membership, log: &Wal<'_>, range: (u64, u64), minor: Option<u32>) {
    let entries = log.after(range.0);
    for entry in entries.take_while(|entry| entry.index <= range.1) {
        if let Content::Members(data) = entry.content {
            members.change(data, minor);
        }
    }
}
