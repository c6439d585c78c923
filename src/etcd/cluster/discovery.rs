//! API discovery from the database: kube-apiserver stores an APIService for each group version that
//! it serves, and a CustomResourceDefinition (CRD) for each custom resource.

use std::collections::BTreeMap;

use crate::bolt::Snapshot;
use crate::etcd::mvcc::index::Index;
use crate::k8s::convert::{join_api_version, version_priority};
use crate::k8s::custom_resources;
use crate::value::object::{Node, Value};

/// The directory of the APIServices, below `/registry/`.
const SERVICES: &str = "apiregistration.k8s.io/apiservices/";
/// The directory of the CRDs.
pub(super) const DEFINITIONS: &str = "apiextensions.k8s.io/customresourcedefinitions/";

/// The API versions and custom resources that a cluster knows.
#[derive(Debug, Clone, Default)]
pub struct Discovery {
    /// The served versions of each group. The name of the core group is empty.
    served: BTreeMap<String, Vec<String>>,
    /// The custom resources, by group and kind.
    custom: BTreeMap<(String, String), Definition>,
}

/// A summary of a CRD.
#[derive(Debug, Clone, Default)]
pub struct Definition {
    /// The plural name, which etcd keys use.
    pub plural: String,
    /// True if the objects have a namespace.
    pub is_namespaced: bool,
    /// The versions, in the order of the CRD.
    pub versions: Vec<DefinedVersion>,
}

/// One version of a CRD.
#[derive(Debug, Clone)]
pub struct DefinedVersion {
    /// The name, such as `v1`.
    pub name: String,
    /// kube-apiserver serves the version.
    pub is_served: bool,
}

impl Discovery {
    /// Reads the APIServices and CRDs below `root`, which is `/registry/` in most clusters.
    pub fn read(snapshot: &Snapshot, index: &Index, root: &[u8]) -> Discovery {
        let mut api = Discovery::default();
        for directory in [SERVICES, DEFINITIONS] {
            let prefix = [root, directory.as_bytes()].concat();
            for position in index.range(snapshot, &prefix) {
                if let Some(kv) = index.read(snapshot, position) {
                    api.add(kv.key, kv.value);
                }
            }
        }
        api
    }

    /// Records an APIService or a CRD, and ignores other objects.
    pub fn add(&mut self, key: &[u8], value: &[u8]) {
        let key = std::str::from_utf8(key).unwrap_or_default();
        if let Some((_, name)) = key.split_once(SERVICES) {
            // `v1.apps`, and `v1.` for the core.
            let (version, group) = name.split_once('.').unwrap_or((name, ""));
            let versions = self.served.entry(group.to_owned()).or_default();
            versions.push(version.to_owned());
        } else if key.contains(DEFINITIONS)
            && let Some(node) = custom_resources::read(value)
        {
            self.add_definition(&node);
        }
    }

    /// Records a CRD. Returns `None`, and records nothing, if it lacks a required field.
    fn add_definition(&mut self, node: &Node) -> Option<()> {
        let spec = node.get("spec")?;
        let text = |node: &Node, name| Some(node.get(name)?.as_text()?.to_owned());
        let names = spec.get("names")?;
        let mut definition = Definition {
            plural: text(names, "plural")?,
            is_namespaced: spec.text_at(&["scope"]) != "Cluster",
            versions: Vec::new(),
        };
        match spec.get("versions").map(|versions| &versions.value) {
            Some(Value::List(versions)) => {
                for version in versions {
                    let served = version.get("served").map(|served| &served.value);
                    let is_served = served == Some(&Value::Bool(true));
                    let name = text(version, "name")?;
                    definition.versions.push(DefinedVersion { name, is_served });
                }
            }
            _ => definition
                .versions
                .push(DefinedVersion { name: text(spec, "version")?, is_served: true }),
        }
        let kind = (text(spec, "group")?, text(names, "kind")?);
        self.custom.insert(kind, definition);
        Some(())
    }

    /// Returns the apiVersion and the kind of the custom resource with this group and plural.
    pub fn version_and_kind(&self, group: &str, plural: &str) -> Option<(String, &str)> {
        let ((_, kind), definition) = self
            .custom
            .iter()
            .find(|((crd_group, _), crd)| crd_group == group && crd.plural == plural)?;
        let version = definition.versions.first()?;
        Some((join_api_version(group, &version.name), kind))
    }

    /// Returns the CRD of a kind.
    pub fn definition(&self, group: &str, kind: &str) -> Option<&Definition> {
        self.custom.get(&(group.to_owned(), kind.to_owned()))
    }

    /// Returns the served versions of a kind, the preferred one first. Returns `None` if the
    /// database has no APIServices.
    pub fn served(&self, group: &str, kind: &str) -> Option<Vec<&str>> {
        let mut versions: Vec<&str> = match self.definition(group, kind) {
            Some(definition) => definition
                .versions
                .iter()
                .filter(|version| version.is_served)
                .map(|version| &*version.name)
                .collect(),
            None if self.served.is_empty() => return None,
            // This group has no APIService of its own.
            None if group == "apiregistration.k8s.io" => vec!["v1"],
            None => self.served.get(group).into_iter().flatten().map(String::as_str).collect(),
        };
        versions.sort_by_key(|version| std::cmp::Reverse(version_priority(version)));
        Some(versions)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_most_stable_version_comes_first() {
        let mut api = Discovery::default();
        assert_eq!(api.served("apps", "Deployment"), None);
        for name in ["v1beta1.apps", "v2alpha1.apps", "v1.apps", "v1beta2.apps", "v1."] {
            let key = format!("/registry/{SERVICES}{name}");
            api.add(key.as_bytes(), b"");
        }
        let expected = ["v1", "v1beta2", "v1beta1", "v2alpha1"];
        assert_eq!(api.served("apps", "Deployment").unwrap(), expected);
        assert_eq!(api.served("", "Pod").unwrap(), ["v1"]);
        assert_eq!(api.served("gone.example", "X").unwrap(), Vec::<&str>::new());
    }

    #[test]
    fn a_crd_gives_the_served_versions() {
        let mut api = Discovery::default();
        let definition =
            br#"{"apiVersion":"apiextensions.k8s.io/v1","kind":"CustomResourceDefinition",
            "spec":{"group":"ex.example","names":{"plural":"gadgets","kind":"Gadget"},
            "versions":[{"name":"v1","served":true},{"name":"v2","served":false}]}}"#;
        let key = format!("/registry/{DEFINITIONS}gadgets.ex.example");
        api.add(key.as_bytes(), definition);
        assert_eq!(api.served("ex.example", "Gadget").unwrap(), ["v1"]);
        assert_eq!(api.definition("ex.example", "Gadget").unwrap().plural, "gadgets");
    }
}
