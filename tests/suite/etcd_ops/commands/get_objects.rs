//! `etcd get` prints the objects that were asked for, and no others: `-n`, manifests, tables, and
//! the requests that need kubectl.

use std::fs;

use serde_json::{Value, json};

use crate::common::Etcd;
use crate::common::case::Case;
use crate::common::process::Output;

const APP: &str = "/registry/configmaps/shop/app";

/// Returns an object with `content`, and its key. `path` is the key below `/registry/`.
fn object(path: &str, api_version: &str, kind: &str, mut content: Value) -> (String, Value) {
    let (directory, name) = path.rsplit_once('/').expect("a directory and a name");
    content["apiVersion"] = json!(api_version);
    content["kind"] = json!(kind);
    content["metadata"]["name"] = json!(name);
    content["metadata"]["uid"] = json!(path);
    if let Some((_, namespace)) = directory.rsplit_once('/') {
        content["metadata"]["namespace"] = json!(namespace);
    }
    (format!("/registry/{path}"), content)
}

/// Saves a snapshot of a real etcd with these keys as `db`.
fn case_with_objects(objects: &[(String, Value)]) -> Case {
    let case = Case::with(|_| {});
    let etcd = Etcd::start_new(&case.join("data"), "one");
    for (key, object) in objects {
        etcd.ask(&["put", key, &object.to_string()]);
    }
    etcd.ask(&["snapshot", "save", case.db().to_str().expect("UTF-8")]);
    case
}

fn shop_case() -> Case {
    case_with_objects(&[
        object("namespaces/shop", "v1", "Namespace", json!({})),
        object("configmaps/shop/app", "v1", "ConfigMap", json!({})),
        object("configmaps/shop/secrets", "v1", "ConfigMap", json!({})),
        object("configmaps/other/far", "v1", "ConfigMap", json!({})),
        object("secrets/shop/password", "v1", "Secret", json!({})),
        ("jobs".to_owned(), json!("a plain key")),
        ("queue".to_owned(), json!("a plain key")),
    ])
}

/// Runs `boltfs etcd get db` with the words of `line`.
fn get(case: &Case, line: &str) -> Output {
    let words: Vec<&str> = line.split(' ').collect();
    case.boltfs(&[&["etcd", "get", "db"], &words[..]].concat())
}

/// Returns the objects of `-o json`.
fn printed_objects(output: &Output) -> Vec<Value> {
    serde_json::Deserializer::from_slice(&output.stdout)
        .into_iter()
        .map(|object| object.expect("JSON"))
        .collect()
}

/// Returns the sorted names of the objects that a command has printed in `format`.
fn printed_names(output: &Output, format: &str) -> Vec<String> {
    let text = output.text();
    let mut names: Vec<String> = text
        .lines()
        .filter_map(|line| match format {
            "yaml" => line.strip_prefix("  name: "),
            "json" => line.trim().strip_prefix("\"name\": \"")?.split('"').next(),
            _ => line.split_whitespace().next()?.rsplit('/').next(),
        })
        .filter(|name| *name != "NAME")
        .map(str::to_owned)
        .collect();
    names.sort();
    names
}

#[test]
#[ignore = "slow: scripts/test --all"]
fn a_namespace_narrows_every_selection_in_every_format() {
    let case = shop_case();
    // The arguments, the names that are printed, and the exit status.
    let selections: [(&str, &[&str], i32); 12] = [
        ("", &["app", "password", "secrets", "shop"], 0),
        (" --apply", &["app", "password", "secrets", "shop"], 0),
        (" /registry/configmaps/shop/app", &["app"], 0),
        (" /registry/configmaps", &["app", "secrets"], 0),
        (" --prefix /registry/config", &["app", "secrets"], 0),
        (" --apply cm/app", &["app"], 0),
        (" cm secrets", &["secrets"], 0),
        (" cm/app /registry/secrets", &["app", "password"], 0),
        (" cm/app /registry/configmaps/other/far", &["app"], 1),
        (" /registry/configmaps/other/far", &[], 1),
        (" /registry/configmaps/shop/ap", &[], 1),
        (" confgmap/app", &[], 1),
    ];
    for format in ["yaml", "json", "keys", "table"] {
        for (selection, expected, status) in selections {
            let output = get(&case, &format!("-n shop -o {format}{selection}"));
            assert_eq!(printed_names(&output, format), expected, "{output}");
            assert_eq!(output.code(), Some(status), "{output}");
            assert_eq!(output.stderr.is_empty(), status == 0, "{output}");
        }
        let output = get(&case, &format!("-n nowhere -o {format}"));
        assert_eq!((output.code(), &*output.text()), (Some(1), ""), "{output}");
    }
    let raw = get(&case, &format!("-n shop -o raw {APP}")).expect_success();
    assert_eq!(printed_objects(&raw)[0]["metadata"]["uid"], "configmaps/shop/app");
    for line in ["-n shop -o raw", "--apply -o raw", "-A -n shop"] {
        let output = get(&case, line);
        assert_eq!((output.code(), &*output.text()), (Some(2), ""), "{output}");
    }
    let everywhere = get(&case, "cm -A -o keys").expect_success();
    assert_eq!(printed_names(&everywhere, "keys"), ["app", "far", "secrets"]);
    // A key takes precedence over a kind.
    let plain = get(&case, "jobs queue -o keys").expect_success();
    assert_eq!(plain.text(), "jobs\nqueue\n");
    let table = get(&case, "jobs -o table").expect_failure();
    assert!(table.stderr.contains("left out of the table"), "{table}");
}

// Proves K100.
#[test]
#[ignore = "slow: scripts/test --all"]
fn a_custom_kind_with_a_built_in_name_is_not_treated_as_built_in() {
    let kinds = "ConfigMap CustomResourceDefinition Deployment Event IPAddress Job Lease Node \
                 PersistentVolume Pod Secret Service";
    let spec = json!({
        "clusterIP": "10.0.0.1", "nodeName": "a", "selector": {"a": "b"},
        "claimRef": {"uid": "1"}, "template": {"metadata": {}},
    });
    let content = json!({
        "spec": spec, "type": "kubernetes.io/service-account-token", "data": {"a": "b"},
        "status": {"phase": "Failed", "conditions": [{"type": "Failed", "status": "True"}]},
    });
    let path = |kind: &str| format!("example.com/{}s/shop/kube-root-ca.crt", kind.to_lowercase());
    let custom = |kind| object(&path(kind), "example.com/v1alpha1", kind, content.clone());
    let mut stored: Vec<_> = kinds.split(' ').map(custom).collect();
    // Neither a custom owner nor a custom Service recreates a built-in object.
    for (owner, kind) in [("Deployment", "ReplicaSet"), ("Node", "ControllerRevision")] {
        let owner = json!({
            "apiVersion": "example.com/v1alpha1", "kind": owner, "uid": path(owner),
            "name": "kube-root-ca.crt", "controller": true,
        });
        let owned = json!({"metadata": {"ownerReferences": [owner]}});
        let path = format!("{}s/shop/owned", kind.to_lowercase());
        stored.push(object(&path, "apps/v1", kind, owned));
    }
    let endpoints = "services/endpoints/shop/kube-root-ca.crt";
    stored.push(object(endpoints, "v1", "Endpoints", json!({})));
    let case = case_with_objects(&stored);
    for scope in ["-n shop", "--apply"] {
        let output = get(&case, &format!("{scope} -o json")).expect_success();
        let printed = printed_objects(&output);
        assert_eq!((printed.len(), &*output.stderr), (stored.len(), ""));
        let is_custom = |object: &&Value| object["apiVersion"] == "example.com/v1alpha1";
        let custom: Vec<_> = printed.iter().filter(is_custom).collect();
        assert_eq!(custom.len(), kinds.split(' ').count());
        for object in custom {
            assert_eq!((&object["spec"], &object["data"]), (&spec, &content["data"]));
        }
    }
    let table = get(&case, "/registry/example.com/nodes -o table").expect_success();
    let headers: Vec<_> = table.text().split_whitespace().map(str::to_owned).collect();
    assert_eq!(headers[..3], ["NAMESPACE", "NAME", "AGE"]);
}

// Proves K100, K140.
#[test]
fn finished_jobs_and_pods_are_omitted_or_printed_with_a_warning() {
    let job = |name: &str, condition: &str, status: &str| {
        let status = json!({"status": {"conditions": [{"type": condition, "status": status}]}});
        object(&format!("jobs/shop/{name}"), "batch/v1", "Job", status)
    };
    let pod = |name: &str, phase: &str| {
        let status = json!({"status": {"phase": phase}});
        object(&format!("pods/shop/{name}"), "v1", "Pod", status)
    };
    let finished = [
        job("migrate", "Complete", "True"),
        job("broken", "Failed", "True"),
        pod("once", "Succeeded"),
        pod("evicted", "Failed"),
    ];
    let live = [
        job("active", "Complete", "False"),
        job("paused", "Suspended", "True"),
        pod("web", "Running"),
    ];
    let case = case_with_objects(&[&finished[..], &live].concat());
    let output = get(&case, "-n shop").expect_success();
    assert_eq!(printed_names(&output, "yaml"), ["active", "paused", "web"]);
    let all = get(&case, "-n shop --all").expect_success();
    assert_eq!(printed_names(&all, "yaml").len(), finished.len() + live.len());
    for (key, _) in &finished {
        assert!(output.stderr.contains(key), "{output}");
        assert!(all.stderr.contains(key), "{all}");
    }
    get(&case, "--apply job/migrate").expect_failure();
    let files = case.sh("boltfs -r -o k8s=apply db mnt
         cd mnt/.etcd/registry
         grep -rl ^leftOut jobs pods | sort
         cd - >/dev/null
         boltfs umount mnt");
    let expected = "jobs/shop/broken.yaml\njobs/shop/migrate.yaml\n\
                    pods/shop/evicted.yaml\npods/shop/once.yaml\n";
    assert_eq!(files.expect_success().text(), expected);
}

#[test]
fn a_table_survives_a_long_cell_and_an_unreadable_first_row() {
    let message = "m".repeat(70_000);
    let case = case_with_objects(&[
        ("/registry/events/shop/a".to_owned(), json!("no object")),
        object("events/shop/b", "v1", "Event", json!({"message": message})),
    ]);
    let table = get(&case, "events -o table").expect_success().text();
    let rows: Vec<&str> = table.lines().collect();
    assert!(rows[1].contains("(cannot be read)"), "{}", rows[1]);
    assert_eq!(rows[0].find("MESSAGE"), rows[2].find(&message));
}

#[test]
#[ignore = "slow: scripts/test --all"]
fn a_request_for_kubectl_prints_the_command_that_answers_it() {
    let case = shop_case();
    let keys = concat!(env!("CARGO_MANIFEST_DIR"), "/examples/encryption.yaml");
    fs::copy(keys, case.join("it's keys")).expect("the key file can be copied");
    // A shell splits the printed command into its words.
    let words = |line: &str| {
        let output = case.sh(&format!("boltfs etcd {line}"));
        assert_eq!((output.code(), &*output.text()), (Some(2), ""), "{output}");
        let command = output.advice("this database too");
        let words = case.sh_ok(&format!("printf '%s|' {command}"));
        words.text().replace("boltfs|etcd|shell|db|", "")
    };
    for (line, expected) in [
        ("get db all", "get|all|-A"),
        ("get db cm -A -o wide", "get|cm|-A|-o|wide"),
        ("get db cm,all -n shop -o keys", "get|cm,all|-n|shop|-o|name"),
        ("get db cm -l 'a in (b, c)'", "get|cm|-A|-l|a in (b, c)"),
        ("get db -n shop -l '!a'", "get|all|-n|shop|-l|!a"),
        ("get db cm --field-selector a=b", "get|cm|-A|--field-selector|a=b"),
        (
            "get db cm far -o jsonpath='{.data[\"$a\"]}{.b[*]}'",
            "get|cm/far|-n|other|-o|jsonpath={.data[\"$a\"]}{.b[*]}",
        ),
        ("get db describe cm app", "describe|cm/app|-n|shop"),
        ("describe -n shop db cm", "describe|cm|-n|shop"),
        ("describe db ns/shop", "describe|ns/shop"),
        (&format!("describe db {APP}"), "describe|configmaps/app|-n|shop"),
        ("describe db /registry/secrets/shop", "describe|secrets|-n|shop"),
    ] {
        assert_eq!(words(line), format!("--|kubectl|{expected}|"), "{line}");
    }
    let options = "--revision 4 --encryption-config \"it's keys\" --ignore-wal --wait 3";
    assert_eq!(
        words(&format!("get db all {options}")),
        "--revision|4|--wait|3|--ignore-wal|--encryption-config|it's keys|--|kubectl|get|all|-A|"
    );
    let unknown = get(&case, "cm -o xml");
    assert!(unknown.stderr.contains("possible values: yaml"), "{unknown}");
}

// Proves K4.
#[test]
fn namespaces_and_definitions_come_first_and_webhooks_last() {
    let text = get(&Case::cluster(), "--apply").text();
    let mut kinds: Vec<_> = text.lines().filter_map(|line| line.strip_prefix("kind: ")).collect();
    kinds.dedup();
    assert_eq!(kinds[..2], ["Namespace", "CustomResourceDefinition"]);
    assert_eq!(kinds.last(), Some(&"ValidatingWebhookConfiguration"));
}

// Proves K100.
#[test]
fn objects_that_cannot_be_applied_are_omitted_with_exit_status_1() {
    // The only Secret of the sample is encrypted.
    let output = get(&Case::cluster(), "-n shop --all");
    assert_eq!(output.code(), Some(1), "{output}");
    assert!(output.text().contains("kind: ConfigMap"), "{output}");
    assert!(!output.text().contains("kind: Secret"), "{output}");
    let omission =
        "encrypted object is left out (secrets):\n  /registry/secrets/shop/db-password\n";
    assert!(output.stderr.contains(omission), "{output}");
    assert!(output.stderr.contains("--encryption-config FILE"), "{output}");
}

// Proves K100.
#[test]
fn objects_that_a_controller_recreates_are_omitted() {
    let owned_by =
        |uid: &str| json!({"metadata": {"ownerReferences": [{"uid": uid, "controller": true}]}});
    let replica_set = "replicasets/shop/web-1";
    let deployment = "deployments/shop/web";
    let case = case_with_objects(&[
        object(deployment, "apps/v1", "Deployment", json!({})),
        object(replica_set, "apps/v1", "ReplicaSet", owned_by(deployment)),
        object("pods/shop/web-1-a", "v1", "Pod", owned_by(replica_set)),
        object("pods/shop/orphan", "v1", "Pod", owned_by("gone")),
    ]);
    let output = get(&case, "-n shop").expect_success();
    assert_eq!(printed_names(&output, "yaml"), ["orphan", "web"]);
    assert!(output.stderr.contains("  Pod (1)\n  ReplicaSet (1)\n"), "{output}");
    let all = get(&case, "-n shop --all").expect_success();
    assert_eq!(printed_names(&all, "yaml"), ["orphan", "web", "web-1", "web-1-a"]);
}

/// Returns an object whose `spec` has `field`, which `manager` has set.
fn managed(path: &str, kind: &str, field: &str, value: &str, manager: &str) -> (String, Value) {
    let fields = json!({"f:spec": {format!("f:{field}"): {}}});
    let entry = json!({"manager": manager, "operation": "Update", "fieldsV1": fields});
    let content = json!({"metadata": {"managedFields": [entry]}, "spec": {field: value}});
    object(path, "v1", kind, content)
}

// Proves K444.
#[test]
fn manifests_keep_what_a_client_has_set_and_follow_their_prerequisites() {
    const LAST_APPLIED: &str = "kubectl.kubernetes.io/last-applied-configuration";
    let annotations = json!({LAST_APPLIED: r#"{"spec":{"clusterIP":"10.0.0.3"}}"#});
    let applied =
        json!({"metadata": {"annotations": annotations}, "spec": {"clusterIP": "10.0.0.3"}});
    let unset = json!({
        "metadata": {"annotations": {LAST_APPLIED: r#"{"spec":{"clusterIP":null}}"#}},
        "spec": {"clusterIP": "10.0.0.4"},
    });
    let case = case_with_objects(&[
        managed(
            "services/specs/shop/any",
            "Service",
            "clusterIP",
            "10.0.0.1",
            "before-first-apply",
        ),
        managed("services/specs/shop/dns", "Service", "clusterIP", "10.0.0.2", "kubeadm"),
        object("services/specs/shop/file", "v1", "Service", applied),
        object("services/specs/shop/unset", "v1", "Service", unset),
        managed("pods/shop/pinned", "Pod", "nodeName", "n1", "kubectl-run"),
        managed("pods/shop/scheduled", "Pod", "nodeName", "n2", "kube-scheduler"),
        object("secrets/shop/token", "v1", "Secret", json!({})),
        object("serviceaccounts/shop/ci", "v1", "ServiceAccount", json!({})),
    ]);
    let output = get(&case, "-n shop -o json").expect_success();
    let objects = printed_objects(&output);
    let printed: Vec<_> =
        objects.iter().map(|object| json!([object["metadata"]["name"], object["spec"]])).collect();
    let expected = json!([
        ["ci", null],
        ["token", null],
        ["dns", {"clusterIP": "10.0.0.2"}],
        ["file", {"clusterIP": "10.0.0.3"}],
        ["any", null],
        ["unset", null],
        ["pinned", {"nodeName": "n1"}],
        ["scheduled", null],
    ]);
    assert_eq!(json!(printed), expected);
    assert_eq!(objects[3]["metadata"]["annotations"], annotations);
    for words in ["10.0.0.2", "10.0.0.3", "node n1", "--field-manager"] {
        assert!(output.stderr.contains(words), "{output}");
    }
}
