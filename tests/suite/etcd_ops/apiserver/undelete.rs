//! `boltfs etcd undelete` of deletions that real controllers and Helm have carried out.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::{Child, Stdio};

use serde_json::{Value, json};

use super::server::ApiServer;
use crate::common::environment::new_command;
use crate::common::mount::boltfs;
use crate::common::process::{WAIT_LIMIT, wait_until};
use crate::common::{Etcd, TempDir};
use crate::etcd::support::keys::served_revision;

const OBJECTS: &str = include_str!("undelete.yaml");
const INCIDENTS: &str = include_str!("incidents.yaml");
const KINDS: &str = "cm,secret,sa,svc,deploy,rs,sts,pods,pvc,pv,ns,clusterrolebindings";

/// The template of the Helm chart.
const TEMPLATE: &str = "
apiVersion: v1
kind: ConfigMap
metadata: {name: app}
data: {revision: '{{ .Release.Revision }}'}
---
apiVersion: v1
kind: Service
metadata: {name: web}
spec: {selector: {app: web}, ports: [{port: 80}]}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: web}
spec:
  selector: {matchLabels: {app: web}}
  template: {metadata: {labels: {app: web}}, spec: {containers: [{name: web, image: web}]}}
";

/// A running kube-controller-manager; killed on drop.
pub(super) struct ControllerManager(Child);

impl ControllerManager {
    /// Starts the program next to kube-apiserver, for the server with its files in `directory`.
    pub(super) fn start(server: &ApiServer, directory: &Path) -> ControllerManager {
        let program = PathBuf::from(std::env::var_os("KUBE_APISERVER").unwrap());
        let log = File::create(directory.join("controller-log")).unwrap();
        let controllers = "deployment,replicaset,namespace,garbagecollector,serviceaccount,\
            persistentvolume-binder,pvc-protection,pv-protection,statefulset";
        let child = new_command(program.with_file_name("kube-controller-manager"))
            .arg("--kubeconfig")
            .arg(directory.join("config"))
            .args(["--leader-elect=false", "--secure-port=0", "--kube-api-qps=200"])
            .arg("--pvclaimbinder-sync-period=1s")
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
    let list: Value = server.ask(&["get", "-A", "-o", "json", KINDS]).parse().unwrap();
    list["items"]
        .as_array()
        .unwrap()
        .iter()
        .map(|object| {
            let metadata = &object["metadata"];
            let names = [&object["kind"], &metadata["namespace"], &metadata["name"]];
            let fields = ["uid", "finalizers", "ownerReferences", "deletionTimestamp"];
            let content = [&object["spec"], &object["data"], &object["status"]["phase"]];
            let path = names.map(|name| name.as_str().unwrap_or("")).join("/");
            (path, json!([fields.map(|field| &metadata[field]), content]))
        })
        .collect()
}

/// Waits until `kubectl get -n shop ARGUMENTS` prints `expected` for the `field` of each object.
#[track_caller]
pub(super) fn await_field(server: &ApiServer, arguments: &str, field: &str, expected: &str) {
    let path = format!("jsonpath={{.items[*].{field}}}");
    let words: Vec<_> =
        ["get", "-n", "shop", "-o", &path].into_iter().chain(arguments.split(' ')).collect();
    wait_until(&format!("{arguments}: {expected}"), WAIT_LIMIT, || {
        std::thread::sleep(std::time::Duration::from_millis(300));
        server.ask(&words) == expected
    });
}

/// Waits until the garbage collector has removed a new orphan. It has then seen the restored
/// objects, too. `app` must be the only other ConfigMap of namespace `shop`.
#[track_caller]
fn await_garbage_collector(server: &ApiServer) {
    let orphan = r"---
apiVersion: v1
kind: ConfigMap
metadata:
  name: orphan
  namespace: shop
  ownerReferences: [{apiVersion: v1, kind: Secret, name: gone, uid: gone}]
";
    server.kubectl_with_manifests(&["create"], orphan).expect_success();
    await_field(server, "cm", "metadata.name", "app");
}

#[track_caller]
fn assert_objects(server: &ApiServer, expected: &BTreeMap<String, Value>) {
    let restored = objects(server);
    for (path, object) in expected {
        assert_eq!(restored.get(path), Some(object), "{path}");
    }
    assert!(restored.keys().eq(expected.keys()), "{:?}", restored.keys());
}

/// Creates the objects, and lets the controllers delete namespace `shop`. Returns the objects as
/// they must be once that deletion is undone.
fn create_and_delete(server: &ApiServer, directory: &Path) -> BTreeMap<String, Value> {
    let _controllers = ControllerManager::start(server, directory);
    server.kubectl_with_manifests(&["create"], OBJECTS).expect_success();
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
    server.ask(&["-n", "ci", "patch", "cm", "shop", "-p", r#"{"data":{"v":"new"}}"#]);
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

// Proves K186.
#[test]
#[ignore = "needs a kube-apiserver: scripts/test-kubernetes"]
fn a_namespace_comes_back_with_its_volumes_bound() {
    let dir = TempDir::new("apiserver-undelete");
    let data = dir.join("etcd");
    let snapshot = dir.join("snapshot.db");
    let server = ApiServer::start(Etcd::start_new(&data, "one"), &dir.join("before"));
    let expected = create_and_delete(&server, &dir.join("before"));
    server.etcd.ask(&["snapshot", "save", snapshot.to_str().unwrap()]);
    let revision = served_revision(&server.etcd).to_string();
    server.etcd.ask(&["compact", "--physical", &revision]);
    let peer = server.etcd.peer().to_owned();
    drop(server);

    // The snapshot has the revisions; for the data directory they are rebuilt from the WAL.
    let [from_records, from_wal] = [&snapshot, &data].map(|database| {
        let undelete = boltfs().args(&["etcd", "undelete"]).arg(database);
        let report = undelete.arg("namespace/shop").run().expect_success();
        println!("{report}");
        assert!(report.stderr.contains("reclaim policy"), "{report}");
        let get = boltfs().args(&["etcd", "get"]).arg(database).args(&["-n", "shop", KINDS]);
        get.run().expect_success().text()
    });
    assert_eq!(from_records, from_wal);

    let server = ApiServer::start(Etcd::start_existing(&data, "one", &peer), &dir.join("after"));
    let _controllers = ControllerManager::start(&server, &dir.join("after"));
    await_field(&server, "pv,pvc", "status.phase", "Bound Bound Bound Bound");
    await_garbage_collector(&server);
    assert_objects(&server, &expected);

    // The Service's node port is allocated again, and the controllers manage the Deployment.
    let create = "-n ci create service nodeport other --tcp=80 --node-port=30080";
    let refused = server.kubectl(&create.split(' ').collect::<Vec<_>>());
    assert!(refused.stderr.contains("already allocated"), "{refused}");
    server.ask(&["-n", "shop", "scale", "deployment", "web", "--replicas=3"]);
    await_field(&server, "deploy", "status.replicas", "3");
}

/// The phases of the volumes in [`INCIDENTS`], by name, while all claims exist.
const PHASES: &str = "Bound Bound Bound Available";

/// Deletes a StatefulSet, all claims of a namespace and a Helm release, after a deliberate
/// deletion. Returns the objects as they were in between.
fn make_three_mistakes(server: &ApiServer, dir: &TempDir) -> BTreeMap<String, Value> {
    let bash = |line| server.bash(dir.path(), line).expect_success();
    let _controllers = ControllerManager::start(server, &dir.join("before"));
    fs::create_dir_all(dir.join("chart/templates")).unwrap();
    let chart = "{apiVersion: v2, name: web, version: 1.0.0}";
    fs::write(dir.join("chart/Chart.yaml"), chart).unwrap();
    fs::write(dir.join("chart/templates/all.yaml"), TEMPLATE).unwrap();
    server.kubectl_with_manifests(&["create"], INCIDENTS).expect_success();
    bash("helm -n shop install web ./chart && helm -n shop upgrade web ./chart");
    await_field(server, "pv", "status.phase", PHASES);
    await_field(server, "pvc -A", "status.phase", "Bound Bound Bound");
    await_field(server, "pvc -n db", "metadata.ownerReferences[*].name", "db");
    await_field(server, "sts -n db", "status.replicas", "1");
    await_field(server, "deploy", "status.replicas", "1");
    await_field(server, "sa", "metadata.name", "default");
    bash("kubectl delete configmap obsolete");
    let expected = objects(server);

    bash("kubectl -n db delete statefulset db");
    await_field(server, "pvc,pods -n db", "metadata.name", "");
    bash("kubectl -n files delete pvc --all --wait=false");
    bash("helm -n shop uninstall web");
    await_field(server, "pvc -n files", "metadata.name", "used");
    await_field(server, "rs,pods", "metadata.name", "");
    await_field(server, "pv --field-selector=metadata.name=with-data", "status.phase", "Released");
    expected
}

// Proves K50.
#[test]
#[ignore = "needs a recent kube-apiserver and Helm: scripts/test-kubernetes"]
fn incidents_are_undone_with_the_listed_commands_and_stay_undone() {
    let dir = TempDir::new("apiserver-incidents");
    let data = dir.join("etcd");
    let server = ApiServer::start(Etcd::start_new(&data, "one"), &dir.join("before"));
    let expected = make_three_mistakes(&server, &dir);
    let revision = served_revision(&server.etcd).to_string();
    server.etcd.ask(&["compact", "--physical", &revision]);
    let peer = server.etcd.peer().to_owned();
    drop(server);

    let list = boltfs().args(&["etcd", "undelete"]).arg(&data).run().expect_success().text();
    println!("{list}");
    let deleted = ["release web", "claim/idle", "statefulset/db", "map/obsolete"];
    let positions = deleted.map(|name| list.find(name).expect(name));
    assert!(positions.is_sorted(), "{list}");
    let mistakes = list.split("\n\n");
    for entry in mistakes.filter(|entry| !entry.contains("map/obsolete")) {
        let (_, arguments) = entry.split_once("undo:    boltfs ").expect("a command");
        let line = arguments.lines().next().expect("arguments");
        let arguments: Vec<_> = line.split_whitespace().collect();
        println!("{}", boltfs().args(&arguments).run().expect_success());
    }

    let etcd = Etcd::start_existing(&data, "one", &peer);
    let server = ApiServer::start(etcd, &dir.join("after"));
    let _controllers = ControllerManager::start(&server, &dir.join("after"));
    await_field(&server, "pv", "status.phase", PHASES);
    await_garbage_collector(&server);
    assert_objects(&server, &expected);
    let upgrade = "helm -n shop upgrade web ./chart";
    server.bash(dir.path(), upgrade).expect_success();
    await_field(&server, "cm", "data.revision", "3");
}
