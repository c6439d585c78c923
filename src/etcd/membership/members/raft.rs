//! The membership of a data directory, according to raft.
//!
//! etcd 3.4 and 3.5 build the membership from the newest `.snap` file and the ConfChange entries
//! after it. They write bucket `members` but never read it, and the bucket can be wrong: a restore
//! by etcd 3.4 leaves the former members in it. etcd 3.6 lists the members of the bucket, but raft
//! still starts from the ConfState of its snapshot. Since 3.7 the bucket is authoritative.

use std::collections::BTreeSet;

use super::{Membership, added_member};
use crate::etcd::meta::{Cluster, Member};
use crate::etcd::wal::apply::rules::minor_version_of;
use crate::etcd::wal::entry::EntryData;
use crate::etcd::wal::read::{IndexRange, Wal};
use crate::etcd::wal::request::Request;
use crate::etcd::wal::snap::RaftSnapshot;

/// Returns the membership after the entry `index`, from the WAL and its `.snap` file alone. `None`
/// if they do not reach back far enough.
pub fn from_wal(wal: &Wal<'_>, index: u64, minor: Option<u32>) -> Option<Membership> {
    let IndexRange { first, last } = wal.range()?;
    if index > last {
        return None;
    }
    let is_usable = |snapshot: &RaftSnapshot<'_>| {
        // A `.snap` file can be left over from a previous WAL. The new WAL has no record of it.
        (first.saturating_sub(1)..=index).contains(&snapshot.index)
            && (first > 1 || wal.has_snapshot(snapshot.index, snapshot.term))
    };
    let snapshot = wal.snap_file.and_then(RaftSnapshot::read).filter(is_usable);
    let (mut members, start) = if let Some(snapshot) = snapshot
        && let Some(stored) = Membership::from_v2_json(snapshot.v2_store)
    {
        (stored, snapshot.index)
    } else if first == 1 {
        (Membership::default(), 0)
    } else {
        return None;
    };
    apply_changes(&mut members, wal, start, index, minor);
    (!members.members.is_empty()).then_some(members)
}

/// Returns the membership after the entry `index`, for a database that `wal` continues. `index`
/// must not be below the database's `consistent_index`.
pub fn membership(database: &Cluster, wal: &Wal<'_>, index: u64) -> Membership {
    let minor = minor_version_of(database);
    let mut members = members_in_bucket(database, wal, index);
    correct_membership(&mut members, wal, index, minor);
    members
}

/// Returns the members that bucket `members` has after the entry `index`, and raft does not.
pub fn former_members(database: &Cluster, wal: &Wal<'_>, index: u64) -> Vec<Member> {
    let current = membership(database, wal, index);
    // The database of etcd 3.4 can hold changes from after its `consistent_index`.
    let later_ids: BTreeSet<u64> = added_after(wal, index).collect();
    let mut stored = members_in_bucket(database, wal, index).members;
    stored.retain(|id, _| !current.members.contains_key(id) && !later_ids.contains(id));
    stored.into_values().collect()
}

/// Returns the content of bucket `members` after the entry `index`.
fn members_in_bucket(database: &Cluster, wal: &Wal<'_>, index: u64) -> Membership {
    let mut members = Membership::of_database(database);
    let applied = database.consistent_index.unwrap_or(0);
    apply_changes(
        &mut members,
        wal,
        applied,
        index,
        minor_version_of(database),
    );
    members
}

/// Iterates over the IDs of the members that the entries after `index` add.
fn added_after(wal: &Wal<'_>, index: u64) -> impl Iterator<Item = u64> {
    wal.after(index).filter_map(|entry| match entry.content {
        EntryData::ConfChange(data) => added_member(data),
        EntryData::Request(_) => None,
    })
}

/// Returns the IDs that raft can have after the entry `index`: those of the last snapshot record,
/// and those that were added since. Returns `None` if entries in between are missing.
fn possible_ids(wal: &Wal<'_>, index: u64) -> Option<BTreeSet<u64>> {
    let IndexRange { first, last } = wal.range()?;
    let bootstrap = || wal.begins_with_cluster().then(|| (0, Vec::new()));
    let (start, ids) = wal.members_at_snapshot(index).or_else(bootstrap)?;
    let is_continuous = first <= start.saturating_add(1) && index <= last;
    is_continuous.then(|| ids.into_iter().chain(added_after(wal, start)).collect())
}

/// Replaces `members`, as a database has them after the entry `index`, by raft's membership. Names
/// and client URLs are kept.
pub(in crate::etcd) fn correct_membership(
    members: &mut Membership,
    wal: &Wal<'_>,
    index: u64,
    minor: Option<u32>,
) {
    if minor.is_none_or(|minor| minor < 6)
        && let Some(mut raft_members) = from_wal(wal, index, minor)
    {
        raft_members.copy_attributes(members);
        *members = raft_members;
    }
    // etcd 3.6 copies the bucket into its `.snap` files, so their v2 store can be wrong, too.
    if minor.is_none_or(|minor| minor < 7)
        && members.members.len() > 1
        && let Some(ids) = possible_ids(wal, index)
        && members.iter().any(|member| ids.contains(&member.id))
    {
        members.members.retain(|id, _| ids.contains(id));
    }
    if members.iter().any(|member| member.name.is_empty()) {
        add_published_names(members, wal);
    }
}

/// Names the members that have started but have no name in the database. Some releases of etcd 3.5
/// store the attributes of a member that joins in the v2 store only, and a killed etcd may have
/// them only in the WAL.
fn add_published_names(members: &mut Membership, wal: &Wal<'_>) {
    let snapshot = wal.snap_file.and_then(RaftSnapshot::read);
    let mut published = members.clone();
    if let Some(stored) = snapshot.and_then(|snapshot| Membership::from_v2_json(snapshot.v2_store))
    {
        published.copy_attributes(&stored);
    }
    for entry in wal.after(snapshot.map_or(0, |snapshot| snapshot.index)) {
        if let EntryData::Request(data) = entry.content {
            match Request::read(data) {
                Ok(Request::V2 { path, value }) => published.publish_v2_attributes(path, value),
                Ok(Request::Member(attributes)) => published.publish_attributes(attributes),
                _ => {}
            }
        }
    }
    published.copy_attributes(members);
    *members = published;
}

/// Returns true if raft has other members than the database, at its `consistent_index`.
pub fn differs_from_database(database: &Cluster, wal: &Wal<'_>) -> bool {
    let raft_membership = membership(database, wal, database.consistent_index.unwrap_or(0));
    raft_membership.members != Membership::of_database(database).members
}

/// Applies the ConfChange entries after `applied_index`, up to and including `last_index`.
fn apply_changes(
    members: &mut Membership,
    wal: &Wal<'_>,
    applied_index: u64,
    last_index: u64,
    minor: Option<u32>,
) {
    for entry in wal
        .after(applied_index)
        .take_while(|entry| entry.index <= last_index)
    {
        if let EntryData::ConfChange(data) = entry.content {
            members.apply_conf_change(data, minor);
        }
    }
}
