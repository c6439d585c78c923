//! Custom resources in CBOR, as kube-apiserver 1.32 and newer store them behind a feature gate.
//!
//! kube-apiserver writes strings and map keys as byte strings, and numbers without a fraction as
//! 64-bit integers. Every item has its shortest form and a definite length. Map keys are sorted by
//! length first.

use ciborium_ll::{Decoder, Encoder, Header, simple};
use compact_str::{CompactString, ToCompactString};

use crate::k8s::scalar;
use crate::value::object::json::{self, MAX_DEPTH};
use crate::value::object::{FieldPath, MapMember, Node, ValidationError, Value};

/// The prefix of every CBOR object: the self-described CBOR tag.
pub const MAGIC: &[u8] = b"\xd9\xd9\xf7";

/// The reason why a CBOR value cannot be shown as an object.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CborError {
    /// kube-apiserver cannot decode the value.
    Broken,
    /// The value has items that kube-apiserver never writes, or is nested too deeply to be shown.
    Foreign,
}

/// Decodes a stored value. Map members are sorted by name.
pub fn read(stored: &[u8]) -> Result<Node, CborError> {
    let rest = stored.strip_prefix(MAGIC).ok_or(CborError::Broken)?;
    let mut reader = CborReader { rest, is_representable: true };
    match reader.read_value(0) {
        Some(value) if reader.rest.is_empty() && reader.is_representable => Ok(Node::new(value)),
        Some(_) if reader.rest.is_empty() => Err(CborError::Foreign),
        _ => Err(CborError::Broken),
    }
}

/// A CBOR reader. Its methods return `None` for input that kube-apiserver cannot decode.
struct CborReader<'a> {
    rest: &'a [u8],
    /// True while everything read so far can be shown and survives a round trip.
    is_representable: bool,
}

impl<'a> CborReader<'a> {
    fn read_header(&mut self) -> Option<Header> {
        let mut decoder = Decoder::from(self.rest);
        let header = decoder.pull().ok()?;
        self.rest = self.rest.get(decoder.offset()..)?;
        Some(header)
    }

    fn read_bytes(&mut self, len: usize) -> Option<&'a [u8]> {
        let (bytes, rest) = self.rest.split_at_checked(len)?;
        self.rest = rest;
        Some(bytes)
    }

    fn read_text(&mut self, len: usize) -> Option<CompactString> {
        let text = std::str::from_utf8(self.read_bytes(len)?);
        self.is_representable &= text.is_ok();
        Some(text.unwrap_or_default().into())
    }

    fn read_value(&mut self, depth: usize) -> Option<Value> {
        if depth > MAX_DEPTH {
            self.is_representable = false;
            return self.skip_item().map(|()| Value::Null);
        }
        let value = match self.read_header()? {
            Header::Positive(number) => {
                Value::Number(i64::try_from(number).ok()?.to_compact_string())
            }
            // CBOR stores a negative number as its bitwise complement.
            Header::Negative(complement) => {
                let complement = i64::try_from(complement).ok()?;
                Value::Number((!complement).to_compact_string())
            }
            Header::Float(number) if number.is_finite() => {
                Value::Number(format_float(number).into())
            }
            Header::Simple(simple::NULL) => Value::Null,
            Header::Simple(simple::TRUE) => Value::Bool(true),
            Header::Simple(simple::FALSE) => Value::Bool(false),
            Header::Bytes(Some(len)) => Value::Text(self.read_text(len)?),
            Header::Text(Some(len)) => Value::Text(self.read_text(len)?),
            Header::Array(Some(len)) => {
                let mut items = Vec::new();
                for _ in 0..len {
                    items.push(Node::new(self.read_value(depth + 1)?));
                }
                Value::List(items)
            }
            Header::Map(Some(len)) => Value::Map(self.read_members(len, depth)?),
            Header::Tag(_) => {
                self.is_representable = false;
                self.read_value(depth + 1)?
            }
            _ => return None,
        };
        Some(value)
    }

    fn read_members(&mut self, len: usize, depth: usize) -> Option<Vec<MapMember>> {
        let mut members = Vec::new();
        for _ in 0..len {
            let Header::Bytes(Some(name_len)) = self.read_header()? else {
                return None;
            };
            let name = self.read_text(name_len)?;
            members.push(MapMember::new(name, Node::new(self.read_value(depth + 1)?)));
        }
        members.sort_by(|one, other| one.name.cmp(&other.name));
        let is_duplicate =
            |pair: &[MapMember]| matches!(pair, [one, other] if one.name == other.name);
        // Keys that are not UTF-8 were all read as empty, so they would look like duplicates.
        let has_duplicate = self.is_representable && members.windows(2).any(is_duplicate);
        (!has_duplicate).then_some(members)
    }

    /// Skips one item of any depth.
    fn skip_item(&mut self) -> Option<()> {
        let mut pending_items: usize = 1;
        while pending_items > 0 {
            let nested_items = match self.read_header()? {
                Header::Bytes(Some(len)) | Header::Text(Some(len)) => {
                    self.read_bytes(len)?;
                    0
                }
                Header::Array(Some(len)) => len,
                Header::Map(Some(len)) => len.checked_mul(2)?,
                Header::Tag(_) => 1,
                Header::Positive(_) | Header::Negative(_) | Header::Float(_) => 0,
                Header::Simple(simple::NULL | simple::TRUE | simple::FALSE) => 0,
                _ => return None,
            };
            pending_items = pending_items.checked_add(nested_items)? - 1;
        }
        Some(())
    }
}

/// Formats a float as Go does, but adds `.0` to a whole number so that it stays a float.
fn format_float(number: f64) -> String {
    if number != 0.0 && !(1e-6..1e21).contains(&number.abs()) {
        let text = format!("{number:e}");
        return if text.contains("e-") { text } else { text.replace('e', "e+") };
    }
    let text = number.to_string();
    if text.contains('.') { text } else { text + ".0" }
}

/// Encodes an object for storage.
pub fn write(node: &Node) -> Result<Vec<u8>, ValidationError> {
    let mut out = MAGIC.to_vec();
    put_node(&mut out, node, &FieldPath::Object)?;
    Ok(out)
}

fn put_node(out: &mut Vec<u8>, node: &Node, path: &FieldPath<'_>) -> Result<(), ValidationError> {
    match &node.value {
        Value::Null => put_header(out, Header::Simple(simple::NULL)),
        Value::Bool(true) => put_header(out, Header::Simple(simple::TRUE)),
        Value::Bool(false) => put_header(out, Header::Simple(simple::FALSE)),
        Value::Number(number) => match parse_number(number) {
            Some(header) => put_header(out, header),
            None => return Err(scalar::type_error("a 64-bit number", node, path)),
        },
        Value::Text(text) | Value::Plain(text) => put_text(out, text),
        Value::List(items) => {
            put_header(out, Header::Array(Some(items.len())));
            for (index, item) in items.iter().enumerate() {
                put_node(out, item, &FieldPath::Item(path, index))?;
            }
        }
        Value::Map(members) => {
            put_header(out, Header::Map(Some(members.len())));
            let mut members: Vec<&MapMember> = members.iter().collect();
            members.sort_by_key(|member| (member.name.len(), &member.name));
            for member in members {
                put_text(out, &member.name);
                put_node(out, &member.node, &FieldPath::Field(path, &member.name))?;
            }
        }
    }
    Ok(())
}

/// Parses a JSON number. One without fraction and exponent becomes an integer if it fits.
fn parse_number(text: &str) -> Option<Header> {
    if let Ok(number) = text.parse::<i64>() {
        return Some(match u64::try_from(number) {
            Ok(number) => Header::Positive(number),
            Err(_) => Header::Negative((!number).cast_unsigned()),
        });
    }
    if !json::is_number(text) {
        return None;
    }
    let number: f64 = text.parse().ok()?;
    number.is_finite().then_some(Header::Float(number))
}

fn put_text(out: &mut Vec<u8>, text: &str) {
    put_header(out, Header::Bytes(Some(text.len())));
    out.extend_from_slice(text.as_bytes());
}

fn put_header(out: &mut Vec<u8>, header: Header) {
    const MAX_HEADER_LEN: usize = 9;
    let mut buffer = [0; MAX_HEADER_LEN];
    let mut free = &mut buffer[..];
    let written = Encoder::from(&mut free).push(header);
    debug_assert!(written.is_ok(), "a CBOR header has at most 9 bytes");
    let used = MAX_HEADER_LEN - free.len();
    out.extend_from_slice(buffer.get(..used).unwrap_or_default());
}
