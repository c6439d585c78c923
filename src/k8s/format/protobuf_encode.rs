//! What people wrote to stored bytes: the type of every field is checked on the way.
//!
//! A server that cannot decode one object of a kind does not get ready. So nothing is stored that
//! Kubernetes' own reader would refuse, or read as something else than what is written.

use base64::Engine;
use base64::engine::general_purpose::STANDARD as BASE64;

use super::json;
use super::protobuf_decode::UNKNOWN;
use crate::codec::protobuf::{Fields, put_bytes, put_double, put_number};
use crate::k8s::node::{Member, Node, Value};
use crate::k8s::scalar;
use crate::k8s::schema::{Field, FieldType, Message, MessageId, Schema, Shape, WellKnownType};
use crate::k8s::validation_error::{FieldPath, Reason, ValidationError};
use crate::k8s::well_known_types::{is_quantity, read_duration, read_time};

type Result<T> = std::result::Result<T, ValidationError>;

/// Writes messages by a table.
#[derive(Debug, Clone, Copy)]
pub struct Encoder<'t> {
    /// The types.
    pub table: &'t Schema,
}

impl Encoder<'_> {
    /// The bytes of a message. `passed` are names of members that are not its own.
    ///
    /// # Errors
    /// What a server would not read.
    pub fn message(
        &self,
        id: MessageId,
        node: &Node,
        place: &FieldPath<'_>,
        passed: &[&str],
    ) -> Result<Vec<u8>> {
        let mut out = Vec::new();
        let Some(message) = self.table.message(id) else {
            return Ok(out);
        };
        if message.is_list {
            if let Some(field) = message.fields.first() {
                self.many(&mut out, field, node, place)?;
            }
            return Ok(out);
        }
        let members = match &node.value {
            Value::Map(members) => members,
            _ => return Err(wanted("an object", node, place)),
        };
        for member in members {
            let is_known = passed.contains(&&*member.name)
                || member.name == UNKNOWN
                || self.knows(message, &member.name);
            if !is_known {
                let below = FieldPath::Field(place, &member.name);
                return Err(below.refuse(member.line, Reason::UnknownField));
            }
        }
        self.fields(&mut out, message, members, place)?;
        if let Some(unknown) = node.get(UNKNOWN) {
            let below = FieldPath::Field(place, UNKNOWN);
            let bytes = base64(unknown, &below)?;
            let is_message = |field: std::result::Result<_, _>| field.is_ok();
            if !Fields::new(&bytes).all(is_message) {
                return Err(wanted("what stood here before", unknown, &below));
            }
            out.extend_from_slice(&bytes);
        }
        Ok(out)
    }

    /// Whether JSON has a member of this name for the message.
    fn knows(&self, message: &Message, name: &str) -> bool {
        message.fields.iter().any(|field| match field.kind {
            FieldType::Message(id) if field.is_inline => {
                let inner = self.table.message(id);
                inner.is_some_and(|inner| self.knows(inner, name))
            }
            _ => !field.is_inline && field.name == name,
        })
    }

    fn fields(
        &self,
        out: &mut Vec<u8>,
        message: &Message,
        members: &[Member],
        place: &FieldPath<'_>,
    ) -> Result<()> {
        let fields = message.by_number.iter();
        for field in fields.filter_map(|&index| message.fields.get(index)) {
            if field.is_inline {
                self.inline(out, field, members, place)?;
                continue;
            }
            let member = members.iter().find(|member| member.name == field.name);
            let node = member
                .map(|member| &member.node)
                .filter(|node| !scalar::is_null(node));
            let below = FieldPath::Field(place, &field.name);
            match node {
                Some(node) if field.shape == Shape::One => {
                    let mut bytes = Vec::new();
                    self.one(&mut bytes, field.number, field.kind, node, &below)?;
                    if !field.is_retired || node.as_text() != Some("") {
                        out.extend_from_slice(&bytes);
                    }
                }
                Some(node) => self.many(out, field, node, &below)?,
                None if field.shape != Shape::One || field.is_pointer || field.is_retired => {}
                None => self.zero(out, field, &below)?,
            }
        }
        Ok(())
    }

    /// A message whose members are among those of the message around it.
    fn inline(
        &self,
        out: &mut Vec<u8>,
        field: &Field,
        members: &[Member],
        place: &FieldPath<'_>,
    ) -> Result<()> {
        let FieldType::Message(id) = field.kind else {
            return Ok(());
        };
        let Some(message) = self.table.message(id) else {
            return Ok(());
        };
        let is_there = members
            .iter()
            .any(|member| self.knows(message, &member.name));
        if is_there || !field.is_pointer {
            let mut bytes = Vec::new();
            self.fields(&mut bytes, message, members, place)?;
            put_bytes(out, field.number, &bytes);
        }
        Ok(())
    }

    /// A field that is not written and that Kubernetes stores all the same.
    fn zero(&self, out: &mut Vec<u8>, field: &Field, place: &FieldPath<'_>) -> Result<()> {
        let nothing = Node::new(Value::Map(Vec::new()));
        match field.kind {
            FieldType::Bytes => {}
            FieldType::Text => put_bytes(out, field.number, b""),
            FieldType::Bool | FieldType::Int { .. } => put_number(out, field.number, 0),
            FieldType::Double => put_double(out, field.number, 0.0),
            FieldType::Special(WellKnownType::Quantity) => {
                self.one(out, field.number, field.kind, &Node::text("0"), place)?;
            }
            FieldType::Special(WellKnownType::Duration) => {
                self.one(out, field.number, field.kind, &Node::text("0s"), place)?;
            }
            FieldType::Special(WellKnownType::IntOrString) => {
                let zero = Node::new(Value::Number("0".to_owned()));
                self.one(out, field.number, field.kind, &zero, place)?;
            }
            FieldType::Special(_) => put_bytes(out, field.number, b""),
            FieldType::Message(id) => {
                let is_list = self
                    .table
                    .message(id)
                    .is_some_and(|message| message.is_list);
                if !is_list {
                    let bytes = self.message(id, &nothing, place, &[])?;
                    put_bytes(out, field.number, &bytes);
                }
            }
        }
        Ok(())
    }

    /// A list or a map.
    fn many(
        &self,
        out: &mut Vec<u8>,
        field: &Field,
        node: &Node,
        place: &FieldPath<'_>,
    ) -> Result<()> {
        match (&node.value, field.shape) {
            _ if scalar::is_null(node) => Ok(()),
            (Value::List(items), Shape::List) => {
                for (index, item) in items.iter().enumerate() {
                    let below = FieldPath::Item(place, index);
                    self.one(out, field.number, field.kind, item, &below)?;
                }
                Ok(())
            }
            (Value::Map(members), Shape::Map) => {
                let mut sorted: Vec<&Member> = members.iter().collect();
                sorted.sort_by(|a, b| a.name.cmp(&b.name));
                for member in sorted {
                    let below = FieldPath::Field(place, &member.name);
                    let mut entry = Vec::new();
                    put_bytes(&mut entry, 1, member.name.as_bytes());
                    if !scalar::is_null(&member.node) {
                        self.one(&mut entry, 2, field.kind, &member.node, &below)?;
                    }
                    put_bytes(out, field.number, &entry);
                }
                Ok(())
            }
            (_, Shape::Map) => Err(wanted("an object", node, place)),
            _ => Err(wanted("a list", node, place)),
        }
    }

    /// One value, as the field `number`.
    fn one(
        &self,
        out: &mut Vec<u8>,
        number: u32,
        kind: FieldType,
        node: &Node,
        place: &FieldPath<'_>,
    ) -> Result<()> {
        match kind {
            FieldType::Text => put_bytes(out, number, scalar::text(node, place)?.as_bytes()),
            FieldType::Bytes => put_bytes(out, number, &base64(node, place)?),
            FieldType::Bool => put_number(out, number, u64::from(scalar::boolean(node, place)?)),
            FieldType::Int { bits, signed } => {
                let value = scalar::int(node, place, bits, signed)?;
                put_number(out, number, value);
            }
            FieldType::Double => put_double(out, number, scalar::double(node, place)?),
            FieldType::Special(special) => {
                let bytes = special_bytes(special, node, place)?;
                put_bytes(out, number, &bytes);
            }
            FieldType::Message(id) => {
                let bytes = self.message(id, node, place, &[])?;
                put_bytes(out, number, &bytes);
            }
        }
        Ok(())
    }
}

/// The refusal of a value of another type.
fn wanted(wanted: &'static str, node: &Node, place: &FieldPath<'_>) -> ValidationError {
    let found = scalar::describe(node);
    place.refuse(node.line, Reason::Wanted { wanted, found })
}

fn base64(node: &Node, place: &FieldPath<'_>) -> Result<Vec<u8>> {
    const WANTED: &str = "base64, as `base64 -w0` prints it,";
    let Some(text) = node.as_text() else {
        return Err(wanted(WANTED, node, place));
    };
    // As Go does: line breaks are passed over.
    let text: String = text.chars().filter(|c| !matches!(c, '\n' | '\r')).collect();
    let bytes = BASE64.decode(text);
    bytes.map_err(|_| wanted(WANTED, node, place))
}

fn special_bytes(special: WellKnownType, node: &Node, place: &FieldPath<'_>) -> Result<Vec<u8>> {
    let mut out = Vec::new();
    match special {
        WellKnownType::Time | WellKnownType::MicroTime => {
            let micros = special == WellKnownType::MicroTime;
            let time = node.as_text().and_then(|text| read_time(text, micros));
            let Some((seconds, nanos)) = time else {
                let what = if micros {
                    "a time such as 2006-01-02T15:04:05.000000Z"
                } else {
                    "a time such as 2006-01-02T15:04:05Z"
                };
                return Err(wanted(what, node, place));
            };
            put_number(&mut out, 1, seconds.cast_unsigned());
            put_number(&mut out, 2, nanos.cast_unsigned());
        }
        WellKnownType::Duration => {
            let Some(nanos) = node.as_text().and_then(read_duration) else {
                return Err(wanted("a duration such as 1h30m0s", node, place));
            };
            put_number(&mut out, 1, nanos.cast_unsigned());
        }
        WellKnownType::Quantity => match &node.value {
            Value::Text(text) | Value::Plain(text) | Value::Number(text) if is_quantity(text) => {
                put_bytes(&mut out, 1, text.as_bytes());
            }
            _ => return Err(wanted("an amount such as 2, 100m or 1Gi", node, place)),
        },
        WellKnownType::IntOrString => {
            let (kind, number, text) = if scalar::is_number(node) {
                (0, scalar::int(node, place, 32, true)?, "")
            } else {
                (1, 0, scalar::text(node, place)?)
            };
            put_number(&mut out, 1, kind);
            put_number(&mut out, 2, number);
            put_bytes(&mut out, 3, text.as_bytes());
        }
        WellKnownType::Json => {
            let mut node = scalar::resolve(node, place)?;
            json::sort(&mut node);
            let mut json = String::new();
            json::write(&mut json, &node);
            put_bytes(&mut out, 1, json.as_bytes());
        }
    }
    Ok(out)
}
