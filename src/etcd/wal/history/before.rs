//! What etcd held when the log begins, as far as the requests in it and the database tell.
//!
//! Kubernetes writes a key on condition that it was last changed at the revision that it has read.
//! So each condition tells a revision at which the key was changed, before the log or in it.

use std::collections::{BTreeMap, HashMap, HashSet};

use super::evidence::Evidence;
use crate::etcd::meta::{Alarm, AlarmKind, Cluster};
use crate::etcd::record::KeyValue;
use crate::etcd::wal::apply::{Attached, compares};
use crate::etcd::wal::request::{Comparison, Operation, Request, Side, Transaction};

/// What etcd held when the log begins.
pub struct Before<'a> {
    /// Its revision.
    pub revision: i64,
    /// The keys that the log speaks of.
    keys: HashMap<&'a [u8], Told<'a>>,
    /// Which key was changed at a revision, as far as it is told.
    makers: HashMap<i64, Option<&'a [u8]>>,
    /// Whether these leases were there.
    pub leases: BTreeMap<i64, bool>,
    /// The alarms that were on.
    pub alarms: Vec<Alarm>,
    /// The keys that the database has with a lease that the log speaks of.
    pub attached: Attached<'a>,
}

/// What is told of a key.
#[derive(Default)]
struct Told<'a> {
    /// What the entry that speaks of it first takes it to be; `None`: not there.
    first: Option<KeyValue<'a>>,
    /// That entry.
    entry: u64,
    /// Revisions at which it was changed, in order.
    changes: Vec<i64>,
    /// What it was when the database was compacted.
    stored: Option<KeyValue<'a>>,
}

impl<'a> Before<'a> {
    /// Reads the log. The revision is still to be found.
    pub fn read(facts: &Evidence<'a, '_>) -> Before<'a> {
        let mut before = Before {
            revision: 0,
            keys: HashMap::new(),
            makers: HashMap::new(),
            leases: BTreeMap::new(),
            alarms: Cluster::read(facts.base).alarms,
            attached: Attached::new(),
        };
        let mut alarms = HashSet::new();
        for (index, request) in facts.requests() {
            match request {
                Request::Grant { id, .. } => drop(before.leases.entry(id).or_insert(false)),
                Request::Revoke(id) => drop(before.leases.entry(id).or_insert(true)),
                Request::Alarm { on, member, kind } if alarms.insert((member, kind)) => {
                    let kind = AlarmKind::of(kind);
                    let alarm = Alarm { member, kind };
                    before.alarms.retain(|other| *other != alarm);
                    if !on {
                        before.alarms.push(alarm);
                    }
                }
                Request::Put(put) => drop(before.told(put.key, index)),
                Request::Delete(span) => before.deletes(span.key, span.end, index),
                Request::Transaction(transaction) => before.tries(&transaction, index),
                _ => {}
            }
        }
        before.attached = before
            .leases
            .keys()
            .map(|&id| (id, Default::default()))
            .collect();
        for kv in facts.index.iter(facts.base).filter(|kv| kv.lease != 0) {
            if let Some(keys) = before.attached.get_mut(&kv.lease) {
                keys.insert(kv.key);
            }
        }
        for (key, told) in &mut before.keys {
            told.stored = facts.find(key);
            told.changes.extend(told.stored.map(|kv| kv.mod_revision));
            told.changes.sort_unstable();
            told.changes.dedup();
            for &revision in &told.changes {
                // One that two keys claim was mistaken for another.
                let maker = before.makers.entry(revision).or_insert(Some(key));
                *maker = maker.filter(|maker| maker == key);
            }
        }
        before
    }

    fn told(&mut self, key: &'a [u8], entry: u64) -> &mut Told<'a> {
        self.keys.entry(key).or_insert_with(|| Told {
            entry,
            ..Told::default()
        })
    }

    /// Who deletes a key has seen it.
    fn deletes(&mut self, key: &'a [u8], end: &[u8], entry: u64) {
        if end.is_empty() {
            let told = self.told(key, entry);
            if told.entry == entry {
                told.first.get_or_insert(KeyValue::tombstone(key));
            }
        }
    }

    fn tries(&mut self, transaction: &Transaction<'a>, entry: u64) {
        for comparison in &transaction.comparisons {
            if comparison.keys.end.is_empty() {
                self.compares(comparison, entry);
            }
        }
        for operation in transaction.success.iter().chain(&transaction.failure) {
            match operation {
                Operation::Put(put) => drop(self.told(put.key, entry)),
                Operation::Delete(span) => self.deletes(span.key, span.end, entry),
                Operation::Transaction(nested) => self.tries(nested, entry),
                Operation::Read(_) => {}
            }
        }
    }

    /// What is first asked of a key is taken to be so.
    fn compares(&mut self, comparison: &Comparison<'a>, entry: u64) {
        let key = comparison.keys.key;
        let told = self.told(key, entry);
        if let (0, Side::Modified(revision @ 1..)) = (comparison.result, comparison.with) {
            told.changes.push(revision);
            return;
        }
        let can_be_absent = !matches!(comparison.with, Side::Value(_));
        let is_absent = can_be_absent && compares(&KeyValue::default(), comparison);
        if told.entry != entry || told.first.is_none() && is_absent {
            return;
        }
        let kv = told.first.unwrap_or(KeyValue::tombstone(key));
        let mut near = [0, 1, -1]
            .into_iter()
            .map(|by| with(kv, comparison.with, by));
        told.first = near.find(|kv| compares(kv, comparison)).or(told.first);
    }

    /// Whether the log begins with the cluster itself.
    pub fn is_new(&self) -> bool {
        self.revision == 1
    }

    /// The keys of which the database has no more what they were, and what they are thought to have
    /// been. `None`: not there.
    pub fn keys(&self) -> impl Iterator<Item = (&'a [u8], Option<KeyValue<'a>>)> + '_ {
        let all = self.keys.iter().filter(|_| !self.is_new());
        let changed = all.filter(|(_, told)| !told.is_same(self.revision));
        changed.map(|(&key, told)| (key, told.at(self.revision, key)))
    }

    /// Whether the log speaks of a key that may have been another one then than in the database.
    pub fn is_open(&self, key: &[u8]) -> bool {
        let told = self.keys.get(key);
        !self.is_new() && told.is_some_and(|told| !told.is_same(self.revision))
    }

    /// Whether the key was there for certain.
    pub fn was_there(&self, key: &[u8]) -> bool {
        let stored = self.keys.get(key).and_then(|told| told.stored);
        stored.is_some_and(|kv| kv.create_revision <= self.revision)
    }

    /// The key that was changed at this revision, if it is told.
    pub fn maker(&self, revision: i64) -> Option<&'a [u8]> {
        self.makers.get(&revision).copied().flatten()
    }

    /// The revisions between these two, both included, at which the key was changed for certain.
    pub fn changes(&self, key: &[u8], first: i64, last: i64) -> &[i64] {
        let all = self.keys.get(key).map_or(&[][..], |told| &told.changes);
        let from = all.partition_point(|&revision| revision < first);
        let to = all.partition_point(|&revision| revision <= last);
        all.get(from..to).unwrap_or_default()
    }
}

impl<'a> Told<'a> {
    /// It is still what it was at this revision.
    fn is_same(&self, revision: i64) -> bool {
        self.stored.is_some_and(|kv| kv.mod_revision <= revision)
    }

    fn at(&self, revision: i64, key: &'a [u8]) -> Option<KeyValue<'a>> {
        let earlier = self.changes.partition_point(|&change| change <= revision);
        let last = earlier
            .checked_sub(1)
            .and_then(|last| self.changes.get(last));
        let stored = self.stored.filter(|kv| kv.create_revision <= revision);
        let mut kv = self.first;
        if last.is_some() || stored.is_some() {
            kv.get_or_insert(KeyValue::tombstone(key));
        }
        let mut kv = kv?;
        kv.create_revision = stored.map_or(kv.create_revision, |stored| stored.create_revision);
        kv.mod_revision = last
            .copied()
            .unwrap_or(kv.mod_revision.max(kv.create_revision));
        Some(kv)
    }
}

/// `kv` with the operand of a comparison, or the next number.
fn with<'a>(mut kv: KeyValue<'a>, side: Side<'a>, by: i64) -> KeyValue<'a> {
    match side {
        Side::Version(version) => kv.version = version.saturating_add(by),
        Side::Created(revision) => kv.create_revision = revision.saturating_add(by),
        Side::Modified(revision) => kv.mod_revision = revision.saturating_add(by),
        Side::Lease(lease) => kv.lease = lease.saturating_add(by),
        Side::Value(value) => kv.value = value,
    }
    kv
}
