//! Shortens values and paths for the summary, and makes them safe for a terminal.

use std::borrow::Cow;

use crate::host::text::plural::count;
use crate::host::text::visible::line;
use crate::value::codec::hex;
use crate::value::json::{JsonStyle, Separators, collapse};
use crate::value::text::is_text;

/// The number of characters that are shown of a value.
const MAX_VALUE: usize = 60;
/// The number of characters that are shown before the first difference of two long values.
const CONTEXT: usize = 20;
/// The number of characters that are shown of a path.
const MAX_PATH: usize = 200;
/// The length of the longest binary value that is shown in hex, in bytes.
const MAX_HEX: usize = 24;

/// Shortens a path or a note that is already safe for a terminal.
pub fn of_path(path: &str) -> Cow<'_, str> {
    match path.char_indices().nth(MAX_PATH) {
        Some((end, _)) => Cow::Owned(format!("{}…", &path[..end])),
        None => Cow::Borrowed(path),
    }
}

/// Returns a JSON text on one line.
pub fn compact(json: &[u8]) -> String {
    let compact = collapse(json, JsonStyle { separators: Separators::Compact, newline: false });
    String::from_utf8_lossy(compact.as_deref().unwrap_or(json.trim_ascii())).into_owned()
}

/// Returns a value that is no JSON: text as a JSON string, and other bytes as [`of_binary`] does.
pub fn of_stored(value: &[u8]) -> String {
    match std::str::from_utf8(value) {
        Ok(text) if is_text(value) => serde_json::Value::from(text).to_string(),
        _ => of_binary(value),
    }
}

/// Returns short bytes in hex, and the length of long ones.
pub fn of_binary(bytes: &[u8]) -> String {
    if bytes.len() <= MAX_HEX {
        format!("0x{}", hex::encode(bytes))
    } else {
        format!("({})", count(bytes.len() as u64, "byte"))
    }
}

/// Returns the start of a value.
pub fn of_value(text: &str) -> String {
    cut(text, 0)
}

/// Returns "old → new". Long values are cut so that their first difference is visible.
pub fn of_change(old: &str, new: &str) -> String {
    let common = old.chars().zip(new.chars()).take_while(|(a, b)| a == b).count();
    let is_long = [old, new].iter().any(|text| text.chars().nth(MAX_VALUE).is_some());
    let skipped = if is_long && common > MAX_VALUE - CONTEXT { common - CONTEXT } else { 0 };
    format!("{} → {}", cut(old, skipped), cut(new, skipped))
}

fn cut(text: &str, skipped: usize) -> String {
    let mut rest = text.chars().skip(skipped);
    let shown = escape(&String::from_iter(rest.by_ref().take(MAX_VALUE)));
    let before = if skipped > 0 { "…" } else { "" };
    let after = if rest.next().is_some() { "…" } else { "" };
    format!("{before}{shown}{after}")
}

/// Replaces the control characters and invisible characters of a JSON text by JSON's escapes.
pub fn escape(text: &str) -> String {
    let mut escaped = String::new();
    for c in text.chars() {
        if matches!(line(c.encode_utf8(&mut [0; 4])), Cow::Borrowed(_)) {
            escaped.push(c);
            continue;
        }
        for unit in c.encode_utf16(&mut [0; 2]) {
            escaped.push_str(&format!("\\u{unit:04x}"));
        }
    }
    escaped
}
