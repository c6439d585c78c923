//! What a new cluster starts from, as `etcdutl snapshot restore` makes it: a log, a snapshot of the
//! old store, and what the database says of the members.
//!
//! The log holds an entry for each member, and says that a snapshot goes up to the last of them.
//! Without that, and without the snapshot, etcd starts and serves everything. But a member that
//! joins later would get the entries of the log alone, and none of the keys.

use std::fmt;

use serde_json::json;

use super::members::{MEMBERS, REMOVED, cluster_id, go_json, member_id, member_json, member_key};
use super::v2store;
use crate::bolt::{Edits, Snapshot};
use crate::codec::protobuf::{put_bytes, put_number};
use crate::etcd::buckets::META_BUCKET;
use crate::etcd::meta::{CONF_STATE, CONSISTENT_INDEX, Member, TERM};
use crate::etcd::wal::buckets::Buckets;
use crate::etcd::wal::frame::{RecordType, WalWriter};

/// Length of the log's first file as etcd makes it, in bytes.
pub const SEGMENT: u64 = 64_000_000;
/// Name of the log's first file.
pub const FIRST_SEGMENT: &str = "0000000000000000-0000000000000000.wal";
/// The term that all entries are of.
const FIRST_TERM: u64 = 1;

/// The members of a new cluster.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NewCluster {
    /// In the order of their numbers.
    members: Vec<Member>,
    /// The number of the one whose directory this is.
    own: u64,
}

/// Why there can be no such cluster.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ClusterError {
    /// No member has the name of the one whose directory is made.
    NotAmong(String),
    /// Two members have the same addresses.
    SameAddresses(String, String),
    /// A member has no address.
    NoAddress(String),
}

impl fmt::Display for ClusterError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            ClusterError::NotAmong(name) => write!(f, "{name} is not among the members"),
            ClusterError::SameAddresses(one, other) => {
                write!(f, "{one} and {other} have the same peer URLs")
            }
            ClusterError::NoAddress(name) => write!(f, "{name} has no peer URL"),
        }
    }
}

impl std::error::Error for ClusterError {}

impl NewCluster {
    /// The cluster of these members, each a name and where others reach it. `own` is the name of
    /// the one whose directory is made. The numbers of members follow from their addresses and from
    /// `token`.
    ///
    /// # Errors
    /// Why there can be none.
    pub fn new(
        members: Vec<(String, Vec<String>)>,
        own: &str,
        token: &str,
    ) -> Result<NewCluster, ClusterError> {
        let members = members.into_iter().map(|(name, mut peer_urls)| {
            peer_urls.sort_unstable();
            Member {
                id: member_id(&peer_urls, token),
                name,
                peer_urls,
                ..Member::default()
            }
        });
        let mut members: Vec<_> = members.collect();
        members.sort_by_key(|member| member.id);
        if let Some(member) = members.iter().find(|member| member.peer_urls.is_empty()) {
            return Err(ClusterError::NoAddress(member.name.clone()));
        }
        let mut pairs = members.iter().zip(members.iter().skip(1));
        if let Some((one, other)) = pairs.find(|(one, other)| one.id == other.id) {
            let names = (one.name.clone(), other.name.clone());
            return Err(ClusterError::SameAddresses(names.0, names.1));
        }
        match members.iter().find(|member| member.name == own) {
            Some(&Member { id, .. }) => Ok(NewCluster { members, own: id }),
            None => Err(ClusterError::NotAmong(own.to_owned())),
        }
    }

    /// A cluster of one, which must have an address.
    pub(in crate::etcd) fn alone(
        name: String,
        mut peer_urls: Vec<String>,
        token: &str,
    ) -> NewCluster {
        peer_urls.sort_unstable();
        let own = member_id(&peer_urls, token);
        let member = Member {
            id: own,
            name,
            peer_urls,
            ..Member::default()
        };
        let members = vec![member];
        NewCluster { members, own }
    }

    /// The members, in the order of their numbers.
    pub fn members(&self) -> &[Member] {
        &self.members
    }

    /// Returns the cluster ID.
    pub fn id(&self) -> u64 {
        cluster_id(&self.members)
    }

    /// The one whose directory is made.
    pub fn own(&self) -> Option<&Member> {
        self.members.iter().find(|member| member.id == self.own)
    }

    /// The number of entries that its log begins with.
    fn last_entry(&self) -> u64 {
        self.members.len() as u64
    }

    /// The records of the log's first file. The file is [`SEGMENT`] bytes long, the rest zeros.
    pub fn wal(&self) -> Vec<u8> {
        let mut writer = WalWriter::after(0);
        writer.record(RecordType::Metadata, &numbers([self.own, self.id()]));
        writer.record(RecordType::Snapshot, &numbers([0, 0]));
        for (index, member) in (1..).zip(&self.members) {
            let mut change = numbers([0, 0, member.id]);
            put_bytes(&mut change, 4, member_json(member).as_bytes());
            const CHANGE_OF_MEMBERS: u64 = 1;
            let mut entry = numbers([CHANGE_OF_MEMBERS, FIRST_TERM, index]);
            put_bytes(&mut entry, 4, &change);
            writer.record(RecordType::Entry, &entry);
        }
        let vote = self.members.first().map_or(0, |member| member.id);
        writer.record(
            RecordType::HardState,
            &numbers([FIRST_TERM, vote, self.last_entry()]),
        );
        let mut snapshot = numbers([self.last_entry(), FIRST_TERM]);
        put_bytes(&mut snapshot, 3, &self.voters());
        writer.record(RecordType::Snapshot, &snapshot);
        writer.into_bytes()
    }

    /// Name and content of the snapshot of the old store.
    pub fn snapshot(&self) -> (String, Vec<u8>) {
        let mut metadata = Vec::new();
        put_bytes(&mut metadata, 1, &self.voters());
        put_number(&mut metadata, 2, self.last_entry());
        put_number(&mut metadata, 3, FIRST_TERM);
        let mut snapshot = Vec::new();
        put_bytes(&mut snapshot, 1, v2store::json(&self.members).as_bytes());
        put_bytes(&mut snapshot, 2, &metadata);
        let mut file = Vec::new();
        put_number(&mut file, 1, crc32c::crc32c(&snapshot).into());
        put_bytes(&mut file, 2, &snapshot);
        let name = format!("{FIRST_TERM:016x}-{:016x}.snap", self.last_entry());
        (name, file)
    }

    /// ConfState {1 the members that vote, 5 they leave by themselves}.
    fn voters(&self) -> Vec<u8> {
        let mut voters = Vec::new();
        for member in &self.members {
            put_number(&mut voters, 1, member.id);
        }
        put_number(&mut voters, 5, 0);
        voters
    }

    /// The keys and values of bucket `members`.
    pub(in crate::etcd) fn members_in_database(
        &self,
    ) -> impl Iterator<Item = (Vec<u8>, Vec<u8>)> + '_ {
        let json = |member: &Member| member_json(member).into_bytes();
        let members = self.members.iter();
        members.map(move |member| (member_key(member.id), json(member)))
    }

    /// The keys and values of bucket `meta` that tell of the log.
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

    /// What the database has to say.
    pub fn in_database(&self, base: &Snapshot) -> MembershipEdits {
        let mut buckets = Buckets::default();
        buckets.clear(base, MEMBERS);
        buckets.clear(base, REMOVED);
        for (key, value) in self.members_in_database() {
            buckets.set(MEMBERS, &key, Some(value));
        }
        for (key, value) in self.meta() {
            buckets.set(META_BUCKET, &key, Some(value));
        }
        MembershipEdits(buckets)
    }
}

/// What changes in the database of a new cluster.
pub struct MembershipEdits(Buckets);

impl MembershipEdits {
    /// As edits of the root.
    pub fn edits<'e>(&'e self, base: &'e Snapshot) -> Edits<'e> {
        self.0.edits(base, Box::new(std::iter::empty()))
    }
}

/// A message of numbers: fields 1, 2 and so on. Zeros are written.
fn numbers<const N: usize>(numbers: [u64; N]) -> Vec<u8> {
    let mut message = Vec::new();
    for (field, number) in (1..).zip(numbers) {
        put_number(&mut message, field, number);
    }
    message
}
