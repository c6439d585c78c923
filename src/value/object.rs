//! The object model: a tree of the values that JSON and YAML have in common.

pub mod builder;
pub mod json;
pub mod text_encoding;

use std::fmt;

use compact_str::CompactString;

/// A value and its source line.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Node {
    /// The line, counted from 1; 0 if the value was not parsed from text.
    pub line: usize,
    /// The value.
    pub value: Value,
}

/// A value. An object has hundreds of strings, and most are short enough to be stored inline.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Value {
    /// Null.
    Null,
    /// True or false.
    Bool(bool),
    /// A number in JSON syntax. It is kept as text, because JSON allows any number of digits.
    Number(CompactString),
    /// A string.
    Text(CompactString),
    /// An unquoted YAML scalar. The type of its field decides what it means.
    Plain(CompactString),
    /// A list.
    List(Vec<Node>),
    /// Named values, in the order written.
    Map(Vec<MapMember>),
}

/// A named value of a map.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MapMember {
    /// The name.
    pub name: CompactString,
    /// The source line of the name.
    pub line: usize,
    /// The value.
    pub node: Node,
}

impl Node {
    /// Creates a node without a source line.
    pub fn new(value: Value) -> Node {
        Node { line: 0, value }
    }

    /// Creates a string node without a source line.
    pub fn text(text: impl Into<CompactString>) -> Node {
        Node::new(Value::Text(text.into()))
    }

    /// Returns the members of a map.
    pub fn members(&self) -> Option<&[MapMember]> {
        match &self.value {
            Value::Map(members) => Some(members),
            _ => None,
        }
    }

    /// Returns the member `name` of a map.
    pub fn get(&self, name: &str) -> Option<&Node> {
        self.members()?.iter().find(|member| member.name == name).map(|member| &member.node)
    }

    /// Like [`get`](Self::get), but mutable.
    pub fn get_mut(&mut self, name: &str) -> Option<&mut Node> {
        let Value::Map(members) = &mut self.value else {
            return None;
        };
        members.iter_mut().find(|member| member.name == name).map(|member| &mut member.node)
    }

    /// Adds or replaces a member of a map.
    pub fn set(&mut self, name: &str, node: Node) {
        if let Some(existing) = self.get_mut(name) {
            *existing = node;
        } else if let Value::Map(members) = &mut self.value {
            members.push(MapMember::new(name, node));
        }
    }

    /// Returns the map at `path`, and creates the maps on the way that are missing or null. Returns
    /// `None` if another value is in the way.
    pub fn map_at(&mut self, path: &[&str]) -> Option<&mut Node> {
        let mut node = self;
        for name in path {
            if node.get(name).is_none_or(|node| node.value == Value::Null) {
                node.set(name, Node::new(Value::Map(Vec::new())));
            }
            node = node.get_mut(name)?;
        }
        matches!(node.value, Value::Map(_)).then_some(node)
    }

    /// Sets the member at `path` if it is missing or null.
    pub fn set_missing(&mut self, path: &[&str], node: &Node) {
        if self.at(path).is_none_or(|node| node.value == Value::Null)
            && let Some((name, above)) = path.split_last()
            && let Some(map) = self.map_at(above)
        {
            map.set(name, node.clone());
        }
    }

    /// Removes members from a map.
    pub fn remove(&mut self, names: &[&str]) {
        if let Value::Map(members) = &mut self.value {
            members.retain(|member| !names.contains(&&*member.name));
        }
    }

    /// Removes a member from a map and returns it.
    pub fn take(&mut self, name: &str) -> Option<Node> {
        let Value::Map(members) = &mut self.value else {
            return None;
        };
        let place = members.iter().position(|member| member.name == name)?;
        Some(members.remove(place).node)
    }

    /// Returns the node at a path of member names.
    pub fn at(&self, path: &[&str]) -> Option<&Node> {
        path.iter().try_fold(self, |node, name| node.get(name))
    }

    /// Returns the string at `path`, or an empty string if there is none.
    pub fn text_at(&self, path: &[&str]) -> &str {
        self.at(path).and_then(Node::as_text).unwrap_or_default()
    }

    /// Returns the items of the list at `path`, or an empty slice if there is no list.
    pub fn items_at(&self, path: &[&str]) -> &[Node] {
        match self.at(path) {
            Some(Node { value: Value::List(items), .. }) => items,
            _ => &[],
        }
    }

    /// Returns the items of the list `name` in a map, or an empty slice if there is no list.
    pub fn items_mut(&mut self, name: &str) -> &mut [Node] {
        match self.get_mut(name).map(|list| &mut list.value) {
            Some(Value::List(items)) => items,
            _ => &mut [],
        }
    }

    /// Returns a string, or an unquoted scalar as it was written.
    pub fn as_text(&self) -> Option<&str> {
        match &self.value {
            Value::Text(text) | Value::Plain(text) => Some(text),
            _ => None,
        }
    }
}

impl MapMember {
    /// Creates a member without a source line.
    pub fn new(name: impl Into<CompactString>, node: Node) -> MapMember {
        let name = name.into();
        MapMember { name, line: 0, node }
    }
}

// Errors in an edited object: the line, the field and the reason.

/// An error that keeps written text from being stored as an object.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ValidationError {
    /// The line, counted from 1; 0 if it is not known.
    pub line: usize,
    /// The field: `spec.containers[0].image`; empty for the object as a whole.
    pub path: String,
    /// The reason.
    pub reason: Reason,
}

/// The reason for a [`ValidationError`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Reason {
    /// The text is not valid YAML.
    Syntax(String),
    /// The text starts like JSON, but is not valid JSON.
    JsonSyntax(String),
    /// The content is neither UTF-8 nor UTF-16.
    NotText,
    /// The content is UTF-16, but has no byte order mark.
    NoByteOrderMark,
    /// A second document starts.
    SecondDocument,
    /// An unsupported YAML feature: anchors, tags, or keys that are not strings.
    Form(&'static str),
    /// The JSON does not fit the types of a gob value.
    Gob(String),
    /// The nesting is deeper than in any real object.
    TooDeep,
    /// A `List` of several objects.
    List,
    /// A string in typographic quotes, which YAML does not treat as quotes.
    CurlyQuotes(String),
    /// The object has no kind or no apiVersion.
    NoKind,
    /// The stored object has a different kind.
    OtherKind {
        /// The stored kind and apiVersion.
        was: String,
        /// The written kind and apiVersion.
        is: String,
    },
    /// The type has no such field.
    UnknownField,
    /// A key occurs twice in one map.
    DuplicateKey {
        /// The line of the first occurrence.
        first: usize,
    },
    /// A value of the wrong type.
    Wanted {
        /// The expected type.
        wanted: &'static str,
        /// The value that was found.
        found: String,
    },
    /// An unquoted string that YAML reads as another type.
    Quotes(String),
    /// A number that the field cannot hold.
    Range {
        /// The minimum.
        low: i128,
        /// The maximum.
        high: i128,
        /// The value that was found.
        found: String,
    },
}

impl fmt::Display for Reason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Reason::Syntax(what) => write!(f, "this is not YAML: {what}"),
            Reason::JsonSyntax(what) => write!(f, "this is not JSON: {what}"),
            Reason::NotText => f.write_str("this is not text in UTF-8 or UTF-16"),
            Reason::NoByteOrderMark => {
                f.write_str("this is UTF-16 without a byte order mark: save it as UTF-8")
            }
            Reason::SecondDocument => f.write_str(
                "a second document starts here, but a key holds one: use `boltfs etcd put`",
            ),
            Reason::Form(what) => f.write_str(what),
            Reason::Gob(what) => f.write_str(what),
            Reason::TooDeep => f.write_str("this is nested too deeply"),
            Reason::List => {
                f.write_str("this is a list of objects, but a key holds one: use `boltfs etcd put`")
            }
            Reason::CurlyQuotes(text) => {
                write!(f, "the quotes around {text} are typographic quotes: write \" or '")
            }
            Reason::NoKind => f.write_str("an object must name its kind and apiVersion"),
            Reason::OtherKind { was, is } => {
                write!(f, "the object is of kind {was}; this is {is}")
            }
            Reason::UnknownField => f.write_str("there is no such field"),
            Reason::DuplicateKey { first } => {
                write!(f, "duplicate key; the first is on line {first}")
            }
            Reason::Wanted { wanted, found } => write!(f, "expected {wanted}, found {found}"),
            Reason::Quotes(found) => write!(
                f,
                "expected a string, but YAML reads unquoted {found} as another type: \
                 write \"{found}\""
            ),
            Reason::Range { low, high, found } => {
                write!(f, "{found} is not in the range from {low} to {high}")
            }
        }
    }
}

impl fmt::Display for ValidationError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.line > 0 {
            write!(f, "line {}: ", self.line)?;
        }
        if !self.path.is_empty() {
            write!(f, "{}: ", self.path)?;
        }
        self.reason.fmt(f)
    }
}

impl std::error::Error for ValidationError {}

/// The path of a field, as a linked list from the field up to the object.
#[derive(Debug, Clone, Copy)]
pub enum FieldPath<'a> {
    /// The object.
    Object,
    /// A field, or a member of a map.
    Field(&'a FieldPath<'a>, &'a str),
    /// An item of a list.
    Item(&'a FieldPath<'a>, usize),
}

impl FieldPath<'_> {
    /// Creates an error for the field at this path.
    pub fn refuse(&self, line: usize, reason: Reason) -> ValidationError {
        ValidationError { line, path: self.to_string(), reason }
    }

    /// Returns the number of segments of the path.
    pub fn depth(&self) -> usize {
        let mut depth = 0;
        let mut place = self;
        while let FieldPath::Field(above, _) | FieldPath::Item(above, _) = place {
            depth += 1;
            place = above;
        }
        depth
    }
}

impl fmt::Display for FieldPath<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            FieldPath::Object => Ok(()),
            FieldPath::Item(above, index) => write!(f, "{above}[{index}]"),
            FieldPath::Field(above, name) => {
                above.fmt(f)?;
                let is_plain =
                    name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_$".contains(&byte));
                if !is_plain || name.is_empty() {
                    write!(f, "[{name:?}]")
                } else if matches!(above, FieldPath::Object) {
                    f.write_str(name)
                } else {
                    write!(f, ".{name}")
                }
            }
        }
    }
}
