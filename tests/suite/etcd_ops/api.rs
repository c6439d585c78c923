//! `boltfs etcd shell`, with plain HTTP as its client. `apiserver/shell.rs` has the tests with
//! kubectl.

mod client;
mod lifecycle;
mod reads;
// Quick tier.
mod selectors;
mod startup;
mod versions;

use std::fs;
use std::path::{Path, PathBuf};

use boltfs::k8s::display;
use boltfs::k8s::object;
use boltfs::k8s::schema::Schema;

use crate::common::etcd::etcdctl;
use crate::common::process::run_with_input;
use crate::common::{Etcd, TempDir};

/// Copies the sample database, which a real kube-apiserver has written.
fn copy_sample(dir: &TempDir) -> PathBuf {
    let file = dir.join("db");
    fs::copy(example_path("cluster.db"), &file).unwrap();
    file
}

fn example_path(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("examples").join(name)
}

/// Encodes YAML as kube-apiserver stores the object.
#[track_caller]
fn encode_object(yaml: &str) -> Vec<u8> {
    object::encode(Schema::get(), &display::read(yaml).unwrap(), None).unwrap()
}

/// Stores a value in a running etcd.
#[track_caller]
fn put(etcd: &Etcd, key: &str, value: &[u8]) {
    let mut command = etcdctl();
    command.args(["--endpoints", etcd.client(), "--command-timeout=60s", "put", key]);
    run_with_input(&mut command, value).expect_success();
}

/// Returns the data directory of a killed etcd that has these keys below `/registry/`.
#[track_caller]
fn data_dir_with(dir: &TempDir, values: &[(&str, Vec<u8>)]) -> PathBuf {
    let etcd = Etcd::start_new(&dir.join("data"), "one");
    for (key, value) in values {
        put(&etcd, &format!("/registry/{key}"), value);
    }
    etcd.kill();
    dir.join("data")
}

/// Returns a stored ConfigMap of the namespace `shop`.
fn config_map(name: &str, value: &str) -> Vec<u8> {
    encode_object(&format!(
        r"
apiVersion: v1
kind: ConfigMap
metadata: {{name: {name}, namespace: shop}}
data: {{a: '{value}'}}
"
    ))
}
