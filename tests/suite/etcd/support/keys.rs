//! The keys of a running etcd and of a database file, in one form for comparison.

use std::collections::BTreeMap;
use std::fs::File;
use std::path::{Path, PathBuf};

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use boltfs::bolt::{Changes, CommitOptions, DbFile, Disk, Edits, OpenOptions, Snapshot, commit};
use boltfs::etcd::mvcc::index::Index;
use boltfs::etcd::mvcc::record::KeyValue;
use serde_json::{Value, json};

use super::gateway::{Gateway, text};
use crate::common::environment::new_command;
use crate::common::etcd::restore;
use crate::common::process::free_url;
use crate::common::{Etcd, Rng, TempDir};

/// A key as clients see it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct KeyState {
    pub value: Vec<u8>,
    pub create_revision: i64,
    pub mod_revision: i64,
    pub version: i64,
    pub lease: i64,
}

pub type Keys = BTreeMap<Vec<u8>, KeyState>;

/// Returns all keys of a running etcd, and its revision.
#[track_caller]
pub fn served_state(etcd: &Etcd) -> (Keys, i64) {
    get_all(etcd, 0)
}

/// Returns all keys of a running etcd.
#[track_caller]
pub fn served_keys(etcd: &Etcd) -> Keys {
    let (keys, _) = served_state(etcd);
    keys
}

/// Returns the current revision of a running etcd.
#[track_caller]
pub fn served_revision(etcd: &Etcd) -> i64 {
    let (_, revision) = served_state(etcd);
    revision
}

/// Returns all keys of a running etcd as of `revision`.
#[track_caller]
pub fn served_keys_at(etcd: &Etcd, revision: i64) -> Keys {
    let (keys, _) = get_all(etcd, revision);
    keys
}

/// Returns all keys as of `revision`, where 0 means the latest, and etcd's current revision.
#[track_caller]
fn get_all(etcd: &Etcd, revision: i64) -> (Keys, i64) {
    let revision = format!("--rev={revision}");
    let text = etcd.ask(&["get", "", "--from-key", "-w", "json", &revision]);
    let answer: Value = serde_json::from_str(&text).expect("etcdctl prints JSON");
    let number = |kv: &Value, name: &str| kv[name].as_i64().unwrap_or(0);
    let keys = answer["kvs"].as_array().into_iter().flatten().map(|kv| {
        let key_state = KeyState {
            value: from_base64(kv["value"].as_str().unwrap_or("")),
            create_revision: number(kv, "create_revision"),
            mod_revision: number(kv, "mod_revision"),
            version: number(kv, "version"),
            lease: number(kv, "lease"),
        };
        (from_base64(kv["key"].as_str().expect("a key")), key_state)
    });
    (keys.collect(), number(&answer["header"], "revision"))
}

/// Returns all keys of an index.
pub fn indexed_keys(snapshot: &Snapshot, index: &Index) -> Keys {
    let key_state = |kv: KeyValue<'_>| KeyState {
        value: kv.value.to_vec(),
        create_revision: kv.create_revision,
        mod_revision: kv.mod_revision,
        version: kv.version,
        lease: kv.lease,
    };
    let keys: Vec<_> = index.iter(snapshot).map(|kv| kv.key.to_vec()).collect();
    assert!(keys.is_sorted(), "the index is in the order of keys");
    index.iter(snapshot).map(|kv| (kv.key.to_vec(), key_state(kv))).collect()
}

/// Returns the values of the live keys of a database file.
pub fn live_values(file: &Path) -> BTreeMap<String, Vec<u8>> {
    let snapshot = open(file);
    let index = Index::latest(&snapshot).unwrap();
    let name = |key: &[u8]| String::from_utf8(key.to_vec()).expect("a UTF-8 key");
    index.iter(&snapshot).map(|kv| (name(kv.key), kv.value.to_vec())).collect()
}

/// Decodes standard base64, in which etcd's JSON encodes bytes.
pub fn from_base64(text: &str) -> Vec<u8> {
    STANDARD.decode(text).expect("base64")
}

/// Opens a database.
#[track_caller]
pub fn open(file: &Path) -> Snapshot {
    let disk = DbFile::from_file(File::open(file).expect("the file exists"), file);
    Snapshot::open(disk.map().expect("the file can be mapped"), OpenOptions::default())
        .expect("a valid database")
}

/// Opens a database for a commit.
#[track_caller]
pub fn open_writable(file: &Path) -> DbFile {
    let writable = true;
    DbFile::open(file, writable).expect("the file can be written")
}

/// Commits edits of the root bucket.
#[track_caller]
pub fn commit_to<'a>(disk: &'a DbFile, snapshot: &'a Snapshot, edits: Edits<'a>) {
    let changes = Changes { edits, moved: Default::default() };
    commit(disk, snapshot, None, changes, &CommitOptions::default()).expect("the commit succeeds");
}

/// Starts an etcd that is restored from `file`.
#[track_caller]
pub fn start_restored(dir: &TempDir, name: &str, file: &Path) -> Etcd {
    let peer = free_url();
    let data = dir.join(name);
    restore(file, &data, "one", &peer);
    Etcd::start_existing(&data, "one", &peer)
}

/// Returns a random key. Some keys are prefixes of others, or are no valid file names.
pub fn random_key(rng: &mut Rng) -> String {
    let parts = ["a", "b", "registry", "", "a-b", "ü", "%", "x.y", "0x1"];
    let depth = rng.range(1, 3);
    let path: Vec<_> = (0..depth).map(|_| *rng.pick(&parts)).collect();
    let slash = if rng.one_in(4) { "" } else { "/" };
    let key = format!("{slash}{}", path.join("/"));
    if key.is_empty() { "plain".to_owned() } else { key }
}

/// Sends `count` random requests: puts with or without a lease, and deletions of keys or prefixes.
pub fn send_random_changes(etcd: &Etcd, rng: &mut Rng, count: usize) {
    let gateway = Gateway::new(etcd);
    let send = |path: &str, request: Value| {
        gateway
            .call(path, &request)
            .expect("etcd answers")
            .unwrap_or_else(|| panic!("etcd refuses {request}"))
    };
    let lease = send("lease/grant", json!({"TTL": 3600}))["ID"].take();
    for number in 0..count {
        let name = random_key(rng);
        let key = text(&name);
        let value = text(format!("value {number}"));
        match rng.below(8) {
            0 => send("kv/deleterange", json!({"key": key})),
            1 => send("kv/put", json!({"key": key, "value": value, "lease": lease})),
            2 => send("kv/deleterange", json!({"key": key, "range_end": prefix_end(&name)})),
            _ => send("kv/put", json!({"key": key, "value": value})),
        };
    }
}

/// Returns the end of the range of keys that start with `prefix`. UTF-8 has no byte 0xff, so the
/// last byte cannot overflow.
fn prefix_end(prefix: &str) -> Value {
    let mut end = prefix.as_bytes().to_vec();
    *end.last_mut().expect("a key is not empty") += 1;
    text(end)
}

/// Saves a snapshot of a running etcd.
#[track_caller]
pub fn save_snapshot(etcd: &Etcd, file: &Path) -> Snapshot {
    etcd.ask(&["snapshot", "save", file.to_str().expect("a UTF-8 path")]);
    open(file)
}

/// Unpacks a file of tests/fixtures/etcd.
#[track_caller]
pub fn unpack(name: &str, dir: &TempDir) -> PathBuf {
    let packed = Path::new(env!("CARGO_MANIFEST_DIR"))
        .join("tests/fixtures/etcd")
        .join(format!("{name}.gz"));
    let target = dir.join(name);
    let out = File::create(&target).expect("the file can be created");
    let status = new_command("gzip").arg("-dc").arg(&packed).stdout(out).status();
    assert!(status.expect("gzip runs").success(), "{}", packed.display());
    target
}
