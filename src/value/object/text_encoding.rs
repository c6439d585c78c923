//! Decodes a saved file as UTF-8 or UTF-16.

use std::borrow::Cow;

use super::{FieldPath, Reason, ValidationError};
use crate::value::encoding;

/// Decodes `content` as UTF-8, or as the UTF-16 with a byte order mark that Notepad and PowerShell
/// write.
pub fn decode(content: &[u8]) -> Result<Cow<'_, str>, ValidationError> {
    // UTF-16 without a mark is often valid UTF-8, with a zero byte beside each letter.
    if encoding::utf16_without_mark(content).is_some() {
        return Err(missing_mark());
    }
    encoding::decode(content)
        .ok_or_else(|| FieldPath::Object.refuse(first_invalid_line(content), Reason::NotText))
}

/// Returns the refusal of UTF-16 without a byte order mark.
pub fn missing_mark() -> ValidationError {
    FieldPath::Object.refuse(0, Reason::NoByteOrderMark)
}

/// Returns the line of the first byte that is not valid UTF-8.
fn first_invalid_line(content: &[u8]) -> usize {
    let end = match std::str::from_utf8(content) {
        Ok(_) => return 0,
        Err(e) => e.valid_up_to(),
    };
    let before = content.get(..end).unwrap_or_default();
    before.iter().filter(|&&byte| byte == b'\n').count() + 1
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn utf16_needs_a_byte_order_mark() {
        let text = "kind: Größe\r\na: 😀\n";
        let units: Vec<u16> = text.encode_utf16().collect();
        let little: Vec<u8> = units.iter().flat_map(|unit| unit.to_le_bytes()).collect();
        let big: Vec<u8> = units.iter().flat_map(|unit| unit.to_be_bytes()).collect();
        let contents: [(&[u8], &[u8]); 4] = [
            (b"", text.as_bytes()),
            (b"\xef\xbb\xbf", text.as_bytes()),
            (b"\xff\xfe", &little),
            (b"\xfe\xff", &big),
        ];
        for (mark, content) in contents {
            assert_eq!(decode(&[mark, content].concat()).unwrap(), text, "{mark:?}");
        }
        assert_eq!([decode(&little), decode(&big)], [Err(missing_mark()), Err(missing_mark())]);
        assert_eq!(decode(b"").unwrap(), "");
    }

    #[test]
    fn invalid_text_is_rejected_with_its_line() {
        let error = decode(b"a: b\nc: \xe4\n").unwrap_err();
        assert_eq!((error.line, error.reason), (2, Reason::NotText));
        assert!(decode(b"\xff\xfea").is_err());
    }
}
