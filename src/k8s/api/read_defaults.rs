//! Common fields that kube-apiserver does not store, but sets each time it reads an object.

use crate::k8s::node::{Node, Value};

/// Adjusts a stored object to what kube-apiserver returns for it.
pub fn apply(object: &mut Node) -> Option<()> {
    match (object.text_at(&["apiVersion"]), object.text_at(&["kind"])) {
        ("v1", "PersistentVolume" | "PersistentVolumeClaim")
            if object.text_at(&["status", "phase"]).is_empty() =>
        {
            object
                .get_mut("status")?
                .set("phase", Node::text("Pending"));
        }
        ("batch/v1", "Job") if object.at(&["metadata", "labels"]).is_none() => {
            let labels = object
                .at(&["spec", "template", "metadata", "labels"])?
                .clone();
            object.get_mut("metadata")?.set("labels", labels);
        }
        ("apps/v1", "StatefulSet") => {
            let templates = object.get_mut("spec")?.get_mut("volumeClaimTemplates")?;
            if let Value::List(templates) = &mut templates.value {
                for template in templates {
                    template.set("apiVersion", Node::text("v1"));
                    template.set("kind", Node::text("PersistentVolumeClaim"));
                }
            }
        }
        _ => {}
    }
    Some(())
}
