//! The field selectors and label selectors of `kubectl get`.
//!
//! kube-apiserver supports a few fields of each kind. Here every scalar field can be selected.

use crate::k8s::schema::{Cardinality, FieldType, MessageId, Schema, SchemaField, WellKnownType};
use crate::value::object::{Node, Value};

/// The field labels of kube-apiserver that are not paths: kind, label and path.
const ALIASES: [(&str, &str, &str); 3] = [
    ("Event", "source", "source.component"),
    ("Job", "status.successful", "status.succeeded"),
    ("Namespace", "name", "metadata.name"),
];

/// A parsed field selector. An object matches if it meets all terms.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct FieldSelector(Vec<Term>);

#[derive(Debug, Clone, PartialEq, Eq)]
struct Term {
    path: String,
    is_negated: bool,
    value: String,
    /// The value of the field in an object that omits it.
    zero: &'static str,
}

/// An error in a field selector.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum FieldSelectorError {
    /// A term has no field or no operator.
    #[error("invalid field selector: expected FIELD=VALUE or FIELD!=VALUE, found {0:?}")]
    Term(String),
    /// A value has an unescaped `=`, or an unknown escape.
    #[error(r"invalid field selector: in the value {0:?}, write \\, \, and \= for \ , and =")]
    Value(String),
    /// The kind has no such scalar field.
    #[error("field label not supported: {0}")]
    Field(String),
}

impl FieldSelector {
    /// Parses a selector for objects of this kind. An empty one matches every object.
    pub fn parse(
        text: &str,
        api_version: &str,
        kind: &str,
    ) -> Result<FieldSelector, FieldSelectorError> {
        split_terms(text)
            .filter(|term| !term.is_empty())
            .map(|term| Term::parse(term, api_version, kind))
            .collect::<Result<_, _>>()
            .map(FieldSelector)
    }

    /// Returns false if the namespace or the name alone rules an object out, so that the object
    /// need not be decoded.
    pub fn admits(&self, namespace: &str, name: &str) -> bool {
        self.0.iter().all(|term| match &*term.path {
            "metadata.name" => term.accepts(name),
            "metadata.namespace" => term.accepts(namespace),
            _ => true,
        })
    }

    /// Returns true if `object` meets all terms.
    pub fn matches(&self, object: &Node) -> bool {
        self.0.iter().all(|term| {
            let field = term.path.split('.').try_fold(object, Node::get);
            term.accepts(match field.map(|field| &field.value) {
                Some(Value::Text(text) | Value::Plain(text) | Value::Number(text)) => text,
                Some(Value::Bool(true)) => "true",
                Some(Value::Bool(false)) => "false",
                _ => term.zero,
            })
        })
    }
}

impl Term {
    fn parse(term: &str, api_version: &str, kind: &str) -> Result<Term, FieldSelectorError> {
        let invalid = || FieldSelectorError::Term(term.to_owned());
        let (label, value) = term.split_once('=').ok_or_else(invalid)?;
        let (label, value, is_negated) = match label.strip_suffix('!') {
            Some(label) => (label, value, true),
            None => (label, value.strip_prefix('=').unwrap_or(value), false),
        };
        let mut path = label.trim();
        if path.is_empty() {
            return Err(invalid());
        }
        let schema = Schema::get();
        let mut zero = "";
        if let Some(message) = schema.kind(api_version, kind) {
            let alias =
                ALIASES.iter().find(|&&(of_kind, label, _)| of_kind == kind && label == path);
            if let Some(&(.., target)) = alias {
                path = target;
            }
            let unknown = || FieldSelectorError::Field(label.to_owned());
            zero = zero_value(schema, message, path).ok_or_else(unknown)?;
        }
        Ok(Term {
            path: path.to_owned(),
            is_negated,
            value: unescape(value).ok_or_else(|| FieldSelectorError::Value(value.to_owned()))?,
            zero,
        })
    }

    fn accepts(&self, value: &str) -> bool {
        (self.value == value) != self.is_negated
    }
}

/// Splits a selector at each comma that no backslash escapes.
fn split_terms(text: &str) -> impl Iterator<Item = &str> {
    let mut is_escaped = false;
    text.split(move |c| {
        let is_separator = c == ',' && !is_escaped;
        is_escaped = c == '\\' && !is_escaped;
        is_separator
    })
}

fn unescape(value: &str) -> Option<String> {
    let mut chars = value.chars();
    let mut plain = String::new();
    while let Some(c) = chars.next() {
        match c {
            '\\' => match chars.next() {
                Some(escaped @ ('\\' | ',' | '=')) => plain.push(escaped),
                _ => return None,
            },
            '=' => return None,
            c => plain.push(c),
        }
    }
    Some(plain)
}

/// Returns the zero value of the scalar field at `path`, or `None` if there is no such field.
fn zero_value(schema: &Schema, mut message: MessageId, path: &str) -> Option<&'static str> {
    let mut names = path.split('.');
    loop {
        let name = names.next()?;
        let field = find_field(schema, message, name)?;
        if field.shape != Cardinality::One {
            return None;
        }
        let zero = match field.kind {
            FieldType::Message(inner) => {
                message = inner;
                continue;
            }
            FieldType::Special(WellKnownType::Json) => return None,
            FieldType::Bool => "false",
            FieldType::Int(_) => "0",
            _ => "",
        };
        return names.next().is_none().then_some(zero);
    }
}

/// Finds a field by its JSON name, also among the fields of inline messages.
fn find_field<'s>(schema: &'s Schema, message: MessageId, name: &str) -> Option<&'s SchemaField> {
    schema.message(message)?.fields.iter().find_map(|candidate| match candidate.kind {
        FieldType::Message(inner) if candidate.is_inline => find_field(schema, inner, name),
        _ => (candidate.name == name).then_some(candidate),
    })
}

// Label selectors, as in `kubectl get -l 'app=web,tier in (a,b),!canary'`.

/// The characters that end a label key or value.
const SYMBOLS: [char; 7] = ['=', '!', '<', '>', '(', ')', ','];

/// A parsed label selector. An object matches if it meets all requirements.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct LabelSelector(Vec<(String, Requirement)>);

#[derive(Debug, Clone, PartialEq, Eq)]
enum Requirement {
    Exists,
    Absent,
    In(Vec<String>),
    /// Also met by an object without the label.
    NotIn(Vec<String>),
    Greater(i64),
    Less(i64),
}

/// A syntax error in a label selector.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("invalid label selector: expected {expected} at {rest:?}")]
pub struct LabelSelectorError {
    expected: &'static str,
    rest: String,
}

impl LabelSelector {
    /// Parses a selector. An empty one matches every object.
    pub fn parse(text: &str) -> Result<LabelSelector, LabelSelectorError> {
        let mut parser = Parser { rest: text.trim() };
        let mut requirements = Vec::new();
        while !parser.rest.is_empty() {
            if !requirements.is_empty() && !parser.consume(",") {
                return Err(parser.expected("a comma"));
            }
            requirements.push(parser.parse_requirement()?);
        }
        Ok(LabelSelector(requirements))
    }

    /// Returns true if the labels of `object` meet all requirements.
    pub fn matches(&self, object: &Node) -> bool {
        self.0.iter().all(|(key, requirement)| {
            let label = object.at(&["metadata", "labels", key]).and_then(Node::as_text);
            let is_in = |values: &[String]| values.iter().any(|value| Some(&**value) == label);
            let number = || label?.parse::<i64>().ok();
            match requirement {
                Requirement::Exists => label.is_some(),
                Requirement::Absent => label.is_none(),
                Requirement::In(values) => is_in(values),
                Requirement::NotIn(values) => !is_in(values),
                Requirement::Greater(bound) => number().is_some_and(|number| number > *bound),
                Requirement::Less(bound) => number().is_some_and(|number| number < *bound),
            }
        })
    }
}

/// A parser of one selector.
struct Parser<'a> {
    /// The unparsed text, without leading white space.
    rest: &'a str,
}

impl Parser<'_> {
    fn parse_requirement(&mut self) -> Result<(String, Requirement), LabelSelectorError> {
        let is_negated = self.consume("!");
        let key = self.parse_word()?;
        if key.is_empty() {
            return Err(self.expected("a label key"));
        }
        let requirement = if is_negated {
            Requirement::Absent
        } else if self.rest.is_empty() || self.rest.starts_with(',') {
            Requirement::Exists
        } else if self.consume("==") || self.consume("=") {
            Requirement::In(vec![self.parse_word()?])
        } else if self.consume("!=") {
            Requirement::NotIn(vec![self.parse_word()?])
        } else if self.consume(">") {
            Requirement::Greater(self.parse_number()?)
        } else if self.consume("<") {
            Requirement::Less(self.parse_number()?)
        } else if self.consume("in") {
            Requirement::In(self.parse_set()?)
        } else if self.consume("notin") {
            Requirement::NotIn(self.parse_set()?)
        } else {
            return Err(self.expected("one of =, !=, in, notin, < and >"));
        };
        Ok((key, requirement))
    }

    /// Parses `(a, b)`. As in Kubernetes, `()` holds the empty value.
    fn parse_set(&mut self) -> Result<Vec<String>, LabelSelectorError> {
        if !self.consume("(") {
            return Err(self.expected("an opening parenthesis"));
        }
        let mut values = vec![self.parse_word()?];
        while self.consume(",") {
            values.push(self.parse_word()?);
        }
        if self.consume(")") {
            Ok(values)
        } else {
            Err(self.expected("a comma or a closing parenthesis"))
        }
    }

    fn parse_number(&mut self) -> Result<i64, LabelSelectorError> {
        let before = Parser { rest: self.rest };
        self.parse_word()?.parse().map_err(|_| before.expected("an integer"))
    }

    /// Parses a key or a value, which may be empty.
    fn parse_word(&mut self) -> Result<String, LabelSelectorError> {
        let end = self.rest.find(|c: char| c.is_whitespace() || SYMBOLS.contains(&c));
        let (word, rest) = self.rest.split_at(end.unwrap_or(self.rest.len()));
        if !word.chars().all(|c| c.is_ascii_alphanumeric() || "-_./".contains(c)) {
            return Err(self.expected("letters, digits, '-', '_', '.' or '/'"));
        }
        self.rest = rest.trim_start();
        Ok(word.to_owned())
    }

    /// Consumes `token` if it comes next, and returns true if it did.
    fn consume(&mut self, token: &str) -> bool {
        let Some(rest) = self.rest.strip_prefix(token) else {
            return false;
        };
        self.rest = rest.trim_start();
        true
    }

    fn expected(&self, expected: &'static str) -> LabelSelectorError {
        let rest = self.rest.to_owned();
        LabelSelectorError { expected, rest }
    }
}
