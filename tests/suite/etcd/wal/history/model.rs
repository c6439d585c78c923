//! A reference model of etcd's MVCC store.

use std::collections::{BTreeMap, HashSet};

use boltfs::etcd::mvcc::record::{KeyValue, Record, RecordKey};
use boltfs::etcd::revision::Revision;
use boltfs::etcd::wal::history::CompactedDatabase;
use boltfs::etcd::wal::request::{
    Compare, CompareOperator, CompareTarget, KeyRange, Operation, Request, Txn,
};

use crate::etcd::wal::encode::{self, bytes_field, request_field};

/// The member ID and the `AlarmType` of the model's only alarm.
pub const ALARM_MEMBER: u64 = 1;
pub const NOSPACE: u64 = 1;

/// The state of the model, and its whole history.
#[derive(Default)]
pub struct Model<'a> {
    pub revision: i64,
    pub keys: BTreeMap<&'a [u8], KeyValue<'a>>,
    pub leases: HashSet<i64>,
    pub has_no_space: bool,
    pub auth: bool,
    pub records: Vec<Record<'a>>,
    /// Each encoded request, with the revision before it.
    pub wal: Vec<(i64, Vec<u8>)>,
}

impl<'a> Model<'a> {
    pub fn new() -> Model<'a> {
        Model { revision: 1, ..Model::default() }
    }

    pub fn mod_revision(&self, key: &[u8]) -> i64 {
        self.keys.get(key).map_or(0, |kv| kv.mod_revision)
    }

    /// Enables authentication if it is disabled, and the reverse.
    pub fn toggle_auth(&mut self) {
        if self.auth {
            self.disable_auth();
        } else {
            self.auth = true;
            let request = bytes_field(request_field::AUTH_ENABLE, &[]);
            self.wal.push((self.revision, request));
        }
    }

    pub fn disable_auth(&mut self) {
        self.auth = false;
        let request = bytes_field(request_field::AUTH_DISABLE, &[]);
        self.wal.push((self.revision, request));
    }

    /// Writes `request` to the WAL only, as for a user without permission.
    pub fn deny(&mut self, request: &Request<'a>) {
        self.wal.push((self.revision, encode::request(request)));
    }

    /// Writes `request` to the WAL and applies it. Returns true if it created a revision.
    pub fn apply(&mut self, request: &Request<'a>) -> bool {
        self.wal.push((self.revision, encode::request(request)));
        let mut operations = Vec::new();
        let is_put = |operation: &Operation<'_>| matches!(operation, Operation::Put(_));
        match *request {
            Request::Put(_) | Request::Grant { .. } if self.has_no_space => {}
            Request::Put(put) => operations.push(Operation::Put(put)),
            Request::Delete(range) => operations.push(Operation::Delete(range)),
            Request::Transaction(ref txn) => {
                if !(self.has_no_space && txn.success.iter().chain(&txn.failure).any(is_put)) {
                    self.choose_operations(txn, &mut operations);
                }
            }
            Request::Grant { id, .. } => {
                self.leases.insert(id);
            }
            Request::Revoke(id) => {
                self.leases.remove(&id);
                let keys = self.keys.values().filter(|kv| kv.lease == id);
                operations.extend(keys.map(|kv| Operation::Delete(single_key(kv.key))));
            }
            Request::Alarm { on, .. } => self.has_no_space = on,
            _ => unreachable!("no client sends {request:?}"),
        }
        if !operations.iter().all(|operation| self.is_allowed(operation)) {
            return false;
        }
        self.write(&operations)
    }

    fn choose_operations(&self, txn: &Txn<'a>, chosen: &mut Vec<Operation<'a>>) {
        let succeeds = txn.comparisons.iter().all(|compare| self.is_satisfied(compare));
        for operation in if succeeds { &txn.success } else { &txn.failure } {
            match operation {
                Operation::Transaction(nested) => self.choose_operations(nested, chosen),
                other => chosen.push(other.clone()),
            }
        }
    }

    fn is_satisfied(&self, compare: &Compare<'_>) -> bool {
        let mut found: Vec<_> =
            self.keys.values().copied().filter(|kv| compare.keys.contains(kv.key)).collect();
        if found.is_empty() {
            if matches!(compare.with, CompareTarget::Value(_)) {
                return false;
            }
            found.push(KeyValue::default());
        }
        found.iter().all(|kv| {
            let order = match compare.with {
                CompareTarget::Version(operand) => kv.version.cmp(&operand),
                CompareTarget::Created(operand) => kv.create_revision.cmp(&operand),
                CompareTarget::Modified(operand) => kv.mod_revision.cmp(&operand),
                CompareTarget::Value(operand) => kv.value.cmp(operand),
                CompareTarget::Lease(operand) => kv.lease.cmp(&operand),
            };
            match compare.operator {
                CompareOperator::Equal => order.is_eq(),
                CompareOperator::Greater => order.is_gt(),
                CompareOperator::Less => order.is_lt(),
                CompareOperator::NotEqual => order.is_ne(),
                _ => unreachable!("no client sends {compare:?}"),
            }
        })
    }

    fn is_allowed(&self, operation: &Operation<'_>) -> bool {
        match operation {
            Operation::Put(put) => {
                (put.lease == 0 || self.leases.contains(&put.lease))
                    && (!put.ignore_value && !put.ignore_lease || self.keys.contains_key(put.key))
            }
            Operation::Read(revision) => *revision <= self.revision,
            _ => true,
        }
    }

    /// Applies the operations as one revision. Returns false if they change nothing.
    fn write(&mut self, operations: &[Operation<'a>]) -> bool {
        let main = self.revision + 1;
        let mut changes = Vec::new();
        for operation in operations {
            match operation {
                Operation::Put(put) => {
                    let old = self.keys.get(put.key).copied();
                    let kept = old.unwrap_or_default();
                    let kv = KeyValue {
                        key: put.key,
                        create_revision: old.map_or(main, |kv| kv.create_revision),
                        mod_revision: main,
                        version: kept.version + 1,
                        value: if put.ignore_value { kept.value } else { put.value },
                        lease: if put.ignore_lease { kept.lease } else { put.lease },
                    };
                    self.keys.insert(put.key, kv);
                    changes.push(kv);
                }
                Operation::Delete(range) => self.keys.retain(|key, _| {
                    let is_deleted = range.contains(key);
                    if is_deleted {
                        changes.push(KeyValue::tombstone(key));
                    }
                    !is_deleted
                }),
                _ => {}
            }
        }
        if changes.is_empty() {
            return false;
        }
        self.revision = main;
        for (sub, kv) in (0..).zip(changes) {
            let key = RecordKey { revision: Revision { main, sub }, is_tombstone: kv.version == 0 };
            self.records.push(Record { key, kv });
        }
        true
    }

    /// Returns the records that are left when a compaction at `compacted` has got as far as `done`.
    pub fn compact(&self, compacted: i64, done: i64) -> Vec<Record<'a>> {
        let live = state_at(self.records.iter().copied(), compacted);
        let is_kept = |record: &Record<'_>| {
            record.key.revision.main > done || live.get(record.kv.key) == Some(&record.kv)
        };
        self.records.iter().copied().filter(is_kept).collect()
    }

    pub fn database(&self, records: Vec<Record<'a>>, compacted: i64) -> CompactedDatabase<'a> {
        CompactedDatabase {
            revision: self.revision,
            compacted,
            records: Box::new(records.into_iter().map(Some)),
            leases: self.leases.clone(),
            alarms: if self.has_no_space {
                [(ALARM_MEMBER, NOSPACE)].into()
            } else {
                Default::default()
            },
            auth: self.auth,
        }
    }
}

/// Returns the live keys at `revision`, given records in revision order.
pub fn state_at<'a>(
    records: impl Iterator<Item = Record<'a>>,
    revision: i64,
) -> BTreeMap<&'a [u8], KeyValue<'a>> {
    let mut keys = BTreeMap::new();
    for record in records.take_while(|record| record.key.revision.main <= revision) {
        if record.key.is_tombstone {
            keys.remove(record.kv.key);
        } else {
            keys.insert(record.kv.key, record.kv);
        }
    }
    keys
}

pub fn single_key(key: &[u8]) -> KeyRange<'_> {
    KeyRange { key, end: &[] }
}
