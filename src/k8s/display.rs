//! Converts a stored value to editable text, and saved text back to a stored value.

use super::custom_resources;
use super::format::{cbor, yaml_read, yaml_write};
use super::object::{self, ENCRYPTED, MAGIC};
use super::schema::Schema;
pub use crate::fs::program::Saved;
use crate::value::encoding::utf16_without_mark;
use crate::value::object::{Node, Reason, ValidationError, json, text_encoding};

/// The form in which objects are shown.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum ObjectForm {
    /// YAML as `kubectl get -o yaml` prints it.
    #[default]
    Yaml,
    /// JSON, indented.
    Json,
}

/// An etcd value as it is shown.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ShownValue {
    /// A Kubernetes object, as text.
    Object(Vec<u8>),
    /// Shown like any other bucket value: it is not an object, or would not survive a round trip.
    AsStored,
}

impl ShownValue {
    /// Renders a stored value.
    pub fn of(stored: &[u8], form: ObjectForm) -> ShownValue {
        // Stored JSON is already shown as JSON, with its members in their stored order.
        if form == ObjectForm::Json && stored.starts_with(b"{") {
            return ShownValue::AsStored;
        }
        match object::read(stored) {
            Some(node) => ShownValue::Object(write(&node, form)),
            None => ShownValue::AsStored,
        }
    }
}

/// Writes an object as YAML or JSON.
pub fn write(node: &Node, form: ObjectForm) -> Vec<u8> {
    match form {
        ObjectForm::Yaml => yaml_write::write(node).into_bytes(),
        ObjectForm::Json => json::indented(node),
    }
}

/// Interprets `content` that was saved over `stored`, which is `None` for a new key.
pub fn save(content: &[u8], stored: Option<&[u8]>) -> Result<Saved, ValidationError> {
    let prefixes = [MAGIC, ENCRYPTED, cbor::MAGIC];
    if prefixes.iter().any(|prefix| content.starts_with(prefix)) {
        return Ok(Saved::AsWritten); // a copy of a stored value
    }
    let schema = Schema::get();
    let (Some(stored), Some(old_object)) = (stored, stored.and_then(object::read)) else {
        // No object is stored here. Only content with apiVersion and kind becomes one.
        let is_object = |text: &str| read(text).is_ok_and(|node| has_kind_and_version(&node));
        if stored.is_none() && utf16_without_mark(content).is_some_and(|text| is_object(&text)) {
            return Err(text_encoding::missing_mark());
        }
        let node = text_encoding::decode(content).and_then(|text| read(&text));
        return match node {
            Ok(node) if stored.is_none() && has_kind_and_version(&node) => {
                object::encode(schema, &node, None).map(Saved::Changed)
            }
            _ => Ok(Saved::AsWritten),
        };
    };

    let text = text_encoding::decode(content)?;
    // Saving the shown text is not a change, even if the stored object is invalid.
    let form = if is_json(&text) { ObjectForm::Json } else { ObjectForm::Yaml };
    if write(&old_object, form) == text.as_bytes() {
        return Ok(Saved::Same);
    }

    let new_bytes = object::encode(schema, &read(&text)?, Some(stored))?;
    let is_same = if stored.starts_with(MAGIC) {
        // Compare two results of our encoder: the server may encode the same object differently.
        object::encode(schema, &old_object, None).is_ok_and(|old_bytes| old_bytes == new_bytes)
    } else {
        custom_resources::read(&new_bytes)
            .is_some_and(|new_object| custom_resources::is_same(&old_object, &new_object))
    };
    Ok(if is_same { Saved::Same } else { Saved::Changed(new_bytes) })
}

/// Returns true if `node` has an apiVersion and a kind.
fn has_kind_and_version(node: &Node) -> bool {
    let has_text = |name| node.get(name).and_then(Node::as_text).is_some();
    has_text("apiVersion") && has_text("kind")
}

/// Reads an object that is written as YAML or JSON.
pub fn read(text: &str) -> Result<Node, ValidationError> {
    // JSON is almost a subset of YAML, but its escapes differ, so it has its own reader.
    if !is_json(text) {
        return yaml_read::read(text);
    }
    match json::read(text) {
        // Text that starts with a brace can also be YAML in flow style.
        Err(e) if matches!(e.reason, Reason::JsonSyntax(_)) => yaml_read::read(text).map_err(|_| e),
        read => read,
    }
}

fn is_json(text: &str) -> bool {
    text.trim_start().starts_with('{')
}
