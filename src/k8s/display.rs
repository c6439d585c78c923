//! A value as it is shown, and what saved content means for it.

use super::format::{cbor, json, yaml_read, yaml_write};
use super::node::Node;
use super::object::{self, ENCRYPTED, MAGIC};
use super::schema::Schema;
use super::validation_error::{Reason, ValidationError};
use super::{custom_resources, text_encoding};
pub use crate::keyspace::objects::Saved;

/// The form in which objects are shown.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Form {
    /// YAML as `kubectl get -o yaml` prints it.
    #[default]
    Yaml,
    /// JSON, indented.
    Json,
}

/// A value of etcd as it is shown.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Shown {
    /// An object of Kubernetes, as text.
    Object(Vec<u8>),
    /// As any value of a bucket: it is no object, or none that would come back the same.
    AsStored,
}

impl Shown {
    /// How `stored` is shown.
    pub fn of(stored: &[u8], form: Form) -> Shown {
        // JSON is shown as such already, in the order of its members.
        if form == Form::Json && stored.starts_with(b"{") {
            return Shown::AsStored;
        }
        match object::read(stored) {
            Some(node) => Shown::Object(write(&node, form)),
            None => Shown::AsStored,
        }
    }
}

/// An object as text.
pub fn write(node: &Node, form: Form) -> Vec<u8> {
    match form {
        Form::Yaml => yaml_write::write(node).into_bytes(),
        Form::Json => {
            let mut compact = String::new();
            json::write(&mut compact, node);
            let mut shown = Vec::new();
            match crate::view::json::render(compact.as_bytes(), &mut shown) {
                Some(_) => shown,
                None => compact.into_bytes(),
            }
        }
    }
}

/// What `content` means, saved over `stored`; `None` for a new key.
///
/// # Errors
/// A server would not read what is written.
pub fn save(content: &[u8], stored: Option<&[u8]>) -> Result<Saved, ValidationError> {
    if [MAGIC, ENCRYPTED, cbor::MAGIC]
        .iter()
        .any(|start| content.starts_with(start))
    {
        return Ok(Saved::AsWritten); // bytes that were copied
    }
    let table = Schema::get();
    let was = stored.and_then(|stored| Some((stored, object::read(stored)?)));
    let Some((stored, before)) = was else {
        // A new key, or one whose value is no object: an object only if it is one in full.
        let node = text_encoding::of(content).and_then(|text| read(&text));
        return match node {
            Ok(node) if stored.is_none() && is_named(&node) => {
                object::encode(table, &node, None).map(Saved::Changed)
            }
            _ => Ok(Saved::AsWritten),
        };
    };
    let text = text_encoding::of(content)?;
    // What is shown is no change even where the object has what a server would not read.
    let form = if is_json(&text) {
        Form::Json
    } else {
        Form::Yaml
    };
    if write(&before, form) == text.as_bytes() {
        return Ok(Saved::Same);
    }
    let after = object::encode(table, &read(&text)?, Some(stored))?;
    let is_same = if stored.starts_with(MAGIC) {
        // Both by the same encoder: the server's own may store the same object in another form.
        object::encode(table, &before, None).is_ok_and(|before| before == after)
    } else {
        custom_resources::read(&after)
            .is_some_and(|after| custom_resources::is_same(&before, &after))
    };
    Ok(if is_same {
        Saved::Same
    } else {
        Saved::Changed(after)
    })
}

/// Whether what is written says that it is an object.
fn is_named(node: &Node) -> bool {
    let has_text = |name| node.get(name).and_then(Node::as_text).is_some();
    has_text("apiVersion") && has_text("kind")
}

/// Reads an object that is written as YAML or JSON.
///
/// # Errors
/// It is neither.
pub fn read(text: &str) -> Result<Node, ValidationError> {
    // JSON is almost YAML. Its escapes are not, so it gets a reader of its own.
    match is_json(text).then(|| json::read(text)) {
        // What starts with a brace can be YAML in flow style.
        Some(Err(e)) if matches!(e.reason, Reason::Syntax(_)) => {
            yaml_read::read(text).map_err(|_| e)
        }
        Some(read) => read,
        None => yaml_read::read(text),
    }
}

fn is_json(text: &str) -> bool {
    text.trim_start().starts_with('{')
}
