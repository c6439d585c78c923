//! The MVCC records of selected keys, grouped by key.

use std::collections::{BTreeMap, HashMap, HashSet};

use super::rebuilt::is_guess;
use crate::bolt::Snapshot;
use crate::etcd::buckets::{KEY_BUCKET, bucket};
use crate::etcd::mvcc::record::{KeyValue, Record, Revision};

/// One change of a key.
#[derive(Debug, Clone, Copy)]
pub struct KeyVersion<'a> {
    /// The revision of the change.
    pub revision: Revision,
    /// The change is a deletion.
    pub is_tombstone: bool,
    /// The key, and its state after the change.
    pub kv: KeyValue<'a>,
}

impl KeyVersion<'_> {
    /// Returns true if the change is a request in the WAL that may have failed.
    pub fn is_guess(&self) -> bool {
        is_guess(self.revision)
    }
}

/// The changes of each key, oldest first.
pub type Versions<'a> = BTreeMap<&'a [u8], Vec<KeyVersion<'a>>>;

/// Returns all MVCC records in revision order. `None` stands for a damaged page or record.
pub fn records(snapshot: &Snapshot) -> impl Iterator<Item = Option<Record<'_>>> {
    let key_bucket = bucket(snapshot, KEY_BUCKET);
    // An unreachable bucket yields a single `None`.
    let damage = key_bucket.is_err().then_some(None);
    key_bucket
        .ok()
        .flatten()
        .into_iter()
        .flat_map(|bucket| bucket.iter())
        .map(|element| Record::read(&element.ok()?).ok())
        .chain(damage)
}

/// Returns the keys of `values` that have a record with the given value.
pub fn stored_before<'k>(
    snapshot: &Snapshot,
    values: &HashMap<&'k [u8], &[u8]>,
) -> HashSet<&'k [u8]> {
    if values.is_empty() {
        return HashSet::new();
    }
    let keys = records(snapshot).flatten().filter_map(|record| {
        let (&key, &value) = values.get_key_value(record.kv.key)?;
        (value == record.kv.value).then_some(key)
    });
    keys.collect()
}

/// Returns the changes of the keys that `is_selected` accepts. Scans all of bucket `key`, and skips
/// damaged records.
pub fn versions(snapshot: &Snapshot, is_selected: impl Fn(&[u8]) -> bool) -> Versions<'_> {
    let mut versions = Versions::new();
    // A restore with a revision bump leaves a record without a key.
    let records = records(snapshot).flatten();
    for Record { key, kv, .. } in records.filter(|record| !record.kv.key.is_empty()) {
        if is_selected(kv.key) {
            versions.entry(kv.key).or_default().push(KeyVersion {
                revision: key.revision,
                is_tombstone: key.is_tombstone,
                kv,
            });
        }
    }
    versions
}
