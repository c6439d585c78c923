//! Splits a manifest file into its objects, as `kubectl apply -f` does.

use super::format::yaml_read;
use crate::value::object::{Node, Reason, ValidationError, Value, json, text_encoding};

/// Returns the objects of YAML documents or of a sequence of JSON values. A list is replaced by its
/// items.
pub fn read(content: &[u8]) -> Result<Vec<Node>, ValidationError> {
    let text = text_encoding::decode(content)?;
    let mut objects = Vec::new();
    for document in parse(&text)? {
        flatten(document, &mut objects);
    }
    Ok(objects)
}

fn parse(text: &str) -> Result<Vec<Node>, ValidationError> {
    if !text.trim_start().starts_with('{') {
        return yaml_read::read_all(text);
    }
    match json::read_all(text) {
        // Text that starts with a brace can also be YAML in flow style.
        Err(e) if matches!(e.reason, Reason::JsonSyntax(_)) => {
            yaml_read::read_all(text).map_err(|_| e)
        }
        read => read,
    }
}

/// Adds `node`, or the items of a list, to `objects`. The parsers limit the depth of the recursion.
fn flatten(mut node: Node, objects: &mut Vec<Node>) {
    // A custom resource whose kind ends in `List` has a name; a list has none.
    let is_list = node.get("items").is_some() && node.text_at(&["metadata", "name"]).is_empty();
    let item_kind = match node.text_at(&["kind"]).strip_suffix("List") {
        Some(item_kind) if is_list => Node::text(item_kind),
        _ => {
            objects.push(node);
            return;
        }
    };

    let api_version = Node::text(node.text_at(&["apiVersion"]));
    let items = match node.take("items") {
        Some(Node { value: Value::List(items), .. }) => items,
        Some(item) if !super::scalar::is_null(&item) => vec![item],
        _ => Vec::new(),
    };
    for mut item in items {
        // The server omits both fields from the items of a list such as `PodList`.
        if item_kind.as_text() != Some("") {
            item.set_missing(&["apiVersion"], &api_version);
            item.set_missing(&["kind"], &item_kind);
        }
        flatten(item, objects);
    }
}
