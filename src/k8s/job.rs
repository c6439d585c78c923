//! The selector and pod labels that kube-apiserver generates from the UID and name of a Job.

use super::node::{Member, Node, Value};

/// The labels with the Job's UID. Kubernetes 1.27 added the second.
const UID_LABELS: [&str; 2] = ["controller-uid", "batch.kubernetes.io/controller-uid"];
/// The labels with the Job's name.
const NAME_LABELS: [&str; 2] = ["job-name", "batch.kubernetes.io/job-name"];
const POD_LABELS: [&str; 4] = ["spec", "template", "metadata", "labels"];

/// Returns true if the user, not the server, chooses the selector.
pub fn has_manual_selector(job: &Node) -> bool {
    let manual = job.at(&["spec", "manualSelector"]);
    manual.is_some_and(|manual| manual.value == Value::Bool(true))
}

/// Returns true if the selector has no other terms than those that a server generates.
fn is_selector_generated(job: &Node) -> bool {
    let labels = job.at(&["spec", "selector", "matchLabels"]);
    let mut labels = labels.and_then(Node::members).unwrap_or_default().iter();
    let expressions = job.items_at(&["spec", "selector", "matchExpressions"]);
    labels.all(|label| UID_LABELS.contains(&&*label.name)) && expressions.is_empty()
}

/// Returns true if the Job has a selector, and the pod labels for its own UID and name.
pub fn has_generated_labels(job: &Node) -> bool {
    let label = |name| job.at(&POD_LABELS).map(|labels| labels.text_at(&[name]));
    let ([uid, _], [name, _]) = (UID_LABELS, NAME_LABELS);
    label(uid) == Some(job.text_at(&["metadata", "uid"]))
        && label(name) == Some(job.text_at(&["metadata", "name"]))
        && job.at(&["spec", "selector"]).is_some()
}

/// Gives a Job the selector and pod labels of `was`, the Job that it replaces, or generates them.
/// The result is valid in every release: each accepts a selector for the older UID label.
pub fn set_selector(job: &mut Node, was: Option<&Node>) {
    if has_manual_selector(job) || has_generated_labels(job) || !is_selector_generated(job) {
        return;
    }
    let was = was.filter(|was| has_generated_labels(was));
    let [uid, name] = ["uid", "name"].map(|field| Node::text(job.text_at(&["metadata", field])));
    let labels = UID_LABELS.map(|label| (label, &uid)).into_iter();
    for (label, value) in labels.chain(NAME_LABELS.map(|label| (label, &name))) {
        let had = |was: &Node| was.at(&POD_LABELS).and_then(|had| had.get(label)).is_some();
        if let Some(labels) = job.map_at(&POD_LABELS) {
            labels.remove(&[label]);
            if was.is_none_or(had) {
                labels.set(label, value.clone());
            }
        }
    }
    let map = |name: &str, node| Node::new(Value::Map(vec![Member::new(name, node)]));
    let [label, _] = UID_LABELS;
    let selector = was.and_then(|was| was.at(&["spec", "selector"]).cloned());
    let selector = selector.unwrap_or_else(|| map("matchLabels", map(label, uid)));
    if let Some(spec) = job.get_mut("spec") {
        spec.set("selector", selector);
    }
}
