//! Protobuf messages without their definition: field numbers, and what they can hold.

use super::numbers;
use super::out::{DEEPEST, Inner, Out};
use crate::codec::protobuf::{Fields, Payload};
use crate::view::text::is_text;

/// Messages have fewer fields than this; other bytes are messages by chance.
const HIGHEST: u32 = 10_000;

/// Whether all of `value` is a message.
pub(super) fn is_message(value: &[u8]) -> bool {
    let mut fields = Fields::new(value);
    !value.is_empty() && fields.all(|field| field.is_ok_and(|field| field.number <= HIGHEST))
}

/// Whether it is a message that begins with its fields 1 and 2, as few numbers do by chance.
pub(super) fn is_likely(value: &[u8]) -> bool {
    let numbers = Fields::new(value).map_while(|field| field.ok().map(|field| field.number));
    is_message(value) && numbers.take(2).eq([1, 2])
}

/// Whether it is a message with words in it, as no other bytes are by chance.
pub(super) fn has_text(value: &[u8]) -> bool {
    /// Shorter texts are no proof.
    const SHORTEST: usize = 3;
    // Of what a person could read, only the first field of one text looks like a message.
    if !is_message(value) || (is_text(value) && !value.starts_with(b"\n")) {
        return false;
    }
    // What is in a message is in `todo` once at each level: the levels are few.
    let mut todo = vec![(value, 0)];
    while let Some((message, depth)) = todo.pop() {
        for field in Fields::new(message).flatten() {
            match field.payload {
                Payload::Bytes(bytes) if bytes.len() >= SHORTEST && is_text(bytes) => return true,
                Payload::Bytes(bytes) if depth < DEEPEST && is_message(bytes) => {
                    todo.push((bytes, depth + 1));
                }
                _ => {}
            }
        }
    }
    false
}

/// Writes `value` as a message, if it can be one.
pub(super) fn reading(out: &mut Out, value: &[u8], depth: usize, inner: Inner) {
    if is_message(value) {
        out.line(format_args!("can be a protobuf message:"));
        out.inside(|out| fields(out, value, depth, inner));
    }
}

/// Writes the fields of a message.
pub(super) fn fields(out: &mut Out, message: &[u8], depth: usize, inner: Inner) {
    for field in Fields::new(message).flatten() {
        if out.is_full() {
            return;
        }
        let number = field.number;
        match field.payload {
            Payload::Varint(value) => match value.cast_signed() {
                negative @ ..0 => out.line(format_args!("{number}: {value} ({negative})")),
                _ => out.line(format_args!("{number}: {}", numbers::with_time(value))),
            },
            Payload::Fixed64(bits) => {
                let double = f64::from_bits(bits);
                out.line(format_args!("{number}: {bits} (as a fraction: {double:e})"));
            }
            Payload::Fixed32(bits) => {
                let float = f32::from_bits(bits);
                out.line(format_args!("{number}: {bits} (as a fraction: {float:e})"));
            }
            Payload::Bytes(bytes) => inner(out, &number.to_string(), bytes, depth),
        }
    }
}
