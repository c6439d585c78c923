//! An object in the envelope that Kubernetes stores it in.
//!
//! ```text
//! "k8s\0" Unknown {1 TypeMeta {1 apiVersion, 2 kind}, 2 message of the kind,
//!                  3 contentEncoding, 4 contentType}
//! ```
//!
//! The last two are stored even though they are empty.

use super::format::protobuf_decode::{DecodeError, Decoder};
use super::format::protobuf_encode::Encoder;
use super::node::{Member, Node, Value};
use super::schema::Schema;
use super::validation_error::{FieldPath, Reason, ValidationError};
use super::{custom_resources, scalar};
use crate::codec::protobuf::{Fields, put_bytes};

/// What every protobuf of Kubernetes starts with.
pub const MAGIC: &[u8] = b"k8s\0";
/// What every value starts with that the server has encrypted.
pub const ENCRYPTED: &[u8] = b"k8s:enc:";

/// Kind and apiVersion of a stored protobuf, and its message.
pub struct Envelope<'a> {
    /// The apiVersion.
    pub api_version: &'a str,
    /// The kind.
    pub kind: &'a str,
    /// The message, by the type of the kind.
    pub message: &'a [u8],
}

/// The kind of a stored protobuf, and the bytes of its metadata. Nothing is decoded for that.
pub fn metadata(stored: &[u8]) -> Option<(&str, &[u8])> {
    let envelope = open(stored).ok()?;
    let mut found = None;
    for field in Fields::new(envelope.message) {
        let field = field.ok()?;
        // It is the first field of each kind. A second one would be merged with it.
        if field.number == 1 && found.replace(field.bytes().ok()?).is_some() {
            return None;
        }
    }
    Some((envelope.kind, found?))
}

/// Reads the envelope of a stored protobuf.
///
/// # Errors
/// It has not each of its four fields once. So a text that became longer or shorter is found, of
/// whatever kind the object is.
pub fn open(stored: &[u8]) -> Result<Envelope<'_>, DecodeError> {
    let unknown = stored.strip_prefix(MAGIC).ok_or(DecodeError::NotProtobuf)?;
    let mut envelope = Envelope {
        api_version: "",
        kind: "",
        message: b"",
    };
    let name = |bytes| {
        std::str::from_utf8(bytes).map_err(|_| DecodeError::Uncertain("its kind is not UTF-8"))
    };
    let mut numbers = Vec::with_capacity(4);
    for field in Fields::new(unknown) {
        let field = field?;
        numbers.push(field.number);
        let bytes = field.bytes()?;
        match field.number {
            1 => {
                for field in Fields::new(bytes) {
                    let field = field?;
                    match field.number {
                        1 => envelope.api_version = name(field.bytes()?)?,
                        2 => envelope.kind = name(field.bytes()?)?,
                        _ => return Err(DecodeError::Uncertain("its kind has unknown fields")),
                    }
                }
            }
            2 => envelope.message = bytes,
            3 | 4 if bytes.is_empty() => {}
            3 | 4 => return Err(DecodeError::Uncertain("it has another encoding")),
            _ => return Err(DecodeError::Uncertain("its envelope has unknown fields")),
        }
    }
    match numbers[..] {
        [1, 2, 3, 4] => Ok(envelope),
        _ => Err(DecodeError::Uncertain("it has another end")),
    }
}

/// Reads a stored object.
///
/// # Errors
/// Why it is shown as it is stored.
pub fn decode(table: &Schema, stored: &[u8]) -> Result<Node, DecodeError> {
    let envelope = open(stored)?;
    let Some(id) = table.kind(envelope.api_version, envelope.kind) else {
        return Err(DecodeError::UnknownKind {
            api_version: envelope.api_version.to_owned(),
            kind: envelope.kind.to_owned(),
        });
    };
    let node = Decoder { table }.message(id, envelope.message, 0)?;
    let mut members = vec![
        Member::new("kind", Node::text(envelope.kind)),
        Member::new("apiVersion", Node::text(envelope.api_version)),
    ];
    if let Value::Map(inner) = node.value {
        members.extend(inner);
    }
    Ok(Node::new(Value::Map(members)))
}

/// The object in a stored value, protobuf, JSON or CBOR; `None` for any other value.
pub fn read(stored: &[u8]) -> Option<Node> {
    if stored.starts_with(MAGIC) {
        return decode(Schema::get(), stored).ok();
    }
    custom_resources::read(stored)
}

/// Whether the table has the kind of what is written.
pub fn is_known(table: &Schema, node: &Node) -> bool {
    let name = |name| node.get(name).and_then(Node::as_text);
    match (name("apiVersion"), name("kind")) {
        (Some(api_version), Some(kind)) => table.kind(api_version, kind).is_some(),
        _ => false,
    }
}

/// The stored bytes of an object: protobuf, or what `was` is, the value at the same key. An object
/// whose kind the table has not is JSON where nothing was.
///
/// # Errors
/// What a server would not read.
pub fn encode(table: &Schema, node: &Node, was: Option<&[u8]>) -> Result<Vec<u8>, ValidationError> {
    let object = FieldPath::Object;
    if node.members().is_none() {
        let found = scalar::describe(node);
        let wanted = "an object";
        return Err(object.refuse(node.line, Reason::Wanted { wanted, found }));
    }
    let name = |name| {
        let found = node.get(name).filter(|node| !scalar::is_null(node));
        let found = found.ok_or_else(|| object.refuse(node.line, Reason::NoKind))?;
        scalar::text(found, &FieldPath::Field(&object, name)).map(|text| (text, found.line))
    };
    let ((api_version, _), (kind, line)) = (name("apiVersion")?, name("kind")?);
    if kind == "List" && node.get("items").is_some() {
        return Err(object.refuse(line, Reason::List));
    }
    // Another version of the same kind is the same object.
    if let Some((was_version, was_kind)) = was.and_then(kind_of)
        && was_kind != kind
    {
        let was = format!("{was_kind} of {was_version}");
        let is = format!("{kind} of {api_version}");
        return Err(object.refuse(line, Reason::OtherKind { was, is }));
    }
    let is_custom = was.is_some_and(|was| !was.starts_with(MAGIC));
    let Some(id) = table.kind(api_version, kind).filter(|_| !is_custom) else {
        if was.is_some() && !is_custom {
            let wanted = "a version that boltfs knows of this kind";
            let found = format!("{kind} of {api_version}");
            return Err(object.refuse(line, Reason::Wanted { wanted, found }));
        }
        return custom_resources::encode(table, node, was);
    };
    let message = Encoder { table }.message(id, node, &object, &["apiVersion", "kind"])?;
    let mut names = Vec::new();
    put_bytes(&mut names, 1, api_version.as_bytes());
    put_bytes(&mut names, 2, kind.as_bytes());
    let mut out = MAGIC.to_vec();
    put_bytes(&mut out, 1, &names);
    put_bytes(&mut out, 2, &message);
    put_bytes(&mut out, 3, b"");
    put_bytes(&mut out, 4, b"");
    Ok(out)
}

/// The apiVersion and the kind of a stored object.
pub fn kind_of(stored: &[u8]) -> Option<(String, String)> {
    if let Ok(envelope) = open(stored) {
        return Some((envelope.api_version.to_owned(), envelope.kind.to_owned()));
    }
    let node = custom_resources::read(stored)?;
    let name = |name| Some(node.get(name)?.as_text()?.to_owned());
    Some((name("apiVersion")?, name("kind")?))
}
