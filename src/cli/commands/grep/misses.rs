//! Notices values that a pattern misses only because of the form in which they are searched.

use std::cell::Cell;
use std::sync::atomic::{AtomicBool, Ordering};

use memchr::memmem::Finder;
use serde::de::IgnoredAny;

use crate::host::terminal::message::Note;
use crate::value::decoded::{decoded, is_passed_through};
use crate::value::editable::{self, Values};
use crate::value::int;
use crate::value::json::{self, JsonStyle, Separators};
use crate::value::regex::GrepRegex;

/// The characters that Go's `encoding/json` escapes, and their escapes.
const GO_ESCAPES: [(&str, &str); 3] = [("&", r"\u0026"), ("<", r"\u003c"), (">", r"\u003e")];

/// The number of bytes that are decoded on trial. Decoding is much slower than searching.
const TRIAL_BYTES: usize = 256 << 10;
/// The least number of bytes that one trial counts for.
const MIN_TRIAL_BYTES: usize = 256;

/// The knowledge about the binary values that the pattern has missed.
#[derive(Clone, Copy)]
enum BinaryValues {
    /// No hint is wanted.
    Ignored,
    /// No decoded form has matched. This number of bytes may still be decoded.
    NoMatch { budget: usize },
    /// A value matches with this option.
    MatchWith(&'static str),
    /// There are too many to try them all.
    Untried,
}

/// The hints that a further value can still cause, for the threads that filter values. A hint only
/// ever closes, so a thread that is ahead of the output keeps too many values, and never too few.
pub struct OpenHints {
    /// Finds the start of an escape; `None` if the pattern has no character that Go escapes.
    escape_finder: Option<Finder<'static>>,
    on_escapes: AtomicBool,
    on_binary_values: AtomicBool,
}

impl OpenHints {
    /// Returns false if [`Misses::meet`] need not see `value`, nor its indented text.
    #[inline]
    pub fn may_concern(&self, value: &[u8]) -> bool {
        (self.on_escapes.load(Ordering::Relaxed) && self.has_escape(value))
            || (self.on_binary_values.load(Ordering::Relaxed) && is_decodable(value))
    }

    fn has_escape(&self, value: &[u8]) -> bool {
        self.escape_finder.as_ref().is_some_and(|finder| finder.find(value).is_some())
    }
}

/// The near misses of one search.
pub struct Misses<'a> {
    regex: &'a GrepRegex,
    pub open_hints: OpenHints,
    /// The character and the escape that have hidden a match.
    escape: Cell<Option<(&'static str, &'static str)>>,
    typed: &'a str,
    /// The pattern can have two tokens of JSON that white space separates.
    may_span_tokens: bool,
    binary_values: Cell<BinaryValues>,
}

impl<'a> Misses<'a> {
    /// Starts a search for `regex`, which was compiled from `typed`. A quiet search decodes nothing.
    pub fn new(typed: &'a str, regex: &'a GrepRegex, is_quiet: bool) -> Misses<'a> {
        let may_be_escaped = GO_ESCAPES.iter().any(|(plain, _)| typed.contains(plain));
        Misses {
            regex,
            open_hints: OpenHints {
                escape_finder: may_be_escaped.then(|| Finder::new(br"\u00")),
                on_escapes: AtomicBool::new(may_be_escaped),
                on_binary_values: AtomicBool::new(!is_quiet),
            },
            escape: Cell::new(None),
            typed,
            may_span_tokens: typed.contains(':') || is_compact_json(typed),
            binary_values: Cell::new(if is_quiet {
                BinaryValues::Ignored
            } else {
                BinaryValues::NoMatch { budget: TRIAL_BYTES }
            }),
        }
    }

    /// Examines a `value`, in the form in which it is searched.
    pub fn meet(&self, value: &[u8]) {
        if self.escape.get().is_none()
            && self.open_hints.has_escape(value)
            && let Some(escape) = self.hiding_escape(value)
        {
            self.escape.set(Some(escape));
            self.open_hints.on_escapes.store(false, Ordering::Relaxed);
        }
        if let BinaryValues::NoMatch { budget } = self.binary_values.get()
            && is_decodable(value)
            && !self.matches(value)
        {
            self.set_binary_values(self.decode_on_trial(value, budget));
        }
    }

    fn set_binary_values(&self, knowledge: BinaryValues) {
        let is_open = |knowledge| matches!(knowledge, BinaryValues::NoMatch { .. });
        if is_open(self.binary_values.replace(knowledge)) && !is_open(knowledge) {
            self.open_hints.on_binary_values.store(false, Ordering::Relaxed);
        }
    }

    /// Returns true if white space can keep the pattern from matching JSON.
    pub fn may_span_tokens(&self) -> bool {
        self.may_span_tokens
    }

    /// Returns true if `value` is JSON that the pattern misses only because of its white space.
    pub fn is_hidden_by_spaces(&self, value: &[u8]) -> bool {
        const COMPACT: JsonStyle = JsonStyle { separators: Separators::Compact, newline: false };
        if !self.may_span_tokens || self.matches(value) || !json::is_json(value) {
            return false;
        }
        let tight_lines = String::from_utf8_lossy(value).replace("\": ", "\":");
        // Only a pattern for compact JSON is tried on one line: `role.*admin` must not reach into
        // the next member.
        self.matches(tight_lines.as_bytes())
            || (is_compact_json(self.typed)
                && json::collapse(value, COMPACT).is_some_and(|it| self.matches(&it)))
    }

    /// Returns true if the pattern is for a text in which Go escapes a character. A pattern without a
    /// letter or a digit, such as `[<>&]`, asks about the escaping itself.
    pub fn may_be_escaped_text(&self) -> bool {
        self.open_hints.escape_finder.is_some() && self.typed.contains(char::is_alphanumeric)
    }

    /// Returns true if `value` is JSON that the pattern misses because of Go's escapes.
    pub fn is_hidden_by_escapes(&self, value: &[u8]) -> bool {
        self.may_be_escaped_text()
            && self.open_hints.has_escape(value)
            && self.hiding_escape(value).is_some()
            && serde_json::from_slice::<IgnoredAny>(value).is_ok()
    }

    /// Stops decoding values on trial.
    pub fn ignore_binary_values(&self) {
        self.set_binary_values(BinaryValues::Ignored);
    }

    /// Returns the hint that one of Go's escapes has hidden a match.
    pub fn hint_on_escapes(&self) -> Option<Note> {
        let (plain, escape) = self.escape.get()?;
        Some(Note::hint(format!(
            "a value was missed because its JSON has {escape} for {plain}; to find it, search for \
             \\{escape} (with -F, {escape})"
        )))
    }

    /// Returns the hint that binary values match, or may match, once they are decoded.
    pub fn hint_on_binary_values(&self) -> Option<Note> {
        let option = match self.binary_values.get() {
            BinaryValues::Ignored | BinaryValues::NoMatch { .. } => return None,
            BinaryValues::MatchWith(option) => option,
            BinaryValues::Untried => "--decoded",
        };
        Some(Note::hint(format!(
            "binary values were searched as stored; to search their fields, add {option}"
        )))
    }

    fn matches(&self, value: &[u8]) -> bool {
        self.regex.prefilter().may_match(value)
            && value.split(|&byte| matches!(byte, b'\n' | 0)).any(|line| self.regex.is_match(line))
    }

    /// Returns an escape in `value` that stands for a character of the pattern, if `value` matches
    /// only without Go's escapes. For a pattern such as `"team":"Q&A"`, the indentation hides the match
    /// too.
    fn hiding_escape(&self, value: &[u8]) -> Option<(&'static str, &'static str)> {
        let text = String::from_utf8_lossy(value);
        let found = GO_ESCAPES
            .into_iter()
            .find(|(plain, escape)| self.typed.contains(plain) && text.contains(escape))?;
        let mut unescaped = text.into_owned();
        for (plain, escape) in GO_ESCAPES {
            unescaped = unescaped.replace(escape, plain);
        }
        let is_meant = |text: &[u8]| self.matches(text) || self.is_hidden_by_spaces(text);
        (is_meant(unescaped.as_bytes()) && !is_meant(value)).then_some(found)
    }

    fn decode_on_trial(&self, value: &[u8], budget: usize) -> BinaryValues {
        let Some(budget) = budget.checked_sub(value.len().max(MIN_TRIAL_BYTES)) else {
            return BinaryValues::Untried;
        };
        if int::shown(value).is_some_and(|decimal| self.matches(&decimal)) {
            BinaryValues::MatchWith("--int")
        } else if self.matches(&decoded(value)) {
            BinaryValues::MatchWith("--decoded")
        } else if editable::shown(value, Values::All).is_some_and(|json| self.matches(&json)) {
            BinaryValues::MatchWith("--values all")
        } else {
            BinaryValues::NoMatch { budget }
        }
    }
}

/// Returns true if `--decoded` would show `value` in another form.
#[inline]
fn is_decodable(value: &[u8]) -> bool {
    starts_as_binary(value) && !is_passed_through(value)
}

/// Returns false if `value` starts as ASCII text, which spares most texts a full scan. A binary
/// format has a tag or a length in this stretch, which spans a first string with a 1-byte length.
fn starts_as_binary(value: &[u8]) -> bool {
    const STRETCH: usize = 136;
    let is_binary = |byte: u8| (byte >= 0x7f) | ((byte < b' ') & (byte != b'\n'));
    // Without a branch, the loop is vectorized.
    value[..value.len().min(STRETCH)].iter().fold(false, |found, &byte| found | is_binary(byte))
}

/// Returns true if `regex` has two tokens of JSON that indentation would separate.
pub fn is_compact_json(regex: &str) -> bool {
    let starts_value = |c: char| c.is_ascii_digit() || "\"{-tfn".contains(c);
    ["{\"", ",\"", "\"}", "\":[\"", "\":[]", "\":\\["].iter().any(|tokens| regex.contains(tokens))
        || regex.split("\":").skip(1).any(|rest| rest.starts_with(starts_value))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_tokens_without_space_are_compact_json() {
        for regex in [r#""status":"paid""#, r#"age":30"#, r#"{"id"#, r#"1,"b""#] {
            assert!(is_compact_json(regex), "{regex}");
        }
        for regex in [r#""status": "paid""#, r#""status":.*paid"#, r#""status":"#, "a:1"] {
            assert!(!is_compact_json(regex), "{regex}");
        }
    }
}
