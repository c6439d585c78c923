//! The changes that kube-apiserver makes to a written object: it fills in metadata from the key and
//! from the previous object, and deletes a terminating object that loses its last finalizer.
//!
//! This lets users copy a manifest from Git, or the output of `kubectl get -o yaml`, into a mount.

use std::sync::LazyLock;
use std::time::{SystemTime, UNIX_EPOCH};

use sha2::{Digest, Sha256};

use super::format::cbor;
use super::node::{Member, Node, Value};
use super::object::{self, MAGIC};
use super::object_key::ObjectKey;
use super::schema::Schema;
use super::well_known_types::write_time;
use super::{custom_resources, scalar};
use crate::codec::protobuf::Fields;
pub use crate::keyspace::tree::Finished;

/// The creationTimestamp of new objects. It is fixed for the process, so that an edit always
/// produces the same bytes.
static NOW: LazyLock<i64> = LazyLock::new(|| {
    let since = SystemTime::now().duration_since(UNIX_EPOCH);
    since.map_or(0, |since| since.as_secs().cast_signed())
});

/// Applies the server's changes to `value`, which replaces `before` at `key`. `sibling` is the
/// value of another object of the same resource.
pub fn finish(key: &[u8], value: &[u8], before: Option<&[u8]>, sibling: Option<&[u8]>) -> Finished {
    let Some(object_key) = ObjectKey::of(key) else {
        return Finished::AsWritten;
    };
    if before.is_some_and(|before| has_complete_metadata(&object_key, value, before)) {
        return Finished::AsWritten;
    }
    let Some(mut node) = object::read(value) else {
        return Finished::AsWritten;
    };
    let was = before.and_then(object::read);
    if was
        .as_ref()
        .is_some_and(|was| lost_last_finalizer(was, &node))
    {
        return Finished::Removed;
    }
    let written = node.clone();
    set_metadata(&mut node, &object_key, was.as_ref(), || new_uid(key, value));
    if was.is_none() {
        set_new(&mut node);
    }
    // Use the encoding of the other objects, JSON or CBOR: every server version reads those.
    let is_other = |like: &&[u8]| is_cbor(like).is_some_and(|like| is_cbor(value) == Some(!like));
    let like = before.or(sibling).filter(is_other);
    if node == written && like.is_none() {
        return Finished::AsWritten;
    }
    let schema = Schema::get();
    let was = before.zip(was.as_ref());
    let finished = if value.starts_with(MAGIC) {
        let encode = |node| object::encode(schema, node, None).ok();
        let finished = encode(&node);
        match was {
            Some((before, was)) if encode(was) == finished => Some(before.to_vec()),
            _ => finished,
        }
    } else {
        match was {
            Some((before, was)) if custom_resources::is_same(was, &node) => Some(before.to_vec()),
            _ => custom_resources::encode(schema, &node, like.or(Some(value))).ok(),
        }
    };
    finished.map_or(Finished::AsWritten, Finished::Value)
}

/// Returns true for CBOR, false for JSON, and `None` for any other value.
fn is_cbor(value: &[u8]) -> Option<bool> {
    let is_cbor = value.starts_with(cbor::MAGIC);
    (is_cbor || value.starts_with(b"{")).then_some(is_cbor)
}

/// Returns true if the metadata is unchanged and has every field that the server sets. This holds
/// after most edits, and saves decoding the object.
fn has_complete_metadata(object_key: &ObjectKey<'_>, value: &[u8], before: &[u8]) -> bool {
    let (Some((kind, metadata)), Some(had)) = (object::metadata(value), object::metadata(before))
    else {
        return false;
    };
    let is_set = |number| {
        let mut fields = Fields::new(metadata).flatten();
        fields.any(|field| field.number == number && field.bytes().is_ok_and(|b| !b.is_empty()))
    };
    let (name, namespace, link, uid, version, created) = (1, 3, 4, 5, 6, 8);
    // A namespace also has finalizers in its spec.
    (kind, metadata) == had
        && kind != "Namespace"
        && is_set(name)
        && is_set(uid)
        && is_set(created)
        && (object_key.namespace.is_none() || is_set(namespace))
        && !is_set(link)
        && !is_set(version)
}

/// Sets the metadata that the server controls, regardless of what the client wrote.
fn set_metadata(
    node: &mut Node,
    object_key: &ObjectKey<'_>,
    was: Option<&Node>,
    uid: impl Fn() -> String,
) {
    set_missing(node, "metadata", Some(&Node::new(Value::Map(Vec::new()))));
    let Some(metadata) = node.get_mut("metadata") else {
        return;
    };
    let had = |name| {
        was?.get("metadata")?
            .get(name)
            .filter(|node| !scalar::is_null(node))
    };
    let name = Node::text(object_key.name);
    set_missing(metadata, "name", Some(&name));
    set_missing(
        metadata,
        "namespace",
        object_key.namespace.map(Node::text).as_ref(),
    );
    for (name, new) in [
        ("uid", uid()),
        (
            "creationTimestamp",
            write_time(*NOW, 0, false).unwrap_or_default(),
        ),
    ] {
        match had(name) {
            Some(had) => metadata.set(name, had.clone()),
            None => set_missing(metadata, name, Some(&Node::text(new))),
        }
    }
    set_missing(metadata, "generation", had("generation"));
    metadata.remove(&["resourceVersion", "selfLink"]);
}

/// Sets the fields that the server adds to new objects of some kinds and needs later.
fn set_new(node: &mut Node) {
    let list = |items| Node::new(Value::List(items));
    let map = |name: &str, node| Node::new(Value::Map(vec![Member::new(name, node)]));
    match node.text_at(&["kind"]) {
        // Without this finalizer, the namespace would be deleted before its objects.
        "Namespace" => {
            set_missing(node, "spec", Some(&Node::new(Value::Map(Vec::new()))));
            if let Some(spec) = node.get_mut("spec") {
                set_missing(
                    spec,
                    "finalizers",
                    Some(&list(vec![Node::text("kubernetes")])),
                );
            }
        }
        "CustomResourceDefinition" => {
            let stored = stored_versions(node);
            set_missing(
                node,
                "status",
                Some(&map("storedVersions", list(Vec::new()))),
            );
            if let Some(status) = node.get_mut("status") {
                let is_empty = |node: &Node| node.value == Value::List(Vec::new());
                if status.get("storedVersions").is_none_or(is_empty) {
                    status.set("storedVersions", list(stored));
                }
            }
        }
        _ => {}
    }
}

/// Returns the storage versions of a CustomResourceDefinition.
fn stored_versions(definition: &Node) -> Vec<Node> {
    let versions = definition.items_at(&["spec", "versions"]);
    if versions.is_empty() {
        return vec![Node::text(definition.text_at(&["spec", "version"]))];
    }
    let is_true = |node: &Node| node.value == Value::Bool(true);
    let stored = versions
        .iter()
        .filter(|version| version.get("storage").is_some_and(is_true));
    stored
        .filter_map(|version| version.get("name").cloned())
        .collect()
}

/// Returns true if a terminating object has lost its last finalizer. An object with a grace period,
/// such as a pod, still waits for its containers.
fn lost_last_finalizer(was: &Node, is: &Node) -> bool {
    let metadata = |name| {
        was.get("metadata")?
            .get(name)
            .filter(|node| !scalar::is_null(node))
    };
    let grace = metadata("deletionGracePeriodSeconds");
    let has_grace = grace.is_some_and(|grace| grace.value != Value::Number("0".to_owned()));
    metadata("deletionTimestamp").is_some()
        && !has_grace
        && finalizer_count(was) > 0
        && finalizer_count(is) == 0
}

/// Counts the finalizers, including those in the spec of a namespace.
fn finalizer_count(node: &Node) -> usize {
    let count = |part| node.items_at(&[part, "finalizers"]).len();
    let is_namespace = node.text_at(&["kind"]) == "Namespace";
    count("metadata") + if is_namespace { count("spec") } else { 0 }
}

/// Returns a unique UID.
fn new_uid(key: &[u8], value: &[u8]) -> String {
    let length = (key.len() as u64).to_le_bytes();
    let hash = Sha256::new()
        .chain_update(NOW.to_le_bytes())
        .chain_update(length);
    let hash = hash.chain_update(key).chain_update(value).finalize();
    let hex: String = hash
        .iter()
        .take(16)
        .map(|byte| format!("{byte:02x}"))
        .collect();
    let part = |range| hex.get(range).unwrap_or_default();
    // Formatted as a version 4 (random) UUID.
    let (a, b, c, d, e) = (
        part(0..8),
        part(8..12),
        part(13..16),
        part(17..20),
        part(20..32),
    );
    format!("{a}-{b}-4{c}-8{d}-{e}")
}

/// Sets a member that is missing, null or empty.
fn set_missing(map: &mut Node, name: &str, node: Option<&Node>) {
    let is_missing = map
        .get(name)
        .is_none_or(|node| scalar::is_null(node) || node.as_text() == Some(""));
    if let Some(node) = node.filter(|_| is_missing) {
        map.set(name, node.clone());
    }
}
