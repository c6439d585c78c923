//! The key index: the live keys at one revision, in key order.
//!
//! Bucket `key` is sorted by revision, so etcd builds an in-memory index at each start. This module
//! does the same: one scan finds the last MVCC record of each key. The index stores only the file
//! offset of that record, eight bytes per key, and reads keys and values from the memory map on
//! demand.

use std::hash::{BuildHasher, RandomState};
use std::ops::Range;
use std::sync::Arc;

use hashbrown::HashTable;
use hashbrown::hash_table::Entry;

use super::plaintext_cache::PlaintextCache;
use super::record::{KeyValue, Record};
use crate::bolt::{Element, Error, Snapshot};
use crate::etcd::buckets::{KEY_BUCKET, bucket};
use crate::etcd::meta::CompactionState;
use crate::k8s::encryption::EncryptionKeys;

/// The live keys at one revision.
#[derive(Debug, Clone)]
pub struct Index {
    revision: i64,
    /// The file offsets of the live keys' records, sorted by etcd key.
    entries: Vec<u64>,
    /// The positions in `entries` of the keys that are also directories, ascending.
    directories: Vec<usize>,
    /// The number of records up to the revision.
    records: u64,
    /// The number of malformed records and unreadable pages.
    damaged: u64,
    /// The plaintexts of the encrypted values that the keyring can decrypt.
    plaintexts: PlaintextCache,
}

/// An error from building the MVCC index.
#[derive(Debug, thiserror::Error)]
pub enum IndexError {
    /// The database has no bucket `key`.
    #[error("the database has no bucket `key`: it is not etcd's")]
    NotEtcd,
    /// The revision is older than the last compaction.
    #[error("revision {asked} has been compacted; the oldest that is left is {compacted}")]
    Compacted {
        /// The requested revision.
        asked: i64,
        /// The oldest revision that can be read.
        compacted: i64,
    },
    /// The revision does not exist yet.
    #[error("there is no revision {asked}; the latest is {latest}")]
    Future {
        /// The requested revision.
        asked: i64,
        /// The current revision.
        latest: i64,
    },
    /// A page on the path to bucket `key` is damaged.
    #[error("bucket `key` cannot be read: {0}")]
    Damaged(#[from] Error),
}

/// A filter that selects the keys of an index.
pub type Wanted<'w> = dyn FnMut(&KeyValue<'_>) -> bool + 'w;

impl Index {
    /// Indexes the live keys at the latest revision.
    ///
    /// # Errors
    /// Bucket `key` is missing or unreachable. Damaged records and pages inside it are only
    /// counted.
    pub fn latest(snapshot: &Snapshot) -> Result<Index, IndexError> {
        Index::build(snapshot, None, &mut |_| true)
    }

    /// Like [`latest`](Self::latest), for the keys that `wanted` selects. The filter is called for
    /// each record in revision order. Once it accepts a record, it must accept all later records of
    /// that key.
    ///
    /// # Errors
    /// As for [`latest`](Self::latest).
    pub fn latest_of(snapshot: &Snapshot, wanted: &mut Wanted<'_>) -> Result<Index, IndexError> {
        Index::build(snapshot, None, wanted)
    }

    /// Indexes the live keys at an older revision.
    ///
    /// # Errors
    /// As for [`latest`](Self::latest); or the revision is compacted or in the future.
    pub fn at(snapshot: &Snapshot, revision: i64) -> Result<Index, IndexError> {
        Index::build(snapshot, Some(revision), &mut |_| true)
    }

    fn build(
        snapshot: &Snapshot,
        asked: Option<i64>,
        wanted: &mut Wanted<'_>,
    ) -> Result<Index, IndexError> {
        let compaction = CompactionState::read(snapshot);
        if let Some(asked) = asked
            && let Some(compacted) = compaction.compact_revision()
            && asked < compacted
        {
            return Err(IndexError::Compacted { asked, compacted });
        }
        let key_bucket = bucket(snapshot, KEY_BUCKET)?.ok_or(IndexError::NotEtcd)?;
        let mut last_records = LastRecords::new(snapshot);
        let mut records = 0;
        let mut damaged = 0;
        let mut highest_revision = compaction.revision();
        let mut has_read_all = true;
        for element in key_bucket.iter() {
            let Ok(element) = element else {
                damaged += 1;
                continue;
            };
            let Ok(record) = Record::read(&element) else {
                damaged += 1;
                continue;
            };
            let main = record.key.revision.main;
            if asked.is_some_and(|asked| main > asked) {
                has_read_all = false;
                break;
            }
            records += 1;
            highest_revision = highest_revision.max(main);
            if wanted(&record.kv) {
                last_records.put(&element, &record);
            }
        }
        if let Some(asked) = asked
            && has_read_all
            && asked > highest_revision
        {
            return Err(IndexError::Future { asked, latest: highest_revision });
        }
        let keys = last_records.take_sorted();
        Ok(Index {
            revision: asked.unwrap_or(highest_revision),
            entries: keys.iter().map(|&(_, offset)| offset).collect(),
            directories: directory_positions(&keys),
            records,
            damaged,
            plaintexts: PlaintextCache::default(),
        })
    }

    /// Sets the keyring with which [`read`](Self::read) decrypts values.
    pub fn with_keys(mut self, snapshot: &Snapshot, keys: &Arc<EncryptionKeys>) -> Index {
        // In file order, each page is read from the disk at most once.
        let mut offsets = if keys.is_empty() { Vec::new() } else { self.entries.clone() };
        offsets.sort_unstable();
        self.plaintexts = PlaintextCache::new(Arc::clone(keys), read_all(snapshot, &offsets));
        self
    }

    /// Returns the keyring for encrypted values.
    pub fn keys(&self) -> &Arc<EncryptionKeys> {
        self.plaintexts.keys()
    }

    /// Returns the revision of the index.
    pub fn revision(&self) -> i64 {
        self.revision
    }

    /// Returns the number of live keys.
    pub fn len(&self) -> usize {
        self.entries.len()
    }

    /// Returns true if there are no live keys.
    pub fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }

    /// Returns the number of records up to the revision, including superseded ones and tombstones.
    pub fn records(&self) -> u64 {
        self.records
    }

    /// Returns the number of malformed records and unreadable pages. If there are any, keys may be
    /// missing or stale.
    pub fn damaged(&self) -> u64 {
        self.damaged
    }

    /// Returns the key at `position` with its stored value; `None` past the end, or if the file was
    /// damaged after the index was built.
    pub fn get<'a>(&self, snapshot: &'a Snapshot, position: usize) -> Option<KeyValue<'a>> {
        let &offset = self.entries.get(position)?;
        read_at(snapshot, offset)
    }

    /// Like [`get`](Self::get), but decrypts the value if the keyring can.
    pub fn read<'a>(&'a self, snapshot: &'a Snapshot, position: usize) -> Option<KeyValue<'a>> {
        let &offset = self.entries.get(position)?;
        Some(self.decrypted(offset, read_at(snapshot, offset)?))
    }

    /// Decrypts the value of `kv`, the record of a live key at `offset`, if the keyring can.
    pub fn decrypted<'a>(&'a self, offset: u64, kv: KeyValue<'a>) -> KeyValue<'a> {
        self.plaintexts.decrypt(offset, kv)
    }

    /// Returns the file offset of the record at `position`; `None` past the end.
    pub fn offset(&self, position: usize) -> Option<u64> {
        self.entries.get(position).copied()
    }

    /// Returns the positions of the keys that are also directories, as `/a` is with `/a/b`, in
    /// ascending order.
    pub fn directories(&self) -> &[usize] {
        &self.directories
    }

    /// Iterates over the live keys in order.
    pub fn iter<'a>(&'a self, snapshot: &'a Snapshot) -> impl Iterator<Item = KeyValue<'a>> + 'a {
        read_all(snapshot, &self.entries).map(|(_, kv)| kv)
    }

    /// Returns the file offsets of the live keys' records, in key order.
    pub(in crate::etcd) fn into_offsets(self) -> Vec<u64> {
        self.entries
    }

    /// Returns the position of `key`.
    ///
    /// # Errors
    /// The key is not live. The error holds the position at which it would be inserted.
    pub fn find(&self, snapshot: &Snapshot, key: &[u8]) -> Result<usize, usize> {
        self.entries.binary_search_by(|&offset| key_at(snapshot, offset).cmp(key))
    }

    /// Returns the position of the record at the file offset `offset`, if its key is live.
    pub fn position_of(&self, snapshot: &Snapshot, offset: u64) -> Option<usize> {
        let found = read_at(snapshot, offset).and_then(|kv| self.find(snapshot, kv.key).ok());
        // After a truncation of the file, the keys of lost records mislead the binary search.
        found.or_else(|| self.entries.iter().position(|&entry| entry == offset))
    }

    /// Returns the positions of the keys that start with `prefix`.
    pub fn range(&self, snapshot: &Snapshot, prefix: &[u8]) -> Range<usize> {
        let start = self.entries.partition_point(|&offset| key_at(snapshot, offset) < prefix);
        start..self.end_of(snapshot, start, prefix)
    }

    /// Returns the first position from `start` on whose key lacks `prefix`. The keys with the
    /// prefix must begin at `start`. The time is logarithmic in their number.
    pub fn end_of(&self, snapshot: &Snapshot, start: usize, prefix: &[u8]) -> usize {
        let rest = self.entries.get(start..).unwrap_or_default();
        let is_inside = |&offset: &u64| key_at(snapshot, offset).starts_with(prefix);
        // Gallop to a position outside, then search between the last two.
        let mut reach = 1;
        while rest.get(reach - 1).is_some_and(is_inside) {
            reach *= 2;
        }
        let from = reach / 2;
        let to = reach.min(rest.len());
        let between = rest.get(from..to).unwrap_or_default();
        start + from + between.partition_point(is_inside)
    }
}

fn read_at(snapshot: &Snapshot, offset: u64) -> Option<KeyValue<'_>> {
    KeyValue::from_bytes(snapshot.element_at(offset).ok()?.value).ok()
}

/// Iterates over the readable records at `offsets`, each with its offset.
fn read_all<'a>(
    snapshot: &'a Snapshot,
    offsets: &'a [u64],
) -> impl Iterator<Item = (u64, KeyValue<'a>)> {
    let elements = snapshot.elements_at(offsets).flatten();
    elements.filter_map(|element| Some((element.offset, KeyValue::from_bytes(element.value).ok()?)))
}

/// Returns the key of the record at `offset`; empty if the record is no longer readable.
fn key_at(snapshot: &Snapshot, offset: u64) -> &[u8] {
    read_at(snapshot, offset).map_or(&[], |kv| kv.key)
}

/// The last record of each key, during the scan.
///
/// The keys are copied. They are scattered over the file, which may be larger than memory, so each
/// comparison in place could be a read from the disk.
struct LastRecords<'a> {
    table: HashTable<LastRecord>,
    hasher: RandomState,
    keys: KeyCopies<'a>,
}

struct LastRecord {
    hash: u64,
    offset: u64,
    /// The position and the length of the key in [`KeyCopies`]. The length is 0 without a copy.
    key_start: usize,
    key_len: u16,
    is_tombstone: bool,
}

/// The keys of the [`LastRecords`], one after the other.
struct KeyCopies<'a> {
    bytes: Vec<u8>,
    snapshot: &'a Snapshot,
}

impl KeyCopies<'_> {
    /// Longer keys are read in place, so that each record takes a bounded amount of memory.
    const MAX_LEN: usize = 1024;

    fn get(&self, last: &LastRecord) -> &[u8] {
        match last.key_len {
            0 => key_at(self.snapshot, last.offset),
            len => &self.bytes[last.key_start..][..usize::from(len)],
        }
    }
}

impl<'a> LastRecords<'a> {
    fn new(snapshot: &'a Snapshot) -> LastRecords<'a> {
        let keys = KeyCopies { bytes: Vec::new(), snapshot };
        LastRecords { table: HashTable::new(), hasher: RandomState::new(), keys }
    }

    fn put(&mut self, element: &Element<'_>, record: &Record<'_>) {
        let key = record.kv.key;
        // `etcdutl snapshot restore --bump-revision` leaves such a record; no client sees it.
        if key.is_empty() {
            return;
        }
        let hash = self.hasher.hash_one(key);
        let (offset, is_tombstone) = (element.offset, record.key.is_tombstone);
        let is_same = |last: &LastRecord| last.hash == hash && self.keys.get(last) == key;
        match self.table.entry(hash, is_same, |last| last.hash) {
            Entry::Occupied(mut entry) => {
                let last = entry.get_mut();
                *last = LastRecord { offset, is_tombstone, ..*last };
            }
            Entry::Vacant(entry) => {
                let copy = if key.len() <= KeyCopies::MAX_LEN { key } else { &[] };
                let (key_start, key_len) = (self.keys.bytes.len(), copy.len() as u16);
                self.keys.bytes.extend_from_slice(copy);
                entry.insert(LastRecord { hash, offset, key_start, key_len, is_tombstone });
            }
        }
    }

    /// Returns the live keys with the offsets of their records, in key order. Empties the table.
    fn take_sorted(&mut self) -> Vec<(&[u8], u64)> {
        let mut keys: Vec<_> = std::mem::take(&mut self.table)
            .into_iter()
            .filter(|last| !last.is_tombstone)
            .map(|last| (self.keys.get(&last), last.offset))
            .collect();
        sort_keys(&mut keys);
        keys
    }
}

/// Returns the positions of the sorted `keys` that are also directories, as `/a` is with `/a/b`.
fn directory_positions(keys: &[(&[u8], u64)]) -> Vec<usize> {
    let is_directory = |&position: &usize| {
        let (key, _) = keys[position];
        // All keys that start with this one come right after it.
        let later = &keys[position + 1..];
        if !later.first().is_some_and(|(next, _)| next.starts_with(key)) {
            return false;
        }
        let directory = [key, b"/"].concat();
        let first = later.partition_point(|&(other, _)| other < &directory[..]);
        later.get(first).is_some_and(|(found, _)| found.starts_with(&directory))
    };
    (0..keys.len()).filter(is_directory).collect()
}

// Sorts the keys of the MVCC index, which are paths with long common prefixes.

/// The number of bytes that are compared at once.
const PIECE_LEN: usize = 8;
/// Keys with a common prefix of this length are compared as a whole.
const MAX_PREFIX_LEN: usize = 256;

#[derive(Clone, Copy)]
struct SortEntry<'a> {
    /// A copy of the bytes of `key` that the current pass compares.
    piece: u64,
    key: &'a [u8],
    number: u64,
}

/// Sorts by key, and equal keys by their numbers.
///
/// The keys are scattered in memory, so each direct comparison would be a cache miss. Instead the
/// next eight bytes of each key are copied, and the copies are sorted.
fn sort_keys(keys: &mut [(&[u8], u64)]) {
    let mut entries: Vec<_> =
        keys.iter().map(|&(key, number)| SortEntry { piece: 0, key, number }).collect();
    sort_from(&mut entries, 0);
    for (sorted, entry) in keys.iter_mut().zip(&entries) {
        *sorted = (entry.key, entry.number);
    }
}

/// Sorts keys whose first `start` bytes are equal.
fn sort_from(entries: &mut [SortEntry<'_>], start: usize) {
    const MAX_DIRECT_SORT: usize = 8;
    if entries.len() <= MAX_DIRECT_SORT || start >= MAX_PREFIX_LEN {
        entries.sort_unstable_by_key(|entry| (entry.key, entry.number));
        return;
    }
    for entry in entries.iter_mut() {
        entry.piece = piece_at(entry.key, start);
    }
    entries.sort_unstable_by_key(|entry| entry.piece);
    for ties in entries.chunk_by_mut(|one, other| one.piece == other.piece) {
        if ties.len() > 1 {
            sort_from(ties, start + PIECE_LEN);
        }
    }
}

/// Returns eight bytes of `key` from `start` on as a big-endian number, padded with zeros. Keys
/// that differ only in trailing zeros are eventually compared as a whole.
fn piece_at(key: &[u8], start: usize) -> u64 {
    let rest = key.get(start..).unwrap_or_default();
    if let Some(piece) = rest.first_chunk::<PIECE_LEN>() {
        return u64::from_be_bytes(*piece);
    }
    let mut piece = [0; PIECE_LEN];
    for (to, byte) in piece.iter_mut().zip(rest) {
        *to = *byte;
    }
    u64::from_be_bytes(piece)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::splitmix::Rng;

    #[test]
    fn keys_are_in_the_order_of_their_bytes() {
        let mut rng = Rng::new(1);
        let starts = ["", "/registry/pods/", &"x".repeat(MAX_PREFIX_LEN - 3), &"y".repeat(1000)];
        let keys: Vec<Vec<u8>> = (0..5000)
            .map(|_| {
                let start = rng.pick(&starts).as_bytes().to_vec();
                let end = (0..rng.below(20)).map(|_| *rng.pick(b"\0\x01/a\xff"));
                start.into_iter().chain(end).collect()
            })
            .collect();
        let mut sorted: Vec<(&[u8], u64)> =
            (0..).zip(&keys).map(|(n, key)| (&key[..], n)).collect();
        sort_keys(&mut sorted);
        let mut expected: Vec<(&[u8], u64)> =
            (0..).zip(&keys).map(|(n, key)| (&key[..], n)).collect();
        expected.sort();
        assert_eq!(sorted, expected);
    }
}
