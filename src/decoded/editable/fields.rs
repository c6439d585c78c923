//! Lists the fields of a binary value, one on each line, so that two values can be compared.

use super::part::{Part, View, binary};
use super::read;
use crate::k8s::format::json;
use crate::k8s::node::{Node, Value};
use crate::k8s::validation_error::FieldPath;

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
    lines.part(&read::value(value)?, root, root)?;
    Some(lines.all)
}

#[derive(Default)]
struct Lines {
    all: Vec<FieldLine>,
    bytes: usize,
}

impl Lines {
    /// Adds the fields of `part`. `names` is its `path` without indexes. Returns `None` past the
    /// limit.
    fn part(&mut self, part: &Part<'_>, path: &FieldPath<'_>, names: &FieldPath<'_>) -> Option<()> {
        if let Some(prefix) = part.prefix() {
            let [path, names] = [path, names].map(|above| FieldPath::Field(above, "$prefix"));
            self.add(binary(prefix), &path, &names)?;
        }
        match &part.view {
            View::Inner(inner) => self.part(inner, path, names),
            View::List(items) if !items.is_empty() => (0..)
                .zip(items)
                .try_for_each(|(at, item)| self.part(item, &FieldPath::Item(path, at), names)),
            View::Map(entries) if !entries.is_empty() => entries.iter().try_for_each(|entry| {
                let [path, names] = [path, names].map(|above| FieldPath::Field(above, &entry.name));
                self.part(&entry.part, &path, &names)
            }),
            _ => self.add(part.node().value, path, names),
        }
    }

    fn add(&mut self, value: Value, path: &FieldPath<'_>, names: &FieldPath<'_>) -> Option<()> {
        let mut shown = String::new();
        json::write(&mut shown, &Node::new(value));
        let [text, identity] = [path, names].map(|path| match path {
            FieldPath::Object => shown.clone(),
            _ => format!("{path}: {shown}"),
        });
        self.bytes += text.len();
        self.all.push(FieldLine { text, identity });
        (self.bytes <= MAX_OUTPUT).then_some(())
    }
}
