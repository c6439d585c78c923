//! The object model: a tree of the values that JSON and YAML have in common.

pub mod error;
pub mod json;
pub mod text_encoding;

/// A value and its source line.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Node {
    /// The line, counted from 1; 0 if the value was not parsed from text.
    pub line: usize,
    /// The value.
    pub value: Value,
}

/// A value.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Value {
    /// Null.
    Null,
    /// True or false.
    Bool(bool),
    /// A number in JSON syntax. It is kept as text, because JSON allows any number of digits.
    Number(String),
    /// A string.
    Text(String),
    /// An unquoted YAML scalar. The type of its field decides what it means.
    Plain(String),
    /// A list.
    List(Vec<Node>),
    /// Named values, in the order written.
    Map(Vec<MapMember>),
}

/// A named value of a map.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MapMember {
    /// The name.
    pub name: String,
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
    pub fn text(text: impl Into<String>) -> Node {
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
        self.members()?
            .iter()
            .find(|member| member.name == name)
            .map(|member| &member.node)
    }

    /// Like [`get`](Self::get), but mutable.
    pub fn get_mut(&mut self, name: &str) -> Option<&mut Node> {
        let Value::Map(members) = &mut self.value else {
            return None;
        };
        members
            .iter_mut()
            .find(|member| member.name == name)
            .map(|member| &mut member.node)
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
            Some(Node {
                value: Value::List(items),
                ..
            }) => items,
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
    pub fn new(name: impl Into<String>, node: Node) -> MapMember {
        let name = name.into();
        MapMember {
            name,
            line: 0,
            node,
        }
    }
}
