//! kubectl prints the same through `boltfs etcd shell` as from the kube-apiserver that wrote the
//! database.

use std::collections::BTreeMap;
use std::fs;

use serde_json::Value;

use super::server::{ApiServer, await_widgets, start_new};
use super::{CHANGING, KINDS, OBJECTS, Resource, adapt_to_server, served_resources};
use crate::common::TempDir;
use crate::common::process::{WAIT_LIMIT, wait_until};

/// Objects with labels, events and printer columns.
const MORE: &str = include_str!("shell.yaml");

const DIAL: &str = r#"
apiVersion: example.com/v1
kind: Dial
metadata: {name: one, namespace: shop, labels: {app.kubernetes.io/name: dial}}
spec: {size: 3, ratio: 1.5, "on": true, hosts: [a, b], since: "2020-01-01T00:00:00Z"}
status: {conditions: [{type: Synced, status: "False"}, {type: Ready, status: "True"}]}
"#;

/// The kinds that have the columns of kube-apiserver 1.34.
const TABLES: &str = "po,deploy,rs,rc,sts,ds,job,cj,svc,ep,ing,netpol,no,ns,secret,cm,sa,pv,pvc,sc,\
    ev,rolebinding,clusterrolebinding,validatingwebhookconfiguration,pdb";

/// Arguments of kubectl whose output is the same with every release.
const COMMANDS: [&str; 14] = [
    "describe -n shop po,deploy,sts,ds,job,svc,secret,cm,sa,pvc,netpol,quota,rolebinding,dials",
    "describe ns/shop pv/pv-1 sc/slow clusterrole/reader no/node-1",
    "get -A dials -o wide --show-labels",
    "get -n shop dials.v1beta1.example.com one",
    "get -n shop widgets",
    "get -A all -o name | sort",
    "get -A cm -o name -l 'tier in (a,b),app!=db'",
    "get -A cm -o name -l 'tier,!app'",
    "get -A cm -o name -l 'rank>5'",
    "get clusterroles -o name --chunk-size=7",
    "get -A po -o name --field-selector spec.nodeName=node-1,status.phase!=Running",
    "get no -o name --field-selector spec.unschedulable=false",
    "get -n shop cm app -o 'jsonpath={.data}{.metadata.resourceVersion}'",
    "get -n shop deploy none 2>&1 || echo failed",
];

/// Commands that must fail through the shell, and words of their message.
const REFUSED: [(&str, &str); 9] = [
    ("delete -n shop cm app", "is read-only"),
    ("label -n shop cm app a=b", "is read-only"),
    ("create -n shop cm new", "is read-only"),
    ("apply -f dial.yaml", "is read-only"),
    ("apply --server-side -f dial.yaml", "is read-only"),
    ("scale -n shop deploy web --replicas=1", "is read-only"),
    ("cordon node-1 2>&1 | grep error >&2 && false", "is read-only"),
    ("logs -n shop stuck -c c", "needs a running cluster"),
    ("exec -n shop stuck -c c -- true", "needs a running cluster"),
];

/// Returns the words of each line, with every age (`5s`, `3m20s`, `6y`) replaced.
fn without_ages(text: &str) -> Vec<String> {
    let is_age = |word: &str| {
        let word = word.trim_matches(['(', ')']);
        word.starts_with(|c: char| c.is_ascii_digit())
            && word.ends_with(['s', 'm', 'h', 'd', 'y'])
            && word.chars().all(|c| c.is_ascii_digit() || "smhdy".contains(c))
            // `500m` is a quantity: no object is that old.
            && !(word.ends_with("00m"))
    };
    let line = |line: &str| {
        line.split_whitespace()
            .map(|word| if is_age(word) { "AGE" } else { word })
            .collect::<Vec<_>>()
            .join(" ")
    };
    // Releases before 1.20 derive the link from the URL.
    let lines = text.lines().filter(|line| !line.contains("Self Link:"));
    lines.map(line).collect()
}

/// Removes every `creationTimestamp: null`, which releases before 1.34 print in templates.
fn remove_null_times(value: &mut Value) {
    match value {
        Value::Object(members) => {
            members.retain(|name, value| name != "creationTimestamp" || !value.is_null());
            members.values_mut().for_each(remove_null_times);
        }
        Value::Array(items) => items.iter_mut().for_each(remove_null_times),
        _ => {}
    }
}

/// Returns the objects of a list by their path, without the fields that depend on the request.
fn objects_by_path(list: &str) -> BTreeMap<String, Value> {
    let mut list: Value = serde_json::from_str(list).expect("JSON");
    remove_null_times(&mut list);
    let mut objects = BTreeMap::new();
    for mut object in list["items"].as_array_mut().expect("a list").drain(..) {
        remove_release_specific_fields(&mut object);
        let metadata = &object["metadata"];
        let path = format!("{}/{}/{}", object["kind"], metadata["namespace"], metadata["name"]);
        objects.insert(path, object);
    }
    objects
}

fn remove_release_specific_fields(object: &mut Value) {
    let remove = |parent: &mut Value, field: &str| {
        parent.as_object_mut().expect("an object").remove(field);
    };
    // Releases before 1.20 derive the link from the URL.
    remove(&mut object["metadata"], "selfLink");
    // The schema has fields of later releases, and an empty struct is never omitted.
    if object["status"] == serde_json::json!({}) {
        remove(object, "status");
    }
    // Releases before 1.22 lack this field, and a zero is never omitted either.
    if object["kind"] == "StatefulSet" && object["status"]["availableReplicas"] == 0 {
        remove(&mut object["status"], "availableReplicas");
    }
    // A CRD is stored as v1beta1, which spells out the default of v1.
    if object["spec"]["preserveUnknownFields"] == false {
        remove(&mut object["spec"], "preserveUnknownFields");
    }
}

fn create_objects(server: &ApiServer) {
    let resources = served_resources(server);
    server
        .kubectl_with_manifests(&["create"], &adapt_to_server(&resources, OBJECTS))
        .expect_success();
    server.kubectl_with_manifests(&["create", "--validate=false"], MORE).expect_success();
    await_widgets(server);
    wait_until("the server has dials", WAIT_LIMIT, || {
        server.kubectl(&["get", "dials"]).is_success()
    });
    let validate = format!("--validate={}", server.minor >= 34);
    let kinds = adapt_to_server(&resources, KINDS) + "\n---" + DIAL;
    server.kubectl_with_manifests(&["create", &validate], &kinds).expect_success();
    // `describe` finds the events of an object by its UID.
    let pod = server.object("/api/v1/namespaces/shop/pods/stuck");
    let event = format!(
        r"---
apiVersion: v1
kind: Event
metadata: {{name: stuck.1, namespace: shop}}
type: Warning
reason: BackOff
message: it crashes
count: 3
source: {{component: kubelet, host: a}}
firstTimestamp: '2020-01-01T00:00:00Z'
lastTimestamp: '2020-01-02T00:00:00Z'
involvedObject: {{kind: Pod, namespace: shop, name: stuck, uid: {}}}
",
        pod["metadata"]["uid"]
    );
    server.kubectl_with_manifests(&["create"], &event).expect_success();
}

/// Returns the resources to compare. Their names include the version, because the database does not
/// record which kinds a version of a group had.
fn versioned_resource_names(server: &ApiServer) -> Vec<String> {
    served_resources(server)
        .into_iter()
        .filter(|resource| !CHANGING.contains(&resource.name.as_str()))
        // Before 1.22 this group repeats the Ingresses of networking.k8s.io.
        .filter(|resource| !resource.api_version.starts_with("extensions/"))
        .map(|resource| {
            let Resource { api_version, name, .. } = resource;
            match api_version.split_once('/') {
                // Older releases store v1, which boltfs does not convert.
                Some(("autoscaling", _)) if server.minor < 34 => format!("{name}.v1.autoscaling"),
                Some((group, version)) => format!("{name}.{version}.{group}"),
                None => name,
            }
        })
        .collect()
}

// Proves K46.
#[test]
#[ignore = "needs a kube-apiserver: scripts/test-kubernetes"]
fn kubectl_prints_the_same_through_the_shell() {
    let dir = TempDir::new("apiserver-shell");
    let server = start_new(&dir, "real");
    create_objects(&server);
    let kinds = versioned_resource_names(&server).join(",");
    let everything = format!("get -A -o json --show-managed-fields {kinds}");
    let mut commands = vec![everything];
    commands.extend(COMMANDS.map(str::to_owned));
    if server.minor == 34 {
        commands.push(format!("get -A -o wide {TABLES}"));
        commands.push("get -n shop po,deploy,svc".to_owned());
        commands.push("describe -n shop ing,hpa,cj,pdb".to_owned());
        commands.push("get -n shop events.events.k8s.io -o yaml".to_owned());
        commands.push("events -n shop".to_owned());
    }

    // `bash ask NAME` writes the output of command N to the file `NAME.N`.
    let lines = commands
        .iter()
        .enumerate()
        .map(|(n, command)| format!("{{ kubectl {command}; }} >$1.{n}\n"));
    fs::write(dir.join("ask"), lines.collect::<String>()).unwrap();
    let bash = |line: &str| server.bash(dir.path(), line);
    bash("bash -e ask real && etcdctl snapshot save db").expect_success();
    bash("boltfs etcd shell db -- bash -e ask shell").expect_success();

    let output = |who: &str, n: usize| fs::read_to_string(dir.join(&format!("{who}.{n}"))).unwrap();
    let real = objects_by_path(&output("real", 0));
    let shell = objects_by_path(&output("shell", 0));
    assert!(real.keys().eq(shell.keys()) && real.len() > 150, "{:?}", shell.keys());
    for (path, object) in &real {
        assert_eq!(&shell[path], object, "{path}");
    }
    println!("{} objects are equal", real.len());
    for (n, command) in commands.iter().enumerate().skip(1) {
        let real = without_ages(&output("real", n));
        let shell = without_ages(&output("shell", n));
        let first = real.iter().zip(&shell).find(|(real, shell)| real != shell);
        assert!(real == shell && !real.is_empty(), "kubectl {command}: {first:#?}");
    }
    assert!(output("shell", 1).contains("it crashes"));

    fs::write(dir.join("dial.yaml"), DIAL.replace("size: 3", "size: 4")).unwrap();
    for (command, words) in REFUSED {
        let refused = bash(&format!("boltfs etcd shell db -- kubectl {command}")).expect_failure();
        assert!(refused.stderr.contains(words), "{refused}");
    }
}
