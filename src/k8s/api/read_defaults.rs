//! Common fields that kube-apiserver does not store, but sets each time it reads an object.

use crate::value::object::{Node, Value};

/// Adjusts a stored object to what kube-apiserver returns for it. Returns `None`, and changes
/// nothing, if the object lacks a member that a default depends on.
pub fn apply(object: &mut Node) -> Option<()> {
    match (object.text_at(&["apiVersion"]), object.text_at(&["kind"])) {
        ("v1", "PersistentVolume" | "PersistentVolumeClaim")
            if object.text_at(&["status", "phase"]).is_empty() =>
        {
            object.get_mut("status")?.set("phase", Node::text("Pending"));
        }
        ("batch/v1", "Job") if object.at(&["metadata", "labels"]).is_none() => {
            let labels = object.at(&["spec", "template", "metadata", "labels"])?.clone();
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
        ("v1", "Service") => complete_service(object.get_mut("spec")?),
        _ => {}
    }
    Some(())
}

/// Sets the defaults that a Service lacks if it was stored from a manifest.
fn complete_service(spec: &mut Node) {
    let set_default = |node: &mut Node, name, text| {
        if node.text_at(&[name]).is_empty() {
            node.set(name, Node::text(text));
        }
    };
    set_default(spec, "type", "ClusterIP");
    set_default(spec, "sessionAffinity", "None");
    for port in spec.items_mut("ports") {
        set_default(port, "protocol", "TCP");
        let is_unset = port
            .get("targetPort")
            .map(|target| &target.value)
            .is_none_or(|target| matches!(target, Value::Number(zero) if zero == "0"));
        if is_unset && let Some(number) = port.get("port").cloned() {
            port.set("targetPort", number);
        }
    }
}
