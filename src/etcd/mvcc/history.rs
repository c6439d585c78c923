//! The MVCC history of keys: their changes, who made them, and when keys were deleted.

use std::borrow::Cow;
use std::collections::{BTreeMap, HashMap, HashSet};

use jiff::Timestamp;

use super::authorship::{Authorship, Before, latest_time};
use super::record::{KeyValue, Record};
use crate::bolt::{Error, Snapshot};
use crate::etcd::buckets::{KEY_BUCKET, bucket};
use crate::etcd::meta::CompactionState;
use crate::etcd::revision::Revision;
use crate::k8s::deletion_mark::is_marked;
use crate::k8s::encryption::EncryptionKeys;

/// The number of revisions that are tried as [`Deleted::before`].
const MAX_CANDIDATES: usize = 8;

/// The deletion of one or more keys.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Deleted {
    /// The main revision of the last deletion.
    pub revision: i64,
    /// A revision that shows a deleted value: if possible the one just before the first deletion.
    pub before: Option<i64>,
    /// The history has a value of one of the keys, even if no revision shows it.
    pub has_value: bool,
    /// The last deletion is a guess (see [`is_guess`]).
    pub is_guess: bool,
}

/// Finds the last deletions, up to `revision`, of the keys that `matches_key` selects. Returns
/// `None` if there are none, or if one of the keys was put afterwards. `is_known` returns true if
/// the value of a key at a revision is certain. Scans all of bucket `key`.
///
/// For example, a key is put at revision 10, marked at 20 and deleted at 25. The result has
/// `revision` 25 and `before` 19. If the value is encrypted, the mark is not visible and counts as
/// an ordinary put. `before` is then 24, at which the object is already terminating.
pub fn deleted(
    snapshot: &Snapshot,
    matches_key: impl Fn(&[u8]) -> bool,
    revision: i64,
    is_known: impl Fn(&[u8], i64) -> bool,
) -> Option<Deleted> {
    let keys = versions(snapshot, matches_key);
    let mut changes: Vec<_> =
        keys.values().flatten().filter(|one| one.revision.main <= revision).collect();
    changes.sort_unstable_by_key(|change| change.revision);
    let last_put = changes.iter().rposition(|change| !is_part_of_deletion(change));
    let deletions = changes.get(last_put.map_or(0, |put| put + 1)..)?;
    let first = deletions.first()?;
    let last = deletions.last()?;

    let oldest_revision = CompactionState::read(snapshot).compact_revision().unwrap_or(0);
    // The revision before the deletion may be uncertain, or have a value that is older than the
    // WAL. So the revisions of the last put and of the marks are candidates too.
    let puts = changes
        .iter()
        .skip(last_put.unwrap_or(0))
        .filter(|put| !put.is_tombstone)
        .map(|put| put.revision.main);
    let candidates = [first.revision.main.saturating_sub(1)]
        .into_iter()
        .chain(puts)
        .take(MAX_CANDIDATES)
        .map(|revision| revision.max(oldest_revision));
    let before =
        candidates.filter(|&candidate| candidate < last.revision.main).find(|&candidate| {
            keys.iter().any(|(key, versions)| {
                has_value_at(versions, candidate) && is_known(key, candidate)
            })
        });
    Some(Deleted {
        revision: last.revision.main,
        before,
        has_value: changes.iter().any(|change| !change.is_tombstone),
        is_guess: last.is_guess(),
    })
}

/// Returns true for a tombstone or a deletion mark. kube-apiserver first marks some objects, and
/// deletes them once their finalizers have run.
fn is_part_of_deletion(change: &KeyVersion<'_>) -> bool {
    change.is_tombstone || is_marked(change.kv.value)
}

/// Returns true if the last of a key's `versions` up to `revision` is a put, and is not a guess.
fn has_value_at(versions: &[KeyVersion<'_>], revision: i64) -> bool {
    let end = versions.partition_point(|version| version.revision.main <= revision);
    versions[..end].last().is_some_and(|last| !last.is_tombstone && !last.is_guess())
}

// The MVCC records of a database as a list of changes, each linked to the previous one of its key.

/// The number of records that are decoded to learn how time advanced. Decoding all is too slow.
const TIME_SAMPLES: usize = 512;

/// The version of a put that creates its key.
const FIRST_VERSION: i64 = 1;
/// The version of a tombstone, and of a put whose version is unknown.
const NO_VERSION: i64 = 0;

/// All changes in revision order. A change is identified by its position in that order.
pub struct ChangeList<'a> {
    snapshot: &'a Snapshot,
    /// The keys for the timestamps and managers in encrypted objects.
    keys: &'a EncryptionKeys,
    links: Vec<Link>,
    /// For every `stride`th position, the latest time that the samples before it show.
    floors: Vec<Option<Timestamp>>,
    stride: usize,
    /// Timestamps after this one are wrong, and say nothing about other changes.
    now: Timestamp,
    /// The number of pages and records that cannot be read.
    pub damaged: u64,
}

struct Link {
    /// The record's offset in the file.
    offset: u64,
    /// The position of the previous change of the same key.
    previous: Option<usize>,
    /// The position of the previous put of any key.
    previous_put: Option<usize>,
}

impl<'a> ChangeList<'a> {
    /// Reads bucket `key`.
    pub fn read(
        snapshot: &'a Snapshot,
        keys: &'a EncryptionKeys,
        now: Timestamp,
    ) -> Result<ChangeList<'a>, Error> {
        let mut links = Vec::new();
        let mut damaged = 0;
        let mut last_position_by_key: HashMap<&[u8], usize> = HashMap::new();
        let mut previous_put = None;
        let elements = bucket(snapshot, KEY_BUCKET)?.into_iter();
        for element in elements.flat_map(|bucket| bucket.iter()) {
            let Ok(element) = element else {
                damaged += 1;
                continue;
            };
            let Ok(record) = Record::read(&element) else {
                damaged += 1;
                continue;
            };
            // A restore with a revision bump leaves a record without a key.
            if record.kv.key.is_empty() {
                continue;
            }
            let position = links.len();
            links.push(Link {
                offset: element.offset,
                previous: last_position_by_key.insert(record.kv.key, position),
                previous_put,
            });
            if !record.key.is_tombstone {
                previous_put = Some(position);
            }
        }
        let mut changes = ChangeList {
            snapshot,
            keys,
            stride: links.len().div_ceil(TIME_SAMPLES).max(1),
            links,
            floors: Vec::new(),
            now,
            damaged,
        };
        let mut floor = None;
        for position in (0..changes.links.len()).step_by(changes.stride) {
            floor = floor.max(changes.time_of_previous_put(position));
            changes.floors.push(floor);
        }
        Ok(changes)
    }

    /// Returns the changes with their positions, newest first.
    pub fn newest_first(&self) -> impl Iterator<Item = (usize, Record<'a>)> + '_ {
        (0..self.links.len()).rev().filter_map(|position| Some((position, self.record(position)?)))
    }

    /// Returns the value that the change at `position` replaced, which is empty if the key did not
    /// exist. Returns `None` if the value is unknown.
    pub fn replaced_value(&self, position: usize) -> Option<&'a [u8]> {
        match self.before(position) {
            Before::Value(value) => Some(value),
            Before::Absent(_) => Some(&[]),
            Before::Unknown => None,
        }
    }

    /// Returns who made the change at `position`, and when.
    pub fn authorship(&self, position: usize) -> Authorship {
        let floor = self
            .floors
            .get(position / self.stride)
            .copied()
            .flatten()
            .max(self.time_of_previous_put(position));
        let Some(Record { kv, .. }) = self.record(position).filter(|put| !put.key.is_tombstone)
        else {
            return Authorship::after(floor);
        };
        let old;
        let before = match self.before(position) {
            Before::Value(value) => {
                old = self.plaintext(kv.key, value);
                Before::Value(&old)
            }
            Before::Absent(Some(value)) => {
                old = self.plaintext(kv.key, value);
                Before::Absent(Some(&old))
            }
            before => before,
        };
        Authorship::of_put(&self.plaintext(kv.key, kv.value), &before, floor)
    }

    /// Returns the authorship of a write that follows all changes. `value` is `None` for a
    /// deletion.
    pub fn authorship_of_later(&self, key: &[u8], value: Option<&[u8]>) -> Authorship {
        let floor = self.floors.last().copied().flatten();
        match value {
            Some(value) => Authorship::of_put(&self.plaintext(key, value), &Before::Unknown, floor),
            None => Authorship::after(floor),
        }
    }

    fn plaintext<'v>(&self, key: &[u8], value: &'v [u8]) -> Cow<'v, [u8]> {
        self.keys.decrypt(key, value).unwrap_or(Cow::Borrowed(value))
    }

    fn before(&self, position: usize) -> Before<'a> {
        let version = self.record(position).map_or(NO_VERSION, |record| record.kv.version);
        let Some((previous_position, previous)) = self.previous(position) else {
            return match version {
                FIRST_VERSION => Before::Absent(None),
                _ => Before::Unknown,
            };
        };
        let is_certain = !is_guess(previous.key.revision);
        let follows_deletion = previous.key.is_tombstone && is_certain;
        if version == FIRST_VERSION || version == NO_VERSION && follows_deletion {
            let deleted =
                if previous.key.is_tombstone { self.previous(previous_position) } else { None };
            return Before::Absent(deleted.map(|(_, deleted)| deleted.kv.value));
        }
        // A damaged page can hide the changes in between.
        let is_adjacent = match (version, previous.kv.version) {
            (NO_VERSION, _) | (_, NO_VERSION) => self.damaged == 0,
            (version, previous) => previous.checked_add(1) == Some(version),
        };
        if is_certain && is_adjacent && !previous.key.is_tombstone {
            Before::Value(previous.kv.value)
        } else {
            Before::Unknown
        }
    }

    fn previous(&self, position: usize) -> Option<(usize, Record<'a>)> {
        let previous = self.links.get(position)?.previous?;
        Some((previous, self.record(previous)?))
    }

    fn time_of_previous_put(&self, position: usize) -> Option<Timestamp> {
        let put = self.record(self.links.get(position)?.previous_put?)?;
        latest_time(&self.plaintext(put.kv.key, put.kv.value)).filter(|&time| time <= self.now)
    }

    fn record(&self, position: usize) -> Option<Record<'a>> {
        let element = self.snapshot.element_at(self.links.get(position)?.offset);
        Record::read(&element.ok()?).ok()
    }
}

// The MVCC records of selected keys, grouped by key.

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
fn versions(snapshot: &Snapshot, is_selected: impl Fn(&[u8]) -> bool) -> Versions<'_> {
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

// Marks on the MVCC records that were rebuilt from the WAL (`wal::history`).

/// Records that are rebuilt from the WAL have sub revisions from this one on if their order within
/// the revision is unknown. etcd itself never gets near it.
pub const UNORDERED_SUB: i64 = 1 << 32;
/// Rebuilt records have sub revisions from this one on if they are guesses: the request may have
/// failed, or have created another revision.
pub const GUESSED_SUB: i64 = 1 << 33;

/// Returns true for the revision of a rebuilt record that is a guess.
pub fn is_guess(revision: Revision) -> bool {
    revision.sub >= GUESSED_SUB
}
