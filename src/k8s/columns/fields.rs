//! Reads the scalar fields of an object for the cells of a table.

use crate::value::object::{Node, Value};

/// Formats the scalar at `path`, or returns `-` if there is none.
pub(super) fn cell(object: &Node, path: &[&str]) -> String {
    match object.at(path).map(|node| &node.value) {
        Some(Value::Text(text) | Value::Plain(text) | Value::Number(text)) if !text.is_empty() => {
            text.clone()
        }
        Some(Value::Bool(value)) => value.to_string(),
        _ => "-".to_owned(),
    }
}

/// Returns the integer at `path`. Kubernetes omits a field that is 0.
pub(super) fn number(object: &Node, path: &[&str]) -> i64 {
    let number: i32 = cell(object, path).parse().unwrap_or(0);
    number.into()
}

pub(super) fn is_true(object: &Node, path: &[&str]) -> bool {
    object
        .at(path)
        .is_some_and(|node| node.value == Value::Bool(true))
}
