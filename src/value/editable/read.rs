//! Parses a value into [`Part`]s.
//!
//! The format of each byte string is chosen once, without backtracking, and nesting is limited. So
//! the time is linear in the length of the value.

use std::collections::HashSet;

use rmp::Marker;
use serde::de::IgnoredAny;

use super::part::{Encoding, MAX_PARTS, MapEntry, Part, View, binary, integer};
use super::time;
use crate::value::codec::protobuf::{Field, Fields, Payload};
use crate::value::codec::varint;
use crate::value::decoded::msgpack::{self, Item};
use crate::value::decoded::out::MAX_INPUT;
use crate::value::decoded::{numbers, protobuf};
use crate::value::format::{Format, Reading, TYPE_TAG_LEN, readings};
use crate::value::object::Value;
use crate::value::text::is_text;

/// The deepest nesting of lists, maps and messages. Anything deeper is shown as one string.
const MAX_DEPTH: usize = 40;

/// Parses a binary value that can be shown as JSON.
pub fn value(value: &[u8]) -> Option<Part<'_>> {
    let is_binary = |reading: &Reading| reading.format != Format::Json || reading.prefix_len > 0;
    parse_value(value, detect(value, Place::Value).filter(is_binary)?)
}

/// Parses a binary value as a protobuf message, even if it has no text to confirm that.
pub fn message(value: &[u8]) -> Option<Part<'_>> {
    let is_message = protobuf::is_message(value) && !is_text(value);
    if !is_message {
        return None;
    }
    parse_value(value, Reading::whole(Format::Protobuf))
}

/// Parses a binary value as a MessagePack map, even if it has no name to confirm that.
pub fn msgpack_map(value: &[u8]) -> Option<Part<'_>> {
    let is_map = matches!(msgpack::read_item(&mut &value[..]), Some(Item::Map(_)));
    if !is_map || value.len() > MAX_INPUT || !msgpack::is_item(value) {
        return None;
    }
    parse_value(value, Reading::whole(Format::MessagePack))
}

fn parse_value(value: &[u8], reading: Reading) -> Option<Part<'_>> {
    let mut reader = PartReader { parts_left: MAX_PARTS };
    let part = reader.read_structure(value, reading, 0)?;
    (reader.parts_left > 0).then_some(part)
}

/// The place of a byte string.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Place {
    /// The value of a key.
    Value,
    /// A field of a protobuf message.
    Field,
    /// A string in MessagePack, such as the data of a raft entry.
    Item,
}

/// Returns the likeliest reading of `bytes` that a tree of parts can hold, or else the guess that
/// their `place` supports.
fn detect(bytes: &[u8], place: Place) -> Option<Reading> {
    const FORMATS: [Format; 4] =
        [Format::GoTime, Format::Json, Format::MessagePack, Format::Protobuf];
    if bytes.len() > MAX_INPUT {
        return None;
    }
    readings(bytes, &FORMATS).next().or_else(|| {
        let prefix_len = match place {
            _ if is_text(bytes) => return None,
            Place::Field if protobuf::is_likely(bytes) => 0,
            Place::Item if bytes.get(TYPE_TAG_LEN..).is_some_and(protobuf::has_text) => {
                TYPE_TAG_LEN
            }
            _ => return None,
        };
        Some(Reading { format: Format::Protobuf, prefix_len })
    })
}

struct PartReader {
    /// The number of parts that may still be created. At 0 the value is not shown.
    parts_left: usize,
}

impl PartReader {
    /// Accounts for one part at `depth`. Returns `None` past a limit.
    fn count_part(&mut self, depth: usize) -> Option<()> {
        self.parts_left = self.parts_left.checked_sub(1)?;
        (depth <= MAX_DEPTH).then_some(())
    }

    /// Parses the content of a string or bytes field.
    fn read_content<'a>(&mut self, bytes: &'a [u8], place: Place, depth: usize) -> Part<'a> {
        let reading = detect(bytes, place);
        let structure = reading.and_then(|reading| self.read_structure(bytes, reading, depth));
        structure.unwrap_or_else(|| {
            if is_text(bytes) {
                let text = String::from_utf8_lossy(bytes).into_owned();
                Part::scalar(bytes, Encoding::Text, Value::Text(text.into()))
            } else {
                Part::scalar(bytes, Encoding::Binary, binary(bytes))
            }
        })
    }

    fn read_structure<'a>(
        &mut self,
        raw: &'a [u8],
        Reading { format, prefix_len }: Reading,
        depth: usize,
    ) -> Option<Part<'a>> {
        if prefix_len > 0 {
            let rest =
                self.read_structure(raw.get(prefix_len..)?, Reading::whole(format), depth)?;
            return Some(Part::wrapping(raw, Encoding::Prefixed, rest));
        }
        match format {
            // gob has a tree of its own.
            Format::Gob => None,
            Format::GoTime => {
                let time = Value::Text(time::format_go(raw)?.into());
                Some(Part::scalar(raw, Encoding::GoTime, time))
            }
            Format::Json => {
                let root = self.read_json(&mut &raw[..], depth)?;
                Some(Part::wrapping(raw, Encoding::Json, root))
            }
            Format::MessagePack => {
                let root = self.read_msgpack_item(&mut &raw[..], depth)?;
                Some(Part::wrapping(raw, Encoding::MessagePack, root))
            }
            Format::Protobuf => self.read_message(raw, depth),
        }
    }

    /// Parses a message as encoders write it: with the shortest varints, and with the fields of one
    /// number side by side.
    fn read_message<'a>(&mut self, raw: &'a [u8], depth: usize) -> Option<Part<'a>> {
        let mut fields = Fields::new(raw).peekable();
        let mut entries = Vec::new();
        let mut rest = raw;
        while let Some(first) = fields.next() {
            let first = first.ok()?;
            let mut items = vec![self.read_field(&first, depth + 1)?];
            while let Some(Ok(next)) =
                fields.next_if(|next| next.is_ok_and(|next| next.number == first.number))
            {
                items.push(self.read_field(&next, depth + 1)?);
            }
            let group_bytes =
                rest.split_off(..items.iter().map(|item| item.raw.len()).sum::<usize>())?;
            let part = match <[Part<'a>; 1]>::try_from(items) {
                Ok([only]) => only,
                Err(items) => {
                    Part { raw: group_bytes, encoding: Encoding::Repeated, view: View::List(items) }
                }
            };
            entries.push(MapEntry { name: first.number.to_string(), key: &[], part });
        }
        Some(Part { raw, encoding: Encoding::Message, view: map_view(entries)? })
    }

    fn read_field<'a>(&mut self, field: &Field<'a>, depth: usize) -> Option<Part<'a>> {
        self.count_part(depth)?;
        let raw = field.raw;
        let fixed_part = |encoding, bytes: &[u8]| Part::scalar(raw, encoding, binary(bytes));
        let (payload_len, part) = match field.payload {
            Payload::Varint(number) => {
                let shown = integer(number.cast_signed().into());
                (varint_len(number), Part::scalar(raw, Encoding::Varint, shown))
            }
            Payload::Fixed32(bits) => (4, fixed_part(Encoding::Fixed32, &bits.to_le_bytes())),
            Payload::Fixed64(bits) => (8, fixed_part(Encoding::Fixed64, &bits.to_le_bytes())),
            Payload::Bytes(bytes) => {
                let content = self.read_content(bytes, Place::Field, depth);
                let len = varint_len(bytes.len() as u64) + bytes.len();
                (len, Part::wrapping(raw, Encoding::Delimited, content))
            }
        };
        // A tag has three bits of wire type below the field number.
        let tag_len = varint_len(u64::from(field.number) << 3);
        let has_shortest_varints = tag_len + payload_len == raw.len();
        has_shortest_varints.then_some(part)
    }

    /// Consumes one item of MessagePack.
    fn read_msgpack_item<'a>(&mut self, rest: &mut &'a [u8], depth: usize) -> Option<Part<'a>> {
        self.count_part(depth)?;
        let start = *rest;
        let scalar = |encoding, value| (encoding, View::Scalar(value));
        let (encoding, view) = match msgpack::read_item(rest)? {
            Item::Nil => scalar(Encoding::Nil, Value::Null),
            Item::Bool(value) => scalar(Encoding::Bool, Value::Bool(value)),
            Item::Integer(number) => scalar(Encoding::Integer, integer(number)),
            Item::Float32(number) => scalar(Encoding::Float32, float_value(format!("{number:?}"))),
            Item::Float64(number) => scalar(Encoding::Float64, float_value(format!("{number:?}"))),
            Item::Extension { kind, data } => match numbers::parse_msgpack_time(data) {
                Some(time) if kind == msgpack::TIMESTAMP => {
                    scalar(Encoding::Timestamp, Value::Text(time.to_string().into()))
                }
                _ => scalar(Encoding::Extension, binary(data)),
            },
            Item::Bytes(bytes) => {
                let encoding = match Marker::from_u8(*start.first()?) {
                    Marker::Bin8 | Marker::Bin16 | Marker::Bin32 => Encoding::Bin,
                    _ => Encoding::Str,
                };
                let content = self.read_content(bytes, Place::Item, depth + 1);
                (encoding, View::Inner(Box::new(content)))
            }
            Item::Array(len) => {
                let items = (0..len).map(|_| self.read_msgpack_item(rest, depth + 1));
                (Encoding::Array, View::List(items.collect::<Option<_>>()?))
            }
            Item::Map(len) => {
                let entries = (0..len).map(|_| self.read_msgpack_entry(rest, depth + 1));
                (Encoding::Map, map_view(entries.collect::<Option<_>>()?)?)
            }
        };
        Some(Part { raw: consumed(start, rest), encoding, view })
    }

    /// Consumes a key and its value. The key must be text or an integer.
    fn read_msgpack_entry<'a>(
        &mut self,
        rest: &mut &'a [u8],
        depth: usize,
    ) -> Option<MapEntry<'a>> {
        let start = *rest;
        let name = match msgpack::read_item(rest)? {
            Item::Bytes(name) => str::from_utf8(name).ok()?.to_owned(),
            Item::Integer(number) => number.to_string(),
            _ => return None,
        };
        Some(MapEntry {
            name,
            key: consumed(start, rest),
            part: self.read_msgpack_item(rest, depth)?,
        })
    }

    /// Consumes one value of JSON, which is known to be valid.
    fn read_json<'a>(&mut self, rest: &mut &'a [u8], depth: usize) -> Option<Part<'a>> {
        self.count_part(depth)?;
        let start = *rest;
        let view = match start.first()? {
            b'[' => {
                let mut items = Vec::new();
                while advance_to_item(rest)? {
                    items.push(self.read_json(rest, depth + 1)?);
                }
                View::List(items)
            }
            b'{' => {
                let mut entries = Vec::new();
                while advance_to_item(rest)? {
                    let key = read_json_scalar(rest)?;
                    *rest = rest.strip_prefix(b":")?.trim_ascii_start();
                    entries.push(MapEntry {
                        name: serde_json::from_slice(key).ok()?,
                        key,
                        part: self.read_json(rest, depth + 1)?,
                    });
                }
                map_view(entries)?
            }
            _ => View::Scalar(match read_json_scalar(rest)? {
                b"null" => Value::Null,
                b"true" => Value::Bool(true),
                b"false" => Value::Bool(false),
                quoted @ [b'"', ..] => {
                    Value::Text(serde_json::from_slice::<String>(quoted).ok()?.into())
                }
                number => Value::Number(str::from_utf8(number).ok()?.into()),
            }),
        };
        Some(Part { raw: consumed(start, rest), encoding: Encoding::JsonItem, view })
    }
}

/// Consumes the bracket or comma before the next item of a JSON array or object. At the end,
/// consumes the closing bracket and returns false.
fn advance_to_item(rest: &mut &[u8]) -> Option<bool> {
    if let [b'[' | b'{' | b',', after @ ..] = *rest {
        *rest = after.trim_ascii_start();
    }
    if matches!(rest.first()?, b']' | b'}') {
        rest.split_off_first();
        return Some(false);
    }
    Some(true)
}

/// Consumes a JSON string, number or literal, and returns its text.
fn read_json_scalar<'a>(rest: &mut &'a [u8]) -> Option<&'a [u8]> {
    let mut values = serde_json::Deserializer::from_slice(rest).into_iter::<IgnoredAny>();
    values.next()?.ok()?;
    let len = values.byte_offset();
    rest.split_off(..len)
}

/// Returns the view of a map; `None` if a name occurs twice, which JSON cannot show.
fn map_view(entries: Vec<MapEntry<'_>>) -> Option<View<'_>> {
    let names: HashSet<&str> = entries.iter().map(|entry| &*entry.name).collect();
    (names.len() == entries.len()).then_some(View::Map(entries))
}

/// Returns a formatted float as JSON, which has no numbers for NaN and infinity.
fn float_value(text: String) -> Value {
    if text.ends_with(|last: char| last.is_ascii_digit()) {
        Value::Number(text.into())
    } else {
        Value::Text(text.into())
    }
}

/// Returns the bytes of `start` that precede its tail `rest`.
fn consumed<'a>(start: &'a [u8], rest: &[u8]) -> &'a [u8] {
    let len = start.len().saturating_sub(rest.len());
    start.get(..len).unwrap_or_default()
}

/// Returns the length of the shortest varint for `number`, in bytes.
fn varint_len(number: u64) -> usize {
    let mut bytes = Vec::with_capacity(varint::LONGEST);
    varint::put(&mut bytes, number);
    bytes.len()
}
