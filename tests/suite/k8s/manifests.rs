//! Manifests that are written without a server: each is completed or refused, in the same way by
//! every command. `apiserver/manifests.rs` runs a real control plane on the results.

use std::fs;

use serde_json::{Value, json};

use crate::common::case::Case;
use crate::etcd::support::keys::unpack;

const POD: &str = "spec: {containers: [{name: c, image: i}]}";

/// Returns a manifest. `kind` is `APIVERSION KIND`, and `name` may have a namespace: `shop/web`.
pub(super) fn manifest(kind: &str, name: &str, rest: &str) -> String {
    let (version, kind) = kind.split_once(' ').unwrap();
    let metadata = match name.split_once('/') {
        Some((namespace, name)) => format!("name: {name}, namespace: {namespace}"),
        None => format!("name: {name}"),
    };
    format!("apiVersion: {version}\nkind: {kind}\nmetadata: {{{metadata}}}\n{rest}\n")
}

#[track_caller]
pub(super) fn put_manifest(case: &Case, text: &str) -> String {
    fs::write(case.join("f"), text).unwrap();
    case.sh_ok("boltfs etcd put db f").stderr
}

/// Runs `lines`, which must fail with `words` and leave the database unchanged.
#[track_caller]
pub(super) fn assert_refused(case: &Case, lines: &str, words: &str) {
    let before = fs::read(case.db()).unwrap();
    let output = case.sh(lines).expect_failure();
    assert!(output.stderr.contains(words), "{words}: {output}");
    assert!(fs::read(case.db()).unwrap() == before, "{output}");
}

#[track_caller]
pub(super) fn get_object(case: &Case, key: &str) -> Value {
    let output = case.boltfs(&["etcd", "get", "db", "-o", "json", key]);
    serde_json::from_str(&output.expect_success().text()).unwrap()
}

/// The commands that write the file `f` to the key `$key`. `$force` is empty or `--force`.
pub(super) const WRITE_COMMANDS: [&str; 4] = [
    "boltfs put db .etcd$key f $force",
    "trap 'boltfs umount --discard mnt || true' EXIT
     boltfs db mnt
     install -D f mnt/.etcd$key
     boltfs umount mnt $force",
    "rm -rf out
     boltfs export --etcd db out
     install -D f out$key
     boltfs apply out $force",
    "boltfs etcd encode f --key $key $force >encoded; boltfs put db --raw --force $key encoded",
];

// Proves K27, K160.
#[test]
#[ignore = "slow: scripts/test --all"]
fn every_command_makes_the_same_decision() {
    let job = "spec: {template: {spec: {restartPolicy: Never, containers: [{name: c}]}}}";
    for command in WRITE_COMMANDS {
        let case = Case::cluster();
        for (text, key, words) in [
            (
                manifest("v1 Service", "new", "spec: {ports: [{port: 80}]}"),
                "/registry/services/specs/shop/new",
                "can assign spec.clusterIP: apply it with kubectl",
            ),
            (
                manifest("v1 ConfigMap", "shop/new", ""),
                "/registry/configmaps/new",
                "belongs at /registry/configmaps/shop/new",
            ),
        ] {
            fs::write(case.join("f"), text).unwrap();
            assert_refused(&case, &format!("key={key} force=; {command}"), words);
            case.sh_ok(&format!("key={key} force=--force; {command}"));
            assert_eq!(get_object(&case, key)["metadata"]["name"], "new", "{command}");
        }
        let key = "/registry/jobs/shop/new";
        fs::write(case.join("f"), manifest("batch/v1 Job", "new", job)).unwrap();
        case.sh_ok(&format!("key={key} force=; {command}"));
        let job = get_object(&case, key);
        let uid = job["metadata"]["uid"].as_str().unwrap();
        let selector = json!({"matchLabels": {"controller-uid": uid}});
        assert_eq!(job["spec"]["selector"], selector, "{command}");
        assert_eq!(job["metadata"]["namespace"], "shop", "{command}");
    }
}

/// Checks that a manifest is stored at `wrong_key` only with `--force`, and that the refusal and
/// `check` both name `correct_key`. The keys are relative to `/registry/`.
#[track_caller]
fn assert_misplaced(text: &str, wrong_key: &str, correct_key: &str) {
    let case = Case::cluster();
    let wrong_key = format!("/registry/{wrong_key}");
    let correct_key = format!("/registry/{correct_key}");
    fs::write(case.join("f"), text).unwrap();
    let write = format!("boltfs put db {wrong_key} f");
    assert_refused(&case, &write, &format!(" {correct_key}"));

    case.sh_ok(&format!("{write} --force"));
    let report = case.boltfs(&["check", "db"]).expect_failure().text();
    assert!(report.contains(&format!("{wrong_key}: ")), "{report}");
    assert!(report.contains(&format!(" {correct_key}")), "{report}");

    let repair = format!("boltfs mv db {wrong_key} {correct_key}; boltfs check db");
    case.sh_ok(&repair);
}

// Proves K6.
#[test]
#[ignore = "slow: scripts/test --all"]
fn an_object_at_the_wrong_key_is_refused_with_its_key_and_found_by_check() {
    let config_map = manifest("v1 ConfigMap", "shop/a", "");
    for key in [
        "configmaps/a",
        "configmaps/shop/a.yaml",
        "configmaps/default/a",
        "configmaps/shop/x/a",
        "a",
    ] {
        assert_misplaced(&config_map, key, "configmaps/shop/a");
    }
    let service = manifest("v1 Service", "shop/a", "spec: {clusterIP: None}");
    assert_misplaced(&service, "services/shop/a", "services/specs/shop/a");
    let ingress = manifest("networking.k8s.io/v1 Ingress", "a", "");
    assert_misplaced(&ingress, "ingresses/shop/a", "ingress/shop/a");
    for key in ["nodes/a", "minions/shop/a"] {
        assert_misplaced(&manifest("v1 Node", "a", ""), key, "minions/a");
    }
    let custom = manifest("example.com/v1 Database", "shop/a", "");
    for key in ["databases/shop/a", "example.com/databases/a"] {
        assert_misplaced(&custom, key, "example.com/databases/shop/a");
    }

    let case = Case::cluster();
    fs::write(case.join("f"), manifest("v1 ConfigMap", "shop/a", "")).unwrap();
    let outside = "boltfs put db .etcd/configmaps/shop/a f";
    assert_refused(&case, outside, " /registry/configmaps/shop/a");
    fs::write(case.join("f"), manifest("v1 ConfigMap", "a", "")).unwrap();
    assert_refused(&case, "boltfs etcd encode f", "no metadata.namespace");
}

/// Returns the kind and content of manifests that are refused, and words of each refusal.
fn refused_manifests() -> Vec<(&'static str, String, &'static str)> {
    let spec = |fields: &str| format!("spec: {{{fields}}}");
    let address = "clusterIP: 10.96.0.77, ports: [{port: 80}]";
    let claim = "accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}";
    vec![
        ("v1 Pod", POD.to_owned(), "with kubectl"),
        (
            "v1 Service",
            spec(&format!("type: NodePort, {address}")),
            "assign spec.ports[0].nodePort",
        ),
        (
            "v1 Service",
            spec("clusterIP: 10.96.0.1, ports: [{port: 80}]"),
            "default/kubernetes has the same",
        ),
        ("v1 Service", spec("clusterIP: none, ports: [{port: 80}]"), "must be an IP address"),
        ("v1 PersistentVolumeClaim", spec(claim), "default spec.storageClassName"),
        ("v1 ReplicationController", spec("selector: {a: b}"), "containers is required"),
        ("batch/v1 CronJob", spec(""), "spec.schedule is required"),
        ("autoscaling/v2 HorizontalPodAutoscaler", spec("maxReplicas: 2"), "scaleTargetRef"),
        ("rbac.authorization.k8s.io/v1 RoleBinding", String::new(), "roleRef.kind is required"),
        (
            "certificates.k8s.io/v1 CertificateSigningRequest",
            spec("request: YQ=="),
            "spec.username",
        ),
        ("other.example/v1 Gadget", String::new(), "CustomResourceDefinition"),
    ]
}

/// Like [`refused_manifests`], for kinds with a pod template.
fn refused_workloads() -> Vec<(&'static str, String, &'static str)> {
    let template = format!("template: {{metadata: {{labels: {{a: b}}}}, {POD}}}");
    let workload = |fields: &str| format!("spec: {{{fields} {template}}}");
    vec![
        ("apps/v1 Deployment", workload(""), "spec.selector is required"),
        ("apps/v1 DaemonSet", workload("selector: {},"), "spec.selector is required"),
        ("apps/v1 StatefulSet", workload("selector: {matchLabels: {a: c}},"), "must match"),
        (
            "apps/v1 ReplicaSet",
            workload("replicas: -1, selector: {matchLabels: {a: b}},"),
            "negative",
        ),
        ("batch/v1 Job", workload(""), "must be Never or OnFailure"),
        // No other object of these resources is stored.
        (
            "apps/v1beta1 StatefulSet",
            workload("selector: {matchLabels: {a: b}},"),
            "it knows apps/v1",
        ),
    ]
}

// Proves K160.
#[test]
#[ignore = "slow: scripts/test --all"]
fn objects_that_need_a_server_or_break_a_controller_are_refused() {
    let case = Case::cluster();
    for (kind, rest, words) in [refused_manifests(), refused_workloads()].concat() {
        fs::write(case.join("f"), manifest(kind, "shop/new", &rest)).unwrap();
        assert_refused(&case, "boltfs etcd put db f", words);
    }
    let two = manifest("v1 ServiceAccount", "a", "---\nkind: Job");
    fs::write(case.join("f"), two).unwrap();
    let write = "boltfs put db /registry/serviceaccounts/shop/a f";
    assert_refused(&case, write, "a second document");
}

#[test]
fn an_api_service_is_named_after_its_version_and_group() {
    let case = Case::cluster();
    let api_service = |name, group| {
        let spec = format!("spec: {{version: v2, group: '{group}', versionPriority: 1}}");
        manifest("apiregistration.k8s.io/v1 APIService", name, &spec)
    };
    for name in ["metrics", "v1.example.org"] {
        fs::write(case.join("f"), api_service(name, "example.org")).unwrap();
        assert_refused(&case, "boltfs etcd put db f", "must be VERSION.GROUP");
    }
    put_manifest(&case, &api_service("v2.example.org", "example.org"));
    put_manifest(&case, &api_service("v2.", ""));
}

// Proves K161.
#[test]
fn a_new_cluster_ip_must_be_in_a_service_cidr_if_there_are_any() {
    let case = Case::cluster();
    let service = |name: &str, addresses: &str| {
        let spec = format!("spec: {{{addresses}, ports: [{{port: 80}}]}}\n---");
        manifest("v1 Service", &format!("shop/{name}"), &spec)
    };
    let range = |cidrs: &str| {
        let spec = format!("spec: {{cidrs: [{cidrs}]}}");
        manifest("networking.k8s.io/v1 ServiceCIDR", "more", &spec)
    };
    let dual = "clusterIP: 10.96.0.9, clusterIPs: [10.96.0.9, 'fd00::9']";
    for (addresses, outside) in [(dual, "fd00::9"), ("clusterIP: 10.1.0.9", "10.1.0.9")] {
        fs::write(case.join("f"), service("a", addresses)).unwrap();
        let words = format!("{outside} is in no ServiceCIDR");
        assert_refused(&case, "boltfs etcd put db f", &words);
    }
    case.sh_ok("boltfs etcd put db f --force");
    // The Service keeps its address, and can still be edited.
    put_manifest(&case, &service("a", "selector: {a: b}"));
    put_manifest(&case, &(service("b", dual) + &range("'fd00::/112'")));
    case.sh_ok("boltfs rm -r db /registry/servicecidrs");
    put_manifest(&case, &service("c", "clusterIP: 10.2.0.9"));
}

// Proves K154, K163.
#[test]
fn a_service_keeps_its_assigned_address_and_node_ports() {
    let case = Case::cluster();
    let key = "/registry/services/specs/shop/web";
    let service = |spec: &str| manifest("v1 Service", "shop/web", &format!("spec: {{{spec}}}"));
    let ports = "ports: [{name: a, port: 80, nodePort: 30080}]";
    put_manifest(&case, &service(&format!("type: NodePort, clusterIP: 10.96.0.7, {ports}")));
    put_manifest(&case, &service("type: NodePort, ports: [{name: a, port: 81}]"));
    let spec = &get_object(&case, key)["spec"];
    assert_eq!(spec["clusterIP"], "10.96.0.7");
    assert_eq!(spec["ports"][0]["nodePort"], 30080);
    assert_eq!(spec["ports"][0]["port"], 81);
    for (edit, words) in [
        ("s/10.96.0.7/10.96.0.8/", "spec.clusterIP is immutable"),
        ("s/name: a/name: b/; /nodePort/d", "spec.ports[0].nodePort"),
    ] {
        let lines = format!("boltfs cat db {key} | sed '{edit}' | boltfs put db {key}");
        assert_refused(&case, &lines, words);
    }
    put_manifest(&case, &service(ports));
    assert_eq!(get_object(&case, key)["spec"]["ports"][0]["nodePort"], Value::Null);
}

// Proves K154.
#[test]
fn a_manifest_keeps_the_binding_and_finalizers_and_an_edit_may_remove_them() {
    let case = Case::cluster();
    let key = "/registry/persistentvolumes/v";
    let spec = "capacity: {storage: 1Gi}, accessModes: [ReadWriteOnce], hostPath: {path: /a}";
    let volume = |rest: &str| manifest("v1 PersistentVolume", "v", rest);
    let bound = format!("spec: {{{spec}, claimRef: {{uid: u}}}}\nstatus: {{phase: Bound}}");
    let metadata = "name: v, finalizers: [f], annotations: {pv.kubernetes.io/a: b, own: c}";
    put_manifest(&case, &volume(&bound).replace("name: v", metadata));
    put_manifest(&case, &volume(&format!("spec: {{{}}}", spec.replace("/a", "/b"))));
    let stored = get_object(&case, key);
    assert_eq!(stored["spec"]["hostPath"]["path"], "/b");
    assert_eq!(stored["spec"]["claimRef"]["uid"], "u");
    assert_eq!(stored["status"]["phase"], "Bound");
    assert_eq!(stored["metadata"]["finalizers"], json!(["f"]));
    let annotations = json!({"pv.kubernetes.io/a": "b"});
    assert_eq!(stored["metadata"]["annotations"], annotations);
    let edit = format!("boltfs cat db {key} | sed /claimRef/,+1d | boltfs put db {key}");
    case.sh_ok(&edit);
    assert_eq!(get_object(&case, key)["spec"]["claimRef"], Value::Null);

    // The stored object waits for its finalizer, which its manifest does not remove.
    put_manifest(&case, &manifest("example.com/v1 Database", "shop/orders", ""));
    let revived = get_object(&case, "/registry/example.com/databases/shop/orders");
    assert_eq!(revived["metadata"]["deletionTimestamp"], Value::Null);
    assert!(revived["metadata"]["finalizers"].is_array(), "{revived}");
}

// Proves K153.
#[test]
#[ignore = "slow: scripts/test --all"]
fn objects_that_a_server_has_stored_are_accepted_as_new_and_over_other_objects() {
    let case = Case::with(|_| ());
    let dir = crate::common::TempDir::new("stored-objects");
    fs::copy(unpack("k136.snap.db", &dir), case.db()).unwrap();
    // The compaction leaves no record from which the objects could be copied byte for byte.
    case.sh_ok(
        r"cp db before
        boltfs rm -r db /registry/{services,pods,persistentvolumeclaims,deployments,minions}
        boltfs etcd compact db

        # Put all objects back, from one stream. The result equals the original.
        boltfs export --etcd before out
        rm -r out/registry/{ranges,peerserverleases}
        find out/registry -type f -exec sed -s '1i---' {} + >all
        # The only doubt is about a Pod of this snapshot, whose owner reference has a made-up UID.
        not boltfs etcd put db all 2>msgs
        grep -A1 'refused 1 unsafe edit' msgs | grep 'pod-1: Kubernetes would delete it'
        boltfs etcd put --no-strict db all
        boltfs check db
        boltfs export --etcd db after
        rm -r after/registry/{ranges,peerserverleases}
        diff -r out/registry after/registry

        # The same objects of another cluster have other UIDs and addresses.
        sed -i -e 's/^  uid: /&other-/' -e 's/10\.0\.0\./10.9.0./' all
        boltfs etcd put db all",
    );
    let service = get_object(&case, "/registry/services/specs/default/kubernetes");
    assert_eq!(service["spec"]["clusterIP"], "10.0.0.1");
}

// Proves K160.
#[test]
fn etcd_put_derives_the_keys_of_documents_and_lists() {
    let case = Case::cluster();
    let definition = "spec: {group: a.example, scope: Cluster, names: {plural: mice, kind: Mouse},
  versions: [{name: v1, served: true, storage: true, schema: {openAPIV3Schema: {type: object}}}]}";
    let documents = [
        manifest("a.example/v1 Mouse", "stray/m", ""),
        "# only a comment\n".to_owned(),
        manifest("apiextensions.k8s.io/v1 CustomResourceDefinition", "mice.a.example", definition),
        "{apiVersion: v1, kind: ConfigMapList, items: [{metadata: {name: one}}]}\n".to_owned(),
        manifest("v1 Node", "n1", ""),
    ];
    fs::write(case.join("a"), documents.join("---\n")).unwrap();
    let item = |name| json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": name}});
    let list = json!({"apiVersion": "v1", "kind": "List", "items": [item("two")]});
    fs::write(case.join("b"), format!("{list}\n{}", item("three"))).unwrap();
    assert_refused(
        &case,
        "boltfs etcd put db a b",
        "a: line 14: ConfigMap one has no metadata.namespace",
    );
    assert_refused(&case, "boltfs etcd put db a b b --namespace shop", "already defined");
    assert_refused(&case, "boltfs etcd put db -n a.yaml b", "use --dry-run");
    assert_refused(&case, "boltfs etcd put db /dev/null", "there is no object");
    assert_refused(&case, "echo '{\"a\" 1}' | boltfs etcd put db -", "this is not JSON");
    let changes = case.sh("cp db before
        boltfs etcd put db a - -n shop <b
        diff <(boltfs etcd get before -o keys) <(boltfs etcd get db -o keys) |
            grep '^[<>]' || true");
    let keys = [
        "a.example/mice/m",
        "apiextensions.k8s.io/customresourcedefinitions/mice.a.example",
        "configmaps/shop/one",
        "configmaps/shop/three",
        "configmaps/shop/two",
        "minions/n1",
    ];
    let keys = keys.map(|key| format!("> /registry/{key}\n"));
    assert_eq!(changes.expect_success().text(), keys.concat());
    let again = case.sh("boltfs etcd put db a b --namespace shop; boltfs check db");
    assert!(again.stderr.contains("nothing to commit"), "{again}");
}

// Proves K160.
#[test]
fn the_key_prefix_of_the_cluster_is_detected() {
    let case = Case::cluster();
    case.sh_ok("boltfs rm -r db /registry/secrets; boltfs mv db /registry .etcd/prod/one");
    let text = manifest("v1 Namespace", "new", "---\n") + &manifest("v1 ConfigMap", "new/a", "");
    put_manifest(&case, &text);
    let namespace = get_object(&case, "/prod/one/namespaces/new");
    assert_eq!(namespace["metadata"]["namespace"], Value::Null);
    assert!(get_object(&case, "/prod/one/configmaps/new/a")["metadata"]["uid"].is_string());
    fs::write(case.join("f"), manifest("v1 ConfigMap", "new/b", "")).unwrap();
    for key in ["/prod/one/configmaps/b", "/registry/configmaps/new/b"] {
        let write = format!("boltfs put db .etcd{key} f");
        assert_refused(&case, &write, "/prod/one/configmaps/new/b");
    }
    case.sh_ok("boltfs check db");
}

// Proves K27.
#[test]
fn a_second_commit_of_a_mount_leaves_completed_manifests_alone() {
    let case = Case::cluster();
    let job = "spec: {template: {spec: {restartPolicy: Never, containers: [{name: c}]}}}";
    fs::write(case.join("f"), manifest("batch/v1 Job", "new", job)).unwrap();
    let output = case.sh("boltfs db mnt
        install -D f mnt/.etcd/registry/jobs/shop/new
        boltfs commit mnt 2>/dev/null
        boltfs umount mnt");
    let output = output.expect_success();
    assert!(output.stderr.contains("nothing"), "{output}");
    let job = get_object(&case, "/registry/jobs/shop/new");
    assert_eq!(job["metadata"]["generation"], 1);
}

#[test]
fn merge_keys_are_merged_or_refused() {
    let case = Case::cluster();
    let database = |spec: &str| manifest("example.com/v1 Database", "shop/m", spec);
    put_manifest(&case, &database("spec:\n  <<: [{a: 1, b: 1}, {a: 2, c: 2}]\n  b: 3\n  '<<': 4"));
    let spec = &get_object(&case, "/registry/example.com/databases/shop/m")["spec"];
    assert_eq!(*spec, json!({"a": 1, "b": 3, "c": 2, "<<": 4}));
    for (spec, words) in [
        ("spec: {a: 1, <<: {a: 2}}", "spec.a: duplicate key"),
        ("spec: {<<: 1}", "a merge key needs a map"),
    ] {
        fs::write(case.join("f"), database(spec)).unwrap();
        assert_refused(&case, "boltfs etcd put db f", words);
    }
}
