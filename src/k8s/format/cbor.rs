//! Custom resources in CBOR, as kube-apiserver 1.32 and newer store them behind a feature gate.
//!
//! kube-apiserver writes strings and map keys as byte strings, and numbers without a fraction as
//! 64-bit integers. Every item has its shortest form and a definite length. Map keys are sorted by
//! length first.

use ciborium_ll::{Decoder, Encoder, Header, simple};

use super::json;
use super::json::MAX_DEPTH;
use crate::k8s::node::{Member, Node, Value};
use crate::k8s::scalar;
use crate::k8s::validation_error::{FieldPath, ValidationError};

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
///
/// # Errors
/// The value is not CBOR as kube-apiserver writes it.
pub fn read(stored: &[u8]) -> Result<Node, CborError> {
    let rest = stored.strip_prefix(MAGIC).ok_or(CborError::Broken)?;
    let mut reader = Reader {
        rest,
        is_representable: true,
    };
    match reader.value(0) {
        Some(value) if reader.rest.is_empty() && reader.is_representable => Ok(Node::new(value)),
        Some(_) if reader.rest.is_empty() => Err(CborError::Foreign),
        _ => Err(CborError::Broken),
    }
}

/// A CBOR reader. Its methods return `None` for input that kube-apiserver cannot decode.
struct Reader<'a> {
    rest: &'a [u8],
    /// True while everything read so far can be shown and survives a round trip.
    is_representable: bool,
}

impl<'a> Reader<'a> {
    fn head(&mut self) -> Option<Header> {
        let mut decoder = Decoder::from(self.rest);
        let head = decoder.pull().ok()?;
        self.rest = self.rest.get(decoder.offset()..)?;
        Some(head)
    }

    fn bytes(&mut self, len: usize) -> Option<&'a [u8]> {
        let (bytes, rest) = self.rest.split_at_checked(len)?;
        self.rest = rest;
        Some(bytes)
    }

    fn text(&mut self, len: usize) -> Option<String> {
        let text = std::str::from_utf8(self.bytes(len)?);
        self.is_representable &= text.is_ok();
        Some(text.unwrap_or_default().to_owned())
    }

    fn value(&mut self, depth: usize) -> Option<Value> {
        if depth > MAX_DEPTH {
            self.is_representable = false;
            return self.skip().map(|()| Value::Null);
        }
        Some(match self.head()? {
            Header::Positive(number) => Value::Number(i64::try_from(number).ok()?.to_string()),
            Header::Negative(number) => Value::Number((!i64::try_from(number).ok()?).to_string()),
            Header::Float(number) if number.is_finite() => Value::Number(write_float(number)),
            Header::Simple(simple::NULL) => Value::Null,
            Header::Simple(simple::TRUE) => Value::Bool(true),
            Header::Simple(simple::FALSE) => Value::Bool(false),
            Header::Bytes(Some(len)) => Value::Text(self.text(len)?),
            Header::Text(Some(len)) => Value::Text(self.text(len)?),
            Header::Array(Some(len)) => {
                let mut items = Vec::new();
                for _ in 0..len {
                    items.push(Node::new(self.value(depth + 1)?));
                }
                Value::List(items)
            }
            Header::Map(Some(len)) => Value::Map(self.members(len, depth)?),
            Header::Tag(_) => {
                self.is_representable = false;
                self.value(depth + 1)?
            }
            _ => return None,
        })
    }

    fn members(&mut self, len: usize, depth: usize) -> Option<Vec<Member>> {
        let mut members = Vec::new();
        for _ in 0..len {
            let Header::Bytes(Some(name)) = self.head()? else {
                return None;
            };
            let name = self.text(name)?;
            members.push(Member::new(name, Node::new(self.value(depth + 1)?)));
        }
        members.sort_by(|one, other| one.name.cmp(&other.name));
        let is_duplicate = |pair: &[Member]| matches!(pair, [one, other] if one.name == other.name);
        // Keys that are not UTF-8 were all read as empty, so they would look like duplicates.
        let has_duplicate = self.is_representable && members.windows(2).any(is_duplicate);
        (!has_duplicate).then_some(members)
    }

    /// Skips one item of any depth.
    fn skip(&mut self) -> Option<()> {
        let mut left: usize = 1;
        while left > 0 {
            let inside = match self.head()? {
                Header::Bytes(Some(len)) | Header::Text(Some(len)) => {
                    self.bytes(len)?;
                    0
                }
                Header::Array(Some(len)) => len,
                Header::Map(Some(len)) => len.checked_mul(2)?,
                Header::Tag(_) => 1,
                Header::Positive(_) | Header::Negative(_) | Header::Float(_) => 0,
                Header::Simple(simple::NULL | simple::TRUE | simple::FALSE) => 0,
                _ => return None,
            };
            left = left.checked_add(inside)? - 1;
        }
        Some(())
    }
}

/// Formats a float as Go does, but adds `.0` to a whole number so that it stays a float.
fn write_float(number: f64) -> String {
    if number != 0.0 && !(1e-6..1e21).contains(&number.abs()) {
        let text = format!("{number:e}");
        return if text.contains("e-") {
            text
        } else {
            text.replace('e', "e+")
        };
    }
    let text = number.to_string();
    if text.contains('.') {
        text
    } else {
        text + ".0"
    }
}

/// Encodes an object for storage.
///
/// # Errors
/// A number does not fit into 64 bits.
pub fn write(node: &Node) -> Result<Vec<u8>, ValidationError> {
    let mut out = MAGIC.to_vec();
    put(&mut out, node, &FieldPath::Object)?;
    Ok(out)
}

fn put(out: &mut Vec<u8>, node: &Node, path: &FieldPath<'_>) -> Result<(), ValidationError> {
    match &node.value {
        Value::Null => put_head(out, Header::Simple(simple::NULL)),
        Value::Bool(true) => put_head(out, Header::Simple(simple::TRUE)),
        Value::Bool(false) => put_head(out, Header::Simple(simple::FALSE)),
        Value::Number(number) => match read_number(number) {
            Some(head) => put_head(out, head),
            None => return Err(scalar::wanted("a 64-bit number", node, path)),
        },
        Value::Text(text) | Value::Plain(text) => put_text(out, text),
        Value::List(items) => {
            put_head(out, Header::Array(Some(items.len())));
            for (index, item) in items.iter().enumerate() {
                put(out, item, &FieldPath::Item(path, index))?;
            }
        }
        Value::Map(members) => {
            put_head(out, Header::Map(Some(members.len())));
            let mut members: Vec<&Member> = members.iter().collect();
            members.sort_by_key(|member| (member.name.len(), &member.name));
            for member in members {
                put_text(out, &member.name);
                put(out, &member.node, &FieldPath::Field(path, &member.name))?;
            }
        }
    }
    Ok(())
}

/// Parses a JSON number. One without fraction and exponent becomes an integer if it fits.
fn read_number(text: &str) -> Option<Header> {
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
    put_head(out, Header::Bytes(Some(text.len())));
    out.extend_from_slice(text.as_bytes());
}

fn put_head(out: &mut Vec<u8>, head: Header) {
    let mut buffer = [0; 9]; // the longest header
    let mut free = &mut buffer[..];
    let written = Encoder::from(&mut free).push(head);
    debug_assert!(written.is_ok(), "a CBOR header has at most 9 bytes");
    let used = 9 - free.len();
    out.extend_from_slice(buffer.get(..used).unwrap_or_default());
}
