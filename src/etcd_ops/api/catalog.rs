//! The resources that the API serves, and the versions of each.
//!
//! kube-apiserver stores an object in one version and converts it on each read. boltfs converts
//! only between versions that have the same fields. So a resource is offered in the versions that
//! the cluster served, except for newer ones to which its objects cannot be converted. kubectl then
//! picks the stored version.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use super::objects::Objects;
use crate::etcd::cluster::discovery::Discovery;
use crate::host::terminal::logging;
use crate::k8s::api::table::Columns;
use crate::k8s::convert::{convert, join_api_version, split_api_version, version_priority};
use crate::k8s::object;
use crate::k8s::object_key::ObjectKey;
use crate::k8s::resources::{Resource, directory_of, full_name};
use crate::k8s::schema::Schema;
use crate::value::object::{Node, Value};

/// The resources of `kubectl get all`.
const CATEGORY_ALL: [&str; 10] = [
    "pods",
    "replicationcontrollers",
    "services",
    "daemonsets",
    "deployments",
    "replicasets",
    "statefulsets",
    "horizontalpodautoscalers",
    "cronjobs",
    "jobs",
];

/// The group that serves the core group's Events a second time.
const EVENTS_GROUP: &str = "events.k8s.io";

/// The fields of a core Event that have another name in [`EVENTS_GROUP`].
const EVENT_FIELDS: [(&str, &str); 7] = [
    ("involvedObject", "regarding"),
    ("message", "note"),
    ("source", "deprecatedSource"),
    ("firstTimestamp", "deprecatedFirstTimestamp"),
    ("lastTimestamp", "deprecatedLastTimestamp"),
    ("count", "deprecatedCount"),
    ("reportingComponent", "reportingController"),
];

/// A served resource.
#[derive(Debug, Clone)]
pub struct ServedResource {
    /// The names of the resource.
    pub resource: Resource,
    pub singular: String,
    pub list_kind: String,
    pub categories: Vec<String>,
    pub is_namespaced: bool,
    /// The prefix of its keys.
    pub prefix: String,
    /// The offered versions, each with its table columns.
    pub versions: BTreeMap<String, Columns>,
    conversion: Conversion,
}

/// The way in which an object gets from one version to another.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Conversion {
    /// The schema decides whether the other version has the object's fields.
    BuiltIn,
    /// Only `apiVersion` changes.
    Rename,
    /// Only a webhook in the cluster could convert the object.
    Webhook,
}

/// Returns the built-in resources, the custom resources, and any other resource that has objects.
pub fn read(objects: &Objects) -> Vec<ServedResource> {
    let mut discovery = Discovery::default();
    for position in objects.range(&objects.prefix("apiregistration.k8s.io/apiservices")) {
        if let Ok(kv) = objects.stored(position) {
            discovery.add(kv.key, kv.value);
        }
    }
    let mut resources = Resource::built_in().to_vec();
    if let Some(events) = Resource::of_kind("v1", "Event") {
        resources.push(Resource { group: EVENTS_GROUP.to_owned(), ..events.clone() });
    }
    let mut entries: Vec<ServedResource> = resources
        .into_iter()
        .map(|resource| built_in_entry(objects, resource, &discovery))
        .collect();
    let definitions = objects.prefix("apiextensions.k8s.io/customresourcedefinitions");
    for position in objects.range(&definitions) {
        match objects.read(position) {
            Ok(definition) => entries.extend(custom_entry(objects, &definition)),
            Err(e) => logging::warn(format!("a CustomResourceDefinition is skipped: {e}")),
        }
    }
    let others = undeclared_entries(objects, &entries);
    entries.extend(others);
    entries.retain(|entry| !entry.versions.is_empty());
    entries
}

impl ServedResource {
    fn new(resource: Resource, prefix: String, is_namespaced: bool) -> ServedResource {
        ServedResource {
            singular: resource.kind.to_lowercase(),
            list_kind: format!("{}List", resource.kind),
            categories: Vec::new(),
            is_namespaced,
            prefix,
            versions: BTreeMap::new(),
            conversion: Conversion::BuiltIn,
            resource,
        }
    }

    /// Returns the name with the group, as in `deployments.apps`.
    pub fn full_name(&self) -> String {
        full_name(&self.resource.name, &self.resource.group)
    }

    /// Converts a stored object to `api_version`.
    ///
    /// # Errors
    /// The object cannot be converted. The error holds it unchanged.
    pub fn convert(&self, mut object: Node, api_version: &str) -> Result<Node, Node> {
        if object.text_at(&["apiVersion"]) == api_version {
            return Ok(object);
        }
        match self.conversion {
            Conversion::Webhook => return Err(object),
            Conversion::Rename => {}
            Conversion::BuiltIn if self.resource.group == EVENTS_GROUP => {
                for (core, renamed) in EVENT_FIELDS {
                    if let Some(field) = object.take(core)
                        && field.as_text() != Some("")
                    {
                        object.set(renamed, field);
                    }
                }
                if object.text_at(&["reportingInstance"]).is_empty() {
                    object.remove(&["reportingInstance"]);
                }
            }
            Conversion::BuiltIn => {
                return convert(Schema::get(), &object, api_version).ok_or(object);
            }
        }
        object.set("apiVersion", Node::text(api_version));
        Ok(object)
    }

    /// Chooses the versions to offer, from the cluster's `served_versions` and from `samples`, one
    /// object for each stored version.
    fn choose_versions(&self, mut served_versions: Vec<String>, samples: &[Node]) -> Vec<String> {
        let group = &self.resource.group;
        let can_convert = |sample: &Node, version: &str| {
            self.convert(sample.clone(), &join_api_version(group, version)).is_ok()
        };
        served_versions.sort_by_key(|version| Reverse(version_priority(version)));
        let is_usable =
            |version: &String| samples.iter().any(|sample| can_convert(sample, version));
        // Skip the preferred versions to which no stored object can be converted.
        let first_usable = if samples.is_empty() {
            0
        } else {
            served_versions.iter().position(is_usable).unwrap_or(served_versions.len())
        };
        let mut offered_versions = served_versions.split_off(first_usable);
        // An object that does not fit the best version is offered in its stored one.
        for sample in samples {
            let (stored_group, stored_version) = split_api_version(sample.text_at(&["apiVersion"]));
            if stored_group == group
                && !offered_versions.first().is_some_and(|best| can_convert(sample, best))
            {
                offered_versions.push(stored_version.to_owned());
            }
        }
        // Objects of another group, such as `extensions`, are still listed as they are stored.
        if offered_versions.is_empty() { served_versions } else { offered_versions }
    }
}

/// Returns one object for each version that is stored below `prefix`. Of the objects that are
/// encrypted or not protobuf only the first is looked at, because each would have to be decoded.
fn sample_objects(objects: &Objects, prefix: &str) -> Vec<Node> {
    let mut seen_versions = BTreeSet::new();
    let mut samples = Vec::new();
    for position in objects.range(prefix) {
        let value = objects.stored(position).map_or(&[][..], |kv| kv.value);
        let version = object::open(value).map(|envelope| envelope.api_version).ok();
        if seen_versions.insert(version)
            && let Ok(object) = objects.read(position)
        {
            samples.push(object);
        }
    }
    samples
}

fn built_in_entry(objects: &Objects, resource: Resource, discovery: &Discovery) -> ServedResource {
    let prefix = objects.prefix(&resource.directory);
    let is_namespaced = resource.is_namespaced();
    let mut entry = ServedResource::new(resource, prefix, is_namespaced);
    let Resource { name, group, kind, .. } = &entry.resource;
    if CATEGORY_ALL.contains(&&**name) {
        entry.categories.push("all".to_owned());
    }
    // The schema has only the kinds that are stored as protobuf.
    let is_json = entry.resource.directory.starts_with(&format!("{group}/"));
    let has_kind = |version: &&str| {
        is_json || Schema::get().kind(&join_api_version(group, version), kind).is_some()
    };
    let served_versions = discovery.served(group, kind).unwrap_or_else(|| vec!["v1"]);
    let served_versions = served_versions.into_iter().filter(has_kind).map(str::to_owned).collect();
    let mut offered_versions =
        entry.choose_versions(served_versions, &sample_objects(objects, &entry.prefix));
    // Objects that cannot be read must give an error, not an unknown resource.
    if offered_versions.is_empty()
        && !objects.range(&entry.prefix).is_empty()
        && group != EVENTS_GROUP
    {
        offered_versions.push("v1".to_owned());
    }
    let versions = offered_versions.into_iter().map(|version| (version, Columns::built_in(kind)));
    entry.versions = versions.collect();
    entry
}

/// Returns the resource that a CRD defines.
fn custom_entry(objects: &Objects, definition: &Node) -> Option<ServedResource> {
    let definition = convert(Schema::get(), definition, "apiextensions.k8s.io/v1")?;
    let spec = definition.get("spec")?;
    let name = |name| spec.text_at(&["names", name]).to_owned();
    let names = |name| {
        spec.items_at(&["names", name])
            .iter()
            .filter_map(Node::as_text)
            .map(str::to_owned)
            .collect()
    };
    let group = spec.get("group")?.as_text()?;
    let resource = Resource {
        name: name("plural"),
        kind: name("kind"),
        group: group.to_owned(),
        short: names("shortNames"),
        directory: format!("{group}/{}", name("plural")),
    };
    let prefix = objects.prefix(&resource.directory);
    let mut entry = ServedResource::new(resource, prefix, spec.text_at(&["scope"]) != "Cluster");
    let singular = name("singular");
    if !singular.is_empty() {
        entry.singular = singular;
    }
    let list_kind = name("listKind");
    if !list_kind.is_empty() {
        entry.list_kind = list_kind;
    }
    entry.categories = names("categories");
    entry.conversion = match spec.text_at(&["conversion", "strategy"]) {
        "Webhook" => Conversion::Webhook,
        _ => Conversion::Rename,
    };
    let versions = spec.items_at(&["versions"]);
    let version_name = |version: &Node| version.text_at(&["name"]).to_owned();
    let is_served =
        |version: &&Node| version.get("served").is_some_and(|flag| flag.value == Value::Bool(true));
    let served_versions = versions.iter().filter(is_served).map(version_name).collect();
    for offered_version in
        entry.choose_versions(served_versions, &sample_objects(objects, &entry.prefix))
    {
        let version = versions.iter().find(|version| version_name(version) == offered_version);
        let columns = version.map(|version| version.items_at(&["additionalPrinterColumns"]));
        let columns = Columns::custom(columns.unwrap_or_default());
        entry.versions.insert(offered_version, columns);
    }
    Some(entry)
}

/// Returns the resources that have objects but are not among the `declared` ones: OpenShift's own
/// kinds, and custom resources whose CRD is gone. Each is described by its first object.
fn undeclared_entries(objects: &Objects, declared: &[ServedResource]) -> Vec<ServedResource> {
    let declared: BTreeSet<&str> = declared.iter().map(|entry| &*entry.prefix).collect();
    let mut entries = Vec::new();
    for root in &objects.roots {
        let mut positions = objects.range(root);
        while let Some(position) = positions.next() {
            let below = objects.stored(position).ok().and_then(|kv| kv.key.get(root.len()..));
            // `ObjectKey` expects a root of one segment.
            let key = [b"/-/", below.unwrap_or_default()].concat();
            let Some(key) = ObjectKey::of(&key) else {
                continue;
            };
            let prefix = format!("{root}{}/", key.directory);
            // Skip the other objects of this resource.
            positions.start = positions.start.max(objects.range(&prefix).end);
            if !declared.contains(&*prefix)
                && let Ok(object) = objects.read(position)
                && let Some(entry) = entry_from_object(&object, &key, prefix)
            {
                entries.push(entry);
            }
        }
    }
    entries
}

/// Describes the resource of an object. Returns `None` for a built-in kind in another directory,
/// which kube-apiserver uses for itself.
fn entry_from_object(object: &Node, key: &ObjectKey<'_>, prefix: String) -> Option<ServedResource> {
    let api_version = object.text_at(&["apiVersion"]);
    let kind = object.text_at(&["kind"]);
    let (group, version) = split_api_version(api_version);
    if group.is_empty() || Resource::of_kind(api_version, kind).is_some() {
        return None;
    }
    let guess = directory_of(api_version, kind);
    let plural = match key.plural_and_group() {
        (plural, Some(_)) => plural,
        _ => guess.rsplit('/').next()?,
    };
    let resource = Resource {
        name: plural.to_owned(),
        kind: kind.to_owned(),
        group: group.to_owned(),
        short: Vec::new(),
        directory: key.directory.to_owned(),
    };
    let mut entry = ServedResource::new(resource, prefix, key.namespace.is_some());
    entry.versions.insert(version.to_owned(), Columns::custom(&[]));
    Some(entry)
}
