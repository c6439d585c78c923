//! Which resource a key of etcd holds: a key file speaks of resources.

use super::cipher;
use super::provider_config::{EncryptionKey, ResourceConfig};
use crate::k8s::apply_form;
use crate::k8s::node::Node;
use crate::k8s::object_key::ObjectKey;
use crate::k8s::resources::{directory_of, full_name, group_of};

/// The entry of a key file that counts for the object `text` at `etcd_key`, if any does.
pub(super) fn entry<'a>(
    entries: &'a [ResourceConfig],
    etcd_key: &[u8],
    text: &[u8],
) -> Option<&'a ResourceConfig> {
    let (name, group) = ObjectKey::split(etcd_key)?.plural_and_group();
    let group = match group {
        Some(group) => group.to_owned(),
        None => group_of(&member(&apply_form::read(text)?, "apiVersion")?).to_owned(),
    };
    // In whatever order they stand there.
    let wanted = [
        full_name(name, &group),
        format!("*.{group}"),
        "*.*".to_owned(),
    ];
    wanted.iter().find_map(|wanted| {
        let lists = |entry: &&ResourceConfig| entry.resources.contains(wanted);
        entries.iter().find(lists)
    })
}

fn member(node: &Node, name: &str) -> Option<String> {
    node.get(name).and_then(Node::as_text).map(str::to_owned)
}

/// The key of etcd that `data`, which is stored at `etcd_key`, was encrypted for: the text says
/// whose it is, and the tag proves it.
pub(super) fn of_copy(etcd_key: &[u8], key: &EncryptionKey, data: &[u8]) -> Option<String> {
    let object = apply_form::read(&cipher::unproven(key.provider, &key.secret, data)?)?;
    let metadata = object.get("metadata")?;
    let name = member(metadata, "name")?;
    let name = match member(metadata, "namespace") {
        Some(namespace) => format!("{namespace}/{name}"),
        None => name,
    };
    let place = ObjectKey::split(etcd_key)?;
    let api_version = member(&object, "apiVersion").unwrap_or_default();
    let kind = member(&object, "kind").unwrap_or_default();
    let mut keys = [
        place.directory.to_owned(),
        directory_of(&api_version, &kind),
    ]
    .into_iter();
    let key_in = |directory: String| format!("{}{directory}/{name}", place.root);
    let fits = |other: &String| {
        cipher::decrypt(key.provider, &key.secret, other.as_bytes(), data).is_some()
    };
    keys.find_map(|directory| Some(key_in(directory)).filter(fits))
}
