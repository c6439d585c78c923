//! Matches a glob pattern against the name of an entry, and against the bytes of its key.
//!
//! The name alone is not enough. In a series of keys with a text prefix and a binary suffix, the
//! suffix decides by chance whether a key is named as text or in hex.

use glob::Pattern;

use crate::bolt::text::is_text;
use crate::codec::hex;

/// A pattern for one component of a path.
pub struct KeyPattern {
    /// The pattern as typed, for names.
    name: Pattern,
    key: KeyForm,
}

/// The form of a key that a pattern is matched against.
enum KeyForm {
    /// None: the pattern is about names, such as `0x*`.
    NameOnly,
    /// The hex digits of a binary key, for a pattern that starts with `0x` and a whole byte.
    Hex,
    /// The key itself, for a pattern whose `%XX` escapes are resolved.
    Unescaped {
        /// For a key that is text: `?` is one character.
        text: Option<Pattern>,
        /// For any other key: `?` is one byte. Each byte is the character with its number.
        bytes: Option<Pattern>,
    },
}

impl KeyPattern {
    /// Parses `typed`. Returns `None` if it has no wildcard, or is not a valid pattern.
    pub fn new(typed: &[u8]) -> Option<KeyPattern> {
        let typed = str::from_utf8(typed).ok()?;
        if !typed.contains(['*', '?', '[']) {
            return None;
        }
        let key = match typed.strip_prefix("0x") {
            Some(digits) if digits.get(..2).and_then(hex::decode).is_some() => KeyForm::Hex,
            Some(_) => KeyForm::NameOnly,
            None => {
                let unescaped = unescape(typed.as_bytes());
                let text = str::from_utf8(&unescaped).ok();
                // As bytes, `[é]` would match half of many other characters.
                let mut classes = typed.split('[').skip(1);
                let is_bytewise = classes.all(|s| s.split(']').next().is_some_and(str::is_ascii));
                let bytes = is_bytewise.then(|| as_characters(&unescaped));
                KeyForm::Unescaped {
                    text: text.and_then(|text| Pattern::new(text).ok()),
                    bytes: bytes.and_then(|bytes| Pattern::new(&bytes).ok()),
                }
            }
        };
        let name = Pattern::new(typed).ok()?;
        Some(KeyPattern { name, key })
    }

    /// Returns true if the pattern matches `name`, or the bytes that `key` returns.
    pub fn matches(&self, name: &[u8], key: impl FnOnce() -> Option<Vec<u8>>) -> bool {
        if self.name.as_str() == "*" || self.name.matches(&String::from_utf8_lossy(name)) {
            return true;
        }
        let is_own_key = !name.starts_with(b"0x") && !name.contains(&b'%');
        if is_own_key && !self.name.as_str().contains('%') {
            return false;
        }
        let Some(key) = key() else {
            return false;
        };
        let is_match = |pattern: &Option<Pattern>, key: &str| {
            pattern.as_ref().is_some_and(|pattern| pattern.matches(key))
        };
        match &self.key {
            KeyForm::NameOnly => false,
            KeyForm::Hex => {
                !is_text(&key) && self.name.matches(&format!("0x{}", hex::encode(&key)))
            }
            KeyForm::Unescaped { text, .. } if is_text(&key) => {
                is_match(text, &String::from_utf8_lossy(&key))
            }
            KeyForm::Unescaped { bytes, .. } => is_match(bytes, &as_characters(&key)),
        }
    }
}

/// Replaces each `%XX` in a pattern by its byte, which never becomes a wildcard.
fn unescape(mut typed: &[u8]) -> Vec<u8> {
    let mut pattern = Vec::new();
    while let [first, rest @ ..] = typed {
        let digits = rest.get(..2).filter(|_| *first == b'%');
        let escaped = digits.and_then(|digits| hex::decode(digits.to_ascii_lowercase()));
        match escaped.as_deref() {
            Some(&[byte @ (b'*' | b'?' | b'[' | b']')]) => pattern.extend([b'[', byte, b']']),
            Some(byte) => pattern.extend(byte),
            None => pattern.push(*first),
        }
        let skipped = if escaped.is_some() { 2 } else { 0 };
        typed = rest.get(skipped..).unwrap_or_default();
    }
    pattern
}

fn as_characters(bytes: &[u8]) -> String {
    bytes.iter().copied().map(char::from).collect()
}
