//! A real etcd with a backup, for tests of point-in-time recovery.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use boltfs::etcd::meta::Cluster;
use serde_json::Value;

use crate::common::mount::boltfs;
use crate::common::process::{Output, wait_until};
use crate::common::{Etcd, TempDir};
use crate::etcd::support::gateway::Gateway;
use crate::etcd::support::keys::open;

/// The keys and values of a bucket.
pub type Content = BTreeMap<Vec<u8>, Vec<u8>>;

pub fn read_bucket(file: &Path, name: &str) -> Content {
    let snapshot = open(file);
    let bucket = boltfs::etcd::buckets::bucket(&snapshot, name.as_bytes())
        .expect("an intact root bucket")
        .expect("a bucket");
    let elements = bucket.iter().map(|element| element.expect("an intact page"));
    elements.map(|element| (element.key.to_vec(), element.value.to_vec())).collect()
}

/// Saves a snapshot as `name`, once it records the cluster version. `options` are etcdctl's.
pub fn save_backup(dir: &TempDir, etcd: &Etcd, name: &str, options: &[&str]) -> PathBuf {
    let file = dir.join(name);
    let save = [options, &["snapshot", "save", file.to_str().unwrap()]].concat();
    wait_until("etcd has a version", Duration::from_secs(60), || {
        etcd.ask(&save);
        let version = Cluster::read(&open(&file)).cluster_version;
        version.is_some_and(|version| version != "3.0.0")
    });
    file
}

/// Sends a request, and returns true if etcd accepts it.
pub fn try_request(gateway: &Gateway, path: &str, request: Value) -> bool {
    gateway.call(path, &request).expect("etcd answers").is_some()
}

/// Runs `boltfs etcd restore BACKUP NEW --wal DATA`.
pub fn recover(backup: &Path, data: &Path, new: &Path, options: &[&str]) -> Output {
    let restore = boltfs()
        .args(&["etcd", "restore", "--keep-revisions"])
        .arg(backup)
        .arg(new)
        .arg("--wal")
        .arg(data);
    restore.args(options).run()
}

pub fn database_path(data: &Path) -> PathBuf {
    data.join("member/snap/db")
}

/// Kills etcd, and puts `earlier` in the place of its database, as if etcd had not written the
/// database since. Returns the data directory.
pub fn crash_back_to(etcd: Etcd, earlier: &Path) -> PathBuf {
    let data = etcd.data.clone();
    etcd.kill();
    let mut bytes = fs::read(earlier).unwrap();
    bytes.truncate(bytes.len() / 512 * 512); // without the hash of a snapshot
    fs::write(database_path(&data), bytes).unwrap();
    data
}

/// Returns the output of `boltfs etcd status --json`.
pub fn read_status(path: &Path) -> Value {
    let status = boltfs().args(&["etcd", "status", "--json"]).arg(path).run();
    serde_json::from_str(&status.expect_success().text()).expect("valid JSON")
}
