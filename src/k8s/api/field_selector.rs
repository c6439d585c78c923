//! Field selectors, as in `kubectl get --field-selector status.phase!=Running,spec.nodeName=a`.
//!
//! kube-apiserver supports a few fields of each kind. Here every scalar field can be selected.

use crate::k8s::schema::{Cardinality, Field, FieldType, MessageId, Schema, WellKnownType};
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
    ///
    /// # Errors
    /// The text is not a field selector, or names a field that a built-in kind does not have.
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
            let alias = ALIASES
                .iter()
                .find(|&&(of_kind, label, _)| of_kind == kind && label == path);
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
fn find_field<'s>(schema: &'s Schema, message: MessageId, name: &str) -> Option<&'s Field> {
    schema
        .message(message)?
        .fields
        .iter()
        .find_map(|candidate| match candidate.kind {
            FieldType::Message(inner) if candidate.is_inline => find_field(schema, inner, name),
            _ => (candidate.name == name).then_some(candidate),
        })
}
