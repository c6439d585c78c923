//! The membership of a data directory, according to raft.
//!
//! etcd 3.4 and 3.5 build the membership from the newest `.snap` file and the ConfChange entries
//! after it. They write bucket `members` but never read it, and the bucket can be wrong: a restore
//! by etcd 3.4 leaves the former members in it. Since 3.6 the bucket is authoritative.

use super::Membership;
use crate::etcd::meta::Cluster;
use crate::etcd::wal::apply::rules::minor_version_of;
use crate::etcd::wal::entry::EntryData;
use crate::etcd::wal::read::Wal;
use crate::etcd::wal::request::Request;
use crate::etcd::wal::snap::RaftSnapshot;

/// Returns the membership after the entry `index`, from the WAL and its `.snap` file alone. `None`
/// if they do not reach back far enough.
pub fn from_wal(wal: &Wal<'_>, index: u64, minor: Option<u32>) -> Option<Membership> {
    let (first, last) = wal.range()?;
    let snapshot = wal.snap_file.and_then(RaftSnapshot::read);
    let snapshot =
        snapshot.filter(|snapshot| (first.saturating_sub(1)..=index).contains(&snapshot.index));
    let stored = snapshot.and_then(|s| Some((Membership::of_v2_store(s.v2_store)?, s.index)));
    let bootstrap = || (first == 1).then(|| (Membership::default(), 0));
    let (mut members, start) = stored.or_else(bootstrap).filter(|_| index <= last)?;
    apply_changes(&mut members, wal, (start, index), minor);
    Some(members).filter(|members| members.iter().next().is_some())
}

/// Returns the membership after the entry `index`, for a database that `wal` continues. `index`
/// must not be below the database's `consistent_index`.
pub fn membership(database: &Cluster, wal: &Wal<'_>, index: u64) -> Membership {
    let minor = minor_version_of(database);
    let mut members = Membership::of_database(database);
    let applied = database.consistent_index.unwrap_or(0);
    apply_changes(&mut members, wal, (applied, index), minor);
    correct(&mut members, wal, index, minor);
    members
}

/// Replaces `members`, as a database has them after the entry `index`, by raft's membership. Names
/// and client URLs are kept.
pub(in crate::etcd) fn correct(
    members: &mut Membership,
    wal: &Wal<'_>,
    index: u64,
    minor: Option<u32>,
) {
    if minor.is_none_or(|minor| minor < 6)
        && let Some(mut known) = from_wal(wal, index, minor)
    {
        known.copy_attributes(members);
        *members = known;
    }
    if members.iter().any(|member| member.name.is_empty()) {
        add_published_names(members, wal);
    }
}

/// Names the members that have started but have no name in the database. Some releases of etcd 3.5
/// store the attributes of a member that joins in the v2 store only.
fn add_published_names(members: &mut Membership, wal: &Wal<'_>) {
    let snapshot = wal.snap_file.and_then(RaftSnapshot::read);
    let mut published = members.clone();
    if let Some(stored) = snapshot.and_then(|snapshot| Membership::of_v2_store(snapshot.v2_store)) {
        published.copy_attributes(&stored);
    }
    for entry in wal.after(snapshot.map_or(0, |snapshot| snapshot.index)) {
        if let EntryData::Request(data) = entry.content
            && let Ok(Request::V2 { path, value }) = Request::read(data)
        {
            published.publish_v2(path, value);
        }
    }
    published.copy_attributes(members);
    *members = published;
}

/// Returns true if raft has other members than the database, at its `consistent_index`.
pub fn corrects(database: &Cluster, wal: &Wal<'_>) -> bool {
    let known = membership(database, wal, database.consistent_index.unwrap_or(0));
    known.members != Membership::of_database(database).members
}

/// Applies the ConfChange entries after `range.0`, up to and including `range.1`.
fn apply_changes(members: &mut Membership, wal: &Wal<'_>, range: (u64, u64), minor: Option<u32>) {
    let entries = wal.after(range.0);
    for entry in entries.take_while(|entry| entry.index <= range.1) {
        if let EntryData::ConfChange(data) = entry.content {
            members.change(data, minor);
        }
    }
}
