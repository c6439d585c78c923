//! What the buckets beside `key` say: how far etcd has applied its log, what has been compacted,
//! the members, alarms and versions of the cluster, and whether clients must log in.
//!
//! Every part is read for itself: one that is damaged or missing hides no other.

use serde_json::Value;

use super::buckets::{META_BUCKET, bucket};
use super::mvcc::record::{KEY_LEN, Revision};
use crate::bolt::{Element, Snapshot};
use crate::codec::protobuf::Fields;

/// In bucket `meta`: the last entry of the log that the database holds.
pub const CONSISTENT_INDEX: &[u8] = b"consistent_index";
/// In bucket `meta`: the term of that entry (since etcd 3.5).
pub const TERM: &[u8] = b"term";
/// In bucket `meta`: the revision of the last compaction that was begun.
pub const SCHEDULED: &[u8] = b"scheduledCompactRev";
/// In bucket `meta`: the revision of the last compaction that was finished.
pub const FINISHED: &[u8] = b"finishedCompactRev";
/// In bucket `meta`: the members as raft knows them, in JSON (since etcd 3.5).
pub const CONF_STATE: &[u8] = b"confState";
/// In bucket `meta`: the version of the storage's form (since etcd 3.6).
pub const STORAGE_VERSION: &[u8] = b"storageVersion";

/// The two revisions that tell of a compaction.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Compaction {
    /// What the last compaction that was begun goes up to.
    pub scheduled: Option<Revision>,
    /// What the last compaction that was finished goes up to.
    pub finished: Option<Revision>,
}

impl Compaction {
    /// Reads both. One that is damaged counts as missing; the check tells of it.
    pub fn read(snapshot: &Snapshot) -> Compaction {
        let revision = |name| {
            let value = value(snapshot, META_BUCKET, name)?;
            Revision::from_bytes(value.get(..KEY_LEN)?).ok()
        };
        Compaction {
            scheduled: revision(SCHEDULED),
            finished: revision(FINISHED),
        }
    }

    /// Lowest revision at which all keys can be shown; `None` if nothing was compacted.
    pub fn lowest_shown(&self) -> Option<i64> {
        self.scheduled
            .max(self.finished)
            .map(|revision| revision.main)
    }

    /// The revision that the store has at least. etcd's first one is 1.
    pub fn revision(&self) -> i64 {
        self.lowest_shown().unwrap_or(0).max(1)
    }
}

/// A member of the cluster.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Member {
    /// Its number.
    pub id: u64,
    /// Its name; empty until it has started once.
    pub name: String,
    /// Where other members reach it.
    pub peer_urls: Vec<String>,
    /// Where clients reach it.
    pub client_urls: Vec<String>,
    /// It does not vote yet.
    pub is_learner: bool,
}

/// An alarm that is on. With one, etcd refuses to write.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Alarm {
    /// The member that raised it.
    pub member: u64,
    /// What it is about.
    pub kind: AlarmKind,
}

/// What an alarm is about.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum AlarmKind {
    /// The database has reached its quota.
    NoSpace,
    /// Members hold different data.
    Corrupt,
    /// A kind that a later etcd knows.
    Other(u64),
}

impl AlarmKind {
    /// The kind that etcd has this number for.
    pub(super) fn of(number: u64) -> AlarmKind {
        match number {
            1 => AlarmKind::NoSpace,
            2 => AlarmKind::Corrupt,
            other => AlarmKind::Other(other),
        }
    }

    /// etcd's number for it.
    pub(super) fn number(self) -> u64 {
        match self {
            AlarmKind::NoSpace => 1,
            AlarmKind::Corrupt => 2,
            AlarmKind::Other(number) => number,
        }
    }
}

impl std::fmt::Display for AlarmKind {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            AlarmKind::NoSpace => f.write_str("NOSPACE"),
            AlarmKind::Corrupt => f.write_str("CORRUPT"),
            AlarmKind::Other(kind) => write!(f, "alarm {kind}"),
        }
    }
}

/// What the buckets beside `key` say. `None`: not there, or damaged.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Cluster {
    /// Last entry of the log that the database holds.
    pub consistent_index: Option<u64>,
    /// Term of that entry.
    pub term: Option<u64>,
    /// What has been compacted.
    pub compaction: Compaction,
    /// Version of the storage's form.
    pub storage_version: Option<String>,
    /// Version that all members of the cluster speak.
    pub cluster_version: Option<String>,
    /// The members, in the order of their keys.
    pub members: Vec<Member>,
    /// Numbers of members that were removed.
    pub removed: Vec<u64>,
    /// The alarms that are on.
    pub alarms: Vec<Alarm>,
    /// Clients must log in.
    pub auth: bool,
    /// Number of leases.
    pub leases: u64,
}

impl Cluster {
    /// Reads all of it.
    pub fn read(snapshot: &Snapshot) -> Cluster {
        let number = |name| {
            let value = value(snapshot, META_BUCKET, name)?;
            Some(u64::from_be_bytes(value.try_into().ok()?))
        };
        let text = |bucket, name| {
            let value = value(snapshot, bucket, name)?;
            std::str::from_utf8(value).ok().map(str::to_owned)
        };
        let ids = |element: &Element<'_>| hex_id(element.key);
        Cluster {
            consistent_index: number(CONSISTENT_INDEX),
            term: number(TERM),
            compaction: Compaction::read(snapshot),
            storage_version: text(META_BUCKET, STORAGE_VERSION),
            cluster_version: text(b"cluster", b"clusterVersion"),
            members: elements(snapshot, b"members")
                .filter_map(|e| member(&e))
                .collect(),
            removed: elements(snapshot, b"members_removed")
                .filter_map(|e| ids(&e))
                .collect(),
            alarms: elements(snapshot, b"alarm")
                .filter_map(|e| alarm(e.key))
                .collect(),
            auth: value(snapshot, b"auth", b"authEnabled") == Some(&[1]),
            leases: elements(snapshot, b"lease").count() as u64,
        }
    }
}

/// The value of `key` in the bucket `name` of the root.
pub(super) fn value<'a>(snapshot: &'a Snapshot, name: &[u8], key: &[u8]) -> Option<&'a [u8]> {
    let element = bucket(snapshot, name).ok()??.get(key).ok()??;
    (!element.is_bucket()).then_some(element.value)
}

/// The keys and values of the bucket `name` of the root that can be read.
pub(super) fn elements<'a>(
    snapshot: &'a Snapshot,
    name: &[u8],
) -> impl Iterator<Item = Element<'a>> {
    let bucket = bucket(snapshot, name).ok().flatten();
    let elements = bucket.into_iter().flat_map(|bucket| bucket.iter());
    elements.flatten().filter(|element| !element.is_bucket())
}

/// A number in lower-case hex, as bucket `members` has it.
fn hex_id(text: &[u8]) -> Option<u64> {
    u64::from_str_radix(std::str::from_utf8(text).ok()?, 16).ok()
}

/// Reads an element of bucket `members`.
pub(super) fn member(element: &Element<'_>) -> Option<Member> {
    Member::from_json(hex_id(element.key)?, element.value)
}

impl Member {
    /// Reads the member with this number; `None` if that is no object in JSON.
    pub(super) fn from_json(id: u64, json: &[u8]) -> Option<Member> {
        let json: Value = serde_json::from_slice(json).ok()?;
        let json = json.as_object()?;
        let list = |name: &str| {
            let urls = json.get(name).and_then(Value::as_array);
            let urls = urls.into_iter().flatten().filter_map(Value::as_str);
            urls.map(str::to_owned).collect()
        };
        let name = json.get("name").and_then(Value::as_str);
        let is_learner = json.get("isLearner").and_then(Value::as_bool);
        Some(Member {
            id,
            name: name.unwrap_or_default().to_owned(),
            peer_urls: list("peerURLs"),
            client_urls: list("clientURLs"),
            is_learner: is_learner.unwrap_or(false),
        })
    }
}

/// Reads a key of bucket `alarm`: AlarmMember {1 member, 2 alarm}.
pub(super) fn alarm(key: &[u8]) -> Option<Alarm> {
    let (mut member, mut kind) = (0, 0);
    for field in Fields::new(key) {
        let field = field.ok()?;
        match field.number {
            1 => member = field.number().ok()?,
            2 => kind = field.number().ok()?,
            _ => {}
        }
    }
    let kind = AlarmKind::of(kind);
    Some(Alarm { member, kind })
}
