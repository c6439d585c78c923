//! Objects that were edited offline, verified by a real kube-apiserver.
//!
//! These tests need the server's binary: `scripts/test-kubernetes` fetches several versions, and
//! runs the tests with each.

mod fates;
mod field_types;
mod manifests;
mod next_deployment;
mod output;
mod recipes;
mod references;
mod repaired_directory;
mod server;
mod shell;
mod undelete;

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::LazyLock;

use boltfs::etcd::check::check;
use boltfs::k8s::format::cbor;
use serde_json::{Value, json};

use self::server::{ApiServer, await_widgets, start_from_snapshot, start_new};
use crate::common::{Mount, TempDir};
use crate::etcd::support::keys::{live_values, open};

const OBJECTS: &str = include_str!("apiserver/objects.yaml");
/// One object of each other kind.
const KINDS: &str = include_str!("apiserver/kinds.yaml");

/// A webhook whose service is gone, which blocks every write of a ConfigMap.
const WEBHOOK: &str = r#"
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingWebhookConfiguration
metadata: {name: broken}
webhooks:
- name: check.shop.example
  admissionReviewVersions: [v1]
  sideEffects: None
  timeoutSeconds: 1
  clientConfig: {service: {name: gone, namespace: shop, path: /x}}
  rules: [{apiGroups: [""], apiVersions: ["*"], resources: [configmaps], operations: ["*"]}]
"#;

/// Among these objects, only the Ingress has different fields in older releases.
const INGRESS_PATH: &str = "pathType: Prefix, backend: {service: {name: web, port: {number: 80}}}";
const OLD_INGRESS_PATH: &str = "backend: {serviceName: web, servicePort: 80}";

/// Resources that change by themselves: heartbeats, and state that the server computes.
const CHANGING: [&str; 9] = [
    "componentstatuses",
    "events",
    "flowschemas",
    "ipaddresses",
    "leasecandidates",
    "leases",
    "prioritylevelconfigurations",
    "servicecidrs",
    "storageversions",
];

/// Returns every object that the server serves, by path, without its resourceVersion.
fn all_objects(server: &ApiServer) -> BTreeMap<String, Value> {
    let kinds = server.ask(&["api-resources", "--verbs=list", "-o", "name"]);
    let is_kept = |kind: &&str| !CHANGING.contains(&kind.split('.').next().unwrap_or(kind));
    let kinds: Vec<&str> = kinds.lines().filter(is_kept).collect();
    let list = server.ask(&["get", "-A", "-o", "json", &kinds.join(",")]);
    let list: Value = serde_json::from_str(&list).expect("valid JSON");
    // The server recreates the APIService of a custom resource if it sees it before the CRD.
    let is_recreated = |object: &&Value| {
        let labels = &object["metadata"]["labels"];
        labels["kube-aggregator.kubernetes.io/automanaged"] == "true"
    };
    list["items"]
        .as_array()
        .expect("a list")
        .iter()
        .filter(|object| !is_recreated(object))
        .map(|object| {
            let mut object = object.clone();
            object["metadata"].as_object_mut().expect("metadata").remove("resourceVersion");
            let name = |name: &str| object["metadata"][name].as_str().unwrap_or("");
            let path = format!(
                "{}/{}/{}",
                object["kind"].as_str().unwrap(),
                name("namespace"),
                name("name")
            );
            (path, object)
        })
        .collect()
}

/// A row of `kubectl api-resources`.
#[derive(Debug)]
struct Resource {
    api_version: String,
    kind: String,
    /// The plural name in the API.
    name: String,
}

/// Returns the resources that a server serves and stores.
fn served_resources(server: &ApiServer) -> Vec<Resource> {
    let table = server.ask(&["api-resources", "--verbs=list,create", "--no-headers"]);
    table
        .lines()
        .map(|row| {
            // Short names may be missing.
            let words: Vec<&str> = row.split_whitespace().collect();
            let [name, .., version, _, kind] = words[..] else {
                panic!("{row}");
            };
            Resource {
                api_version: version.to_owned(),
                kind: kind.to_owned(),
                name: name.to_owned(),
            }
        })
        .collect()
}

/// Returns the objects of a stream whose kinds the server has, in the versions that it serves.
fn adapt_to_server(resources: &[Resource], stream: &str) -> String {
    let objects: Vec<_> =
        stream.split("\n---\n").filter_map(|object| adapt_object(resources, object)).collect();
    objects.join("\n---\n")
}

/// Returns a manifest in the version that the server serves, or `None` if it lacks the kind.
fn adapt_object(resources: &[Resource], object: &str) -> Option<String> {
    let field = |prefix: &str| object.lines().find_map(|line| line.strip_prefix(prefix));
    let version = field("apiVersion: ")?;
    let kind = field("kind: ")?;
    // The server does not know the kinds of a CRD in the same stream yet.
    if version == "example.com/v1" {
        return Some(object.to_owned());
    }
    let resource = resources
        .iter()
        .find(|known| known.kind == kind && api_group(&known.api_version) == api_group(version))?;
    let served = &resource.api_version;
    let old_line = format!("apiVersion: {version}\n");
    let object = object.replacen(&old_line, &format!("apiVersion: {served}\n"), 1);
    if kind == "Ingress" && served == "networking.k8s.io/v1beta1" {
        return Some(object.replace(INGRESS_PATH, OLD_INGRESS_PATH));
    }
    Some(object)
}

/// Returns the group of an `apiVersion`. The core group is empty.
fn api_group(api_version: &str) -> &str {
    api_version.rsplit_once('/').map_or("", |(group, _)| group)
}

/// An etcd snapshot, and the state of the kube-apiserver that has written it.
struct SavedCluster {
    minor: u32,
    resources: Vec<Resource>,
    objects: BTreeMap<String, Value>,
    snapshot: Vec<u8>,
}

/// A cluster with an object of every kind. Tests share it, because a server is slow to start.
static EVERY_KIND: LazyLock<SavedCluster> = LazyLock::new(|| {
    let dir = TempDir::new("apiserver-saved");
    let server = start_new(&dir, "before");
    let resources = served_resources(&server);
    let objects = adapt_to_server(&resources, OBJECTS);
    server.kubectl_with_manifests(&["create"], &objects).expect_success();
    await_widgets(&server);
    // Older servers leave out the fields that they do not know.
    let validate = format!("--validate={}", server.minor >= 34);
    let kinds = adapt_to_server(&resources, KINDS);
    server.kubectl_with_manifests(&["create", &validate], &kinds).expect_success();
    let objects = all_objects(&server);
    let minor = server.minor;
    let file = dir.join("snapshot.db");
    server.save_and_stop(&file);
    SavedCluster { minor, resources, objects, snapshot: std::fs::read(file).unwrap() }
});

/// Adds a field to every object in a mount. The server must serve each with that field, and no
/// other change.
// Proves K12.
#[test]
#[ignore = "needs a kube-apiserver: scripts/test-kubernetes"]
fn every_kind_is_edited_as_yaml_and_served() {
    let dir = TempDir::new("apiserver-kinds");
    let SavedCluster { minor, resources, objects, snapshot } = &*EVERY_KIND;
    let mut expected = objects.clone();
    let is_missing = |resource: &&Resource| {
        let start = format!("{}/", resource.kind);
        let is_there = expected.keys().any(|path| path.starts_with(&start));
        !is_there && !CHANGING.contains(&resource.name.as_str())
    };
    let missing: Vec<_> = resources.iter().filter(is_missing).collect();
    println!("{} objects; none of {missing:?}", expected.len());
    assert!(missing.is_empty() || *minor < 34, "no object of {missing:?}");
    let file = dir.join("snapshot.db");
    std::fs::write(&file, snapshot).unwrap();

    let edited = edit_every_object(&file);
    // The new widget has the same encoding as the existing ones.
    let mut widgets =
        live_values(&file).into_iter().filter(|(key, _)| key.contains("/widgets/shop/"));
    assert!(widgets.all(|(_, value)| value.starts_with(cbor::MAGIC) == (*minor >= 32)));
    let server = start_from_snapshot(&dir, &file);
    let mut served = all_objects(&server);
    let new = served.remove("Widget/shop/new").expect("the new widget is served");
    assert_eq!(new["spec"], json!({"size": 1.5}));
    let patch = ["--type=merge", "-p", r#"{"spec":{"size":2}}"#];
    server.ask(&[&["-n", "shop", "patch", "widget", "new"], &patch[..]].concat());
    assert!(edited >= expected.len(), "{edited} edits of {} objects", expected.len());
    for (path, object) in &mut expected {
        let metadata = object["metadata"].as_object_mut().expect("metadata");
        metadata.entry("generateName").or_insert_with(|| json!("edited-"));
        assert_eq!(served.get(path), Some(&*object), "{path}");
    }
    assert_eq!(served.len(), expected.len());
}

/// Adds a field to every object in a mount, and creates one. Returns the number of edited objects.
fn edit_every_object(file: &Path) -> usize {
    let mount = Mount::new(file, &["--etcd"]);
    // grep -L exits with 1 when no file at all has the line.
    mount.sh(r"{ grep -rLZ '^  generateName:' registry || (($? == 1)); } |
            xargs -0 grep -lZ '^  uid:' |
            xargs -0 sed -i 's/^metadata:$/&\n  generateName: edited-/'");
    let edited = mount.sh("cat .boltfs/pending").lines().count();
    mount.sh(r"printf 'apiVersion: example.com/v1\nkind: Widget\nspec: {size: 1.5}\n' \
            >registry/example.com/widgets/shop/new");
    mount.umount();
    check(&open(file), &mut |finding| panic!("{finding:?}"));
    edited
}

/// Typical edits of an operator during an outage.
const REPAIR: &str = r"
cd registry
rm validatingwebhookconfigurations/broken secrets/shop/leaked
sed -i s/10.0.0.99/10.0.0.11/ configmaps/shop/app
sed -i '/^  finalizers:/,+2d' persistentvolumes/pv-1
sed -i 's|^  - example.com/gone|  - example.com/other|' pods/shop/stuck
cp secrets/shop/db-password secrets/shop/new
sed -i -e 's/^  name: .*/  name: new/' \
    -e 's/^  uid: .*/  uid: 5d0ee3e0-6c0e-4f4e-8f57-0d3b1b0f6a11/' \
    -e 's/^  password: .*/  a: Yg==/' -e '/^  empty:/d' secrets/shop/new
";

// Proves K12, K27.
#[test]
#[ignore = "needs a kube-apiserver: scripts/test-kubernetes"]
fn edited_objects_are_served_patched_and_deleted() {
    let dir = TempDir::new("apiserver");
    let server = start_new(&dir, "before");
    let objects = adapt_to_server(&served_resources(&server), OBJECTS);
    server.kubectl_with_manifests(&["create"], &objects).expect_success();
    server.ask(&["delete", "pv", "pv-1", "--wait=false"]);
    server.kubectl_with_manifests(&["create"], WEBHOOK).expect_success();
    let patch = "{\"data\":{\"a\":\"b\"}}";
    let patch_app = ["-n", "shop", "patch", "configmap", "app", "-p", patch];
    let refused = server.kubectl(&patch_app).expect_failure();
    assert!(refused.to_string().contains("webhook"), "{refused}");
    let mut expected = all_objects(&server);
    let file = dir.join("snapshot.db");
    server.save_and_stop(&file);

    let mount = Mount::new(&file, &["--etcd"]);
    mount.sh(REPAIR);
    assert_eq!(mount.sh("cat .boltfs/pending").lines().count(), 6);
    let report = mount.umount();
    assert!(report.contains("its last finalizer is gone"), "{report}");
    check(&open(&file), &mut |finding| panic!("{finding:?}"));
    let server = start_from_snapshot(&dir, &file);

    let mut served = all_objects(&server);
    for gone in ["ValidatingWebhookConfiguration//broken", "Secret/shop/leaked"] {
        assert!(expected.remove(gone).is_some(), "{gone}");
    }
    // Its last finalizer is gone, so nothing holds it any more.
    assert!(expected.remove("PersistentVolume//pv-1").is_some());
    let new = served.remove("Secret/shop/new").expect("the new secret is served");
    assert_eq!(new["data"], json!({"a": "Yg=="}));
    let config = &mut expected.get_mut("ConfigMap/shop/app").unwrap()["data"]["app.conf"];
    *config = json!(config.as_str().unwrap().replace("10.0.0.99", "10.0.0.11"));
    let pod = expected.get_mut("Pod/shop/stuck").unwrap();
    pod["metadata"]["finalizers"] = json!(["example.com/other"]);
    for (path, object) in &expected {
        assert_eq!(served.get(path), Some(object), "{path}");
    }
    assert_eq!(served.len(), expected.len());

    server.ask(&patch_app);
    let app = server.object("/api/v1/namespaces/shop/configmaps/app");
    assert_eq!(app["data"]["a"], "b");
    server.ask(&["-n", "shop", "delete", "secret", "new", "db-password"]);
    server.ask(&["-n", "shop", "scale", "deployment", "web", "--replicas=2"]);
    let deployment = server.object("/apis/apps/v1/namespaces/shop/deployments/web");
    assert_eq!(deployment["spec"]["replicas"], 2);
}
