//! Clients of the model: kube-apiserver, and one that sends requests of every kind.

use boltfs::etcd::wal::request::{
    Compare, CompareOperator, CompareTarget, KeyRange, Operation, Put, Request, Txn,
};

use super::model::{ALARM_MEMBER, Model, NOSPACE, single_key};
use crate::common::Rng;
use crate::etcd::wal::encode::FIRST_GENERATED_LEASE;

/// The keys and values that requests borrow.
pub struct Words {
    pub objects: Vec<Vec<u8>>,
    plain: Vec<Vec<u8>>,
    values: Vec<Vec<u8>>,
    /// The number of values that requests of every kind choose from.
    pub random_values: usize,
}

impl Words {
    pub fn new() -> Words {
        let words = |prefix: &str, count| {
            (0..count).map(|number| format!("{prefix}{number:02}").into_bytes()).collect()
        };
        Words {
            objects: words("/registry/pods/shop/", 30),
            plain: words("k", 8),
            values: words("v", 1000),
            random_values: 4,
        }
    }
}

pub struct Clients<'a, 'r> {
    pub model: Model<'a>,
    pub rng: &'r mut Rng,
    pub words: &'a Words,
}

impl<'a> Clients<'a, '_> {
    /// Applies `request`. With authentication, it is denied now and then.
    fn send(&mut self, request: &Request<'a>) -> bool {
        if self.model.auth && self.rng.one_in(10) {
            self.model.deny(request);
            return false;
        }
        self.model.apply(request)
    }

    /// Sends Kubernetes' form of Txn.
    pub fn send_guarded(&mut self, key: &'a [u8], revision: i64, operation: Operation<'a>) -> bool {
        let compare = Compare {
            keys: single_key(key),
            operator: CompareOperator::Equal,
            with: CompareTarget::Modified(revision),
        };
        // A failed update or deletion reads the current value; a failed creation does not.
        let failure = if revision == 0 { Vec::new() } else { vec![Operation::Read(0)] };
        self.send(&Request::Transaction(Txn {
            comparisons: vec![compare],
            success: vec![operation],
            failure,
        }))
    }

    pub fn random_put_of(&mut self, key: &'a [u8], lease: i64) -> Operation<'a> {
        Operation::Put(Put {
            key,
            value: &self.rng.pick(&self.words.values)[..],
            lease,
            ..Put::default()
        })
    }

    /// Acts once as kube-apiserver: renews a leader lease, writes an object, or manages a lease.
    pub fn act_as_apiserver(&mut self) {
        let key = match self.rng.below(100) {
            0..2 => {
                let id = FIRST_GENERATED_LEASE + self.model.wal.len() as i64;
                self.send(&Request::Grant { id, ttl: 60 });
                return;
            }
            2..4 => {
                let oldest = self.model.leases.iter().copied().min();
                self.send(&Request::Revoke(oldest.unwrap_or(1)));
                return;
            }
            4..25 => &b"/registry/leases/leader"[..],
            _ => &self.rng.pick(&self.words.objects)[..],
        };
        let is_object = !key.ends_with(b"leader");
        let current = self.model.mod_revision(key);
        let newest_lease = self.model.leases.iter().copied().max().unwrap_or(0);
        let has_lease = newest_lease >= FIRST_GENERATED_LEASE && is_object && self.rng.one_in(10);
        let lease = if has_lease { newest_lease } else { 0 };
        let operation = if is_object && current != 0 && self.rng.one_in(6) {
            Operation::Delete(single_key(key))
        } else {
            self.random_put_of(key, lease)
        };
        if self.rng.one_in(12) {
            // The watch cache is behind, or another client has created the object.
            let records = self.model.records.iter().rev();
            let mut older = records.filter(|record| record.kv.key == key);
            let stale = older.nth(self.rng.range(1, 3));
            let stale = stale.map_or(0, |record| record.kv.mod_revision);
            let other = self.random_put_of(key, 0);
            if self.send_guarded(key, stale, other) || self.rng.one_in(3) {
                return;
            }
        }
        self.send_guarded(key, current, operation.clone());
        if self.rng.one_in(30) {
            // Two controllers send the same request.
            self.send_guarded(key, current, operation);
        }
    }

    /// Sends one request of any kind, on few keys and values so that they collide.
    pub fn send_random(&mut self) {
        let lease = self.rng.range(1, 3) as i64;
        let request = match self.rng.below(100) {
            0..40 => Request::Put(self.random_put(true)),
            40..52 => Request::Delete(self.random_range()),
            52..88 => {
                let has_deletions = self.rng.one_in(2);
                Request::Transaction(self.random_txn(0, has_deletions))
            }
            88..96 => Request::Grant { id: lease, ttl: 60 },
            _ => Request::Revoke(lease),
        };
        self.send(&request);
    }

    pub fn toggle_alarm(&mut self) {
        // etcd raises an active alarm again for each refused write.
        let on = !self.model.has_no_space || self.rng.one_in(3);
        self.model.apply(&Request::Alarm { on, member: ALARM_MEMBER, kind: NOSPACE });
    }

    fn random_key(&mut self) -> &'a [u8] {
        &self.rng.pick(&self.words.plain)[..]
    }

    fn random_value(&mut self) -> &'a [u8] {
        &self.rng.pick(&self.words.values[..self.words.random_values])[..]
    }

    fn random_range(&mut self) -> KeyRange<'a> {
        let end = match self.rng.below(20) {
            0..3 => self.random_key(),
            3 => &[0],
            _ => &[],
        };
        let key = self.random_key();
        KeyRange { key, end }
    }

    fn random_put(&mut self, may_keep: bool) -> Put<'a> {
        let ignore_lease = may_keep && self.rng.one_in(12);
        let has_lease = !ignore_lease && self.rng.one_in(5);
        Put {
            key: self.random_key(),
            value: self.random_value(),
            lease: i64::from(has_lease) * self.rng.range(1, 3) as i64,
            ignore_value: may_keep && self.rng.one_in(12),
            ignore_lease,
        }
    }

    fn random_comparison(&mut self) -> Compare<'a> {
        let keys = self.random_range();
        let any = self.rng.below(self.model.revision as usize + 5) as i64;
        let current = self.model.mod_revision(keys.key);
        let operand = *self.rng.pick(&[0, 1, 2, any, current, current]);
        let sides = [
            CompareTarget::Version,
            CompareTarget::Created,
            CompareTarget::Modified,
            CompareTarget::Modified,
            CompareTarget::Lease,
        ];
        let with = if self.rng.one_in(6) {
            CompareTarget::Value(self.random_value())
        } else {
            self.rng.pick(&sides)(operand)
        };
        use CompareOperator::{Equal, Greater, Less, NotEqual};
        let operator = *self.rng.pick(&[Equal, Equal, Equal, Greater, Less, NotEqual]);
        Compare { keys, operator, with }
    }

    /// etcd crashes if a Txn deletes a key and then keeps its value, so a Txn never does both.
    fn random_txn(&mut self, depth: usize, has_deletions: bool) -> Txn<'a> {
        let count = *self.rng.pick(&[0, 1, 1, 1, 2]);
        let comparisons = (0..count).map(|_| self.random_comparison()).collect();
        Txn {
            comparisons,
            success: self.random_branch(depth, has_deletions),
            failure: self.random_branch(depth, has_deletions),
        }
    }

    fn random_branch(&mut self, depth: usize, has_deletions: bool) -> Vec<Operation<'a>> {
        let count = *self.rng.pick(&[0, 1, 1, 2, 3]);
        let mut branch = Vec::new();
        for _ in 0..count {
            let operation = match self.rng.below(20) {
                0..5 if has_deletions => Operation::Delete(self.random_range()),
                0..14 => Operation::Put(self.random_put(!has_deletions)),
                14..17 if depth < 2 => {
                    Operation::Transaction(self.random_txn(depth + 1, has_deletions))
                }
                17 => Operation::Read(self.model.revision + self.rng.below(2) as i64),
                _ => Operation::Read(0),
            };
            // etcd rejects a branch that puts a key twice before it reaches the WAL.
            let new_keys = put_keys(std::slice::from_ref(&operation));
            if !put_keys(&branch).iter().any(|key| new_keys.contains(key)) {
                branch.push(operation);
            }
        }
        branch
    }
}

fn put_keys<'a>(operations: &[Operation<'a>]) -> Vec<&'a [u8]> {
    operations
        .iter()
        .flat_map(|operation| match operation {
            Operation::Put(put) => vec![put.key],
            Operation::Transaction(nested) => {
                [put_keys(&nested.success), put_keys(&nested.failure)].concat()
            }
            _ => Vec::new(),
        })
        .collect()
}
