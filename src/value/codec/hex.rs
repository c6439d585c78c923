//! Bytes as lower-case hex digits, and back.

/// Encodes `bytes` as hex.
pub fn encode(bytes: &[u8]) -> String {
    let mut digits = Vec::new();
    encode_into(&mut digits, bytes);
    String::from_utf8(digits).unwrap_or_default() // cannot fail: the digits are ASCII
}

/// Appends the digits of `bytes` to `out`.
pub fn encode_into(out: &mut Vec<u8>, bytes: &[u8]) {
    const DIGITS: &[u8; 16] = b"0123456789abcdef";
    let start = out.len();
    out.resize(start + 2 * bytes.len(), 0);
    let (pairs, _) = out[start..].as_chunks_mut::<2>();
    for (pair, &b) in pairs.iter_mut().zip(bytes) {
        *pair = [DIGITS[usize::from(b >> 4)], DIGITS[usize::from(b & 15)]];
    }
}

/// Decodes hex. Returns `None` for anything but pairs of lower-case digits.
pub fn decode(digits: impl AsRef<[u8]>) -> Option<Vec<u8>> {
    let (pairs, rest) = digits.as_ref().as_chunks::<2>();
    let digit = |d: u8| match d {
        b'0'..=b'9' => Some(d - b'0'),
        b'a'..=b'f' => Some(d - b'a' + 10),
        _ => None,
    };
    if !rest.is_empty() {
        return None;
    }
    let mut bytes = Vec::with_capacity(pairs.len());
    for &[high, low] in pairs {
        bytes.push(digit(high)? << 4 | digit(low)?);
    }
    Some(bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_bytes_round_trip_and_invalid_hex_is_rejected() {
        let all: Vec<u8> = (0..=255).collect();
        let digits = encode(&all);
        assert!(digits.starts_with("000102") && digits.ends_with("fdfeff"));
        assert_eq!(decode(digits), Some(all));
        for nonsense in ["a", "zz", "0A", "+1", "é"] {
            assert_eq!(decode(nonsense), None);
        }
    }
}
