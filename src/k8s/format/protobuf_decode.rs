//! Stored bytes to an object, as Kubernetes' JSON shows it.
//!
//! Only what comes back the same is shown. Whatever the table does not explain is an error, and
//! the value is then shown as it is stored; but fields that it does not know are carried along.

use std::fmt;

use base64::Engine;
use base64::engine::general_purpose::STANDARD as BASE64;

use super::json::{self, MAX_DEPTH};
use crate::codec::protobuf::{self, Fields, Payload, WireError};
use crate::k8s::node::{Member, Node, Value};
use crate::k8s::schema::{Field, FieldType, Message, MessageId, Schema, Shape, WellKnownType};
use crate::k8s::well_known_types::{write_duration, write_time};

/// The member that carries what the table does not know: the fields as stored, in base64.
pub const UNKNOWN: &str = "$unknown";

/// Why stored bytes are not shown as an object.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum DecodeError {
    /// It does not start as Kubernetes' protobuf does.
    NotProtobuf,
    /// The table has no such kind.
    UnknownKind {
        /// Its apiVersion.
        api_version: String,
        /// Its kind.
        kind: String,
    },
    /// A message is damaged.
    Wire(WireError),
    /// Something that would not come back the same.
    Uncertain(&'static str),
}

impl fmt::Display for DecodeError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            DecodeError::NotProtobuf => f.write_str("it is no protobuf of Kubernetes"),
            DecodeError::UnknownKind { api_version, kind } => {
                write!(f, "the kind {kind} of {api_version} is not known")
            }
            DecodeError::Wire(e) => e.fmt(f),
            DecodeError::Uncertain(what) => write!(f, "it could not be written back: {what}"),
        }
    }
}

impl std::error::Error for DecodeError {}

impl From<WireError> for DecodeError {
    fn from(e: WireError) -> DecodeError {
        DecodeError::Wire(e)
    }
}

type Result<T> = std::result::Result<T, DecodeError>;

/// Reads messages by a table.
#[derive(Debug, Clone, Copy)]
pub struct Decoder<'t> {
    /// The types.
    pub table: &'t Schema,
}

impl Decoder<'_> {
    /// The members of a message.
    ///
    /// # Errors
    /// Why it is not shown.
    pub fn message(&self, id: MessageId, bytes: &[u8], depth: usize) -> Result<Node> {
        if depth > MAX_DEPTH {
            return Err(DecodeError::Uncertain("it is nested too deep"));
        }
        let message = self.table.message(id);
        let message = message.ok_or(DecodeError::Uncertain("the table has a gap"))?;
        let (values, unknown) = self.split(message, bytes)?;
        if message.is_list {
            if !unknown.is_empty() {
                return Err(DecodeError::Uncertain(
                    "a list has fields that are not known",
                ));
            }
            let (Some(field), Some(values)) = (message.fields.first(), values.first()) else {
                return Ok(Node::new(Value::Null));
            };
            return self.many(field, values, depth);
        }
        let mut members = Vec::new();
        for (field, values) in message.fields.iter().zip(&values) {
            self.field(field, values, depth, &mut members)?;
        }
        if !unknown.is_empty() {
            members.push(Member::new(UNKNOWN, Node::text(BASE64.encode(&unknown))));
        }
        Ok(Node::new(Value::Map(members)))
    }

    /// The payloads of each field of the message, and the bytes of those that it has not.
    fn split<'b>(
        &self,
        message: &Message,
        bytes: &'b [u8],
    ) -> Result<(Vec<Vec<Payload<'b>>>, Vec<u8>)> {
        let mut values: Vec<Vec<Payload<'_>>> = vec![Vec::new(); message.fields.len()];
        let mut unknown = Vec::new();
        for field in Fields::new(bytes) {
            let field = field?;
            match message.by_number(field.number) {
                Some((index, known)) => {
                    let Some(values) = values.get_mut(index) else {
                        continue;
                    };
                    if known.shape == Shape::One && !values.is_empty() {
                        return Err(DecodeError::Uncertain("a field is stored twice"));
                    }
                    values.push(field.payload);
                }
                None => unknown.extend_from_slice(field.raw),
            }
        }
        Ok((values, unknown))
    }

    /// Adds a field to the members, unless JSON leaves it out.
    fn field(
        &self,
        field: &Field,
        values: &[Payload<'_>],
        depth: usize,
        members: &mut Vec<Member>,
    ) -> Result<()> {
        if field.shape != Shape::One {
            let node = self.many(field, values, depth)?;
            if node.value != Value::Null || !(field.omit_empty || field.omit_zero) {
                members.push(Member::new(&field.name, node));
            }
            return Ok(());
        }
        let node = match values.first() {
            Some(payload) => self.one(field.kind, *payload, depth)?,
            None if field.is_pointer || field.kind == FieldType::Bytes => Node::new(Value::Null),
            None => self.zero(field.kind, depth)?,
        };
        if field.is_inline {
            return match node.value {
                Value::Map(inner) if inner.iter().any(|member| member.name == UNKNOWN) => Err(
                    DecodeError::Uncertain("a part has fields that are not known"),
                ),
                Value::Map(inner) => {
                    members.extend(inner);
                    Ok(())
                }
                _ => Ok(()),
            };
        }
        if !is_left_out(field, &node) {
            members.push(Member::new(&field.name, node));
        }
        Ok(())
    }

    /// A list or map; null if it has no items.
    fn many(&self, field: &Field, values: &[Payload<'_>], depth: usize) -> Result<Node> {
        if values.is_empty() {
            return Ok(Node::new(Value::Null));
        }
        if field.shape == Shape::Map {
            return self.map(field, values, depth);
        }
        let items = values
            .iter()
            .map(|&value| self.one(field.kind, value, depth));
        Ok(Node::new(Value::List(items.collect::<Result<_>>()?)))
    }

    fn map(&self, field: &Field, values: &[Payload<'_>], depth: usize) -> Result<Node> {
        let mut members: Vec<Member> = Vec::with_capacity(values.len());
        for &value in values {
            let (mut name, mut node) = (String::new(), None);
            for part in Fields::new(bytes_of(value)?) {
                let part = part?;
                match part.number {
                    1 => name = text(part.payload)?,
                    2 => node = Some(self.one(field.kind, part.payload, depth)?),
                    _ => {
                        return Err(DecodeError::Uncertain(
                            "a map has fields that are not known",
                        ));
                    }
                }
            }
            let node = match node {
                Some(node) => node,
                None if field.kind == FieldType::Bytes => Node::text(""),
                None => self.zero(field.kind, depth)?,
            };
            members.push(Member::new(name, node));
        }
        members.sort_by(|a, b| a.name.cmp(&b.name));
        if members
            .windows(2)
            .any(|pair| matches!(pair, [a, b] if a.name == b.name))
        {
            return Err(DecodeError::Uncertain("a name stands in a map twice"));
        }
        Ok(Node::new(Value::Map(members)))
    }

    /// A value that is not stored because it is zero.
    fn zero(&self, kind: FieldType, depth: usize) -> Result<Node> {
        Ok(Node::new(match kind {
            FieldType::Text => Value::Text(String::new()),
            FieldType::Bool => Value::Bool(false),
            FieldType::Int { .. }
            | FieldType::Double
            | FieldType::Special(WellKnownType::IntOrString) => Value::Number("0".to_owned()),
            FieldType::Special(WellKnownType::Quantity) => Value::Text("0".to_owned()),
            FieldType::Special(WellKnownType::Duration) => Value::Text("0s".to_owned()),
            FieldType::Bytes | FieldType::Special(_) => Value::Null,
            FieldType::Message(id) => return self.message(id, &[], depth + 1),
        }))
    }

    fn one(&self, kind: FieldType, payload: Payload<'_>, depth: usize) -> Result<Node> {
        Ok(Node::new(match kind {
            FieldType::Text => Value::Text(text(payload)?),
            FieldType::Bytes => Value::Text(BASE64.encode(bytes_of(payload)?)),
            FieldType::Bool => match number(payload)? {
                0 => Value::Bool(false),
                1 => Value::Bool(true),
                _ => {
                    return Err(DecodeError::Uncertain(
                        "a boolean is neither true nor false",
                    ));
                }
            },
            FieldType::Int { bits, signed } => Value::Number(int(number(payload)?, bits, signed)?),
            FieldType::Double => Value::Number(double(payload)?),
            FieldType::Special(special) => special_value(special, bytes_of(payload)?)?,
            FieldType::Message(id) => return self.message(id, bytes_of(payload)?, depth + 1),
        }))
    }
}

/// Whether JSON leaves a field out.
fn is_left_out(field: &Field, node: &Node) -> bool {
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
        // Nothing, or what JSON shows as nothing.
        return node.value == Value::Null && (field.omit_empty || field.omit_zero);
    }
    if !is_structure {
        return is_zero && (field.omit_empty || field.omit_zero);
    }
    // Only omitzero leaves out a structure.
    match (field.omit_zero, &node.value) {
        (true, Value::Null) => true,
        (true, Value::Map(members)) => members.is_empty(),
        (true, Value::Text(text)) => text == "0s",
        _ => false,
    }
}

fn bytes_of(payload: Payload<'_>) -> Result<&[u8]> {
    match payload {
        Payload::Bytes(bytes) => Ok(bytes),
        _ => Err(DecodeError::Uncertain("a field has another type")),
    }
}

fn number(payload: Payload<'_>) -> Result<u64> {
    match payload {
        Payload::Varint(number) => Ok(number),
        _ => Err(DecodeError::Uncertain("a field has another type")),
    }
}

fn text(payload: Payload<'_>) -> Result<String> {
    let text = std::str::from_utf8(bytes_of(payload)?);
    let text = text.map_err(|_| DecodeError::Uncertain("a text is not UTF-8"))?;
    Ok(text.to_owned())
}

fn int(number: u64, bits: u8, signed: bool) -> Result<String> {
    let too_large = DecodeError::Uncertain("a number is too large for its field");
    Ok(match (bits, signed) {
        (32, true) => i32::try_from(number.cast_signed())
            .map_err(|_| too_large)?
            .to_string(),
        (32, false) => u32::try_from(number).map_err(|_| too_large)?.to_string(),
        (_, true) => number.cast_signed().to_string(),
        (_, false) => number.to_string(),
    })
}

fn double(payload: Payload<'_>) -> Result<String> {
    let Payload::Fixed64(bits) = payload else {
        return Err(DecodeError::Uncertain("a field has another type"));
    };
    let value = f64::from_bits(bits);
    if !value.is_finite() || (value == 0.0 && value.is_sign_negative()) {
        return Err(DecodeError::Uncertain("a number has no form in JSON"));
    }
    // As Go writes it: with an exponent where it would have many zeros.
    let is_plain = value == 0.0 || (1e-6..1e21).contains(&value.abs());
    Ok(if is_plain {
        format!("{value}")
    } else {
        format!("{value:e}")
    })
}

fn special_value(special: WellKnownType, bytes: &[u8]) -> Result<Value> {
    let uncertain = |what| Err(DecodeError::Uncertain(what));
    let (mut numbers, mut texts) = ([0_u64; 4], [None; 4]);
    for field in Fields::new(bytes) {
        let field = field?;
        let number = field.number as usize;
        match field.payload {
            Payload::Varint(value) => match numbers.get_mut(number) {
                Some(place) => *place = value,
                None => return uncertain("a special type has fields that are not known"),
            },
            Payload::Bytes(value) => match texts.get_mut(number) {
                Some(place) => *place = Some(value),
                None => return uncertain("a special type has fields that are not known"),
            },
            _ => return uncertain("a special type has fields that are not known"),
        }
    }
    let [_, first, second, _] = numbers;
    let [_, content, _, last] = texts;
    // What is stored must be all that would be stored again.
    let written = special_bytes(special, first, second, content, last);
    let value = match special {
        WellKnownType::Time | WellKnownType::MicroTime if bytes.is_empty() => Value::Null,
        WellKnownType::Time | WellKnownType::MicroTime => {
            let micros = special == WellKnownType::MicroTime;
            match write_time(first.cast_signed(), second.cast_signed(), micros) {
                Some(time) => Value::Text(time),
                None => return uncertain("a time cannot be written"),
            }
        }
        WellKnownType::Duration => Value::Text(write_duration(first.cast_signed())),
        WellKnownType::Quantity => Value::Text(text(Payload::Bytes(content.unwrap_or(b"0")))?),
        WellKnownType::IntOrString if first == 0 => Value::Number(int(second, 32, true)?),
        WellKnownType::IntOrString => Value::Text(text(Payload::Bytes(last.unwrap_or_default()))?),
        WellKnownType::Json => match content {
            None => Value::Null,
            Some(content) => {
                let json = std::str::from_utf8(content).ok();
                let json = json.and_then(|json| json::read(json).ok());
                match json {
                    Some(mut node) if node.value != Value::Null => {
                        json::sort(&mut node);
                        node.value
                    }
                    _ => return uncertain("JSON inside cannot be read"),
                }
            }
        },
    };
    match special {
        WellKnownType::IntOrString if first > 1 => uncertain("a value is neither number nor text"),
        // Fields may be left out if zero, and be in any order; but no other may be there.
        _ if written < used(bytes) => uncertain("a special type holds more than it shows"),
        _ => Ok(value),
    }
}

/// How many of a special type's fields that are not zero are shown.
fn special_bytes(
    special: WellKnownType,
    first: u64,
    second: u64,
    content: Option<&[u8]>,
    last: Option<&[u8]>,
) -> usize {
    let full = |bytes: Option<&[u8]>| usize::from(bytes.is_some_and(|bytes| !bytes.is_empty()));
    match special {
        WellKnownType::Time | WellKnownType::MicroTime => {
            usize::from(first != 0) + usize::from(second != 0)
        }
        WellKnownType::Duration => usize::from(first != 0),
        WellKnownType::Quantity | WellKnownType::Json => full(content),
        WellKnownType::IntOrString if first == 0 => usize::from(second != 0),
        WellKnownType::IntOrString => 1 + full(last),
    }
}

/// Fields that are not zero.
fn used(bytes: &[u8]) -> usize {
    let fields = Fields::new(bytes).flatten();
    let is_used = |field: &protobuf::Field<'_>| {
        !matches!(field.payload, Payload::Varint(0) | Payload::Bytes(b""))
    };
    fields.filter(is_used).count()
}
