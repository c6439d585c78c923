//! Selects objects with the arguments of `kubectl get`: `pods`, `deploy/web`, `gadgets`.

use std::borrow::Cow;
use std::ffi::{OsStr, OsString};
use std::os::unix::ffi::OsStrExt;

use serde_json::Value;

use super::layout::default_roots;
use crate::bolt::Snapshot;
use crate::etcd::mvcc::index::Index;
use crate::k8s::convert::join_api_version;
use crate::k8s::object_key::Roots;
use crate::k8s::resources::{ROOTS, Resource};
use crate::k8s::schema::Schema;

/// The directory of the CustomResourceDefinitions (CRDs).
const DEFINITIONS: &str = "apiextensions.k8s.io/customresourcedefinitions/";

/// Returns true if a built-in resource has left alpha and beta.
fn is_stable(resource: &Resource) -> bool {
    let version = join_api_version(&resource.group, "v1");
    Schema::get().kind(&version, &resource.kind).is_some()
}

/// A selection of objects: `KIND`, `KIND/NAME`, or a comma-separated list of kinds. With a
/// namespace, it matches only objects in that namespace and cluster-scoped objects.
#[derive(Debug)]
pub struct ResourceSelector<'a> {
    /// The key prefixes of the selected resources, each with a trailing slash.
    directories: Vec<String>,
    roots: Roots,
    name: Option<&'a str>,
    namespace: Option<&'a str>,
}

impl<'a> ResourceSelector<'a> {
    /// Parses `argument`. Returns `None` if the cluster has no such kind.
    pub fn read(
        snapshot: &Snapshot,
        index: &Index,
        argument: &'a [u8],
        namespace: Option<&'a str>,
    ) -> Option<ResourceSelector<'a>> {
        let argument = std::str::from_utf8(argument).ok()?;
        let (kinds, name) = match argument.split_once('/') {
            Some((kinds, name)) => (kinds, Some(name)),
            None => (argument, None),
        };
        // A word that starts with a slash is a key, and finding the clusters may read all keys.
        if kinds.is_empty() {
            return None;
        }
        let roots = default_roots(snapshot, index);
        let other_roots =
            roots.all().iter().map(String::as_str).filter(|root| !ROOTS.contains(root));
        let prefixes: Vec<&str> = ROOTS.into_iter().chain(other_roots).collect();
        let mut crd_resources = None;
        let mut directories = Vec::new();
        for kind in kinds.split(',') {
            let mut resources: Vec<Cow<'_, Resource>> = Resource::built_in()
                .iter()
                .filter(|resource| resource.is_called(kind))
                .map(Cow::Borrowed)
                .collect();
            // A built-in resource takes precedence over a custom resource with the same name,
            // unless few clusters serve it: Kueue has had Workloads for longer than Kubernetes.
            if !resources.iter().any(|resource| is_stable(resource)) {
                let matching = crd_resources
                    .get_or_insert_with(|| custom_resources(snapshot, index, &prefixes))
                    .iter()
                    .filter(|resource| resource.is_called(kind))
                    .cloned();
                resources.extend(matching.map(Cow::Owned));
            }
            if resources.is_empty() {
                return None;
            }
            let directories_in = |root| {
                resources.iter().map(move |resource| format!("{root}{}/", resource.directory))
            };
            directories.extend(prefixes.iter().flat_map(directories_in));
        }
        Some(ResourceSelector { directories, roots, name, namespace })
    }

    /// Returns the positions of the matching objects in `index`, in key order.
    pub fn positions(&self, snapshot: &Snapshot, index: &Index) -> Vec<usize> {
        let candidates = self
            .directories
            .iter()
            .flat_map(|directory| index.range(snapshot, directory.as_bytes()));
        let is_selected = |&position: &usize| {
            let kv = index.get(snapshot, position);
            kv.is_some_and(|kv| self.matches(kv.key))
        };
        let mut positions: Vec<usize> = candidates.filter(is_selected).collect();
        positions.sort_unstable();
        positions.dedup();
        positions
    }

    /// Returns true if `key` matches the selector.
    pub fn matches(&self, key: &[u8]) -> bool {
        let Some(object) = self.roots.split(key) else {
            return false;
        };
        let namespaces = self.namespace.zip(object.namespace);
        let mut directories = self.directories.iter();
        namespaces.is_none_or(|(wanted, actual)| wanted == actual)
            && self.name.is_none_or(|name| name == object.name)
            && directories.any(|directory| key.starts_with(directory.as_bytes()))
    }
}

/// Rewrites the arguments `pod web` to `pod/web`. As in kubectl, all words after a kind are names,
/// even `secrets`. Keys are left unchanged.
pub fn join_kind_and_names<'w>(
    snapshot: &Snapshot,
    index: &Index,
    words: &'w [OsString],
) -> Vec<Cow<'w, OsStr>> {
    let is_name = |word: &OsString| !word.as_bytes().contains(&b'/');
    let is_kind = |word: &[u8]| {
        !is_key(snapshot, index, word)
            && ResourceSelector::read(snapshot, index, word, None).is_some()
    };
    match words {
        [kind, names @ ..]
            if !names.is_empty() && words.iter().all(is_name) && is_kind(kind.as_bytes()) =>
        {
            let join = |name: &OsString| {
                let mut joined = kind.clone();
                joined.push("/");
                joined.push(name);
                Cow::Owned(joined)
            };
            names.iter().map(join).collect()
        }
        _ => words.iter().map(|word| Cow::Borrowed(&**word)).collect(),
    }
}

/// Returns true if `word` is a key or a directory of keys. Keys take precedence over kubectl's
/// words.
pub fn is_key(snapshot: &Snapshot, index: &Index, word: &[u8]) -> bool {
    index.find(snapshot, word).is_ok() || !index.range(snapshot, &[word, b"/"].concat()).is_empty()
}

/// Returns the resources that the cluster's CRDs define.
fn custom_resources(snapshot: &Snapshot, index: &Index, roots: &[&str]) -> Vec<Resource> {
    let range = |root| index.range(snapshot, format!("{root}{DEFINITIONS}").as_bytes());
    roots
        .iter()
        .flat_map(range)
        .filter_map(|position| resource_of_crd(index.read(snapshot, position)?.value))
        .collect()
}

/// Reads the names of a resource from its stored CRD.
fn resource_of_crd(definition: &[u8]) -> Option<Resource> {
    let definition: Value = serde_json::from_slice(definition).ok()?;
    let spec = &definition["spec"];
    let names = &spec["names"];
    let text = |value: &Value| value.as_str().map(str::to_owned);
    let name = text(&names["plural"])?;
    let group = text(&spec["group"])?;
    let short = names["shortNames"].as_array().into_iter().flatten();
    Some(Resource {
        directory: format!("{group}/{name}"),
        kind: text(&names["kind"])?,
        short: short.chain([&names["singular"]]).filter_map(text).collect(),
        name,
        group,
    })
}

impl Resource {
    /// Returns true if `word` is the plural, singular, kind or short name of the resource, in any
    /// case, with or without the group.
    fn is_called(&self, word: &str) -> bool {
        let (name, group) = match word.split_once('.') {
            Some((name, group)) => (name, Some(group)),
            None => (word, None),
        };
        // A version can precede the group.
        let is_group = |group: &str| {
            let after = group.split_once('.').map(|(_, after)| after);
            group == self.group || after == Some(&self.group)
        };
        let mut names = [&self.name, &self.kind].into_iter().chain(&self.short);
        names.any(|known| known.eq_ignore_ascii_case(name)) && group.is_none_or(is_group)
    }
}
