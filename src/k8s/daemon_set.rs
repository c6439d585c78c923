//! The template generation of a DaemonSet.
//!
//! The controller takes a Pod for current if its label has this number, whatever its spec is. So
//! kube-apiserver raises the number with each change of the template. The controllers of the other
//! workloads compare the templates themselves, or their hashes.

use compact_str::ToCompactString;

use super::custom_resources::is_same;
pub use super::field_types::TEMPLATE_GENERATION;
use crate::value::object::{Node, Value};

/// Gives `written` at least the generations that it would have as an update of `old`.
///
/// A changed template raises the template generation and `metadata.generation`. For a corrupt
/// DaemonSet, both continue from its last readable revision. A copy of a stored revision, an undo,
/// an undelete and a write with `--raw` keep both numbers as they are.
pub fn advance_generations(written: &mut Node, old: &Node) {
    let template = ["spec", "template"];
    let is_changed =
        written.at(&template).zip(old.at(&template)).is_some_and(|(new, old)| !is_same(new, old));
    let step = i64::from(is_changed);

    let annotation = ["metadata", "annotations", TEMPLATE_GENERATION];
    let next = number_at(old, &annotation).saturating_add(step);
    if number_at(written, &annotation) < next
        && let Some(annotations) = written.map_at(&["metadata", "annotations"])
    {
        annotations.set(TEMPLATE_GENERATION, Node::text(next.to_string()));
    }

    // `kubectl rollout status` takes the old status for current until this number is higher.
    let generation = ["metadata", "generation"];
    let next = number_at(old, &generation).saturating_add(step);
    if number_at(written, &generation) < next
        && let Some(metadata) = written.get_mut("metadata")
    {
        metadata.set("generation", Node::new(Value::Number(next.to_compact_string())));
    }
}

/// Returns the number at `path`, which may be a string; 0 if there is none.
fn number_at(object: &Node, path: &[&str]) -> i64 {
    match object.at(path).map(|node| &node.value) {
        Some(Value::Number(number) | Value::Text(number)) => number.parse().unwrap_or(0),
        _ => 0,
    }
}
