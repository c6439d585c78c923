//! Varints as protobuf writes them (unsigned LEB128): seven bits per byte, the lowest first. The
//! top bit is set in all bytes but the last.

/// The maximum length of a varint, in bytes.
pub const LONGEST: usize = 10;

/// Appends `number` to `bytes`: 1 byte to [`LONGEST`].
pub fn put(bytes: &mut Vec<u8>, mut number: u64) {
    while number >= 0x80 {
        bytes.push(number as u8 | 0x80);
        number >>= 7;
    }
    bytes.push(number as u8);
}

/// Reads a varint from the front of `bytes` and advances past it. Returns `None` if it is truncated
/// or does not fit into 64 bits.
pub fn take(bytes: &mut &[u8]) -> Option<u64> {
    let mut number = 0;
    for shift in (0..64).step_by(7) {
        let (&byte, rest) = bytes.split_first()?;
        *bytes = rest;
        let bits = u64::from(byte & 0x7f);
        let shifted = bits << shift;
        if shifted >> shift != bits {
            return None; // the tenth byte has room for one bit only
        }
        number |= shifted;
        if byte & 0x80 == 0 {
            return Some(number);
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_round_trip() {
        let mut numbers: Vec<u64> = (0..64).flat_map(|n| [1 << n, (1 << n) - 1]).collect();
        numbers.push(u64::MAX);
        for number in numbers {
            let mut bytes = Vec::new();
            put(&mut bytes, number);
            bytes.extend(b"rest");
            let mut left = &bytes[..];
            assert_eq!(take(&mut left), Some(number));
            assert_eq!(left, b"rest");
            for cut in 0..bytes.len() - 4 {
                assert_eq!(take(&mut &bytes[..cut]), None, "{number} cut to {cut} bytes");
            }
        }
    }

    #[test]
    fn a_number_of_more_than_64_bits_is_refused() {
        assert_eq!(take(&mut &[0xff; 11][..]), None);
        let past = [0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0x02];
        assert_eq!(take(&mut &past[..]), None);
    }
}
