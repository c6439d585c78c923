//! The text that a file holds, in whatever encoding an editor has saved it.

use std::borrow::Cow;

use super::validation_error::{FieldPath, Reason, ValidationError};

/// The text of `content`: UTF-8, or UTF-16 as Notepad and PowerShell write it, with or without a
/// mark of byte order. No object starts with another sign than one of ASCII, so two bytes tell.
///
/// # Errors
/// It is neither.
pub fn of(content: &[u8]) -> Result<Cow<'_, str>, ValidationError> {
    let units = |read: fn([u8; 2]) -> u16, bytes: &[u8]| -> Option<Cow<'static, str>> {
        let (pairs, rest) = bytes.as_chunks();
        let text = char::decode_utf16(pairs.iter().map(|&pair| read(pair)));
        let text: Result<String, _> = text.collect();
        text.ok().filter(|_| rest.is_empty()).map(Cow::Owned)
    };
    let text = match content {
        [0xef, 0xbb, 0xbf, rest @ ..] => std::str::from_utf8(rest).ok().map(Cow::Borrowed),
        [0xff, 0xfe, rest @ ..] => units(u16::from_le_bytes, rest),
        [0xfe, 0xff, rest @ ..] => units(u16::from_be_bytes, rest),
        [first, 0, ..] if first.is_ascii_graphic() => units(u16::from_le_bytes, content),
        [0, first, ..] if first.is_ascii_graphic() => units(u16::from_be_bytes, content),
        _ => std::str::from_utf8(content).ok().map(Cow::Borrowed),
    };
    text.ok_or_else(|| FieldPath::Object.refuse(bad_line(content), Reason::NotText))
}

/// The line of the first byte that is not UTF-8.
fn bad_line(content: &[u8]) -> usize {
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
            assert_eq!(of(&[mark, content].concat()).unwrap(), text, "{mark:?}");
        }
        assert_eq!(of(b"").unwrap(), "");
    }

    #[test]
    fn what_is_no_text_is_refused_with_its_line() {
        let refusal = of(b"a: b\nc: \xe4\n").unwrap_err();
        assert_eq!((refusal.line, refusal.reason), (2, Reason::NotText));
        assert!(of(b"\xff\xfea").is_err());
    }
}
