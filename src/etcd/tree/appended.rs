//! Turns the staged changes of `.etcd/` into MVCC records, encrypting values where needed.

use std::any::Any;
use std::borrow::Cow;
use std::collections::HashMap;
use std::io;

use crate::bolt::{Edits, Error, Snapshot};
use crate::etcd::meta::CompactionState;
use crate::etcd::mvcc::append::{self, AppendError, MvccAdditions, NewRecord};
use crate::etcd::mvcc::index::Index;
use crate::etcd::mvcc::record::KeyValue;
use crate::fs::program::tree::{Appended, KeyStats, NewValues};
use crate::k8s::encryption::{DecryptError, EncryptionKeys};

/// The MVCC records that the commits of a mount have appended.
#[derive(Debug, Clone, Default)]
pub struct AppendedRecords {
    records: MvccAdditions,
    /// The position of each key's last record.
    last_positions: HashMap<Vec<u8>, usize>,
    /// The plaintexts of the encrypted values among them, by key.
    plaintexts: HashMap<Vec<u8>, Vec<u8>>,
    /// True if the database already has `scheduledCompactRev`, which a new compaction replaces.
    has_scheduled_compaction: bool,
}

impl AppendedRecords {
    /// Downcasts the result of earlier commits.
    pub fn downcast(earlier: Option<&dyn Appended>) -> Option<&AppendedRecords> {
        (earlier? as &dyn Any).downcast_ref()
    }

    /// Returns the records in revision order.
    pub fn records(&self) -> &[NewRecord] {
        &self.records.records
    }

    fn new(
        records: MvccAdditions,
        keys: &EncryptionKeys,
        has_scheduled_compaction: bool,
    ) -> AppendedRecords {
        let last_positions =
            records.records.iter().enumerate().map(|(index, record)| (record.key.clone(), index));
        let mut appended = AppendedRecords {
            last_positions: last_positions.collect(),
            records,
            plaintexts: HashMap::new(),
            has_scheduled_compaction,
        };
        let mut plaintexts = HashMap::new();
        for key in appended.last_positions.keys() {
            if let Some(Some(stored)) = appended.stored(key)
                && let Ok(Cow::Owned(text)) = keys.decrypt(key, stored)
            {
                plaintexts.insert(key.clone(), text);
            }
        }
        appended.plaintexts = plaintexts;
        appended
    }

    /// Like [`value`](Appended::value), but without decrypting.
    fn stored(&self, key: &[u8]) -> Option<Option<&[u8]>> {
        Some(self.latest(key)?.map(|kv| kv.value))
    }

    /// Returns the last record of `key`: `None` if there is none, `Some(None)` for a tombstone.
    pub fn latest(&self, key: &[u8]) -> Option<Option<KeyValue<'_>>> {
        let record = self.records.records.get(*self.last_positions.get(key)?)?;
        let kv = KeyValue::from_bytes(&record.bytes).ok()?;
        Some((!record.record.is_tombstone).then_some(kv))
    }
}

impl Appended for AppendedRecords {
    fn value(&self, key: &[u8]) -> Option<Option<&[u8]>> {
        match self.plaintexts.get(key) {
            Some(text) => Some(Some(text)),
            None => self.stored(key),
        }
    }

    fn since(&self, earlier: Option<&dyn Appended>) -> Option<KeyStats> {
        let earlier_count =
            AppendedRecords::downcast(earlier).map_or(0, |earlier| earlier.records().len());
        let new_records = self.records().get(earlier_count..)?;
        let revision = |record: &append::NewRecord| record.record.revision.main;
        let compacts = self.records.compact_at.is_some();
        // The record of a bump counts only if no key is written.
        let first = new_records.iter().find(|record| !record.key.is_empty());
        let mut stats = KeyStats {
            program: "etcd",
            first_revision: revision(first.or(new_records.first())?),
            last_revision: revision(new_records.last()?),
            compacts,
            elements_added: new_records.len() as u64,
            ..KeyStats::default()
        };
        // Scheduling a compaction writes `scheduledCompactRev`.
        if compacts && self.has_scheduled_compaction {
            stats.elements_changed += 1;
        } else if compacts {
            stats.elements_added += 1;
        }
        // A record without a key only bumps the revision.
        for record in new_records.iter().filter(|record| !record.key.is_empty()) {
            let version = KeyValue::from_bytes(&record.bytes).map_or(0, |kv| kv.version);
            if record.record.is_tombstone {
                stats.deleted += 1;
            } else if version == 1 {
                stats.added += 1;
            } else {
                stats.changed += 1;
            }
        }
        Some(stats)
    }

    fn edits(&self) -> Edits<'_> {
        if self.records().is_empty() {
            return Box::new(std::iter::empty());
        }
        self.records.edits()
    }
}

/// Builds the records that give the keys these values, and new keys these leases; `None` deletes a
/// key. Values are encrypted where kube-apiserver would encrypt them. `earlier` is the result of
/// the mount's previous commit. With `bump`, the first commit skips that many revisions and
/// schedules a compaction.
pub fn append<'a>(
    snapshot: &'a Snapshot,
    index: &Index,
    values: &mut NewValues<'a>,
    earlier: Option<&'a AppendedRecords>,
    bump: Option<i64>,
) -> Result<AppendedRecords, Error> {
    let mut stored = Vec::new();
    for (key, value) in values {
        let Some((text, lease)) = value else {
            stored.push((key, None));
            continue;
        };
        let bytes = value_to_store(snapshot, index, key, text, earlier)
            .map_err(|e| Error::io("encrypt a value", io::Error::other(e)))?;
        stored.push((key, Some((bytes, lease))));
    }
    let changes = stored
        .iter()
        .map(|(key, value)| {
            let change = match value {
                Some((value, lease)) => append::KeyChange::PutWithLease(value, *lease),
                None => append::KeyChange::Delete,
            };
            (key.to_vec(), change)
        })
        .collect();
    let options = append::AppendOptions { bump };
    let has_scheduled_compaction = CompactionState::read(snapshot).scheduled.is_some();
    let empty = MvccAdditions::default();
    let earlier = earlier.map_or(&empty, |earlier| &earlier.records);
    append::append(snapshot, index, &changes, options, earlier)
        .map(|records| AppendedRecords::new(records, index.keys(), has_scheduled_compaction))
        .map_err(|e| match e {
            AppendError::RightEdge(e) => e,
            e => Error::io("append to bucket `key`", io::Error::other(e)),
        })
}

/// Returns the bytes to store for `text` at `key`. The stored ciphertext is reused if it has the
/// same plaintext.
fn value_to_store<'a>(
    snapshot: &'a Snapshot,
    index: &Index,
    key: &[u8],
    text: &'a [u8],
    earlier: Option<&'a AppendedRecords>,
) -> Result<Cow<'a, [u8]>, DecryptError> {
    let base = || index.get(snapshot, index.find(snapshot, key).ok()?);
    let before = earlier
        .and_then(|earlier| earlier.stored(key))
        .unwrap_or_else(|| base().map(|kv| kv.value));
    index.keys().encrypt(key, text, before)
}
