//! The records that a commit appends to bucket `key`.
//!
//! The rules, as etcd 3.4, 3.5 and 3.6 serve the result rightly:
//!
//! 1. Each changed key gets a main revision of its own, in the order of keys. The first is one
//!    above every revision that the database knows, compactions included.
//! 2. A live key keeps create_revision and lease, and its version grows by one.
//! 3. A new or dead key has the new revision as create_revision, and version 1. It has a lease only
//!    if it was moved or copied with it.
//! 4. A deletion is a tombstone. No record is ever removed, so no revision comes back.
//! 5. A later commit of the same edits keeps what earlier commits have appended, and goes on after
//!    it.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::fmt;

use super::index::Index;
use super::record::{KeyValue, Record, RecordError, RecordKey, Revision};
use crate::bolt::snapshot::MAX_LEVELS;
use crate::bolt::{BucketEdit, Edit, Edits, Error, Snapshot, Source};
use crate::etcd::buckets::{KEY_BUCKET, META_BUCKET, bucket};
use crate::etcd::meta::{Compaction, SCHEDULED};

/// What becomes of one key.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum KeyChange<'a> {
    /// It has this value from now on.
    Put(&'a [u8]),
    /// As `Put`; a new key is attached to this lease.
    PutWithLease(&'a [u8], i64),
    /// It is deleted.
    Delete,
}

/// A record that a commit appends.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NewRecord {
    /// Its revision, and whether it is a tombstone.
    pub record: RecordKey,
    /// etcd's key.
    pub key: Vec<u8>,
    /// The whole value of the record.
    pub bytes: Vec<u8>,
}

/// What a commit appends.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Appended {
    /// The records, in the order of revisions.
    pub records: Vec<NewRecord>,
    /// The revision that etcd is to compact at when it starts.
    pub compact_at: Option<i64>,
}

/// Why nothing can be appended.
#[derive(Debug)]
pub enum EditError {
    /// The database has no bucket `key`.
    NotEtcd,
    /// The end of bucket `key` cannot be read, so the last revision is not known.
    RightEdge(Error),
    /// The last element of bucket `key` is no record.
    LastRecord(RecordError),
    /// etcd has no empty key.
    EmptyKey,
    /// The revisions would exceed what a number can hold.
    Exhausted,
    /// The number to raise the revision by must be above zero.
    Bump(i64),
}

impl fmt::Display for EditError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            EditError::NotEtcd => f.write_str("the database has no bucket `key`: it is not etcd's"),
            EditError::RightEdge(e) => {
                write!(
                    f,
                    "the end of bucket `key`, which holds the last revision, is damaged: {e}"
                )
            }
            EditError::LastRecord(e) => {
                write!(f, "the last element of bucket `key` is no record: {e}")
            }
            EditError::EmptyKey => f.write_str("etcd has no empty key"),
            EditError::Exhausted => f.write_str("there are no revisions left above the last one"),
            EditError::Bump(by) => {
                write!(
                    f,
                    "a revision cannot be raised by {by}; give a number above 0"
                )
            }
        }
    }
}

impl std::error::Error for EditError {}

/// How to append.
#[derive(Debug, Clone, Copy, Default)]
pub struct AppendOptions {
    /// Leave so many revisions out before the first new one, and let etcd compact at the last:
    /// clients that saw later revisions than the database holds notice that theirs are gone. What
    /// `etcdutl snapshot restore --bump-revision N --mark-compacted` does.
    pub bump: Option<i64>,
}

/// The records for `changes`, over the base that `index`, the latest one, shows. `earlier` is what
/// former commits of these edits have appended to the same base.
///
/// # Errors
/// Why they cannot be appended.
pub fn append(
    snapshot: &Snapshot,
    index: &Index,
    changes: &BTreeMap<Vec<u8>, KeyChange<'_>>,
    options: AppendOptions,
    earlier: &Appended,
) -> Result<Appended, EditError> {
    if changes.contains_key(&[][..]) {
        return Err(EditError::EmptyKey);
    }
    let before = earlier.records.last();
    let before = before.map_or(0, |record| record.record.revision.main);
    let mut last = last_revision(snapshot)?.max(before);
    let mut appended = earlier.clone();
    let bumped = match options.bump {
        // It was raised by the commit before.
        Some(_) if earlier.compact_at.is_some() => false,
        Some(by) if by < 1 => return Err(EditError::Bump(by)),
        Some(by) => {
            last = last.checked_add(by).ok_or(EditError::Exhausted)?;
            true
        }
        None => false,
    };
    let states = states(earlier);
    for (key, change) in all_changes(snapshot, index, changes, &states) {
        let before = match states.get(key) {
            Some(&state) => state,
            None => live(snapshot, index, key),
        };
        if is_same(before, change) {
            continue;
        }
        last = last.checked_add(1).ok_or(EditError::Exhausted)?;
        appended.records.push(record(key, change, before, last)?);
    }
    if bumped && appended.records.len() == earlier.records.len() {
        // Only a record tells etcd the revision. An empty one is what etcdutl writes, too.
        appended.records.push(NewRecord {
            record: RecordKey {
                revision: Revision::first_of(last),
                is_tombstone: false,
            },
            key: Vec::new(),
            bytes: Vec::new(),
        });
    }
    if bumped || earlier.compact_at.is_some() {
        appended.compact_at = Some(last);
    }
    Ok(appended)
}

/// What earlier commits have made of each key that they changed.
fn states(earlier: &Appended) -> BTreeMap<&[u8], Option<KeyValue<'_>>> {
    let records = earlier
        .records
        .iter()
        .filter(|record| !record.key.is_empty());
    let states = records.map(|record| {
        let kv = KeyValue::from_bytes(&record.bytes).ok();
        let live = kv.filter(|_| !record.record.is_tombstone);
        (&record.key[..], live)
    });
    states.collect()
}

/// The changes, and those that bring back what the base has where an earlier commit changed a key
/// that is not changed any more. In the order of keys.
fn all_changes<'a>(
    snapshot: &'a Snapshot,
    index: &Index,
    changes: &'a BTreeMap<Vec<u8>, KeyChange<'a>>,
    states: &BTreeMap<&'a [u8], Option<KeyValue<'a>>>,
) -> BTreeMap<&'a [u8], KeyChange<'a>> {
    let undone = states.keys().map(|&key| {
        let base = live(snapshot, index, key);
        let put = |kv: KeyValue<'a>| KeyChange::PutWithLease(kv.value, kv.lease);
        (key, base.map_or(KeyChange::Delete, put))
    });
    let mut all: BTreeMap<_, _> = undone.collect();
    all.extend(changes.iter().map(|(key, &change)| (&key[..], change)));
    all
}

fn live<'a>(snapshot: &'a Snapshot, index: &Index, key: &[u8]) -> Option<KeyValue<'a>> {
    index.get(snapshot, index.find(snapshot, key).ok()?)
}

fn is_same(before: Option<KeyValue<'_>>, change: KeyChange<'_>) -> bool {
    match (before, change) {
        (Some(kv), KeyChange::Put(value) | KeyChange::PutWithLease(value, _)) => kv.value == value,
        (None, KeyChange::Delete) => true,
        _ => false,
    }
}

fn record(
    key: &[u8],
    change: KeyChange<'_>,
    before: Option<KeyValue<'_>>,
    main: i64,
) -> Result<NewRecord, EditError> {
    let put = match change {
        KeyChange::Delete => None,
        KeyChange::Put(value) => Some((value, 0)),
        KeyChange::PutWithLease(value, lease) => Some((value, lease)),
    };
    let kv = match put {
        None => KeyValue::tombstone(key),
        Some((value, lease)) => KeyValue {
            key,
            create_revision: before.map_or(main, |kv| kv.create_revision),
            mod_revision: main,
            version: match before {
                Some(kv) => kv.version.checked_add(1).ok_or(EditError::Exhausted)?,
                None => 1,
            },
            value,
            lease: before.map_or(lease, |kv| kv.lease),
        },
    };
    Ok(NewRecord {
        record: RecordKey {
            revision: Revision::first_of(main),
            is_tombstone: change == KeyChange::Delete,
        },
        key: key.to_vec(),
        bytes: kv.to_bytes(),
    })
}

/// The highest main revision that the database knows, of a record or a compaction.
///
/// # Errors
/// The end of bucket `key` is damaged.
pub fn last_revision(snapshot: &Snapshot) -> Result<i64, EditError> {
    let compacted = Compaction::read(snapshot).revision();
    let bucket = bucket(snapshot, KEY_BUCKET).map_err(EditError::RightEdge)?;
    let mut page = bucket
        .ok_or(EditError::NotEtcd)?
        .root_page()
        .map_err(EditError::RightEdge)?;
    for _ in 0..MAX_LEVELS {
        page.verify_order().map_err(EditError::RightEdge)?;
        let Some(last) = page.count().checked_sub(1) else {
            return Ok(compacted); // no record at all
        };
        if page.is_leaf() {
            let element = page.leaf(last).map_err(EditError::RightEdge)?;
            let record = Record::read(&element).map_err(EditError::LastRecord)?;
            return Ok(record.key.revision.main.max(compacted));
        }
        let child = page.child(last).map_err(EditError::RightEdge)?;
        page = snapshot.page(child.pgid).map_err(EditError::RightEdge)?;
    }
    let too_deep = Error::page(page.pgid(), crate::bolt::Damage::TooDeep);
    Err(EditError::RightEdge(too_deep))
}

impl Appended {
    /// First and last main revision; `None` if nothing is appended.
    pub fn revisions(&self) -> Option<(i64, i64)> {
        let main = |record: &NewRecord| record.record.revision.main;
        Some((main(self.records.first()?), main(self.records.last()?)))
    }

    /// As edits of the root bucket.
    pub fn edits(&self) -> Edits<'_> {
        let records = self.records.iter().map(|record| {
            let key = Cow::Owned(record.record.to_bytes());
            Ok((key, Edit::Put(Cow::Borrowed(&record.bytes[..]))))
        });
        let scheduled = self.compact_at.map(|main| {
            let revision = Revision::first_of(main).to_bytes().to_vec();
            Ok((Cow::Borrowed(SCHEDULED), Edit::Put(Cow::Owned(revision))))
        });
        let both = root_edits(Box::new(records), Box::new(scheduled.into_iter()));
        // The first of them is `key`.
        let count = if self.compact_at.is_some() { 2 } else { 1 };
        Box::new(both.take(count))
    }
}

/// Edits of buckets `key` and `meta` as edits of the root.
pub(in crate::etcd) fn root_edits<'a>(key: Edits<'a>, meta: Edits<'a>) -> Edits<'a> {
    let buckets = [(KEY_BUCKET, key), (META_BUCKET, meta)];
    Box::new(buckets.into_iter().map(|(name, edits)| {
        let edit = BucketEdit {
            source: Source::Existing,
            sequence: None,
            edits,
        };
        Ok((Cow::Borrowed(name), Edit::Bucket(edit)))
    }))
}
