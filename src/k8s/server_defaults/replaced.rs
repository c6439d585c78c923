//! The fields that a manifest inherits from the object that it replaces: those that the server or a
//! controller has assigned, and those that cannot be changed.
//!
//! This applies only to manifests, which have no UID. A field that is deleted from a stored object
//! stays deleted: removing a finalizer or the `claimRef` of a volume is a common repair.

use super::created::add_stored_version;
use crate::k8s::convert::convert;
use crate::k8s::custom_resources::is_same;
use crate::k8s::object::built_in_kind;
use crate::k8s::schema::Schema;
use crate::value::object::{Node, Value};

/// The prefixes of the annotations in which Kubernetes' controllers and Helm keep state.
const STATE_ANNOTATIONS: [&str; 11] = [
    "batch.kubernetes.io/",
    "csi.volume.kubernetes.io/",
    "deployment.kubernetes.io/",
    "deprecated.daemonset.template.generation",
    "kubernetes.io/service-account.",
    "meta.helm.sh/",
    "node.alpha.kubernetes.io/",
    "pv.kubernetes.io/",
    "volume.beta.kubernetes.io/",
    "volume.kubernetes.io/",
    "volumes.kubernetes.io/",
];

/// Returns the paths of the assigned and immutable fields of a built-in kind, separated by spaces.
/// Services and the selector of a Job have their own rules.
fn kept_fields(kind: &str) -> &'static str {
    match kind {
        "CertificateSigningRequest" => "spec.username spec.uid spec.groups spec.extra",
        "ConfigMap" => "immutable",
        "DaemonSet" => "spec.selector",
        // An autoscaler may own the number of replicas.
        "Deployment" | "ReplicaSet" => "spec.selector spec.replicas",
        "Ingress" => "spec.ingressClassName",
        "Job" => "spec.completions spec.completionMode spec.managedBy",
        "Namespace" => "spec.finalizers",
        "Node" => "spec.podCIDR spec.podCIDRs spec.providerID",
        "PersistentVolume" => "spec.claimRef spec.nodeAffinity spec.volumeMode",
        "PersistentVolumeClaim" => {
            "spec.volumeName spec.storageClassName spec.volumeMode spec.selector spec.dataSource \
             spec.dataSourceRef spec.volumeAttributesClassName"
        }
        "ReplicationController" => "spec.replicas",
        "Route" => "spec.host",
        "Secret" => "type immutable",
        "ServiceAccount" => "secrets",
        "StatefulSet" => {
            "spec.selector spec.replicas spec.podManagementPolicy spec.volumeClaimTemplates"
        }
        "StorageClass" => "parameters reclaimPolicy volumeBindingMode",
        _ => "",
    }
}

/// Gives `manifest` the fields of `old` that it omits and that an update would keep.
pub fn inherit(manifest: &mut Node, old: &Node) {
    inherit_metadata(manifest, old);
    let kind = &*built_in_kind(manifest).to_owned();
    // Fields of another API version may have another shape.
    let converted = convert(Schema::get(), old, manifest.text_at(&["apiVersion"]));
    if let Some(old) = &converted {
        for path in kept_fields(kind).split_whitespace() {
            keep_field(manifest, old, &path.split('.').collect::<Vec<_>>());
        }
        inherit_bindings(manifest, old, kind);
        // The status of a terminating object would contradict the manifest, which revives it. A Pod
        // without a status is refused, since its spec lacks what admission has added.
        let is_terminating = !old.text_at(&["metadata", "deletionTimestamp"]).is_empty();
        if let Some(status) = old.get("status")
            && !(is_terminating && kind == "Namespace")
            && kind != "Pod"
            && manifest.get("status").is_none_or(is_zero)
        {
            manifest.set("status", status.clone());
        }
    }
    if kind == "CustomResourceDefinition" {
        add_stored_version(manifest);
    }
}

/// Raises `metadata.generation` if the manifest changes the desired state, so that controllers do
/// not treat the inherited status as current.
pub fn advance_generation(manifest: &mut Node, old: &Node) {
    let desired_state = |object: &Node| {
        let mut desired = object.clone();
        desired.remove(&["metadata", "status"]);
        desired
    };
    let new_state = desired_state(manifest);
    let old_state = desired_state(old);
    if let Some(Value::Number(generation)) =
        old.at(&["metadata", "generation"]).map(|node| &node.value)
        && let Ok(generation) = generation.parse::<i64>()
        && let Some(next) = generation.checked_add(1)
        && !is_same(&new_state, &old_state)
        && let Some(metadata) = manifest.get_mut("metadata")
    {
        metadata.set("generation", Node::new(Value::Number(next.to_string())));
    }
}

fn keep_field(manifest: &mut Node, old: &Node, path: &[&str]) {
    if let Some(value) = old.at(path) {
        manifest.set_missing(path, value);
    }
}

fn inherit_metadata(manifest: &mut Node, old: &Node) {
    keep_field(manifest, old, &["metadata", "finalizers"]);
    keep_field(manifest, old, &["metadata", "ownerReferences"]);
    let annotations = old.at(&["metadata", "annotations"]).and_then(Node::members);
    for annotation in annotations.unwrap_or_default() {
        let name = &*annotation.name;
        if STATE_ANNOTATIONS
            .iter()
            .any(|prefix| name.starts_with(prefix))
        {
            keep_field(manifest, old, &["metadata", "annotations", name]);
        }
    }
    // Helm adds this label with its annotations, and needs all three to recognize its object.
    let managed_by = ["metadata", "labels", "app.kubernetes.io/managed-by"];
    if old.text_at(&managed_by) == "Helm" {
        keep_field(manifest, old, &managed_by);
    }
}

/// Keeps the field managers, as kube-apiserver does for an update that names none. Without them,
/// the next server-side apply conflicts with the manager `before-first-apply`.
pub fn keep_managed_fields(written: &mut Node, old: &Node) {
    let path = ["metadata", "managedFields"];
    if written.items_at(&path).is_empty()
        && let Some(managers) = old.at(&path)
        && let Some(metadata) = written.get_mut("metadata")
    {
        metadata.set("managedFields", managers.clone());
    }
}

/// Keeps the fields that tie an object to another one, if the manifest does not loosen that tie.
fn inherit_bindings(manifest: &mut Node, old: &Node, kind: &str) {
    let is_unchanged = |path: &[&str]| manifest.text_at(path) == old.text_at(path);
    let claim = |field| ["spec", "claimRef", field];
    match kind {
        "PersistentVolume" if is_unchanged(&claim("name")) && is_unchanged(&claim("namespace")) => {
            keep_field(manifest, old, &claim("uid"));
        }
        "Secret" if old.text_at(&["type"]) == "kubernetes.io/service-account-token" => {
            keep_field(manifest, old, &["data"]);
        }
        _ => {}
    }
}

/// Returns true for the value that an omitted struct has after a round trip through protobuf.
fn is_zero(node: &Node) -> bool {
    match &node.value {
        Value::Null => true,
        Value::Bool(value) => !value,
        Value::Number(number) => number == "0",
        Value::Text(text) | Value::Plain(text) => text.is_empty(),
        Value::List(items) => items.is_empty(),
        Value::Map(members) => members.iter().all(|member| is_zero(&member.node)),
    }
}
