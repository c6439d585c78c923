//! Decides whether a stored protobuf message proves the encoding of an edited field.
//!
//! The wire format has no schema. So a field may be written only in a way in which the same message
//! already uses it, in any item of a list. A field that the message lacks may be a string, a
//! boolean or a message: protobuf encodes each of these in one way, but a number in five.

use std::collections::{HashMap, HashSet};

use super::align::JsonType;
use super::part::{Encoding, Part, View, parse_binary};
use crate::value::codec::protobuf::{Fields, Payload};
use crate::value::object::Node;

const NEW_NUMBER: &str =
    "the stored value lacks this field (--force stores an int64: int, uint, enum only)";
const OTHER_TYPE: &str = "this field has another type elsewhere (--force stores the JSON's type)";
const NEGATIVE: &str = "a negative number, but maybe unsigned or zigzag (--force stores an int64)";
const INNER_LENGTH: &str =
    "the stored bytes may be a nested message (--force stores it as a string)";
const HEX_OR_TEXT: &str =
    "the stored field is shown as text, but this may be hex (--force stores text)";

/// The deepest nesting in a text whose lengths are compared.
const MAX_DEPTH: usize = 16;

/// A summary of all occurrences of one field in a stored message.
#[derive(Default)]
pub struct Usage {
    /// The wire types: [`Encoding::Varint`], `Fixed32`, `Fixed64` or `Delimited`.
    encodings: HashSet<Encoding>,
    has_negative: bool,
    /// An occurrence is text that looks like bytes in hex.
    has_hex: bool,
    /// An occurrence is shown as a message, or is text that parses as one with a length prefix.
    may_be_message: bool,
    /// The framing of each text that parses as a message.
    framings: HashSet<Vec<Frame>>,
    /// The fields of the occurrences that are shown as messages, by their name in the JSON.
    fields: HashMap<String, Usage>,
}

/// A field without its content.
#[derive(PartialEq, Eq, Hash)]
struct Frame {
    number: u32,
    encoding: Encoding,
    /// The length in bytes, with the tag.
    len: usize,
}

impl Usage {
    /// Summarizes a stored `message`.
    pub fn of(message: &Part<'_>) -> Usage {
        let mut usage = Usage::default();
        usage.add_content(message);
        usage
    }

    /// Returns the usage of the field `name`, if the stored value has that field.
    pub fn field(&self, name: &str) -> Option<&Usage> {
        self.fields.get(name)
    }

    /// Returns the reason why the application might misread `payload`, which was encoded from the
    /// changed `node`.
    pub fn doubt(&self, node: &Node, payload: Payload<'_>) -> Option<&'static str> {
        let is_new = self.encodings.is_empty();
        if !is_new && !self.encodings.contains(&encoding_of(payload)) {
            return Some(OTHER_TYPE);
        }
        match payload {
            Payload::Varint(_) if is_new && JsonType::of(node) != JsonType::Bool => {
                Some(NEW_NUMBER)
            }
            Payload::Varint(number) if number.cast_signed() < 0 && !self.has_negative => {
                Some(NEGATIVE)
            }
            Payload::Bytes(bytes)
                if node.as_text().is_some_and(|text| text.as_bytes() == bytes) =>
            {
                self.doubt_about_text(node, bytes)
            }
            _ => None,
        }
    }

    fn doubt_about_text(&self, node: &Node, text: &[u8]) -> Option<&'static str> {
        if JsonType::of(node) == JsonType::Hex && !self.has_hex {
            return Some(HEX_OR_TEXT);
        }
        // With the same tags and lengths, the text is right as a string and as a message.
        let keeps_framing = || framing(text, 0).is_some_and(|new| self.framings.contains(&new));
        (self.may_be_message && !text.is_empty() && !keeps_framing()).then_some(INNER_LENGTH)
    }

    fn add_field(&mut self, field: &Part<'_>) {
        if let View::List(items) = &field.view {
            items.iter().for_each(|item| self.add_field(item));
            return;
        }
        self.encodings.insert(field.encoding);
        if let View::Inner(content) = &field.view {
            self.add_content(content);
        } else if let Some(Ok(field)) = Fields::new(field.raw).next() {
            self.has_negative |= field.signed().is_ok_and(|number| number < 0);
        }
    }

    fn add_content(&mut self, content: &Part<'_>) {
        match (content.encoding, &content.view) {
            (Encoding::Message, View::Map(entries)) => {
                self.may_be_message = true;
                for entry in entries {
                    let usage = self.fields.entry(entry.name.clone()).or_default();
                    usage.add_field(&entry.part);
                }
            }
            (Encoding::Text, _) => {
                let text = str::from_utf8(content.raw).unwrap_or_default();
                self.has_hex |= parse_binary(text).is_some();
                if let Some(frames) = framing(content.raw, 0) {
                    // Many short strings parse as numbers by chance: "8080", "127.0.0.1".
                    let has_length = |frame: &Frame| frame.encoding == Encoding::Delimited;
                    self.may_be_message |= frames.iter().any(has_length);
                    self.framings.insert(frames);
                }
            }
            _ => {}
        }
    }
}

fn encoding_of(payload: Payload<'_>) -> Encoding {
    match payload {
        Payload::Varint(_) => Encoding::Varint,
        Payload::Fixed32(_) => Encoding::Fixed32,
        Payload::Fixed64(_) => Encoding::Fixed64,
        Payload::Bytes(_) => Encoding::Delimited,
    }
}

/// Returns the fields of `text` and of the messages inside, if `text` parses as a message.
fn framing(text: &[u8], depth: usize) -> Option<Vec<Frame>> {
    let mut frames = Vec::new();
    for field in Fields::new(text) {
        let field = field.ok()?;
        frames.push(Frame {
            number: field.number,
            encoding: encoding_of(field.payload),
            len: field.raw.len(),
        });
        if let Payload::Bytes(content) = field.payload
            && depth < MAX_DEPTH
        {
            frames.extend(framing(content, depth + 1).unwrap_or_default());
        }
    }
    Some(frames)
}
