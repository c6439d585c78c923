//! The values of `--format` and `--parse-format`, as the `bbolt` program defines them.

use clap::ValueEnum;
use sha2::{Digest, Sha256};

use crate::value::codec::hex;

/// The notation of a printed key or value.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum OutputFormat {
    /// Printable text as it is, and anything else in hex.
    Auto,
    /// A quoted string of Go.
    AsciiEncoded,
    /// Hex digits.
    Hex,
    /// The stored bytes.
    Bytes,
    /// Only the length and the SHA-256.
    Redacted,
}

/// The notation of a typed key.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum ParseFormat {
    /// The bytes as they are typed.
    AsciiEncoded,
    /// Hex digits.
    Hex,
}

impl OutputFormat {
    /// Returns `bytes` in this notation.
    pub fn apply(self, bytes: Vec<u8>) -> Vec<u8> {
        let is_text = || str::from_utf8(&bytes).is_ok_and(|text| text.chars().all(is_printable));
        match self {
            OutputFormat::Bytes => bytes,
            OutputFormat::Auto if is_text() => bytes,
            OutputFormat::Auto | OutputFormat::Hex => hex::encode(&bytes).into(),
            OutputFormat::AsciiEncoded => quote(&bytes).into(),
            OutputFormat::Redacted => {
                let hash = hex::encode(&Sha256::digest(&bytes));
                format!("<redacted len:{} sha256:{hash}>", bytes.len()).into()
            }
        }
    }
}

impl ParseFormat {
    /// Returns the key that `typed` spells; `None` if it is empty or not in this notation.
    pub fn parse(self, typed: &[u8]) -> Option<Vec<u8>> {
        let key = match self {
            ParseFormat::AsciiEncoded => typed.to_vec(),
            ParseFormat::Hex => hex::decode(typed.to_ascii_lowercase())?,
        };
        (!key.is_empty()).then_some(key)
    }
}

/// Returns the result of Go's `unicode.IsPrint`.
fn is_printable(c: char) -> bool {
    if c.is_ascii() {
        return !c.is_ascii_control();
    }
    // After the first character of a string, Rust escapes the same Unicode categories.
    String::from_iter([' ', c]).escape_debug().nth(1) == Some(c)
}

/// Returns the result of Go's `strconv.Quote`.
fn quote(bytes: &[u8]) -> String {
    let mut quoted = String::from('"');
    for chunk in bytes.utf8_chunks() {
        for c in chunk.valid().chars() {
            let code = u32::from(c);
            match c {
                '"' | '\\' => quoted.extend(['\\', c]),
                '\x07'..='\r' => quoted.extend(['\\', char::from(b"abtnvfr"[code as usize - 7])]),
                _ if is_printable(c) => quoted.push(c),
                '\0'..='\x7f' => quoted.push_str(&format!("\\x{code:02x}")),
                '\u{80}'..='\u{ffff}' => quoted.push_str(&format!("\\u{code:04x}")),
                _ => quoted.push_str(&format!("\\U{code:08x}")),
            }
        }
        quoted.extend(chunk.invalid().iter().map(|byte| format!("\\x{byte:02x}")));
    }
    quoted + "\""
}
