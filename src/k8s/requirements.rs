//! The conditions that a written object must meet, because no server completes or rejects it.
//!
//! This is not kube-apiserver's validation. The conditions cover the fields that only a running
//! server can assign, and those without which a controller panics or never works. A value that its
//! key has had before is exempt: the server that stored it had its own version, flags and limits.

use std::fmt;
use std::net::IpAddr;

use super::creation_time::is_from_manifest;
use super::custom_resources::is_same;
use super::object::built_in_kind;
use super::{job, scalar, service};
use crate::value::object::{Node, Value};

/// A condition that an object does not meet.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Unmet {
    /// Only a running server can assign this field.
    Unassigned(String),
    /// A Pod has not passed admission.
    Admission,
    /// This required field is missing.
    Required(String),
    /// The field has a value that the server rejects.
    Invalid {
        /// The path of the field.
        field: String,
        /// The rule that the value breaks.
        rule: &'static str,
    },
    /// This immutable field was changed.
    Immutable(&'static str),
    /// A request for the object, whose value has this many bytes, exceeds `MAX_REQUEST`.
    TooLarge(usize),
}

/// The default of etcd's `--max-request-bytes`: 1.5 MiB.
const MAX_REQUEST: usize = 1536 * 1024;

impl fmt::Display for Unmet {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Unmet::Unassigned(field) => {
                write!(f, "only kube-apiserver can assign {field}: apply it with kubectl")?;
                if field == "spec.clusterIP" {
                    f.write_str(", or give a free address")?;
                }
                Ok(())
            }
            Unmet::Admission => f.write_str(
                "a Pod needs admission by a running kube-apiserver: apply it with kubectl",
            ),
            Unmet::Required(field) => write!(f, "{field} is required: add that field"),
            Unmet::Invalid { field, rule } => write!(f, "{field} {rule}: correct that field"),
            Unmet::Immutable(field) => {
                write!(f, "{field} is immutable: restore its value, or replace it with kubectl")
            }
            Unmet::TooLarge(len) => write!(
                f,
                "the object has {len} bytes: an update would exceed etcd's request limit of 1.5 MiB"
            ),
        }
    }
}

/// Returns the paths of the required fields of a built-in kind, separated by spaces. `[]` stands
/// for each item of a list.
fn required_fields(kind: &str) -> &'static str {
    match kind {
        "APIService" => "spec.version",
        "CertificateSigningRequest" => "spec.request",
        "ClusterRoleBinding" | "RoleBinding" => "roleRef.kind roleRef.name",
        "CronJob" => "spec.schedule",
        "CustomResourceDefinition" => "spec.group spec.names.plural spec.names.kind spec.scope",
        "DaemonSet" | "Deployment" | "ReplicaSet" | "StatefulSet" => "spec.selector",
        "EndpointSlice" => "addressType endpoints[].addresses",
        "FlowSchema" => "spec.priorityLevelConfiguration.name",
        "HorizontalPodAutoscaler" => {
            "spec.scaleTargetRef.kind spec.scaleTargetRef.name spec.maxReplicas"
        }
        "IPAddress" => "spec.parentRef",
        "MutatingAdmissionPolicy" | "ValidatingAdmissionPolicy" => "spec.matchConstraints",
        "MutatingAdmissionPolicyBinding" | "ValidatingAdmissionPolicyBinding" => "spec.policyName",
        "MutatingWebhookConfiguration" | "ValidatingWebhookConfiguration" => {
            "webhooks[].name webhooks[].clientConfig"
        }
        "PersistentVolume" => "spec.capacity.storage spec.accessModes",
        "PersistentVolumeClaim" => "spec.resources.requests.storage spec.accessModes",
        "PriorityLevelConfiguration" => "spec.type",
        "Service" => "spec.ports[].port",
        "ServiceCIDR" => "spec.cidrs",
        "StorageClass" => "provisioner",
        "VolumeAttachment" => "spec.attacher spec.nodeName spec.source",
        _ => "",
    }
}

/// Returns the path of the pod spec in a built-in kind.
fn pod_spec(kind: &str) -> Option<&'static str> {
    match kind {
        "Pod" => Some("spec"),
        "CronJob" => Some("spec.jobTemplate.spec.template.spec"),
        "DaemonSet"
        | "Deployment"
        | "Job"
        | "ReplicaSet"
        | "ReplicationController"
        | "StatefulSet" => Some("spec.template.spec"),
        _ => None,
    }
}

/// Returns true if there are conditions for this kind, so that its objects must be decoded.
pub fn has_requirements(kind: &str) -> bool {
    kind == "Route" || !required_fields(kind).is_empty() || pod_spec(kind).is_some()
}

/// Returns the first condition that `object` does not meet. `before` is the object that it
/// replaces: a fault that `before` already has does not count, so that such an object can still be
/// edited.
pub fn check(object: &Node, before: Option<&Node>) -> Option<Unmet> {
    let already_unmet = before.map(unmet_conditions).unwrap_or_default();
    for unmet in unmet_conditions(object) {
        if !already_unmet.contains(&unmet) {
            return Some(unmet);
        }
    }

    // An object with another UID is a new one, so none of its fields has changed.
    let before = before?;
    let uid = ["metadata", "uid"];
    if before.text_at(&uid) != object.text_at(&uid) {
        return None;
    }
    changed_immutable(object, before).map(Unmet::Immutable)
}

/// Checks that kube-apiserver could update the stored `value` at `key`. If `before`, the value that
/// is replaced, is too large as well, the cluster has a higher limit or is being repaired.
pub fn check_size(key: &[u8], value: &[u8], before: Option<&[u8]>) -> Option<Unmet> {
    /// An allowance for the framing of the request, and for encryption.
    const OVERHEAD: usize = 128;
    // The Txn of an update has the key in its comparison, its Put and its fallback Range.
    let exceeds = |value: &[u8]| value.len() + 3 * key.len() + OVERHEAD > MAX_REQUEST;
    (exceeds(value) && !before.is_some_and(exceeds)).then_some(Unmet::TooLarge(value.len()))
}

/// Returns an immutable field that differs between two states of an object, if that change would
/// orphan pods, release a volume or cut off clients. Other immutable fields may be edited: that is
/// often the reason to edit etcd.
pub fn changed_immutable(object: &Node, before: &Node) -> Option<&'static str> {
    let field = match built_in_kind(object) {
        "DaemonSet" | "Deployment" | "Job" | "ReplicaSet" | "StatefulSet" => "spec.selector",
        "PersistentVolumeClaim" => "spec.volumeName",
        "Service" => "spec.clusterIP",
        _ => return None,
    };
    let new_value = nonempty_at(object, field)?;
    let old_value = nonempty_at(before, field)?;
    (!is_same(new_value, old_value)).then_some(field)
}

fn unmet_conditions(object: &Node) -> Vec<Unmet> {
    let kind = built_in_kind(object);
    let mut unmet = Vec::new();
    for path in required_fields(kind).split_whitespace() {
        require(object, path, &mut unmet);
    }
    if let Some(spec) = pod_spec(kind) {
        for field in ["containers", "containers[].name"] {
            require(object, &format!("{spec}.{field}"), &mut unmet);
        }
        check_workload(object, kind, spec, &mut unmet);
    }
    let is_missing = |path| nonempty_at(object, path).is_none();
    let unassigned = |field: &str| Unmet::Unassigned(field.to_owned());
    match kind {
        "APIService" => check_api_service(object, &mut unmet),
        "CertificateSigningRequest" if is_missing("spec.username") && is_missing("spec.groups") => {
            unmet.push(unassigned("spec.username"));
        }
        "CustomResourceDefinition" => check_definition(object, &mut unmet),
        "HorizontalPodAutoscaler" => check_metrics(object, &mut unmet),
        "Job" => check_job(object, &mut unmet),
        "MutatingWebhookConfiguration" | "ValidatingWebhookConfiguration"
            if object.text_at(&["apiVersion"]).ends_with("/v1") =>
        {
            require(object, "webhooks[].admissionReviewVersions", &mut unmet);
            require(object, "webhooks[].sideEffects", &mut unmet);
        }
        // Admission chooses the default class. A stored claim may have neither class nor phase.
        "PersistentVolumeClaim"
            if is_from_manifest(object)
                && is_missing("status.phase")
                && is_missing("spec.volumeName")
                && object.at(&["spec", "storageClassName"]).is_none() =>
        {
            unmet.push(unassigned("the default spec.storageClassName"));
        }
        "Pod" if is_missing("status.phase") => unmet.push(Unmet::Admission),
        "PriorityLevelConfiguration" if object.text_at(&["spec", "type"]) == "Limited" => {
            require(object, "spec.limited.limitResponse.type", &mut unmet);
        }
        "Route"
            if is_missing("spec.host")
                && is_missing("spec.subdomain")
                && is_missing("status.ingress") =>
        {
            unmet.push(unassigned("spec.host"));
        }
        "Service" => check_service(object, &mut unmet),
        _ => {}
    }
    unmet
}

/// Returns the value at a dotted path, unless it is null, zero or empty.
fn nonempty_at<'n>(object: &'n Node, path: &str) -> Option<&'n Node> {
    fn is_empty(node: &Node) -> bool {
        match &node.value {
            Value::List(items) => items.is_empty(),
            Value::Map(members) => members.is_empty(),
            Value::Number(number) => number == "0",
            _ => scalar::is_null(node) || node.as_text() == Some(""),
        }
    }
    path.split('.').try_fold(object, Node::get).filter(|node| !is_empty(node))
}

fn items_at<'n>(object: &'n Node, path: &str) -> &'n [Node] {
    nonempty_at(object, path).map_or(&[], |list| list.items_at(&[]))
}

fn require(object: &Node, path: &str, unmet: &mut Vec<Unmet>) {
    let Some((list, field)) = path.split_once("[].") else {
        if nonempty_at(object, path).is_none() {
            unmet.push(Unmet::Required(path.to_owned()));
        }
        return;
    };
    for (index, item) in items_at(object, list).iter().enumerate() {
        if nonempty_at(item, field).is_none() {
            unmet.push(Unmet::Required(format!("{list}[{index}].{field}")));
        }
    }
}

fn invalid(field: &str, rule: &'static str) -> Unmet {
    let field = field.to_owned();
    Unmet::Invalid { field, rule }
}

/// Checks an object that creates pods. `spec` is the path of its pod spec.
fn check_workload(object: &Node, kind: &str, spec: &str, unmet: &mut Vec<Unmet>) {
    for field in ["spec.replicas", "spec.completions", "spec.parallelism"] {
        if let Some(Value::Number(count)) = nonempty_at(object, field).map(|node| &node.value)
            && count.starts_with('-')
        {
            unmet.push(invalid(field, "must not be negative"));
        }
    }

    let restart = format!("{spec}.restartPolicy");
    let policy = nonempty_at(object, &restart).and_then(Node::as_text);
    match (kind, policy) {
        ("CronJob" | "Job", Some("Never" | "OnFailure")) | ("Pod", _) => {}
        ("CronJob" | "Job", _) => unmet.push(invalid(&restart, "must be Never or OnFailure")),
        (_, None | Some("Always")) => {}
        _ => unmet.push(invalid(&restart, "must be Always")),
    }

    if kind == "Job" && job::has_manual_selector(object) {
        require(object, "spec.selector", unmet);
    } else if kind == "Job" && !job::has_generated_labels(object) {
        let rule = "must be omitted, unless spec.manualSelector is true";
        unmet.push(match nonempty_at(object, "spec.selector") {
            Some(_) => invalid("spec.selector", rule),
            None => Unmet::Unassigned("spec.selector".to_owned()),
        });
    }

    let labels = nonempty_at(object, "spec.template.metadata.labels");
    let is_match = match (kind, nonempty_at(object, "spec.selector")) {
        // The selector of a ReplicationController is a plain map, and defaults to the labels.
        ("ReplicationController", selector) => labels.is_some() && has_labels(labels, selector),
        (_, Some(selector)) => selector_matches(selector, labels),
        (_, None) => true,
    };
    // A controller that does not recognize its own pods creates new ones without end.
    if !is_match {
        let rule = "must match spec.template.metadata.labels";
        unmet.push(invalid("spec.selector", rule));
    }
}

/// Checks the fields that the Job controller dereferences without a test.
fn check_job(job: &Node, unmet: &mut Vec<Unmet>) {
    // Zero is a valid number here.
    let has = |name| job.at(&["spec", name]).is_some_and(|field| !scalar::is_null(field));
    if job.text_at(&["spec", "completionMode"]) == "Indexed" {
        // The default of one completion applies only if `parallelism` is missing too.
        if !has("completions") && has("parallelism") {
            unmet.push(Unmet::Required("spec.completions".to_owned()));
        }
    } else {
        let per_index = ["backoffLimitPerIndex", "maxFailedIndexes", "successPolicy"];
        for name in per_index.into_iter().filter(|name| has(name)) {
            let rule = "needs `completionMode: Indexed`";
            unmet.push(invalid(&format!("spec.{name}"), rule));
        }
    }
}

fn label<'n>(labels: Option<&'n Node>, name: &str) -> Option<&'n str> {
    labels?.get(name)?.as_text()
}

fn has_labels(labels: Option<&Node>, wanted: Option<&Node>) -> bool {
    wanted
        .and_then(Node::members)
        .unwrap_or_default()
        .iter()
        .all(|wanted| label(labels, &wanted.name) == wanted.node.as_text())
}

/// Returns true if a `LabelSelector` is valid and matches `labels`.
fn selector_matches(selector: &Node, labels: Option<&Node>) -> bool {
    has_labels(labels, selector.get("matchLabels"))
        && selector
            .items_at(&["matchExpressions"])
            .iter()
            .all(|expression| expression_matches(expression, labels))
}

fn expression_matches(expression: &Node, labels: Option<&Node>) -> bool {
    let actual = label(labels, expression.text_at(&["key"]));
    let values = expression.items_at(&["values"]);
    let is_listed = actual.is_some() && values.iter().any(|value| value.as_text() == actual);
    match expression.text_at(&["operator"]) {
        "In" => is_listed,
        "NotIn" => !is_listed,
        "Exists" => actual.is_some(),
        "DoesNotExist" => actual.is_none(),
        _ => false,
    }
}

fn check_service(object: &Node, unmet: &mut Vec<Unmet>) {
    if let Some(field) = service::unallocated(object) {
        unmet.push(Unmet::Unassigned(field));
    }
    let address = service::cluster_ip(object);
    if !service::needs_cluster_ip(object) {
        require(object, "spec.externalName", unmet);
    } else if !matches!(address, "" | "None") {
        require(object, "spec.ports", unmet);
        if address.parse::<IpAddr>().is_err() {
            unmet.push(invalid("spec.clusterIP", "must be an IP address or None"));
        }
    }
}

/// Checks that each metric of a HorizontalPodAutoscaler has the member that its type names.
fn check_metrics(object: &Node, unmet: &mut Vec<Unmet>) {
    for (index, metric) in items_at(object, "spec.metrics").iter().enumerate() {
        let member = match metric.text_at(&["type"]) {
            "ContainerResource" => "containerResource",
            "External" => "external",
            "Object" => "object",
            "Pods" => "pods",
            "Resource" => "resource",
            // A metric without a type is reported as lacking that field.
            _ => "type",
        };
        if nonempty_at(metric, member).is_none() {
            unmet.push(Unmet::Required(format!("spec.metrics[{index}].{member}")));
        }
        // The controller dereferences this quantity without a test.
        let quantity = match (member, metric.text_at(&[member, "target", "type"])) {
            ("object", "Value") => "value",
            ("object", "AverageValue") | ("pods", _) => "averageValue",
            _ => continue,
        };
        let path = format!("{member}.target.{quantity}");
        if metric.at(&[member, "target"]).is_some() && nonempty_at(metric, &path).is_none() {
            unmet.push(Unmet::Required(format!("spec.metrics[{index}].{path}")));
        }
    }
}

fn check_definition(object: &Node, unmet: &mut Vec<Unmet>) {
    let plural = object.text_at(&["spec", "names", "plural"]);
    let name = format!("{plural}.{}", object.text_at(&["spec", "group"]));
    if object.text_at(&["metadata", "name"]) != name {
        unmet.push(invalid("metadata.name", "must be PLURAL.GROUP"));
    }
    let is_true =
        |node: &Node, path| nonempty_at(node, path).is_some_and(|on| on.value == Value::Bool(true));
    let versions = items_at(object, "spec.versions");
    let storage_versions = versions.iter().filter(|version| is_true(version, "storage"));
    if storage_versions.count() != 1 && nonempty_at(object, "spec.version").is_none() {
        let rule = "must have exactly one version with `storage: true`";
        unmet.push(invalid("spec.versions", rule));
    }
    // A definition that was created as v1beta1 may have no schema, and then does not prune.
    if object.text_at(&["apiVersion"]).ends_with("/v1")
        && !is_true(object, "spec.preserveUnknownFields")
    {
        require(object, "spec.versions[].schema.openAPIV3Schema", unmet);
    }
}

/// kube-apiserver splits the name of an APIService at its first dot, and crashes if there is none.
fn check_api_service(object: &Node, unmet: &mut Vec<Unmet>) {
    let [version, group] = ["version", "group"].map(|field| object.text_at(&["spec", field]));
    if object.text_at(&["metadata", "name"]) != format!("{version}.{group}") {
        unmet.push(invalid("metadata.name", "must be VERSION.GROUP"));
    }
}
