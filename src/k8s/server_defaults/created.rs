//! The fields that kube-apiserver sets when it creates an object.
//!
//! Ordinary defaults, such as `replicas: 1`, are not among them: the server applies those whenever
//! it reads an object from etcd.

use crate::k8s::object::built_in_kind;
use crate::value::object::{Node, Value};

/// The built-in kinds that start with `metadata.generation: 1`, as custom resources do.
const WITH_GENERATION: [&str; 14] = [
    "CronJob",
    "CustomResourceDefinition",
    "DaemonSet",
    "Deployment",
    "EndpointSlice",
    "Ingress",
    "Job",
    "MutatingWebhookConfiguration",
    "NetworkPolicy",
    "PodDisruptionBudget",
    "ReplicaSet",
    "ReplicationController",
    "StatefulSet",
    "ValidatingWebhookConfiguration",
];

/// Completes a new object. A manifest has never been stored by a server.
pub fn complete(object: &mut Node, is_manifest: bool) {
    let kind = &*built_in_kind(object).to_owned();
    // A controller ignores an object whose generation equals its observedGeneration, which is 0.
    if is_manifest && (kind.is_empty() || WITH_GENERATION.contains(&kind)) {
        let first = Node::new(Value::Number("1".to_owned()));
        object.set_missing(&["metadata", "generation"], &first);
    }
    match kind {
        // Without this finalizer, the namespace would be deleted before its objects.
        "Namespace" => {
            let finalizers = Node::new(Value::List(vec![Node::text("kubernetes")]));
            object.set_missing(&["spec", "finalizers"], &finalizers);
        }
        "CustomResourceDefinition" => add_stored_version(object),
        _ => {}
    }
}

/// Adds the storage version of a CustomResourceDefinition to `status.storedVersions`.
pub fn add_stored_version(definition: &mut Node) {
    let is_true = |node: &Node| node.value == Value::Bool(true);
    let storage = definition
        .items_at(&["spec", "versions"])
        .iter()
        .find(|version| version.get("storage").is_some_and(is_true));
    let name = match storage {
        Some(version) => version.text_at(&["name"]),
        None => definition.text_at(&["spec", "version"]),
    };
    let mut stored = definition.items_at(&["status", "storedVersions"]).to_vec();
    if name.is_empty() || stored.iter().any(|known| known.as_text() == Some(name)) {
        return;
    }
    stored.push(Node::text(name));
    if let Some(status) = definition.map_at(&["status"]) {
        status.set("storedVersions", Node::new(Value::List(stored)));
    }
}
