//! The selector and pod labels that kube-apiserver generates from the UID and name of a Job.

use crate::value::object::{MapMember, Node, Value};

/// The label with the Job's UID that every release of Kubernetes sets.
const LEGACY_UID_LABEL: &str = "controller-uid";
/// The label with the Job's name that every release of Kubernetes sets.
const LEGACY_NAME_LABEL: &str = "job-name";
/// The labels with the Job's UID. Kubernetes 1.27 added the second.
const UID_LABELS: [&str; 2] = [LEGACY_UID_LABEL, "batch.kubernetes.io/controller-uid"];
/// The labels with the Job's name.
const NAME_LABELS: [&str; 2] = [LEGACY_NAME_LABEL, "batch.kubernetes.io/job-name"];
const POD_LABELS: [&str; 4] = ["spec", "template", "metadata", "labels"];

/// Returns true if the user, not the server, chooses the selector.
pub fn has_manual_selector(job: &Node) -> bool {
    let manual = job.at(&["spec", "manualSelector"]);
    manual.is_some_and(|manual| manual.value == Value::Bool(true))
}

/// Returns true if the selector has no other terms than those that a server generates.
fn is_selector_generated(job: &Node) -> bool {
    let labels =
        job.at(&["spec", "selector", "matchLabels"]).and_then(Node::members).unwrap_or_default();
    let expressions = job.items_at(&["spec", "selector", "matchExpressions"]);
    labels.iter().all(|label| UID_LABELS.contains(&&*label.name)) && expressions.is_empty()
}

/// Returns true if the Job has a selector, and the pod labels for its own UID and name.
pub fn has_generated_labels(job: &Node) -> bool {
    let label = |name| job.at(&POD_LABELS).map(|labels| labels.text_at(&[name]));
    label(LEGACY_UID_LABEL) == Some(job.text_at(&["metadata", "uid"]))
        && label(LEGACY_NAME_LABEL) == Some(job.text_at(&["metadata", "name"]))
        && job.at(&["spec", "selector"]).is_some()
}

fn has_pod_label(job: &Node, key: &str) -> bool {
    job.at(&POD_LABELS).is_some_and(|labels| labels.get(key).is_some())
}

/// Gives a Job the selector and pod labels of `old`, the Job that it replaces, or generates them.
/// The result is valid in every release: each accepts a selector for the older UID label.
pub fn set_selector(job: &mut Node, old: Option<&Node>) {
    if has_manual_selector(job) || has_generated_labels(job) || !is_selector_generated(job) {
        return;
    }
    let old = old.filter(|old| has_generated_labels(old));
    let uid = Node::text(job.text_at(&["metadata", "uid"]));
    let name = Node::text(job.text_at(&["metadata", "name"]));

    if let Some(labels) = job.map_at(&POD_LABELS) {
        for (keys, value) in [(UID_LABELS, &uid), (NAME_LABELS, &name)] {
            for key in keys {
                labels.remove(&[key]);
                if old.is_none_or(|old| has_pod_label(old, key)) {
                    labels.set(key, value.clone());
                }
            }
        }
    }

    let map = |name: &str, node| Node::new(Value::Map(vec![MapMember::new(name, node)]));
    let selector = old
        .and_then(|old| old.at(&["spec", "selector"]).cloned())
        .unwrap_or_else(|| map("matchLabels", map(LEGACY_UID_LABEL, uid)));
    if let Some(spec) = job.get_mut("spec") {
        spec.set("selector", selector);
    }
}
