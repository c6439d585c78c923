//! `boltfs etcd undelete` of a namespace that a real kube-controller-manager has deleted.

use std::collections::BTreeMap;
use std::fs::File;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use serde_json::{Value, json};

use super::server::ApiServer;
use crate::common::mount::boltfs;
use crate::common::process::{PATIENCE, wait_until};
use crate::common::{Etcd, TempDir};
use crate::store::served;

const OBJECTS: &str = include_str!("undelete.yaml");
const KINDS: &str = "cm,secret,sa,svc,deploy,rs,pods,pvc,pv,ns,clusterrolebindings";

/// A running kube-controller-manager; killed on drop.
struct ControllerManager(Child);

impl ControllerManager {
    /// Starts the program next to kube-apiserver, for the server with its files in `directory`.
    fn start(server: &ApiServer, directory: &Path) -> ControllerManager {
        let program = PathBuf::from(std::env::var_os("KUBE_APISERVER").unwrap());
        let log = File::create(directory.join("controller-log")).unwrap();
        let controllers = "deployment,replicaset,namespace,garbagecollector,serviceaccount,\
            persistentvolume-binder,pvc-protection,pv-protection";
        let child = Command::new(program.with_file_name("kube-controller-manager"))
            .arg("--kubeconfig")
            .arg(directory.join("config"))
            .args([
                "--leader-elect=false",
                "--secure-port=0",
                "--kube-api-qps=200",
            ])
            .arg(format!("--controllers={controllers}"))
            .args((server.minor < 20).then_some("--port=0"))
            .stdin(Stdio::null())
            .stderr(log.try_clone().unwrap())
            .stdout(log)
            .spawn();
        ControllerManager(child.expect("kube-controller-manager can be run"))
    }
}

impl Drop for ControllerManager {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// Returns the identity and the content of the objects, by kind, namespace and name.
fn objects(server: &ApiServer) -> BTreeMap<String, Value> {
    let list: Value = server
        .ask(&["get", "-A", "-o", "json", KINDS])
        .parse()
        .unwrap();
    let objects = list["items"].as_array().unwrap().iter().map(|object| {
        let metadata = &object["metadata"];
        let names = [&object["kind"], &metadata["namespace"], &metadata["name"]];
        let fields = ["uid", "finalizers", "ownerReferences", "deletionTimestamp"];
        let content = [&object["spec"], &object["data"], &object["status"]["phase"]];
        let path = names.map(|name| name.as_str().unwrap_or("")).join("/");
        (path, json!([fields.map(|field| &metadata[field]), content]))
    });
    objects.collect()
}

/// Waits until `kubectl get ARGUMENTS` prints `expected` for the `field` of each object.
#[track_caller]
fn await_field(server: &ApiServer, arguments: &str, field: &str, expected: &str) {
    let path = format!("jsonpath={{.items[*].{field}}}");
    let words: Vec<_> = ["get", "-n", "shop", "-o", &path]
        .into_iter()
        .chain(arguments.split(' '))
        .collect();
    wait_until(&format!("{arguments}: {expected}"), PATIENCE, || {
        std::thread::sleep(std::time::Duration::from_millis(300));
        server.ask(&words) == expected
    });
}

/// Creates the objects, and lets the controllers delete namespace `shop`. Returns the objects as
/// they must be once that deletion is undone.
fn create_and_delete(server: &ApiServer, directory: &Path) -> BTreeMap<String, Value> {
    let _controllers = ControllerManager::start(server, directory);
    server.with_stream(&["create"], OBJECTS).expect_success();
    await_field(server, "pv,pvc", "status.phase", "Bound Bound Bound Bound");
    await_field(server, "deploy", "status.replicas", "2");
    await_field(server, "sa", "metadata.name", "default");
    server.ask(&["-n", "shop", "delete", "cm", "deleted-before"]);
    let mut expected = objects(server);

    server.ask(&["delete", "namespace", "shop"]);
    await_field(server, "pv", "status.phase", "Released Released");
    // A CSI provisioner would do this.
    server.ask(&["delete", "pv", "erased"]);
    server.ask(&["delete", "clusterrolebinding", "shop"]);
    server.ask(&[
        "-n",
        "ci",
        "patch",
        "cm",
        "shop",
        "-p",
        r#"{"data":{"v":"new"}}"#,
    ]);
    expected.retain(|path, _| {
        path.contains("/shop/")
            || path.starts_with("PersistentVolume/")
            || path == "Namespace//shop"
    });
    assert!(expected.len() >= 13, "{:?}", expected.keys());
    for (path, object) in objects(server) {
        expected.entry(path).or_insert(object);
    }
    expected
}

// Proves K50.
#[test]
#[ignore = "needs a kube-apiserver: scripts/test-kubernetes"]
fn a_namespace_comes_back_with_its_volumes_bound() {
    let dir = TempDir::new("apiserver-undelete");
    let (data, snapshot) = (dir.join("etcd"), dir.join("snapshot.db"));
    let server = ApiServer::start(Etcd::start_new(&data, "one"), &dir.join("before"));
    let expected = create_and_delete(&server, &dir.join("before"));
    server
        .etcd
        .ask(&["snapshot", "save", snapshot.to_str().unwrap()]);
    let revision = served(&server.etcd, None).1.to_string();
    server.etcd.ask(&["compact", "--physical", &revision]);
    let peer = server.etcd.peer().to_owned();
    drop(server);

    // The snapshot has the revisions; for the data directory they are rebuilt from the WAL.
    let [from_records, from_wal] = [&snapshot, &data].map(|database| {
        let undelete = boltfs().args(&["etcd", "undelete"]).arg(database);
        let report = undelete.arg("namespace/shop").run().expect_success();
        println!("{report}");
        assert!(report.stderr.contains("reclaim policy"), "{report}");
        let get = boltfs().args(&["etcd", "get"]).arg(database);
        let get = get.args(&["-n", "shop", KINDS]);
        get.run().expect_success().text()
    });
    assert_eq!(from_records, from_wal);

    let server = ApiServer::start(
        Etcd::start_existing(&data, "one", &peer),
        &dir.join("after"),
    );
    let _controllers = ControllerManager::start(&server, &dir.join("after"));
    await_field(&server, "pv,pvc", "status.phase", "Bound Bound Bound Bound");
    // Once the garbage collector has removed this object, it has seen the restored ones, too.
    let orphan = "{apiVersion: v1, kind: ConfigMap, metadata: {name: orphan, namespace: shop, \
        ownerReferences: [{apiVersion: v1, kind: Secret, name: gone, uid: gone}]}}";
    server
        .with_stream(&["create"], &format!("---\n{orphan}"))
        .expect_success();
    await_field(&server, "cm", "metadata.name", "app");
    let restored = objects(&server);
    for (path, object) in &expected {
        assert_eq!(restored.get(path), Some(object), "{path}");
    }
    assert!(restored.keys().eq(expected.keys()), "{:?}", restored.keys());

    // The Service's node port is allocated again, and the controllers manage the Deployment.
    let create = "-n ci create service nodeport other --tcp=80 --node-port=30080";
    let refused = server.kubectl(&create.split(' ').collect::<Vec<_>>());
    assert!(refused.stderr.contains("already allocated"), "{refused}");
    server.ask(&["-n", "shop", "scale", "deployment", "web", "--replicas=3"]);
    await_field(&server, "deploy", "status.replicas", "3");
}
