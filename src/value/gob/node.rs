//! Converts a gob value to the tree that parsing its [JSON](super::json) would give, without that text.

use compact_str::CompactString;

use super::{Gob, json};
use crate::value::editable::part::{MAX_TEXT, integer};
use crate::value::object::builder::{Builder, Scalar};
use crate::value::object::json::MAX_DEPTH;
use crate::value::object::{MapMember, Node, Value};

/// The line of every node: compact JSON has only one.
const LINE: usize = 1;
/// The longest escape of one byte, as in `\u0001`.
const MAX_ESCAPE_LEN: usize = 6;
/// An upper bound for the indented text of a node without its strings: two lines at the greatest
/// depth, with a number and the punctuation.
const MAX_LAYOUT_LEN: usize = 2 * (1 + 2 * MAX_DEPTH) + 64;

/// Returns the JSON of `gob` as a tree. Returns `None` if the indented text could be too long to be
/// shown: only that text tells whether it is.
pub fn of_short(gob: &Gob<'_>) -> Option<Node> {
    json::build(gob, &mut NodeBuilder { text_left: MAX_TEXT })
}

struct NodeBuilder {
    /// The length that the indented text can certainly still take.
    text_left: usize,
}

impl NodeBuilder {
    fn node(&mut self, value: Value) -> Option<Node> {
        self.text_left = self.text_left.checked_sub(MAX_LAYOUT_LEN)?;
        Some(Node { line: LINE, value })
    }

    fn string(&mut self, text: &str) -> Option<CompactString> {
        self.text_left = self.text_left.checked_sub(MAX_ESCAPE_LEN * text.len())?;
        Some(text.into())
    }
}

impl Builder for NodeBuilder {
    type Value = Node;

    fn scalar(&mut self, scalar: Scalar<'_>) -> Option<Node> {
        let value = match scalar {
            Scalar::Null => Value::Null,
            Scalar::Bool(value) => Value::Bool(value),
            Scalar::Integer(number) => integer(number),
            Scalar::Float(number) => Value::Number(json::float_text(number)),
            Scalar::Number(digits) => Value::Number(self.string(digits)?),
            Scalar::Text(text) => Value::Text(self.string(text)?),
        };
        self.node(value)
    }

    fn list<T>(
        &mut self,
        items: impl ExactSizeIterator<Item = T>,
        mut build: impl FnMut(&mut Self, T) -> Option<Node>,
    ) -> Option<Node> {
        let mut nodes = Vec::with_capacity(items.len());
        for item in items {
            nodes.push(build(self, item)?);
        }
        self.node(Value::List(nodes))
    }

    fn object<'n, T>(
        &mut self,
        members: impl ExactSizeIterator<Item = (&'n str, T)>,
        mut build: impl FnMut(&mut Self, T) -> Option<Node>,
    ) -> Option<Node> {
        let mut nodes = Vec::with_capacity(members.len());
        for (name, member) in members {
            let name = self.string(name)?;
            nodes.push(MapMember { name, line: LINE, node: build(self, member)? });
        }
        self.node(Value::Map(nodes))
    }
}
