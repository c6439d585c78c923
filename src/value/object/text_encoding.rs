//! Decodes a saved file as UTF-8 or UTF-16.

use std::borrow::Cow;

use super::{FieldPath, Reason, ValidationError};

/// Decodes `content` as UTF-8, or as the UTF-16 that Notepad and PowerShell write, with or without
/// a byte order mark. Every object starts with an ASCII character, so two bytes identify the
/// encoding.
///
/// # Errors
/// The content is neither UTF-8 nor UTF-16.
pub fn decode(content: &[u8]) -> Result<Cow<'_, str>, ValidationError> {
    let decode_utf16 = |read: fn([u8; 2]) -> u16, bytes: &[u8]| -> Option<Cow<'static, str>> {
        let (pairs, rest) = bytes.as_chunks();
        let text: Result<String, _> =
            char::decode_utf16(pairs.iter().map(|&pair| read(pair))).collect();
        if rest.is_empty() { text.ok().map(Cow::Owned) } else { None }
    };
    let text = match content {
        [0xef, 0xbb, 0xbf, rest @ ..] => std::str::from_utf8(rest).ok().map(Cow::Borrowed),
        [0xff, 0xfe, rest @ ..] => decode_utf16(u16::from_le_bytes, rest),
        [0xfe, 0xff, rest @ ..] => decode_utf16(u16::from_be_bytes, rest),
        [first, 0, ..] if first.is_ascii_graphic() => decode_utf16(u16::from_le_bytes, content),
        [0, first, ..] if first.is_ascii_graphic() => decode_utf16(u16::from_be_bytes, content),
        _ => std::str::from_utf8(content).ok().map(Cow::Borrowed),
    };
    text.ok_or_else(|| FieldPath::Object.refuse(first_invalid_line(content), Reason::NotText))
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
    fn every_encoding_gives_the_same_text() {
        let text = "kind: Größe\r\na: 😀\n";
        let units: Vec<u16> = text.encode_utf16().collect();
        let little: Vec<u8> = units.iter().flat_map(|unit| unit.to_le_bytes()).collect();
        let big: Vec<u8> = units.iter().flat_map(|unit| unit.to_be_bytes()).collect();
        let contents: [(&[u8], &[u8]); 6] = [
            (b"", text.as_bytes()),
            (b"\xef\xbb\xbf", text.as_bytes()),
            (b"", &little),
            (b"\xff\xfe", &little),
            (b"", &big),
            (b"\xfe\xff", &big),
        ];
        for (mark, content) in contents {
            assert_eq!(decode(&[mark, content].concat()).unwrap(), text, "{mark:?}");
        }
        assert_eq!(decode(b"").unwrap(), "");
    }

    #[test]
    fn invalid_text_is_rejected_with_its_line() {
        let error = decode(b"a: b\nc: \xe4\n").unwrap_err();
        assert_eq!((error.line, error.reason), (2, Reason::NotText));
        assert!(decode(b"\xff\xfea").is_err());
    }
}
