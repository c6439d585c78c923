//! The members of a cluster: their form in the database, and the WAL entries that change them.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Map, Value, json};

use crate::etcd::buckets::{MEMBERS_BUCKET, REMOVED_BUCKET};
use crate::etcd::meta::{Cluster, Member};
use crate::etcd::peers::is_only_voter;
use crate::etcd::proto::{Attributes, AttributesRequest, ConfChange};
use crate::etcd::wal::apply::rules::minor_version_of;
use crate::etcd::wal::buckets::Buckets;
use crate::etcd::wal::entry::{EntryData, RaftEntry};
use crate::etcd::wal::read::{IndexRange, Wal};
use crate::etcd::wal::request::Request;
use crate::etcd::wal::requested_writes::Write;
use crate::etcd::wal::snap::RaftSnapshot;
use crate::value::codec::go_json::push_escaped;

// The types of a ConfChange.
const ADD: u64 = 0;
const REMOVE: u64 = 1;
const UPDATE: u64 = 2;
const ADD_LEARNER: u64 = 3;

/// Encodes a value in the form in which Go's `encoding/json` writes it.
pub(in crate::etcd) fn go_json(value: &Value) -> String {
    let mut text = String::new();
    push_escaped(&mut text, &value.to_string());
    text
}

/// Encodes a member as bucket `members` has it.
pub(in crate::etcd) fn member_json(member: &Member) -> String {
    let mut json = Map::new();
    json.insert("id".to_owned(), json!(member.id));
    json.insert("peerURLs".to_owned(), json!(member.peer_urls));
    if member.is_learner {
        json.insert("isLearner".to_owned(), json!(true));
    }
    if !member.name.is_empty() {
        json.insert("name".to_owned(), json!(member.name));
    }
    if !member.client_urls.is_empty() {
        json.insert("clientURLs".to_owned(), json!(member.client_urls));
    }
    go_json(&Value::Object(json))
}

/// Returns the key of a member in the buckets `members` and `members_removed`.
pub(crate) fn member_key(id: u64) -> Vec<u8> {
    format!("{id:x}").into_bytes()
}

/// Returns the ID of the member that a ConfChange adds.
pub(in crate::etcd) fn added_member(change: &[u8]) -> Option<u64> {
    let change = ConfChange::from_bytes_lossy(change);
    matches!(change.kind, ADD | ADD_LEARNER).then_some(change.member)
}

/// The outcome of a ConfChange.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::etcd) enum ConfChangeResult {
    Applied,
    Refused,
    /// Refused with etcd's default of one learner, which is configurable since 3.6.
    RefusedByDefault,
    Unreadable,
}

/// The members of a cluster at one entry of the WAL.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Membership {
    members: BTreeMap<u64, Member>,
    removed: BTreeSet<u64>,
    /// Learners that exist only if `--max-learners` or the patch release allowed them.
    extra_learners: BTreeMap<u64, Member>,
    /// Learners whose peer URLs were updated. Releases before 3.5.31 and 3.6.12 then list them as
    /// voters, and accept another learner. Raft keeps them as learners in every release.
    updated_learners: BTreeSet<u64>,
}

impl Membership {
    /// Returns the content of the buckets `members` and `members_removed`.
    pub(in crate::etcd) fn of_database(cluster: &Cluster) -> Membership {
        let members = cluster.members.iter();
        Membership {
            members: members.map(|member| (member.id, member.clone())).collect(),
            removed: cluster.removed.iter().copied().collect(),
            ..Membership::default()
        }
    }

    /// Reads the members from the JSON of the v2 store; `None` if it is malformed.
    fn from_v2_json(json: &[u8]) -> Option<Membership> {
        let store: Value = serde_json::from_slice(json).ok()?;
        let children = |name: &str| {
            let directory = &store["Root"]["Children"]["0"]["Children"][name];
            directory["Children"]
                .as_object()
                .into_iter()
                .flatten()
                .map(|(hex, node)| (u64::from_str_radix(hex, 16).ok(), node))
        };
        let mut membership = Membership::default();
        for (id, node) in children("members") {
            let json = node["Children"]["raftAttributes"]["Value"].as_str()?;
            let member = Member::from_json(id?, json.as_bytes())?;
            let id = member.id;
            membership.members.insert(id, member);
            let attributes = node["Children"]["attributes"]["Value"].as_str();
            if let Some(published) =
                attributes.and_then(|json| Member::from_json(id, json.as_bytes()))
            {
                membership.set_attributes(id, published.name, published.client_urls);
            }
        }
        membership.removed = children("removed_members").filter_map(|(id, _)| id).collect();
        Some(membership)
    }

    /// Iterates over the members, in the order of their IDs.
    pub fn iter(&self) -> impl Iterator<Item = &Member> {
        self.members.values()
    }

    /// Returns the member with this ID.
    pub fn get(&self, id: u64) -> Option<&Member> {
        self.members.get(&id)
    }

    /// Returns true if the member with this ID forms a quorum on its own.
    pub fn is_only_voter(&self, id: u64) -> bool {
        is_only_voter(self.iter(), id)
    }

    /// Returns true if the cluster has removed the member with this ID.
    pub fn has_removed(&self, id: u64) -> bool {
        self.removed.contains(&id)
    }

    /// Takes the names and client URLs of the members that have a name in `other`.
    fn copy_attributes(&mut self, other: &Membership) {
        for member in other.iter().filter(|member| !member.name.is_empty()) {
            self.set_attributes(member.id, member.name.clone(), member.client_urls.clone());
        }
    }

    /// Applies a ConfChange, if it passes the validation of etcd 3.`minor`.
    pub(in crate::etcd) fn apply_conf_change(
        &mut self,
        data: &[u8],
        minor: Option<u32>,
    ) -> ConfChangeResult {
        let ConfChange { kind, member: id, context, .. } = ConfChange::from_bytes_lossy(data);
        if kind > ADD_LEARNER || id == 0 {
            return ConfChangeResult::Unreadable;
        }
        self.confirm_learner(id);
        if self.removed.contains(&id) {
            return ConfChangeResult::Refused;
        }
        if kind == REMOVE {
            if self.members.remove(&id).is_none() {
                return ConfChangeResult::Refused;
            }
            self.removed.insert(id);
            return ConfChangeResult::Applied;
        }

        let Some(requested) = Member::from_json(id, context) else {
            return ConfChangeResult::Unreadable;
        };
        if kind == UPDATE {
            return self.update_peer_urls(id, requested.peer_urls);
        }
        // The remaining types add a member. With `isPromote`, they make a learner a voter.
        let is_promotion =
            serde_json::from_slice(context).is_ok_and(|c: Value| c["isPromote"] == true);
        if is_promotion { self.promote_learner(id) } else { self.add_member(id, requested, minor) }
    }

    /// Replaces the peer URLs of the member `id`, unless another member has one of them.
    fn update_peer_urls(&mut self, id: u64, peer_urls: Vec<String>) -> ConfChangeResult {
        if self.has_url_conflict(id, &peer_urls) {
            return ConfChangeResult::Refused;
        }
        let Some(member) = self.members.get_mut(&id) else {
            return ConfChangeResult::Refused;
        };
        member.peer_urls = peer_urls;
        if member.is_learner {
            self.updated_learners.insert(id);
        }
        ConfChangeResult::Applied
    }

    /// Makes the member `id` a voter, if it is a learner.
    fn promote_learner(&mut self, id: u64) -> ConfChangeResult {
        match self.members.get_mut(&id) {
            Some(member) if member.is_learner => {
                member.is_learner = false;
                ConfChangeResult::Applied
            }
            _ => ConfChangeResult::Refused,
        }
    }

    /// Adds a member, unless its ID or a peer URL is taken, or it would be a second learner.
    fn add_member(&mut self, id: u64, requested: Member, minor: Option<u32>) -> ConfChangeResult {
        if self.members.contains_key(&id) || self.has_url_conflict(id, &requested.peer_urls) {
            return ConfChangeResult::Refused;
        }
        if requested.is_learner && self.iter().any(|member| member.is_learner) {
            // Before 3.6, the limit of one learner is fixed. But some patch releases do not count a
            // learner whose peer URLs were updated.
            let has_fixed_limit = minor.is_some_and(|minor| minor < 6);
            let has_counted_learner = self
                .iter()
                .any(|member| member.is_learner && !self.updated_learners.contains(&member.id));
            if has_fixed_limit && has_counted_learner {
                return ConfChangeResult::Refused;
            }
            // etcd may have accepted the learner. A later entry that refers to it confirms that.
            self.extra_learners.insert(id, requested);
            return ConfChangeResult::RefusedByDefault;
        }
        self.members.insert(id, requested);
        ConfChangeResult::Applied
    }

    /// Returns true if a member other than `id` has one of the `peer_urls`.
    fn has_url_conflict(&self, id: u64, peer_urls: &[String]) -> bool {
        self.iter()
            .filter(|other| other.id != id)
            .flat_map(|other| &other.peer_urls)
            .any(|url| peer_urls.contains(url))
    }

    /// Accepts an extra learner that a later entry refers to.
    fn confirm_learner(&mut self, id: u64) {
        if let Some(learner) = self.extra_learners.remove(&id) {
            self.members.insert(id, learner);
        }
    }

    /// Applies the request with which etcd 3.6 publishes a member's attributes.
    pub(in crate::etcd) fn publish_attributes(&mut self, data: &[u8]) {
        let text = |bytes| String::from_utf8_lossy(bytes).into_owned();
        let request = AttributesRequest::from_bytes_lossy(data);
        let attributes = Attributes::from_bytes_lossy(request.attributes);
        let client_urls = attributes.client_urls.into_iter().map(text);
        self.set_attributes(request.member, text(attributes.name), client_urls.collect());
    }

    /// Applies a write to the v2 store, through which etcd 3.4 and 3.5 publish the attributes.
    pub(in crate::etcd) fn publish_v2_attributes(&mut self, path: &[u8], value: &[u8]) {
        let id = path
            .strip_prefix(b"/0/members/")
            .and_then(|rest| rest.strip_suffix(b"/attributes"))
            .and_then(|hex| std::str::from_utf8(hex).ok())
            .and_then(|hex| u64::from_str_radix(hex, 16).ok());
        if let Some(requested) = id.and_then(|id| Member::from_json(id, value)) {
            self.set_attributes(requested.id, requested.name, requested.client_urls);
        }
    }

    fn set_attributes(&mut self, id: u64, name: String, client_urls: Vec<String>) {
        self.confirm_learner(id);
        if let Some(member) = self.members.get_mut(&id) {
            member.name = name;
            member.client_urls = client_urls;
        }
    }

    /// Writes the differences from `stored` to the buckets.
    pub(in crate::etcd) fn save(&self, stored: &Membership, buckets: &mut Buckets) {
        for member in self.iter() {
            if stored.members.get(&member.id) != Some(member) {
                let json = member_json(member).into_bytes();
                buckets.set(MEMBERS_BUCKET, &member_key(member.id), Some(json));
            }
        }
        for member in stored.iter() {
            if !self.members.contains_key(&member.id) {
                buckets.set(MEMBERS_BUCKET, &member_key(member.id), None);
            }
        }
        for &id in self.removed.difference(&stored.removed) {
            buckets.set(REMOVED_BUCKET, &member_key(id), Some(b"removed".to_vec()));
        }
    }
}

// The membership of a data directory, according to raft.
//
// etcd 3.4 and 3.5 build the membership from the newest `.snap` file and the ConfChange entries
// after it. They write bucket `members` but never read it, and the bucket can be wrong: a restore
// by etcd 3.4 leaves the former members in it. etcd 3.6 lists the members of the bucket, but raft
// still starts from the ConfState of its snapshot. Since 3.7 the bucket is authoritative.

/// Returns the membership after the entry `index`, from the WAL and its `.snap` file alone. `None`
/// if they do not reach back far enough.
pub fn members_from_wal(wal: &Wal<'_>, index: u64, minor: Option<u32>) -> Option<Membership> {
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
pub fn raft_membership(database: &Cluster, wal: &Wal<'_>, index: u64) -> Membership {
    let minor = minor_version_of(database);
    let mut members = members_in_bucket(database, wal, index);
    correct_membership(&mut members, wal, index, minor);
    members
}

/// Returns the members that bucket `members` has after the entry `index`, and raft does not.
pub fn former_members(database: &Cluster, wal: &Wal<'_>, index: u64) -> Vec<Member> {
    let current = raft_membership(database, wal, index);
    // The database of etcd 3.4 can hold changes from after its `consistent_index`.
    let later_ids: BTreeSet<u64> = added_after(wal, index).collect();
    let mut stored = members_in_bucket(database, wal, index).members;
    stored.retain(|id, _| !current.members.contains_key(id) && !later_ids.contains(id));
    stored.into_values().collect()
}

/// Returns the ID of the member that `entry` removes, if `etcd --force-new-cluster` has written it.
/// Every proposed ConfChange has a request ID.
pub(crate) fn removed_by_force(entry: &RaftEntry<'_>) -> Option<u64> {
    removal(entry).filter(|change| change.id == 0).map(|change| change.member)
}

/// Returns the ID of the member that `entry` removes, if a client has asked for the removal.
pub(crate) fn removed_by_request(entry: &RaftEntry<'_>) -> Option<u64> {
    removal(entry).filter(|change| change.id != 0).map(|change| change.member)
}

fn removal<'a>(entry: &RaftEntry<'a>) -> Option<ConfChange<'a>> {
    let EntryData::ConfChange(data) = entry.content else {
        return None;
    };
    Some(ConfChange::from_bytes_lossy(data)).filter(|change| change.kind == REMOVE)
}

/// Returns the members that the entries after `index` remove, up to and including `last_index`.
/// Returns none if the WAL and its `.snap` file do not show the members at `index`.
pub(in crate::etcd) fn removed_between(wal: &Wal<'_>, index: u64, last_index: u64) -> Vec<Member> {
    let entries = wal.after(index).take_while(|entry| entry.index <= last_index);
    let ids: Vec<u64> = entries.filter_map(|entry| Some(removal(&entry)?.member)).collect();
    if ids.is_empty() {
        return Vec::new();
    }
    let mut before = members_from_wal(wal, index, None).unwrap_or_default();
    add_published_names(&mut before, wal);
    ids.iter().filter_map(|id| before.members.remove(id)).collect()
}

/// Returns the members that `etcd --force-new-cluster` has removed, unless the new cluster has been
/// used since. Until then the forced start is only an attempt, which may even have panicked, and
/// those members may have the cluster's last writes.
pub fn abandoned_members(wal: &Wal<'_>) -> Vec<Member> {
    let wal = wal.continuing(u64::MAX);
    let Some(IndexRange { first, last }) = wal.range() else {
        return Vec::new();
    };
    let entries = (first..=last).rev().filter_map(|index| wal.entry(index));
    let removals: Vec<_> = entries
        .take_while(|entry| !is_use_of_cluster(entry))
        .filter_map(|entry| Some((entry.index, removed_by_force(&entry)?)))
        .collect();
    let Some(&(start, _)) = removals.last() else {
        return Vec::new();
    };
    let mut before = members_from_wal(&wal, start.saturating_sub(1), None).unwrap_or_default();
    add_published_names(&mut before, &wal);
    // A later raft snapshot has lost all but the ID. Such a member counts as a voter that has run.
    let unknown = |id| Member { id, name: format!("{id:x}"), ..Member::default() };
    let ids: BTreeSet<u64> = removals.into_iter().map(|(_, id)| id).collect();
    ids.into_iter().map(|id| before.members.remove(&id).unwrap_or_else(|| unknown(id))).collect()
}

/// Adds those of the `abandoned` members to `members` that it lacks.
pub fn add_abandoned(members: &mut Vec<Member>, abandoned: &[Member]) {
    for member in abandoned {
        if members.iter().all(|known| known.id != member.id) {
            members.push(member.clone());
        }
    }
}

/// Returns true if a client has written a key or changed the members with `entry`. etcd itself
/// publishes its name and revokes leases.
fn is_use_of_cluster(entry: &RaftEntry<'_>) -> bool {
    match entry.content {
        EntryData::ConfChange(data) => ConfChange::from_bytes_lossy(data).id != 0,
        EntryData::Request(_) => {
            Write::of(*entry).is_some_and(|write| write.revoked_lease.is_none())
        }
    }
}

/// Returns the content of bucket `members` after the entry `index`.
fn members_in_bucket(database: &Cluster, wal: &Wal<'_>, index: u64) -> Membership {
    let mut members = Membership::of_database(database);
    let applied = database.consistent_index.unwrap_or(0);
    apply_changes(&mut members, wal, applied, index, minor_version_of(database));
    members
}

/// Iterates over the IDs of the members that the entries after `index` add.
pub(super) fn added_after(wal: &Wal<'_>, index: u64) -> impl Iterator<Item = u64> {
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
        && let Some(mut raft_members) = members_from_wal(wal, index, minor)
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
    publish_names(&mut published, wal);
    published.copy_attributes(members);
    *members = published;
}

/// Gives each of the `members` without a name the one that it has published in `wal`, or in the
/// newest `.snap` file.
pub(in crate::etcd) fn fill_in_names(members: &mut [Member], wal: &Wal<'_>) {
    if members.iter().all(|member| !member.name.is_empty()) {
        return;
    }
    let by_id = members.iter().map(|member| (member.id, member.clone()));
    let mut named = Membership { members: by_id.collect(), ..Membership::default() };
    add_published_names(&mut named, wal);
    for member in members.iter_mut().filter(|member| member.name.is_empty()) {
        if let Some(published) = named.get(member.id) {
            member.name.clone_from(&published.name);
            member.client_urls.clone_from(&published.client_urls);
        }
    }
}

/// Returns true if raft has other members than the database, at its `consistent_index`.
pub fn differs_from_database(database: &Cluster, wal: &Wal<'_>) -> bool {
    let raft_membership = raft_membership(database, wal, database.consistent_index.unwrap_or(0));
    raft_membership.members != Membership::of_database(database).members
}

/// Applies the ConfChange entries after `applied_index`, up to and including `last_index`.
pub(in crate::etcd) fn apply_changes(
    members: &mut Membership,
    wal: &Wal<'_>,
    applied_index: u64,
    last_index: u64,
    minor: Option<u32>,
) {
    for entry in wal.after(applied_index).take_while(|entry| entry.index <= last_index) {
        if let EntryData::ConfChange(data) = entry.content {
            members.apply_conf_change(data, minor);
        }
    }
}

// The members of a cluster whose bucket `members` is lost, from the traces in other files.
//
// A list of members is in each raft snapshot, each copy of the database, and each old page that
// held the bucket. The WAL has the later changes, and a member publishes its name at every start.
// A list counts only if it has the member ID of the WAL, so that of another cluster is never used.

/// The smallest page size. A record that crosses a multiple of it is not found.
const PAGE: usize = 4096;

/// The stand-in for a member ID that is lost. It matches every member.
const ANY_MEMBER: u64 = 0;

/// The files that may list the members.
pub struct Traces<'a> {
    /// The content of the `.snap` files.
    pub snap_files: &'a [Vec<u8>],
    /// Backups, other members, and databases that the leader has sent.
    pub databases: &'a [Cluster],
    /// The bytes of the damaged database.
    pub pages: &'a [u8],
}

/// A list of members after the raft entry `index`; 0 if the entry is unknown.
#[derive(Default)]
struct MemberList {
    index: u64,
    members: Membership,
}

/// Returns true if `members` has the name and the peer URL of the member `own_id`, or of any member
/// if that ID is lost (0).
pub fn identifies<'m>(members: impl IntoIterator<Item = &'m Member>, own_id: u64) -> bool {
    members.into_iter().any(|member| {
        (own_id == ANY_MEMBER || member.id == own_id)
            && !member.name.is_empty()
            && !member.peer_urls.is_empty()
    })
}

impl Traces<'_> {
    /// Returns the members at the end of `wal`, if a file has the name and the peer URL of the
    /// WAL's member. `state` is the recovered state, which lacks them.
    pub fn members(&self, state: &Cluster, wal: &Wal<'_>) -> Option<Vec<Member>> {
        let own_id = wal.metadata.member;
        if state.removed.contains(&own_id) {
            return None;
        }

        // The lists in the order of preference. The first that yields the WAL's member is used.
        let mut lists: Vec<_> =
            self.snap_files.iter().filter_map(|file| MemberList::from_snap_file(file)).collect();
        lists.extend(self.databases.iter().map(MemberList::of_database));
        lists.sort_by_key(|list| std::cmp::Reverse(list.index));
        if let Some(list) = MemberList::from_pages(self.pages, own_id) {
            lists.push(list);
        }
        // A state without any name has only the members that the WAL adds, and may lack others.
        let is_whole = identifies(&state.members, ANY_MEMBER);
        let place = if is_whole { 0 } else { lists.len() };
        lists.insert(place, MemberList::of_database(state));
        lists.push(MemberList::default());

        let has_own =
            |members: &Membership| members.iter().any(|m| own_id == ANY_MEMBER || m.id == own_id);
        let mut members = lists.iter().map(|list| list.apply_later_changes(wal)).find(has_own)?;
        // The newest name of each member is set last.
        for list in lists.iter().rev() {
            members.copy_attributes(&list.members);
        }
        publish_names(&mut members, wal);
        identifies(members.iter(), own_id).then(|| members.iter().cloned().collect())
    }
}

impl MemberList {
    fn from_snap_file(file: &[u8]) -> Option<MemberList> {
        let snapshot = RaftSnapshot::read(file)?;
        Some(MemberList {
            index: snapshot.index,
            members: Membership::from_v2_json(snapshot.v2_store)?,
        })
    }

    fn of_database(cluster: &Cluster) -> MemberList {
        MemberList {
            index: cluster.consistent_index.unwrap_or(0),
            members: Membership::of_database(cluster),
        }
    }

    /// Reads the members on a page that has the record of the member `own_id`. The age of a page is
    /// unknown, so the longest list is taken: a repair then asks before it splits a cluster.
    fn from_pages(database: &[u8], own_id: u64) -> Option<MemberList> {
        let on_pages = database.chunks(PAGE).map(|page| {
            page.split(|&byte| byte == b'{').filter_map(parse_member_record).collect::<Vec<_>>()
        });
        let members = on_pages
            .filter(|members| members.iter().any(|member| member.id == own_id))
            .max_by_key(|members| (identifies(members, own_id), members.len()))?;
        Some(MemberList::of_database(&Cluster { members, ..Cluster::default() }))
    }

    /// Returns the members after all later ConfChange entries, also those behind a gap.
    fn apply_later_changes(&self, wal: &Wal<'_>) -> Membership {
        let mut members = self.members.clone();
        for entry in wal.all_entries().filter(|entry| entry.index > self.index) {
            if let EntryData::ConfChange(data) = entry.content {
                members.apply_conf_change(data, None);
            }
        }
        members
    }
}

/// Parses a value of bucket `members`, `{"id":1,"peerURLs":[…],…}`, from the bytes after its brace.
fn parse_member_record(bytes: &[u8]) -> Option<Member> {
    let rest = bytes.strip_prefix(b"\"id\":")?;
    let (digits, rest) = rest.split_at(rest.iter().position(|&byte| byte == b',')?);
    let id = std::str::from_utf8(digits).ok()?.parse().ok()?;
    if id == 0 || !rest.starts_with(b",\"peerURLs\":") {
        return None;
    }
    let fields = bytes.split_inclusive(|&byte| byte == b'}').next()?;
    Member::from_json(id, &[b"{", fields].concat())
}

/// Applies the requests in all runs of `wal` with which members have published their names.
fn publish_names(members: &mut Membership, wal: &Wal<'_>) {
    for entry in wal.all_entries() {
        let EntryData::Request(data) = entry.content else {
            continue;
        };
        match Request::read(data) {
            Ok(Request::V2 { path, value }) => members.publish_v2_attributes(path, value),
            Ok(Request::Member(attributes)) => members.publish_attributes(attributes),
            _ => {}
        }
    }
}
