//! The live keys at one revision, in the order of keys.
//!
//! etcd keeps its records in the order of revisions and makes an index at each start. So does
//! this: one walk over bucket `key` finds the last record of each key. Only where that record
//! lies is kept, eight bytes a key; key and value are read from the map when they are asked for.

use std::fmt;
use std::hash::{BuildHasher, RandomState};
use std::ops::Range;
use std::sync::Arc;

use hashbrown::HashTable;

use super::key_sort;
use super::plaintext_cache::PlaintextCache;
use super::record::{KeyValue, Record};
use crate::bolt::{Element, Error, Snapshot};
use crate::etcd::buckets::{KEY_BUCKET, bucket};
use crate::etcd::meta::Compaction;
use crate::k8s::encryption::EncryptionKeys;

/// The live keys at one revision.
#[derive(Debug, Clone)]
pub struct Index {
    /// The revision that it shows.
    revision: i64,
    /// Offsets of the elements of bucket `key`, in the order of etcd's keys.
    entries: Vec<u64>,
    /// Records read, up to the revision.
    records: u64,
    /// Elements that are no records, and pages that cannot be read.
    damaged: u64,
    /// What encrypted values hold, as far as there are keys.
    texts: PlaintextCache,
}

/// Why there is no index.
#[derive(Debug)]
pub enum IndexError {
    /// The database has no bucket `key`.
    NotEtcd,
    /// Records of this revision may be gone by compaction.
    Compacted {
        /// The revision asked for.
        asked: i64,
        /// The lowest that can be shown.
        compacted: i64,
    },
    /// There is no such revision yet.
    Future {
        /// The revision asked for.
        asked: i64,
        /// The latest.
        latest: i64,
    },
    /// Bucket `key` cannot be reached.
    Damaged(Error),
}

impl fmt::Display for IndexError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            IndexError::NotEtcd => {
                f.write_str("the database has no bucket `key`: it is not etcd's")
            }
            IndexError::Compacted { asked, compacted } => write!(
                f,
                "revision {asked} has been compacted; the oldest that is left is {compacted}"
            ),
            IndexError::Future { asked, latest } => {
                write!(f, "there is no revision {asked}; the latest is {latest}")
            }
            IndexError::Damaged(e) => write!(f, "bucket `key` cannot be read: {e}"),
        }
    }
}

impl std::error::Error for IndexError {}

impl From<Error> for IndexError {
    fn from(e: Error) -> IndexError {
        IndexError::Damaged(e)
    }
}

/// Says whether a key is to be in an index.
pub type Wanted<'w> = dyn FnMut(&KeyValue<'_>) -> bool + 'w;

impl Index {
    /// The live keys at the latest revision.
    ///
    /// # Errors
    /// Why there is none. A damaged record or page is counted, and all others are indexed.
    pub fn latest(snapshot: &Snapshot) -> Result<Index, IndexError> {
        Index::build(snapshot, None, &mut |_| true)
    }

    /// As [`latest`](Self::latest), with those keys alone that are `wanted`. That is asked of each
    /// record, in the order of revisions. Whoever wants one wants all later ones of the same key.
    ///
    /// # Errors
    /// As there.
    pub fn latest_of(snapshot: &Snapshot, wanted: &mut Wanted<'_>) -> Result<Index, IndexError> {
        Index::build(snapshot, None, wanted)
    }

    /// The live keys at an older revision.
    ///
    /// # Errors
    /// As [`latest`](Self::latest); and where the revision is compacted or not made yet.
    pub fn at(snapshot: &Snapshot, revision: i64) -> Result<Index, IndexError> {
        Index::build(snapshot, Some(revision), &mut |_| true)
    }

    fn build(
        snapshot: &Snapshot,
        asked: Option<i64>,
        wanted: &mut Wanted<'_>,
    ) -> Result<Index, IndexError> {
        let compaction = Compaction::read(snapshot);
        if let Some(asked) = asked
            && let Some(compacted) = compaction.lowest_shown()
            && asked < compacted
        {
            return Err(IndexError::Compacted { asked, compacted });
        }
        let key_bucket = bucket(snapshot, KEY_BUCKET)?.ok_or(IndexError::NotEtcd)?;
        let mut latest = Latest::new();
        let (mut records, mut damaged, mut highest) = (0, 0, compaction.revision());
        let mut is_complete = true;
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
                is_complete = false;
                break;
            }
            records += 1;
            highest = highest.max(main);
            if wanted(&record.kv) {
                latest.put(&element, &record);
            }
        }
        if let Some(asked) = asked
            && is_complete
            && asked > highest
        {
            let latest = highest;
            return Err(IndexError::Future { asked, latest });
        }
        Ok(Index {
            revision: asked.unwrap_or(highest),
            entries: latest.in_order(snapshot),
            records,
            damaged,
            texts: PlaintextCache::default(),
        })
    }

    /// The same with these keys: where one opens a value, its text stands for it.
    pub fn with_keys(mut self, snapshot: &Snapshot, keys: &Arc<EncryptionKeys>) -> Index {
        let all = self.entries.iter();
        let all = all.filter_map(|&offset| Some((offset, read_at(snapshot, offset)?)));
        self.texts = PlaintextCache::of(Arc::clone(keys), all);
        self
    }

    /// The keys that encrypted values are read with.
    pub fn keys(&self) -> &Arc<EncryptionKeys> {
        self.texts.keys()
    }

    /// The revision that is shown.
    pub fn revision(&self) -> i64 {
        self.revision
    }

    /// Number of live keys.
    pub fn len(&self) -> usize {
        self.entries.len()
    }

    /// Whether there is no live key.
    pub fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }

    /// Number of records up to the revision, those of dead and superseded keys among them.
    pub fn records(&self) -> u64 {
        self.records
    }

    /// Number of elements that are no records, and of pages that cannot be read. Keys may be
    /// missing, or shown as they were before.
    pub fn damaged(&self) -> u64 {
        self.damaged
    }

    /// The key at `position`, with its value as it is stored; `None` past the end, and where the
    /// file has been damaged since the index was made.
    pub fn get<'a>(&self, snapshot: &'a Snapshot, position: usize) -> Option<KeyValue<'a>> {
        let &offset = self.entries.get(position)?;
        read_at(snapshot, offset)
    }

    /// As [`get`](Self::get), with the text of an encrypted value if a key opens it.
    pub fn read<'a>(&'a self, snapshot: &'a Snapshot, position: usize) -> Option<KeyValue<'a>> {
        let &offset = self.entries.get(position)?;
        Some(self.opened(offset, read_at(snapshot, offset)?))
    }

    /// The record at `offset`, of a live key, as [`read`](Self::read) returns it.
    pub fn opened<'a>(&'a self, offset: u64, kv: KeyValue<'a>) -> KeyValue<'a> {
        self.texts.open(offset, kv)
    }

    /// Where the record of the key at `position` lies in the file; `None` past the end.
    pub fn offset(&self, position: usize) -> Option<u64> {
        self.entries.get(position).copied()
    }

    /// All live keys, in order.
    pub fn iter<'a>(&'a self, snapshot: &'a Snapshot) -> impl Iterator<Item = KeyValue<'a>> + 'a {
        self.entries
            .iter()
            .filter_map(|&offset| read_at(snapshot, offset))
    }

    /// Where the records of the live keys lie in the file, in the order of keys.
    pub(in crate::etcd) fn into_offsets(self) -> Vec<u64> {
        self.entries
    }

    /// Position of `key`; if it is not live, the position where it would be.
    ///
    /// # Errors
    /// The key is not live.
    pub fn find(&self, snapshot: &Snapshot, key: &[u8]) -> Result<usize, usize> {
        self.entries
            .binary_search_by(|&offset| key_at(snapshot, offset).cmp(key))
    }

    /// Positions of the keys that start with `prefix`.
    pub fn range(&self, snapshot: &Snapshot, prefix: &[u8]) -> Range<usize> {
        let start = self
            .entries
            .partition_point(|&offset| key_at(snapshot, offset) < prefix);
        start..self.end_of(snapshot, start, prefix)
    }

    /// First position from `start` on whose key does not start with `prefix`. The keys before
    /// that must all start with it. Fast where there are few.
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

/// The key of the record at `offset`; empty where it cannot be read any more.
fn key_at(snapshot: &Snapshot, offset: u64) -> &[u8] {
    read_at(snapshot, offset).map_or(&[], |kv| kv.key)
}

/// The last record of each key, while records are read.
///
/// Keys are told apart by 128 bits of keyed hashes. To compare the keys themselves, which lie all
/// over the file, would take longer than everything else.
struct Latest {
    table: HashTable<Last>,
    hashers: [RandomState; 2],
}

struct Last {
    hash: [u64; 2],
    offset: u64,
    is_tombstone: bool,
}

impl Latest {
    fn new() -> Latest {
        Latest {
            table: HashTable::new(),
            hashers: [RandomState::new(), RandomState::new()],
        }
    }

    fn put(&mut self, element: &Element<'_>, record: &Record<'_>) {
        let key = record.kv.key;
        // `etcdutl snapshot restore --bump-revision` leaves such a record; no client sees it.
        if key.is_empty() {
            return;
        }
        let hash = self.hashers.each_ref().map(|hasher| hasher.hash_one(key));
        let last = Last {
            hash,
            offset: element.offset,
            is_tombstone: record.key.is_tombstone,
        };
        self.table
            .entry(hash[0], |last| last.hash == hash, |last| last.hash[0])
            .insert(last);
    }

    /// The offsets of the live keys, in the order of keys.
    fn in_order(self, snapshot: &Snapshot) -> Vec<u64> {
        let live = self.table.into_iter().filter(|last| !last.is_tombstone);
        let mut keys: Vec<_> = live
            .map(|last| (key_at(snapshot, last.offset), last.offset))
            .collect();
        key_sort::sort(&mut keys);
        keys.into_iter().map(|(_, offset)| offset).collect()
    }
}
