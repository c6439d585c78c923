//! Decodes protobuf messages without a schema: field numbers and their possible values.

use super::numbers;
use super::out::{FieldWriter, MAX_DEPTH, Out};
use crate::value::codec::protobuf::{Fields, Payload};
use crate::value::text::is_text;

/// The highest plausible field number. Data with higher ones parses as protobuf only by chance.
const MAX_FIELD_NUMBER: u32 = 10_000;

/// Returns true if all of `value` parses as a message.
pub(in crate::value) fn is_message(value: &[u8]) -> bool {
    let mut fields = Fields::new(value);
    !value.is_empty()
        && fields.all(|field| field.is_ok_and(|field| field.number <= MAX_FIELD_NUMBER))
}

/// Returns true for a message that begins with fields 1 and 2, which few integers do by chance.
pub(in crate::value) fn is_likely(value: &[u8]) -> bool {
    let numbers = Fields::new(value).map_while(|field| field.ok().map(|field| field.number));
    is_message(value) && numbers.take(2).eq([1, 2])
}

/// Returns true for a message that is likely another format: its first tag has several bytes, and
/// its fields are out of order. A map of CBOR can parse as the fields 1572, 4 and 15.
pub(in crate::value) fn may_be_chance(message: &[u8]) -> bool {
    message.first().is_some_and(|&byte| byte >= 0x80)
        && !Fields::new(message).flatten().map(|field| field.number).is_sorted()
}

/// Returns true for a message that contains a string, which other data rarely does by chance.
pub(in crate::value) fn has_text(value: &[u8]) -> bool {
    /// Shorter strings occur by chance.
    const MIN_TEXT_LEN: usize = 3;
    // Plain text counts only if it starts with the tag of a string in field 1, a newline.
    if !is_message(value) || (is_text(value) && !value.starts_with(b"\n")) {
        return false;
    }
    // Each byte is scanned once per nesting level, and the depth is limited.
    let mut todo = vec![(value, 0)];
    while let Some((message, depth)) = todo.pop() {
        for field in Fields::new(message).flatten() {
            match field.payload {
                Payload::Bytes(bytes) if bytes.len() >= MIN_TEXT_LEN && is_text(bytes) => {
                    return true;
                }
                Payload::Bytes(bytes) if depth < MAX_DEPTH && is_message(bytes) => {
                    todo.push((bytes, depth + 1));
                }
                _ => {}
            }
        }
    }
    false
}

/// Writes `value` as a message, if it parses as one.
pub(in crate::value) fn write_reading(
    out: &mut Out,
    value: &[u8],
    depth: usize,
    write_field: FieldWriter,
) {
    if is_message(value) {
        out.line(format_args!("can be a protobuf message:"));
        out.indented(|out| write_fields(out, value, depth, write_field));
    }
}

/// Writes the fields of a message.
pub(in crate::value) fn write_fields(
    out: &mut Out,
    message: &[u8],
    depth: usize,
    write_field: FieldWriter,
) {
    for field in Fields::new(message).flatten() {
        if out.is_full() {
            return;
        }
        let number = field.number;
        match field.payload {
            Payload::Varint(value) => match value.cast_signed() {
                negative @ ..0 => out.line(format_args!("{number}: {value} ({negative})")),
                _ => out.line(format_args!("{number}: {}", numbers::format_with_nano_time(value))),
            },
            Payload::Fixed64(bits) => {
                let double = f64::from_bits(bits);
                out.line(format_args!("{number}: {bits} (as a float: {double:e})"));
            }
            Payload::Fixed32(bits) => {
                let float = f32::from_bits(bits);
                out.line(format_args!("{number}: {bits} (as a float: {float:e})"));
            }
            Payload::Bytes(bytes) => write_field(out, &number.to_string(), bytes, depth),
        }
    }
}
