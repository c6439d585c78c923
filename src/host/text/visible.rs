//! Makes text safe for a terminal. Bytes of a database, and text from another process, must not
//! move the cursor, change the title, or change the order of the text around them.

use std::borrow::Cow;
use std::fmt::Write as _;

/// Escapes control characters and invisible characters: `^[` for ESC, as `cat -v` writes it, and
/// `<U+202E>` outside ASCII. Line feeds and tabs are kept.
pub fn visible(text: &str) -> Cow<'_, str> {
    if is_plain_ascii(text) || !text.contains(needs_escape) {
        return Cow::Borrowed(text);
    }
    let mut shown = String::with_capacity(text.len() + 16);
    for c in text.chars() {
        match c {
            '\x7f' => shown.push_str("^?"),
            c if !needs_escape(c) => shown.push(c),
            c if c.is_ascii() => {
                shown.push('^');
                shown.push((c as u8 ^ 0x40) as char);
            }
            c => {
                // Writing to a String cannot fail.
                let _ = write!(shown, "<U+{:04X}>", u32::from(c));
            }
        }
    }
    Cow::Owned(shown)
}

/// Like [`visible`], but replaces line feeds and tabs by spaces.
pub fn line(text: &str) -> Cow<'_, str> {
    match visible(text) {
        shown if shown.contains(['\n', '\t']) => Cow::Owned(shown.replace(['\n', '\t'], " ")),
        shown => shown,
    }
}

/// Formats a key as [`line`] does.
pub fn key(key: &[u8]) -> String {
    line(&String::from_utf8_lossy(key)).into_owned()
}

/// Returns true if `text` has only printable ASCII and line feeds. There is no branch for each byte, so
/// that the compiler can use vector instructions.
pub fn is_plain_ascii(text: &str) -> bool {
    text.bytes().fold(true, |all, byte| all & ((0x20..0x7f).contains(&byte) | (byte == b'\n')))
}

fn needs_escape(c: char) -> bool {
    match c {
        '\n' | '\t' => false,
        c if c.is_ascii() => c.is_ascii_control(),
        c => c.is_control() || is_invisible(c),
    }
}

/// Returns true for Unicode's format characters (category Cf), its line and paragraph separators,
/// and characters that are not drawn. Two keys that differ only in one of these look the same.
fn is_invisible(c: char) -> bool {
    matches!(c,
        '\u{ad}' | '\u{34f}' | '\u{600}'..='\u{605}' | '\u{61c}' | '\u{6dd}' | '\u{70f}'
        | '\u{890}'..='\u{891}' | '\u{8e2}' | '\u{115f}'..='\u{1160}' | '\u{17b4}'..='\u{17b5}'
        | '\u{180b}'..='\u{180f}' | '\u{200b}'..='\u{200f}' | '\u{2028}'..='\u{202e}'
        | '\u{2060}'..='\u{206f}' | '\u{3164}' | '\u{feff}' | '\u{ffa0}' | '\u{fff0}'..='\u{fffb}'
        | '\u{110bd}' | '\u{110cd}' | '\u{13430}'..='\u{1343f}' | '\u{1bca0}'..='\u{1bca3}'
        | '\u{1d173}'..='\u{1d17a}' | '\u{e0000}'..='\u{e0fff}')
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn control_characters_are_escaped() {
        assert!(matches!(visible("a\tb\nü 🙂"), Cow::Borrowed(_)));
        assert_eq!(visible("\x1b[2J\r\0\x7f\u{9b}2J\x07"), "^[[2J^M^@^?<U+009B>2J^G");
        assert_eq!(visible("a\u{202e}cod.exe"), "a<U+202E>cod.exe");
        assert_eq!(line("a\nb\tc\u{2066}"), "a b c<U+2066>");
        for c in (0..=0x10_ffff).filter_map(char::from_u32) {
            let shown = visible(c.encode_utf8(&mut [0; 4])).into_owned();
            let needs_escape = |c: char| c.is_control() && c != '\n' && c != '\t';
            assert!(!shown.contains(needs_escape), "{c:?} is shown as {shown:?}");
        }
    }

    #[test]
    fn no_format_character_is_left() {
        // Bidirectional controls, joiners, separators, tags, and what is drawn as nothing.
        let unseen = "\u{61c}\u{200b}\u{200c}\u{200d}\u{200e}\u{200f}\u{2028}\u{2029}\
            \u{202a}\u{202b}\u{202c}\u{202d}\u{202e}\u{2060}\u{2066}\u{2067}\
            \u{2068}\u{2069}\u{feff}\u{ad}\u{e0041}\u{3164}";
        let shown = visible(unseen);
        assert!(shown.is_ascii(), "{shown}");
        assert_eq!(shown.matches("<U+").count(), unseen.chars().count());
    }
}
