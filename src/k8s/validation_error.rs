//! Why a text cannot become an object: the line, the field, and what is wrong.

use std::fmt;

/// Why a server would not read what was written.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ValidationError {
    /// The line, from 1; 0 if no line can be named.
    pub line: usize,
    /// The field: `spec.containers[0].image`; empty for the object as a whole.
    pub path: String,
    /// What is wrong.
    pub reason: Reason,
}

/// What is wrong with a text or one of its fields.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Reason {
    /// It is not YAML.
    Syntax(String),
    /// It is not UTF-8.
    NotText,
    /// A second document starts.
    SecondDocument,
    /// A form of YAML that objects do without: anchors, tags, names that are no text.
    Form(&'static str),
    /// Nested deeper than any object.
    TooDeep,
    /// Several objects in one.
    List,
    /// Typographic quotes around a text, which are none for YAML.
    CurlyQuotes(String),
    /// The object names no kind or no apiVersion.
    NoKind,
    /// The kind or apiVersion is not that of the object that is stored.
    OtherKind {
        /// What is stored.
        was: String,
        /// What is written.
        is: String,
    },
    /// The type has no such field.
    UnknownField,
    /// The name stands there twice.
    Doubled {
        /// The line of the first.
        first: usize,
    },
    /// A value of another type.
    Wanted {
        /// What must stand there.
        wanted: &'static str,
        /// What stands there.
        found: String,
    },
    /// A text without quotes, which YAML takes for something else.
    Quotes(String),
    /// A number that the field cannot hold.
    Range {
        /// The lowest.
        low: i128,
        /// The highest.
        high: i128,
        /// What stands there.
        found: String,
    },
}

impl fmt::Display for Reason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Reason::Syntax(what) => write!(f, "this is not YAML: {what}"),
            Reason::NotText => f.write_str("this is not text in UTF-8 or UTF-16"),
            Reason::SecondDocument => {
                f.write_str("a second document starts here; a key holds one object")
            }
            Reason::Form(what) => f.write_str(what),
            Reason::TooDeep => f.write_str("this is nested too deep"),
            Reason::List => f.write_str(
                "this is a list of objects, and a key holds one: write each under its own key",
            ),
            Reason::CurlyQuotes(text) => write!(
                f,
                "the quotes around {text} are typographic ones, as word processors set them: \
                 write \" or '"
            ),
            Reason::NoKind => f.write_str("an object must name its kind and apiVersion"),
            Reason::OtherKind { was, is } => {
                write!(f, "the object is of kind {was}; this is {is}")
            }
            Reason::UnknownField => f.write_str("there is no such field"),
            Reason::Doubled { first } => {
                write!(f, "this stands here twice; the first is in line {first}")
            }
            Reason::Wanted { wanted, found } => write!(f, "{wanted} must stand here, not {found}"),
            Reason::Quotes(found) => write!(
                f,
                "text must stand here; without quotes {found} is something else: \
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

/// Where in an object: a list of steps from the field in hand up to the object.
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
    /// The refusal of what stands here.
    pub fn refuse(&self, line: usize, reason: Reason) -> ValidationError {
        ValidationError {
            line,
            path: self.to_string(),
            reason,
        }
    }

    /// How many steps it is below the object.
    pub fn depth(&self) -> usize {
        let (mut depth, mut place) = (0, self);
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
                match (above, is_plain && !name.is_empty()) {
                    (FieldPath::Object, true) => f.write_str(name),
                    (_, true) => write!(f, ".{name}"),
                    (_, false) => write!(f, "[{name:?}]"),
                }
            }
        }
    }
}
