//! The key at which kube-apiserver looks for an object, and the ways to miss that key.
//!
//! The server lists a resource by key prefix, but reads and deletes an object at the key that its
//! name and namespace give. An object at another key is therefore invisible, or listed but
//! impossible to delete; one without its namespace directory also breaks every watch.

use std::fmt;

use super::object_key::ObjectKey;
use super::resources::{Resource, group_of};
use crate::value::object::Node;

/// Directories with kube-apiserver's own records, whose names differ from their keys.
const INTERNAL: [&str; 3] = ["ranges", "masterleases", "peerserverleases"];

/// The fields of an object that determine its key. A missing field is empty.
#[derive(Debug, Clone, Copy)]
pub struct Identity<'o> {
    /// The apiVersion.
    pub api_version: &'o str,
    /// The kind.
    pub kind: &'o str,
    /// `metadata.namespace`.
    pub namespace: &'o str,
    /// `metadata.name`.
    pub name: &'o str,
}

impl<'o> Identity<'o> {
    /// Reads the identity of an object.
    pub fn of(object: &'o Node) -> Identity<'o> {
        Identity {
            api_version: object.text_at(&["apiVersion"]),
            kind: object.text_at(&["kind"]),
            namespace: object.text_at(&["metadata", "namespace"]),
            name: object.text_at(&["metadata", "name"]),
        }
    }

    /// Returns the built-in resource of the object, also for the second API group of a resource.
    pub fn resource(&self) -> Option<&'static Resource> {
        match group_of(self.api_version) {
            "extensions" | "events.k8s.io" => {
                Resource::built_in().iter().find(|known| known.kind == self.kind)
            }
            _ => Resource::of_kind(self.api_version, self.kind),
        }
    }
}

/// The storage location of a resource.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Location {
    /// The directory, below the cluster's key prefix: `services/specs`.
    pub directory: String,
    /// True if the directory has a subdirectory for each namespace.
    pub is_namespaced: bool,
}

impl Location {
    /// Returns the location of a built-in kind.
    pub fn built_in(identity: &Identity<'_>) -> Option<Location> {
        identity.resource().map(|resource| Location {
            directory: resource.directory.clone(),
            is_namespaced: resource.is_namespaced(),
        })
    }

    /// Returns the key of an object. `root` is the cluster's key prefix: `/registry/`.
    pub fn key(&self, root: &str, namespace: &str, name: &str) -> String {
        if self.is_namespaced {
            format!("{root}{}/{namespace}/{name}", self.directory)
        } else {
            format!("{root}{}/{name}", self.directory)
        }
    }

    /// Splits a key of this resource, whatever its prefix.
    fn split<'k>(&self, key: &'k str) -> Option<KeyParts<'k>> {
        let (above, name) = key.rsplit_once('/')?;
        let (above, namespace) =
            if self.is_namespaced { above.rsplit_once('/')? } else { (above, "") };
        let root = above.strip_suffix(&self.directory)?;
        root.ends_with('/').then_some(KeyParts { root, namespace, name })
    }
}

/// The parts of a key that surround the directory of the resource.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct KeyParts<'k> {
    /// The cluster's key prefix, with its final slash.
    pub root: &'k str,
    /// The namespace; empty if there is none.
    pub namespace: &'k str,
    /// The name.
    pub name: &'k str,
}

impl<'k> KeyParts<'k> {
    /// Splits the key of an object. The kind reveals where a prefix of several segments ends.
    /// Returns `None` if the key does not name an object.
    pub fn of(key: &'k [u8], identity: &Identity<'_>) -> Option<KeyParts<'k>> {
        let text = std::str::from_utf8(key).ok()?;
        Location::built_in(identity)
            .and_then(|location| location.split(text))
            .or_else(|| KeyParts::split_at_group(text, group_of(identity.api_version)))
            .or_else(|| KeyParts::split_at_first_segment(key))
    }

    /// Splits the key of a custom resource: `ROOT/GROUP/PLURAL/[NAMESPACE/]NAME`.
    fn split_at_group(key: &'k str, group: &str) -> Option<KeyParts<'k>> {
        if group.is_empty() {
            return None;
        }
        let directory = format!("/{group}/");
        let start = key.find(&directory)?;
        let (_plural, rest) = key.get(start + directory.len()..)?.split_once('/')?;
        let (namespace, name) = rest.split_once('/').unwrap_or(("", rest));
        let root = key.get(..=start)?;
        if name.contains('/') {
            return None;
        }
        Some(KeyParts { root, namespace, name })
    }

    /// Splits a key whose first segment is taken for the cluster's prefix.
    fn split_at_first_segment(key: &'k [u8]) -> Option<KeyParts<'k>> {
        let key = ObjectKey::of(key)?;
        if INTERNAL.contains(&key.directory) {
            return None;
        }
        Some(KeyParts {
            root: key.root,
            namespace: key.namespace.unwrap_or_default(),
            name: key.name,
        })
    }
}

/// The reason why kube-apiserver cannot serve an object from its key.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Misplaced {
    /// The object belongs at this key.
    Directory(String),
    /// The name or the namespace of the object differs from its key.
    OtherName {
        /// `metadata.name` or `metadata.namespace`.
        field: &'static str,
        /// The value of the field.
        found: String,
        /// The key at which the object belongs.
        key: String,
    },
    /// The object lacks this field.
    Missing(&'static str),
    /// A cluster-scoped object has a namespace.
    ClusterScoped,
    /// The name or namespace cannot be a segment of a URL path.
    InvalidName(String),
}

impl fmt::Display for Misplaced {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Misplaced::Directory(key) => write!(
                f,
                "kube-apiserver cannot serve the object from this key: it belongs at {key}"
            ),
            Misplaced::OtherName { field, found, key } => {
                write!(f, "{field} is {found:?}, which does not match the key: move it to {key}")
            }
            Misplaced::Missing(field) => write!(f, "the object has no {field}: add that field"),
            Misplaced::ClusterScoped => {
                f.write_str("objects of this kind have no namespace: remove metadata.namespace")
            }
            Misplaced::InvalidName(name) => write!(
                f,
                "{name:?} cannot be part of a URL of the Kubernetes API: choose another name"
            ),
        }
    }
}

/// Checks that `key` is the key of an object in the cluster with the key prefix `root`. Without the
/// `location` of the resource, only the end of the key is checked.
pub fn check(
    key: &str,
    root: &str,
    identity: &Identity<'_>,
    location: Option<&Location>,
) -> Result<(), Misplaced> {
    let relative_key = key.strip_prefix(root).unwrap_or(key);
    let first = relative_key.split('/').next().unwrap_or_default();
    if INTERNAL.contains(&first) {
        return Ok(());
    }
    let Identity { namespace, name, .. } = *identity;
    let is_invalid = |name: &&str| matches!(*name, "." | "..") || name.contains(['/', '%']);
    let Some(location) = location else {
        return check_end(key, identity);
    };
    if let Some(name) = [name, namespace].into_iter().find(is_invalid) {
        return Err(Misplaced::InvalidName(name.to_owned()));
    }
    let parts = location.split(key).filter(|parts| parts.root == root);
    let Some(parts) = parts else {
        return Err(Misplaced::Directory(intended_key(relative_key, root, identity, location)));
    };
    if !location.is_namespaced && !namespace.is_empty() {
        return Err(Misplaced::ClusterScoped);
    }
    for (field, found, expected) in
        [("metadata.name", name, parts.name), ("metadata.namespace", namespace, parts.namespace)]
    {
        if found.is_empty() && (field == "metadata.name" || location.is_namespaced) {
            return Err(Misplaced::Missing(field));
        }
        if found != expected {
            return Err(Misplaced::OtherName {
                field,
                found: found.to_owned(),
                key: intended_key(relative_key, root, identity, location),
            });
        }
    }
    Ok(())
}

/// Returns the key at which an object belongs. `relative_key`, its present key without the
/// prefix, supplies a missing name or namespace.
fn intended_key(
    relative_key: &str,
    root: &str,
    identity: &Identity<'_>,
    location: &Location,
) -> String {
    let inside = relative_key
        .strip_prefix(&format!("{}/", location.directory))
        .or_else(|| relative_key.split_once('/').map(|(_, rest)| rest));
    let mut segments = inside.unwrap_or(relative_key).rsplit('/');
    let name_in_key = segments.next().unwrap_or("NAME");
    let namespace_in_key = segments.next().unwrap_or("NAMESPACE");
    let name = match identity.name {
        "" => name_in_key,
        name => name,
    };
    let namespace = match identity.namespace {
        "" => namespace_in_key,
        namespace => namespace,
    };
    location.key(root, namespace, name)
}

/// Checks the key of a resource whose directory is unknown, such as one of an aggregated API.
fn check_end(key: &str, identity: &Identity<'_>) -> Result<(), Misplaced> {
    let Identity { namespace, name, .. } = *identity;
    if name.is_empty() {
        return Ok(());
    }
    let Some((parent_path, name_in_key)) = key.rsplit_once('/') else {
        return Ok(());
    };
    let (directory, parent_name) = parent_path.rsplit_once('/').unwrap_or(("", parent_path));
    let (field, found, key) = if name_in_key != name {
        ("metadata.name", name, format!("{parent_path}/{name}"))
    } else if !namespace.is_empty() && parent_name != namespace {
        // A key without a namespace ends in GROUP/RESOURCE/NAME.
        let lacks_namespace = directory.ends_with(&format!("/{}", group_of(identity.api_version)));
        let directory = if lacks_namespace { parent_path } else { directory };
        let key = format!("{directory}/{namespace}/{name}");
        ("metadata.namespace", namespace, key)
    } else {
        return Ok(());
    };
    let found = found.to_owned();
    Err(Misplaced::OtherName { field, found, key })
}
