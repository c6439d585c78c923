//! The tables and manifests of `etcd get`, judged by a real kube-apiserver.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use boltfs::k8s::object;
use boltfs::k8s::schema::Schema;
use boltfs::value::object::json;
use jiff::{SignedDuration, Timestamp};
use serde_json::{Value, json};

use super::server::{ApiServer, start_new};
use crate::common::case::Running;
use crate::common::environment::new_command;
use crate::common::process::{WAIT_LIMIT, wait_until};
use crate::common::{Rng, TempDir};

const PODS: usize = 500;

/// Objects of other kinds whose cells are derived, not copied from a field.
const OTHERS: &str = r#"
{apiVersion: v1, kind: Node, metadata: {name: silent}}
---
{apiVersion: v1, kind: Node, metadata: {name: cordoned}, spec: {unschedulable: true},
 status: {conditions: [{type: Ready, status: "False"}]}}
---
{apiVersion: v1, kind: ConfigMap, metadata: {name: both}, data: {a: b}, binaryData: {c: ZA==}}
---
{apiVersion: apps/v1, kind: Deployment, metadata: {name: web}, spec: {selector: {matchLabels:
 {a: b}}, template: {metadata: {labels: {a: b}}, spec: {containers: [{name: c, image: i}]}}}}
"#;

const STORAGE: &str = "
{apiVersion: v1, kind: Namespace, metadata: {name: shop}}
---
{apiVersion: v1, kind: PersistentVolume, metadata: {name: disk}, spec: {capacity: {storage: 1Gi},
 accessModes: [ReadWriteOnce], persistentVolumeReclaimPolicy: Retain, hostPath: {path: /disk}}}
---
{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: data, namespace: shop},
 spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}}
";

#[test]
#[ignore = "needs a kube-apiserver: scripts/test-kubernetes"]
fn tables_match_the_server_and_the_printed_advice_works() {
    let dir = TempDir::new("apiserver-output");
    let server = start_new(&dir, "server");
    assert_released_volume_is_bound_again(&server, dir.path());
    assert_large_object_is_applied_server_side(&server, dir.path());
    assert_printed_shell_command_runs(&server, dir.path());
    assert_tables_match(&server, dir.path());
}

/// Runs `line` in bash, which must succeed, and returns its output.
#[track_caller]
fn bash(server: &ApiServer, dir: &Path, line: &str) -> String {
    let line = format!("set -eo pipefail; {line}");
    server.bash(dir, &line).expect_success().text()
}

/// Starts the controllers that bind volumes. kube-controller-manager is next to kube-apiserver.
fn start_volume_controllers(minor: u32, dir: &Path) -> Running {
    let server = PathBuf::from(std::env::var_os("KUBE_APISERVER").expect("KUBE_APISERVER is set"));
    let mut command = new_command("bash");
    command.args(["-c", "exec \"$0\" \"$@\" 2>controllers.log"]);
    command.arg(server.with_file_name("kube-controller-manager"));
    command.current_dir(dir).args([
        "--kubeconfig=server/config",
        "--leader-elect=false",
        "--secure-port=0",
        "--controllers=persistentvolume-binder,pvc-protection",
        "--pvclaimbinder-sync-period=1s",
    ]);
    // Later releases have no insecure port.
    Running::start(command.args((minor < 22).then_some("--port=0")))
}

fn assert_released_volume_is_bound_again(server: &ApiServer, dir: &Path) {
    server.kubectl_with_manifests(&["create"], STORAGE).expect_success();
    let _controllers = start_volume_controllers(server.minor, dir);
    let await_phase = |object: &str, phase: &str| {
        wait_until(&format!("{object} is {phase}"), WAIT_LIMIT, || {
            server.ask(&["get", object, "-n", "shop", "-o", "jsonpath={.status.phase}"]) == phase
        });
    };
    await_phase("pvc/data", "Bound");
    bash(server, dir, "etcdctl snapshot save db; kubectl delete pvc/data -n shop");
    await_phase("pv/disk", "Released");
    let apply = "boltfs etcd get db -n shop 2>advice | kubectl apply --server-side -f -";
    bash(server, dir, apply);
    // The controller has seen the new claim, and refuses to bind it.
    wait_until("the binding fails", WAIT_LIMIT, || {
        server.ask(&["get", "events", "-n", "shop"]).contains("FailedBinding")
    });
    let advice = fs::read_to_string(dir.join("advice")).expect("stderr was saved");
    let patch = advice.lines().find_map(|line| line.split_once("volumes again: "));
    bash(server, dir, patch.unwrap_or_else(|| panic!("{advice}")).1);
    await_phase("pvc/data", "Bound");
    // A stream that includes the volume needs no patch.
    let whole = bash(server, dir, "boltfs etcd get db --apply 2>&1 >/dev/null");
    assert!(!whole.contains("kubectl patch"), "{whole}");
}

fn assert_large_object_is_applied_server_side(server: &ApiServer, dir: &Path) {
    // kubectl escapes `<` in its annotation, so the stored size does not decide.
    for (name, text, is_too_large) in [
        ("fits", "a".repeat(250_000), false),
        ("large", "a".repeat(263_000), true),
        ("escaped", "<".repeat(50_000), true),
    ] {
        fs::write(dir.join("text"), text).expect("the file can be written");
        let object = format!("cm {name}");
        let get = "boltfs etcd get db --apply";
        let lose = format!(
            "kubectl create {object} --from-file text; etcdctl snapshot save db
             kubectl delete {object}"
        );
        bash(server, dir, &lose);
        let applied = server.bash(dir, &format!("{get} {object} | kubectl apply -f -"));
        let is_advised = applied.stderr.contains("use kubectl apply --server-side");
        assert_eq!((!applied.is_success(), is_advised), (is_too_large, is_too_large), "{applied}");
        bash(server, dir, &format!("{get} {object} | kubectl apply --server-side -f -"));
    }
}

/// Types the `boltfs etcd shell` command that `etcd get` prints for a request that needs kubectl.
fn assert_printed_shell_command_runs(server: &ApiServer, dir: &Path) {
    // The deletion proves that the snapshot answers, not the server.
    let prepare = "for tier in a b c; do
            kubectl create -n shop cm tier-$tier --from-literal tier=$tier
            kubectl label -n shop cm tier-$tier tier=$tier
        done
        etcdctl snapshot save 'my db'; kubectl delete -n shop cm -l tier";
    bash(server, dir, prepare);
    for (request, expected) in [
        ("cm -l 'tier in (a, c)' -o keys", "configmap/tier-a\nconfigmap/tier-c\n"),
        ("cm -n shop -l 'tier,tier!=a' -o 'jsonpath={.items[*].data.tier}'", "b c"),
    ] {
        let referral = server.bash(dir, &format!("boltfs etcd get 'my db' {request}"));
        assert_eq!(referral.code(), Some(2), "{referral}");
        let command = referral.advice("this database too");
        assert!(command.starts_with("boltfs etcd shell "), "{referral}");
        assert_eq!(bash(server, dir, command), expected, "{command}");
    }
}

fn assert_tables_match(server: &ApiServer, dir: &Path) {
    server.kubectl_with_manifests(&["create"], OTHERS).expect_success();
    // No kubelet runs, so the Pods are written to etcd with the statuses that one would report.
    let mut rng = Rng::new(33);
    let pods: Vec<String> =
        (0..PODS).map(|n| txn_put_line(&random_pod(&mut rng, n, server.minor >= 34))).collect();
    for pods in pods.chunks(100) {
        fs::write(dir.join("txn"), format!("\n{}\n\n", pods.concat())).expect("a file");
        bash(server, dir, "etcdctl txn <txn");
    }
    bash(server, dir, "etcdctl snapshot save db");
    for (kind, columns) in [
        ("pods", &["READY", "STATUS", "RESTARTS"][..]),
        ("nodes", &["STATUS"]),
        ("configmaps", &["DATA"]),
        ("deployments", &["READY", "AVAILABLE"]),
    ] {
        let cells_printed_by = |get: &str| {
            let table = bash(server, dir, &format!("{get} {kind} -n default"));
            cells(&table, columns)
        };
        let expected = cells_printed_by("kubectl get");
        let found = cells_printed_by("boltfs etcd get db -o table");
        let min_rows = if kind == "pods" { PODS } else { 1 };
        assert!(expected.len() >= min_rows);
        assert_eq!(found.len(), expected.len(), "{kind}");
        for (name, row) in &expected {
            let object = || server.ask(&["get", kind, name, "-o", "yaml"]);
            assert_eq!(found.get(name), Some(row), "{}", object());
        }
    }
}

/// Returns the cells of `columns` for each name in a table.
fn cells(table: &str, columns: &[&str]) -> BTreeMap<String, Vec<String>> {
    let (head, rows) = table.split_once('\n').expect("a header");
    let cell = |row: &str, column: &str| {
        let rest = &row[head.find(column).expect(column)..];
        rest.split("  ").next().unwrap_or(rest).to_owned()
    };
    let row = |row| (cell(row, "NAME"), columns.iter().map(|name| cell(row, name)).collect());
    rows.lines().map(row).collect()
}

/// Returns the line of `etcdctl txn` that stores a Pod as protobuf.
fn txn_put_line(pod: &Value) -> String {
    let node = json::read(&pod.to_string()).expect("JSON");
    let value = object::encode(Schema::get(), &node, None).expect("a valid Pod");
    let value: String = value.iter().map(|byte| format!("\\x{byte:02x}")).collect();
    let name = node.text_at(&["metadata", "name"]);
    format!("put /registry/pods/default/{name} \"{value}\"\n")
}

/// Generates a Pod in a random state. Unless `is_current`, the Pod has only those states that all
/// releases since 1.17 print alike.
fn random_pod(rng: &mut Rng, number: usize, is_current: bool) -> Value {
    let phase = *rng.pick(&["Pending", "Running", "Running", "Succeeded", "Failed"]);
    let mut pod = json!({
        "apiVersion": "v1", "kind": "Pod",
        "metadata": {"name": format!("p{number}"), "namespace": "default"},
        "status": {"phase": phase, "reason": rng.pick(&["", "", "", "Evicted", "NodeLost"])},
    });
    if rng.one_in(8) && (is_current || phase == "Running") {
        pod["metadata"]["deletionTimestamp"] = json!("2020-01-01T00:00:00Z");
    }
    if is_current {
        let mut status = || *rng.pick(&["True", "False"]);
        pod["status"]["conditions"] = json!([
            {"type": "Initialized", "status": status()},
            {"type": "Ready", "status": status()},
            {"type": "PodScheduled", "reason": rng.pick(&["", "", "SchedulingGated"])},
        ]);
    }
    for (list, statuses, least) in
        [("initContainers", "initContainerStatuses", 0), ("containers", "containerStatuses", 1)]
    {
        let is_init = list == "initContainers";
        let mut containers = Vec::new();
        let mut reported = Vec::new();
        for index in 0..rng.range(least, 2 + least) {
            let name = format!("{}{index}", list.to_lowercase());
            let mut container = json!({"name": name, "image": "i"});
            if is_current && is_init && rng.one_in(2) {
                container["restartPolicy"] = json!("Always");
            }
            containers.push(container);
            // Releases differ in how they combine a completed container with the others.
            let may_complete = is_current || is_init;
            reported.push(random_container_status(rng, &name, may_complete, is_current));
        }
        pod["spec"][list] = json!(containers);
        if !rng.one_in(8) {
            pod["status"][statuses] = json!(reported);
        }
    }
    pod
}

fn random_container_status(
    rng: &mut Rng,
    name: &str,
    may_complete: bool,
    is_current: bool,
) -> Value {
    let state = match rng.range(0, 11) {
        0 => json!({"waiting": {"reason": "CrashLoopBackOff"}}),
        1 => json!({"waiting": {"reason": rng.pick(&["PodInitializing", ""])}}),
        2 => json!({"terminated": {"reason": "OOMKilled", "exitCode": 137}}),
        3 => json!({"terminated": {"exitCode": 3, "signal": rng.pick(&[0, 9])}}),
        4..=6 if may_complete => json!({"terminated": {"reason": "Completed", "exitCode": 0}}),
        _ => json!({"running": {}}),
    };
    let mut status = json!({
        "name": name, "state": state, "ready": !rng.one_in(3), "started": !rng.one_in(3),
        "restartCount": rng.pick(&[0, 0, 1, 40]),
    });
    if is_current && rng.one_in(2) {
        // Such an age is printed in years, so it does not change during the test.
        let days = 365 * rng.pick(&[9, 10, 11]) + 180;
        let finished = Timestamp::now() - SignedDuration::from_hours(24 * days);
        let finished = format!("{finished:.0}");
        status["lastState"] = json!({"terminated": {"exitCode": 1, "finishedAt": finished}});
    }
    status
}
