//! Values whose content is replaced: what says what they are stays, and a server still reads them.

use std::sync::Arc;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;

use super::discovery::Discovery;
use crate::codec::protobuf::{Fields, Payload, put_bytes};
use crate::k8s::convert::join;
use crate::k8s::encryption::{DecryptError, EncryptionKeys};
use crate::k8s::format::protobuf_decode::UNKNOWN;
use crate::k8s::node::{Member, Node, Value};
use crate::k8s::object::{self, ENCRYPTED};
use crate::k8s::object_key::ObjectKey;
use crate::k8s::schema::Schema;
use crate::k8s::well_known_types::{is_quantity, read_duration, read_time};

/// What stands for each byte that is replaced.
pub const FILL: u8 = b'x';

/// What the copy has instead of a value.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Redacted {
    /// The same object with other content, not encrypted.
    Object(Vec<u8>),
    /// An object that has nothing but its name, or bytes that say nothing: it could not be opened.
    Undecryptable(Vec<u8>, DecryptError),
    /// Bytes that say nothing: it is no object that can be read.
    Bytes(Vec<u8>),
}

/// `value` with each byte replaced.
pub fn all(value: &[u8]) -> Vec<u8> {
    vec![FILL; value.len()]
}

/// What is known of a cluster whose values are replaced.
#[derive(Debug, Default)]
pub struct RedactionContext {
    /// What opens its encrypted objects.
    pub keys: Arc<EncryptionKeys>,
    /// Its custom resources.
    pub api: Discovery,
}

impl RedactionContext {
    /// What the copy has instead of the value of an etcd key; `None` if the value stays. Secrets,
    /// what is encrypted, and what is `wanted` are replaced.
    pub fn redact(&self, key: &[u8], value: &[u8], wanted: bool) -> Option<Redacted> {
        let place = ObjectKey::split(key);
        let resource = place.and_then(|place| place.known);
        let is_secret = resource.is_some_and(|known| known.kind == "Secret");
        if !is_secret && !wanted && !value.starts_with(ENCRYPTED) {
            return None;
        }
        let opened = match self.keys.decrypt(key, value) {
            Ok(opened) => opened,
            Err(closed) => {
                let named = place.and_then(|place| self.name_alone(&place));
                return Some(Redacted::Undecryptable(
                    named.unwrap_or_else(|| all(value)),
                    closed,
                ));
            }
        };
        let redacted = object::read(&opened).and_then(|mut node| {
            match is_secret {
                true => replace_secret(&mut node),
                false => replace_content(&mut node),
            }
            object::encode(Schema::get(), &node, Some(&opened)).ok()
        });
        Some(match redacted {
            Some(object) => Redacted::Object(object),
            None => Redacted::Bytes(all(value)),
        })
    }

    /// An object of which nothing is known but its place.
    fn name_alone(&self, place: &ObjectKey<'_>) -> Option<Vec<u8>> {
        let (version, kind) = match (place.known, place.directory.split_once('/')) {
            (Some(known), _) => (join(&known.group, "v1"), &*known.kind),
            (None, Some((group, plural))) => self.api.defined(group, plural)?,
            (None, None) => return None,
        };
        let (namespace, name) = (place.namespace, place.name);
        let map = || Node::new(Value::Map(Vec::new()));
        let (mut object, mut metadata, mut notes) = (map(), map(), map());
        notes.set("redacted", Node::text("it was encrypted"));
        metadata.set("annotations", notes);
        metadata.set("name", Node::text(name));
        if let Some(namespace) = namespace {
            metadata.set("namespace", Node::text(namespace));
        }
        object.set("apiVersion", Node::text(version));
        object.set("kind", Node::text(kind));
        object.set("metadata", metadata);
        object::encode(Schema::get(), &object, None).ok()
    }
}

/// A Secret: the names in it stay, and what it is for.
fn replace_secret(node: &mut Node) {
    node.remove(&[UNKNOWN]);
    for part in ["data", "stringData"] {
        for member in members(node.get_mut(part)) {
            let bytes = member.node.as_text().map(|text| STANDARD.decode(text));
            member.node = match bytes {
                Some(Ok(bytes)) => Node::text(STANDARD.encode(all(&bytes))),
                _ => replaced(&member.node),
            };
        }
    }
    if let Some(metadata) = node.get_mut("metadata") {
        metadata.remove(&[UNKNOWN]);
        for member in members(metadata.get_mut("annotations")) {
            // Which account a token is for says nothing secret.
            if !member.name.starts_with("kubernetes.io/") {
                member.node = replaced(&member.node);
            }
        }
    }
}

/// Any other object: what its key says stays, and all names in it.
fn replace_content(node: &mut Node) {
    node.remove(&[UNKNOWN]);
    for member in members(Some(node)) {
        match &*member.name {
            "apiVersion" | "kind" => {}
            "metadata" => {
                member.node.remove(&[UNKNOWN]);
                for part in ["labels", "annotations"] {
                    if let Some(part) = member.node.get_mut(part) {
                        *part = replaced(part);
                    }
                }
            }
            _ => member.node = replaced(&member.node),
        }
    }
}

fn members(node: Option<&mut Node>) -> &mut [Member] {
    match node.map(|node| &mut node.value) {
        Some(Value::Map(members)) => members,
        _ => &mut [],
    }
}

/// A value of the same type and length that says nothing.
fn replaced(node: &Node) -> Node {
    let ones = |text: &str| text.replace(|c: char| c.is_ascii_digit(), "1");
    Node::new(match &node.value {
        Value::Number(number) => Value::Number(ones(number)),
        Value::Text(text) | Value::Plain(text) => {
            let is_time = read_time(text, true).is_some() || read_duration(text).is_some();
            let bytes = text
                .ends_with('=')
                .then(|| STANDARD.decode(text).ok())
                .flatten();
            Value::Text(match bytes {
                // A server reads these as numbers and as bytes.
                _ if is_time || is_quantity(text) => ones(text),
                Some(bytes) => STANDARD.encode(all(&bytes)),
                None => char::from(FILL).to_string().repeat(text.len()),
            })
        }
        Value::List(items) => Value::List(items.iter().map(replaced).collect()),
        Value::Map(members) => {
            let known = members.iter().filter(|member| member.name != UNKNOWN);
            let known = known.map(|member| Member::new(&*member.name, replaced(&member.node)));
            Value::Map(known.collect())
        }
        value => value.clone(),
    })
}

/// A user of etcd (`authpb.User`) with another password.
pub fn user(value: &[u8]) -> Vec<u8> {
    let mut out = Vec::new();
    for field in Fields::new(value) {
        let Ok(field) = field else {
            return all(value);
        };
        match (field.number, field.payload) {
            (2, Payload::Bytes(password)) => put_bytes(&mut out, 2, &all(password)),
            _ => out.extend_from_slice(field.raw),
        }
    }
    out
}
