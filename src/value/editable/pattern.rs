//! A stored value in any format that is shown as JSON.

use std::borrow::Cow;

use super::encode::{self, Encoded};
use super::gob::GobPattern;
use super::part::{Part, is_same_json};
use super::read;
use crate::value::object::Node;

/// The form of binary values: `--values`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash)]
pub enum Values {
    /// As they are stored.
    #[default]
    Binary,
    /// Protobuf, MessagePack, Go times and prefixed JSON as JSON. This set is fixed: scripts,
    /// journals and exports depend on the bytes that are shown.
    Json,
    /// As [`Values::Json`], and gob too.
    All,
}

impl Values {
    /// All forms, in the order of the help.
    pub const EACH: [Values; 3] = [Values::All, Values::Json, Values::Binary];

    /// Returns the name in `--values NAME`.
    pub fn name(self) -> &'static str {
        match self {
            Values::Binary => "binary",
            Values::Json => "json",
            Values::All => "all",
        }
    }

    /// Parses the name in `--values NAME`.
    pub fn of_name(name: &str) -> Option<Values> {
        Values::EACH.into_iter().find(|values| values.name() == name)
    }
}

/// A stored value over which JSON can be encoded.
pub enum Pattern<'a> {
    Part(Part<'a>),
    Gob(GobPattern<'a>),
}

impl<'a> Pattern<'a> {
    /// Parses a value that the form `values` shows as JSON. gob comes first: it is the stricter
    /// test, and a gob value can parse as protobuf by chance.
    pub fn read(value: &'a [u8], values: Values) -> Option<Pattern<'a>> {
        let gob = if values == Values::All { GobPattern::read(value) } else { None };
        gob.map(Pattern::Gob).or_else(|| read::value(value).map(Pattern::Part))
    }

    /// Returns the value as JSON.
    pub fn node(&self) -> Cow<'_, Node> {
        match self {
            Pattern::Part(part) => Cow::Owned(part.node()),
            Pattern::Gob(gob) => Cow::Borrowed(&gob.node),
        }
    }

    /// Returns true if `node` is the JSON of this value.
    pub fn is_same(&self, node: &Node) -> bool {
        is_same_json(&self.node(), node)
    }

    /// Encodes `node` over this value.
    ///
    /// # Errors
    /// A field cannot be encoded.
    pub fn encode(&self, node: &Node) -> encode::Result<Encoded> {
        match self {
            Pattern::Part(part) => encode::value(part, node),
            Pattern::Gob(gob) => gob.encode(node),
        }
    }
}
