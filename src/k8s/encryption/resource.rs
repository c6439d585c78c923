//! Maps etcd keys to the resource names that an `EncryptionConfiguration` uses.

use super::cipher;
use super::provider_config::{EncryptionKey, ResourceConfig};
use crate::k8s::apply_form;
use crate::k8s::object_key::ObjectKey;
use crate::k8s::placement::{Identity, KeyParts};
use crate::k8s::resources::{directory_of, full_name, group_of};
use crate::value::object::Node;

/// Returns the entry of a key file that applies to the object `plaintext` at `etcd_key`.
pub(super) fn find_entry<'a>(
    entries: &'a [ResourceConfig],
    etcd_key: &[u8],
    plaintext: &[u8],
) -> Option<&'a ResourceConfig> {
    let (name, group) = split_key(etcd_key, plaintext)?.plural_and_group();
    let group = match group {
        Some(group) => group.to_owned(),
        None => {
            let object = apply_form::read(plaintext)?;
            let api_version = text_member(&object, "apiVersion")?;
            group_of(&api_version).to_owned()
        }
    };
    // The most specific match wins, regardless of the order in the file.
    let patterns = [
        full_name(name, &group),
        format!("*.{group}"),
        "*.*".to_owned(),
    ];
    patterns.iter().find_map(|pattern| {
        let lists_pattern = |entry: &&ResourceConfig| entry.resources.contains(pattern);
        entries.iter().find(lists_pattern)
    })
}

/// Splits the key of the object `plaintext`, whose kind shows where an unusual prefix ends.
fn split_key<'k>(etcd_key: &'k [u8], plaintext: &[u8]) -> Option<ObjectKey<'k>> {
    let default_split = ObjectKey::split(etcd_key);
    if default_split.is_some_and(|key| key.is_kubernetes() && key.known.is_some()) {
        return default_split;
    }
    let object = apply_form::read(plaintext);
    match object.and_then(|object| KeyParts::of(etcd_key, &Identity::of(&object))) {
        Some(parts) => ObjectKey::split_at(etcd_key, parts.root.len()),
        None => default_split,
    }
}

fn text_member(node: &Node, name: &str) -> Option<String> {
    node.get(name).and_then(Node::as_text).map(str::to_owned)
}

/// Returns the etcd key for which `data`, now stored at `etcd_key`, was encrypted. The metadata in
/// the plaintext suggests that key, and the authentication tag proves it.
pub(super) fn original_key(etcd_key: &[u8], key: &EncryptionKey, data: &[u8]) -> Option<String> {
    let plaintext = cipher::decrypt_unverified(key.provider, &key.secret, data)?;
    let object = apply_form::read(&plaintext)?;
    let metadata = object.get("metadata")?;
    let name = text_member(metadata, "name")?;
    let name = match text_member(metadata, "namespace") {
        Some(namespace) => format!("{namespace}/{name}"),
        None => name,
    };
    let object_key = ObjectKey::split(etcd_key)?;
    let api_version = text_member(&object, "apiVersion").unwrap_or_default();
    let kind = text_member(&object, "kind").unwrap_or_default();
    let directories = [
        object_key.directory.to_owned(),
        directory_of(&api_version, &kind),
    ];
    let key_in = |directory: String| format!("{}{directory}/{name}", object_key.root);
    let can_decrypt = |other: &String| {
        cipher::decrypt(key.provider, &key.secret, other.as_bytes(), data).is_some()
    };
    directories.into_iter().map(key_in).find(can_decrypt)
}
