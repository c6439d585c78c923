//! A binary value as a tree. Each part has its stored bytes, its encoding, and its form as JSON.

use compact_str::ToCompactString;
use foldhash::HashMap;

use super::time;
use crate::value::codec::hex;
use crate::value::decoded::msgpack::{self, Item};
use crate::value::object::builder::{Builder, Scalar};
use crate::value::object::{MapMember, Node, Value};

/// The largest integer up to which a double holds every integer.
pub const MAX_SAFE_INTEGER: u128 = 1 << 53;
/// A value is shown only if it has fewer fields and items. Each takes some 200 bytes of memory.
pub const MAX_PARTS: usize = 250_000;
/// The longest JSON that is shown or encoded, in bytes.
pub const MAX_TEXT: usize = 32 << 20;

/// A range of a stored value.
pub struct Part<'a> {
    /// The stored bytes, including any tag, marker and length prefix.
    pub raw: &'a [u8],
    pub encoding: Encoding,
    pub view: View<'a>,
}

/// The way in which a part is stored.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Encoding {
    // A whole value, or the content of a string.
    Text,
    Binary,
    GoTime,
    /// Some bytes that are not shown, and then the inner part.
    Prefixed,
    Message,
    MessagePack,
    Json,
    // A field of a protobuf message, or several fields with one number.
    Varint,
    Fixed32,
    Fixed64,
    Delimited,
    Repeated,
    // An item of MessagePack.
    Nil,
    Bool,
    Integer,
    Float32,
    Float64,
    Str,
    Bin,
    Timestamp,
    Extension,
    Array,
    Map,
    /// A value inside JSON.
    JsonItem,
}

/// The form of a part as JSON.
pub enum View<'a> {
    Scalar(Value),
    List(Vec<Part<'a>>),
    Map(Vec<MapEntry<'a>>),
    /// The part is only a frame around this one.
    Inner(Box<Part<'a>>),
}

/// A member of a map. The names in one map are distinct.
pub struct MapEntry<'a> {
    pub name: String,
    /// The stored bytes of the name; empty in protobuf, where the part includes its tag.
    pub key: &'a [u8],
    pub part: Part<'a>,
}

impl<'a> Part<'a> {
    pub fn scalar(raw: &'a [u8], encoding: Encoding, value: Value) -> Part<'a> {
        Part { raw, encoding, view: View::Scalar(value) }
    }

    pub fn wrapping(raw: &'a [u8], encoding: Encoding, inner: Part<'a>) -> Part<'a> {
        Part { raw, encoding, view: View::Inner(Box::new(inner)) }
    }

    /// Returns the bytes before the inner part of an [`Encoding::Prefixed`].
    pub fn prefix(&self) -> Option<&'a [u8]> {
        match (self.encoding, &self.view) {
            (Encoding::Prefixed, View::Inner(rest)) => self.raw.strip_suffix(rest.raw),
            _ => None,
        }
    }

    /// Returns the part as JSON.
    pub fn node(&self) -> Node {
        let member = |entry: &MapEntry<'_>| MapMember::new(&*entry.name, entry.part.node());
        match &self.view {
            View::Scalar(value) => Node::new(value.clone()),
            View::List(items) => Node::new(Value::List(items.iter().map(Part::node).collect())),
            View::Map(entries) => Node::new(Value::Map(entries.iter().map(member).collect())),
            View::Inner(inner) => inner.node(),
        }
    }

    /// Passes the part as JSON to `out`. Unlike in [`node`](Self::node), a long integer is a number.
    pub fn build<B: Builder>(&self, out: &mut B) -> Option<B::Value> {
        let is_integer = matches!(self.encoding, Encoding::Varint | Encoding::Integer);
        match &self.view {
            View::Scalar(Value::Bool(value)) => out.scalar(Scalar::Bool(*value)),
            View::Scalar(Value::Number(digits)) => out.scalar(Scalar::Number(digits)),
            View::Scalar(Value::Text(digits)) if is_integer => out.scalar(Scalar::Number(digits)),
            View::Scalar(Value::Text(text)) => out.scalar(Scalar::Text(text)),
            View::Scalar(_) => out.scalar(Scalar::Null),
            View::List(items) => out.list(items.iter(), |out, item| item.build(out)),
            View::Map(entries) => {
                let members = entries.iter().map(|entry| (&*entry.name, &entry.part));
                out.object(members, |out, part| part.build(out))
            }
            View::Inner(inner) => inner.build(out),
        }
    }

    /// Returns the hex in which 0.5.0 and earlier showed this part, if it is now shown as a time.
    /// Their exports and journals have that form.
    fn former_hex_time(&self) -> Option<Value> {
        let bytes = match self.encoding {
            Encoding::GoTime => self.raw,
            Encoding::Timestamp => match msgpack::read_item(&mut &self.raw[..])? {
                Item::Extension { data, .. } => data,
                _ => return None,
            },
            _ => return None,
        };
        matches!(&self.view, View::Scalar(Value::Text(text)) if time::is_extreme(text))
            .then(|| binary(bytes))
    }

    /// Returns true if 0.5.0 showed a time in this part in hex.
    pub fn has_former_hex_time(&self) -> bool {
        match &self.view {
            View::Scalar(_) => self.former_hex_time().is_some(),
            View::List(items) => items.iter().any(Part::has_former_hex_time),
            View::Map(entries) => entries.iter().any(|entry| entry.part.has_former_hex_time()),
            View::Inner(inner) => inner.has_former_hex_time(),
        }
    }

    /// Returns true if `node` is this part's JSON. Tools reorder members and respell numbers, which
    /// is no change.
    pub fn is_same(&self, node: &Node) -> bool {
        match (&self.view, &node.value) {
            (View::Inner(inner), _) => inner.is_same(node),
            (View::Scalar(Value::Number(old)), Value::Number(new)) => is_same_number(old, new),
            (View::Scalar(old), new) => {
                old == new || self.former_hex_time().is_some_and(|hex| hex == *new)
            }
            (View::List(old), Value::List(new)) => {
                old.len() == new.len() && old.iter().zip(new).all(|(old, new)| old.is_same(new))
            }
            (View::Map(old), Value::Map(new)) if old.len() == new.len() => {
                let new: HashMap<_, _> = new.iter().map(|new| (&*new.name, &new.node)).collect();
                old.iter().all(|old| new.get(&*old.name).is_some_and(|new| old.part.is_same(new)))
            }
            _ => false,
        }
    }
}

/// Returns true if two nodes differ only in the order of members and the spelling of numbers.
pub fn is_same_json(old: &Node, new: &Node) -> bool {
    match (&old.value, &new.value) {
        (Value::Number(old), Value::Number(new)) => is_same_number(old, new),
        (Value::List(old), Value::List(new)) => {
            old.len() == new.len() && old.iter().zip(new).all(|(old, new)| is_same_json(old, new))
        }
        (Value::Map(old), Value::Map(new)) if old.len() == new.len() => {
            let mut pairs = old.iter().zip(new);
            if pairs.clone().all(|(old, new)| old.name == new.name) {
                return pairs.all(|(old, new)| is_same_json(&old.node, &new.node));
            }
            let new: HashMap<_, _> = new.iter().map(|new| (&new.name, &new.node)).collect();
            old.iter().all(|old| new.get(&old.name).is_some_and(|new| is_same_json(&old.node, new)))
        }
        (old, new) => old == new,
    }
}

/// Compares two JSON numbers as doubles, except for integers that a double cannot hold.
fn is_same_number(a: &str, b: &str) -> bool {
    let parse_exact = |number: &str| {
        let double: f64 = number.parse().ok()?;
        let is_integer = !number.contains(['.', 'e', 'E']);
        (!is_integer || format!("{double:.0}") == number).then_some(double)
    };
    a == b || parse_exact(a).is_some_and(|a| parse_exact(b) == Some(a))
}

/// Returns an integer as JSON. A long one is a string, as in protobuf's own JSON: jq before 1.7 and
/// JavaScript would round the number.
pub fn integer(number: i128) -> Value {
    if number.unsigned_abs() > MAX_SAFE_INTEGER {
        Value::Text(number.to_compact_string())
    } else {
        Value::Number((number as i64).to_compact_string())
    }
}

/// Returns true if `text` is the form in which [`integer`] shows a long integer.
pub fn is_long_integer(text: &str) -> bool {
    text.parse::<i128>().is_ok_and(|number| {
        let fits = (i128::from(i64::MIN)..=i128::from(u64::MAX)).contains(&number);
        fits && matches!(integer(number), Value::Text(shown) if shown == text)
    })
}

/// Returns bytes as JSON: `0x` and hex digits.
pub fn binary(bytes: &[u8]) -> Value {
    Value::Text(format!("0x{}", hex::encode(bytes)).into())
}

/// Parses the form of [`binary`], in either case.
pub fn parse_binary(text: &str) -> Option<Vec<u8>> {
    hex::decode(text.strip_prefix("0x")?.to_ascii_lowercase())
}
