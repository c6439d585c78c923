//! An object as people see it: what JSON and YAML have in common.

/// A value, and the line of the text that it was read from.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Node {
    /// From 1; 0 for what was not read from a text.
    pub line: usize,
    /// The value.
    pub value: Value,
}

/// A value.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Value {
    /// No value.
    Null,
    /// True or false.
    Bool(bool),
    /// A number, as JSON writes it. Kept as text: a number of JSON has any number of digits.
    Number(String),
    /// Text.
    Text(String),
    /// A scalar without quotes in YAML. Its type decides what it means.
    Plain(String),
    /// A list.
    List(Vec<Node>),
    /// Named values, in the order written.
    Map(Vec<Member>),
}

/// A named value of a map.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Member {
    /// The name.
    pub name: String,
    /// The line that the name stands in.
    pub line: usize,
    /// The value.
    pub node: Node,
}

impl Node {
    /// A value that was read from no text.
    pub fn new(value: Value) -> Node {
        Node { line: 0, value }
    }

    /// A text that was read from no text.
    pub fn text(text: impl Into<String>) -> Node {
        Node::new(Value::Text(text.into()))
    }

    /// The members, if it is a map.
    pub fn members(&self) -> Option<&[Member]> {
        match &self.value {
            Value::Map(members) => Some(members),
            _ => None,
        }
    }

    /// The value of the member `name`, if it is a map that has one.
    pub fn get(&self, name: &str) -> Option<&Node> {
        let found = self.members()?.iter().find(|member| member.name == name);
        found.map(|member| &member.node)
    }

    /// As [`get`](Self::get), to change it.
    pub fn get_mut(&mut self, name: &str) -> Option<&mut Node> {
        let Value::Map(members) = &mut self.value else {
            return None;
        };
        let found = members.iter_mut().find(|member| member.name == name);
        found.map(|member| &mut member.node)
    }

    /// Gives a map this member, in the place of one of this name.
    pub fn set(&mut self, name: &str, node: Node) {
        if let Some(there) = self.get_mut(name) {
            *there = node;
        } else if let Value::Map(members) = &mut self.value {
            members.push(Member::new(name, node));
        }
    }

    /// Takes members out of a map.
    pub fn remove(&mut self, names: &[&str]) {
        if let Value::Map(members) = &mut self.value {
            members.retain(|member| !names.contains(&&*member.name));
        }
    }

    /// Takes a member out of a map, and returns it.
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

    /// The text of the member at the end of this path of names; empty if there is none.
    pub fn text_at(&self, path: &[&str]) -> &str {
        self.at(path).and_then(Node::as_text).unwrap_or_default()
    }

    /// The items of the list at the end of this path of names; none if there is no list.
    pub fn items_at(&self, path: &[&str]) -> &[Node] {
        match self.at(path) {
            Some(Node {
                value: Value::List(items),
                ..
            }) => items,
            _ => &[],
        }
    }

    /// The text, if it is one. A plain scalar is taken as it is written.
    pub fn as_text(&self) -> Option<&str> {
        match &self.value {
            Value::Text(text) | Value::Plain(text) => Some(text),
            _ => None,
        }
    }
}

impl Member {
    /// A member that was read from no text.
    pub fn new(name: impl Into<String>, node: Node) -> Member {
        let name = name.into();
        Member {
            name,
            line: 0,
            node,
        }
    }
}
