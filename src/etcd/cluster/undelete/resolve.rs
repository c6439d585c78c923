//! Resolves an argument of `boltfs etcd undelete` to the keys that it stands for.

use super::history::History;
use super::plan::PlanError;
use super::target::Target;
use crate::etcd::cluster::selector::ResourceSelector;
use crate::etcd::mvcc::history::versions::versions;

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
    if let Some(namespace) = namespace {
        let is_outside = |key: &&&[u8]| {
            let place = history.place(key);
            let place = place.filter(|place| databases.roots.is_kubernetes(place));
            let own = place.and_then(|place| place.namespace);
            own.is_some_and(|own| own != namespace)
        };
        if let Some(key) = found.keys().find(is_outside) {
            return Err(PlanError::OtherNamespace(
                key.to_vec(),
                namespace.to_owned(),
            ));
        }
    }
    if found.contains_key(name) && name != directory {
        return Ok(Target::of_key(name, databases.roots));
    }
    let objects: Vec<_> = found.iter().filter(|(key, _)| is_object(key)).collect();
    let deleted = objects.iter().filter(|(key, versions)| {
        history.live(key).is_none() || !history.deletions(versions).is_empty()
    });
    let deleted: Vec<_> = deleted.map(|(key, _)| key.to_vec()).collect();
    match (&deleted[..], &objects[..]) {
        ([key], _) => Ok(Target::of_key(key, databases.roots)),
        ([], [(key, _)]) => Ok(Target::of_key(key, databases.roots)),
        ([], [_, ..]) => Err(PlanError::NotDeleted(name.to_vec())),
        ([_, ..], _) => Err(PlanError::Ambiguous(name.to_vec(), deleted)),
        ([], []) if !found.is_empty() && !name.is_empty() => Ok(Target::of_directory(directory)),
        ([], []) if selector.is_some() && !name.contains(&b'/') => {
            Err(PlanError::NoName(name.to_vec()))
        }
        ([], []) => Err(PlanError::Unknown(name.to_vec())),
    }
}
