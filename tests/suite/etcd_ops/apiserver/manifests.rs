//! A real kube-controller-manager on ordinary manifests that boltfs has stored, as new objects and
//! over existing ones: each manifest is either refused or works.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::{Child, Stdio};
use std::time::Duration;

use serde_json::{Value, json};

use super::server::{ApiServer, start_new};
use super::{KINDS, Resource, adapt_to_server, served_resources};
use crate::common::TempDir;
use crate::common::environment::new_command;
use crate::common::mount::BOLTFS;
use crate::common::process::{Output, WAIT_LIMIT, run, wait_until};
use crate::etcd::support::keys::start_restored;

const MANIFESTS: &str = include_str!("manifests.yaml");

/// The identifying lines of the manifests that need a running server.
const REFUSED: [&str; 7] = [
    "kind: Pod\nmetadata: {name: bare, namespace: old}",
    "kind: Pod\nmetadata: {name: bare, namespace: new}",
    "kind: Service\nmetadata: {name: plain, namespace: new}",
    "kind: Service\nmetadata: {name: node-port, namespace: new}",
    "kind: Service\nmetadata: {name: balanced, namespace: new}",
    "kind: PersistentVolumeClaim\nmetadata: {name: classless, namespace: new}",
    "kind: CertificateSigningRequest\n",
];

/// The `app` labels of the pods that the controllers create in each namespace.
const WORKLOADS: [&str; 6] =
    ["daemonset", "deployment", "job", "replicaset", "replicationcontroller", "statefulset"];

/// A running kube-controller-manager; killed on drop.
pub(super) struct ControllerManager {
    child: Child,
    log: PathBuf,
}

impl ControllerManager {
    /// Starts all default controllers for the server whose files are in `directory`.
    pub(super) fn start(server: &ApiServer, directory: &Path) -> ControllerManager {
        let program = PathBuf::from(std::env::var_os("KUBE_APISERVER").unwrap());
        let log = directory.join("controllers.log");
        let file = File::create(&log).unwrap();
        let child = new_command(program.with_file_name("kube-controller-manager"))
            .current_dir(directory)
            .args(["--kubeconfig=config", "--service-account-private-key-file=key"])
            .args(["--leader-elect=false", "--secure-port=0"])
            .args(["--kube-api-qps=500", "--kube-api-burst=500"])
            // No kubelet reports for the Nodes. When this period ends, an old node controller can
            // panic on a Node without a Ready condition: kubernetes/kubernetes#117555.
            .arg("--node-startup-grace-period=24h")
            .args((server.minor < 20).then_some("--port=0"))
            .stdin(Stdio::null())
            .stderr(file.try_clone().unwrap())
            .stdout(file)
            .spawn()
            .expect("kube-controller-manager is next to kube-apiserver");
        ControllerManager { child, log }
    }

    /// Waits until `condition` holds. Fails as soon as a controller panics.
    #[track_caller]
    pub(super) fn wait_until(&mut self, what: &str, mut condition: impl FnMut() -> bool) {
        let what = format!("{what}; see {}", self.log.display());
        wait_until(&what, WAIT_LIMIT, || {
            // Each kubectl takes time from the controllers.
            std::thread::sleep(Duration::from_millis(300));
            let is_met = condition();
            let log = fs::read_to_string(&self.log).unwrap();
            let is_panic = |line: &&str| line.starts_with("panic:") || line.contains("a panic");
            assert_eq!(log.lines().find(is_panic), None, "{what}");
            assert_eq!(self.child.try_wait().unwrap(), None, "{what}");
            is_met
        });
    }
}

impl Drop for ControllerManager {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// Returns the objects of a namespace that controllers work on, by `KIND/NAME`.
fn controlled_objects(server: &ApiServer, namespace: &str) -> BTreeMap<String, Value> {
    let kinds = "pods,services,endpoints,pvc,pdb,quota,secrets,deploy,sts,ds,rs,rc";
    let list = server.ask(&["get", kinds, "-n", namespace, "-o", "json"]);
    let list: Value = serde_json::from_str(&list).unwrap();
    list["items"]
        .as_array()
        .unwrap()
        .iter()
        .map(|object| {
            let kind = &object["kind"];
            let name = &object["metadata"]["name"];
            let path = format!("{}/{}", kind.as_str().unwrap(), name.as_str().unwrap());
            (path, object.clone())
        })
        .collect()
}

/// Returns true if the controllers have acted on every object.
fn is_reconciled(objects: &BTreeMap<String, Value>) -> bool {
    let pods = objects.values().filter(|object| object["kind"] == "Pod");
    let mut apps: Vec<_> =
        pods.filter_map(|pod| pod["metadata"]["labels"]["app"].as_str()).collect();
    apps.sort_unstable();
    let without_generation =
        ["Pod", "Endpoints", "Service", "PersistentVolumeClaim", "ResourceQuota", "Secret"];
    let is_observed = |object: &Value| {
        without_generation.iter().any(|kind| object["kind"] == *kind)
            || object["metadata"]["generation"] == object["status"]["observedGeneration"]
    };
    apps == WORKLOADS
        && objects.values().all(is_observed)
        && objects["PersistentVolumeClaim/data"]["status"]["phase"] == "Bound"
        && objects["ResourceQuota/quota"]["status"]["hard"].is_object()
        && objects["Secret/token"]["data"]["token"].is_string()
}

/// Gives the Deployment's pod an address, and waits until every Service with a selector has it.
fn await_endpoints(server: &ApiServer, controllers: &mut ControllerManager, namespace: &str) {
    let is_web = |object: &Value| {
        object["kind"] == "Pod" && object["metadata"]["labels"]["app"] == "deployment"
    };
    let pod = controlled_objects(server, namespace).into_values().find(is_web).unwrap();
    let name = pod["metadata"]["name"].as_str().unwrap();
    let binding = json!({"apiVersion": "v1", "kind": "Binding", "metadata": {"name": name},
        "target": {"name": namespace}});
    let create = ["create", "-n", namespace, "--validate=false"];
    server.kubectl_with_manifests(&create, &binding.to_string()).expect_success();
    let path = format!("/api/v1/namespaces/{namespace}/pods/{name}/status");
    let mut pod = server.object(&path);
    pod["status"] = json!({"phase": "Running", "podIP": "10.244.0.2"});
    pod["metadata"]["resourceVersion"] = Value::Null;
    server.kubectl_with_manifests(&["replace", "--raw", &path], &pod.to_string()).expect_success();
    controllers.wait_until("each Service has its endpoint", || {
        let objects = controlled_objects(server, namespace);
        let services = objects.iter().filter_map(|(path, service)| {
            let name = path.strip_prefix("Service/")?;
            service["spec"]["selector"].is_object().then_some(name)
        });
        services
            .map(|name| objects.get(&format!("Endpoints/{name}")))
            .all(|found| found.is_some_and(|found| found.to_string().contains("10.244.0.2")))
    });
}

/// Runs `boltfs etcd put` on a stream of manifests.
fn put_manifests(file: &Path, stream: &str) -> Output {
    let manifests = file.with_extension("yaml");
    fs::write(&manifests, stream).unwrap();
    run(new_command(BOLTFS).args(["etcd", "put"]).args([file, &manifests]))
}

/// Stores the manifests of `streams` that are not in [`REFUSED`], and returns them.
fn put_or_refuse(file: &Path, streams: &[String]) -> String {
    let all = streams.iter().flat_map(|stream| stream.split("\n---\n"));
    let is_refused = |manifest: &&str| REFUSED.iter().any(|lines| manifest.contains(lines));
    let (refused, accepted): (Vec<_>, Vec<_>) = all.partition(is_refused);
    assert!(refused.len() >= REFUSED.len() - 1, "{refused:?}");
    let accepted = accepted.join("\n---\n");
    put_manifests(file, &accepted).expect_success();
    for manifest in refused {
        let output = put_manifests(file, manifest).expect_failure();
        assert!(output.stderr.contains("with kubectl"), "{output}");
    }
    run(new_command(BOLTFS).arg("check").arg(file)).expect_success();
    accepted
}

/// Returns the manifests of `new`, a custom resource, and for a recent server all other kinds.
fn new_manifests(new: &str, minor: u32, resources: &[Resource]) -> Vec<String> {
    // The kind of this custom resource is also that of a built-in one.
    let custom = "{apiVersion: new.example/v1, kind: Job, metadata: {name: a, namespace: new}}";
    let mut all: Vec<_> = new.split("\n---\n").chain([custom]).map(str::to_owned).collect();
    if minor >= 34 {
        let kinds = adapt_to_server(resources, &KINDS.replace("namespace: shop", "namespace: new"));
        all.extend(kinds.split("\n---\n").map(str::to_owned));
        // With the alpha feature StorageVersionAPI, which these servers have, kube-apiserver cannot
        // record the fixed address of a new Service while it starts.
        let omitted = ["kind: Widget", "{name: fixed,"];
        all.retain(|manifest| !omitted.iter().any(|part| manifest.contains(part)));
    }
    all
}

// Proves K152.
#[test]
#[ignore = "needs a kube-apiserver: scripts/test-kubernetes"]
fn ordinary_manifests_are_refused_or_work_with_the_controllers() {
    let dir = TempDir::new("apiserver-manifests");
    let server = start_new(&dir, "before");
    let resources = served_resources(&server);
    let manifests_for = |namespace, address| {
        let manifests = MANIFESTS.replace("NS", namespace).replace("ADDRESS", address);
        adapt_to_server(&resources, &manifests)
    };
    let old = manifests_for("old", "10.0.0.2");
    let new = manifests_for("new", "10.0.0.3");
    // Old servers would otherwise allocate the fixed addresses at random.
    let (first, rest): (Vec<_>, Vec<_>) = old.split("\n---\n").partition(|manifest| {
        manifest.contains("kind: Namespace\n") || manifest.contains("clusterIP: 10.")
    });
    let reserved = first.join("\n---\n").replace("old", "reserved");
    let reserved = reserved.replace("10.0.0.2", "10.0.0.3");
    let stream = [&[&*reserved][..], &first, &rest].concat().join("\n---\n");
    server.kubectl_with_manifests(&["create"], &stream).expect_success();
    server.ask(&["delete", "service", "fixed", "-n", "reserved"]);
    let mut controllers = ControllerManager::start(&server, &dir.join("before"));
    controllers
        .wait_until("the first run is done", || is_reconciled(&controlled_objects(&server, "old")));
    drop(controllers);
    let before = controlled_objects(&server, "old");
    let mut streams = vec![old];
    streams.extend(new_manifests(&new, server.minor, &resources));
    let file = dir.join("snapshot.db");
    server.save_and_stop(&file);
    let accepted = put_or_refuse(&file, &streams);

    let server = ApiServer::start(start_restored(&dir, "restored", &file), &dir.join("after"));
    let mut controllers = ControllerManager::start(&server, &dir.join("after"));
    for namespace in ["old", "new"] {
        controllers
            .wait_until(namespace, || is_reconciled(&controlled_objects(&server, namespace)));
    }
    // No pod was replaced, and no address or volume has changed.
    let after = controlled_objects(&server, "old");
    for (path, object) in &before {
        assert_eq!(after[path]["metadata"]["uid"], object["metadata"]["uid"], "{path}");
        assert_eq!(after[path]["spec"], object["spec"], "{path}");
        assert_eq!(after[path]["data"], object["data"], "{path}");
    }
    for namespace in ["old", "new"] {
        await_endpoints(&server, &mut controllers, namespace);
    }
    // The server validates the whole object in each update.
    controllers.wait_until("the custom resource is served", || {
        server.kubectl(&["get", "jobs.new.example", "-n", "new"]).is_success()
    });
    let file = dir.join("accepted.yaml");
    fs::write(&file, accepted).unwrap();
    server.ask(&["annotate", "-f", file.to_str().unwrap(), "updated=yes"]);
    server.ask(&["delete", "-f", file.to_str().unwrap(), "--dry-run=server"]);
    controllers.wait_until("no controller has panicked", || true);
}

#[test]
#[ignore = "needs a kube-apiserver: scripts/test-kubernetes"]
fn the_name_of_an_api_service_is_refused_if_the_server_refuses_it() {
    let manifest = |name| {
        format!(
            "apiVersion: apiregistration.k8s.io/v1\nkind: APIService\nmetadata: {{name: {name}}}\n\
             spec: {{version: v2, group: example.org, groupPriorityMinimum: 1, versionPriority: 1}}"
        )
    };
    let names = ["v2.example.org", "metrics", "v1.example.org", "v2.example", "example.org.v2"];
    let dir = TempDir::new("apiserver-api-services");
    let server = start_new(&dir, "server");
    // With the schema of Kubernetes 1.17, kubectl would demand a field that the server does not need.
    let create = ["create", "--dry-run=server", "--validate=false"];
    let accepted_by_server =
        names.map(|name| server.kubectl_with_manifests(&create, &manifest(name)).is_success());
    assert!(accepted_by_server.contains(&true) && accepted_by_server.contains(&false));

    let file = dir.join("snapshot.db");
    server.save_and_stop(&file);
    let accepted = names.map(|name| put_manifests(&file, &manifest(name)).is_success());
    assert_eq!(accepted, accepted_by_server, "{names:?}");
}
