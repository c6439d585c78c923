//! The clients that have set the fields of an object, as `metadata.managedFields` and kubectl's last
//! applied configuration record them.

use crate::value::object::{Node, Value, json};

/// The annotation in which client-side `kubectl apply` keeps the file that it has applied.
pub const LAST_APPLIED: &str = "kubectl.kubernetes.io/last-applied-configuration";

/// The field managers that are not clients: Kubernetes' components, the programs that embed them,
/// and the stand-in for the unknown managers of an old object.
const NOT_CLIENTS: [&str; 9] = [
    "before-first-apply",
    "clusterrole-aggregation-controller",
    "hyperkube",
    "k3s",
    "kube-apiserver",
    "kube-controller-manager",
    "kube-scheduler",
    "kubelet",
    "kubelite",
];

/// Returns the entries of `managedFields` for the requests of clients to the object itself.
fn client_entries(object: &Node) -> impl Iterator<Item = &Node> {
    object.items_at(&["metadata", "managedFields"]).iter().filter(|entry| {
        !NOT_CLIENTS.contains(&entry.text_at(&["manager"]))
            && entry.text_at(&["subresource"]).is_empty()
    })
}

/// Returns true if a client has set this field of `spec`.
pub fn is_set_by_client(object: &Node, field: &str) -> bool {
    let member = format!("f:{field}");
    if client_entries(object).any(|entry| entry.at(&["fieldsV1", "f:spec", &member]).is_some()) {
        return true;
    }
    let applied = json::read(object.text_at(&["metadata", "annotations", LAST_APPLIED]));
    // A chart renders an empty value for a field that it leaves to the cluster.
    let is_choice = |node: &Node| match &node.value {
        Value::Null => false,
        Value::Number(number) => number != "0",
        Value::List(items) => !items.is_empty(),
        _ => node.as_text() != Some(""),
    };
    applied.is_ok_and(|applied| applied.at(&["spec", field]).is_some_and(is_choice))
}

/// Returns the clients that manage the object with server-side apply.
pub fn server_side_appliers(object: &Node) -> impl Iterator<Item = &str> {
    client_entries(object)
        .filter(|entry| entry.text_at(&["operation"]) == "Apply")
        .map(|entry| entry.text_at(&["manager"]))
}
