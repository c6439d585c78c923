//! The MVCC records of a database as a list of changes, each linked to the previous one of its key.

use std::borrow::Cow;
use std::collections::HashMap;

use jiff::Timestamp;

use super::authorship::{Authorship, Before, latest_time};
use super::rebuilt::is_guess;
use crate::bolt::{Error, Snapshot};
use crate::etcd::buckets::{KEY_BUCKET, bucket};
use crate::etcd::mvcc::record::Record;
use crate::k8s::encryption::EncryptionKeys;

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
    ///
    /// # Errors
    /// The bucket cannot be reached.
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
        (0..self.links.len())
            .rev()
            .filter_map(|position| Some((position, self.record(position)?)))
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
        self.keys
            .decrypt(key, value)
            .unwrap_or(Cow::Borrowed(value))
    }

    fn before(&self, position: usize) -> Before<'a> {
        let version = self
            .record(position)
            .map_or(NO_VERSION, |record| record.kv.version);
        let Some((previous_position, previous)) = self.previous(position) else {
            return match version {
                FIRST_VERSION => Before::Absent(None),
                _ => Before::Unknown,
            };
        };
        let is_certain = !is_guess(previous.key.revision);
        let follows_deletion = previous.key.is_tombstone && is_certain;
        if version == FIRST_VERSION || version == NO_VERSION && follows_deletion {
            let deleted = if previous.key.is_tombstone {
                self.previous(previous_position)
            } else {
                None
            };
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
