//! The keys of a join, arranged so that a request on a range costs no more than it cost etcd.
//!
//! A job queue deletes one prefix again and again. Visiting every key that ever had the prefix
//! would take quadratic time. So a deleted key is *parked*: requests on ranges pass it over until a
//! request names it, one of its records comes into the past, or the evidence for all keys changes.
//!
//! **Invariant.** A parked key is absent, or is unknown and probably absent. Another deletion
//! changes neither state. The exception is a certain deletion of an unknown key, which unparks it.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, BinaryHeap};

use super::joined_key::{JoinedKey, KeyRequest, MissedDeletions, WalPoint};
use super::records::PageRecord;
use crate::etcd::wal::answer::Answer;
use crate::etcd::wal::key_state::KeyState;
use crate::etcd::wal::request::KeyRange;

/// Keys by name.
pub type KeyMap<'p, 'a> = BTreeMap<&'a [u8], JoinedKey<'p, 'a>>;

/// All keys that a record or a request has named.
#[derive(Default)]
pub struct JoinedKeys<'p, 'a> {
    active: KeyMap<'p, 'a>,
    parked: KeyMap<'p, 'a>,
    /// The parked keys whose state is unknown.
    undecided: BTreeSet<&'a [u8]>,
    /// The revision of the next record of each parked key that has one. Unparking a single key
    /// leaves its entry here.
    next_records: BinaryHeap<Reverse<(i64, &'a [u8])>>,
    missed_deletions: MissedDeletions,
    /// The point at which the last key was parked.
    parked_at: Option<WalPoint>,
}

impl<'p, 'a> JoinedKeys<'p, 'a> {
    /// Creates the keys of `by_key`, which is sorted by key and revision, before their records.
    pub fn before(by_key: &'p [&'p PageRecord<'a>]) -> Self {
        let keys = by_key
            .chunk_by(|a, b| a.record.kv.key == b.record.kv.key)
            .map(|records| (records[0].record.kv.key, JoinedKey::before(records)));
        JoinedKeys {
            active: keys.collect(),
            ..JoinedKeys::default()
        }
    }

    /// Returns the key `name`, which is created if nothing has named it yet.
    pub fn get_or_insert(&mut self, name: &'a [u8]) -> &mut JoinedKey<'p, 'a> {
        self.unpark(name);
        self.active.entry(name).or_default()
    }

    /// Brings the keys of `range` to `now`.
    pub fn catch_up(&mut self, range: KeyRange<'a>, now: &WalPoint) {
        if range.end.is_empty() {
            return self.get_or_insert(range.key).catch_up(now);
        }
        if self
            .parked_at
            .is_some_and(|then| !then.has_same_evidence(now))
        {
            self.unpark_all();
        }
        while let Some(&Reverse((revision, name))) = self.next_records.peek()
            && revision <= now.revision.min
        {
            self.next_records.pop();
            self.unpark(name);
        }
        let keys = self.active.range_mut(range.key..);
        for (_, key) in keys.take_while(|(name, _)| range.contains(name)) {
            key.catch_up(now);
        }
    }

    /// Applies `change` to the keys of `range`, which have caught up with `now`.
    pub fn change(&mut self, range: KeyRange<'a>, change: &KeyRequest<'a>, now: &WalPoint) {
        if !range.end.is_empty() {
            if change.is_executed == Answer::Yes {
                let undecided: Vec<_> = self.undecided_in(range).collect();
                for name in undecided {
                    self.get_or_insert(name).catch_up(now);
                }
            } else {
                self.missed_deletions.add(change);
            }
        }
        let keys = self.active.range_mut(range.key..);
        for (_, key) in keys.take_while(|(name, _)| range.contains(name)) {
            key.change(change);
        }
    }

    /// Parks the deleted keys of `range`, after a request on it.
    pub fn park(&mut self, range: KeyRange<'a>, now: &WalPoint) {
        if range.end.is_empty() {
            return;
        }
        let deleted: Vec<_> = self
            .active_in(range)
            .filter(|(_, key)| key.is_deleted())
            .map(|(name, _)| name)
            .collect();
        for name in deleted {
            let Some(key) = self.active.remove(name) else {
                continue;
            };
            if key.known == KeyState::Unknown {
                self.undecided.insert(name);
            }
            if let Some(revision) = key.next_revision() {
                self.next_records.push(Reverse((revision, name)));
            }
            self.parked.insert(name, key);
        }
        self.parked_at = Some(*now);
    }

    /// Iterates over the keys of `range` that are not parked.
    pub fn active_in(
        &self,
        range: KeyRange<'a>,
    ) -> impl Iterator<Item = (&'a [u8], &JoinedKey<'p, 'a>)> {
        self.active
            .range(range.key..)
            .take_while(move |(name, _)| range.contains(name))
            .map(|(&name, key)| (name, key))
    }

    /// Iterates over the parked keys of `range` that may exist.
    pub fn undecided_in(&self, range: KeyRange<'a>) -> impl Iterator<Item = &'a [u8]> {
        self.undecided
            .range(range.key..)
            .copied()
            .take_while(move |name| range.contains(name))
    }

    /// Returns all keys, brought to `now`.
    pub fn finish(mut self, now: &WalPoint) -> KeyMap<'p, 'a> {
        self.unpark_all();
        for key in self.active.values_mut() {
            key.catch_up(now);
        }
        self.active
    }

    fn unpark(&mut self, name: &'a [u8]) {
        let Some(mut key) = self.parked.remove(name) else {
            return;
        };
        if self.undecided.remove(name) {
            key.add_missed_deletions(self.missed_deletions);
        }
        self.active.insert(name, key);
    }

    fn unpark_all(&mut self) {
        while let Some((&name, _)) = self.parked.first_key_value() {
            self.unpark(name);
        }
        self.next_records.clear();
        self.parked_at = None;
    }
}
