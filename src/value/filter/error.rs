//! The errors of filters.

use jaq_json::Val;

/// The number of characters of a message that quotes values.
const MAX_MESSAGE_CHARS: usize = 200;

/// The reason why a filter cannot be compiled, or has failed for a value.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FilterError {
    /// The failure. It may quote values of the database.
    pub what: String,
    /// Lines that show the place in the filter.
    pub details: Vec<String>,
    /// The way to a filter that works.
    pub hint: Option<String>,
}

impl FilterError {
    /// Creates an error without a hint. A long text is cut in the middle: jaq quotes whole values,
    /// and gives the reason after them.
    pub fn new(what: impl Into<String>) -> FilterError {
        let mut what = what.into();
        if what.chars().nth(MAX_MESSAGE_CHARS).is_some() {
            let offsets = || what.char_indices().map(|(offset, _)| offset);
            let start = offsets().nth(MAX_MESSAGE_CHARS / 2).unwrap_or(0);
            let end = offsets().nth_back(MAX_MESSAGE_CHARS / 2 - 1).unwrap_or(start);
            what.replace_range(start..end, "…");
        }
        FilterError { what, details: Vec::new(), hint: None }
    }

    /// Returns this error with a `hint`.
    pub fn with_hint(self, hint: impl Into<String>) -> FilterError {
        FilterError { hint: Some(hint.into()), ..self }
    }

    /// Like [`with_hint`](Self::with_hint), but keeps an existing hint.
    pub(super) fn or_hint(self, hint: &str) -> FilterError {
        if self.hint.is_some() { self } else { self.with_hint(hint) }
    }
}

/// Returns the type of `value` for a message, with its article.
pub fn type_of(value: &Val) -> &'static str {
    match value {
        Val::Null => "null",
        Val::Bool(_) => "a boolean",
        Val::Num(_) => "a number",
        Val::TStr(_) => "a string",
        Val::BStr(_) => "bytes",
        Val::Arr(_) => "an array",
        Val::Obj(_) => "an object",
    }
}
