//! A namespace is deployed with Helm and kubectl, deleted, and restored as the manual says. The
//! controllers run all the time, and both tools then deploy changes.

use std::fs;

use serde_json::json;

use super::manifests::ControllerManager;
use super::recipes::{recipe, revision_before_deletion};
use super::server::start_new;
use crate::common::TempDir;

/// The template of the Helm chart. Its second revision drops a field.
const TEMPLATE: &str = "
apiVersion: v1
kind: ConfigMap
metadata: {name: chart}
data:
  revision: '{{ .Release.Revision }}'
  {{ if eq .Release.Revision 1 }}first: only{{ end }}
---
apiVersion: v1
kind: Service
metadata: {name: dns}
spec: {clusterIP: 10.0.0.10, ports: [{port: 53}]}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: web}
spec:
  selector: {matchLabels: {app: web}}
  template:
    metadata: {labels: {app: web}}
    spec: {containers: [{name: web, image: 'web:{{ .Release.Revision }}'}]}
";

/// The objects of client-side `kubectl apply`.
const PLAIN: &str = "
apiVersion: v1
kind: ConfigMap
metadata: {name: plain}
data: {kept: a, dropped: b}
---
apiVersion: v1
kind: ServiceAccount
metadata: {name: ci}
---
apiVersion: v1
kind: Secret
type: kubernetes.io/service-account-token
metadata: {name: ci, annotations: {kubernetes.io/service-account.name: ci}}
---
apiVersion: v1
kind: Service
metadata: {name: any}
spec: {ports: [{port: 80}]}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: scaled}
spec:
  selector: {matchLabels: {app: scaled}}
  template: {metadata: {labels: {app: scaled}}, spec: {containers: [{name: c, image: i}]}}
";

// Proves K444.
#[test]
#[ignore = "needs a recent kube-apiserver and Helm: scripts/test-kubernetes"]
fn helm_and_kubectl_deploy_changes_to_a_restored_namespace() {
    let dir = TempDir::new("apiserver-next-deployment");
    fs::create_dir_all(dir.join("chart/templates")).unwrap();
    fs::write(dir.join("chart/Chart.yaml"), "{apiVersion: v2, name: web, version: 1.0.0}").unwrap();
    fs::write(dir.join("chart/templates/all.yaml"), TEMPLATE).unwrap();
    fs::write(dir.join("plain.yaml"), PLAIN).unwrap();
    let server = start_new(&dir, "cluster");
    let mut controllers = ControllerManager::start(&server, &dir.join("cluster"));
    let bash =
        |line: &str| server.bash(dir.path(), &format!("set -eo pipefail; {line}")).expect_success();
    let object = |path: &str| server.object(&format!("/api/v1/namespaces/shop/{path}"));
    let has_token = || object("secrets/ci")["data"]["token"].is_string();
    let has_pod =
        |image: &str| bash("kubectl get pods -n shop -o jsonpath={..image}").text().contains(image);

    bash(
        "helm install web ./chart -n shop --create-namespace
         kubectl apply -n shop -f plain.yaml
         kubectl scale -n shop deployment scaled --replicas=2",
    );
    controllers.wait_until("the namespace is deployed", || has_token() && has_pod("web:1"));
    bash("kubectl delete namespace shop --wait=false");
    controllers.wait_until("the namespace is gone", || {
        server.ask(&["get", "namespace", "shop", "--ignore-not-found"]).is_empty()
    });

    bash(&recipe("etcdctl snapshot save s.db"));
    let revision = revision_before_deletion(&bash(&recipe("boltfs etcd undelete s.db")).text());
    let apply = recipe("boltfs etcd get s.db --revision N");
    let report = bash(&apply.replace(" N ", &format!(" {revision} ")).replace("NS", "shop")).stderr;
    controllers.wait_until("the namespace is back", || has_token() && has_pod("web:1"));
    assert_eq!(object("services/dns")["spec"]["clusterIP"], "10.0.0.10");
    assert!(report.contains("10.0.0.10") && !report.contains("shop/any"), "{report}");

    // The apply removes the field that the file has dropped, and none that it has never had.
    bash("sed 's/, dropped: b//' plain.yaml | kubectl apply -n shop -f -");
    assert_eq!(object("configmaps/plain")["data"], json!({"kept": "a"}));
    let scaled = server.object("/apis/apps/v1/namespaces/shop/deployments/scaled");
    assert_eq!(scaled["spec"]["replicas"], 2);

    let option = "--server-side=false";
    assert!(report.contains(option), "{report}");
    bash(&format!("helm upgrade web ./chart -n shop {option}"));
    assert_eq!(object("configmaps/chart")["data"], json!({"revision": "2"}));
    // Helm remembers the option.
    bash("helm upgrade web ./chart -n shop");
    controllers.wait_until("the change is rolled out", || {
        bash("kubectl get replicasets -n shop -o jsonpath={..image}").text().contains("web:3")
    });
    bash(&format!("helm rollback web 1 -n shop {option}"));
    assert_eq!(object("configmaps/chart")["data"], json!({"revision": "1", "first": "only"}));
}
