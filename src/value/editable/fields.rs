//! Lists the fields of a binary value, one on each line, so that two values can be compared.

use super::part::{Part, View, binary};
use super::read;
use crate::value::object::{FieldPath, Node, Value, json};

/// The limit for all lines of a value, in bytes. Each line repeats the names above its field.
const MAX_OUTPUT: usize = 16 << 20;

/// One scalar field.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FieldLine {
    /// The path and the value, such as `Tags[1]: "web"`.
    pub text: String,
    /// The same without the indexes of lists, which an insertion shifts.
    pub identity: String,
}

/// Returns the fields of a value that can be shown as JSON, and the prefixes that the JSON omits.
pub fn fields(value: &[u8]) -> Option<Vec<FieldLine>> {
    let mut lines = Lines::default();
    let root = &FieldPath::Object;
    lines.add_part(&read::value(value)?, root, root)?;
    Some(lines.fields)
}

#[derive(Default)]
struct Lines {
    fields: Vec<FieldLine>,
    bytes: usize,
}

impl Lines {
    /// Adds the fields of `part`. `names` is its `path` without indexes. Returns `None` past the
    /// limit.
    fn add_part(
        &mut self,
        part: &Part<'_>,
        path: &FieldPath<'_>,
        names: &FieldPath<'_>,
    ) -> Option<()> {
        if let Some(prefix) = part.prefix() {
            let path = FieldPath::Field(path, "$prefix");
            let names = FieldPath::Field(names, "$prefix");
            self.add_line(binary(prefix), &path, &names)?;
        }
        match &part.view {
            View::Inner(inner) => self.add_part(inner, path, names),
            View::List(items) if !items.is_empty() => {
                for (index, item) in items.iter().enumerate() {
                    self.add_part(item, &FieldPath::Item(path, index), names)?;
                }
                Some(())
            }
            View::Map(entries) if !entries.is_empty() => {
                for entry in entries {
                    let path = FieldPath::Field(path, &entry.name);
                    let names = FieldPath::Field(names, &entry.name);
                    self.add_part(&entry.part, &path, &names)?;
                }
                Some(())
            }
            _ => self.add_line(part.node().value, path, names),
        }
    }

    fn add_line(
        &mut self,
        value: Value,
        path: &FieldPath<'_>,
        names: &FieldPath<'_>,
    ) -> Option<()> {
        let mut shown = String::new();
        json::write(&mut shown, &Node::new(value));
        let line_at = |path: &FieldPath<'_>| match path {
            FieldPath::Object => shown.clone(),
            _ => format!("{path}: {shown}"),
        };
        let text = line_at(path);
        let identity = line_at(names);
        self.bytes += text.len();
        self.fields.push(FieldLine { text, identity });
        (self.bytes <= MAX_OUTPUT).then_some(())
    }
}
