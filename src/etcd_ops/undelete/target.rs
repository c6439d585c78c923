//! The keys that one argument of `boltfs etcd undelete` stands for.

use crate::k8s::object_key::{ObjectKey, Roots};
use crate::k8s::resources::ROOTS;

/// The directory of the CustomResourceDefinitions (CRDs).
pub const DEFINITIONS: &str = "apiextensions.k8s.io/customresourcedefinitions";

/// A key, with the keys that Kubernetes deletes along with it; or a directory of keys.
#[derive(Clone)]
pub struct Target {
    /// The key, or the directory with its trailing slash.
    pub key: Vec<u8>,
    content: Content,
}

#[derive(Clone)]
enum Content {
    None,
    /// The objects of the namespace `name`, below any of `roots`.
    Namespace {
        roots: Vec<String>,
        name: String,
    },
    /// The keys with this prefix.
    Prefix(Vec<u8>),
}

impl Target {
    /// Returns the target of `key`, with the content that its kind has.
    pub fn of_key(key: &[u8], roots: &Roots) -> Target {
        let object = roots.object(key).filter(|object| object.namespace.is_none());
        let content = object.and_then(|object| match object.directory {
            "namespaces" => Some(Content::Namespace {
                // OpenShift stores the objects of one namespace below two roots.
                roots: if object.is_kubernetes() {
                    ROOTS.map(str::to_owned).to_vec()
                } else {
                    vec![object.root.to_owned()]
                },
                name: object.name.to_owned(),
            }),
            DEFINITIONS => {
                let (plural, group) = object.name.split_once('.')?;
                let prefix = format!("{}{group}/{plural}/", object.root);
                Some(Content::Prefix(prefix.into()))
            }
            _ => None,
        });
        Target { key: key.to_vec(), content: content.unwrap_or(Content::None) }
    }

    /// Returns the target of the keys that start with `directory`.
    pub fn of_directory(directory: Vec<u8>) -> Target {
        Target { key: directory.clone(), content: Content::Prefix(directory) }
    }

    /// Returns true for the directory that has all keys.
    pub fn is_everything(&self) -> bool {
        self.key.is_empty()
    }

    /// Returns true unless the target is a single key.
    pub fn has_content(&self) -> bool {
        !matches!(self.content, Content::None)
    }

    /// Returns true for a directory of keys.
    pub fn is_directory(&self) -> bool {
        matches!(&self.content, Content::Prefix(prefix) if *prefix == self.key)
    }

    /// Returns the name of the namespace that is the target.
    pub fn namespace(&self) -> Option<&str> {
        match &self.content {
            Content::Namespace { name, .. } => Some(name),
            _ => None,
        }
    }

    /// Returns the prefix of the content of a directory or a CRD.
    pub fn prefix(&self) -> Option<&[u8]> {
        match &self.content {
            Content::Prefix(prefix) => Some(prefix),
            _ => None,
        }
    }

    /// Returns true if `key` is the target's own key or part of its content.
    pub fn contains(&self, key: &[u8]) -> bool {
        if key == self.key {
            return true;
        }
        match &self.content {
            Content::None => false,
            Content::Prefix(prefix) => key.starts_with(prefix),
            Content::Namespace { roots, name } => is_in_namespace(key, roots, name),
        }
    }
}

/// Returns true if `key` is that of an object in `namespace`, below one of `roots`.
fn is_in_namespace(key: &[u8], roots: &[String], namespace: &str) -> bool {
    // Comparing one segment first spares most keys the parsing.
    if key.rsplit(|&byte| byte == b'/').nth(1) != Some(namespace.as_bytes()) {
        return false;
    }
    roots.iter().any(|root| {
        ObjectKey::split_at(key, root.len()).is_some_and(|object| {
            object.root == root && object.names_object() && object.namespace == Some(namespace)
        })
    })
}
