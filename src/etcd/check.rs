//! Finds what would end etcd at start, what it would serve wrongly, and what would end Kubernetes.
//!
//! etcd trusts its own database: it panics on what it cannot decode, and it serves versions and
//! revisions as they stand.

use std::collections::HashSet;
use std::fmt;
use std::hash::{BuildHasher, RandomState};

use hashbrown::HashTable;

use super::buckets::{KEY_BUCKET, META_BUCKET, bucket};
use super::meta::{self, CONSISTENT_INDEX, FINISHED, SCHEDULED, TERM};
use super::mvcc::record::{KeyError, Record, RecordError, Revision};
use crate::bolt::{Element, Error, Snapshot};
use crate::codec::protobuf::{Fields, WireError};
use crate::k8s::object::MAGIC;
use crate::k8s::schema::Schema;
use crate::k8s::verify::{Unreadable, verify};

const LEASES: &[u8] = b"lease";
const MEMBERS: &[u8] = b"members";
const CLUSTER: &[u8] = b"cluster";
const ALARMS: &[u8] = b"alarm";

/// What a finding means for etcd.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Severity {
    /// etcd works, and serves something that is not as it should be.
    ServedWrongly,
    /// etcd works, and kube-apiserver does not get ready, or does not serve a kind of objects.
    EndsKubernetes,
    /// etcd ends at start.
    EndsEtcd,
}

/// One thing that is wrong.
#[derive(Debug)]
pub struct Finding {
    /// The bucket of the root that it is in.
    pub bucket: &'static [u8],
    /// The key of the element; empty where the bucket as a whole is concerned.
    pub element: Vec<u8>,
    /// etcd's key, where the record tells one.
    pub key: Option<Vec<u8>>,
    /// What.
    pub problem: Problem,
}

impl Finding {
    /// Whether a part of the file cannot be read, which a check of the file finds, too.
    pub fn is_unreadable(&self) -> bool {
        matches!(self.problem, Problem::Unreadable(_))
    }
}

/// What can be wrong.
#[derive(Debug)]
pub enum Problem {
    /// A part of the database cannot be read.
    Unreadable(Error),
    /// An element of bucket `key` is no record.
    Record(RecordError),
    /// The record says that another revision made it.
    ModRevision {
        /// What it says.
        says: i64,
        /// The main revision of the record.
        record: i64,
    },
    /// The version does not follow from the record before.
    Version {
        /// What the record says.
        says: i64,
        /// What follows.
        follows: i64,
    },
    /// The key is said to have been made at another revision than the record before says.
    CreateRevision {
        /// What the record says.
        says: i64,
        /// What follows.
        follows: i64,
    },
    /// The last record of a live key names a lease that the database does not have.
    Lease(i64),
    /// An element of another bucket has a form that etcd cannot read.
    Form(&'static str),
    /// A message in another bucket cannot be decoded.
    Message(WireError),
    /// The database has no such bucket.
    NoBucket,
    /// A live key among Kubernetes' objects has a value that kube-apiserver cannot decode.
    Object(Unreadable),
}

impl Problem {
    /// What it means for etcd.
    pub fn severity(&self) -> Severity {
        match self {
            Problem::Unreadable(_)
            | Problem::Record(_)
            | Problem::Form(_)
            | Problem::Message(_)
            | Problem::NoBucket => Severity::EndsEtcd,
            Problem::ModRevision { .. }
            | Problem::Version { .. }
            | Problem::CreateRevision { .. }
            | Problem::Lease(_) => Severity::ServedWrongly,
            Problem::Object(_) => Severity::EndsKubernetes,
        }
    }
}

impl fmt::Display for Problem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Problem::Unreadable(e) => e.fmt(f),
            Problem::Record(e) => e.fmt(f),
            Problem::ModRevision { says, record } => {
                write!(
                    f,
                    "mod_revision is {says} in the record of revision {record}"
                )
            }
            Problem::Version { says, follows } => {
                write!(
                    f,
                    "version is {says}; after the record before it must be {follows}"
                )
            }
            Problem::CreateRevision { says, follows } => {
                write!(
                    f,
                    "create_revision is {says}; after the record before it must be {follows}"
                )
            }
            Problem::Lease(id) => write!(
                f,
                "lease {:x} does not exist: the key will never expire",
                id.cast_unsigned()
            ),
            Problem::Form(what) => f.write_str(what),
            Problem::Message(e) => write!(f, "it cannot be decoded: {e}"),
            Problem::NoBucket => f.write_str("the bucket is missing"),
            Problem::Object(e) => write!(f, "kube-apiserver cannot decode it: {e}"),
        }
    }
}

/// Reports everything that is wrong, in the order of the database; lost leases after the records.
pub fn check(snapshot: &Snapshot, report: &mut dyn FnMut(Finding)) {
    let leases = check_leases(snapshot, report);
    check_records(snapshot, &leases, report);
    check_others(snapshot, report);
}

/// The first thing beside the records of keys that ends etcd at start.
pub fn first_end(snapshot: &Snapshot) -> Option<Finding> {
    let mut first = None;
    let mut note = |finding: Finding| {
        if first.is_none() && finding.problem.severity() == Severity::EndsEtcd {
            first = Some(finding);
        }
    };
    check_leases(snapshot, &mut note);
    check_others(snapshot, &mut note);
    first
}

/// The elements of a bucket; what cannot be read of it is reported.
fn walk(
    snapshot: &Snapshot,
    name: &'static [u8],
    must_exist: bool,
    report: &mut dyn FnMut(Finding),
    mut each: impl FnMut(&Element<'_>, &mut dyn FnMut(Finding)),
) {
    let fail = |problem, report: &mut dyn FnMut(Finding)| {
        report(Finding {
            bucket: name,
            element: Vec::new(),
            key: None,
            problem,
        });
    };
    let found = match bucket(snapshot, name) {
        Ok(Some(bucket)) => bucket,
        Ok(None) if must_exist => return fail(Problem::NoBucket, report),
        Ok(None) => return,
        Err(e) => return fail(Problem::Unreadable(e), report),
    };
    for element in found.iter() {
        match element {
            Ok(element) => each(&element, report),
            Err(e) => fail(Problem::Unreadable(e), report),
        }
    }
}

fn finding(bucket: &'static [u8], element: &Element<'_>, problem: Problem) -> Finding {
    Finding {
        bucket,
        element: element.key.to_vec(),
        key: None,
        problem,
    }
}

/// What the last record of a key said.
struct State {
    hash: u64,
    offset: u64,
    /// `None` after a tombstone.
    live: Option<(i64, i64)>,
    /// The database does not have its lease.
    has_lost_lease: bool,
}

fn check_records(snapshot: &Snapshot, leases: &HashSet<i64>, report: &mut dyn FnMut(Finding)) {
    let compacted = meta::Compaction::read(snapshot).lowest_shown();
    let mut states: HashTable<State> = HashTable::new();
    let hasher = RandomState::new();
    walk(snapshot, KEY_BUCKET, true, report, |element, report| {
        let record = match Record::read(element) {
            Ok(record) => record,
            Err(e) => return report(finding(KEY_BUCKET, element, Problem::Record(e))),
        };
        let hash = hasher.hash_one(record.kv.key);
        let is_same = |state: &State| {
            state.hash == hash
                && element_key(snapshot, state.offset).is_some_and(|key| key == record.kv.key)
        };
        let entry = states.entry(hash, is_same, |state| state.hash);
        let before = match &entry {
            hashbrown::hash_table::Entry::Occupied(state) => Some(state.get().live),
            hashbrown::hash_table::Entry::Vacant(_) => None,
        };
        let kv = record.kv;
        let is_live = !record.key.is_tombstone;
        entry.insert(State {
            hash,
            offset: element.offset,
            live: is_live.then_some((kv.create_revision, kv.version)),
            has_lost_lease: is_live && kv.lease != 0 && !leases.contains(&kv.lease),
        });
        // No client sees an empty key, which --bump-revision leaves.
        if is_live && !kv.key.is_empty() {
            let problems = problems(&record, before, compacted);
            for problem in problems {
                let key = Some(kv.key.to_vec());
                report(Finding {
                    key,
                    ..finding(KEY_BUCKET, element, problem)
                });
            }
        }
    });
    check_last_leases(snapshot, &states, report);
    check_objects(snapshot, &states, report);
}

/// Reports the live objects of Kubernetes that cannot be decoded.
fn check_objects(snapshot: &Snapshot, states: &HashTable<State>, report: &mut dyn FnMut(Finding)) {
    // What its keys start with is for each cluster to say.
    let root = |key: &[u8]| {
        let slash = key.iter().skip(1).position(|&byte| byte == b'/')?;
        Some(key.get(..slash + 2)?.to_vec())
    };
    let live = || {
        let live = states.iter().filter(|state| state.live.is_some());
        live.filter_map(|state| snapshot.element_at(state.offset).ok())
    };
    let mut roots = HashSet::new();
    for element in live() {
        if let Ok(Record { kv, .. }) = Record::read(&element)
            && kv.value.starts_with(MAGIC)
        {
            roots.extend(root(kv.key));
        }
    }
    let mut broken = Vec::new();
    for element in live() {
        if let Ok(Record { kv, .. }) = Record::read(&element)
            && root(kv.key).is_some_and(|root| roots.contains(&root))
            && let Err(e) = verify(Schema::get(), kv.value)
        {
            broken.push((kv.key, element, e));
        }
    }
    broken.sort_unstable_by_key(|&(key, ..)| key);
    for (key, element, e) in broken {
        report(Finding {
            key: Some(key.to_vec()),
            ..finding(KEY_BUCKET, &element, Problem::Object(e))
        });
    }
}

/// Reports the live keys whose lease does not exist. Only the last record of a key tells: etcd
/// leaves the leases of older ones behind.
fn check_last_leases(
    snapshot: &Snapshot,
    states: &HashTable<State>,
    report: &mut dyn FnMut(Finding),
) {
    let lost = states.iter().filter(|state| state.has_lost_lease);
    let lost = lost.filter_map(|state| snapshot.element_at(state.offset).ok());
    let mut lost: Vec<_> = lost.collect();
    lost.sort_unstable_by_key(|element| element.key);
    for element in lost {
        if let Ok(Record { kv, .. }) = Record::read(&element)
            && !kv.key.is_empty()
        {
            report(Finding {
                key: Some(kv.key.to_vec()),
                ..finding(KEY_BUCKET, &element, Problem::Lease(kv.lease))
            });
        }
    }
}

fn element_key(snapshot: &Snapshot, offset: u64) -> Option<&[u8]> {
    let element = snapshot.element_at(offset).ok()?;
    Some(Record::read(&element).ok()?.kv.key)
}

/// What is wrong with the record of a live key. `before`: whether there is a record of the key
/// before it, and what that said.
fn problems(
    record: &Record<'_>,
    before: Option<Option<(i64, i64)>>,
    compacted: Option<i64>,
) -> Vec<Problem> {
    let (main, kv) = (record.key.revision.main, &record.kv);
    let mut problems = Vec::new();
    if kv.mod_revision != main {
        problems.push(Problem::ModRevision {
            says: kv.mod_revision,
            record: main,
        });
    }
    let follows = match before {
        Some(Some((create, version))) => Some((create, version.wrapping_add(1))),
        Some(None) => Some((main, 1)),
        // The first record of a key may have lost those before it by a compaction.
        None if compacted.is_some_and(|compacted| main <= compacted) => None,
        // Made after the last compaction: either new, or its one older record was kept.
        None => Some((main, 1)),
    };
    if let Some((create, version)) = follows {
        if kv.create_revision != create {
            problems.push(Problem::CreateRevision {
                says: kv.create_revision,
                follows: create,
            });
        }
        if kv.version != version {
            problems.push(Problem::Version {
                says: kv.version,
                follows: version,
            });
        }
    }
    problems
}

/// Checks bucket `lease`, and returns the numbers of all leases.
fn check_leases(snapshot: &Snapshot, report: &mut dyn FnMut(Finding)) -> HashSet<i64> {
    let mut leases = HashSet::new();
    walk(
        snapshot,
        LEASES,
        false,
        report,
        |element, report| match lease(element.value) {
            Ok(id) => drop(leases.insert(id)),
            Err(e) => report(finding(LEASES, element, Problem::Message(e))),
        },
    );
    leases
}

/// The number of a lease: Lease {1 ID, 2 TTL, 3 RemainingTTL}. etcd goes by that in the value.
fn lease(value: &[u8]) -> Result<i64, WireError> {
    let mut id = 0;
    for field in Fields::new(value) {
        let field = field?;
        let number = field.signed()?;
        if field.number == 1 {
            id = number;
        }
    }
    Ok(id)
}

/// Checks bucket `meta`, and the buckets of the cluster: members, its version, alarms.
fn check_others(snapshot: &Snapshot, report: &mut dyn FnMut(Finding)) {
    for name in [META_BUCKET, MEMBERS, CLUSTER, ALARMS] {
        walk(
            snapshot,
            name,
            name == META_BUCKET,
            report,
            |element, report| {
                if let Some(problem) = end(name, element) {
                    report(finding(name, element, problem));
                }
            },
        );
    }
}

/// Why etcd would end at its start if `element` were in this bucket of the root.
pub fn end(bucket: &[u8], element: &Element<'_>) -> Option<Problem> {
    let (key, value) = (element.key, element.value);
    let (is_right, wanted) = match (bucket, key) {
        (KEY_BUCKET, _) => return Record::read(element).err().map(Problem::Record),
        (LEASES, _) => return lease(value).err().map(Problem::Message),
        (META_BUCKET, CONSISTENT_INDEX | TERM) => {
            (value.len() == 8, "it must be a number of 8 bytes")
        }
        (META_BUCKET, FINISHED | SCHEDULED) => {
            let is_revision = match Revision::from_bytes(value) {
                Ok(_) => true,
                // etcd takes the mark of a tombstone along.
                Err(KeyError::Length(len)) => len > super::mvcc::record::KEY_LEN,
                Err(_) => false,
            };
            (is_revision, "it must be a revision of 17 bytes")
        }
        (MEMBERS, _) => (
            meta::member(element).is_some(),
            "it must be a member in JSON, with its number in hex as the key",
        ),
        (CLUSTER, b"clusterVersion") => (
            is_version(value),
            "it must be a version such as 3.5.0, without a newline",
        ),
        (ALARMS, _) => (meta::alarm(key).is_some(), "its key must be an alarm"),
        _ => return None,
    };
    (!is_right).then_some(Problem::Form(wanted))
}

/// Whether etcd does not start without this bucket of the root.
pub fn is_needed(bucket: &[u8]) -> bool {
    matches!(bucket, KEY_BUCKET | META_BUCKET)
}

/// Three numbers with points between, as etcd's version parser demands.
fn is_version(value: &[u8]) -> bool {
    let parts: Vec<_> = value.split(|&byte| byte == b'.').collect();
    parts.len() == 3
        && parts
            .iter()
            .all(|part| !part.is_empty() && part.iter().all(u8::is_ascii_digit))
}
