//! Resolves an argument of `boltfs etcd undelete` to the keys that it stands for.

use super::deletions::Deletions;
use super::history::History;
use super::plan::PlanError;
use super::target::Target;
use crate::etcd::cluster::selector::ResourceSelector;

/// Resolves `name`, which is a key, `KIND/NAME`, or a directory of keys, in this order.
///
/// # Errors
/// The history has no such key, or `name` does not identify one object.
pub fn resolve(
    history: &History<'_>,
    deletions: &Deletions<'_>,
    name: &[u8],
    namespace: Option<&str>,
) -> Result<Target, PlanError> {
    let databases = history.databases;
    let selector = ResourceSelector::read(databases.live, databases.index, name, namespace);
    let directory = [name.strip_suffix(b"/").unwrap_or(name), b"/"].concat();
    let last_segment = |key| <[u8]>::rsplit(key, |&byte| byte == b'/').next();
    let mut objects = Vec::new();
    if let (Some(selector), Some(segment)) = (&selector, last_segment(name)) {
        let keys = history.keys_with_segment(segment).iter().copied();
        objects.extend(
            keys.filter(|&key| last_segment(key) == Some(segment) && selector.matches(key)),
        );
    }

    let is_key = !history.changes(name).is_empty();
    let below = history.keys_below(&directory);
    if let Some(namespace) = namespace {
        let is_outside = |key: &&[u8]| {
            let place = history.place_in_cluster(key);
            let own = place.and_then(|place| place.namespace);
            own.is_some_and(|own| own != namespace)
        };
        let mut named_keys = below.iter().copied().chain(is_key.then_some(name));
        if let Some(key) = named_keys.find(is_outside) {
            let namespace = namespace.to_owned();
            return Err(PlanError::OtherNamespace(key.to_vec(), namespace));
        }
    }

    if is_key && name != directory {
        return Ok(Target::of_key(name, databases.roots));
    }
    let deleted: Vec<_> = objects
        .iter()
        .filter(|key| !deletions.of(key).is_empty())
        .map(|key| key.to_vec())
        .collect();
    match (&deleted[..], &objects[..]) {
        ([key], _) => Ok(Target::of_key(key, databases.roots)),
        ([], [key]) => Ok(Target::of_key(key, databases.roots)),
        ([], [_, ..]) => Err(PlanError::NotDeleted(name.to_vec())),
        ([_, ..], _) => Err(PlanError::Ambiguous(name.to_vec(), deleted)),
        ([], []) if !below.is_empty() && !name.is_empty() => Ok(Target::of_directory(directory)),
        ([], []) if selector.is_some() && !name.contains(&b'/') => {
            Err(PlanError::NoName(name.to_vec()))
        }
        ([], []) => Err(PlanError::Unknown(name.to_vec())),
    }
}
