//! A reference model of etcd's MVCC store, and the WAL encoding of its requests.

use std::cmp::Ordering;
use std::collections::{BTreeMap, HashSet};

use boltfs::codec::protobuf::{put_bytes, put_number};
use boltfs::etcd::mvcc::record::{KeyValue, Record, RecordKey, Revision};
use boltfs::etcd::wal::history::CompactedDatabase;
use boltfs::etcd::wal::request::{Compare, CompareTarget, KeyRange, Operation, Put, Request, Txn};

/// Field numbers of etcd's `InternalRaftRequest`.
const AUTH_ENABLE: u32 = 1000;
const AUTH_DISABLE: u32 = 1011;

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
        Model {
            revision: 1,
            ..Model::default()
        }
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
            self.wal
                .push((self.revision, bytes_field(AUTH_ENABLE, &[])));
        }
    }

    pub fn disable_auth(&mut self) {
        self.auth = false;
        let request = bytes_field(AUTH_DISABLE, &[]);
        self.wal.push((self.revision, request));
    }

    /// Writes `request` to the WAL only, as for a user without permission.
    pub fn deny(&mut self, request: &Request<'a>) {
        self.wal.push((self.revision, encode(request)));
    }

    /// Writes `request` to the WAL and applies it. Returns true if it created a revision.
    pub fn apply(&mut self, request: &Request<'a>) -> bool {
        self.wal.push((self.revision, encode(request)));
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
        operations
            .iter()
            .all(|operation| self.is_allowed(operation))
            && self.write(&operations)
    }

    fn choose_operations(&self, txn: &Txn<'a>, chosen: &mut Vec<Operation<'a>>) {
        let succeeds = txn
            .comparisons
            .iter()
            .all(|compare| self.is_satisfied(compare));
        for operation in if succeeds { &txn.success } else { &txn.failure } {
            match operation {
                Operation::Transaction(nested) => self.choose_operations(nested, chosen),
                other => chosen.push(other.clone()),
            }
        }
    }

    fn is_satisfied(&self, compare: &Compare<'_>) -> bool {
        let mut found: Vec<_> = self
            .keys
            .values()
            .copied()
            .filter(|kv| compare.keys.contains(kv.key))
            .collect();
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
            let results = [
                Ordering::is_eq,
                Ordering::is_gt,
                Ordering::is_lt,
                Ordering::is_ne,
            ];
            results[compare.operator as usize](order)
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
                        value: if put.ignore_value {
                            kept.value
                        } else {
                            put.value
                        },
                        lease: if put.ignore_lease {
                            kept.lease
                        } else {
                            put.lease
                        },
                    };
                    self.keys.insert(put.key, kv);
                    changes.push(kv);
                }
                Operation::Delete(range) => self.keys.retain(|key, _| {
                    changes.extend(range.contains(key).then(|| KeyValue::tombstone(key)));
                    !range.contains(key)
                }),
                _ => {}
            }
        }
        self.revision += i64::from(!changes.is_empty());
        for (sub, kv) in (0..).zip(changes) {
            let key = RecordKey {
                revision: Revision { main, sub },
                is_tombstone: kv.version == 0,
            };
            self.records.push(Record { key, kv });
        }
        self.revision == main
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
            alarms: self.has_no_space.then_some((1, 1)).into_iter().collect(),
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

/// Lease IDs from this one on are encoded as if etcd had generated them.
pub const GENERATED: i64 = 1 << 40;

pub fn bytes_field(field: u32, bytes: &[u8]) -> Vec<u8> {
    let mut out = Vec::new();
    put_bytes(&mut out, field, bytes);
    out
}

pub fn number_field(field: u32, number: i64) -> Vec<u8> {
    let mut out = Vec::new();
    put_number(&mut out, field, number as u64);
    out
}

fn encode(request: &Request<'_>) -> Vec<u8> {
    match *request {
        Request::Put(put) => bytes_field(4, &encode_put(put)),
        Request::Delete(range) => bytes_field(5, &encode_range(range)),
        Request::Transaction(ref txn) => bytes_field(6, &encode_txn(txn)),
        Request::Grant { id, ttl } => {
            let header = number_field(1, if id >= GENERATED { id + 1 } else { 1 << 50 });
            let grant = [number_field(1, ttl), number_field(2, id)].concat();
            [bytes_field(8, &grant), bytes_field(100, &header)].concat()
        }
        Request::Revoke(id) => bytes_field(9, &number_field(1, id)),
        Request::Alarm { on, .. } => {
            let action = number_field(1, if on { 1 } else { 2 });
            bytes_field(
                10,
                &[action, number_field(2, 1), number_field(3, 1)].concat(),
            )
        }
        _ => unreachable!("no client sends {request:?}"),
    }
}

fn encode_put(put: Put<'_>) -> Vec<u8> {
    let flags = [(5, put.ignore_value), (6, put.ignore_lease)];
    let flags = flags.map(|(field, flag)| number_field(field, flag.into()));
    let lease = number_field(3, put.lease);
    [
        bytes_field(1, put.key),
        bytes_field(2, put.value),
        lease,
        flags.concat(),
    ]
    .concat()
}

fn encode_range(range: KeyRange<'_>) -> Vec<u8> {
    [bytes_field(1, range.key), bytes_field(2, range.end)].concat()
}

fn encode_txn(txn: &Txn<'_>) -> Vec<u8> {
    let mut out = Vec::new();
    for compare in &txn.comparisons {
        let (target, operand) = match compare.with {
            CompareTarget::Version(operand) => (0, number_field(4, operand)),
            CompareTarget::Created(operand) => (1, number_field(5, operand)),
            CompareTarget::Modified(operand) => (2, number_field(6, operand)),
            CompareTarget::Value(operand) => (3, bytes_field(7, operand)),
            CompareTarget::Lease(operand) => (4, number_field(8, operand)),
        };
        let key = bytes_field(3, compare.keys.key);
        let end = bytes_field(64, compare.keys.end);
        let result = number_field(1, compare.operator as i64);
        out.extend(bytes_field(
            1,
            &[result, number_field(2, target), key, operand, end].concat(),
        ));
    }
    for (field, branch) in [(2, &txn.success), (3, &txn.failure)] {
        for operation in branch {
            let operation = match operation {
                Operation::Read(revision) => bytes_field(1, &number_field(4, *revision)),
                Operation::Put(put) => bytes_field(2, &encode_put(*put)),
                Operation::Delete(range) => bytes_field(3, &encode_range(*range)),
                Operation::Transaction(nested) => bytes_field(4, &encode_txn(nested)),
            };
            out.extend(bytes_field(field, &operation));
        }
    }
    out
}
