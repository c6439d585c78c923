//! The members of a cluster: their IDs, their form in the database, and the WAL entries that change
//! them.

pub mod raft;
pub mod traces;

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Map, Value, json};
use sha1::{Digest, Sha1};

use super::peers::Peers;
use crate::etcd::buckets::{MEMBERS_BUCKET, REMOVED_BUCKET};
use crate::etcd::meta::{Cluster, Member};
use crate::etcd::proto::{Attributes, AttributesRequest, ConfChange};
use crate::etcd::wal::buckets::Buckets;
use crate::value::codec::go_json::push_escaped;

// The types of a ConfChange.
const ADD: u64 = 0;
const REMOVE: u64 = 1;
const UPDATE: u64 = 2;
const ADD_LEARNER: u64 = 3;

/// Computes a member ID as etcd does: a SHA-1 of the sorted peer URLs and the cluster token.
pub fn member_id(peer_urls: &[String], token: &str) -> u64 {
    let mut sorted: Vec<&str> = peer_urls.iter().map(String::as_str).collect();
    sorted.sort_unstable();
    sha1_prefix(&(sorted.concat() + token).into_bytes())
}

/// Computes the cluster ID as etcd does: a SHA-1 of the sorted IDs of the initial members.
pub fn cluster_id(members: &[Member]) -> u64 {
    let mut ids: Vec<u64> = members.iter().map(|member| member.id).collect();
    ids.sort_unstable();
    let bytes: Vec<u8> = ids.into_iter().flat_map(u64::to_be_bytes).collect();
    sha1_prefix(&bytes)
}

/// Returns the first eight bytes of the SHA-1 of `hashed`, as a big-endian number.
fn sha1_prefix(hashed: &[u8]) -> u64 {
    let hash: [u8; 20] = Sha1::digest(hashed).into();
    hash.first_chunk().copied().map_or(0, u64::from_be_bytes)
}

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
pub(in crate::etcd) fn member_key(id: u64) -> Vec<u8> {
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
        membership.removed = children("removed_members")
            .filter_map(|(id, _)| id)
            .collect();
        Some(membership)
    }

    /// Iterates over the members, in the order of their IDs.
    pub fn iter(&self) -> impl Iterator<Item = &Member> {
        self.members.values()
    }

    /// Returns true if the member with this ID forms a quorum on its own.
    pub fn is_only_voter(&self, id: u64) -> bool {
        id != 0 && Peers::of(self.iter(), id).needed_for_quorum() == 0
    }

    /// Returns true if the cluster has removed the member with this ID.
    pub fn has_removed(&self, id: u64) -> bool {
        self.removed.contains(&id)
    }

    /// Takes the names and client URLs of the members that have a name in `other`.
    pub(in crate::etcd) fn copy_attributes(&mut self, other: &Membership) {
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
        let ConfChange {
            kind,
            member: id,
            context,
            ..
        } = ConfChange::from_bytes_lossy(data);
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
        let is_promotion =
            serde_json::from_slice(context).is_ok_and(|c: Value| c["isPromote"] == true);
        let is_taken = |url| requested.peer_urls.contains(url);
        let has_conflict = self
            .iter()
            .any(|other| other.id != id && other.peer_urls.iter().any(is_taken));
        let learners: Vec<_> = self.iter().filter(|m| m.is_learner).map(|m| m.id).collect();
        match (kind, self.members.get_mut(&id)) {
            (UPDATE, Some(member)) if !has_conflict => {
                member.peer_urls = requested.peer_urls;
                if member.is_learner {
                    self.updated_learners.insert(id);
                }
            }
            (UPDATE, _) => return ConfChangeResult::Refused,
            // The remaining types add a member. With `isPromote`, they make a learner a voter.
            (_, Some(member)) if is_promotion && member.is_learner => member.is_learner = false,
            (_, None) if !is_promotion && !has_conflict => {
                if requested.is_learner && !learners.is_empty() {
                    let is_counted = |id| !self.updated_learners.contains(id);
                    if minor.is_some_and(|minor| minor < 6) && learners.iter().any(is_counted) {
                        return ConfChangeResult::Refused;
                    }
                    self.extra_learners.insert(id, requested);
                    return ConfChangeResult::RefusedByDefault;
                }
                self.members.insert(id, requested);
            }
            _ => return ConfChangeResult::Refused,
        }
        ConfChangeResult::Applied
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
