//! Matches a glob pattern against an entry: against the bytes of its key, or against its name.
//!
//! The name alone is not enough. In a series of keys with a text prefix and a binary suffix, the
//! suffix decides by chance whether a key is named as text or in hex. A character class must not be
//! tried on both: `[!a]*` would match the name `0x616c…` of the key `alice…`. The form of the
//! pattern and the start of the key then decide which of the two is matched.

use glob::Pattern;

use crate::bolt::text::is_text;
use crate::value::codec::hex;
use crate::value::name::{NameStyle, Parent};

/// A pattern for one component of a path.
pub struct KeyPattern {
    /// The pattern as typed, for names.
    name: Pattern,
    form: Form,
    style: NameStyle,
    /// With `%XX` resolved, for a key that is text: `?` is one character.
    text: Option<Pattern>,
    /// Likewise for any other key: `?` is one byte. Bytes are matched as Latin-1 characters.
    bytes: Option<Pattern>,
}

/// The kind of a pattern, by its spelling.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Form {
    /// Matches names only. Examples: `0x*`, and `*%~*`, whose `%` is not an escape.
    Name,
    /// Starts with `0x` and a whole byte: matches names, and the hex digits of any binary key.
    Hex,
    /// Has no class: matches names and the bytes of keys alike.
    Either,
    /// Only wildcards and hex digits, such as `*0[12]`: matches the name of a key that does not
    /// start with text, and the bytes of any other.
    Digits,
    /// Matches the bytes of keys only.
    Key,
}

impl Form {
    fn of(typed: &str) -> Form {
        let starts_with_byte = |digits: &str| {
            digits
                .get(..2)
                .map(str::to_ascii_lowercase)
                .and_then(hex::decode)
                .is_some()
        };
        let is_hex_or_wildcard = |c| matches!(c, '0'..='9' | 'a'..='f') || "*?[]!-".contains(c);
        match typed.strip_prefix("0x") {
            Some(digits) if starts_with_byte(digits) => Form::Hex,
            Some(_) => Form::Name,
            // The first rule that applies decides. A `%` that is no escape occurs only in a name.
            None if !typed.split('%').skip(1).all(starts_with_byte) => Form::Name,
            None if !typed.contains('[') => Form::Either,
            None if typed.chars().all(is_hex_or_wildcard) && !has_dash_outside_class(typed) => {
                Form::Digits
            }
            None => Form::Key,
        }
    }
}

impl KeyPattern {
    /// Parses `typed`, for names in `style`. Returns `None` if it has no wildcard, or is not a
    /// valid pattern.
    pub fn new(typed: &[u8], style: NameStyle) -> Option<KeyPattern> {
        let typed = str::from_utf8(typed).ok()?;
        if !typed.contains(['*', '?', '[']) {
            return None;
        }
        let unescaped = unescape(typed.as_bytes());
        let text = str::from_utf8(&unescaped).ok();
        // As bytes, `[é]` would match half of many other characters.
        let is_bytewise = typed
            .split('[')
            .skip(1)
            .all(|s| s.split(']').next().is_some_and(str::is_ascii));
        let bytes = is_bytewise.then(|| as_characters(&unescaped));
        Some(KeyPattern {
            name: Pattern::new(typed).ok()?,
            form: Form::of(typed),
            style,
            text: text.and_then(|text| Pattern::new(text).ok()),
            bytes: bytes.and_then(|bytes| Pattern::new(&bytes).ok()),
        })
    }

    /// Returns true if the pattern selects the entry `name`. `key` supplies the entry's key,
    /// and is called only if the name does not decide.
    pub fn matches(&self, name: &[u8], key: impl FnOnce() -> Option<Vec<u8>>) -> bool {
        let typed = self.name.as_str();
        if typed == "*" {
            return true;
        }
        let by_name = self.name.matches(&String::from_utf8_lossy(name));
        let name_is_unescaped = !name.starts_with(b"0x") && !name.contains(&b'%');
        if name_is_unescaped && !typed.contains('%') {
            return by_name;
        }
        key().map_or(by_name, |key| self.selects(name, &key, by_name))
    }

    /// Returns true if the pattern selects `key`. `by_name` is true if it matches `name`.
    fn selects(&self, name: &[u8], key: &[u8], by_name: bool) -> bool {
        let matches_hex = || !is_text(key) && self.name.matches(&format!("0x{}", hex::encode(key)));
        let has_negated_class = self.name.as_str().contains("[!");
        match self.form {
            Form::Name => by_name,
            Form::Hex => by_name || matches_hex(),
            Form::Either => by_name || self.matches_key(key),
            Form::Digits | Form::Key if self.has_suffix(name, key) => {
                by_name || (!has_negated_class && self.matches_key(key))
            }
            Form::Digits if !starts_with_text(key) => {
                // With a negated class, both the name and the bytes must match.
                by_name && (!has_negated_class || self.matches_key(key))
            }
            Form::Digits | Form::Key => self.matches_key(key),
        }
    }

    /// Returns true if `name` is more than a spelling of `key`, as `0x00ff.bak` is.
    fn has_suffix(&self, name: &[u8], key: &[u8]) -> bool {
        let is_name = |parent| self.style.encode(key, parent) == name;
        let is_spelling =
            name.starts_with(b"0x") || is_name(Parent::Other) || is_name(Parent::Root);
        self.style.is_derived(key) || !is_spelling
    }

    fn matches_key(&self, key: &[u8]) -> bool {
        match (&self.bytes, &self.text) {
            (Some(bytes), _) if !is_text(key) => bytes.matches(&as_characters(key)),
            (_, Some(text)) => text.matches(&String::from_utf8_lossy(key)),
            (_, None) => false,
        }
    }
}

fn starts_with_text(key: &[u8]) -> bool {
    key.utf8_chunks()
        .next()
        .and_then(|chunk| chunk.valid().chars().next())
        .is_some_and(|c| !c.is_control())
}

fn has_dash_outside_class(typed: &str) -> bool {
    typed
        .split(']')
        .filter_map(|part| part.split('[').next())
        .any(|part| part.contains('-'))
}

/// Replaces each `%XX` in a pattern by its byte, which never becomes a wildcard.
fn unescape(mut typed: &[u8]) -> Vec<u8> {
    let mut pattern = Vec::new();
    while let [first, rest @ ..] = typed {
        if *first == b'%'
            && let Some((digits, after)) = rest.split_at_checked(2)
            && let Some(decoded) = hex::decode(digits.to_ascii_lowercase())
        {
            match decoded[..] {
                [byte @ (b'*' | b'?' | b'[' | b']')] => pattern.extend([b'[', byte, b']']),
                _ => pattern.extend(decoded),
            }
            typed = after;
        } else {
            pattern.push(*first);
            typed = rest;
        }
    }
    pattern
}

fn as_characters(bytes: &[u8]) -> String {
    bytes.iter().copied().map(char::from).collect()
}
