//! Recognises JSON texts that differ only in the escapes in their strings.
//!
//! Go writes `<`, `>` and `&` as `\u003c` and so on; `jq` writes them as they are. A program that
//! reads the JSON sees no difference, but the bytes differ.

use super::difference::common_prefix_len;

/// A unit of JSON text in which escapes are resolved.
#[derive(PartialEq, Eq)]
enum Unit {
    /// A quote, or a byte outside of strings.
    Outside(u8),
    /// A UTF-16 code unit of a string, which is what an escape of JSON stands for.
    Inside(u16),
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

fn units(text: &str) -> impl Iterator<Item = Unit> {
    let mut units = text.encode_utf16();
    let mut in_string = false;
    std::iter::from_fn(move || {
        let unit = units.next()?;
        if unit == u16::from(b'"') {
            in_string = !in_string;
            return Some(Unit::Outside(b'"'));
        }
        if !in_string {
            return Some(Unit::Outside(u8::try_from(unit).unwrap_or(u8::MAX)));
        }
        if unit != u16::from(b'\\') {
            return Some(Unit::Inside(unit));
        }
        let escaped = match u8::try_from(units.next()?).ok()? {
            b'b' => 0x08,
            b'f' => 0x0c,
            b'n' => 0x0a,
            b'r' => 0x0d,
            b't' => 0x09,
            b'u' => {
                let digits = [units.next()?, units.next()?, units.next()?, units.next()?];
                String::from_utf16(&digits)
                    .ok()
                    .and_then(|digits| u16::from_str_radix(&digits, 16).ok())?
            }
            byte => u16::from(byte),
        };
        Some(Unit::Inside(escaped))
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
    }

    #[test]
    fn malformed_input_does_not_panic() {
        for text in ["\"\\", "\"\\u12", "\"\\u+123\"", "\\\"", "é\\", ""] {
            check(text, "\"\\u0041\"");
        }
    }
}
