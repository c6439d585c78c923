//! An object as a manifest for `kubectl apply`: without the fields that kube-apiserver sets.

use std::fmt;

use super::convert::{convert, join_api_version, split_api_version, version_priority};
use super::field_managers::{LAST_APPLIED, is_set_by_client};
use super::format::protobuf_decode::UNKNOWN;
use super::format::yaml_write;
use super::object::built_in_kind;
pub use super::object::read;
use super::schema::Schema;
use super::service;
use crate::value::object::{MapMember, Node, Value, json};

/// Fields of `metadata` that only the server sets. Owner references contain UIDs that do not exist
/// in another cluster, so the garbage collector would delete the object there.
const SERVER_METADATA: [&str; 10] = [
    "uid",
    "resourceVersion",
    "creationTimestamp",
    "generation",
    "managedFields",
    "selfLink",
    "deletionTimestamp",
    "deletionGracePeriodSeconds",
    "ownerReferences",
    "clusterName",
];

/// Annotations that the server and controllers keep their own state in.
const STATE_ANNOTATIONS: [&str; 5] = [
    "kubernetes.io/service-account.uid",
    "deployment.kubernetes.io/revision",
    "pv.kubernetes.io/bind-completed",
    "pv.kubernetes.io/bound-by-controller",
    "control-plane.alpha.kubernetes.io/leader",
];

/// The kinds whose manifests lose the last applied configuration. A server-side apply with kubectl's
/// default field manager replaces that annotation by the whole manifest. The next client-side apply
/// would then remove what the cluster has added: it would unbind a volume, or fail.
const WITHOUT_LAST_APPLIED: [&str; 3] = ["PersistentVolume", "PersistentVolumeClaim", "Pod"];

/// Labels by which the Job controller finds its pods. They are derived from the Job's UID.
const JOB_LABELS: [&str; 4] = [
    "controller-uid",
    "job-name",
    "batch.kubernetes.io/controller-uid",
    "batch.kubernetes.io/job-name",
];

/// The reason why an object cannot be applied unchanged.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum NotApplicable {
    /// The object has fields that the schema does not know.
    UnknownFields,
    /// The object is stored in this version, which is not served, and no served version has all of
    /// its fields.
    NotServed(String),
}

impl fmt::Display for NotApplicable {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            NotApplicable::UnknownFields => f.write_str("it has fields that boltfs does not know"),
            NotApplicable::NotServed(version) => {
                write!(f, "it is stored as {version}, which the server does not serve")
            }
        }
    }
}

/// Returns the result of [`to_manifest`] as YAML, or `None` if the value is not an object.
/// An object that cannot be applied, or would run again, becomes a document that gives the reason;
/// kubectl rejects that document and names its file.
pub fn render(value: &[u8]) -> Option<Vec<u8>> {
    let object = read(value)?;
    let manifest = if has_finished(&object) {
        Err("it has finished, and would run again".to_owned())
    } else {
        to_manifest(object, None).map_err(|why| why.to_string())
    };
    let manifest = manifest.unwrap_or_else(|why| {
        let why = format!("{why}; -o k8s=yaml shows it as it is stored");
        Node::new(Value::Map(vec![MapMember::new("leftOut", Node::text(why))]))
    });
    Some(yaml_write::write(&manifest).into_bytes())
}

/// Returns true for a Job or a Pod that has succeeded or failed. A manifest has no status, so such
/// an object runs again when it is applied.
pub fn has_finished(object: &Node) -> bool {
    // The last two conditions come first, while the Job's Pods are still terminating.
    const FINAL: [&str; 4] = ["Complete", "Failed", "SuccessCriteriaMet", "FailureTarget"];
    let is_final = |condition: &Node| {
        FINAL.contains(&condition.text_at(&["type"])) && condition.text_at(&["status"]) == "True"
    };
    match built_in_kind(object) {
        "Job" => object.items_at(&["status", "conditions"]).iter().any(is_final),
        "Pod" => matches!(object.text_at(&["status", "phase"]), "Succeeded" | "Failed"),
        _ => false,
    }
}

/// Returns true if only `kubectl apply --server-side` accepts the manifest. Without that option,
/// kubectl copies the whole manifest into an annotation.
pub fn needs_server_side(manifest: &Node) -> bool {
    // kube-apiserver's limit for all annotations of an object, less a margin for those that
    // kubectl and controllers add.
    const MAX_ANNOTATION_BYTES: usize = 255 * 1024;
    let mut manifest = manifest.clone();
    let mut text = String::new();
    if let Some(annotations) = manifest.get_mut("metadata").and_then(|m| m.get_mut("annotations")) {
        // kubectl replaces this annotation.
        annotations.remove(&[LAST_APPLIED]);
        json::write(&mut text, annotations);
    }
    json::write(&mut text, &manifest);
    text.len() > MAX_ANNOTATION_BYTES
}

/// Converts the object to a served version and removes the fields that the server sets. `served`
/// lists the served versions of its kind, the preferred one first. If those are not known, the
/// versions in the object's `managedFields` are used.
///
/// # Errors
/// The conversion would lose fields.
pub fn to_manifest(object: Node, served: Option<&[&str]>) -> Result<Node, NotApplicable> {
    let stored_version = object.text_at(&["apiVersion"]).to_owned();
    let (group, version) = split_api_version(&stored_version);
    let mut versions: Vec<&str> = match served {
        Some(served) if served.contains(&version) => vec![version],
        Some(served) => served.to_vec(),
        None => object
            .items_at(&["metadata", "managedFields"])
            .iter()
            .map(|entry| split_api_version(entry.text_at(&["apiVersion"])))
            .filter(|(used_group, _)| *used_group == group)
            .map(|(_, version)| version)
            .chain([version])
            .collect(),
    };
    if built_in_kind(&object) == "CustomResourceDefinition" {
        versions.push("v1");
    }
    versions.sort_by_key(|version| std::cmp::Reverse(version_priority(version)));
    let api_versions: Vec<_> =
        versions.iter().map(|version| join_api_version(group, version)).collect();

    // Only the fields that the manifest contains can keep it from being applied.
    let manifest = strip(object);
    if has_unknown_fields(&manifest) {
        return Err(NotApplicable::UnknownFields);
    }
    let converted = api_versions.iter().find_map(|to| convert(Schema::get(), &manifest, to));
    converted.ok_or(NotApplicable::NotServed(stored_version))
}

/// Removes the fields that the server sets.
pub fn strip(mut object: Node) -> Node {
    let kind = built_in_kind(&object).to_owned();
    let assigned = assigned_fields(&object);
    object.remove(&["status"]);
    if let Some(metadata) = object.get_mut("metadata") {
        metadata.remove(&SERVER_METADATA);
        if let Some(annotations) = metadata.get_mut("annotations") {
            annotations.remove(&STATE_ANNOTATIONS);
            if WITHOUT_LAST_APPLIED.contains(&&*kind) {
                annotations.remove(&[LAST_APPLIED]);
            }
        }
        drop_if_empty(metadata, "annotations");
    }
    // The server assigns nothing in the content of a custom resource.
    if kind.is_empty() {
        return object;
    }
    // The token controller issues a new token for the service account of the target cluster.
    if kind == "Secret" && object.text_at(&["type"]) == "kubernetes.io/service-account-token" {
        object.remove(&["data"]);
    }
    if let Some(spec) = object.get_mut("spec") {
        spec.remove(&assigned);
        strip_spec(&kind, spec);
    }
    drop_if_empty(&mut object, "spec");
    object
}

/// Returns the fields of `spec` that a client may choose, but has left to the cluster.
///
/// A field counts as chosen if `managedFields` or the last applied configuration shows that a
/// client has set it.
fn assigned_fields(object: &Node) -> Vec<&'static str> {
    let groups: &[&[&'static str]] = match built_in_kind(object) {
        // A headless service must stay headless.
        "Service" if service::cluster_ip(object) == "None" => &[],
        "Service" => &[&["clusterIP", "clusterIPs"], &["healthCheckNodePort"]],
        "Pod" => &[&["nodeName"]],
        _ => &[],
    };
    let is_chosen = |group: &[&str]| group.iter().any(|field| is_set_by_client(object, field));
    groups.iter().filter(|group| !is_chosen(group)).flat_map(|group| *group).copied().collect()
}

/// Returns the cluster IP or the node that a manifest asks for, as text: `cluster IP 10.0.0.10`.
pub fn chosen_place(manifest: &Node) -> Option<String> {
    match (built_in_kind(manifest), manifest.text_at(&["spec", "nodeName"])) {
        ("Service", _) => service::addresses(manifest).next().map(|ip| format!("cluster IP {ip}")),
        ("Pod", node) if !node.is_empty() => Some(format!("node {node}")),
        _ => None,
    }
}

/// Removes the fields that only the server sets in the `spec` of some kinds.
fn strip_spec(kind: &str, spec: &mut Node) {
    match kind {
        "StatefulSet" => {
            for claim in spec.items_mut("volumeClaimTemplates") {
                claim.remove(&["status"]);
            }
        }
        // `kubectl debug` adds these containers, and a new Pod may have none.
        "Pod" => spec.remove(&["ephemeralContainers"]),
        "PersistentVolume" => {
            if let Some(claim) = spec.get_mut("claimRef") {
                claim.remove(&["uid", "resourceVersion"]);
            }
        }
        "Job" => {
            let manual = spec.get("manualSelector").map(|node| &node.value);
            if manual != Some(&Value::Bool(true)) {
                spec.remove(&["selector"]);
                let template = spec.get_mut("template");
                let metadata = template.and_then(|template| template.get_mut("metadata"));
                if let Some(labels) = metadata.and_then(|metadata| metadata.get_mut("labels")) {
                    labels.remove(&JOB_LABELS);
                }
            }
        }
        _ => {}
    }
    strip_templates(spec);
}

/// Removes the creationTimestamp, which is never set, from the templates in `spec` at any depth.
fn strip_templates(spec: &mut Node) {
    for template in ["template", "jobTemplate"] {
        if let Some(template) = spec.get_mut(template) {
            if let Some(metadata) = template.get_mut("metadata") {
                metadata.remove(&["creationTimestamp"]);
            }
            drop_if_empty(template, "metadata");
            if let Some(inner) = template.get_mut("spec") {
                strip_templates(inner);
            }
        }
    }
}

fn drop_if_empty(node: &mut Node, name: &str) {
    let is_empty = node.get(name).is_some_and(|node| node.value == Value::Map(Vec::new()));
    if is_empty {
        node.remove(&[name]);
    }
}

/// Returns true if `node` has unknown fields at any depth.
fn has_unknown_fields(node: &Node) -> bool {
    match &node.value {
        Value::Map(members) => {
            members.iter().any(|member| member.name == UNKNOWN || has_unknown_fields(&member.node))
        }
        Value::List(items) => items.iter().any(has_unknown_fields),
        _ => false,
    }
}
