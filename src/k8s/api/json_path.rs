//! The subset of Kubernetes' JSONPath that the printer columns of CRDs use: `.a.b`, `.a\.b`,
//! `['a']`, `[0]`, `[-1]`, `[-1:]`, `[*]`, `[?(@.type=="Ready")]`, `[?(@.a!=1)]` and `[?(@.a)]`.

use crate::value::object::{Node, Value};

/// A parsed path.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct JsonPath(Vec<Step>);

#[derive(Debug, Clone, PartialEq, Eq)]
enum Step {
    Member(String),
    /// Every item of a list, or every value of a map.
    All,
    /// One item. A negative index counts from the end.
    Item(i64),
    /// The items from the first index up to the second.
    Slice(i64, Option<i64>),
    /// The items that have the path, and whose value there meets the condition.
    Filter(JsonPath, Condition),
}

#[derive(Debug, Clone, PartialEq, Eq)]
enum Condition {
    Exists,
    Equals(String),
    Differs(String),
}

impl Condition {
    fn is_met_by(&self, node: &Node) -> bool {
        match self {
            Condition::Exists => true,
            Condition::Equals(text) => equals(node, text),
            Condition::Differs(text) => !equals(node, text),
        }
    }
}

impl JsonPath {
    /// Parses a path. Returns `None` if it is invalid or outside of the subset.
    pub fn parse(text: &str) -> Option<JsonPath> {
        let mut rest = text.trim();
        let mut steps = Vec::new();
        while !rest.is_empty() {
            let step;
            // A filter ends at the first `)]`, so filters cannot nest and the recursion is bounded.
            (step, rest) = if let Some(filter) = rest.strip_prefix("[?(") {
                let (filter, rest) = filter.split_once(")]")?;
                (Step::parse_filter(filter)?, rest)
            } else if let Some(subscript) = rest.strip_prefix('[') {
                let (subscript, rest) = subscript.split_once(']')?;
                (Step::parse_subscript(subscript.trim())?, rest)
            } else {
                Step::parse_member(rest.strip_prefix('.')?)?
            };
            steps.push(step);
        }
        Some(JsonPath(steps))
    }

    /// Returns the first value that the path selects, which is the one that a table shows.
    pub fn first<'n>(&self, object: &'n Node) -> Option<&'n Node> {
        let mut nodes = vec![object];
        for step in &self.0 {
            nodes = nodes.into_iter().flat_map(|node| step.apply(node)).collect();
        }
        nodes.first().copied()
    }
}

impl Step {
    /// Parses the name after a dot. Returns the step and the rest of the path.
    fn parse_member(text: &str) -> Option<(Step, &str)> {
        let mut is_escaped = false;
        let end = text.find(|c| {
            let is_end = !is_escaped && (c == '.' || c == '[');
            is_escaped = c == '\\' && !is_escaped;
            is_end
        });
        let (name, rest) = text.split_at(end.unwrap_or(text.len()));
        let is_operator = |c: char| c.is_whitespace() || "<>=!()]".contains(c);
        match name {
            "*" => Some((Step::All, rest)),
            name if name.is_empty() || name.contains(is_operator) => None,
            name => Some((Step::Member(name.replace('\\', "")), rest)),
        }
    }

    fn parse_subscript(text: &str) -> Option<Step> {
        if let Some(name) = unquote(text) {
            return Some(Step::Member(name.replace('\\', "")));
        }
        if text == "*" {
            return Some(Step::All);
        }
        let Some((from, to)) = text.split_once(':') else {
            return text.parse().ok().map(Step::Item);
        };
        let from = if from.is_empty() { 0 } else { from.parse().ok()? };
        if to.is_empty() {
            return Some(Step::Slice(from, None));
        }
        let to = to.parse().ok()?;
        Some(Step::Slice(from, Some(to)))
    }

    fn parse_filter(text: &str) -> Option<Step> {
        let text = text.trim().strip_prefix('@')?;
        let operand = |text: &str| unquote(text.trim()).unwrap_or(text.trim()).to_owned();
        let (path, condition) = if let Some((path, value)) = text.split_once("==") {
            (path, Condition::Equals(operand(value)))
        } else if let Some((path, value)) = text.split_once("!=") {
            (path, Condition::Differs(operand(value)))
        } else {
            (text, Condition::Exists)
        };
        Some(Step::Filter(JsonPath::parse(path)?, condition))
    }

    /// Returns the children of `node` that this step selects.
    fn apply<'n>(&self, node: &'n Node) -> Vec<&'n Node> {
        let items = node.items_at(&[]);
        match self {
            Step::Member(name) => node.get(name).into_iter().collect(),
            Step::All => {
                let members = node.members().unwrap_or_default();
                items.iter().chain(members.iter().map(|m| &m.node)).collect()
            }
            Step::Item(index) => item_at(items, *index).into_iter().collect(),
            Step::Slice(from, to) => slice(items, *from, *to).unwrap_or_default().iter().collect(),
            Step::Filter(path, condition) => {
                let mut selected = Vec::new();
                for item in items {
                    if let Some(found) = path.first(item)
                        && condition.is_met_by(found)
                    {
                        selected.push(item);
                    }
                }
                selected
            }
        }
    }
}

fn item_at(items: &[Node], index: i64) -> Option<&Node> {
    items.get(position(items, index)?)
}

/// Returns the items in `from..to`; `None` if a bound is outside of the list, or `to` is before
/// `from`.
fn slice(items: &[Node], from: i64, to: Option<i64>) -> Option<&[Node]> {
    let start = position(items, from)?;
    let end = match to {
        Some(to) => position(items, to)?,
        None => items.len(),
    };
    items.get(start..end)
}

/// Converts `index` to a position from the start of `items`. A negative index counts from the end.
fn position(items: &[Node], index: i64) -> Option<usize> {
    let distance = usize::try_from(index.unsigned_abs()).ok()?;
    if index < 0 { items.len().checked_sub(distance) } else { Some(distance) }
}

fn unquote(text: &str) -> Option<&str> {
    ['\'', '"'].into_iter().find_map(|quote| text.strip_prefix(quote)?.strip_suffix(quote))
}

fn equals(node: &Node, text: &str) -> bool {
    match &node.value {
        Value::Text(value) | Value::Plain(value) | Value::Number(value) => value == text,
        Value::Bool(value) => value.to_string() == text,
        _ => false,
    }
}
