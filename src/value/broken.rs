//! Explains the syntax error in invalid JSON.

use std::str;

use serde::de::IgnoredAny;
use serde_json::error::Category;

/// Typographic quotes, which word processors insert and JSON does not allow.
const TYPOGRAPHIC_QUOTES: [char; 8] = ['“', '”', '„', '‟', '‘', '’', '«', '»'];

/// Returns the line and the cause of the first syntax error; `None` for valid JSON.
pub fn describe_syntax_error(text: &[u8]) -> Option<String> {
    if let Err(e) = str::from_utf8(text) {
        let before = text.get(..e.valid_up_to()).unwrap_or(text);
        let line = 1 + before.iter().filter(|&&byte| byte == b'\n').count();
        return Some(format!("line {line} has a letter that is not UTF-8"));
    }
    let e = serde_json::from_slice::<IgnoredAny>(text).err()?;
    if e.classify() == Category::Eof {
        return Some(format!("line {}: a bracket or quote is not closed", e.line()));
    }
    let message = e.to_string();
    let message = message.rsplit_once(" at line ").map_or(&*message, |(cause, _)| cause);
    let (before, rest) = text.split_at(error_offset(text, &e).min(text.len()));
    let next = str::from_utf8(rest).ok().and_then(|rest| rest.chars().next());
    let cause = match next {
        Some(close @ ('}' | ']')) if before.trim_ascii_end().ends_with(b",") => {
            format!("there is a comma before {close}")
        }
        Some(quote) if TYPOGRAPHIC_QUOTES.contains(&quote) => {
            format!("{quote} is no quote of JSON, which is \"")
        }
        _ => message.to_owned(),
    };
    Some(format!("line {}: {cause}", e.line()))
}

/// Returns the byte offset of the error.
fn error_offset(text: &[u8], e: &serde_json::Error) -> usize {
    let line_start: usize = text
        .split_inclusive(|&byte| byte == b'\n')
        .take(e.line().saturating_sub(1))
        .map(<[u8]>::len)
        .sum();
    line_start + e.column().saturating_sub(1)
}

#[cfg(test)]
mod tests {
    use super::describe_syntax_error;

    // Proves V6.
    #[test]
    fn line_and_cause_are_named() {
        for (text, wanted) in [
            ("{\"a\": 1\n \"b\": 2}", "line 2: expected `,` or `}`"),
            ("{\n  \"a\": 1,\n}", "line 3: there is a comma before }"),
            ("[1,]", "line 1: there is a comma before ]"),
            ("{\n“a”: 1}", "line 2: “ is no quote of JSON, which is \""),
            ("{\n  \"a\": “b”}", "line 2: “ is no quote of JSON, which is \""),
            ("{\n  a: 1}", "line 2: key must be a string"),
            ("{\"a\":\n [1, 2", "line 2: a bracket or quote is not closed"),
            ("[1]\nx", "line 2: trailing characters"),
        ] {
            assert_eq!(describe_syntax_error(text.as_bytes()).as_deref(), Some(wanted), "{text}");
        }
        let latin = b"[1,\n\"Gr\xfc\xdfe\"]";
        let wanted = "line 2 has a letter that is not UTF-8";
        assert_eq!(describe_syntax_error(latin).as_deref(), Some(wanted));
        assert_eq!(describe_syntax_error(b"{\"a\": [1, null]}"), None);
    }
}
