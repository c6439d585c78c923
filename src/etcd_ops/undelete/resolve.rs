//! Resolves an argument of `boltfs etcd undelete` to the keys that it stands for.

use super::deletions::Deletions;
use super::history::History;
use super::plan::PlanError;
use super::target::Target;
use crate::etcd::cluster::selector::ResourceSelector;

/// Resolves `name`, which is a key, `KIND/NAME`, or a directory of keys, in this order.
pub fn resolve(
    history: &History<'_>,
    deletions: &Deletions<'_>,
    name: &[u8],
    namespace: Option<&str>,
) -> Result<Target, PlanError> {
    let databases = history.databases;
    let selector = ResourceSelector::read(databases.live, databases.index, name, namespace);
    let directory = [name.strip_suffix(b"/").unwrap_or(name), b"/"].concat();
    let is_key = !history.changes(name).is_empty();
    let directory_keys = history.keys_below(&directory);

    if let Some(namespace) = namespace {
        for key in &directory_keys {
            verify_namespace(history, key, namespace)?;
        }
        if is_key {
            verify_namespace(history, name, namespace)?;
        }
    }

    // A trailing slash asks for the directory, even if a key has that name.
    if is_key && !name.ends_with(b"/") {
        return Ok(Target::of_key(name, databases.roots));
    }
    if let Some(selector) = &selector {
        let objects = matching_objects(history, selector, last_segment(name));
        if !objects.is_empty() {
            let key = choose_object(&objects, deletions, name)?;
            return Ok(Target::of_key(key, databases.roots));
        }
    }
    if !directory_keys.is_empty() && !name.is_empty() {
        return Ok(Target::of_directory(directory));
    }

    let is_bare_kind = selector.is_some() && !name.contains(&b'/');
    if is_bare_kind {
        Err(PlanError::NoName(name.to_vec()))
    } else {
        Err(PlanError::Unknown(name.to_vec()))
    }
}

/// Rejects the key of an object in another namespace. Keys without a namespace pass.
fn verify_namespace(history: &History<'_>, key: &[u8], namespace: &str) -> Result<(), PlanError> {
    if let Some(place) = history.place_in_cluster(key)
        && let Some(key_namespace) = place.namespace
        && key_namespace != namespace
    {
        return Err(PlanError::OtherNamespace(key.to_vec(), namespace.to_owned()));
    }
    Ok(())
}

/// Returns the keys in the history that end in `object_name` and match `selector`.
fn matching_objects<'a>(
    history: &History<'a>,
    selector: &ResourceSelector<'_>,
    object_name: &[u8],
) -> Vec<&'a [u8]> {
    history
        .keys_with_segment(object_name)
        .iter()
        .copied()
        .filter(|key| last_segment(key) == object_name && selector.matches(key))
        .collect()
}

/// Chooses among the `objects` that match `name`: the only one, or else the only deleted one.
fn choose_object<'a>(
    objects: &[&'a [u8]],
    deletions: &Deletions<'_>,
    name: &[u8],
) -> Result<&'a [u8], PlanError> {
    if let [key] = objects {
        return Ok(key);
    }
    let deleted_keys: Vec<_> =
        objects.iter().copied().filter(|key| !deletions.of(key).is_empty()).collect();
    match deleted_keys[..] {
        [] => Err(PlanError::NotDeleted(name.to_vec())),
        [key] => Ok(key),
        _ => {
            let candidates = deleted_keys.iter().map(|key| key.to_vec()).collect();
            Err(PlanError::Ambiguous(name.to_vec(), candidates))
        }
    }
}

fn last_segment(key: &[u8]) -> &[u8] {
    key.rsplit(|&byte| byte == b'/').next().unwrap_or(key)
}
