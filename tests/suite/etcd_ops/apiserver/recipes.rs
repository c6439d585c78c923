//! The kubectl and etcdctl recipes of docs/etcd/kubernetes.md, run as they are written.

use super::server::{await_widgets, start_new};
use super::{EVERY_KIND, all_objects};
use crate::common::TempDir;
use crate::common::case::Case;

const PAGE: &str = include_str!("../../../../docs/etcd/kubernetes.md");
const APP: &str = "/registry/configmaps/shop/app";

/// Returns the first inline code, or line of a code block, that begins with `start`.
#[track_caller]
fn command_in(page: &str, start: &str) -> String {
    let mut commands = Vec::new();
    for (index, part) in page.split("```").enumerate() {
        if index % 2 == 1 {
            commands.extend(part.lines().map(|line| line.trim_start_matches("$ ").to_owned()));
        } else {
            commands.extend(part.split('`').skip(1).step_by(2).map(|code| code.replace('\n', " ")));
        }
    }
    let command = commands.into_iter().find(|command| command.starts_with(start));
    command.unwrap_or_else(|| panic!("the page has no {start}"))
}

#[track_caller]
pub(super) fn recipe(start: &str) -> String {
    command_in(PAGE, start)
}

/// Returns the revision before the deletion of the namespace `shop`, from a list of incidents.
#[track_caller]
pub(super) fn revision_before_deletion(incidents: &str) -> String {
    let (_, incident) = incidents.split_once("namespace/shop").expect(incidents);
    let (_, revision) = incident.lines().find_map(|line| line.split_once("--revision ")).unwrap();
    revision.to_owned()
}

// Proves K4, K3, K140.
#[test]
#[ignore = "needs a kube-apiserver: scripts/test-kubernetes"]
fn the_recipes_apply_a_lost_cluster_to_a_running_one() {
    let dir = TempDir::new("apiserver-recipes");
    let lost = &EVERY_KIND.objects;
    std::fs::write(dir.join("db"), &EVERY_KIND.snapshot).unwrap();
    let live = start_new(&dir, "living");
    let bash = |line: &str| live.bash(dir.path(), line).expect_success().text();

    // Custom resources fail until the server has their definitions, and the output explains that.
    let cluster = recipe("boltfs etcd get db --apply");
    let first = live.bash(dir.path(), &cluster).expect_failure();
    assert!(first.stderr.contains("apply this twice"), "{first}");
    await_widgets(&live);
    bash(&cluster);
    let namespace = recipe("boltfs etcd get db --namespace shop");
    bash(&namespace);
    // In Kubernetes 1.17, each server-side apply raises the generation of a custom resource.
    let diff = "KUBECTL_EXTERNAL_DIFF='diff -u -N -Igeneration' kubectl diff";
    bash(&namespace.replace("kubectl apply", diff));
    let applied = all_objects(&live);
    for (path, object) in lost.iter().filter(|(path, _)| path.contains("/shop/")) {
        // Only objects that a controller recreates are missing.
        let found = applied.get(path).unwrap_or_else(|| panic!("{path} was not applied"));
        assert_eq!(found["data"], object["data"], "{path}");
    }

    // The files of a mount have the same manifests.
    let mount = recipe("boltfs -r -o k8s=apply db mnt");
    let apply = recipe("kubectl apply --server-side --field-manager=boltfs -R -f");
    let files = "mnt/.etcd/registry/configmaps/shop";
    bash(&format!("mkdir mnt; {mount} && {apply} {files} && kubectl diff -R -f {files}"));
    bash("boltfs umount mnt");

    let decode = recipe("etcdctl get KEY | boltfs etcd decode").replace("KEY", APP);
    let encode = recipe("boltfs etcd encode f | etcdctl put KEY").replace("KEY", APP);
    bash(&format!("{decode} && sed -i s/10.0.0.99/10.0.0.11/ f && {encode}"));
    let app = bash("kubectl get configmap app -n shop -o yaml");
    assert!(app.contains("10.0.0.11") && !app.contains("10.0.0.99"), "{app}");
}

#[test]
#[ignore = "needs a kube-apiserver: scripts/test-kubernetes"]
fn a_deleted_namespace_comes_back_while_the_cluster_runs() {
    let dir = TempDir::new("apiserver-online");
    let live = start_new(&dir, "living");
    let bash =
        |line: &str| live.bash(dir.path(), &format!("set -e; {line}")).expect_success().text();
    // No controller runs, so the last two commands do the work of the namespace controller.
    bash(
        r#"for name in shop other; do
             kubectl create namespace $name
             kubectl create configmap app -n $name --from-literal=state=old
         done
         kubectl delete namespace shop --wait=false
         kubectl delete configmap app -n shop
         kubectl get namespace shop -o json | jq '.spec.finalizers = []' |
             kubectl replace --raw /api/v1/namespaces/shop/finalize -f -"#,
    );
    bash("kubectl delete namespace shop --ignore-not-found");
    bash(&recipe("etcdctl snapshot save s.db"));
    bash(r#"kubectl patch configmap app -n other -p '{"data": {"state": "later"}}'"#);

    let revision = revision_before_deletion(&bash(&recipe("boltfs etcd undelete s.db")));
    let apply = recipe("boltfs etcd get s.db --revision N");
    bash(&apply.replace(" N ", &format!(" {revision} ")).replace("NS", "shop"));
    for (namespace, state) in [("shop", "old"), ("other", "later")] {
        let app = live.object(&format!("/api/v1/namespaces/{namespace}/configmaps/app"));
        assert_eq!(app["data"]["state"], state);
    }
    assert_eq!(live.object("/api/v1/namespaces/shop")["status"]["phase"], "Active");
}

#[test]
#[ignore = "needs a kube-apiserver: scripts/test-kubernetes"]
fn an_object_with_duplicate_entries_keeps_its_scale_after_the_next_apply() {
    const DEPLOYMENT: &str = "
apiVersion: apps/v1
kind: Deployment
metadata: {name: web, namespace: default}
spec:
  selector: {matchLabels: {app: web}}
  template:
    metadata: {labels: {app: web}}
    spec:
      containers:
      - {name: web, image: web, env: [{name: A, value: a}, {name: A, value: b}]}
";
    let dir = TempDir::new("apiserver-duplicates");
    let live = start_new(&dir, "living");
    let bash = |line: &str| live.bash(dir.path(), line).expect_success();
    let deploy = || live.kubectl_with_manifests(&["apply"], DEPLOYMENT).expect_success();
    deploy();
    bash("kubectl scale deployment web --replicas 4");
    bash(&recipe("etcdctl snapshot save s.db"));
    bash("kubectl delete deployment web");

    let create = recipe("kubectl annotate --local");
    bash(&format!("boltfs etcd get s.db deploy/web -n default --apply | {create}"));
    deploy();
    let web = live.object("/apis/apps/v1/namespaces/default/deployments/web");
    assert_eq!(web["spec"]["replicas"], 4);
}

#[test]
#[ignore = "needs kubectl: scripts/test-kubernetes"]
fn the_first_kubectl_example_of_each_page_shows_an_object_of_the_sample() {
    let case = Case::cluster();
    for page in [include_str!("../../../../README.md"), PAGE] {
        let example = command_in(page, "boltfs etcd shell db -- kubectl");
        let output = case.sh_ok(&format!("HOME=$PWD {example}"));
        assert!(output.text().contains("web"), "{output}");
    }
}
