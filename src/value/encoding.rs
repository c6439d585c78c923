//! Detects and converts text as Notepad and PowerShell save it: UTF-16, byte order marks and CRLF
//! line endings.

use std::borrow::Cow;

use encoding_rs::{Encoding, UTF_8, UTF_16BE, UTF_16LE};

/// Decodes `content` as its byte order mark says, and as UTF-8 if it has none. The result lacks the
/// mark. Returns `None` if any byte is malformed.
pub fn decode(content: &[u8]) -> Option<Cow<'_, str>> {
    let (encoding, mark_len) = Encoding::for_bom(content).unwrap_or((UTF_8, 0));
    encoding.decode_without_bom_handling_and_without_replacement(&content[mark_len..])
}

/// Converts text that starts with a byte order mark to UTF-8 without one. Returns `None` if
/// `content` has no such mark, or is binary.
pub fn to_plain_utf8(content: &[u8]) -> Option<Vec<u8>> {
    Encoding::for_bom(content)?;
    let text = decode(content)?.into_owned().into_bytes();
    is_text(&text).then_some(text)
}

/// Returns the text of `content`, if that is UTF-16 without a byte order mark, and starts with ASCII.
///
/// Such content can also be binary: `41 00` is both `A` and the number 65. So the result may only decide
/// on a refusal, and must never be stored.
pub fn utf16_without_mark(content: &[u8]) -> Option<Cow<'_, str>> {
    let encoding = match content {
        [1..0x80, 0, ..] => UTF_16LE,
        [0, 1..0x80, ..] => UTF_16BE,
        _ => return None,
    };
    let text = encoding.decode_without_bom_handling_and_without_replacement(content)?;
    is_text(text.as_bytes()).then_some(text)
}

/// Converts `content` to LF line endings, if all its lines end in CRLF and the text `previous` uses
/// LF.
pub fn with_line_feeds(content: &[u8], previous: &[u8]) -> Option<Vec<u8>> {
    let count = |wanted: u8| content.iter().filter(|&&byte| byte == wanted).count();
    if previous.contains(&b'\r')
        || !previous.contains(&b'\n')
        || !content.contains(&b'\r')
        || !is_text(previous)
        || !is_text(content)
    {
        return None;
    }
    let crlf_count = content.windows(2).filter(|pair| pair == b"\r\n").count();
    let is_all_crlf = crlf_count == count(b'\n') && crlf_count == count(b'\r');
    is_all_crlf.then(|| content.iter().copied().filter(|&byte| byte != b'\r').collect())
}

/// Returns true for UTF-8 without control characters other than tab, LF and CR.
pub fn is_text(bytes: &[u8]) -> bool {
    const CHUNK_LEN: usize = 128;
    // Skips printable ASCII. Without a branch in a chunk, the loop is vectorized.
    let is_plain = |byte: u8| matches!(byte, b' '..=b'~') | (byte == b'\n');
    let is_all_plain = |chunk: &[u8]| chunk.iter().fold(true, |all, &byte| all & is_plain(byte));
    let Some(index) = bytes.chunks(CHUNK_LEN).position(|chunk| !is_all_plain(chunk)) else {
        return true;
    };
    std::str::from_utf8(&bytes[index * CHUNK_LEN..])
        .is_ok_and(|text| !text.chars().any(|c| c.is_control() && !matches!(c, '\t' | '\n' | '\r')))
}

/// Returns true if `bytes` are printable ASCII without quotes and backslashes, which no format
/// escapes in a string. Most names and strings pass, and can then be copied as a whole.
#[inline]
pub fn needs_no_escape(bytes: &[u8]) -> bool {
    let is_plain = |byte| matches!(byte, b' '..=b'~') & !matches!(byte, b'"' | b'\'' | b'\\');
    // Without a branch, the loop is vectorized.
    bytes.iter().fold(true, |all, &byte| all & is_plain(byte))
}

/// Returns true if `content` is text that starts with a byte order mark.
pub fn is_marked(content: &[u8]) -> bool {
    to_plain_utf8(content).is_some_and(|text| !text.is_empty())
}

/// Returns true if `content` may be text in a legacy code page, such as Latin-1. Binary values can
/// match too.
pub fn is_of_code_page(content: &[u8]) -> bool {
    let is_letter = |byte: &u8| !byte.is_ascii_control() || matches!(byte, b'\t' | b'\n' | b'\r');
    std::str::from_utf8(content).is_err() && content.iter().all(is_letter)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn utf16_le(text: &str) -> Vec<u8> {
        let units = text.encode_utf16().flat_map(u16::to_le_bytes);
        [0xff, 0xfe].into_iter().chain(units).collect()
    }

    // Proves V15.
    #[test]
    fn marked_text_becomes_plain() {
        for text in ["", "a\r\n", "é😀\n", "{\"a\": 1}"] {
            let little = utf16_le(text);
            let big: Vec<u8> = little.chunks(2).flat_map(|unit| [unit[1], unit[0]]).collect();
            for content in [little, big, format!("\u{feff}{text}").into_bytes()] {
                assert_eq!(
                    to_plain_utf8(&content).as_deref(),
                    Some(text.as_bytes()),
                    "{content:?}"
                );
            }
            assert_eq!(to_plain_utf8(text.as_bytes()), None);
        }
        let no_text: [&[u8]; 4] =
            [b"\xff\xfea", b"\xff\xfe\0\xd8", b"\xff\xfe\0\0", b"\xef\xbb\xbf\0"];
        for content in no_text {
            assert_eq!(to_plain_utf8(content), None, "{content:?}");
        }
    }

    // Proves V15.
    #[test]
    fn line_endings_follow_the_previous_value() {
        let kept = |content: &str, previous: &str| {
            let text = with_line_feeds(content.as_bytes(), previous.as_bytes());
            text.map(|text| String::from_utf8(text).unwrap())
        };
        assert_eq!(kept("a\r\nb\r\n", "x\n").as_deref(), Some("a\nb\n"));
        assert_eq!(kept("a\r\nb", "x\ny").as_deref(), Some("a\nb"));
        for (content, previous) in [
            ("a\nb\n", "x\n"),
            ("a\r\nb\n", "x\n"),
            ("a\r\n\r", "x\n"),
            ("a\r\n", "x\r\n"),
            ("a\r\n", "x"),
            ("\0\r\n", "x\n"),
        ] {
            assert_eq!(kept(content, previous), None, "{content:?} {previous:?}");
        }
    }

    #[test]
    fn other_encodings_are_detected() {
        assert!(is_marked(&utf16_le("a")) && is_marked(b"\xef\xbb\xbfa"));
        for content in [&b""[..], b"a", b"\xff\xfe", b"\xff\xfe\0\0"] {
            assert!(!is_marked(content), "{content:?}");
        }
        assert!(is_of_code_page(b"Gr\xfc\xdfe\r\n"));
        for content in [&b""[..], b"a", "Grüße".as_bytes(), b"\x01\xff"] {
            assert!(!is_of_code_page(content), "{content:?}");
        }
    }
}
