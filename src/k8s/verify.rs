//! Whether kube-apiserver could decode a stored value. It does not get ready while one object
//! cannot be decoded.
//!
//! What it only would not keep is no matter here: it reads over fields that it does not know.

use std::fmt;

use super::custom_resources;
use super::format::cbor;
use super::format::protobuf_decode::DecodeError;
use super::object::{self, ENCRYPTED, MAGIC};
use super::schema::{FieldType, MessageId, Schema, Shape, WellKnownType};
use super::well_known_types::is_quantity;
use crate::codec::protobuf::{Fields, Payload, WireError};
use crate::view;

/// Deepest nesting of messages, lists and maps.
const MAX_DEPTH: usize = 200;

/// Why a value cannot be decoded.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Unreadable {
    /// A message is cut off, or a length in it is wrong.
    Wire(WireError),
    /// The object is not followed by what must follow it.
    Envelope,
    /// An amount that is none.
    Quantity,
    /// It is CBOR with a wrong length.
    Cbor,
    /// It starts as JSON does, and is none.
    Json,
    /// It is neither protobuf nor JSON nor CBOR.
    Nothing,
}

impl fmt::Display for Unreadable {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Unreadable::Wire(e) => write!(f, "a length in it is wrong: {e}"),
            Unreadable::Envelope => f.write_str("a length in it is wrong: it has another end"),
            Unreadable::Quantity => f.write_str("it has an amount that is none"),
            Unreadable::Cbor => f.write_str("it is CBOR, and a length in it is wrong"),
            Unreadable::Json => f.write_str("it is JSON that is cut off or broken"),
            Unreadable::Nothing => f.write_str("it is no object of Kubernetes"),
        }
    }
}

impl std::error::Error for Unreadable {}

impl From<WireError> for Unreadable {
    fn from(e: WireError) -> Unreadable {
        Unreadable::Wire(e)
    }
}

type Result<T> = std::result::Result<T, Unreadable>;

/// Looks at a value that is stored where an object must be.
///
/// # Errors
/// Why it cannot be decoded.
pub fn verify(table: &Schema, stored: &[u8]) -> Result<()> {
    if stored.starts_with(ENCRYPTED) {
        return Ok(()); // only the server can tell
    }
    if stored.starts_with(cbor::MAGIC) {
        let is_broken = cbor::read(stored) == Err(cbor::CborError::Broken);
        return (!is_broken).then_some(()).ok_or(Unreadable::Cbor);
    }
    if !stored.starts_with(MAGIC) {
        let is_named = || find(stored, b"\"kind\"") && find(stored, b"\"apiVersion\"");
        return match stored.first() {
            Some(b'{') if !view::json::is_json(stored) => Err(Unreadable::Json),
            Some(b'{') if is_named() => Ok(()),
            _ => Err(Unreadable::Nothing),
        };
    }
    let envelope = object::open(stored).map_err(|e| match e {
        DecodeError::Wire(e) => Unreadable::Wire(e),
        _ => Unreadable::Envelope,
    })?;
    match table.kind(envelope.api_version, envelope.kind) {
        Some(id) => walk(table, id, envelope.message, 0),
        None => unknown(table, envelope.message),
    }
}

fn find(bytes: &[u8], word: &[u8]) -> bool {
    bytes.windows(word.len()).any(|part| part == word)
}

/// A message of a kind that the table has not. The first field of each is its metadata.
fn unknown(table: &Schema, message: &[u8]) -> Result<()> {
    for field in Fields::new(message) {
        let field = field?;
        if let (1, Some(id)) = (field.number, custom_resources::metadata_type(table)) {
            walk(table, id, field.bytes()?, 0)?;
        }
    }
    Ok(())
}

fn walk(table: &Schema, id: MessageId, bytes: &[u8], depth: usize) -> Result<()> {
    let Some(message) = table.message(id).filter(|_| depth < MAX_DEPTH) else {
        return Ok(());
    };
    for stored in Fields::new(bytes) {
        let stored = stored?;
        let Some((_, field)) = message.by_number(stored.number) else {
            continue;
        };
        if field.shape != Shape::Map {
            value(table, field.kind, stored.number, stored.payload, depth)?;
            continue;
        }
        for part in Fields::new(stored.bytes()?) {
            let part = part?;
            match part.number {
                1 => value(table, FieldType::Text, 1, part.payload, depth)?,
                2 => value(table, field.kind, 2, part.payload, depth)?,
                _ => {}
            }
        }
    }
    Ok(())
}

fn value(
    table: &Schema,
    kind: FieldType,
    number: u32,
    payload: Payload<'_>,
    depth: usize,
) -> Result<()> {
    match (kind, payload) {
        (FieldType::Text | FieldType::Bytes, Payload::Bytes(_))
        | (FieldType::Bool | FieldType::Int { .. }, Payload::Varint(_))
        | (FieldType::Double, Payload::Fixed64(_)) => Ok(()),
        (FieldType::Message(id), Payload::Bytes(bytes)) => walk(table, id, bytes, depth + 1),
        (FieldType::Special(special), Payload::Bytes(bytes)) => {
            for field in Fields::new(bytes) {
                let field = field?;
                let is_amount = special == WellKnownType::Quantity && field.number == 1;
                let text = || std::str::from_utf8(field.bytes().ok()?).ok();
                if is_amount && !text().is_some_and(is_quantity) {
                    return Err(Unreadable::Quantity);
                }
            }
            Ok(())
        }
        _ => Err(WireError::Type(number).into()),
    }
}
