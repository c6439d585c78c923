//! Objects that are stored as JSON or CBOR: custom resources, CustomResourceDefinitions and
//! APIServices.

use std::collections::HashMap;

use super::format::cbor;
use super::schema::Schema;
use super::{field_types, scalar};
use crate::value;
use crate::value::object::{FieldPath, MapMember, Node, ValidationError, Value, json};

/// Reads a stored value that is an object in JSON or CBOR; `None` for any other value.
pub fn read(stored: &[u8]) -> Option<Node> {
    let node = if stored.starts_with(cbor::MAGIC) {
        cbor::read(stored).ok()?
    } else {
        let text = std::str::from_utf8(stored).ok()?;
        // Avoids parsing JSON that cannot be an object.
        if !text.starts_with('{') || !text.contains("\"kind\"") {
            return None;
        }
        json::read(text).ok()?
    };
    let has_text = |name| !node.text_at(&[name]).is_empty();
    (has_text("apiVersion") && has_text("kind")).then_some(node)
}

/// Encodes an object as CBOR if the `previous` value is CBOR, and otherwise as JSON. Members
/// keep the order that they have in `previous`, or are sorted as Kubernetes sorts them.
pub fn encode(
    schema: &Schema,
    node: &Node,
    previous: Option<&[u8]>,
) -> Result<Vec<u8>, ValidationError> {
    let mut node = scalar::resolve(node, &FieldPath::Object)?;
    field_types::check_edit(schema, &node, || previous.and_then(read))?;
    field_types::check_names(schema, &node, || previous.and_then(read))?;
    if previous.is_some_and(|previous| previous.starts_with(cbor::MAGIC)) {
        return cbor::write(&node);
    }
    restore_order(&mut node, previous.and_then(read).as_ref());
    let mut compact = String::new();
    json::write(&mut compact, &node);
    let styled = previous
        .and_then(value::json::inspect)
        .map(|shown| shown.style)
        .and_then(|style| value::json::collapse(compact.as_bytes(), style));
    Ok(styled.unwrap_or_else(|| {
        compact.push('\n');
        compact.into_bytes()
    }))
}

/// Returns true if two objects are equal, ignoring the order of members.
pub fn is_same(one: &Node, other: &Node) -> bool {
    let sorted_json = |node: &Node| {
        let mut sorted = node.clone();
        json::sort(&mut sorted);
        let mut text = String::new();
        json::write(&mut text, &sorted);
        text
    };
    sorted_json(one) == sorted_json(other)
}

/// Sorts the members of each map into their previous order.
fn restore_order(node: &mut Node, before: Option<&Node>) {
    match (&mut node.value, before.map(|before| &before.value)) {
        (Value::Map(members), before) => {
            let before: &[MapMember] = match before {
                Some(Value::Map(before)) => before,
                _ => &[],
            };
            let old_positions: HashMap<&str, usize> =
                before.iter().enumerate().map(|(place, member)| (&*member.name, place)).collect();
            if before.is_sorted_by(|one, other| one.name <= other.name) {
                members.sort_by(|one, other| one.name.cmp(&other.name));
            } else {
                // New members come last.
                let old_position = |member: &MapMember| old_positions.get(&*member.name).copied();
                members.sort_by_key(|member| old_position(member).unwrap_or(usize::MAX));
            }
            for member in members {
                let before = old_positions.get(&*member.name).and_then(|&place| before.get(place));
                restore_order(&mut member.node, before.map(|member| &member.node));
            }
        }
        (Value::List(items), before) => {
            let before: &[Node] = match before {
                Some(Value::List(before)) => before,
                _ => &[],
            };
            for (index, item) in items.iter_mut().enumerate() {
                restore_order(item, before.get(index));
            }
        }
        _ => {}
    }
}
