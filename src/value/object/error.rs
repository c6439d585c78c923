//! Errors in an edited object: the line, the field and the reason.

use std::fmt;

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
    /// A second document starts.
    SecondDocument,
    /// An unsupported YAML feature: anchors, tags, or keys that are not strings.
    Form(&'static str),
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
            Reason::SecondDocument => f.write_str(
                "a second document starts here, but a key holds one object: use \
                 `boltfs etcd put`",
            ),
            Reason::Form(what) => f.write_str(what),
            Reason::TooDeep => f.write_str("this is nested too deeply"),
            Reason::List => {
                f.write_str("this is a list of objects, but a key holds one: use `boltfs etcd put`")
            }
            Reason::CurlyQuotes(text) => write!(
                f,
                "the quotes around {text} are typographic quotes from a word processor: \
                 write \" or '"
            ),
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
        ValidationError {
            line,
            path: self.to_string(),
            reason,
        }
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
                let is_plain = name
                    .bytes()
                    .all(|byte| byte.is_ascii_alphanumeric() || b"-_$".contains(&byte));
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
