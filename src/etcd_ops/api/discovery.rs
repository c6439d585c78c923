//! The discovery documents, from which kubectl learns the groups, versions and resources. Clients
//! that prefer aggregated discovery fall back to these.

use std::cmp::Reverse;
use std::collections::HashSet;
use std::sync::Arc;

use serde_json::{Value, json};

use super::catalog::ServedResource;
use crate::k8s::convert::{join_api_version, version_priority};

/// Returns the document at a path, or `None` if there is none.
pub fn document(entries: &[Arc<ServedResource>], path: &[&str]) -> Option<Value> {
    match *path {
        // etcd does not store the release of Kubernetes.
        ["version"] => Some(json!({"major": "0", "minor": "0", "gitVersion": "v0.0.0+boltfs"})),
        ["api"] => Some(json!({"kind": "APIVersions", "versions": ["v1"]})),
        ["apis"] => {
            // The order resolves ambiguous names: built-in groups come first.
            let mut names: Vec<&str> = entries.iter().map(|entry| &*entry.resource.group).collect();
            // The core group, whose name is empty, is listed under `/api` instead.
            let mut seen = HashSet::from([""]);
            names.retain(|name| seen.insert(name));
            let groups: Value =
                names.iter().filter_map(|name| group_document(entries, name)).collect();
            Some(json!({"kind": "APIGroupList", "apiVersion": "v1", "groups": groups}))
        }
        ["apis", name] => group_document(entries, name),
        ["api", version] => resource_list(entries, "", version),
        ["apis", name, version] => resource_list(entries, name, version),
        _ => None,
    }
}

fn group_document(entries: &[Arc<ServedResource>], name: &str) -> Option<Value> {
    let mut versions: Vec<&String> = entries
        .iter()
        .filter(|entry| entry.resource.group == name)
        .flat_map(|entry| entry.versions.keys())
        .collect();
    versions.sort_by_key(|version| (Reverse(version_priority(version)), *version));
    versions.dedup();
    let versions: Vec<Value> = versions
        .into_iter()
        .map(|version| json!({"groupVersion": join_api_version(name, version), "version": version}))
        .collect();
    let preferred = versions.first()?;
    Some(json!({"kind": "APIGroup", "apiVersion": "v1", "name": name,
                "preferredVersion": preferred, "versions": versions}))
}

fn resource_list(entries: &[Arc<ServedResource>], group: &str, version: &str) -> Option<Value> {
    let is_in_version = |entry: &&Arc<ServedResource>| {
        entry.resource.group == group && entry.versions.contains_key(version)
    };
    let resources = entries.iter().filter(is_in_version).map(|entry| {
        json!({"name": entry.resource.name, "singularName": entry.singular,
               "namespaced": entry.is_namespaced, "kind": entry.resource.kind,
               "verbs": ["get", "list", "watch"], "shortNames": entry.resource.short,
               "categories": entry.categories})
    });
    let resources: Vec<Value> = resources.collect();
    if resources.is_empty() {
        return None;
    }
    Some(json!({"kind": "APIResourceList", "apiVersion": "v1",
                "groupVersion": join_api_version(group, version), "resources": resources}))
}
