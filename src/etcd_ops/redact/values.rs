//! Redacts etcd values: replaces their content, but keeps their identity and structure so that
//! kube-apiserver can still decode them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;

use crate::etcd::cluster::discovery::Discovery;
use crate::etcd::proto::{USER_NAME, USER_PASSWORD};
use crate::k8s::convert::join_api_version;
use crate::k8s::encryption::{DecryptError, EncryptionKeys};
use crate::k8s::format::protobuf_decode::UNKNOWN;
use crate::k8s::object::{self, ENCRYPTED, MAGIC};
use crate::k8s::object_key::ObjectKey;
use crate::k8s::schema::Schema;
use crate::k8s::well_known_types::{Precision, is_quantity, read_duration, read_time};
use crate::value::codec::protobuf::{Fields, Payload, put_bytes};
use crate::value::object::{MapMember, Node, Value};

/// The byte that replaces each redacted byte.
const FILL: u8 = b'x';

/// The replacement for a value.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Redacted {
    /// The same object with redacted content, not encrypted.
    Object(Vec<u8>),
    /// The value could not be decrypted: an object that has only its name, or filler bytes.
    Undecryptable(Vec<u8>, DecryptError),
    /// The value is not a decodable object: filler bytes.
    Bytes(Vec<u8>),
}

/// Returns as many filler bytes as `value` has.
pub fn filler(value: &[u8]) -> Vec<u8> {
    vec![FILL; value.len()]
}

/// The facts about a cluster that redaction needs.
#[derive(Debug, Default)]
pub struct RedactionContext {
    /// The keys that decrypt its objects.
    pub keys: Arc<EncryptionKeys>,
    /// The cluster's CustomResourceDefinitions.
    pub api: Discovery,
}

impl RedactionContext {
    /// Returns the replacement for the value of an etcd key.
    pub fn redact(&self, key: &[u8], value: &[u8]) -> Redacted {
        let plaintext = match self.keys.decrypt(key, value) {
            Ok(plaintext) => plaintext,
            Err(error) => {
                let replacement = locate(key)
                    .and_then(|(_, object_key)| self.placeholder(&object_key))
                    .unwrap_or_else(|| filler(value));
                return Redacted::Undecryptable(replacement, error);
            }
        };
        let redacted = object::read(&plaintext).and_then(|mut node| {
            if object::built_in_kind(&node) == "Secret" {
                redact_secret(&mut node);
            } else {
                redact_object(&mut node);
            }
            object::encode(Schema::get(), &node, Some(&plaintext)).ok()
        });
        match redacted {
            Some(object) => Redacted::Object(object),
            None => Redacted::Bytes(filler(value)),
        }
    }

    /// Builds a placeholder object from an etcd key alone.
    fn placeholder(&self, object_key: &ObjectKey<'_>) -> Option<Vec<u8>> {
        let (version, kind) = match (object_key.known, object_key.directory.split_once('/')) {
            (Some(known), _) => (join_api_version(&known.group, "v1"), &*known.kind),
            (None, Some((group, plural))) => self.api.version_and_kind(group, plural)?,
            (None, None) => return None,
        };
        let namespace = object_key.namespace;
        let name = object_key.name;
        let map = || Node::new(Value::Map(Vec::new()));
        let mut object = map();
        let mut metadata = map();
        let mut annotations = map();
        annotations.set("redacted", Node::text("it was encrypted"));
        metadata.set("annotations", annotations);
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

/// Returns true if the value of an etcd key is encrypted, or may be a Secret.
pub fn is_sensitive(key: &[u8], value: &[u8]) -> bool {
    value.starts_with(ENCRYPTED) || may_be_secret(key, value)
}

/// Returns true if the value is an object of kind Secret, or could be a damaged one. The key alone
/// cannot rule out a Secret, because `--etcd-prefix` can be any path.
fn may_be_secret(key: &[u8], value: &[u8]) -> bool {
    if let Some((_, kind)) = object::kind_of(value) {
        let is_among_secrets = || locate(key).is_some_and(|(_, key)| key.directory == "secrets");
        return kind == "Secret" || is_among_secrets();
    }
    let mut directories = key.rsplit(|&byte| byte == b'/').skip(1);
    value.starts_with(MAGIC) || directories.any(|name| name == b"secrets")
}

/// Finds the resource in a key below any `--etcd-prefix`. Returns the key up to the resource's
/// directory, and the parts of the rest.
fn locate(key: &[u8]) -> Option<(&[u8], ObjectKey<'_>)> {
    // An object's key has at most five parts, counted from the last part of the prefix.
    let starts: Vec<usize> = (0..key.len()).rev().filter(|&at| key[at] == b'/').take(5).collect();
    starts.into_iter().rev().find_map(|start| {
        let object_key = ObjectKey::of(&key[start..])?;
        let is_resource = object_key.known.is_some() || object_key.directory.contains('/');
        is_resource.then(|| (&key[..start + object_key.root.len()], object_key))
    })
}

/// Content that often includes credentials, but is redacted only on request.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Sensitive {
    /// The environment variables and arguments of containers.
    Workloads,
    /// ConfigMaps.
    ConfigMaps,
    /// Custom resources.
    CustomResources,
}

/// The kinds that contain the specification of a container.
const WORKLOADS: [&str; 14] = [
    "Build",
    "BuildConfig",
    "ControllerRevision",
    "CronJob",
    "DaemonSet",
    "Deployment",
    "DeploymentConfig",
    "Job",
    "Pod",
    "PodPreset",
    "PodTemplate",
    "ReplicaSet",
    "ReplicationController",
    "StatefulSet",
];

/// The key prefixes below which sensitive content was left readable.
#[derive(Debug, Default)]
pub struct Remaining(pub BTreeMap<Sensitive, BTreeSet<String>>);

impl Remaining {
    /// Records a value that was not redacted.
    pub fn add(&mut self, key: &[u8], value: &[u8]) {
        let Some((api_version, kind)) = object::kind_of(value) else {
            return;
        };
        let content = if !value.starts_with(MAGIC) && !object::is_built_in(&api_version, &kind) {
            Sensitive::CustomResources
        } else if kind == "ConfigMap" {
            Sensitive::ConfigMaps
        } else if WORKLOADS.contains(&&*kind) {
            Sensitive::Workloads
        } else {
            return;
        };
        let text = String::from_utf8_lossy;
        let prefix = match locate(key) {
            // One prefix covers all custom resources of an API group.
            Some((root, object_key)) => {
                let first = object_key.directory.split('/').next().unwrap_or_default();
                format!("{}{first}", text(root))
            }
            None => {
                let key = text(key);
                let directory = key.rsplit_once('/').map(|(directory, _)| directory);
                directory.filter(|directory| !directory.is_empty()).unwrap_or(&key).to_owned()
            }
        };
        self.0.entry(content).or_default().insert(prefix);
    }
}

/// Redacts a Secret, but keeps its data keys and its type.
fn redact_secret(node: &mut Node) {
    node.remove(&[UNKNOWN]);
    for part in members_mut(Some(node)) {
        match &*part.name {
            "apiVersion" | "kind" | "metadata" | "type" => {}
            "data" if part.node.members().is_some() => {
                for member in members_mut(Some(&mut part.node)) {
                    let bytes = member.node.as_text().map(|text| STANDARD.decode(text));
                    member.node = match bytes {
                        Some(Ok(bytes)) => Node::text(STANDARD.encode(filler(&bytes))),
                        _ => filler_node(&member.node),
                    };
                }
            }
            _ => part.node = filler_node(&part.node),
        }
    }
    if let Some(metadata) = node.get_mut("metadata") {
        metadata.remove(&[UNKNOWN]);
        for member in members_mut(metadata.get_mut("annotations")) {
            // Annotations such as the service account of a token are not secret.
            if !member.name.starts_with("kubernetes.io/") {
                member.node = filler_node(&member.node);
            }
        }
    }
}

/// Redacts any other object, but keeps its identity and all field names.
fn redact_object(node: &mut Node) {
    node.remove(&[UNKNOWN]);
    for member in members_mut(Some(node)) {
        match &*member.name {
            "apiVersion" | "kind" => {}
            "metadata" => {
                member.node.remove(&[UNKNOWN]);
                for part in ["labels", "annotations"] {
                    if let Some(part) = member.node.get_mut(part) {
                        *part = filler_node(part);
                    }
                }
            }
            _ => member.node = filler_node(&member.node),
        }
    }
}

fn members_mut(node: Option<&mut Node>) -> &mut [MapMember] {
    match node.map(|node| &mut node.value) {
        Some(Value::Map(members)) => members,
        _ => &mut [],
    }
}

/// Returns a filler value of the same type and length.
fn filler_node(node: &Node) -> Node {
    Node::new(match &node.value {
        Value::Number(number) => Value::Number(filler_digits(number).into()),
        Value::Text(text) | Value::Plain(text) => Value::Text(filler_text(text).into()),
        Value::List(items) => Value::List(items.iter().map(filler_node).collect()),
        Value::Map(members) => {
            let known = members
                .iter()
                .filter(|member| member.name != UNKNOWN)
                .map(|member| MapMember::new(&*member.name, filler_node(&member.node)));
            Value::Map(known.collect())
        }
        value => value.clone(),
    })
}

/// Returns a filler in the syntax of `text`: kube-apiserver parses some strings as times, as
/// numbers or as base64.
fn filler_text(text: &str) -> String {
    let is_time =
        read_time(text, Precision::Microseconds).is_some() || read_duration(text).is_some();
    if is_time || is_quantity(text) {
        filler_digits(text)
    } else if text.ends_with('=')
        && let Ok(bytes) = STANDARD.decode(text)
    {
        STANDARD.encode(filler(&bytes))
    } else {
        char::from(FILL).to_string().repeat(text.len())
    }
}

fn filler_digits(text: &str) -> String {
    text.replace(|c: char| c.is_ascii_digit(), "1")
}

/// Returns true if `value` is the record of the etcd user `name`, with a bcrypt password hash.
pub fn is_user(name: &[u8], value: &[u8]) -> bool {
    let mut fields = Fields::new(value).map_while(Result::ok);
    let mut next_field =
        |number| fields.next().filter(|field| field.number == number)?.bytes().ok();
    next_field(USER_NAME) == Some(name)
        && next_field(USER_PASSWORD).is_some_and(|hash| hash.starts_with(b"$2"))
}

/// Redacts the password hash of an etcd user (`authpb.User`).
pub fn redact_user(value: &[u8]) -> Vec<u8> {
    let mut out = Vec::new();
    for field in Fields::new(value) {
        let Ok(field) = field else {
            return filler(value);
        };
        match (field.number, field.payload) {
            (USER_PASSWORD, Payload::Bytes(password)) => {
                put_bytes(&mut out, USER_PASSWORD, &filler(password))
            }
            _ => out.extend_from_slice(field.raw),
        }
    }
    out
}
