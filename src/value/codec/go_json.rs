//! The escapes that Go's `encoding/json` writes in addition to those that JSON requires.

use std::fmt::Write;

/// Appends valid JSON to `out`, with `<`, `>`, `&`, U+2028 and U+2029 escaped as Go's
/// `json.HTMLEscape` does. These characters can occur only inside strings.
pub fn push_escaped(out: &mut String, json: &str) {
    for c in json.chars() {
        match c {
            '<' | '>' | '&' | '\u{2028}' | '\u{2029}' => {
                // Writing to a String cannot fail.
                let _ = write!(out, "\\u{:04x}", u32::from(c));
            }
            c => out.push(c),
        }
    }
}
