//! The `runtime.Unknown` envelope, in which Kubernetes stores a protobuf object.
//!
//! ```text
//! "k8s\0" Unknown {1 TypeMeta {1 apiVersion, 2 kind}, 2 message of the kind,
//!                  3 contentEncoding, 4 contentType}
//! ```
//!
//! The last two fields are stored even though they are empty.

use super::format::field_numbers::METADATA;
use super::format::protobuf_decode::{DecodeError, Decoder};
use super::format::protobuf_encode::Encoder;
use super::resources::Resource;
use super::schema::Schema;
use super::{custom_resources, field_types, scalar};
use crate::value::codec::protobuf::{Fields, put_bytes};
use crate::value::object::{FieldPath, MapMember, Node, Reason, ValidationError, Value};

/// The prefix of every Kubernetes protobuf value.
pub const MAGIC: &[u8] = b"k8s\0";
/// The prefix of every value that kube-apiserver has encrypted.
pub const ENCRYPTED: &[u8] = b"k8s:enc:";

// The field numbers of `runtime.Unknown`.
const TYPE_META: u32 = 1;
const MESSAGE: u32 = 2;
const CONTENT_ENCODING: u32 = 3;
const CONTENT_TYPE: u32 = 4;

// The field numbers of `TypeMeta`.
const API_VERSION: u32 = 1;
const KIND: u32 = 2;

/// The number of the field `uid` in `ObjectMeta`.
pub const UID_FIELD: u32 = 5;

/// The content of a `runtime.Unknown`.
pub struct Envelope<'a> {
    /// The apiVersion.
    pub api_version: &'a str,
    /// The kind.
    pub kind: &'a str,
    /// The encoded message of that kind.
    pub message: &'a [u8],
}

impl Envelope<'_> {
    fn encode(&self) -> Vec<u8> {
        let mut type_meta = Vec::new();
        put_bytes(&mut type_meta, API_VERSION, self.api_version.as_bytes());
        put_bytes(&mut type_meta, KIND, self.kind.as_bytes());

        let mut out = MAGIC.to_vec();
        put_bytes(&mut out, TYPE_META, &type_meta);
        put_bytes(&mut out, MESSAGE, self.message);
        put_bytes(&mut out, CONTENT_ENCODING, b"");
        put_bytes(&mut out, CONTENT_TYPE, b"");
        out
    }
}

/// Returns the kind of a stored protobuf object and its encoded `ObjectMeta`, without decoding it.
pub fn metadata(stored: &[u8]) -> Option<(&str, &[u8])> {
    let envelope = open(stored).ok()?;
    let mut metadata = None;
    for field in Fields::new(envelope.message) {
        let field = field.ok()?;
        if field.number != METADATA {
            continue;
        }
        // Protobuf would merge a second occurrence into the first.
        if metadata.is_some() {
            return None;
        }
        let bytes = field.bytes().ok()?;
        metadata = Some(bytes);
    }
    metadata.map(|metadata| (envelope.kind, metadata))
}

/// Reads the envelope of a stored protobuf.
///
/// # Errors
/// The envelope does not have each of its four fields exactly once. This detects a string whose
/// length was changed by an editor, even in an object of an unknown kind.
pub fn open(stored: &[u8]) -> Result<Envelope<'_>, DecodeError> {
    let unknown = stored.strip_prefix(MAGIC).ok_or(DecodeError::NotProtobuf)?;
    let mut envelope = Envelope { api_version: "", kind: "", message: b"" };
    let as_text = |bytes| {
        std::str::from_utf8(bytes).map_err(|_| DecodeError::Uncertain("its kind is not UTF-8"))
    };
    let mut numbers = Vec::with_capacity(4);
    for field in Fields::new(unknown) {
        let field = field?;
        numbers.push(field.number);
        let bytes = field.bytes()?;
        match field.number {
            TYPE_META => {
                for field in Fields::new(bytes) {
                    let field = field?;
                    match field.number {
                        API_VERSION => envelope.api_version = as_text(field.bytes()?)?,
                        KIND => envelope.kind = as_text(field.bytes()?)?,
                        _ => return Err(DecodeError::Uncertain("its TypeMeta has unknown fields")),
                    }
                }
            }
            MESSAGE => envelope.message = bytes,
            CONTENT_ENCODING | CONTENT_TYPE if bytes.is_empty() => {}
            CONTENT_ENCODING | CONTENT_TYPE => {
                return Err(DecodeError::Uncertain("it has a contentEncoding or contentType"));
            }
            _ => return Err(DecodeError::Uncertain("its envelope has unknown fields")),
        }
    }
    match numbers[..] {
        [TYPE_META, MESSAGE, CONTENT_ENCODING, CONTENT_TYPE] => Ok(envelope),
        _ => Err(DecodeError::Uncertain("its envelope is incomplete")),
    }
}

/// Decodes a stored protobuf object.
///
/// # Errors
/// The value is damaged, has an unknown kind, or would not survive a round trip.
pub fn decode(schema: &Schema, stored: &[u8]) -> Result<Node, DecodeError> {
    let envelope = open(stored)?;
    let Some(id) = schema.kind(envelope.api_version, envelope.kind) else {
        return Err(DecodeError::UnknownKind {
            api_version: envelope.api_version.to_owned(),
            kind: envelope.kind.to_owned(),
        });
    };
    let node = Decoder { schema }.decode_message(id, envelope.message, 0)?;
    let mut members = vec![
        MapMember::new("kind", Node::text(envelope.kind)),
        MapMember::new("apiVersion", Node::text(envelope.api_version)),
    ];
    if let Value::Map(inner) = node.value {
        members.extend(inner);
    }
    Ok(Node::new(Value::Map(members)))
}

/// Decodes an object that is stored as protobuf, JSON or CBOR. Returns `None` for any other value.
pub fn read(stored: &[u8]) -> Option<Node> {
    if stored.starts_with(MAGIC) {
        return decode(Schema::get(), stored).ok();
    }
    custom_resources::read(stored)
}

/// Returns true if the schema has the apiVersion and kind of `node`.
pub fn is_known(schema: &Schema, node: &Node) -> bool {
    let text_member = |name| node.get(name).and_then(Node::as_text);
    match (text_member("apiVersion"), text_member("kind")) {
        (Some(api_version), Some(kind)) => schema.kind(api_version, kind).is_some(),
        _ => false,
    }
}

/// Returns true if Kubernetes itself defines `kind` in the API group of `api_version`.
pub fn is_built_in(api_version: &str, kind: &str) -> bool {
    Resource::of_kind(api_version, kind).is_some()
        || Schema::get().kind(api_version, kind).is_some()
}

/// Returns the kind of a built-in object or of an owner reference to one, and an empty string for
/// a custom resource, whose kind may also be called Node, Service or Job.
pub fn built_in_kind(node: &Node) -> &str {
    let kind = node.text_at(&["kind"]);
    if is_built_in(node.text_at(&["apiVersion"]), kind) { kind } else { "" }
}

/// Encodes an object for storage, in the encoding of the `previous` value of the key. A new
/// object is encoded as protobuf if the schema has its kind, and otherwise as JSON.
///
/// # Errors
/// kube-apiserver could not decode the object, or `previous` has a different kind.
pub fn encode(
    schema: &Schema,
    node: &Node,
    previous: Option<&[u8]>,
) -> Result<Vec<u8>, ValidationError> {
    let root_path = FieldPath::Object;
    if node.members().is_none() {
        return Err(scalar::type_error("an object", node, &root_path));
    }
    let text_member = |name| {
        let member = node
            .get(name)
            .filter(|node| !scalar::is_null(node))
            .ok_or_else(|| root_path.refuse(node.line, Reason::NoKind))?;
        scalar::text(member, &FieldPath::Field(&root_path, name)).map(|text| (text, member.line))
    };
    let (api_version, _) = text_member("apiVersion")?;
    let (kind, line) = text_member("kind")?;
    if kind == "List" && node.get("items").is_some() {
        return Err(root_path.refuse(line, Reason::List));
    }
    // Another version of the same kind is the same object.
    if let Some((was_version, was_kind)) = previous.and_then(kind_of)
        && was_kind != kind
    {
        let was = format!("{was_kind} of {was_version}");
        let is = format!("{kind} of {api_version}");
        return Err(root_path.refuse(line, Reason::OtherKind { was, is }));
    }

    if previous.is_some_and(|previous| !previous.starts_with(MAGIC)) {
        return custom_resources::encode(schema, node, previous);
    }
    let Some(id) = schema.kind(api_version, kind) else {
        if previous.is_some() {
            let wanted = "a version that boltfs knows of this kind";
            let found = format!("{kind} of {api_version}");
            return Err(root_path.refuse(line, Reason::Wanted { wanted, found }));
        }
        return custom_resources::encode(schema, node, previous);
    };
    let message =
        Encoder::strict(schema).encode_message(id, node, &root_path, &["apiVersion", "kind"])?;
    field_types::check_annotations(node)?;
    let envelope = Envelope { api_version, kind, message: &message };
    Ok(envelope.encode())
}

/// Returns the apiVersion and the kind of a stored object.
pub fn kind_of(stored: &[u8]) -> Option<(String, String)> {
    if let Ok(envelope) = open(stored) {
        return Some((envelope.api_version.to_owned(), envelope.kind.to_owned()));
    }
    let node = custom_resources::read(stored)?;
    let api_version = node.get("apiVersion")?.as_text()?;
    let kind = node.get("kind")?.as_text()?;
    Some((api_version.to_owned(), kind.to_owned()))
}

/// Returns the UID of a stored object, also of a kind that the schema lacks.
pub fn uid_of(stored: &[u8]) -> Option<String> {
    let uid = match metadata(stored) {
        Some((_, metadata)) => {
            let field = Fields::new(metadata).flatten().find(|field| field.number == UID_FIELD)?;
            std::str::from_utf8(field.bytes().ok()?).ok()?.to_owned()
        }
        None => read(stored)?.text_at(&["metadata", "uid"]).to_owned(),
    };
    (!uid.is_empty()).then_some(uid)
}
