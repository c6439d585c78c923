//! The old and the new value of a change, as they are sent to the command that shows them.

use std::borrow::Cow;
use std::io::{self, Read};

use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

/// The longest value that is sent, in bytes. A longer one is sent as its length and hash.
const LARGEST_SENT: usize = 4 << 20;

/// The number of hex digits in a SHA-256.
const SHA256_HEX_LEN: usize = 64;

/// The old or the new value of a change.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ChangeValue<'a> {
    /// The whole value.
    Whole(Cow<'a, [u8]>),
    /// A value that is too long to be shown.
    Long {
        /// The value's length in bytes.
        len: u64,
        /// The value's SHA-256, in hex.
        sha256: String,
    },
}

/// The announcement of a [`ChangeValue`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(untagged)]
#[allow(missing_docs)] // The fields are those of `ChangeValue`.
pub enum ValueHeader {
    /// This many bytes follow.
    Whole { sent: usize },
    /// Nothing follows.
    Long { len: u64, sha256: String },
}

impl<'a> ChangeValue<'a> {
    /// Wraps `value`, or hashes it if it is too long to send.
    pub fn of(value: &'a [u8]) -> ChangeValue<'a> {
        if value.len() <= LARGEST_SENT {
            return ChangeValue::Whole(Cow::Borrowed(value));
        }
        ChangeValue::Long {
            len: value.len() as u64,
            sha256: sha256(value),
        }
    }

    /// Returns the header that is sent before the value.
    pub fn header(&self) -> ValueHeader {
        match self {
            ChangeValue::Whole(bytes) => ValueHeader::Whole { sent: bytes.len() },
            ChangeValue::Long { len, sha256 } => ValueHeader::Long {
                len: *len,
                sha256: sha256.clone(),
            },
        }
    }

    /// Reads the value that follows `header` in `reader`. Neither is trusted.
    ///
    /// # Errors
    /// A read error, or `InvalidData` for a malformed header.
    pub fn read(header: ValueHeader, reader: &mut impl Read) -> io::Result<ChangeValue<'static>> {
        match header {
            ValueHeader::Whole { sent } if sent <= LARGEST_SENT => {
                let mut bytes = Vec::new();
                if reader.take(sent as u64).read_to_end(&mut bytes)? < sent {
                    return Err(io::ErrorKind::UnexpectedEof.into());
                }
                Ok(ChangeValue::Whole(Cow::Owned(bytes)))
            }
            ValueHeader::Long { len, sha256 } if is_sha256(&sha256) => {
                Ok(ChangeValue::Long { len, sha256 })
            }
            _ => Err(io::ErrorKind::InvalidData.into()),
        }
    }

    /// Returns the length in bytes.
    pub fn length(&self) -> u64 {
        match self {
            ChangeValue::Whole(bytes) => bytes.len() as u64,
            ChangeValue::Long { len, .. } => *len,
        }
    }

    /// Returns the SHA-256 in hex.
    pub fn sha256(&self) -> String {
        match self {
            ChangeValue::Whole(bytes) => sha256(bytes),
            ChangeValue::Long { sha256, .. } => sha256.clone(),
        }
    }
}

fn is_sha256(text: &str) -> bool {
    text.len() == SHA256_HEX_LEN && text.bytes().all(|b| b.is_ascii_hexdigit())
}

fn sha256(bytes: &[u8]) -> String {
    format!("{:x}", Sha256::digest(bytes))
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    fn sent(side: &ChangeValue<'_>) -> Vec<u8> {
        match side {
            ChangeValue::Whole(bytes) => bytes.to_vec(),
            ChangeValue::Long { .. } => Vec::new(),
        }
    }

    #[test]
    fn a_value_arrives_whole_or_as_its_hash() {
        let long = vec![7; LARGEST_SENT + 1];
        for value in [&b""[..], b"abc", &long[1..], &long] {
            let side = ChangeValue::of(value);
            let read = ChangeValue::read(side.header(), &mut &sent(&side)[..]).unwrap();
            assert_eq!(read.length(), value.len() as u64);
            assert_eq!(read.sha256(), sha256(value));
            assert_eq!(read, side);
        }
        assert_eq!(
            ChangeValue::of(b"abc").sha256(),
            "ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad"
        );
    }

    #[test]
    fn a_malformed_header_is_rejected() {
        for header in [
            json!({ "sent": LARGEST_SENT + 1 }),
            json!({ "sent": 4 }),
            json!({ "sent": -1 }),
            json!({}),
            json!([]),
            json!({ "len": 7 }),
            json!({ "len": 7, "sha256": "\u{1b}[2J" }),
        ] {
            assert!(
                !ValueHeader::deserialize(&header).is_ok_and(|header| ChangeValue::read(
                    header,
                    &mut &b"abc"[..]
                )
                .is_ok()),
                "{header}"
            );
        }
    }
}
