//! Applies a log from its first entry on, and compares the revisions with what is certain.
//!
//! Whether an entry has written can depend on a key that was last written before the log begins.
//! Then what is likely is taken to be so, and noted as open. The next revision that is certain
//! tells how many of the open ones were taken wrongly: none, all of them, or some. Only some leave
//! it open which entry made the revisions between them.

use std::collections::HashSet;
use std::ops::RangeInclusive;

use super::before::Before;
use super::counted::{Counted, attempted};
use super::doubt::{Doubt, Known};
use super::evidence::Evidence;
use crate::etcd::buckets::{KEY_BUCKET, bucket};
use crate::etcd::record::{KeyValue, Revision};
use crate::etcd::wal::apply::State;
use crate::etcd::wal::keys::Keys;
use crate::etcd::wal::request::{Operation, Request, Side, Transaction};

/// The log while it is applied.
pub struct Count<'a, 'l> {
    facts: Evidence<'a, 'l>,
    before: &'l Before<'a>,
    state: State<'a>,
    /// The keys that the log has changed.
    changed: HashSet<&'a [u8]>,
    /// Keys of which it is open what they are.
    unsure: HashSet<&'a [u8]>,
    /// When they became so.
    touched: Vec<(&'a [u8], i64)>,
    /// What was taken to be so after the last revision that is certain.
    open: Vec<Open>,
    /// The last revision that is certain.
    certain: i64,
    /// A revision as it was counted, and by how much more it may be.
    hint: Option<(i64, i64)>,
    unclear: Vec<RangeInclusive<i64>>,
    /// What was counted contradicts what is certain.
    is_wrong: bool,
    /// How far revisions that are certain were from what was counted.
    pub compared: Vec<i64>,
}

/// An entry of which it is open whether it has written.
#[derive(Clone, Copy)]
struct Open {
    /// Its place in the log.
    entry: u64,
    /// The revision after it.
    revision: i64,
    /// What it was taken for.
    has_written: bool,
    /// Later changes of the key tell that it has not.
    is_told: bool,
}

impl Open {
    /// Whether the number of this revision depends on it.
    fn is_before(&self, revision: i64) -> bool {
        self.revision < revision || self.revision == revision && self.has_written
    }
}

/// No count is wrong by so much.
const FAR: i64 = 50;

impl<'a, 'l> Count<'a, 'l> {
    pub fn new(facts: Evidence<'a, 'l>, before: &'l Before<'a>) -> Count<'a, 'l> {
        let keys = Keys::before(facts.base, facts.index, before.revision, before.keys());
        let attached = before.attached.clone();
        let mut state = State::before(facts.base, keys, before.revision, &before.alarms, attached);
        for (&lease, &was_there) in &before.leases {
            state.set_lease(lease, was_there);
        }
        Count {
            facts,
            before,
            state,
            changed: HashSet::new(),
            unsure: HashSet::new(),
            touched: Vec::new(),
            open: Vec::new(),
            certain: before.revision,
            hint: None,
            unclear: Vec::new(),
            is_wrong: false,
            compared: Vec::new(),
        }
    }

    /// Applies the log until the rest is in the database, or so many revisions were compared.
    pub fn run(&mut self, comparisons: usize) {
        let compacted = self.facts.index.revision();
        let facts = self.facts;
        for (entry, request) in facts.requests() {
            if self.certain > compacted || self.compared.len() >= comparisons {
                break;
            }
            if let Request::Transaction(transaction) = &request {
                self.foresee(transaction);
            }
            let doubt = self.known().doubt(&request);
            let touched = match doubt {
                Doubt::What => self.known().touches(&request),
                Doubt::None | Doubt::Whether => Vec::new(),
            };
            let (revision, records) = (self.state.revision, self.state.records.len());
            let lease = match request {
                Request::Revoke(lease) => self.before.leases.get(&lease).copied(),
                _ => None,
            };
            let is_told = self.is_told(&request);
            let _ = self.state.perform(entry, request);
            if lease == Some(true) && self.state.revision == revision {
                // Its keys are older than the log.
                self.state.revision += 1;
            }
            let now = self.state.revision;
            self.touched.extend(touched.iter().map(|&key| (key, now)));
            if doubt != Doubt::None || lease == Some(true) {
                self.open.push(Open {
                    entry,
                    revision: self.state.revision,
                    has_written: self.state.revision > revision,
                    is_told,
                });
            }
            let made = self.state.records.get(records..).unwrap_or_default();
            for (_, kv) in made {
                self.changed.insert(kv.key);
                self.unsure.remove(kv.key);
            }
            self.unsure.extend(touched);
            self.compare_records(records);
        }
    }

    /// What was counted.
    pub fn finish(mut self) -> Counted<'a> {
        let compacted = self.facts.index.revision();
        if self.certain <= compacted {
            let counted = self.state.revision;
            self.is_wrong |= !self.settle(counted, self.facts.revision - counted);
        }
        if self.is_wrong {
            return Counted::attempts(&self.facts, self.before.revision);
        }
        self.unclear.extend(
            self.touched
                .iter()
                .map(|&(_, revision)| revision..=revision),
        );
        self.unclear.sort_by_key(|span| *span.start());
        self.touched.sort_by_key(|&(_, revision)| revision);
        self.unclear.dedup();
        Counted {
            records: self.state.records,
            unclear: self.unclear,
            touched: self.touched,
        }
    }

    /// Whether it is the same revision for certain that is found as it was counted.
    pub fn is_exact(&self) -> bool {
        let counted = self.state.revision;
        let is_end = self.certain > self.facts.index.revision() || counted == self.facts.revision;
        is_end && !self.is_wrong && self.unclear.is_empty() && self.open.is_empty()
    }

    /// How many revisions were counted as they are, and how many were compared. One that is far
    /// from what is told of its key is another change.
    pub fn hits(&self) -> (usize, usize) {
        let near = self.compared.iter().filter(|off| off.abs() < FAR);
        let right = near.clone().filter(|&&off| off == 0);
        (right.count(), near.count())
    }

    fn known(&self) -> Known<'_, 'a> {
        Known {
            before: self.before,
            keys: &self.state.keys,
            changed: &self.changed,
            unsure: &self.unsure,
        }
    }

    /// Makes the conditions come out as later changes of the keys tell.
    fn foresee(&mut self, transaction: &Transaction<'a>) {
        for comparison in &transaction.comparisons {
            let (0, Side::Modified(asked)) = (comparison.result, comparison.with) else {
                continue;
            };
            let key = comparison.keys.key;
            let last = self.state.keys.get(key);
            if self.changed.contains(key) && !self.unsure.contains(key) {
                let Some(last) = last.filter(|last| last.mod_revision > self.certain) else {
                    continue;
                };
                let (less, more) = self.slack(last.mod_revision);
                if (last.mod_revision - less..=last.mod_revision + more).contains(&asked) {
                    self.state
                        .keys
                        .set(key, Some(changed_at(asked, key, Some(last))));
                }
                continue;
            }
            if self.known().decides(comparison) {
                continue;
            }
            let next = self.state.revision + 1;
            let (less, more) = self.slack(next);
            let near = self.before.changes(key, next - less, next + more);
            let maker = self.before.maker(next).filter(|_| less + more == 0);
            let has_failed = match puts(transaction, key) {
                true if !near.is_empty() => {
                    let before = (asked > 0).then(|| changed_at(asked, key, last));
                    self.state.keys.set(key, before);
                    false
                }
                true => self.is_changed_later(key),
                false => maker.is_some_and(|maker| maker != key),
            };
            if has_failed {
                self.state.keys.set(key, Some(changed_at(-1, key, last)));
            }
        }
    }

    fn is_changed_later(&self, key: &[u8]) -> bool {
        let next = self.state.revision + 1;
        !self.before.changes(key, next, i64::MAX).is_empty()
    }

    /// Whether later changes tell what the request comes to.
    fn is_told(&self, request: &Request<'a>) -> bool {
        let Request::Transaction(transaction) = request else {
            return false;
        };
        let mut keys = transaction.comparisons.iter().map(|one| one.keys.key);
        keys.all(|key| puts(transaction, key) && self.is_changed_later(key))
    }

    /// Compares new records with what is certain.
    fn compare_records(&mut self, new: usize) {
        let made = self.state.records.get(new..).unwrap_or_default();
        let put = made.iter().find(|(key, _)| !key.is_tombstone);
        let Some(&(key, kv)) = put else {
            return;
        };
        let counted = key.revision.main;
        if counted > self.facts.index.revision() {
            let found = self.stored_near(key.revision, &kv);
            self.is_wrong |= !found.is_some_and(|found| self.settle(counted, found - counted));
            return;
        }
        let all = self.before.changes(kv.key, i64::MIN, i64::MAX);
        if let Some(nearest) = all.iter().min_by_key(|told| told.abs_diff(counted)) {
            self.compared.push(nearest - counted);
        }
        let maker = self.before.maker(counted);
        let is_other = |maker| !made.iter().any(|(_, kv)| kv.key == maker);
        if maker.is_some_and(is_other) {
            self.compared.push(1);
        }
        let (less, more) = self.slack(counted);
        let &[told] = self.before.changes(kv.key, counted - less, counted + more) else {
            return;
        };
        // One alone can be a later change of the same key.
        match (told - counted, self.hint) {
            (0, _) => {
                self.hint = None;
                self.settle(counted, 0);
            }
            (off, Some((first, same))) if off == same => {
                self.hint = None;
                self.settle(first, off);
            }
            (off, _) => self.hint = Some((counted, off)),
        }
    }

    /// The revision at which the database has this change, one that can have been meant.
    fn stored_near(&self, revision: Revision, wanted: &KeyValue<'a>) -> Option<i64> {
        let bucket = bucket(self.facts.base, KEY_BUCKET).ok()??;
        let (less, more) = self.slack(revision.main);
        let near = (0..=less).map(|by| -by).chain(1..=more);
        let mut near = near.map(|by| revision.main + by);
        near.find(|&main| {
            let key = Revision { main, ..revision }.to_bytes();
            let stored = bucket.get(&key).ok().flatten();
            let stored = stored.and_then(|stored| KeyValue::from_bytes(stored.value).ok());
            stored.is_some_and(|kv| kv.key == wanted.key && kv.value == wanted.value)
        })
    }

    /// By how much the revision can be less than it was counted, and by how much more.
    fn slack(&self, revision: i64) -> (i64, i64) {
        let open = self.before(revision).iter();
        let written = open.filter(|open| open.has_written).count();
        (
            written as i64,
            (self.before(revision).len() - written) as i64,
        )
    }

    /// The open entries that the number of this revision depends on.
    fn before(&self, revision: i64) -> &[Open] {
        let count = self.open.partition_point(|open| open.is_before(revision));
        self.open.get(..count).unwrap_or_default()
    }

    /// What was counted as revision `counted` is in truth by `off` more. Returns false if that
    /// cannot be.
    fn settle(&mut self, counted: i64, off: i64) -> bool {
        let (less, more) = self.slack(counted);
        if off < -less || off > more {
            return false;
        }
        let count = self.before(counted).len();
        let open: Vec<_> = self.open.drain(..count).collect();
        self.certain = self.certain.max(counted + off);
        let (Some(first), Some(last)) = (open.first(), open.last()) else {
            return true;
        };
        // One that was taken not to write would have made the next revision.
        let first = first.revision + i64::from(!first.has_written);
        let last = last.revision;
        let is_told = open.iter().all(|open| open.has_written || open.is_told);
        match off {
            0 if is_told || less == 0 => {}
            off if off == -less && is_told => {
                let written = open.iter().rev().filter(|open| open.has_written);
                written.for_each(|open| self.undo(open.revision));
            }
            off if off == more && less == 0 => {
                open.iter().rev().for_each(|open| self.redo(open));
            }
            _ => {
                self.renumber(first, |revision| (revision + off).max(first));
                self.unclear.push(first..=(last + off).max(last));
                // They are told, too: one of them has written.
                for open in open.iter().filter(|open| !open.has_written) {
                    let main = (open.revision + off).max(first);
                    let request = self.facts.request(open.entry);
                    let made = request.map_or(Vec::new(), |request| attempted(request, main));
                    let records = &mut self.state.records;
                    let at = records.partition_point(|(key, _)| key.revision.main <= main);
                    records.splice(at..at, made);
                }
            }
        }
        true
    }

    /// The entry that was taken to have made this revision has written nothing.
    fn undo(&mut self, revision: i64) {
        let records = &mut self.state.records;
        let from = records.partition_point(|(key, _)| key.revision.main < revision);
        let to = records.partition_point(|(key, _)| key.revision.main <= revision);
        for (_, kv) in records.drain(from..to) {
            let is_last = self
                .state
                .keys
                .get(kv.key)
                .is_none_or(|now| now.mod_revision == revision);
            if is_last {
                self.changed.remove(kv.key);
            }
        }
        self.renumber(revision + 1, |revision| revision - 1);
    }

    /// An entry that was taken to write nothing has written.
    fn redo(&mut self, open: &Open) {
        let main = open.revision + 1;
        self.renumber(main, |revision| revision + 1);
        let Some(request) = self.facts.request(open.entry) else {
            return;
        };
        let made = attempted(request, main);
        let records = &mut self.state.records;
        let at = records.partition_point(|(key, _)| key.revision.main < main);
        records.splice(at..at, made.iter().copied());
        for (key, kv) in made {
            let now = self.state.keys.get(kv.key);
            if !self.changed.contains(kv.key) || now.is_some_and(|now| now.mod_revision < main) {
                let now = (!key.is_tombstone).then_some(kv);
                self.state.keys.set(kv.key, now);
                self.changed.insert(kv.key);
            }
        }
    }

    /// Changes all revisions from one on.
    fn renumber(&mut self, from: i64, to: impl Fn(i64) -> i64) {
        let change = |revision: &mut i64| {
            if *revision >= from {
                *revision = to(*revision);
            }
        };
        for (key, kv) in self.state.records.iter_mut().rev() {
            if key.revision.main < from {
                break;
            }
            let last = self.state.keys.get(kv.key);
            let is_last = last.is_some_and(|last| last.mod_revision == key.revision.main);
            change(&mut key.revision.main);
            if !key.is_tombstone {
                change(&mut kv.mod_revision);
                change(&mut kv.create_revision);
                if is_last {
                    self.state.keys.set(kv.key, Some(*kv));
                }
            }
        }
        let open = self.open.iter_mut().map(|open| &mut open.revision);
        let touched = self.touched.iter_mut().map(|(_, revision)| revision);
        open.chain(touched).for_each(&change);
        change(&mut self.state.revision);
    }
}

/// A key that was last changed at this revision.
fn changed_at<'a>(revision: i64, key: &'a [u8], known: Option<KeyValue<'a>>) -> KeyValue<'a> {
    KeyValue {
        mod_revision: revision,
        ..known.unwrap_or(KeyValue::tombstone(key))
    }
}

/// Whether the transaction sets the key if its conditions hold.
fn puts(transaction: &Transaction<'_>, key: &[u8]) -> bool {
    let mut operations = transaction.success.iter();
    operations.any(|operation| matches!(operation, Operation::Put(put) if put.key == key))
}
