//! Writes whose harm would show only later: at the next apply, or in a controller.

use std::fs;

use serde_json::json;

use super::manifests::{assert_refused, get_object, manifest, put_manifest};
use crate::common::case::Case;
use crate::common::environment::commit_unsafe_edits;

const PUT: &str = "boltfs etcd put db f";

// Proves K153, K154.
#[test]
fn a_replacement_keeps_the_field_managers_and_the_marks_of_helm() {
    let case = Case::cluster();
    let key = "/registry/configmaps/shop/chart";
    let plain = json!({"apiVersion": "v1", "kind": "ConfigMap",
                       "metadata": {"name": "chart", "namespace": "shop"}, "data": {"a": "2"}});
    let mut installed = plain.clone();
    installed["data"]["a"] = json!("1");
    let metadata = &mut installed["metadata"];
    metadata["labels"] = json!({"app.kubernetes.io/managed-by": "Helm"});
    metadata["annotations"] = json!({"meta.helm.sh/release-name": "shop"});
    metadata["managedFields"] = json!([{"manager": "helm", "operation": "Apply"}]);
    put_manifest(&case, &installed.to_string());
    let before = get_object(&case, key);
    put_manifest(&case, &plain.to_string());
    let mut object = get_object(&case, key);
    assert_eq!(object["metadata"], before["metadata"]);
    assert_eq!(object["data"]["a"], "2");

    // As kubectl prints the object.
    let metadata = object["metadata"].as_object_mut().unwrap();
    metadata.remove("managedFields");
    let mut printed = object.clone();
    printed["metadata"]["resourceVersion"] = json!("7");
    put_manifest(&case, &printed.to_string());
    assert_eq!(get_object(&case, key)["metadata"], before["metadata"]);
    // As an edit of the stored object.
    put_manifest(&case, &object.to_string());
    assert_eq!(get_object(&case, key), object);
}

// Proves K161.
#[test]
fn two_live_objects_cannot_share_a_uid() {
    let case = Case::cluster();
    for key in ["deployments/shop/web", "example.com/databases/shop/orders"] {
        let key = format!("/registry/{key}");
        let mut copy = get_object(&case, &key);
        copy["metadata"]["name"] = json!("copy");
        fs::write(case.join("f"), copy.to_string()).unwrap();
        let words = format!("{key} has the same metadata.uid");
        assert_refused(&case, PUT, &words);
        let other_kind = format!("a, uid: {}", copy["metadata"]["uid"]);
        fs::write(case.join("f"), manifest("v1 Node", &other_kind, "")).unwrap();
        assert_refused(&case, PUT, &words);
        copy["metadata"].as_object_mut().unwrap().remove("uid");
        put_manifest(&case, &copy.to_string());
    }
    let twins = ["a, uid: u", "b, uid: u"].map(|name| manifest("v1 Node", name, ""));
    fs::write(case.join("f"), twins.join("---\n")).unwrap();
    assert_refused(&case, PUT, "/registry/minions/a has the same");
    // A renamed object is the only one with its UID.
    case.sh_ok(
        "boltfs export --etcd db out
        cd out/registry/configmaps/shop
        sed 's/^  name: app/  name: new/' app >new
        rm app
        cd -
        boltfs apply out",
    );
}

// Proves V41, K161.
#[test]
fn a_copied_service_cannot_take_an_address_and_a_restored_one_gets_a_warning() {
    commit_unsafe_edits();
    let case = Case::cluster();
    let mut copy = get_object(&case, "/registry/services/specs/default/kubernetes");
    copy["metadata"]["name"] = json!("copy");
    copy["metadata"]["creationTimestamp"] = json!("2020-01-02T03:04:05Z");
    copy["metadata"].as_object_mut().unwrap().remove("uid");
    fs::write(case.join("f"), copy.to_string()).unwrap();
    let words = "has the same cluster IP";
    assert_refused(&case, PUT, words);
    assert_refused(&case, "boltfs put db /registry/services/specs/default/copy f", words);
    copy["metadata"]["uid"] = json!("of-a-deleted-service");
    assert!(put_manifest(&case, &copy.to_string()).contains(words));
}

#[test]
fn fields_whose_absence_makes_a_controller_panic_are_required() {
    let case = Case::cluster();
    let job = |fields: &str| {
        let pod = "{spec: {restartPolicy: Never, containers: [{name: c}]}}";
        // The length gives each Job of this test its own name.
        let name = format!("shop/job{}", fields.len());
        let spec = format!("spec: {{{fields}, template: {pod}}}");
        manifest("batch/v1 Job", &name, &spec)
    };
    let scaler = "spec: {scaleTargetRef: {kind: Deployment, name: web}, maxReplicas: 2,
        metrics: [{type: Pods, pods: {metric: {name: m}, target: {type: AverageValue}}}]}";
    for (text, words) in [
        (job("completionMode: Indexed, parallelism: 2"), "spec.completions is required"),
        (job("backoffLimitPerIndex: 0"), "completionMode: Indexed"),
        (job("completions: -1"), "must not be negative"),
        (
            manifest("autoscaling/v2 HorizontalPodAutoscaler", "shop/a", scaler),
            "pods.target.averageValue is required",
        ),
    ] {
        fs::write(case.join("f"), text).unwrap();
        assert_refused(&case, "boltfs etcd encode f", words);
    }
    put_manifest(&case, &job("completionMode: Indexed"));
    put_manifest(&case, &job("completionMode: Indexed, parallelism: 2, completions: 0"));
}

// Proves K163.
#[test]
#[ignore = "slow: scripts/test --all"]
fn an_object_above_the_request_limit_of_etcd_needs_force() {
    const REQUEST_LIMIT: usize = 1536 * 1024;
    let case = Case::cluster();
    let sized = |len: usize| {
        let data = format!("data: {{a: {}}}", "x".repeat(len));
        manifest("v1 ConfigMap", "shop/large", &data)
    };
    put_manifest(&case, &sized(REQUEST_LIMIT - 1000));
    fs::write(case.join("f"), sized(REQUEST_LIMIT)).unwrap();
    assert_refused(&case, PUT, "request limit of 1.5 MiB");
    assert_refused(&case, "boltfs etcd encode f", "request limit of 1.5 MiB");
    case.sh_ok(&format!("{PUT} --force"));
    // This cluster may have a higher limit.
    put_manifest(&case, &sized(REQUEST_LIMIT + 1));
}

#[test]
fn the_newest_built_in_kinds_have_their_keys_and_hide_no_custom_resource() {
    let case = Case::cluster();
    for (kind, key) in [
        ("scheduling.k8s.io/v1alpha3 Workload", "workloads/shop/a"),
        ("scheduling.k8s.io/v1alpha3 PodGroup", "podgroups/shop/a"),
        ("scheduling.k8s.io/v1alpha3 CompositePodGroup", "compositepodgroups/shop/a"),
        ("lifecycle.k8s.io/v1alpha1 Eviction", "evictions/shop/a"),
        ("lifecycle.k8s.io/v1alpha1 EvictionRequest", "evictionrequests/shop/a"),
        ("resource.k8s.io/v1alpha3 ResourcePoolStatusRequest", "resourcepoolstatusrequests/a"),
    ] {
        // The sample cluster is too old to serve these versions.
        fs::write(case.join("f"), manifest(kind, "shop/a", "")).unwrap();
        let (_, kind) = kind.split_once(' ').unwrap();
        let found = case.sh(&format!("{PUT} --force; boltfs etcd get db {kind} -o keys"));
        assert_eq!(found.expect_success().text(), format!("/registry/{key}\n"));
    }
    let definition = manifest(
        "apiextensions.k8s.io/v1 CustomResourceDefinition",
        "workloads.kueue.x-k8s.io",
        "spec: {group: kueue.x-k8s.io, scope: Cluster, names: {plural: workloads, kind: Workload},
          versions: [{name: v1, served: true, storage: true,
                      schema: {openAPIV3Schema: {type: object}}}]}",
    );
    let custom = manifest("kueue.x-k8s.io/v1 Workload", "b", "");
    put_manifest(&case, &format!("{definition}---\n{custom}"));
    let found = case.sh("boltfs etcd get db workloads -o keys").text();
    assert!(found.contains("kueue.x-k8s.io/workloads/b"), "{found}");
}

// Proves K154.
#[test]
fn a_manifest_keeps_the_owners_of_the_replaced_object() {
    let case = Case::cluster();
    let uid = &get_object(&case, "/registry/namespaces/shop")["metadata"]["uid"];
    let owner =
        format!("ownerReferences: [{{apiVersion: v1, kind: Namespace, name: shop, uid: {uid}}}]");
    let owned = manifest("v1 ConfigMap", &format!("shop/owned, {owner}"), "");
    put_manifest(&case, &owned);
    put_manifest(&case, &manifest("v1 ConfigMap", "shop/owned", "data: {a: b}"));
    let stored = get_object(&case, "/registry/configmaps/shop/owned");
    assert_eq!(stored["data"]["a"], "b");
    assert_eq!(stored["metadata"]["ownerReferences"][0]["uid"], *uid);
}

// Proves K154, K163.
#[test]
fn a_changed_selector_or_volume_is_refused_unless_the_object_is_recreated() {
    let case = Case::cluster();
    let claim = |volume: &str| {
        let request = "accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}";
        let spec = format!("spec: {{{request}, storageClassName: a, volumeName: {volume}}}");
        manifest("v1 PersistentVolumeClaim", "shop/data", &spec)
    };
    put_manifest(&case, &claim("one"));
    fs::write(case.join("f"), claim("other")).unwrap();
    assert_refused(&case, PUT, "spec.volumeName is immutable");

    let key = "/registry/deployments/shop/web";
    let mut deployment = get_object(&case, key);
    deployment["spec"]["selector"]["matchLabels"]["new"] = json!("label");
    deployment["spec"]["template"]["metadata"]["labels"]["new"] = json!("label");
    fs::write(case.join("f"), deployment.to_string()).unwrap();
    assert_refused(&case, PUT, "spec.selector is immutable");

    deployment["metadata"]["uid"] = json!("recreated");
    put_manifest(&case, &deployment.to_string());
    assert_eq!(get_object(&case, key)["metadata"]["uid"], "recreated");
}

// Proves K27.
#[test]
fn string_data_becomes_data() {
    let case = Case::cluster();
    // The other Secrets are encrypted, so a plaintext one would be refused.
    case.sh_ok("boltfs rm -r db /registry/secrets");
    put_manifest(&case, &manifest("v1 Secret", "shop/new", "stringData: {a: b}"));
    let stored = get_object(&case, "/registry/secrets/shop/new");
    assert_eq!(stored["data"], json!({"a": "Yg=="}));
    assert!(stored["stringData"].is_null(), "{stored}");
}

// Proves K161.
#[test]
fn an_object_without_its_namespace_is_stored_with_a_warning() {
    let case = Case::cluster();
    let report = put_manifest(&case, &manifest("v1 ConfigMap", "gone/a", ""));
    assert!(report.contains("namespace \"gone\" does not exist"), "{report}");
    let stored = get_object(&case, "/registry/configmaps/gone/a");
    assert_eq!(stored["metadata"]["name"], "a");
}

#[test]
fn a_changed_template_raises_the_template_generation_of_a_daemon_set() {
    let case = Case::cluster();
    let key = "/registry/daemonsets/shop/agent";
    let daemon_set = |metadata: &str, image: &str| {
        let pod = format!("spec: {{containers: [{{name: c, image: {image}}}]}}");
        let template = format!("template: {{metadata: {{labels: {{a: b}}}}, {pod}}}");
        let spec = format!("spec: {{selector: {{matchLabels: {{a: b}}}}, {template}}}");
        manifest("apps/v1 DaemonSet", &format!("shop/agent{metadata}"), &spec)
    };
    let annotation = "deprecated.daemonset.template.generation";
    let assert_generations = |template: &str, object: u32| {
        let metadata = &get_object(&case, key)["metadata"];
        assert_eq!(metadata["annotations"][annotation], template);
        assert_eq!(metadata["generation"], object);
    };
    put_manifest(&case, &daemon_set(&format!(", annotations: {{{annotation}: '4'}}"), "one"));
    let first = get_object(&case, key);
    case.sh_ok(&format!("boltfs cat db {key} >first"));

    case.sh_ok(&format!("VISUAL='sed -i s/one/two/' boltfs edit db {key}"));
    assert_generations("5", 2);
    put_manifest(&case, &daemon_set("", "three"));
    assert_generations("6", 3);
    put_manifest(&case, &daemon_set(", labels: {c: d}", "three"));
    assert_generations("6", 3);
    // An edit of an outdated file must not bring back the number of the first template.
    case.sh_ok(&format!("sed s/one/four/ first | boltfs put db {key}"));
    assert_generations("7", 4);

    // A copy of an earlier revision and a raw write keep their bytes.
    case.sh_ok(&format!("boltfs put db {key} first"));
    assert_eq!(get_object(&case, key), first);
    case.sh_ok(&format!(
        "boltfs cat db --raw {key} | sed s/one/six/ >raw; boltfs put db --raw {key} raw"
    ));
    assert_generations("4", 1);

    // The Pods of a corrupt DaemonSet still have the number of its last readable revision.
    case.sh_ok(&format!("head -c 60 raw | boltfs put db --raw --force {key}"));
    put_manifest(&case, &daemon_set("", "seven"));
    assert_generations("5", 2);
}
