//! Load generators: random requests of every mutating kind, and the write pattern of
//! kube-apiserver.

use std::io;
use std::thread::{self, JoinHandle};

use serde_json::{Value, json};

use super::gateway::{Gateway, number, text};
use super::keys::from_base64;
use crate::common::Rng;

/// A client that sends random requests. It uses few keys, so that the requests collide.
pub struct Random<'r> {
    gateway: Gateway,
    rng: &'r mut Rng,
    leases: Vec<Value>,
    revision: i64,
    /// The current transaction has a deletion. etcd crashes if such a transaction then keeps the
    /// value or the lease of a deleted key.
    has_deletion: bool,
    /// A range can end before its start.
    may_reverse_ranges: bool,
}

impl<'r> Random<'r> {
    pub fn new(gateway: Gateway, rng: &'r mut Rng) -> Random<'r> {
        Random {
            gateway,
            rng,
            leases: Vec::new(),
            revision: 1,
            has_deletion: false,
            may_reverse_ranges: true,
        }
    }

    /// Sends no reversed range. etcd's permission check of one depends on the shape of a tree.
    pub fn without_reversed_ranges(mut self) -> Random<'r> {
        self.may_reverse_ranges = false;
        self
    }

    fn range_end(&mut self, start: &Value) -> Value {
        let end = self.key();
        let bytes = |key: &Value| from_base64(key.as_str().expect("a key"));
        if self.may_reverse_ranges || bytes(start) <= bytes(&end) { end } else { start.clone() }
    }

    /// Sends `count` requests. Fails if etcd no longer answers.
    pub fn send(&mut self, count: usize) -> io::Result<()> {
        for _ in 0..count {
            self.has_deletion = false;
            let (path, request) = match self.rng.below(100) {
                0..30 => ("kv/put", self.put()),
                30..40 => ("kv/deleterange", self.delete()),
                40..85 => ("kv/txn", self.transaction(0)),
                85..92 => {
                    let seconds = *self.rng.pick(&[1000, 5000]);
                    ("lease/grant", json!({"TTL": seconds}))
                }
                92..96 if !self.leases.is_empty() => {
                    let index = self.rng.below(self.leases.len());
                    ("lease/revoke", json!({"ID": self.leases.swap_remove(index)}))
                }
                _ => {
                    if !self.rng.one_in(4) {
                        continue;
                    }
                    // The revision may be compacted already, or in the future.
                    let revision = self.rng.range(1, self.revision as usize + 3);
                    ("kv/compaction", json!({"revision": revision.to_string()}))
                }
            };
            if let Some(answer) = self.gateway.call(path, &request)? {
                if path == "lease/grant" {
                    self.leases.push(answer["ID"].clone());
                }
                self.revision = self.revision.max(number(&answer["header"]["revision"]));
            }
        }
        Ok(())
    }

    fn key(&mut self) -> Value {
        text(format!("k{:02}", self.rng.below(40)))
    }

    fn put(&mut self) -> Value {
        let mut put = json!({"key": self.key()});
        match self.rng.below(100) {
            0..12 if !self.has_deletion => put["ignore_value"] = true.into(),
            0..95 => put["value"] = text(format!("v{}", self.rng.below(5))),
            _ => {}
        }
        match self.rng.below(100) {
            0..15 if !self.has_deletion => put["ignore_lease"] = true.into(),
            15..50 if !self.leases.is_empty() => put["lease"] = self.rng.pick(&self.leases).clone(),
            // No lease has this ID.
            50..53 => put["lease"] = "12345".into(),
            _ => {}
        }
        put
    }

    fn delete(&mut self) -> Value {
        self.has_deletion = true;
        let mut delete = json!({"key": self.key()});
        match self.rng.below(50) {
            0..10 => delete["range_end"] = self.range_end(&delete["key"]),
            10 => delete["range_end"] = text([0]),
            _ => {}
        }
        delete
    }

    fn comparison(&mut self) -> Value {
        let targets = [
            ("VERSION", "version"),
            ("CREATE", "create_revision"),
            ("MOD", "mod_revision"),
            ("VALUE", "value"),
            ("LEASE", "lease"),
        ];
        let results = ["EQUAL", "GREATER", "LESS", "NOT_EQUAL"];
        let (target, operand) = *self.rng.pick(&targets);
        let mut comparison = json!({
            "key": self.key(),
            "target": target,
            "result": *self.rng.pick(&results),
        });
        if !self.rng.one_in(10) {
            let latest = self.revision as usize;
            let numbers = [0, 0, 1, 2, self.rng.below(latest + 1)];
            comparison[operand] = match target {
                "VALUE" => text(format!("v{}", self.rng.below(5))),
                "LEASE" if !self.leases.is_empty() => self.rng.pick(&self.leases).clone(),
                "LEASE" => "0".into(),
                _ => self.rng.pick(&numbers).to_string().into(),
            };
        }
        if self.rng.one_in(5) {
            comparison["range_end"] = self.range_end(&comparison["key"]);
        }
        comparison
    }

    fn operations(&mut self, depth: usize) -> Vec<Value> {
        let count = self.rng.below(4);
        let random_operation = |_| match self.rng.below(100) {
            0..50 => json!({"request_put": self.put()}),
            50..75 => json!({"request_delete_range": self.delete()}),
            75..85 => json!({"request_range": {"key": self.key()}}),
            _ if depth > 1 => json!({"request_range": {"key": self.key(), "revision": "1"}}),
            _ => json!({"request_txn": self.transaction(depth + 1)}),
        };
        (0..count).map(random_operation).collect()
    }

    fn transaction(&mut self, depth: usize) -> Value {
        let count = *self.rng.pick(&[0, 1, 1, 2]);
        let comparisons: Vec<_> = (0..count).map(|_| self.comparison()).collect();
        json!({
            "compare": comparisons,
            "success": self.operations(depth),
            "failure": self.operations(depth),
        })
    }
}

/// A write that etcd has confirmed.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Confirmed {
    pub revision: i64,
    pub key: String,
    pub is_deletion: bool,
}

/// Threads that write as kube-apiserver does, each in its own namespace, until etcd exits.
pub struct Writers(Vec<JoinHandle<Vec<Confirmed>>>);

impl Writers {
    pub fn start(gateway: &Gateway, count: usize, seed: u64) -> Writers {
        let threads = (0..count).map(|namespace| {
            let gateway = gateway.clone();
            let mut client = Client::new(namespace, seed);
            thread::spawn(move || {
                while client.write(&gateway).is_some() {}
                client.confirmed
            })
        });
        Writers(threads.collect())
    }

    /// Returns the writes that etcd has confirmed. etcd must have exited.
    pub fn join(self) -> Vec<Confirmed> {
        self.0
            .into_iter()
            .flat_map(|thread| thread.join().expect("a writer has panicked"))
            .collect()
    }
}

/// The clients of [`Writers`] in one thread. The order of their requests depends only on the seed.
pub struct OrderedWriters {
    clients: Vec<Client>,
    rng: Rng,
}

impl OrderedWriters {
    pub fn new(count: usize, seed: u64) -> OrderedWriters {
        let clients = (0..count).map(|namespace| Client::new(namespace, seed)).collect();
        OrderedWriters { clients, rng: Rng::new(!seed) }
    }

    /// Writes until etcd has reached `revision`.
    pub fn write_until(&mut self, gateway: &Gateway, revision: i64) {
        loop {
            let next = self.rng.below(self.clients.len());
            if self.clients[next].write(gateway).expect("etcd answers") >= revision {
                return;
            }
        }
    }
}

/// A client that creates, updates and deletes the objects of one namespace as kube-apiserver does.
struct Client {
    namespace: usize,
    rng: Rng,
    requests: usize,
    lease: Value,
    mod_revisions: Vec<i64>,
    stale_revisions: Vec<i64>,
    /// The writes that etcd has confirmed.
    confirmed: Vec<Confirmed>,
}

impl Client {
    fn new(namespace: usize, seed: u64) -> Client {
        Client {
            namespace,
            rng: Rng::new(seed ^ namespace as u64),
            requests: 0,
            lease: Value::Null,
            mod_revisions: vec![0; 50],
            stale_revisions: vec![0; 50],
            confirmed: Vec::new(),
        }
    }

    /// Sends one transaction. Returns etcd's revision, or `None` if etcd no longer answers.
    fn write(&mut self, gateway: &Gateway) -> Option<i64> {
        let Client { namespace, rng, requests, lease, mod_revisions, stale_revisions, confirmed } =
            self;
        if requests.is_multiple_of(40) {
            let answer = gateway.call("lease/grant", &json!({"TTL": 3600})).ok()?;
            *lease = answer.map_or(Value::Null, |answer| answer["ID"].clone());
        }
        *requests += 1;
        let index = rng.below(mod_revisions.len());
        let name = format!("/registry/pods/ns{namespace}/pod-{index}");
        let key = text(&name);
        let is_deletion = mod_revisions[index] != 0 && rng.one_in(5);
        let length = rng.range(50, 800);
        let mut put = json!({"key": key, "value": text(rng.bytes(length))});
        if rng.one_in(10) {
            put["lease"] = lease.clone();
        }
        // A stale revision imitates a conflict with another client.
        let expected = if rng.one_in(30) { stale_revisions[index] } else { mod_revisions[index] };
        let operation = if is_deletion {
            json!({"request_delete_range": {"key": key}})
        } else {
            json!({"request_put": put})
        };
        let request = json!({
            "compare": [{
                "key": key,
                "target": "MOD",
                "result": "EQUAL",
                "mod_revision": expected.to_string(),
            }],
            "success": [operation],
            "failure": [{"request_range": {"key": key}}],
        });
        let answer = gateway.call("kv/txn", &request).ok()??;
        let revision = number(&answer["header"]["revision"]);
        if answer["succeeded"] == true {
            confirmed.push(Confirmed { revision, key: name, is_deletion });
            stale_revisions[index] = mod_revisions[index];
            mod_revisions[index] = if is_deletion { 0 } else { revision };
        } else {
            // The failure branch has read the current revision.
            let found = &answer["responses"][0]["response_range"]["kvs"][0];
            mod_revisions[index] = number(&found["mod_revision"]);
        }
        Some(revision)
    }
}
