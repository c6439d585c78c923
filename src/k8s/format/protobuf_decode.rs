//! Decodes a protobuf message into the object that Kubernetes' JSON shows.
//!
//! Only objects that survive a round trip are decoded. Anything else is an error, and the value is
//! then shown as stored. Unknown fields are the exception: they are preserved.
//!
//! [`search`](crate::k8s::search) skips objects by their stored bytes, so it must know each kind of
//! text that this file makes without a stored string: numbers, times, durations, base64 and names.

use base64::Engine;
use base64::engine::general_purpose::STANDARD as BASE64;
use compact_str::{CompactString, ToCompactString};

use super::field_numbers::{CONTENT, MAP_KEY, MAP_VALUE, MAX_WELL_KNOWN, int_or_string};
use crate::k8s::schema::{
    Cardinality, FieldType, IntType, MessageId, MessageType, Schema, SchemaField, WellKnownType,
};
use crate::k8s::well_known_types::{Precision, write_duration, write_time};
use crate::value::codec::protobuf::{self, Fields, Payload, WireError};
use crate::value::object::json::{self, MAX_DEPTH};
use crate::value::object::{MapMember, Node, Value};

/// The member that preserves unknown fields: their wire bytes, in base64.
pub const UNKNOWN: &str = "$unknown";

/// The reason why a stored value is not shown as an object.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum DecodeError {
    /// The value lacks the Kubernetes protobuf prefix.
    #[error("it is not Kubernetes protobuf")]
    NotProtobuf,
    /// The schema has no such kind.
    #[error("the kind {kind} of {api_version} is not known")]
    UnknownKind {
        /// The apiVersion.
        api_version: String,
        /// The kind.
        kind: String,
    },
    /// A message is damaged.
    #[error(transparent)]
    Wire(#[from] WireError),
    /// The value would not survive a round trip, for this reason.
    #[error("it could not be written back unchanged: {0}")]
    Uncertain(&'static str),
}

type Result<T> = std::result::Result<T, DecodeError>;

/// A schema-driven protobuf decoder.
#[derive(Debug, Clone, Copy)]
pub struct Decoder<'t> {
    /// The schema.
    pub schema: &'t Schema,
}

impl Decoder<'_> {
    /// Decodes a message.
    ///
    /// # Errors
    /// The message is damaged, or would not survive a round trip.
    pub fn decode_message(&self, id: MessageId, bytes: &[u8], depth: usize) -> Result<Node> {
        if depth > MAX_DEPTH {
            return Err(DecodeError::Uncertain("it is nested too deeply"));
        }
        let message =
            self.schema.message(id).ok_or(DecodeError::Uncertain("the schema is incomplete"))?;
        let (values, unknown_bytes) = sort_by_field(message, bytes)?;
        let mut rest = &values[..];
        let mut fields = message.fields.iter().enumerate().map(|(index, field)| {
            let count = rest.iter().take_while(|value| value.field_index == index).count();
            (field, rest.split_off(..count).unwrap_or_default())
        });
        if message.is_list {
            if !unknown_bytes.is_empty() {
                return Err(DecodeError::Uncertain("a list has unknown fields"));
            }
            let Some((field, values)) = fields.next() else {
                return Ok(Node::new(Value::Null));
            };
            return self.decode_repeated(field, values, depth);
        }
        let mut members = Vec::with_capacity(values.len().min(message.fields.len()));
        for (field, values) in fields {
            self.decode_field(field, values, depth, &mut members)?;
        }
        if !unknown_bytes.is_empty() {
            members.push(MapMember::new(UNKNOWN, Node::text(BASE64.encode(&unknown_bytes))));
        }
        Ok(Node::new(Value::Map(members)))
    }

    /// Adds a field to `members`, unless JSON omits it.
    fn decode_field(
        &self,
        field: &SchemaField,
        values: &[StoredValue<'_>],
        depth: usize,
        members: &mut Vec<MapMember>,
    ) -> Result<()> {
        if field.shape != Cardinality::One {
            let node = self.decode_repeated(field, values, depth)?;
            if node.value != Value::Null || !(field.omit_empty || field.omit_zero) {
                members.push(MapMember::new(&field.name, node));
            }
            return Ok(());
        }
        let node = match values.first() {
            Some(value) => self.decode_value(field.kind, value.payload, depth)?,
            None if field.is_pointer || field.kind == FieldType::Bytes => Node::new(Value::Null),
            None => self.zero_value(field.kind, depth)?,
        };
        if field.is_inline {
            return match node.value {
                Value::Map(inner) if inner.iter().any(|member| member.name == UNKNOWN) => {
                    Err(DecodeError::Uncertain("an inline message has unknown fields"))
                }
                Value::Map(inner) => {
                    members.extend(inner);
                    Ok(())
                }
                _ => Ok(()),
            };
        }
        if !is_omitted(field, &node) {
            members.push(MapMember::new(&field.name, node));
        }
        Ok(())
    }

    /// Decodes a list or map. An empty one is null.
    fn decode_repeated(
        &self,
        field: &SchemaField,
        values: &[StoredValue<'_>],
        depth: usize,
    ) -> Result<Node> {
        if values.is_empty() {
            return Ok(Node::new(Value::Null));
        }
        if field.shape == Cardinality::Map {
            return self.decode_map(field, values, depth);
        }
        let items = values.iter().map(|value| self.decode_value(field.kind, value.payload, depth));
        Ok(Node::new(Value::List(items.collect::<Result<_>>()?)))
    }

    fn decode_map(
        &self,
        field: &SchemaField,
        values: &[StoredValue<'_>],
        depth: usize,
    ) -> Result<Node> {
        let mut members: Vec<MapMember> = Vec::with_capacity(values.len());
        for value in values {
            let mut name = CompactString::default();
            let mut node = None;
            for part in Fields::new(expect_bytes(value.payload)?) {
                let part = part?;
                match part.number {
                    MAP_KEY => name = decode_text(part.payload)?,
                    MAP_VALUE => node = Some(self.decode_value(field.kind, part.payload, depth)?),
                    _ => {
                        return Err(DecodeError::Uncertain("a map has unknown fields"));
                    }
                }
            }
            let node = match node {
                Some(node) => node,
                None if field.kind == FieldType::Bytes => Node::text(""),
                None => self.zero_value(field.kind, depth)?,
            };
            members.push(MapMember::new(name, node));
        }
        members.sort_by(|a, b| a.name.cmp(&b.name));
        let is_duplicate = |pair: &[MapMember]| matches!(pair, [a, b] if a.name == b.name);
        if members.windows(2).any(is_duplicate) {
            return Err(DecodeError::Uncertain("a map has a duplicate key"));
        }
        Ok(Node::new(Value::Map(members)))
    }

    /// Returns the zero value of a field that is not stored.
    fn zero_value(&self, kind: FieldType, depth: usize) -> Result<Node> {
        let value = match kind {
            FieldType::Text => Value::Text(CompactString::default()),
            FieldType::Bool => Value::Bool(false),
            FieldType::Int(_)
            | FieldType::Double
            | FieldType::Special(WellKnownType::IntOrString) => Value::Number("0".into()),
            FieldType::Special(WellKnownType::Quantity) => Value::Text("0".into()),
            FieldType::Special(WellKnownType::Duration) => Value::Text("0s".into()),
            FieldType::Bytes | FieldType::Special(_) => Value::Null,
            FieldType::Message(id) => return self.decode_message(id, &[], depth + 1),
        };
        Ok(Node::new(value))
    }

    /// Decodes a single value.
    fn decode_value(&self, kind: FieldType, payload: Payload<'_>, depth: usize) -> Result<Node> {
        let value = match kind {
            FieldType::Text => Value::Text(decode_text(payload)?),
            FieldType::Bytes => Value::Text(BASE64.encode(expect_bytes(payload)?).into()),
            FieldType::Bool => match expect_varint(payload)? {
                0 => Value::Bool(false),
                1 => Value::Bool(true),
                _ => {
                    return Err(DecodeError::Uncertain("a boolean is neither true nor false"));
                }
            },
            FieldType::Int(int_type) => {
                Value::Number(format_int(expect_varint(payload)?, int_type)?)
            }
            FieldType::Double => Value::Number(format_double(payload)?.into()),
            FieldType::Special(special) => decode_well_known(special, expect_bytes(payload)?)?,
            FieldType::Message(id) => {
                return self.decode_message(id, expect_bytes(payload)?, depth + 1);
            }
        };
        Ok(Node::new(value))
    }
}

/// One occurrence of a known field in a message.
struct StoredValue<'b> {
    /// The index of the field in [`MessageType::fields`].
    field_index: usize,
    payload: Payload<'b>,
}

/// Returns the values of the known fields, in the order of `message.fields`, and the wire bytes of
/// the unknown fields.
fn sort_by_field<'b>(
    message: &MessageType,
    bytes: &'b [u8],
) -> Result<(Vec<StoredValue<'b>>, Vec<u8>)> {
    let mut values: Vec<StoredValue<'_>> =
        Vec::with_capacity(message.fields.len().min(bytes.len() / 2));
    let mut unknown_bytes = Vec::new();
    for field in Fields::new(bytes) {
        let field = field?;
        let Some((field_index, definition)) = message.by_number(field.number) else {
            unknown_bytes.extend_from_slice(field.raw);
            continue;
        };
        // This search passes only once for each field of the schema, so the time stays linear.
        if definition.shape == Cardinality::One
            && values.iter().any(|value| value.field_index == field_index)
        {
            return Err(DecodeError::Uncertain("a field is stored twice"));
        }
        values.push(StoredValue { field_index, payload: field.payload });
    }
    values.sort_by_key(|value| value.field_index);
    Ok((values, unknown_bytes))
}

/// Returns true if Go's JSON encoder omits the field.
fn is_omitted(field: &SchemaField, node: &Node) -> bool {
    let is_zero = match &node.value {
        Value::Null => true,
        Value::Bool(value) => !value,
        Value::Number(number) => number == "0",
        Value::Text(text) => text.is_empty(),
        _ => false,
    };
    let is_structure = match field.kind {
        FieldType::Special(_) => true,
        FieldType::Message(_) => node.value != Value::Null,
        _ => false,
    };
    if field.is_pointer {
        // A nil pointer, or a value that JSON shows as null.
        return node.value == Value::Null && (field.omit_empty || field.omit_zero);
    }
    if !is_structure {
        return is_zero && (field.omit_empty || field.omit_zero);
    }
    // Only omitzero omits a struct.
    let is_zero_struct = match &node.value {
        Value::Null => true,
        Value::Map(members) => members.is_empty(),
        Value::Text(text) => text == "0s",
        _ => false,
    };
    field.omit_zero && is_zero_struct
}

fn expect_bytes(payload: Payload<'_>) -> Result<&[u8]> {
    match payload {
        Payload::Bytes(bytes) => Ok(bytes),
        _ => Err(DecodeError::Uncertain("a field has the wrong wire type")),
    }
}

fn expect_varint(payload: Payload<'_>) -> Result<u64> {
    match payload {
        Payload::Varint(number) => Ok(number),
        _ => Err(DecodeError::Uncertain("a field has the wrong wire type")),
    }
}

fn decode_text(payload: Payload<'_>) -> Result<CompactString> {
    let text = std::str::from_utf8(expect_bytes(payload)?)
        .map_err(|_| DecodeError::Uncertain("a string is not UTF-8"))?;
    Ok(text.into())
}

fn format_int(number: u64, int_type: IntType) -> Result<CompactString> {
    let too_large = DecodeError::Uncertain("a number is too large for its field");
    Ok(match int_type {
        IntType::I32 => {
            i32::try_from(number.cast_signed()).map_err(|_| too_large)?.to_compact_string()
        }
        IntType::U32 => u32::try_from(number).map_err(|_| too_large)?.to_compact_string(),
        IntType::I64 => number.cast_signed().to_compact_string(),
        IntType::U64 => number.to_compact_string(),
    })
}

fn format_double(payload: Payload<'_>) -> Result<String> {
    let Payload::Fixed64(bits) = payload else {
        return Err(DecodeError::Uncertain("a field has the wrong wire type"));
    };
    let value = f64::from_bits(bits);
    if !value.is_finite() || (value == 0.0 && value.is_sign_negative()) {
        return Err(DecodeError::Uncertain("JSON cannot represent a number"));
    }
    // As Go writes it: with an exponent where it would have many zeros.
    let is_plain = value == 0.0 || (1e-6..1e21).contains(&value.abs());
    Ok(if is_plain { format!("{value}") } else { format!("{value:e}") })
}

/// The fields of a well-known type. A missing number is 0.
#[derive(Default)]
struct WellKnownFields<'a> {
    /// The seconds of a time, the nanoseconds of a duration, or the type of an IntOrString.
    first_number: u64,
    /// The nanoseconds of a time, or the integer of an IntOrString.
    second_number: u64,
    /// The text of a quantity, or embedded JSON.
    content: Option<&'a [u8]>,
    /// The string of an IntOrString.
    string: Option<&'a [u8]>,
}

impl<'a> WellKnownFields<'a> {
    fn read(bytes: &'a [u8]) -> Result<WellKnownFields<'a>> {
        let mut fields = WellKnownFields::default();
        for field in Fields::new(bytes) {
            let field = field?;
            match (field.number, field.payload) {
                (1, Payload::Varint(number)) => fields.first_number = number,
                (2, Payload::Varint(number)) => fields.second_number = number,
                (CONTENT, Payload::Bytes(content)) => fields.content = Some(content),
                (int_or_string::STRING, Payload::Bytes(string)) => fields.string = Some(string),
                // `decode_well_known` rejects these unless they are zero.
                (..=MAX_WELL_KNOWN, Payload::Varint(_) | Payload::Bytes(_)) => {}
                _ => {
                    return Err(DecodeError::Uncertain("a well-known type has unknown fields"));
                }
            }
        }
        Ok(fields)
    }

    /// Counts the non-zero fields that the text form of `special` represents.
    fn count_shown(&self, special: WellKnownType) -> usize {
        let count_text =
            |text: Option<&[u8]>| usize::from(text.is_some_and(|text| !text.is_empty()));
        let first = usize::from(self.first_number != 0);
        let second = usize::from(self.second_number != 0);
        match special {
            WellKnownType::Time | WellKnownType::MicroTime => first + second,
            WellKnownType::Duration => first,
            WellKnownType::Quantity | WellKnownType::Json => count_text(self.content),
            WellKnownType::IntOrString if self.first_number == int_or_string::TYPE_INT => second,
            WellKnownType::IntOrString => first + count_text(self.string),
        }
    }
}

/// Decodes a type whose JSON does not follow from its fields.
fn decode_well_known(special: WellKnownType, bytes: &[u8]) -> Result<Value> {
    let fields = WellKnownFields::read(bytes)?;
    let value = match special {
        WellKnownType::Time | WellKnownType::MicroTime if bytes.is_empty() => Value::Null,
        WellKnownType::Time | WellKnownType::MicroTime => {
            let seconds = fields.first_number.cast_signed();
            let nanos = fields.second_number.cast_signed();
            let time = write_time(seconds, nanos, Precision::of(special))
                .ok_or(DecodeError::Uncertain("RFC 3339 cannot represent a time"))?;
            Value::Text(time.into())
        }
        WellKnownType::Duration => {
            Value::Text(write_duration(fields.first_number.cast_signed()).into())
        }
        WellKnownType::Quantity => {
            Value::Text(decode_text(Payload::Bytes(fields.content.unwrap_or(b"0")))?)
        }
        WellKnownType::IntOrString => decode_int_or_string(&fields)?,
        WellKnownType::Json => match fields.content {
            Some(content) => decode_embedded_json(content)?,
            None => Value::Null,
        },
    };
    // The value must show every stored field, or that field would be lost when it is encoded again.
    // Zero fields may be omitted, and the order is free.
    if fields.count_shown(special) < count_nonzero_fields(bytes) {
        return Err(DecodeError::Uncertain("a well-known type has unexpected fields"));
    }
    Ok(value)
}

fn decode_int_or_string(fields: &WellKnownFields<'_>) -> Result<Value> {
    if fields.first_number == int_or_string::TYPE_INT {
        return format_int(fields.second_number, IntType::I32).map(Value::Number);
    }
    let text = decode_text(Payload::Bytes(fields.string.unwrap_or_default()))?;
    if fields.first_number != int_or_string::TYPE_STRING {
        return Err(DecodeError::Uncertain("an IntOrString has an unknown type"));
    }
    Ok(Value::Text(text))
}

fn decode_embedded_json(content: &[u8]) -> Result<Value> {
    if let Ok(text) = std::str::from_utf8(content)
        && let Ok(mut node) = json::read(text)
        && node.value != Value::Null
    {
        json::sort(&mut node);
        return Ok(node.value);
    }
    Err(DecodeError::Uncertain("embedded JSON is invalid"))
}

/// Counts the non-zero fields of a message.
fn count_nonzero_fields(bytes: &[u8]) -> usize {
    let fields = Fields::new(bytes).flatten();
    let is_used = |field: &protobuf::Field<'_>| {
        !matches!(field.payload, Payload::Varint(0) | Payload::Bytes(b""))
    };
    fields.filter(is_used).count()
}
