//! An object as one would write it: without what the server sets, to be given to `kubectl apply`.

use std::fmt;

use super::convert::{convert, join, rank, split};
use super::format::protobuf_decode::UNKNOWN;
use super::format::yaml_write;
use super::node::{Member, Node, Value};
pub use super::object::read;
use super::schema::Schema;

/// Members of `metadata` that only the server sets. Owners are named by the uid that they had,
/// which no object of another cluster has: the garbage collector would delete what names them.
const METADATA: [&str; 10] = [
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

/// Annotations that the server, kubectl and controllers keep their own state in.
const ANNOTATIONS: [&str; 6] = [
    "kubernetes.io/service-account.uid",
    "kubectl.kubernetes.io/last-applied-configuration",
    "deployment.kubernetes.io/revision",
    "pv.kubernetes.io/bind-completed",
    "pv.kubernetes.io/bound-by-controller",
    "control-plane.alpha.kubernetes.io/leader",
];

/// Labels by which a Job's controller finds its pods, made from the Job's uid.
const JOB_LABELS: [&str; 4] = [
    "controller-uid",
    "job-name",
    "batch.kubernetes.io/controller-uid",
    "batch.kubernetes.io/job-name",
];

/// Why an object could not be applied as it was.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum NotApplicable {
    /// It has fields that are not known here.
    UnknownFields,
    /// It is stored in this version, which is not served, and no other one has all of its fields.
    NotServed(String),
}

impl fmt::Display for NotApplicable {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            NotApplicable::UnknownFields => f.write_str("it has fields that boltfs does not know"),
            NotApplicable::NotServed(version) => {
                write!(
                    f,
                    "it is stored as {version}, which the server does not serve"
                )
            }
        }
    }
}

/// A stored object as [`applied`] leaves it, as YAML; `None` for any other value. One that is
/// hindered is a document that says why, and that kubectl refuses with the name of its file.
pub fn shown(value: &[u8]) -> Option<Vec<u8>> {
    let object = applied(read(value)?, None).unwrap_or_else(|why| {
        let why = format!("{why}; -o k8s=yaml shows it as it is stored");
        Node::new(Value::Map(vec![Member::new("leftOut", Node::text(why))]))
    });
    Some(yaml_write::write(&object).into_bytes())
}

/// The object without what the server sets, in a version that is served. `served` are those of its
/// kind, the best first, where that is known. Else the object itself tells which ones its clients
/// have used.
///
/// # Errors
/// Why it would not be the same object any more.
pub fn applied(object: Node, served: Option<&[&str]>) -> Result<Node, NotApplicable> {
    if has_unknown(&object) {
        return Err(NotApplicable::UnknownFields);
    }
    let stored = object.text_at(&["apiVersion"]).to_owned();
    let (group, version) = split(&stored);
    let mut versions: Vec<&str> = match served {
        Some(served) => served.to_vec(),
        None => {
            let used = object.items_at(&["metadata", "managedFields"]).iter();
            let used = used.map(|entry| split(entry.text_at(&["apiVersion"])));
            let used = used
                .filter(|(of, _)| *of == group)
                .map(|(_, version)| version);
            used.chain([version]).collect()
        }
    };
    if served.is_some_and(|served| served.contains(&version)) {
        versions = vec![version];
    }
    if object.text_at(&["kind"]) == "CustomResourceDefinition" {
        versions.push("v1");
    }
    versions.sort_by_key(|version| std::cmp::Reverse(rank(version)));
    let mut converted = versions
        .iter()
        .filter_map(|version| convert(Schema::get(), &object, &join(group, version)));
    let converted = converted.next();
    converted
        .map(strip)
        .ok_or_else(|| NotApplicable::NotServed(stored.clone()))
}

/// The object without what the server sets.
pub fn strip(mut object: Node) -> Node {
    let kind = object.text_at(&["kind"]).to_owned();
    object.remove(&["status"]);
    if let Some(metadata) = object.get_mut("metadata") {
        metadata.remove(&METADATA);
        if let Some(annotations) = metadata.get_mut("annotations") {
            annotations.remove(&ANNOTATIONS);
        }
        drop_if_empty(metadata, "annotations");
    }
    // The cluster makes a new token, for the account that it has.
    if object.text_at(&["type"]) == "kubernetes.io/service-account-token" {
        object.remove(&["data"]);
    }
    if let Some(spec) = object.get_mut("spec") {
        strip_spec(&kind, spec);
    }
    drop_if_empty(&mut object, "spec");
    object
}

/// What the server assigns in the `spec` of some kinds.
fn strip_spec(kind: &str, spec: &mut Node) {
    match kind {
        "Service" => {
            let address = spec.get("clusterIP").and_then(Node::as_text);
            // A service without an address is meant to have none.
            if address != Some("None") {
                spec.remove(&["clusterIP", "clusterIPs"]);
            }
            spec.remove(&["healthCheckNodePort"]);
        }
        "Pod" => spec.remove(&["nodeName"]),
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
    // Templates have metadata of their own, with a time that is never set.
    for template in ["template", "jobTemplate"] {
        if let Some(template) = spec.get_mut(template) {
            if let Some(metadata) = template.get_mut("metadata") {
                metadata.remove(&["creationTimestamp"]);
            }
            drop_if_empty(template, "metadata");
            if let Some(inner) = template.get_mut("spec") {
                strip_spec("", inner);
            }
        }
    }
}

fn drop_if_empty(node: &mut Node, name: &str) {
    let is_empty = node
        .get(name)
        .is_some_and(|node| node.value == Value::Map(Vec::new()));
    if is_empty {
        node.remove(&[name]);
    }
}

/// Whether it has what the table does not know, at any depth.
fn has_unknown(node: &Node) -> bool {
    match &node.value {
        Value::Map(members) => members
            .iter()
            .any(|member| member.name == UNKNOWN || has_unknown(&member.node)),
        Value::List(items) => items.iter().any(has_unknown),
        _ => false,
    }
}
