//! Counts the keys of etcd's v2 API (`--enable-v2`). They are not in the database: etcd keeps them
//! in memory, and rebuilds them from the newest `.snap` file and the `etcdserverpb.Request` entries
//! of the WAL.
//!
//! The count decides whether a new `member` would lose keys, so it errs on the high side: a
//! deletion that depends on a v2 index is taken to have failed.

use std::collections::BTreeMap;

use serde_json::Value;

use crate::etcd::proto::{RaftRequest, V2Request};
use crate::etcd::wal::entry::EntryData;
use crate::etcd::wal::read::Wal;
use crate::etcd::wal::snap::RaftSnapshot;

/// Clients' keys are below this path. `/0` holds the members, and `/2` the users and roles.
const KEYS: &[u8] = b"/1/";
const METHODS: [&[u8]; 4] = [b"PUT", b"POST", b"DELETE", b"SYNC"];

struct Key {
    value: Vec<u8>,
    /// Nanoseconds since 1970; 0 without a TTL.
    expires: u64,
}

/// The live keys, by path.
#[derive(Default)]
struct Store(BTreeMap<Vec<u8>, Key>);

/// Returns the number of v2 keys after `snapshot` and the entries of `wal` that follow it.
pub fn count(snapshot: Option<RaftSnapshot<'_>>, wal: &Wal<'_>) -> u64 {
    let mut store = Store::default();
    if let Some(json) = snapshot.and_then(|s| serde_json::from_slice::<Value>(s.v2_store).ok()) {
        store.load(&json["Root"]["Children"]["1"]);
    }
    let mut now = 0;
    for entry in wal.after(snapshot.map_or(0, |snapshot| snapshot.index)) {
        if let EntryData::Request(data) = entry.content
            && let Some(request) = v2_request(data)
        {
            now = now.max(request.time);
            store.apply(&request, entry.index, now);
        }
    }
    store.0.values().filter(|key| key.is_live(now)).count() as u64
}

/// Returns true if the v2 store in `snapshot` has any client data, even an empty directory.
pub fn has_client_data(snapshot: RaftSnapshot<'_>) -> bool {
    let Ok(store) = serde_json::from_slice::<Value>(snapshot.v2_store) else {
        return false;
    };
    let is_filled = |node: &Value| node["Children"].as_object().is_some_and(|c| !c.is_empty());
    let top = &store["Root"]["Children"];
    // The directories of users and roles stay when they are empty.
    let mut auth = top["2"]["Children"].as_object().into_iter().flatten();
    is_filled(&top["1"]) || auth.any(|(_, directory)| is_filled(directory))
}

/// Returns the v2 request in an entry: the entry itself, or a field of an `InternalRaftRequest`.
fn v2_request(entry: &[u8]) -> Option<V2Request<'_>> {
    [entry, RaftRequest::from_bytes_lossy(entry).v2]
        .into_iter()
        .map(V2Request::from_bytes_lossy)
        .find(|request| METHODS.contains(&request.method))
}

impl Key {
    fn is_live(&self, now: u64) -> bool {
        self.expires == 0 || self.expires > now
    }
}

impl Store {
    /// Adds the keys below a node of the snapshot. serde_json limits the depth.
    fn load(&mut self, node: &Value) {
        if let Some(children) = node["Children"].as_object() {
            for child in children.values() {
                self.load(child);
            }
            return;
        }
        let text = |name: &str| node[name].as_str().unwrap_or_default();
        let expires = text("ExpireTime").parse::<jiff::Timestamp>().ok();
        let key = Key {
            value: text("Value").into(),
            expires: expires.map_or(0, |time| u64::try_from(time.as_nanosecond()).unwrap_or(0)),
        };
        if text("Path").as_bytes().starts_with(KEYS) {
            self.0.insert(text("Path").into(), key);
        }
    }

    /// Applies the request of raft entry `index`. `now` is the time of the last `SYNC` request.
    fn apply(&mut self, request: &V2Request<'_>, index: u64, now: u64) {
        let path = request.path;
        if !path.starts_with(KEYS) {
            return;
        }
        let old = self.0.get(path).filter(|key| key.is_live(now));
        let expected_value = request.previous_value;
        if !expected_value.is_empty() && old.is_none_or(|old| old.value != expected_value) {
            return;
        }
        let has_index = request.previous_index != 0;
        let must_exist = request.previous_exists == Some(true) || has_index || request.refresh;
        let must_not_exist = request.previous_exists == Some(false);
        let meets_precondition = if old.is_some() { !must_not_exist } else { !must_exist };
        let key = Key {
            value: match old {
                Some(old) if request.refresh => old.value.clone(),
                _ => request.value.to_vec(),
            },
            expires: request.expiration,
        };
        match request.method {
            b"DELETE" if has_index => {}
            b"DELETE" => {
                self.0.remove(path);
                if request.recursive {
                    self.delete_below(path);
                }
            }
            b"POST" | b"PUT" if request.is_directory => {}
            b"POST" => {
                let child = [path, b"/", &index.to_be_bytes()].concat();
                self.0.insert(child, key);
            }
            b"PUT" if meets_precondition => {
                self.0.insert(path.to_vec(), key);
            }
            _ => {}
        }
    }

    fn delete_below(&mut self, path: &[u8]) {
        // `0` is the byte after `/`.
        let below = [path, b"/"].concat()..[path, b"0"].concat();
        while let Some((key, _)) = self.0.range(below.clone()).next() {
            let key = key.clone();
            self.0.remove(&key);
        }
    }
}
