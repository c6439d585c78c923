//! The formats that all values of a bucket can have in common.

use super::decoded::out::MAX_INPUT;
use super::decoded::{msgpack, protobuf};
use super::gob::{Gob, starts_with_definition};
use super::json;
use super::text::is_text;

/// A format of records.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Format {
    /// A JSON object.
    JsonObject,
    /// Go's `encoding/gob`.
    Gob,
    /// MessagePack.
    MessagePack,
    /// A protobuf message.
    Protobuf,
}

impl Format {
    /// Returns the format of `value`, if it does not have one only by chance.
    pub fn detect(value: &[u8]) -> Option<Format> {
        if Format::JsonObject.fits(value) {
            Some(Format::JsonObject)
        } else if Format::Gob.fits(value) {
            Some(Format::Gob)
        } else if msgpack::is_structure(value) {
            Some(Format::MessagePack)
        } else {
            protobuf::has_text(value).then_some(Format::Protobuf)
        }
    }

    /// Returns true if `value` can be in this format.
    pub fn fits(self, value: &[u8]) -> bool {
        match self {
            Format::JsonObject => {
                value.trim_ascii_start().starts_with(b"{") && json::is_json(value)
            }
            Format::Gob if value.len() > MAX_INPUT => starts_with_definition(value),
            Format::Gob => Gob::parse(value).is_some(),
            Format::MessagePack => {
                msgpack::is_structure(value) || (msgpack::is_item(value) && !is_text(value))
            }
            Format::Protobuf => {
                protobuf::is_message(value) && (!is_text(value) || protobuf::has_text(value))
            }
        }
    }

    /// Returns the name for several values, as in "the other values are gob".
    pub fn plural_name(self) -> &'static str {
        match self {
            Format::JsonObject => "JSON objects",
            Format::Gob => "gob",
            Format::MessagePack => "MessagePack",
            Format::Protobuf => "protobuf",
        }
    }
}
