//! Parses the escapes of JSON, and recognises texts that differ only in them.
//!
//! Go writes `<`, `>` and `&` as `\u003c` and so on; `jq` writes them as they are. A program that
//! reads the JSON sees no difference, but the bytes differ.

use std::ops::Range;

use super::difference::common_prefix_len;

/// An escape in a JSON string.
pub struct Escape {
    /// The code point. JSON allows a lone surrogate, which is no `char`.
    pub code_point: u32,
    /// The length of the escape in bytes. A surrogate pair counts as one escape.
    pub len: usize,
}

/// Parses the escape at the start of `text`.
pub fn parse(text: &[u8]) -> Option<Escape> {
    let byte = match *text.strip_prefix(b"\\")?.first()? {
        byte @ (b'"' | b'\\' | b'/') => byte,
        b'b' => 0x08,
        b'f' => 0x0c,
        b'n' => b'\n',
        b'r' => b'\r',
        b't' => b'\t',
        _ => return parse_unicode(text),
    };
    Some(Escape { code_point: byte.into(), len: 2 })
}

/// Parses `\uXXXX`, or a surrogate pair of two such escapes.
fn parse_unicode(text: &[u8]) -> Option<Escape> {
    const UNIT_LEN: usize = r"\u0000".len();
    const HIGH_SURROGATES: Range<u16> = 0xd800..0xdc00;
    let unit_at = |at: usize| {
        let digits = text.get(at..at + UNIT_LEN)?.strip_prefix(br"\u")?;
        digits.iter().try_fold(0, |unit: u16, &digit| {
            Some(unit << 4 | char::from(digit).to_digit(16)? as u16)
        })
    };
    let first = unit_at(0)?;
    if HIGH_SURROGATES.contains(&first)
        && let Some(second) = unit_at(UNIT_LEN)
        && let Some(Ok(c)) = char::decode_utf16([first, second]).next()
    {
        return Some(Escape { code_point: c.into(), len: 2 * UNIT_LEN });
    }
    Some(Escape { code_point: first.into(), len: UNIT_LEN })
}

/// A unit of JSON text in which escapes are resolved.
#[derive(PartialEq, Eq)]
enum Unit {
    /// A character, whether it was escaped or not.
    CodePoint(u32),
    /// The quote that starts or ends a string.
    Quote,
}

/// Returns true if the JSON texts `a` and `b` differ, but only in the escapes in their strings.
///
/// The result has no meaning for texts that are not JSON.
pub fn are_only_difference(a: &[u8], b: &[u8]) -> bool {
    /// The length of `\u003c`.
    const MAX_ESCAPE_LEN: usize = 6;
    // The first byte that differs must belong to an escape in one of the texts.
    let start = (common_prefix_len(a, b) + 1).saturating_sub(MAX_ESCAPE_LEN);
    let has_escape =
        |text: &[u8]| text.iter().skip(start).take(MAX_ESCAPE_LEN).any(|&byte| byte == b'\\');
    if a == b || !(has_escape(a) || has_escape(b)) {
        return false;
    }
    let (Ok(a), Ok(b)) = (std::str::from_utf8(a), std::str::from_utf8(b)) else {
        return false;
    };
    units(a).eq(units(b))
}

fn units(mut text: &str) -> impl Iterator<Item = Unit> {
    std::iter::from_fn(move || {
        let c = text.chars().next()?;
        let (unit, len) = match parse(text.as_bytes()) {
            Some(escape) => (Unit::CodePoint(escape.code_point), escape.len),
            None if c == '"' => (Unit::Quote, 1),
            None => (Unit::CodePoint(c.into()), c.len_utf8()),
        };
        text = &text[len..];
        Some(unit)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(a: &str, b: &str) -> bool {
        let result = are_only_difference(a.as_bytes(), b.as_bytes());
        assert_eq!(result, are_only_difference(b.as_bytes(), a.as_bytes()));
        result
    }

    #[test]
    fn each_way_to_write_a_character_is_the_same() {
        assert!(check(r#"["\u003c\u003E\u0026"]"#, r#"["<>&"]"#));
        assert!(check(r#"{"\u0061":"\/\n"}"#, r#"{"a":"/\u000a"}"#));
        assert!(check(r#"["\ud83d\ude00 \u00e9"]"#, r#"["😀 é"]"#));
        assert!(check(r#"["\u0022\\"]"#, r#"["\"\u005c"]"#));
    }

    #[test]
    fn anything_else_is_another_change() {
        assert!(!check(r#"["\u003c"]"#, r#"["\u003c"]"#), "no change");
        assert!(!check(r#"["\u003c"]"#, r#"[">"]"#));
        assert!(!check(r#"["\u003c",1]"#, r#"["<",2]"#));
        assert!(!check(r#"["\u003c"]"#, r#"["<",1]"#));
        assert!(!check(r#"["\\u003c"]"#, r#"["<"]"#));
        assert!(!check(r#"["\u0022,\u0022"]"#, r#"["",""]"#));
        assert!(!check(r#"["\ud83d"]"#, r#"["\ud83e"]"#), "lone surrogates");
        assert!(!check(r#"["\ud83d"]"#, r#"["\ufffd"]"#));
    }

    #[test]
    fn malformed_input_does_not_panic() {
        for text in ["\"\\", "\"\\u12", "\"\\u+123\"", "\\\"", "é\\", ""] {
            check(text, "\"\\u0041\"");
        }
    }
}
