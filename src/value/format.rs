//! Detects the format of a value, for `--decoded`, `--values`, `diff` and the warnings on an edit.
//!
//! A value does not carry its type, and can parse in several formats. [`readings`] ranks them.

use super::decoded::out::MAX_INPUT;
use super::decoded::{msgpack, numbers, protobuf};
use super::gob::{Gob, starts_with_definition};
use super::json;
use super::text::is_text;

/// The length of a prefix that names the type of the value.
pub const TYPE_TAG_LEN: usize = 1;
/// The length of the index that libkv stores before each value.
const LIBKV_INDEX_LEN: usize = 8;

/// All readings, the likeliest first. Journals and exports depend on the JSON that `--values`
/// shows, and so on this order.
const READINGS: [Reading; 8] = [
    // gob has the strictest test. A gob value can pass for protobuf, or for prefixed JSON.
    Reading::whole(Format::Gob),
    Reading::whole(Format::Json),
    // In a message that ends with a JSON string, the apparent prefix of that JSON holds the length
    // of the string, which an edit must update.
    Reading::whole(Format::Protobuf),
    Reading::whole(Format::MessagePack),
    Reading { format: Format::MessagePack, prefix_len: TYPE_TAG_LEN },
    Reading { format: Format::Json, prefix_len: TYPE_TAG_LEN },
    Reading { format: Format::Json, prefix_len: LIBKV_INDEX_LEN },
    // Seven bytes of JSON after the index 1 can pass for a time.
    Reading::whole(Format::GoTime),
];

/// A format of values.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Format {
    /// Go's `encoding/gob`.
    Gob,
    /// The output of Go's `time.Time.MarshalBinary`.
    GoTime,
    /// JSON.
    Json,
    /// MessagePack.
    MessagePack,
    /// A protobuf message.
    Protobuf,
}

/// One way to parse a value.
#[derive(Debug, Clone, Copy)]
pub struct Reading {
    /// The format of the bytes after the prefix.
    pub format: Format,
    /// The length of the prefix, in bytes.
    pub prefix_len: usize,
}

/// Returns the readings of `value` in `formats`, the likeliest first. Each is tested on demand.
pub fn readings(value: &[u8], formats: &[Format]) -> impl Iterator<Item = Reading> {
    READINGS.into_iter().filter(move |it| formats.contains(&it.format) && it.is_confirmed_by(value))
}

impl Reading {
    /// Returns the reading of a value in `format` that has no prefix.
    pub const fn whole(format: Format) -> Reading {
        Reading { format, prefix_len: 0 }
    }

    /// Returns true if `value` parses in this way, and hardly by chance.
    fn is_confirmed_by(self, value: &[u8]) -> bool {
        let parses = match self.format {
            Format::Gob => Gob::parse(value).is_some(),
            Format::GoTime => numbers::parse_go_time(value).is_some(),
            Format::Json => value.get(self.prefix_len..).and_then(json::inspect).is_some(),
            Format::MessagePack => msgpack::structure_offset(value) == Some(self.prefix_len),
            Format::Protobuf => protobuf::has_text(value),
        };
        // The first letters of a text are no prefix.
        parses && (self.prefix_len == 0 || !is_text(value))
    }
}

impl Format {
    /// All formats.
    pub const ALL: [Format; 5] =
        [Format::Gob, Format::GoTime, Format::Json, Format::MessagePack, Format::Protobuf];
    /// The binary formats that have fields.
    pub const STRUCTURES: [Format; 3] = [Format::Gob, Format::MessagePack, Format::Protobuf];

    /// Returns the format of `value`, if it is a record: a JSON object, or a binary structure.
    pub fn of_record(value: &[u8]) -> Option<Format> {
        // `readings` takes only JSON that it can indent, and only gob within the size limit.
        let unlimited = [Format::Json, Format::Gob].into_iter().find(|format| format.fits(value));
        unlimited.or_else(|| Some(readings(value, &Format::STRUCTURES).next()?.format))
    }

    /// Returns true if `value` can be a record in this format, even if only by chance.
    pub fn fits(self, value: &[u8]) -> bool {
        match self {
            Format::Json => value.trim_ascii_start().starts_with(b"{") && json::is_json(value),
            Format::Gob if value.len() > MAX_INPUT => starts_with_definition(value),
            Format::Gob | Format::GoTime => Reading::whole(self).is_confirmed_by(value),
            Format::MessagePack => {
                msgpack::is_structure(value) || (msgpack::is_item(value) && !is_text(value))
            }
            Format::Protobuf => {
                protobuf::is_message(value) && (!is_text(value) || protobuf::has_text(value))
            }
        }
    }

    /// Returns the name of records in this format, as in "the other values are gob".
    pub fn name(self) -> &'static str {
        match self {
            Format::Gob => "gob",
            Format::GoTime => "Go times",
            Format::Json => "JSON objects",
            Format::MessagePack => "MessagePack",
            Format::Protobuf => "protobuf",
        }
    }
}
