//! Values of other programs, as a text that says what they can be, for people and for `grep`.
//!
//! A value does not say of what kind it is. So there can be several readings; the likeliest comes
//! first, and none is a claim. The bytes may be hostile: 4 MiB are read and written at most, and no
//! value is looked into deeper than 16 levels.
//!
//! - `numbers`: times, integers, floats, UUIDs
//! - `protobuf`, `msgpack`, `gob`: structures
//! - `packed`: compressed values, with what is in them, and encrypted ones
//! - `broken`: structures that an edit has broken

mod broken;
mod gob;
mod msgpack;
mod numbers;
mod out;
mod packed;
mod protobuf;

use std::borrow::Cow;

use crate::view::{json, text};
pub use broken::{Broken, broken};
use out::{DEEPEST, Out, hex};

/// Longer values, in bytes, are shown as they are.
const LONGEST: usize = 4 << 20;

/// What `value` is shown as: text as in a mount, anything else by what it can be.
pub fn decoded(value: &[u8]) -> Cow<'_, [u8]> {
    if is_passed_through(value) {
        return text::shown(value, false);
    }
    let mut out = Out::default();
    readings(&mut out, value, 0);
    if out.is_empty() {
        out.line(format_args!(
            "{} bytes of no kind that is known:",
            value.len()
        ));
        out.inside(|out| hex_lines(out, value));
    }
    Cow::Owned(out.into_bytes())
}

/// Says what a binary `key` most likely is, as in "a number: 14". Returns `None` for text, and if
/// there is no reading.
pub fn decoded_key(key: &[u8]) -> Option<String> {
    numbers::key(key).filter(|_| !text::is_text(key))
}

/// Returns [`decoded_key`] as the line that follows the readings of a value.
pub fn key_line(key: &[u8]) -> Option<String> {
    decoded_key(key).map(|reading| format!("the key can be {reading}\n"))
}

/// Returns true if [`decoded`] shows `value` as the mount does, so that programs can parse it.
pub fn is_passed_through(value: &[u8]) -> bool {
    value.len() > LONGEST || text::is_text(value)
}

/// Writes all readings of `value`, the likeliest first.
fn readings(out: &mut Out, value: &[u8], depth: usize) {
    if depth > DEEPEST {
        return;
    }
    if let Some((kind, content)) = packed::open(value) {
        out.line(format_args!("can be {kind}, of {} bytes:", content.len()));
        out.inside(|out| match text::is_text(&content) {
            true => out.text(&text::shown(&content, false)),
            false => readings(out, &content, depth + 1),
        });
        return;
    }
    if let Some(time) = numbers::go_time(value) {
        out.line(format_args!("can be a time, as Go stores it: {time}"));
    }
    if let Some(key) = packed::vault_key(value) {
        out.line(format_args!(
            "can be encrypted by Vault, with key {key} of its keyring"
        ));
    }
    prefixed_json(out, value);
    if gob::reading(out, value, depth, inner) {
        return;
    }
    msgpack::reading(out, value, depth, inner);
    if let Some(uuid) = numbers::uuid(value) {
        out.line(format_args!("can be a UUID: {uuid}"));
    }
    // A short number is also a message, by chance.
    let is_short = matches!(value.len(), 1..=4 | 8);
    let is_likely = protobuf::is_likely(value);
    if is_likely {
        protobuf::reading(out, value, depth, inner);
    }
    if is_short {
        numbers::fixed_width(out, value);
    }
    if !is_likely {
        protobuf::reading(out, value, depth, inner);
    }
    numbers::varints(out, value);
}

/// JSON behind a number, as libkv stores it (8 bytes), or behind a byte that says its kind.
fn prefixed_json(out: &mut Out, value: &[u8]) {
    for len in [8, 1] {
        let Some((prefix, rest)) = value.split_at_checked(len) else {
            continue;
        };
        let mut shown = Vec::new();
        if json::render(rest, &mut shown).is_some() {
            let bytes = prefix.iter().rev();
            let number = bytes.fold(0u64, |number, &byte| number << 8 | u64::from(byte));
            out.line(format_args!("can be JSON behind the number {number}:"));
            out.inside(|out| out.text(&shown));
            return;
        }
    }
}

/// Writes a value that is inside of another one, and is called `name` there.
fn inner(out: &mut Out, name: &str, value: &[u8], depth: usize) {
    if !out.goes_into(name, value) {
        return;
    }
    let mut shown = Vec::new();
    let is_line = !value.first().is_some_and(u8::is_ascii_control);
    if json::render(value, &mut shown).is_some() {
        out.block(name, |out| out.text(&shown));
    } else if text::is_text(value) && (is_line || !protobuf::is_message(value)) {
        let quoted = serde_json::Value::from(String::from_utf8_lossy(value));
        out.value(name, format_args!("{quoted}"));
    } else if let Some(time) = numbers::go_time(value) {
        out.value(name, format_args!("{time}"));
    } else if depth < DEEPEST && gob::is_structure(value) {
        out.block(name, |out| gob::structure(out, value, depth + 1, inner));
    } else if depth < DEEPEST && msgpack::is_structure(value) {
        out.block(name, |out| msgpack::reading(out, value, depth + 1, inner));
    } else if depth < DEEPEST && protobuf::is_message(value) {
        out.block(name, |out| protobuf::fields(out, value, depth + 1, inner));
    } else {
        out.value(name, format_args!("{}", hex(value)));
    }
}

/// The first bytes, as `xxd` prints them.
fn hex_lines(out: &mut Out, value: &[u8]) {
    const SHOWN: usize = 1024;
    for (index, line) in value.chunks(16).take(SHOWN / 16).enumerate() {
        let digits: String = line.iter().map(|byte| format!("{byte:02x} ")).collect();
        let text = line.iter().map(|&byte| match byte {
            b' '..=b'~' => char::from(byte),
            _ => '.',
        });
        let text: String = text.collect();
        out.line(format_args!("{:08x}: {digits:<48} {text}", index * 16));
    }
    if value.len() > SHOWN {
        out.line(format_args!("…"));
    }
}

#[cfg(test)]
mod tests;
