//! Objects from a backup whose references are stale. The real controllers judge each verdict of
//! boltfs: they must destroy what it refuses, and keep what it accepts.

use std::fs;

use super::recipes::recipe;
use super::server::ApiServer;
use super::undelete::{ControllerManager, await_field};
use crate::common::case::Case;
use crate::common::process::{WAIT_LIMIT, wait_until};
use crate::common::{Etcd, TempDir};

/// `owner NAME`, `secret NAME VALUE OWNER...`, `volume NAME POLICY`, `claim NAME VOLUME` and
/// `bound CLAIM...`. The storage of a volume is a directory below `$STORAGE`.
const FUNCTIONS: &str = r#"
set -euo pipefail
k() { kubectl -n shop "$@"; }
owner() { k create configmap $1; }
secret() {
    local name=$1 value=$2 owner owners=''
    for owner in "${@:3}"; do
        uid=$(k get cm $owner -o 'jsonpath={.metadata.uid}')
        owners+="{apiVersion: v1, kind: ConfigMap, name: $owner, uid: $uid},"
    done
    k create -f - <<<"---
{apiVersion: v1, kind: Secret, stringData: {v: $value},
  metadata: {name: $name, ownerReferences: [$owners]}}"
}
volume() {
    mkdir "$STORAGE/$1"
    touch "$STORAGE/$1/data"
    k create -f - <<<"---
{apiVersion: v1, kind: PersistentVolume, metadata: {name: $1},
  spec: {accessModes: [ReadWriteOnce], capacity: {storage: 1}, storageClassName: $1,
    persistentVolumeReclaimPolicy: $2, hostPath: {path: '$STORAGE/$1'}}}"
}
claim() {
    k create -f - <<<"---
{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: $1},
  spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1}},
    storageClassName: $2, volumeName: $2}}"
}
bound() { k wait --timeout=300s '--for=jsonpath={.status.phase}=Bound' "${@/#/pvc/}"; }
retain() { k patch pv "$@" -p '{"spec":{"persistentVolumeReclaimPolicy":"Retain"}}'; }
"#;

/// Deploys the objects, saves `backup.db`, and then recreates or deletes owners and claims.
const HISTORY: &str = r#"
kubectl create namespace shop
owner recreated; owner stable; owner parent
secret stale old recreated; secret login old recreated; secret one-of-two old recreated stable
volume released Delete; volume retained Retain; volume pv-old Retain; volume first Retain
claim released released; claim retained retained; claim data pv-old; claim swapped first
volume awaited Retain; claim pending awaited; volume named Retain; claim static named
volume reused Retain; claim former reused
bound released retained data swapped pending static former
etcdctl snapshot save backup.db

retain released
k delete secret stale login one-of-two
k delete configmap recreated parent
k delete pvc --all
k delete pv retained pv-old
owner recreated; owner parent
secret stale new recreated; secret login new recreated; secret one-of-two new recreated stable
secret child new parent
volume pv-new Delete; volume second Delete
claim data pv-new; claim swapped second; claim pending '""'; claim static named
k patch pv reused -p '{"spec":{"claimRef":null}}'; claim later reused
bound data swapped later
"#;

/// The commands that boltfs must refuse. `old` prints objects of the backup.
const HARMFUL: [&str; 5] = [
    "old secret/stale | boltfs etcd put db -",
    "old pv/released | boltfs etcd put db -",
    "old pvc/former pv/reused | boltfs etcd put db -",
    "boltfs etcd undelete db pvc/swapped -n shop --revision $revision --overwrite",
    "boltfs etcd undelete db cm/parent -n shop --revision $revision --overwrite",
];

// Proves K1610, K1611, K1612.
#[test]
#[ignore = "needs a kube-apiserver: scripts/test-kubernetes"]
fn the_controllers_destroy_what_is_refused_and_keep_what_is_accepted() {
    let dir = TempDir::new("apiserver-references");
    // kube-controller-manager erases a hostPath volume only below /tmp.
    let storage = tempfile::tempdir_in("/tmp").unwrap();
    let functions = format!("STORAGE={}\n{FUNCTIONS}", storage.path().display());
    let server = ApiServer::start(Etcd::start_new(&dir.join("db"), "one"), &dir.join("before"));
    let controllers = ControllerManager::start(&server, &dir.join("before"));
    server.bash(dir.path(), &format!("{functions}{HISTORY}")).expect_success();
    let peer = server.etcd.peer().to_owned();
    drop((controllers, server));

    let case = Case::with(|_| {});
    let offline = |lines: &str| {
        case.sh(&format!(
            "cd '{}'
             old() {{ boltfs etcd get backup.db -n shop \"$@\"; }}
             revision=$(boltfs etcd status backup.db --json | jq .revision)
             {lines}",
            dir.path().display()
        ))
    };
    for command in HARMFUL {
        let refusal = offline(command).expect_failure();
        assert!(refusal.stderr.contains("--force"), "{refusal}");
        offline(&format!("{command} --force")).expect_success();
    }
    offline("old secret/one-of-two pv/retained | boltfs etcd put db -").expect_success();
    offline("old pvc/pending pv/awaited pvc/static pv/named | boltfs etcd put db -")
        .expect_success();
    for start in [
        "boltfs etcd get backup.db secret/login",
        "boltfs etcd get db pv/pv-new",
        "boltfs rm db .etcd/registry/persistentvolumeclaims",
        "boltfs etcd get backup.db pvc/data",
    ] {
        offline(&recipe(start)).expect_success();
    }

    let etcd = Etcd::start_existing(&dir.join("db"), "one", &peer);
    let server = ApiServer::start(etcd, &dir.join("after"));
    let _controllers = ControllerManager::start(&server, &dir.join("after"));
    let has_data = |volume: &str| fs::exists(storage.path().join(volume).join("data")).unwrap();
    await_field(
        &server,
        "secrets --field-selector=type=Opaque",
        "metadata.name",
        "login one-of-two",
    );
    wait_until("the storage is erased", WAIT_LIMIT, || {
        !has_data("released") && !has_data("second")
    });
    await_field(&server, "pv --field-selector=metadata.name=pv-new", "status.phase", "Released");
    await_field(&server, "pv --field-selector=metadata.name=retained", "status.phase", "Released");
    await_field(&server, "pv --field-selector=metadata.name=pv-old", "status.phase", "Bound");
    await_field(&server, "pvc --field-selector=metadata.name=data", "spec.volumeName", "pv-old");
    let field = |kind, name, path| {
        let get = format!("kubectl -n shop get {kind} {name} -o 'jsonpath={{.{path}}}'");
        server.bash(dir.path(), &get).expect_success().text()
    };
    for (claim, volume) in [("pending", "awaited"), ("static", "named")] {
        assert_eq!(field("pv", volume, "spec.claimRef.uid"), field("pvc", claim, "metadata.uid"));
        for (kind, name) in [("pv", volume), ("pvc", claim)] {
            let object = format!("{kind} --field-selector=metadata.name={name}");
            await_field(&server, &object, "status.phase", "Bound");
        }
    }
    await_field(&server, "pvc --field-selector=metadata.name=later", "status.phase", "Lost");
    // Both Secrets have the value `old`.
    await_field(&server, "secrets --field-selector=type=Opaque", "data.v", "b2xk b2xk");
    assert!(["retained", "pv-old", "pv-new", "first"].into_iter().all(has_data));
}
