//! The mark of an object that is being deleted. kube-apiserver sets `metadata.deletionTimestamp`,
//! and removes the object once its finalizers have run.

use super::schema::Schema;
use super::{object, scalar};
use crate::value::codec::protobuf::Fields;
use crate::value::object::{MapMember, Node, Value};

/// The field number of `deletionTimestamp` in `ObjectMeta`.
const DELETION_TIMESTAMP: u32 = 9;

/// The finalizers that kube-apiserver adds together with the mark.
const ADDED_FINALIZERS: [&str; 3] =
    ["customresourcecleanup.apiextensions.k8s.io", "foregroundDeletion", "orphan"];

/// Returns true if a stored value is an object with a `deletionTimestamp`.
pub fn is_marked(value: &[u8]) -> bool {
    // This also works for a kind or a field that the schema lacks.
    if let Some((_, metadata)) = object::metadata(value) {
        return Fields::new(metadata).flatten().any(|field| field.number == DELETION_TIMESTAMP);
    }
    object::read(value).is_some_and(|node| {
        let time = node.at(&["metadata", "deletionTimestamp"]);
        time.is_some_and(|time| !scalar::is_null(time))
    })
}

/// Returns true for a marked namespace whose content the namespace controller has begun to delete.
pub fn has_lost_content(value: &[u8]) -> bool {
    object::read(value).is_some_and(|node| {
        let has_conditions = !node.items_at(&["status", "conditions"]).is_empty();
        node.text_at(&["kind"]) == "Namespace" && has_conditions
    })
}

/// Returns the stored object `marked` without the mark. `earlier` is a previous value of the same
/// object, whose finalizers are put back. Returns `None` if the object cannot be decoded.
pub fn without_mark(marked: &[u8], earlier: Option<&[u8]>) -> Option<Vec<u8>> {
    let mut node = object::read(marked)?;
    let earlier = earlier.and_then(object::read);
    let mut finalizers: Vec<Node> = Vec::new();
    for object in earlier.iter().chain([&node]) {
        for finalizer in object.items_at(&["metadata", "finalizers"]) {
            let name = finalizer.as_text()?;
            let is_listed = finalizers.iter().any(|other| other.as_text() == Some(name));
            if !is_listed && !ADDED_FINALIZERS.contains(&name) {
                finalizers.push(Node::text(name));
            }
        }
    }

    let metadata = node.get_mut("metadata")?;
    metadata.remove(&["deletionTimestamp", "deletionGracePeriodSeconds"]);
    if finalizers.is_empty() {
        metadata.remove(&["finalizers"]);
    } else {
        metadata.set("finalizers", list(finalizers));
    }

    match (node.text_at(&["apiVersion"]), node.text_at(&["kind"])) {
        ("v1", "Namespace") => {
            let finalizers = list(vec![Node::text("kubernetes")]);
            if node.items_at(&["spec", "finalizers"]).is_empty() {
                node.set("spec", map("finalizers", finalizers));
            }
            node.set("status", map("phase", Node::text("Active")));
        }
        (_, "CustomResourceDefinition") => {
            let mut conditions = node.items_at(&["status", "conditions"]).to_vec();
            conditions.retain(|condition| condition.text_at(&["type"]) != "Terminating");
            if let Some(status) = node.get_mut("status") {
                status.set("conditions", list(conditions));
            }
        }
        _ => {}
    }
    object::encode(Schema::get(), &node, Some(marked)).ok()
}

fn list(items: Vec<Node>) -> Node {
    Node::new(Value::List(items))
}

fn map(name: &str, node: Node) -> Node {
    Node::new(Value::Map(vec![MapMember::new(name, node)]))
}
