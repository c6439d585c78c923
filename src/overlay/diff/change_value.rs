//! The old and the new value of a change, as they are sent to the command that shows them.

use std::borrow::Cow;
use std::io::{self, Read};

use serde_json::{Value, json};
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

    /// Returns the header. `"sent"` is the number of bytes that follow it.
    pub fn to_json(&self) -> Value {
        match self {
            ChangeValue::Whole(bytes) => json!({ "sent": bytes.len() }),
            ChangeValue::Long { len, sha256 } => json!({ "len": len, "sha256": sha256 }),
        }
    }

    /// Reads a value: `header` comes from [`to_json`](Self::to_json), and the bytes follow in
    /// `reader`. Neither is trusted.
    ///
    /// # Errors
    /// A read error, or `InvalidData` for a malformed header.
    pub fn read(
        header: &Value,
        reader: &mut impl Read,
    ) -> io::Result<Option<ChangeValue<'static>>> {
        if header.is_null() {
            return Ok(None);
        }
        let malformed = || io::Error::from(io::ErrorKind::InvalidData);
        if let Some(len) = header["sent"].as_u64() {
            if len > LARGEST_SENT as u64 {
                return Err(malformed());
            }
            let mut bytes = Vec::new();
            reader.take(len).read_to_end(&mut bytes)?;
            if bytes.len() as u64 != len {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
            return Ok(Some(ChangeValue::Whole(Cow::Owned(bytes))));
        }
        let len = header["len"].as_u64().ok_or_else(malformed)?;
        let sha256 = header["sha256"].as_str().ok_or_else(malformed)?;
        if sha256.len() != SHA256_HEX_LEN || !sha256.bytes().all(|b| b.is_ascii_hexdigit()) {
            return Err(malformed());
        }
        let sha256 = sha256.to_owned();
        Ok(Some(ChangeValue::Long { len, sha256 }))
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

fn sha256(bytes: &[u8]) -> String {
    format!("{:x}", Sha256::digest(bytes))
}

#[cfg(test)]
mod tests {
    use super::*;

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
            let read = ChangeValue::read(&side.to_json(), &mut &sent(&side)[..])
                .unwrap()
                .unwrap();
            assert_eq!(read.length(), value.len() as u64);
            assert_eq!(read.sha256(), sha256(value));
            assert_eq!(read, side);
        }
        assert_eq!(
            ChangeValue::of(b"abc").sha256(),
            "ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad"
        );
        assert_eq!(
            ChangeValue::read(&Value::Null, &mut &b"x"[..]).unwrap(),
            None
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
                ChangeValue::read(&header, &mut &b"abc"[..]).is_err(),
                "{header}"
            );
        }
    }
}
