//! Helm's releases. Helm stores a record for each version of a release, in a Secret or a ConfigMap.
//! `helm uninstall` rewrites the last record, deletes the objects, and then deletes all records.

use crate::value::object::Node;

/// The namespace and the name of a release.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct HelmRelease {
    pub namespace: String,
    pub name: String,
}

/// Returns true if `key` is that of a release record.
pub fn is_record(key: &[u8]) -> bool {
    let name = key.rsplit(|&byte| byte == b'/').next();
    name.is_some_and(|name| name.starts_with(b"sh.helm.release.v1."))
}

/// Returns the status in a release record, such as `deployed`; an empty string for other objects.
pub fn status(object: &Node) -> &str {
    let label = |name| object.text_at(&["metadata", "labels", name]);
    if label("owner") == "helm" { label("status") } else { "" }
}

/// Returns true for a release record that `helm uninstall` has written.
pub fn is_uninstalled(object: &Node) -> bool {
    ["uninstalling", "uninstalled"].contains(&status(object))
}

/// Returns the release that has installed `object`, or of which it is a record.
pub fn release(object: &Node) -> Option<HelmRelease> {
    let annotation = |name| object.text_at(&["metadata", "annotations", name]);
    let (namespace, name) = if status(object).is_empty() {
        let namespace = annotation("meta.helm.sh/release-namespace");
        (namespace, annotation("meta.helm.sh/release-name"))
    } else {
        let namespace = object.text_at(&["metadata", "namespace"]);
        (namespace, object.text_at(&["metadata", "labels", "name"]))
    };
    (!name.is_empty())
        .then(|| HelmRelease { namespace: namespace.to_owned(), name: name.to_owned() })
}
