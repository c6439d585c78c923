//! Space usage of the MVCC store, by resource and by key, for live values and old revisions.

use std::collections::{BTreeMap, HashMap};
use std::hash::{BuildHasher, RandomState};

use super::record::{KeyValue, Record};
use crate::bolt::{Element, Result, Snapshot};
use crate::etcd::buckets::{KEY_BUCKET, bucket};
use crate::k8s::object_key::Roots;

/// Counts and sizes of MVCC records.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Amount {
    /// The number of live keys.
    pub live: u64,
    /// The size of their latest records in bytes.
    pub live_bytes: u64,
    /// The number of superseded records and tombstones, which a compaction drops.
    pub old: u64,
    /// Their size in bytes.
    pub old_bytes: u64,
}

impl Amount {
    /// Returns the total size in bytes.
    pub fn bytes(&self) -> u64 {
        self.live_bytes + self.old_bytes
    }

    /// Returns the total number of records.
    pub fn records(&self) -> u64 {
        self.live + self.old
    }

    /// Adds `other` to this amount.
    pub fn add(&mut self, other: &Amount) {
        self.live += other.live;
        self.live_bytes += other.live_bytes;
        self.old += other.old;
        self.old_bytes += other.old_bytes;
    }
}

/// The usage of one resource in one namespace.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Group {
    /// The key prefix of the resource, such as `/registry/secrets`.
    pub directory: String,
    /// The namespace; `None` for keys without one.
    pub namespace: Option<String>,
    /// The records of the group.
    pub amount: Amount,
}

/// The usage of one key.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct KeyUsage {
    /// The key.
    pub key: Vec<u8>,
    /// The records of the key.
    pub amount: Amount,
    /// The number of puts since the key was created.
    pub version: i64,
}

/// A report of space usage.
#[derive(Debug, Default)]
pub struct Usage {
    /// The sum over all keys.
    pub total: Amount,
    /// The usage by resource and namespace, largest first.
    pub groups: Vec<Group>,
    /// The live keys with the largest records, largest first.
    pub largest: Vec<KeyUsage>,
    /// The keys with the most records, in descending order.
    pub most_written: Vec<KeyUsage>,
    /// The number of unreadable pages and records, which are not counted.
    pub damaged: u64,
}

/// The records of one key that have been scanned so far.
struct Records {
    /// The file offset of the last record.
    last_offset: u64,
    last_bytes: u64,
    is_tombstone: bool,
    count: u64,
    bytes: u64,
}

/// Counts the records of the keys that start with `prefix`. Each list has at most `limit` keys.
pub fn usage(snapshot: &Snapshot, prefix: &[u8], limit: usize) -> Result<Usage> {
    let mut usage = Usage::default();
    // Keys are identified by a hash, because they are scattered over the file.
    let hasher = RandomState::new();
    let mut keys = HashMap::new();
    let mut markers = Vec::new();
    let records = bucket(snapshot, KEY_BUCKET)?;
    for element in records.iter().flat_map(|bucket| bucket.iter()) {
        let Ok(element) = element else {
            usage.damaged += 1;
            continue;
        };
        let Ok(record) = Record::read(&element) else {
            usage.damaged += 1;
            continue;
        };
        let key = record.kv.key;
        if Roots::marked_by(key).is_some() {
            markers.push(key);
        }
        if key.is_empty() || !key.starts_with(prefix) {
            continue;
        }
        keys.entry(hasher.hash_one(key)).or_insert_with(Records::none).add(&element, &record);
    }

    let roots = Roots::find(markers);
    let mut groups = BTreeMap::new();
    // In file order, each page is read from the disk at most once.
    let mut in_file_order: Vec<_> = keys.values().collect();
    in_file_order.sort_unstable_by_key(|records| records.last_offset);
    let offsets: Vec<_> = in_file_order.iter().map(|records| records.last_offset).collect();
    for (records, last) in in_file_order.into_iter().zip(snapshot.elements_at(&offsets)) {
        let Some(kv) = last.ok().and_then(|last| KeyValue::from_bytes(last.value).ok()) else {
            usage.damaged += 1;
            continue;
        };
        let amount = records.amount();
        usage.total.add(&amount);
        let group: &mut Amount = groups.entry(group_of(kv.key, &roots)).or_default();
        group.add(&amount);
    }
    for ((directory, namespace), amount) in groups {
        usage.groups.push(Group { directory, namespace, amount });
    }
    usage.groups.sort_by_key(|group| std::cmp::Reverse(group.amount.bytes()));

    let key_usage = |records: &Records| {
        let kv = read_at(snapshot, records.last_offset)?;
        Some(KeyUsage { key: kv.key.to_vec(), amount: records.amount(), version: kv.version })
    };
    let live = keys.values().filter(|records| !records.is_tombstone);
    let largest = top_keys(live, limit, |records| records.last_bytes);
    usage.largest = largest.into_iter().filter_map(key_usage).collect();
    let written = keys.values().filter(|records| records.count > 1);
    let written = top_keys(written, limit, |records| records.count);
    usage.most_written = written.into_iter().filter_map(key_usage).collect();
    Ok(usage)
}

/// Returns the `limit` keys with the highest rank, in descending order.
fn top_keys<'r>(
    records: impl Iterator<Item = &'r Records>,
    limit: usize,
    rank: impl Fn(&Records) -> u64,
) -> Vec<&'r Records> {
    let mut ranked: Vec<_> = records.collect();
    // Ties are ordered by file offset.
    ranked.sort_unstable_by_key(|records| (std::cmp::Reverse(rank(records)), records.last_offset));
    ranked.truncate(limit);
    ranked
}

fn read_at(snapshot: &Snapshot, offset: u64) -> Option<KeyValue<'_>> {
    KeyValue::from_bytes(snapshot.element_at(offset).ok()?.value).ok()
}

/// Returns the directory and namespace under which `key` is counted. A key outside Kubernetes
/// counts under its parent directory, at most two levels deep.
fn group_of(key: &[u8], roots: &Roots) -> (String, Option<String>) {
    if let Some(place) = roots.split(key)
        && roots.is_kubernetes(&place)
    {
        let directory = format!("{}{}", place.root, place.directory);
        return (directory, place.namespace.map(str::to_owned));
    }
    let end = key
        .iter()
        .enumerate()
        .skip(1)
        .filter(|(_, byte)| **byte == b'/')
        .map(|(at, _)| at)
        .take(2)
        .last();
    let directory = match end {
        Some(end) => key.get(..end).unwrap_or(key),
        None => b"",
    };
    (String::from_utf8_lossy(directory).into_owned(), None)
}

impl Records {
    fn none() -> Records {
        Records { last_offset: 0, last_bytes: 0, is_tombstone: true, count: 0, bytes: 0 }
    }

    fn add(&mut self, element: &Element<'_>, record: &Record<'_>) {
        self.last_offset = element.offset;
        self.last_bytes = (element.key.len() + element.value.len()) as u64;
        self.is_tombstone = record.key.is_tombstone;
        self.count += 1;
        self.bytes += self.last_bytes;
    }

    fn amount(&self) -> Amount {
        let (live, live_bytes) = if self.is_tombstone { (0, 0) } else { (1, self.last_bytes) };
        Amount { live, live_bytes, old: self.count - live, old_bytes: self.bytes - live_bytes }
    }
}
