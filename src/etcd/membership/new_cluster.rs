//! Bootstraps a new cluster as `etcdutl snapshot restore` does: a WAL, a raft snapshot of the v2
//! store, and the membership in the database.
//!
//! The WAL holds a ConfChange entry for each member, and a snapshot record at the last of them.
//! Without that record and the snapshot, etcd would start and serve all keys. But a member that
//! joins later would receive only the raft entries, and none of the keys.

use serde_json::{Map, Value, json};

use super::ids::{cluster_id, member_id};
use crate::bolt::{Edits, Snapshot};
use crate::etcd::buckets::{MEMBERS_BUCKET, META_BUCKET, REMOVED_BUCKET};
use crate::etcd::meta::{CONF_STATE, CONSISTENT_INDEX, Member, TERM};
use crate::etcd::proto::{
    self, ConfChange, ConfState, Entry, HardState, Metadata, SnapFile, SnapshotMetadata,
    WalSnapshot,
};
use crate::etcd::wal::buckets::Buckets;
use crate::etcd::wal::frame::{RecordType, WalWriter};
use crate::etcd::wal::members::{go_json, member_json, member_key};

/// The size in bytes to which etcd preallocates a WAL segment.
pub const SEGMENT: u64 = 64_000_000;
/// The name of the first WAL segment.
pub const FIRST_SEGMENT: &str = "0000000000000000-0000000000000000.wal";
/// The raft term of the initial entries.
const FIRST_TERM: u64 = 1;
/// The type of a `raftpb.Entry` with a membership change.
const ENTRY_CONF_CHANGE: u64 = 1;
/// The type of a `raftpb.ConfChange` that adds a voter.
const ADD_VOTER: u64 = 0;

/// The members of a new cluster.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NewCluster {
    /// Sorted by member ID.
    members: Vec<Member>,
    /// The ID of the local member, whose data directory is created.
    own_id: u64,
    /// The only member replaces a whole cluster, so no old member is left that could boot again.
    is_whole: bool,
}

/// An error in a list of members.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ClusterError {
    /// No member has the name of the local member.
    #[error("{0} is not among the members")]
    NotAmong(String),
    /// Two members have the same peer URLs.
    #[error("{0} and {1} have the same peer URLs")]
    SameAddresses(String, String),
    /// A member has no peer URL.
    #[error("{0} has no peer URL")]
    NoAddress(String),
}

impl NewCluster {
    /// Creates a cluster from member names and peer URLs. `own_name` names the local member. Member
    /// IDs derive from the peer URLs and the cluster `token`.
    pub fn new(
        members: Vec<(String, Vec<String>)>,
        own_name: &str,
        token: &str,
    ) -> Result<NewCluster, ClusterError> {
        let members = members.into_iter().map(|(name, mut peer_urls)| {
            peer_urls.sort_unstable();
            Member { id: member_id(&peer_urls, token), name, peer_urls, ..Member::default() }
        });
        let mut members: Vec<_> = members.collect();
        members.sort_by_key(|member| member.id);
        if let Some(member) = members.iter().find(|member| member.peer_urls.is_empty()) {
            return Err(ClusterError::NoAddress(member.name.clone()));
        }
        let mut pairs = members.iter().zip(members.iter().skip(1));
        if let Some((one, other)) = pairs.find(|(one, other)| one.id == other.id) {
            return Err(ClusterError::SameAddresses(one.name.clone(), other.name.clone()));
        }
        match members.iter().find(|member| member.name == own_name) {
            Some(&Member { id, .. }) => Ok(NewCluster { members, own_id: id, is_whole: false }),
            None => Err(ClusterError::NotAmong(own_name.to_owned())),
        }
    }

    /// Creates a single-member cluster. `peer_urls` must not be empty.
    pub(in crate::etcd) fn single_member(
        name: String,
        mut peer_urls: Vec<String>,
        token: &str,
    ) -> NewCluster {
        peer_urls.sort_unstable();
        let own_id = member_id(&peer_urls, token);
        let member = Member { id: own_id, name, peer_urls, ..Member::default() };
        let members = vec![member];
        NewCluster { members, own_id, is_whole: false }
    }

    /// Records that no member of the old cluster is left out, for later commands of the same
    /// recovery: the WAL then has no vote in term 1, like that of a cluster which etcd has
    /// bootstrapped. `etcdutl snapshot restore` always writes a vote, and raft ignores both.
    pub(crate) fn mark_whole(&mut self) {
        self.is_whole = self.members.len() == 1;
    }

    /// Returns the members, sorted by member ID.
    pub fn members(&self) -> &[Member] {
        &self.members
    }

    /// Returns the cluster ID.
    pub fn id(&self) -> u64 {
        cluster_id(&self.members)
    }

    /// Returns the local member.
    pub fn own(&self) -> Option<&Member> {
        self.members.iter().find(|member| member.id == self.own_id)
    }

    /// Returns the index of the last initial raft entry.
    fn last_entry(&self) -> u64 {
        self.members.len() as u64
    }

    /// Encodes the records of the first WAL segment. The caller pads the file with zeros to
    /// [`SEGMENT`] bytes.
    pub fn wal(&self) -> Vec<u8> {
        let mut writer = WalWriter::after(0);
        let metadata = Metadata { member: self.own_id, cluster: self.id() };
        writer.record(RecordType::Metadata, &metadata.to_bytes());
        // Every WAL begins with a snapshot record of index 0 and term 0.
        writer.record(RecordType::Snapshot, &WalSnapshot::default().to_bytes());
        for (index, member) in (1..).zip(&self.members) {
            let json = member_json(member);
            let change =
                ConfChange { id: 0, kind: ADD_VOTER, member: member.id, context: json.as_bytes() };
            let entry = Entry {
                kind: ENTRY_CONF_CHANGE,
                term: FIRST_TERM,
                index,
                data: &change.to_bytes(),
            };
            writer.record(RecordType::Entry, &entry.to_bytes());
        }
        let vote = self.members.first().filter(|_| !self.is_whole).map_or(0, |member| member.id);
        let state = HardState { term: FIRST_TERM, vote, commit: self.last_entry() };
        writer.record(RecordType::HardState, &state.to_bytes());
        let conf_state = self.encode_conf_state();
        let snapshot = WalSnapshot {
            index: self.last_entry(),
            term: FIRST_TERM,
            conf_state: Some(&conf_state),
        };
        writer.record(RecordType::Snapshot, &snapshot.to_bytes());
        writer.into_bytes()
    }

    /// Returns the name and content of the `.snap` file, which holds the v2 store.
    pub fn snapshot(&self) -> (String, Vec<u8>) {
        let metadata = SnapshotMetadata {
            conf_state: &self.encode_conf_state(),
            index: Some(self.last_entry()),
            term: FIRST_TERM,
        };
        let v2_store = v2_store_json(&self.members);
        let snapshot =
            proto::Snapshot { data: v2_store.as_bytes(), metadata: &metadata.to_bytes() };
        let data = &snapshot.to_bytes();
        let crc = crc32c::crc32c(data).into();
        let name = format!("{FIRST_TERM:016x}-{:016x}.snap", self.last_entry());
        (name, SnapFile { crc, data }.to_bytes())
    }

    /// Encodes the `raftpb.ConfState`.
    fn encode_conf_state(&self) -> Vec<u8> {
        let voters = self.members.iter().map(|member| member.id).collect();
        ConfState { voters, ..ConfState::default() }.to_bytes()
    }

    /// Returns the keys and values of bucket `members`.
    pub(in crate::etcd) fn members_in_database(
        &self,
    ) -> impl Iterator<Item = (Vec<u8>, Vec<u8>)> + '_ {
        let json = |member: &Member| member_json(member).into_bytes();
        self.members.iter().map(move |member| (member_key(member.id), json(member)))
    }

    /// Returns the raft state for bucket `meta`: consistent index, term and ConfState.
    pub(in crate::etcd) fn meta(&self) -> [(Vec<u8>, Vec<u8>); 3] {
        let voters: Vec<u64> = self.members.iter().map(|member| member.id).collect();
        let voters = go_json(&json!({"voters": voters, "auto_leave": false}));
        [
            (CONSISTENT_INDEX, self.last_entry().to_be_bytes().to_vec()),
            (TERM, FIRST_TERM.to_be_bytes().to_vec()),
            (CONF_STATE, voters.into_bytes()),
        ]
        .map(|(name, value)| (name.to_vec(), value))
    }

    /// Returns the edits that give `base` the membership and raft state of this cluster.
    pub fn in_database(&self, base: &Snapshot) -> MembershipEdits {
        let mut buckets = Buckets::default();
        buckets.clear(base, MEMBERS_BUCKET);
        buckets.clear(base, REMOVED_BUCKET);
        for (key, value) in self.members_in_database() {
            buckets.set(MEMBERS_BUCKET, &key, Some(value));
        }
        for (key, value) in self.meta() {
            buckets.set(META_BUCKET, &key, Some(value));
        }
        MembershipEdits(buckets)
    }
}

/// The changes to the database of a new cluster.
pub struct MembershipEdits(Buckets);

impl MembershipEdits {
    /// Returns the changes as edits of the root bucket.
    pub fn edits<'e>(&'e self, base: &'e Snapshot) -> Edits<'e> {
        self.0.edits(base, Box::new(std::iter::empty()))
    }
}

// Writes etcd's v2 store as JSON, for a raft snapshot. In a new cluster it holds only the members,
// which etcd 3.4 and 3.5 load from it.

/// The capacity of the store's event history.
const HISTORY: usize = 1000;

/// The names of the store's statistics.
const COUNTS: [&str; 16] = [
    "getsSuccess",
    "getsFail",
    "setsSuccess",
    "setsFail",
    "deleteSuccess",
    "deleteFail",
    "updateSuccess",
    "updateFail",
    "createSuccess",
    "createFail",
    "compareAndSwapSuccess",
    "compareAndSwapFail",
    "compareAndDeleteSuccess",
    "compareAndDeleteFail",
    "expireCount",
    "watchers",
];

/// Returns the store after these members were added in order. Fields are in etcd's order.
fn v2_store_json(members: &[Member]) -> String {
    let count = members.len();
    let mut nodes: Vec<(String, Value)> = Vec::new();
    let mut events = Vec::new();
    for (index, member) in (1..).zip(members) {
        let path = format!("/0/members/{:x}", member.id);
        let urls = go_json(&json!({"peerURLs": member.peer_urls}));
        let attributes = format!("{path}/raftAttributes");
        let leaf = node(&attributes, index, &urls, Value::Null);
        let below = node(&path, index, "", json!({"raftAttributes": leaf}));
        nodes.push((format!("{:x}", member.id), below));
        events.push(json!({"action": "create", "node": {
            "key": attributes,
            "value": urls,
            "modifiedIndex": index,
            "createdIndex": index,
        }}));
    }
    // Go sorts the keys of a map.
    nodes.sort_by(|(one, _), (other, _)| one.cmp(other));
    let members = node("/0/members", 1, "", Value::Object(nodes.into_iter().collect()));
    let root = json!({
        "0": node("/0", 0, "", json!({"members": members})),
        "1": node("/1", 0, "", json!({})),
    });
    events.resize(HISTORY.max(count), Value::Null);
    let counts = COUNTS.map(|name| {
        let number = if name == "createSuccess" { count } else { 0 };
        (name.to_owned(), json!(number))
    });
    let history = json!({
        "Queue": {"Events": events, "Size": count, "Front": 0, "Back": count, "Capacity": HISTORY},
        "StartIndex": 1,
        "LastIndex": count,
    });
    go_json(&json!({
        "Root": node("/", 0, "", root),
        "WatcherHub": {"EventHistory": history},
        "CurrentIndex": count,
        "Stats": Map::from_iter(counts),
        "CurrentVersion": 2,
    }))
}

fn node(path: &str, index: u64, value: &str, children: Value) -> Value {
    json!({
        "Path": path,
        "CreatedIndex": index,
        "ModifiedIndex": index,
        "ExpireTime": "0001-01-01T00:00:00Z",
        "Value": value,
        "Children": children,
    })
}
