//! Resolves an argument of `boltfs etcd undelete` to the keys that it stands for.

use super::PlanError;
use super::history::History;
use crate::etcd::cluster::selector::ResourceSelector;
use crate::etcd::mvcc::history::versions::versions;
use crate::k8s::object_key::ObjectKey;
use crate::k8s::resources::ROOTS;

/// The directory of the CustomResourceDefinitions (CRDs).
pub const DEFINITIONS: &str = "apiextensions.k8s.io/customresourcedefinitions";

/// A key, with the keys that Kubernetes deletes along with it; or a directory of keys.
pub struct Target {
    /// The key, or the directory with its trailing slash.
    pub key: Vec<u8>,
    content: Content,
}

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
    fn of_key(key: &[u8]) -> Target {
        let object = ObjectKey::of(key).filter(|object| object.namespace.is_none());
        let content = object.and_then(|object| match object.directory {
            "namespaces" => Some(Content::Namespace {
                // OpenShift stores the objects of one namespace below two roots.
                roots: match object.is_kubernetes() {
                    true => ROOTS.map(str::to_owned).to_vec(),
                    false => vec![object.root.to_owned()],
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
        Target {
            key: key.to_vec(),
            content: content.unwrap_or(Content::None),
        }
    }

    /// Returns true unless the target is a single key.
    pub fn has_content(&self) -> bool {
        !matches!(self.content, Content::None)
    }

    /// Returns true for a directory of keys.
    pub fn is_directory(&self) -> bool {
        matches!(&self.content, Content::Prefix(prefix) if *prefix == self.key)
    }

    /// Returns true if `key` is the target's own key or part of its content.
    pub fn contains(&self, key: &[u8]) -> bool {
        key == self.key
            || match &self.content {
                Content::None => false,
                Content::Prefix(prefix) => key.starts_with(prefix),
                Content::Namespace { roots, name } => {
                    // Comparing one segment first spares most keys the parsing.
                    key.rsplit(|&byte| byte == b'/').nth(1) == Some(name.as_bytes())
                        && ObjectKey::of(key).is_some_and(|object| {
                            object.namespace == Some(name)
                                && roots.iter().any(|root| root == object.root)
                        })
                }
            }
    }
}

/// Resolves `name`, which is a key, `KIND/NAME`, or a directory of keys, in this order.
///
/// # Errors
/// The history has no such key, or `name` does not identify one object.
pub fn resolve(
    history: &History<'_>,
    name: &[u8],
    namespace: Option<&str>,
) -> Result<Target, PlanError> {
    let databases = history.databases;
    let selector = ResourceSelector::read(databases.live, databases.index, name, namespace);
    let directory = [name.strip_suffix(b"/").unwrap_or(name), b"/"].concat();
    let is_object = |key: &[u8]| {
        let last = |key| <[u8]>::rsplit(key, |&byte| byte == b'/').next();
        let selector = selector.as_ref().filter(|_| last(key) == last(name));
        selector.is_some_and(|selector| selector.means(key))
    };
    let found = versions(databases.past, |key| {
        key == name || key.starts_with(&directory) || is_object(key)
    });
    if found.contains_key(name) && name != directory {
        return Ok(Target::of_key(name));
    }
    let objects: Vec<_> = found.iter().filter(|(key, _)| is_object(key)).collect();
    let deleted = objects.iter().filter(|(key, versions)| {
        history.live(key).is_none() || !history.deletions(versions).is_empty()
    });
    let deleted: Vec<_> = deleted.map(|(key, _)| key.to_vec()).collect();
    match (&deleted[..], &objects[..]) {
        ([key], _) => Ok(Target::of_key(key)),
        ([], [(key, _)]) => Ok(Target::of_key(key)),
        ([], [_, ..]) => Err(PlanError::NotDeleted(name.to_vec())),
        ([_, ..], _) => Err(PlanError::Ambiguous(name.to_vec(), deleted)),
        ([], []) if !found.is_empty() && !name.is_empty() => Ok(Target {
            key: directory.clone(),
            content: Content::Prefix(directory),
        }),
        ([], []) if selector.is_some() && !name.contains(&b'/') => {
            Err(PlanError::NoName(name.to_vec()))
        }
        ([], []) => Err(PlanError::Unknown(name.to_vec())),
    }
}
