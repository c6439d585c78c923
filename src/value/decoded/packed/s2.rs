//! Validates a block of S2, the extension of raw snappy in Go's klauspost/compress.
//!
//! A block is the length of its content as a varint, and then elements. The low two bits of an
//! element's first byte give its kind. S2 adds one rule to snappy: a short copy with the offset 0
//! repeats the previous offset.

use crate::value::binary_number::ByteOrder;

/// Returns true if `value` is a valid block of S2 or raw snappy. Nothing is decompressed.
pub(super) fn is_block(value: &[u8]) -> bool {
    let Ok(declared_len) = snap::raw::decompress_len(value) else {
        return false;
    };
    let Some(last_of_varint) = value.iter().position(|&byte| byte < 0x80) else {
        return false;
    };
    content_len(&value[last_of_varint + 1..]) == Some(declared_len as u64)
}

/// Returns the number of bytes that `elements` stand for; `None` if an element is invalid.
fn content_len(mut elements: &[u8]) -> Option<u64> {
    let mut total_len = 0;
    let mut offset = 0;
    while let Some(&tag) = elements.split_off_first() {
        let (kind, upper) = (tag & 3, u64::from(tag >> 2));
        let mut number = |width| Some(ByteOrder::LittleEndian.read(elements.split_off(..width)?));
        let len = match kind {
            // A literal. From 60 on, `upper` gives the width of the length.
            0 => {
                let len = 1 + if upper < 60 { upper } else { number(upper as usize - 59)? };
                elements = elements.get(usize::try_from(len).ok()?..)?;
                len
            }
            // A short copy, with 3 bits for its length, and 11 for its offset.
            1 => match ((upper >> 3) << 8 | number(1)?, upper & 7) {
                (0, 5) => 8 + number(1)?,
                (0, 6) => 4 + (1 << 8) + number(2)?,
                (0, 7) => 4 + (1 << 16) + number(3)?,
                (0, len) => 4 + len,
                (new_offset, len) => {
                    offset = new_offset;
                    4 + len
                }
            },
            // A copy with an offset of 2 or 4 bytes.
            _ => {
                offset = number(if kind == 2 { 2 } else { 4 })?;
                1 + upper
            }
        };
        if kind != 0 && !(1..=total_len).contains(&offset) {
            return None;
        }
        total_len += len;
    }
    Some(total_len)
}
