//! Decodes MessagePack, which Consul, Nomad and Vault store, often after a type byte.

use jiff::Timestamp;
use rmp::Marker;

use super::numbers;
use super::out::{Inner, MAX_DEPTH, Out, hex};
use crate::view::text::is_text;

/// The extension type of a timestamp.
pub(super) const TIMESTAMP: i8 = -1;

/// A scalar, or the header of an array or map with its length.
pub(super) enum Item<'a> {
    Nil,
    Bool(bool),
    Integer(i128),
    Float32(f32),
    Float64(f64),
    Extension { kind: i8, data: &'a [u8] },
    Bytes(&'a [u8]),
    Array(usize),
    Map(usize),
}

impl Item<'_> {
    /// Formats a scalar other than a string.
    fn plain(&self) -> Option<String> {
        Some(match *self {
            Item::Nil => "null".to_owned(),
            Item::Bool(value) => value.to_string(),
            Item::Integer(number) => {
                u64::try_from(number).map_or_else(|_| number.to_string(), numbers::with_time)
            }
            Item::Float32(number) => number.to_string(),
            Item::Float64(number) => number.to_string(),
            Item::Extension { kind, data } => match numbers::msgpack_time(data) {
                Some(time) if kind == TIMESTAMP => time.to_string(),
                _ => format!("type {kind}: {}", hex(data)),
            },
            Item::Bytes(_) | Item::Array(_) | Item::Map(_) => return None,
        })
    }
}

/// Consumes a big-endian integer of `len` bytes.
fn number(rest: &mut &[u8], len: usize) -> Option<u64> {
    let (bytes, after) = rest.split_at_checked(len)?;
    *rest = after;
    Some(
        bytes
            .iter()
            .fold(0, |number, &byte| number << 8 | u64::from(byte)),
    )
}

fn signed(rest: &mut &[u8], len: usize) -> Option<i64> {
    let unused = 64 - 8 * len as u32;
    Some((number(rest, len)? << unused).cast_signed() >> unused)
}

fn bytes<'a>(rest: &mut &'a [u8], len: u64) -> Option<Item<'a>> {
    let (bytes, after) = rest.split_at_checked(usize::try_from(len).ok()?)?;
    *rest = after;
    Some(Item::Bytes(bytes))
}

/// Consumes one item.
pub(super) fn next<'a>(rest: &mut &'a [u8]) -> Option<Item<'a>> {
    let integer = |number: i128| Some(Item::Integer(number));
    let count = |len: Option<u64>| usize::try_from(len?).ok();
    match Marker::from_u8(number(rest, 1)? as u8) {
        Marker::FixPos(n) => integer(n.into()),
        Marker::FixNeg(n) => integer(n.into()),
        Marker::Null => Some(Item::Nil),
        Marker::True => Some(Item::Bool(true)),
        Marker::False => Some(Item::Bool(false)),
        Marker::U8 => integer(number(rest, 1)?.into()),
        Marker::U16 => integer(number(rest, 2)?.into()),
        Marker::U32 => integer(number(rest, 4)?.into()),
        Marker::U64 => integer(number(rest, 8)?.into()),
        Marker::I8 => integer(signed(rest, 1)?.into()),
        Marker::I16 => integer(signed(rest, 2)?.into()),
        Marker::I32 => integer(signed(rest, 4)?.into()),
        Marker::I64 => integer(signed(rest, 8)?.into()),
        Marker::F32 => Some(Item::Float32(f32::from_bits(number(rest, 4)? as u32))),
        Marker::F64 => Some(Item::Float64(f64::from_bits(number(rest, 8)?))),
        Marker::FixStr(len) => bytes(rest, len.into()),
        Marker::Str8 | Marker::Bin8 => number(rest, 1).and_then(|len| bytes(rest, len)),
        Marker::Str16 | Marker::Bin16 => number(rest, 2).and_then(|len| bytes(rest, len)),
        Marker::Str32 | Marker::Bin32 => number(rest, 4).and_then(|len| bytes(rest, len)),
        Marker::FixArray(len) => Some(Item::Array(len.into())),
        Marker::Array16 => count(number(rest, 2)).map(Item::Array),
        Marker::Array32 => count(number(rest, 4)).map(Item::Array),
        Marker::FixMap(len) => Some(Item::Map(len.into())),
        Marker::Map16 => count(number(rest, 2)).map(Item::Map),
        Marker::Map32 => count(number(rest, 4)).map(Item::Map),
        Marker::FixExt1 => extension(rest, 1),
        Marker::FixExt2 => extension(rest, 2),
        Marker::FixExt4 => extension(rest, 4),
        Marker::FixExt8 => extension(rest, 8),
        Marker::FixExt16 => extension(rest, 16),
        Marker::Ext8 => number(rest, 1).and_then(|len| extension(rest, len)),
        Marker::Ext16 => number(rest, 2).and_then(|len| extension(rest, len)),
        Marker::Ext32 => number(rest, 4).and_then(|len| extension(rest, len)),
        Marker::Reserved => None,
    }
}

fn extension<'a>(rest: &mut &'a [u8], len: u64) -> Option<Item<'a>> {
    let kind = i8::try_from(signed(rest, 1)?).ok()?;
    let data = rest.split_off(..usize::try_from(len).ok()?)?;
    Some(Item::Extension { kind, data })
}

/// Consumes a whole value of any depth. Returns `None` if it is malformed.
fn skip(rest: &mut &[u8]) -> Option<()> {
    // Each item takes at least one byte, so the loop ends with the input.
    let mut left = 1usize;
    while left > 0 {
        left -= 1;
        left = left.checked_add(match next(rest)? {
            Item::Array(len) => len,
            Item::Map(len) => len.checked_mul(2)?,
            _ => 0,
        })?;
        if left > rest.len() {
            return None;
        }
    }
    Some(())
}

/// Returns the offset of the structure that fills the rest of `value`: a map whose first key is a
/// string, or an array of such maps.
pub(super) fn start(value: &[u8]) -> Option<usize> {
    let starts_with_map = |mut rest: &[u8]| {
        let mut item = next(&mut rest);
        if let Some(Item::Array(1..)) = item {
            item = next(&mut rest);
        }
        if !matches!(item, Some(Item::Map(1..))) {
            return false;
        }
        matches!(next(&mut rest), Some(Item::Bytes(key)) if !key.is_empty() && key.is_ascii())
    };
    [0, 1].into_iter().find(|&at| {
        let mut rest = value.get(at..).unwrap_or_default();
        starts_with_map(rest) && skip(&mut rest).is_some() && rest.is_empty()
    })
}

/// Returns true if all of `value` is a MessagePack structure, after an optional type byte.
pub(super) fn is_structure(value: &[u8]) -> bool {
    start(value).is_some()
}

/// Writes `value` as MessagePack, if it parses as a structure.
pub(super) fn reading(out: &mut Out, value: &[u8], depth: usize, inner: Inner) {
    let (Some(start), Some(kind)) = (start(value), value.first()) else {
        return;
    };
    match start {
        0 => out.line(format_args!("can be MessagePack:")),
        _ => out.line(format_args!(
            "can be MessagePack after the type byte {kind}:"
        )),
    }
    let mut rest = value.get(start..).unwrap_or_default();
    let _ = out.inside(|out| item(out, "", &mut rest, depth, inner));
}

/// Writes the next item as the field `name`, which is empty for a list item.
fn item(out: &mut Out, name: &str, rest: &mut &[u8], depth: usize, inner: Inner) -> Option<()> {
    if depth > MAX_DEPTH {
        out.value(name, format_args!("…"));
        return skip(rest);
    }
    if out.is_full() {
        return None;
    }
    match next(rest)? {
        Item::Bytes(bytes) => match time(name, bytes) {
            Some(time) => out.value(name, format_args!("{time}")),
            None => inner(out, name, bytes, depth + 1),
        },
        Item::Array(0) => out.value(name, format_args!("[]")),
        Item::Map(0) => out.value(name, format_args!("{{}}")),
        Item::Array(len) => out.block(name, |out| {
            (0..len).try_for_each(|_| out.item(|out| item(out, "", rest, depth + 1, inner)))
        })?,
        Item::Map(len) => out.block(name, |out| {
            (0..len).try_for_each(|_| {
                let key = match next(rest)? {
                    Item::Bytes(key) => String::from_utf8_lossy(key).escape_debug().to_string(),
                    key => key.plain()?,
                };
                item(out, &key, rest, depth + 1, inner)
            })
        })?,
        scalar => out.value(name, format_args!("{}", scalar.plain()?)),
    }
    Some(())
}

/// Parses a field whose name suggests a timestamp. HashiCorp's raft log stores it as plain bytes.
fn time(name: &str, value: &[u8]) -> Option<Timestamp> {
    let is_time = (name.ends_with("At") || name.ends_with("Time")) && !is_text(value);
    if !is_time {
        return None;
    }
    numbers::msgpack_time(value)
}
