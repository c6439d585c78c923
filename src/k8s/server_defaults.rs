//! The changes that kube-apiserver makes to a written object: it fills in metadata from the key,
//! completes a new object, keeps the assigned fields of a replaced one, and deletes a terminating
//! object that loses its last finalizer.
//!
//! This lets users copy a manifest from Git, or the output of `kubectl get -o yaml`, into a mount.
//! [`requirements`] rejects the objects that cannot be completed without a server.

mod created;
mod replaced;

use base64::Engine;
use base64::engine::general_purpose::STANDARD as BASE64;
use sha2::{Digest, Sha256};

use super::creation_time::{NOW, creation_timestamp};
use super::format::cbor;
use super::object::{self, MAGIC, built_in_kind};
use super::placement::{Identity, KeyParts};
use super::resources::Resource;
use super::schema::Schema;
use super::{custom_resources, job, requirements, scalar, service};
pub use crate::fs::program::tree::Finished;
use crate::value::codec::protobuf::Fields;
use crate::value::object::{Node, Value};

/// Applies the server's changes to `value`, which replaces `before` at `key`. `sibling` is the
/// value of another object of the same resource.
pub fn finish(key: &[u8], value: &[u8], before: Option<&[u8]>, sibling: Option<&[u8]>) -> Finished {
    if before.is_some_and(|before| is_complete(value, before)) {
        return Finished::AsWritten;
    }
    let Some(written) = object::read(value) else {
        return Finished::AsWritten;
    };
    let Some(parts) = KeyParts::of(key, &Identity::of(&written)) else {
        return Finished::AsWritten;
    };
    let old = before.and_then(object::read);
    if let Some(old) = &old
        && has_lost_last_finalizer(old, &written)
    {
        return Finished::Removed;
    }

    let node = complete_object(&written, old.as_ref(), &parts, || new_uid(key, value));
    // Use the encoding of the other objects, JSON or CBOR: every server version reads those.
    let encoding_model = before
        .or(sibling)
        .filter(|other| is_json_and_cbor(value, other) || is_json_and_cbor(other, value));
    if node == written && encoding_model.is_none() {
        return Finished::AsWritten;
    }

    // An object that ends up unchanged keeps its stored bytes.
    let schema = Schema::get();
    let old = before.zip(old.as_ref());
    let finished = if value.starts_with(MAGIC) {
        let encode = |node| object::encode(schema, node, None).ok();
        let finished = encode(&node);
        match old {
            Some((before, old)) if encode(old) == finished => Some(before.to_vec()),
            _ => finished,
        }
    } else {
        match old {
            Some((before, old)) if custom_resources::is_same(old, &node) => Some(before.to_vec()),
            _ => custom_resources::encode(schema, &node, encoding_model.or(Some(value))).ok(),
        }
    };
    finished.map_or(Finished::AsWritten, Finished::Value)
}

fn uid(object: &Node) -> &str {
    object.text_at(&["metadata", "uid"])
}

/// Returns the object that the server would store for `written`, which replaces `old`.
fn complete_object(
    written: &Node,
    old: Option<&Node>,
    key: &KeyParts<'_>,
    new_uid: impl Fn() -> String,
) -> Node {
    let mut node = written.clone();
    let kind = built_in_kind(written);
    // No server has stored an object without a UID.
    let is_manifest = uid(written).is_empty();
    // An earlier object of the same name, or one from another cluster.
    let is_copy = !is_manifest && old.is_some_and(|old| uid(old) != uid(written));
    // A copy that cannot be an update is completed like a new object.
    let old = old.filter(|old| !(is_copy && must_be_recreated(written, old)));

    // `is_from_manifest` takes a Service with an old creationTimestamp for a restored one, which
    // may share an address. So a new Service must not keep a timestamp that was copied.
    let is_new_service = kind == "Service" && is_manifest && old.is_none();
    if is_new_service && let Some(metadata) = node.map_at(&["metadata"]) {
        metadata.remove(&["creationTimestamp"]);
    }
    set_metadata(&mut node, key, old, new_uid);
    match old {
        None => created::complete(&mut node, is_manifest),
        Some(old) if is_manifest => replaced::inherit(&mut node, old),
        Some(_) => {}
    }

    // kubectl prints objects with a resourceVersion and without managedFields. Only an edit of the
    // stored object, which has no resourceVersion, removes them on purpose.
    let is_from_kubectl = !written.text_at(&["metadata", "resourceVersion"]).is_empty();
    if let Some(old) = old
        && (is_manifest || is_copy || is_from_kubectl)
    {
        replaced::keep_managed_fields(&mut node, old);
    }

    match (kind, old) {
        ("Job", _) => job::set_selector(&mut node, old),
        ("Secret", _) => merge_string_data(&mut node),
        ("Service", Some(old)) => {
            if is_copy && !service::cluster_ip(old).is_empty() {
                service::remove_addresses(&mut node);
            }
            service::keep_allocations(&mut node, old);
        }
        _ => {}
    }
    if is_manifest && let Some(old) = old {
        replaced::advance_generation(&mut node, old);
    }
    node
}

/// Returns true if `copy` cannot become an update of `old`, and so keeps its own UID, as if `old`
/// had been deleted first.
fn must_be_recreated(copy: &Node, old: &Node) -> bool {
    let is_headless = |object| service::cluster_ip(object) == "None";
    match built_in_kind(copy) {
        "Service" => is_headless(copy) != is_headless(old),
        "Job" if !job::has_manual_selector(copy) => job::has_manual_selector(old),
        // A claim with another UID would release the volume that is bound now.
        "PersistentVolumeClaim" => false,
        _ => requirements::changed_immutable(copy, old).is_some(),
    }
}

/// Moves the `stringData` of a Secret, which the server never stores, to its `data`.
fn merge_string_data(secret: &mut Node) {
    let Some(plaintexts) = secret.take("stringData") else {
        return;
    };
    for member in plaintexts.members().unwrap_or_default() {
        if let (Some(text), Some(data)) = (member.node.as_text(), secret.map_at(&["data"])) {
            data.set(&member.name, Node::text(BASE64.encode(text)));
        }
    }
}

fn is_json_and_cbor(first: &[u8], second: &[u8]) -> bool {
    first.starts_with(b"{") && second.starts_with(cbor::MAGIC)
}

/// Returns true if the metadata is unchanged and has every field that the server sets. This holds
/// after most edits, and saves decoding the object.
fn is_complete(value: &[u8], before: &[u8]) -> bool {
    // The field numbers of `ObjectMeta`.
    const NAME: u32 = 1;
    const NAMESPACE: u32 = 3;
    const SELF_LINK: u32 = 4;
    const UID: u32 = 5;
    const RESOURCE_VERSION: u32 = 6;
    const CREATION_TIMESTAMP: u32 = 8;

    let (Some((kind, metadata)), Some(previous)) =
        (object::metadata(value), object::metadata(before))
    else {
        return false;
    };
    let is_set = |number| {
        Fields::new(metadata)
            .flatten()
            .any(|field| field.number == number && field.bytes().is_ok_and(|b| !b.is_empty()))
    };
    let is_namespaced = || {
        let resource = Resource::built_in()
            .iter()
            .find(|resource| resource.kind == kind);
        resource.is_none_or(Resource::is_namespaced)
    };

    (kind, metadata) == previous
        // These kinds also have fields outside of their metadata that the server changes.
        && !matches!(kind, "Job" | "Namespace" | "Secret" | "Service")
        && is_set(NAME)
        && is_set(UID)
        && is_set(CREATION_TIMESTAMP)
        && (is_set(NAMESPACE) || !is_namespaced())
        && !is_set(SELF_LINK)
        && !is_set(RESOURCE_VERSION)
}

/// Returns a field of `metadata`, unless it is missing or null.
fn metadata_field<'n>(object: &'n Node, name: &str) -> Option<&'n Node> {
    object
        .at(&["metadata", name])
        .filter(|node| !scalar::is_null(node))
}

/// Sets the metadata that the server controls, regardless of what the client wrote.
fn set_metadata(
    node: &mut Node,
    key: &KeyParts<'_>,
    old: Option<&Node>,
    new_uid: impl Fn() -> String,
) {
    let resource = Identity::of(node).resource();
    let Some(metadata) = node.map_at(&["metadata"]) else {
        return;
    };
    let previous = |name| old.and_then(|old| metadata_field(old, name));
    set_missing(metadata, "name", Some(&Node::text(key.name)));
    if resource.is_some_and(|resource| !resource.is_namespaced()) {
        metadata.remove(&["namespace"]);
    } else if !key.namespace.is_empty() {
        set_missing(metadata, "namespace", Some(&Node::text(key.namespace)));
    }
    for (name, new) in [
        ("uid", new_uid()),
        (
            "creationTimestamp",
            creation_timestamp().unwrap_or_default(),
        ),
    ] {
        match previous(name) {
            Some(previous) => metadata.set(name, previous.clone()),
            None => set_missing(metadata, name, Some(&Node::text(new))),
        }
    }
    set_missing(metadata, "generation", previous("generation"));
    metadata.remove(&["resourceVersion", "selfLink"]);
}

/// Returns true if a terminating object has lost its last finalizer. An object with a grace period,
/// such as a pod, still waits for its containers. Only an edit of the object itself, with its
/// UID, removes finalizers.
fn has_lost_last_finalizer(old: &Node, written: &Node) -> bool {
    let grace = metadata_field(old, "deletionGracePeriodSeconds");
    let has_grace = grace.is_some_and(|grace| grace.value != Value::Number("0".to_owned()));
    metadata_field(old, "deletionTimestamp").is_some()
        && uid(written) == uid(old)
        && !has_grace
        && finalizer_count(old) > 0
        && finalizer_count(written) == 0
}

/// Counts the finalizers, including those in the spec of a namespace.
fn finalizer_count(node: &Node) -> usize {
    let count = |part| node.items_at(&[part, "finalizers"]).len();
    let is_namespace = built_in_kind(node) == "Namespace";
    count("metadata") + if is_namespace { count("spec") } else { 0 }
}

/// Returns a unique UID.
fn new_uid(key: &[u8], value: &[u8]) -> String {
    let length = (key.len() as u64).to_le_bytes();
    let hash = Sha256::new()
        .chain_update(NOW.to_le_bytes())
        .chain_update(length)
        .chain_update(key)
        .chain_update(value)
        .finalize();
    let hex: String = hash
        .iter()
        .take(16)
        .map(|byte| format!("{byte:02x}"))
        .collect();
    let part = |range| hex.get(range).unwrap_or_default();
    // Formatted as a version 4 (random) UUID.
    format!(
        "{}-{}-4{}-8{}-{}",
        part(0..8),
        part(8..12),
        part(13..16),
        part(17..20),
        part(20..32)
    )
}

/// Sets a member that is missing, null or empty.
fn set_missing(map: &mut Node, name: &str, node: Option<&Node>) {
    let is_missing = map
        .get(name)
        .is_none_or(|node| scalar::is_null(node) || node.as_text() == Some(""));
    if is_missing && let Some(node) = node {
        map.set(name, node.clone());
    }
}
