//! Binary values as editable JSON (`--values`): gob, protobuf, MessagePack, Go times, and JSON
//! after a prefix.
//!
//! The JSON has no type marks. A saved text is laid over a stored value, its *pattern*: an
//! unchanged part keeps its bytes, and a changed part keeps its encoding.
//!
//! Invariant: a value is shown as JSON only if encoding that JSON over it gives the same bytes.
//! A changed gob value is instead encoded as a whole, by its own type definitions.
//!
//! - `part`: a value as a tree of byte ranges; `read` builds it
//! - `encode`: lays JSON over that tree; `align` finds the patterns of new items and members;
//!   `time` converts times
//! - `usage`: the proof that a stored message gives of its fields' types; the rest is a guess
//! - `gob`: encodes JSON as gob; `pattern` is a gob value or a tree of parts
//! - `catalog`: finds a pattern for JSON that has none at its key, such as a copy
//! - `fields`: the tree as one line for each field, for `boltfs diff`

mod align;
mod catalog;
mod encode;
pub(crate) mod fields;
mod gob;
pub(super) mod part;
mod pattern;
mod read;
pub(super) mod time;
mod usage;

use super::codec::go_json;
use super::gob::starts_with_definition;
use super::object::{
    FieldPath, MapMember, Node, Reason, ValidationError, Value, json, text_encoding,
};
use super::text::is_text;
pub use catalog::{Address, Catalog, Lookup, PatternQuery};
use encode::Encoded;
pub use fields::{FieldLine, fields};
use gob::GobPattern;
use part::MAX_TEXT;
use pattern::Pattern;
pub use pattern::Values;

/// The refusal of JSON that stands for a binary value, but has no pattern.
const NO_PATTERN: &str =
    "no stored value shows how to encode it: commit a copy of one here, or omit --values";

/// Renders a binary `value` as indented JSON. Returns `None` for any other value, and past 4 MiB
/// or 250,000 fields.
pub fn shown(value: &[u8], values: Values) -> Option<Vec<u8>> {
    if values == Values::All
        && let Some(text) = gob::shown(value)
    {
        return Some(text);
    }
    let part = read::value(value)?;
    let mut text = json::indented(&part.node());
    if !text.ends_with(b"\n") {
        text.push(b'\n');
    }
    let encoded = encode::value(&part, &parse(&text).ok()?).ok()?;
    (encoded.bytes == value).then_some(text)
}

/// Returns the reason why `--values all` leaves `value` binary, if it starts as gob does.
pub fn why_not_shown(value: &[u8]) -> Option<String> {
    (starts_with_definition(value) && gob::shown(value).is_none())
        .then(|| format!("damaged gob, or past the limits of {}", gob::LIMITS))
}

/// The meaning of saved content.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum SaveOutcome {
    /// The content is JSON for these bytes.
    Encoded(Vec<u8>),
    /// The content is JSON for these bytes. The encoding was inferred: all stored values with the
    /// same fields use it.
    EncodedAlike(Vec<u8>),
    /// The content is JSON for a value whose encoding the stored value does not prove.
    Guessed {
        /// The most likely encoding.
        bytes: Vec<u8>,
        /// The first field in doubt, and the guess that was made.
        doubt: String,
    },
    /// The content is meant as a binary value, and cannot be encoded for this reason.
    Refused(String),
    /// The content does not stand for a binary value.
    Other,
}

/// A search in the [`Catalog`] of the database. The first one reads every value.
pub type Search<'f> = dyn Fn(PatternQuery<'_>) -> Lookup<Vec<u8>> + 'f;

/// Interprets `content` that was saved over `previous`, which is `None` for a new key.
pub fn save(
    content: &[u8],
    previous: Option<&[u8]>,
    values: Values,
    search: &Search<'_>,
) -> SaveOutcome {
    // A binary value was copied from outside of the mount.
    if previous == Some(content) || Pattern::read(content, values).is_some() {
        return SaveOutcome::Other;
    }
    let pattern = previous.and_then(|previous| Pattern::read(previous, values));
    let node = match parse(content) {
        Ok(node) => node,
        Err(_) if is_binary(content) => return SaveOutcome::Other,
        Err(e) if pattern.is_some() || is_broken_copy(content, search) => {
            return SaveOutcome::Refused(e.to_string());
        }
        Err(_) => return SaveOutcome::Other,
    };
    // Protobuf is detected by its strings, and an earlier commit may have removed them all.
    let read_as_message = || match previous.and_then(read::message) {
        Some(message) if catalog::is_numbered(&node) => Some(Pattern::Part(message)),
        _ => None,
    };
    if let Some(pattern) = pattern.or_else(read_as_message) {
        return save_over_pattern(&pattern, &node, values, search);
    }
    let outcome = save_without_pattern(content, &node, previous, values, search);
    match (&outcome, previous.filter(|_| values == Values::All).and_then(why_not_shown)) {
        (SaveOutcome::Other | SaveOutcome::Refused(_), Some(why)) => {
            SaveOutcome::Refused(format!("the stored value is {why}"))
        }
        _ => outcome,
    }
}

fn save_over_pattern(
    pattern: &Pattern<'_>,
    node: &Node,
    values: Values,
    search: &Search<'_>,
) -> SaveOutcome {
    let outcome = encode_over(pattern, node, SaveOutcome::Encoded);
    // JSON that does not fit may be another value that was copied over this one, with an encoding
    // of its own.
    let may_be_copy = match (pattern, &outcome) {
        (_, SaveOutcome::Guessed { .. }) => true,
        (Pattern::Part(part), _) => align::shape(&part.node()) != align::shape(node),
        (Pattern::Gob(_), SaveOutcome::Encoded(_)) => false,
        // A lone number that is out of range is no copy of an equal number of another type.
        (Pattern::Gob(gob), _) => catalog::may_be_binary(node) || catalog::may_be_binary(&gob.node),
    };
    if may_be_copy
        && let Lookup::Copy(original) = search(PatternQuery(node))
        && Pattern::read(&original, values).is_some_and(|original| original.is_same(node))
    {
        return SaveOutcome::Encoded(original);
    }
    outcome
}

fn save_without_pattern(
    content: &[u8],
    node: &Node,
    previous: Option<&[u8]>,
    values: Values,
    search: &Search<'_>,
) -> SaveOutcome {
    let previous_json = previous.and_then(|previous| parse(previous).ok());
    let is_edit_of_json = |old: &Node| align::is_related(old, node);
    // Only gob is shown as a lone string or number.
    let may_be_lone_gob = values == Values::All && previous.is_none();
    let may_be_binary = catalog::may_be_binary(node);
    if !(may_be_binary || may_be_lone_gob) || previous_json.as_ref().is_some_and(is_edit_of_json) {
        return SaveOutcome::Other;
    }
    let refuse = || SaveOutcome::Refused(NO_PATTERN.to_owned());
    let encode_like = |pattern: &[u8], outcome| {
        let pattern = Pattern::read(pattern, values);
        pattern.map_or_else(refuse, |pattern| encode_over(&pattern, node, outcome))
    };
    let may_be_from_mount = || may_be_binary && has_mount_layout(content, node, values);
    match search(PatternQuery(node)) {
        Lookup::Copy(original) => encode_like(&original, SaveOutcome::Encoded),
        Lookup::Alike(similar) => encode_like(&similar, SaveOutcome::EncodedAlike),
        Lookup::Unlike(neighbor) => GobPattern::read(&neighbor)
            .and_then(|neighbor| neighbor.describe_mismatch(node))
            .map_or_else(refuse, SaveOutcome::Refused),
        Lookup::Binary => refuse(),
        Lookup::Unknown if previous_json.is_none() && may_be_from_mount() => refuse(),
        Lookup::Unknown | Lookup::Plain => SaveOutcome::Other,
    }
}

fn encode_over(
    pattern: &Pattern<'_>,
    node: &Node,
    outcome: fn(Vec<u8>) -> SaveOutcome,
) -> SaveOutcome {
    match pattern.encode(node) {
        Ok(Encoded { bytes, doubt: None }) => outcome(bytes),
        Ok(Encoded { bytes, doubt: Some(doubt) }) => {
            SaveOutcome::Guessed { bytes, doubt: doubt.to_string() }
        }
        Err(e) => SaveOutcome::Refused(e.to_string()),
    }
}

/// Parses a saved file, which may be UTF-16 or have a byte order mark.
fn parse(content: &[u8]) -> Result<Node, ValidationError> {
    let refuse = |why| Err(FieldPath::Object.refuse(0, Reason::Form(why)));
    if content.len() > MAX_TEXT {
        return refuse("the JSON of a binary value can have at most 32 MiB");
    }
    if content.trim_ascii().is_empty() {
        return refuse("the file is empty; expected the JSON of a binary value");
    }
    json::read(&text_encoding::decode(content)?)
}

/// Returns true if `content` is neither text nor an attempt at JSON in another character set.
fn is_binary(content: &[u8]) -> bool {
    let begins_like_json = matches!(content.trim_ascii_start(), [b'{' | b'[', rest @ ..]
        if rest.first().is_some_and(|next| next.is_ascii_whitespace() || *next == b'"'));
    !begins_like_json && !text_encoding::decode(content).is_ok_and(|text| is_text(text.as_bytes()))
}

/// Returns true if `content`, which is not valid JSON, begins as the JSON of a binary value does.
fn is_broken_copy(content: &[u8], search: &Search<'_>) -> bool {
    let rest = content.strip_prefix(b"{\n  \"");
    let name = rest.and_then(|rest| rest.split(|&byte| byte == b'"').next());
    name.is_some_and(|name| {
        let first = MapMember::new(String::from_utf8_lossy(name), Node::new(Value::Null));
        let found = search(PatternQuery(&Node::new(Value::Map(vec![first]))));
        !matches!(found, Lookup::Plain | Lookup::Unknown)
    })
}

/// Returns true if `content` is laid out as a mount shows it, and so may come from another mount.
fn has_mount_layout(content: &[u8], node: &Node, values: Values) -> bool {
    let layout = json::indented(node);
    // The strings of gob are shown without Go's escapes for HTML.
    let mut escaped = String::new();
    if values == Values::All {
        go_json::push_escaped(&mut escaped, &String::from_utf8_lossy(content));
    }
    layout == content || layout == escaped.as_bytes()
}
