//! Encodes an edited object as protobuf, and checks the type of every field.
//!
//! A single object that cannot be decoded keeps kube-apiserver from becoming ready. So the encoder
//! rejects everything that Kubernetes would reject, or would read differently from what is written.

use base64::Engine;
use base64::engine::general_purpose::STANDARD as BASE64;

use super::field_numbers::{
    CONTENT, DURATION_NANOS, MAP_KEY, MAP_VALUE, TIME_NANOS, TIME_SECONDS, int_or_string,
};
use super::protobuf_decode::UNKNOWN;
use crate::k8s::scalar::{self, type_error};
use crate::k8s::schema::{
    Cardinality, FieldType, IntType, MessageId, MessageType, Schema, SchemaField, WellKnownType,
};
use crate::k8s::well_known_types::{Precision, is_quantity, read_duration, read_time};
use crate::value::codec::protobuf::{Fields, put_bytes, put_double, put_number};
use crate::value::object::{FieldPath, MapMember, Node, Reason, ValidationError, Value, json};

type Result<T> = std::result::Result<T, ValidationError>;

/// The description of a `MicroTime` in an error.
const MICRO_TIME: &str = "a time such as 2006-01-02T15:04:05.000000Z";

/// A schema-driven protobuf encoder.
#[derive(Debug, Clone, Copy)]
pub struct Encoder<'t> {
    schema: &'t Schema,
    mode: Mode,
}

/// The input that an [`Encoder`] accepts; see its constructors.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Mode {
    Strict,
    Pruning,
    Lenient,
}

impl<'t> Encoder<'t> {
    /// Returns an encoder that rejects unknown fields.
    pub fn strict(schema: &'t Schema) -> Encoder<'t> {
        Encoder { schema, mode: Mode::Strict }
    }

    /// Returns an encoder that checks an object which will be stored as JSON. It skips unknown
    /// fields, at any depth.
    pub fn pruning(schema: &'t Schema) -> Encoder<'t> {
        Encoder { schema, mode: Mode::Pruning }
    }

    /// Like [`pruning`](Self::pruning), but also skips the doubtful values that kube-apiserver can
    /// decode from JSON, such as a null in a list.
    pub fn lenient(schema: &'t Schema) -> Encoder<'t> {
        Encoder { schema, mode: Mode::Lenient }
    }

    /// Encodes a message. `ignored` names members that do not belong to the message.
    pub fn encode_message(
        &self,
        id: MessageId,
        node: &Node,
        path: &FieldPath<'_>,
        ignored: &[&str],
    ) -> Result<Vec<u8>> {
        let mut out = Vec::new();
        let Some(message) = self.schema.message(id) else {
            return Ok(out);
        };
        if message.is_list {
            if let Some(field) = message.fields.first() {
                self.put_repeated(&mut out, field, node, path)?;
            }
            return Ok(out);
        }
        let Value::Map(members) = &node.value else {
            return Err(type_error("an object", node, path));
        };
        for member in members {
            let is_known = ignored.contains(&&*member.name)
                || member.name == UNKNOWN
                || self.has_member(message, &member.name);
            if !is_known && self.mode == Mode::Strict {
                let child_path = FieldPath::Field(path, &member.name);
                return Err(child_path.refuse(member.line, Reason::UnknownField));
            }
        }
        self.put_fields(&mut out, message, members, path)?;
        if message.name.ends_with(".JSONSchemaProps") {
            for member in members {
                self.check_nested_schemas(id, member, path)?;
            }
        }
        if let Some(unknown) = node.get(UNKNOWN) {
            let child_path = FieldPath::Field(path, UNKNOWN);
            let bytes = decode_base64(unknown, &child_path)?;

            if !Fields::new(&bytes).all(|field| field.is_ok()) {
                return Err(type_error("the unchanged original value", unknown, &child_path));
            }
            out.extend_from_slice(&bytes);
        }
        Ok(out)
    }

    /// Checks a `member` of a CRD's schema, whose type is `id`, if it takes schemas among other values.
    /// The table has such a field as any JSON, and kube-apiserver goes by the type of its value.
    fn check_nested_schemas(
        &self,
        id: MessageId,
        member: &MapMember,
        parent: &FieldPath<'_>,
    ) -> Result<()> {
        let path = FieldPath::Field(parent, &member.name);
        let check = |node: &Node, path: &FieldPath<'_>| match node.value {
            Value::Null if self.mode == Mode::Lenient => Ok(()),
            _ => self.encode_message(id, node, path, &[]).map(drop),
        };
        match (&*member.name, &member.node.value) {
            ("items" | "additionalItems" | "additionalProperties", Value::Map(_)) => {
                check(&member.node, &path)
            }
            ("items", Value::List(items)) => items
                .iter()
                .enumerate()
                .try_for_each(|(index, item)| check(item, &FieldPath::Item(&path, index))),
            ("additionalItems" | "additionalProperties", Value::Bool(_) | Value::Null) => Ok(()),
            ("additionalItems" | "additionalProperties", _) => {
                Err(type_error("a schema, true or false", &member.node, &path))
            }
            ("dependencies", Value::Map(dependencies)) => dependencies.iter().try_for_each(|it| {
                let path = FieldPath::Field(&path, &it.name);
                match &it.node.value {
                    Value::Map(_) => check(&it.node, &path),
                    Value::List(names) => names
                        .iter()
                        .filter(|name| name.value != Value::Null)
                        .try_for_each(|name| scalar::text(name, &path).map(drop)),
                    _ => Ok(()),
                }
            }),
            _ => Ok(()),
        }
    }

    /// Returns true if the message has a JSON member with this name.
    fn has_member(&self, message: &MessageType, name: &str) -> bool {
        message.fields.iter().any(|field| match field.kind {
            FieldType::Message(id) if field.is_inline => {
                let inner = self.schema.message(id);
                inner.is_some_and(|inner| self.has_member(inner, name))
            }
            _ => !field.is_inline && field.name == name,
        })
    }

    fn put_fields(
        &self,
        out: &mut Vec<u8>,
        message: &MessageType,
        members: &[MapMember],
        path: &FieldPath<'_>,
    ) -> Result<()> {
        let in_storage_order =
            message.by_number.iter().filter_map(|&index| message.fields.get(index));
        for field in in_storage_order {
            if field.is_inline {
                self.put_inline(out, field, members, path)?;
                continue;
            }
            let member = members.iter().find(|member| member.name == field.name);
            let node = member.map(|member| &member.node).filter(|node| !scalar::is_null(node));
            let child_path = FieldPath::Field(path, &field.name);
            match node {
                Some(node) if field.shape == Cardinality::One => {
                    let mut bytes = Vec::new();
                    self.put_value(&mut bytes, field.number, field.kind, node, &child_path)?;
                    // A field that Kubernetes has removed is stored only if it is not empty.
                    if !field.is_retired || node.as_text() != Some("") {
                        out.extend_from_slice(&bytes);
                    }
                }
                Some(node) => self.put_repeated(out, field, node, &child_path)?,
                None if defaults_to_zero(field) => self.put_zero_value(out, field, &child_path)?,
                None => {}
            }
        }
        Ok(())
    }

    /// Encodes an inline message, whose members appear directly in the enclosing message.
    fn put_inline(
        &self,
        out: &mut Vec<u8>,
        field: &SchemaField,
        members: &[MapMember],
        path: &FieldPath<'_>,
    ) -> Result<()> {
        let FieldType::Message(id) = field.kind else {
            return Ok(());
        };
        let Some(message) = self.schema.message(id) else {
            return Ok(());
        };
        let is_present = members.iter().any(|member| self.has_member(message, &member.name));
        if is_present || !field.is_pointer {
            let mut bytes = Vec::new();
            self.put_fields(&mut bytes, message, members, path)?;
            put_bytes(out, field.number, &bytes);
        }
        Ok(())
    }

    /// Encodes the zero value of an absent field, which Kubernetes stores anyway.
    fn put_zero_value(
        &self,
        out: &mut Vec<u8>,
        field: &SchemaField,
        path: &FieldPath<'_>,
    ) -> Result<()> {
        let empty_object = Node::new(Value::Map(Vec::new()));
        match field.kind {
            FieldType::Bytes => {}
            FieldType::Text => put_bytes(out, field.number, b""),
            FieldType::Bool | FieldType::Int(_) => put_number(out, field.number, 0),
            FieldType::Double => put_double(out, field.number, 0.0),
            FieldType::Special(WellKnownType::Quantity) => {
                self.put_value(out, field.number, field.kind, &Node::text("0"), path)?;
            }
            FieldType::Special(WellKnownType::Duration) => {
                self.put_value(out, field.number, field.kind, &Node::text("0s"), path)?;
            }
            FieldType::Special(WellKnownType::IntOrString) => {
                let zero = Node::new(Value::Number("0".into()));
                self.put_value(out, field.number, field.kind, &zero, path)?;
            }
            FieldType::Special(_) => put_bytes(out, field.number, b""),
            FieldType::Message(id) => {
                let is_list = self.schema.message(id).is_some_and(|message| message.is_list);
                if !is_list {
                    let bytes = self.encode_message(id, &empty_object, path, &[])?;
                    put_bytes(out, field.number, &bytes);
                }
            }
        }
        Ok(())
    }

    /// Encodes a list or a map.
    fn put_repeated(
        &self,
        out: &mut Vec<u8>,
        field: &SchemaField,
        node: &Node,
        path: &FieldPath<'_>,
    ) -> Result<()> {
        if scalar::is_null(node) {
            return Ok(());
        }
        match (&node.value, field.shape) {
            (Value::List(items), Cardinality::List) => {
                for (index, item) in items.iter().enumerate() {
                    let child_path = FieldPath::Item(path, index);
                    self.put_value(out, field.number, field.kind, item, &child_path)?;
                }
                Ok(())
            }
            (Value::Map(members), Cardinality::Map) => {
                let mut sorted: Vec<&MapMember> = members.iter().collect();
                sorted.sort_by(|a, b| a.name.cmp(&b.name));
                for member in sorted {
                    let child_path = FieldPath::Field(path, &member.name);
                    let mut entry = Vec::new();
                    put_bytes(&mut entry, MAP_KEY, member.name.as_bytes());
                    if !scalar::is_null(&member.node) {
                        self.put_value(
                            &mut entry,
                            MAP_VALUE,
                            field.kind,
                            &member.node,
                            &child_path,
                        )?;
                    }
                    put_bytes(out, field.number, &entry);
                }
                Ok(())
            }
            (_, Cardinality::Map) => Err(type_error("an object", node, path)),
            _ => Err(type_error("a list", node, path)),
        }
    }

    /// Encodes one value as the field `number`.
    fn put_value(
        &self,
        out: &mut Vec<u8>,
        number: u32,
        kind: FieldType,
        node: &Node,
        path: &FieldPath<'_>,
    ) -> Result<()> {
        if self.mode == Mode::Lenient && is_doubtful_but_decodable(kind, node) {
            return Ok(());
        }
        if self.mode != Mode::Strict && kind == FieldType::Special(WellKnownType::MicroTime) {
            check_microseconds(node, path)?;
        }
        match kind {
            FieldType::Text => put_bytes(out, number, scalar::text(node, path)?.as_bytes()),
            FieldType::Bytes => put_bytes(out, number, &decode_base64(node, path)?),
            FieldType::Bool => put_number(out, number, u64::from(scalar::boolean(node, path)?)),
            FieldType::Int(int_type) => {
                let value = scalar::int(node, path, int_type)?;
                put_number(out, number, value);
            }
            FieldType::Double => put_double(out, number, scalar::double(node, path)?),
            FieldType::Special(special) => {
                let bytes = encode_well_known(special, node, path)?;
                put_bytes(out, number, &bytes);
            }
            FieldType::Message(id) => {
                let bytes = self.encode_message(id, node, path, &[])?;
                put_bytes(out, number, &bytes);
            }
        }
        Ok(())
    }
}

/// Returns true if an omitted `field` is encoded as the zero value of its type.
fn defaults_to_zero(field: &SchemaField) -> bool {
    field.shape == Cardinality::One && !field.is_pointer && !field.is_retired
}

/// Returns true for a JSON value that kube-apiserver decodes, although it never writes one.
fn is_doubtful_but_decodable(kind: FieldType, node: &Node) -> bool {
    let is_byte = |item: &Node| match &item.value {
        Value::Number(number) => number.parse::<u8>().is_ok(),
        value => *value == Value::Null,
    };
    match (kind, &node.value) {
        (_, Value::Null) => true,
        (FieldType::Bytes, Value::List(items)) => items.iter().all(is_byte),
        // The server drops the fraction of a second, and reads the year 1 as "not set".
        (FieldType::Special(WellKnownType::Time), Value::Text(text)) => {
            text == "0001-01-01T00:00:00Z"
                || read_time(&without_fraction(text), Precision::Seconds).is_some()
        }
        _ => false,
    }
}

/// Removes the fraction of a second from a time.
fn without_fraction(time: &str) -> String {
    match time.split_once('.') {
        Some((seconds, rest)) if rest.starts_with(|c: char| c.is_ascii_digit()) => {
            format!("{seconds}{}", rest.trim_start_matches(|c: char| c.is_ascii_digit()))
        }
        _ => time.to_owned(),
    }
}

/// Checks that a `MicroTime` in JSON has the six decimal places that kube-apiserver requires.
fn check_microseconds(node: &Node, path: &FieldPath<'_>) -> Result<()> {
    let (_, fraction) = node.as_text().and_then(|text| text.split_once('.')).unwrap_or_default();
    if fraction.bytes().take_while(u8::is_ascii_digit).count() != 6 {
        return Err(type_error(MICRO_TIME, node, path));
    }
    Ok(())
}

fn decode_base64(node: &Node, path: &FieldPath<'_>) -> Result<Vec<u8>> {
    const EXPECTED: &str = "base64 (as `base64 -w0` prints it)";
    let Some(text) = node.as_text() else {
        return Err(type_error(EXPECTED, node, path));
    };
    // Like Go, ignore line breaks.
    let text: String = text.chars().filter(|c| !matches!(c, '\n' | '\r')).collect();
    BASE64.decode(text).map_err(|_| type_error(EXPECTED, node, path))
}

fn encode_well_known(special: WellKnownType, node: &Node, path: &FieldPath<'_>) -> Result<Vec<u8>> {
    let mut out = Vec::new();
    match special {
        WellKnownType::Time | WellKnownType::MicroTime => {
            let precision = Precision::of(special);
            let time = node.as_text().and_then(|text| read_time(text, precision));
            let Some((seconds, nanos)) = time else {
                let expected = match precision {
                    Precision::Microseconds => MICRO_TIME,
                    Precision::Seconds => "a time such as 2006-01-02T15:04:05Z",
                };
                return Err(type_error(expected, node, path));
            };
            put_number(&mut out, TIME_SECONDS, seconds.cast_unsigned());
            put_number(&mut out, TIME_NANOS, nanos.cast_unsigned());
        }
        WellKnownType::Duration => {
            let Some(nanos) = node.as_text().and_then(read_duration) else {
                return Err(type_error("a duration such as 1h30m0s", node, path));
            };
            put_number(&mut out, DURATION_NANOS, nanos.cast_unsigned());
        }
        WellKnownType::Quantity => match &node.value {
            Value::Text(text) | Value::Plain(text) | Value::Number(text) if is_quantity(text) => {
                put_bytes(&mut out, CONTENT, text.as_bytes());
            }
            _ => return Err(type_error("a quantity such as 2, 100m or 1Gi", node, path)),
        },
        WellKnownType::IntOrString => {
            let (kind, number, text) = if scalar::is_number(node) {
                (int_or_string::TYPE_INT, scalar::int(node, path, IntType::I32)?, "")
            } else {
                (int_or_string::TYPE_STRING, 0, scalar::text(node, path)?)
            };
            put_number(&mut out, int_or_string::TYPE, kind);
            put_number(&mut out, int_or_string::INT, number);
            put_bytes(&mut out, int_or_string::STRING, text.as_bytes());
        }
        WellKnownType::Json => {
            let mut node = scalar::resolve(node, path)?;
            json::sort(&mut node);
            let mut json = String::new();
            json::write(&mut json, &node);
            put_bytes(&mut out, CONTENT, json.as_bytes());
        }
    }
    Ok(out)
}
