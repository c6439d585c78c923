//! Objects that are stored in another version than the one that a client asks for, and custom
//! resources.

use serde_json::{Value, json};

use super::client::{Shell, TABLE};
use super::{data_dir_with, encode_object};
use crate::common::TempDir;

fn api_service(name: &str) -> Vec<u8> {
    encode_object(&format!(
        r"
apiVersion: apiregistration.k8s.io/v1beta1
kind: APIService
metadata: {{name: {name}}}
"
    ))
}

fn autoscaler(name: &str, version: &str, field: &str) -> Vec<u8> {
    encode_object(&format!(
        r"
apiVersion: autoscaling/{version}
kind: HorizontalPodAutoscaler
metadata: {{name: {name}, namespace: shop}}
spec: {{maxReplicas: 3, {field}}}
"
    ))
}

/// Returns the versions that a group is offered in, the preferred one first.
fn offered_versions(shell: &Shell, group: &str) -> Vec<Value> {
    let group = shell.get(&format!("/apis/{group}"));
    assert_eq!(group["preferredVersion"], group["versions"][0]);
    group["versions"].as_array().unwrap().iter().map(|version| version["version"].clone()).collect()
}

// Proves K49.
#[test]
fn a_built_in_object_is_converted_only_if_no_field_is_lost() {
    let dir = TempDir::new("shell-versions");
    let old = autoscaler("old", "v1", "targetCPUUtilizationPercentage: 70");
    let new = autoscaler("new", "v2", "metrics: [{type: Resource}]");
    let cron_job = "{apiVersion: batch/v1beta1, kind: CronJob, spec: {schedule: '@daily'}}";
    let values = [
        ("apiregistration.k8s.io/apiservices/v1.autoscaling", api_service("v1.autoscaling")),
        ("apiregistration.k8s.io/apiservices/v2.autoscaling", api_service("v2.autoscaling")),
        ("apiregistration.k8s.io/apiservices/v1.batch", api_service("v1.batch")),
        ("cronjobs/shop/report", encode_object(cron_job)),
        ("horizontalpodautoscalers/shop/old", old),
        ("horizontalpodautoscalers/shop/new", new),
    ];
    let data = data_dir_with(&dir, &values);

    // Revision 6 is the fifth put. With only the old object, kubectl must not prefer v2.
    assert_eq!(offered_versions(&Shell::start(&data, &["--revision", "6"]), "autoscaling"), ["v1"]);
    let shell = Shell::start(&data, &[]);
    assert_eq!(offered_versions(&shell, "batch"), ["v1"]);
    let report = shell.get("/apis/batch/v1/namespaces/shop/cronjobs/report");
    assert_eq!(report["apiVersion"], "batch/v1");
    assert_eq!(report["spec"]["schedule"], "@daily");

    assert_eq!(offered_versions(&shell, "autoscaling"), ["v2", "v1"]);
    let path =
        |version| format!("/apis/autoscaling/{version}/namespaces/shop/horizontalpodautoscalers");
    let response = shell.request(&path("v2"), &[]);
    assert!(
        response.headers.contains("warning: 299 - \"some objects are served as autoscaling/v1")
    );
    let list = response.expect(200);
    assert_eq!(list["items"][0]["apiVersion"], "autoscaling/v2");
    assert_eq!(list["items"][1]["apiVersion"], "autoscaling/v1");
    let message = shell.error(&format!("{}/old", path("v2")), 406);
    assert!(
        message.ends_with("get horizontalpodautoscalers.v1.autoscaling old -n shop"),
        "{message}"
    );
    assert_eq!(shell.get(&format!("{}/old", path("v1"))), list["items"][1]);
}

fn definition(kind: &str, strategy: &str) -> Vec<u8> {
    let plural = format!("{}s", kind.to_lowercase());
    encode_object(&format!(
        r#"
apiVersion: apiextensions.k8s.io/v1beta1
kind: CustomResourceDefinition
metadata: {{name: {plural}.{plural}.example}}
spec:
  group: {plural}.example
  scope: Cluster
  names: {{plural: {plural}, kind: {kind}, shortNames: [x], categories: [all]}}
  conversion: {{strategy: {strategy}}}
  versions:
  - {{name: v1, served: true, storage: true}}
  - {{name: v2, served: true}}
  - {{name: v3, served: false}}
  additionalPrinterColumns:
  - {{name: Ready, type: string, JSONPath: '.conditions[?(@.type=="Ready")].status'}}
  - {{name: Size, type: integer, JSONPath: .size, priority: 1}}
  - {{name: Missing, type: boolean, JSONPath: .size}}
  - {{name: Odd, type: string, JSONPath: ..size}}
"#
    ))
}

fn custom_resource(kind: &str) -> Vec<u8> {
    encode_object(&format!(
        r"
apiVersion: {}s.example/v1
kind: {kind}
metadata: {{name: a}}
size: 3
conditions: [{{type: Synced, status: 'False'}}, {{type: Ready, status: 'True'}}]
",
        kind.to_lowercase()
    ))
}

// Proves K49, K46.
#[test]
fn custom_resources_have_the_names_versions_and_columns_of_their_crd() {
    let dir = TempDir::new("shell-custom");
    let key =
        |name| format!("apiextensions.k8s.io/customresourcedefinitions/{name}.{name}.example");
    let values = [
        // A kind with the name of a built-in one.
        (&*key("nodes"), definition("Node", "None")),
        ("nodes.example/nodes/a", custom_resource("Node")),
        (&*key("hooks"), definition("Hook", "Webhook")),
        ("hooks.example/hooks/a", custom_resource("Hook")),
        ("orphans.example/orphans/a", custom_resource("Orphan")),
    ];
    let shell = Shell::start(&data_dir_with(&dir, &values), &[]);
    assert_eq!(offered_versions(&shell, "nodes.example"), ["v2", "v1"]);
    assert_eq!(
        shell.get("/apis/nodes.example/v2")["resources"],
        json!([{"name": "nodes", "singularName": "node", "namespaced": false, "kind": "Node",
                "verbs": ["get", "list", "watch"], "shortNames": ["x"], "categories": ["all"]}])
    );
    assert_eq!(shell.get("/apis/nodes.example/v2/nodes/a")["apiVersion"], "nodes.example/v2");
    let table = shell.request("/apis/nodes.example/v2/nodes/a", &[TABLE]).expect(200);
    assert_eq!(table["rows"][0]["cells"], json!(["a", "True", 3, null, "<unsupported JSONPath>"]));
    assert_eq!(table["rows"][0]["object"]["kind"], "PartialObjectMetadata");
    assert_eq!(table["columnDefinitions"][2]["priority"], 1);
    assert!(shell.names("/api/v1/nodes").is_empty());

    // Only the webhook could produce v2.
    assert_eq!(offered_versions(&shell, "hooks.example"), ["v1"]);
    shell.error("/apis/hooks.example/v2/hooks/a", 404);
    assert_eq!(shell.names("/apis/orphans.example/v1/orphans"), ["a"]);
}
