//! Writes the scalars and headers of MessagePack, each in its shortest form.
//!
//! A write to a `Vec` cannot fail, and the limit on the length of the JSON keeps each length in 32
//! bits.

use rmp::{Marker, encode};

use super::part::{Encoding, Part, View};

/// The version of MessagePack that the reader of a value knows.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Dialect {
    /// Without `str8` and `bin`, as HashiCorp's codec writes it.
    Old,
    New,
}

impl Dialect {
    /// Returns [`Dialect::New`] if `item` contains a `str8` or `bin`. Only then is the application
    /// known to read these types.
    pub fn of(item: &Part<'_>) -> Dialect {
        let is_new = |item: &Part<'_>| Dialect::of(item) == Dialect::New;
        let has_new = match &item.view {
            View::List(items) => items.iter().any(is_new),
            View::Map(entries) => entries
                .iter()
                .any(|entry| is_str8(entry.key) || is_new(&entry.part)),
            View::Scalar(_) | View::Inner(_) => item.encoding == Encoding::Bin || is_str8(item.raw),
        };
        if has_new { Dialect::New } else { Dialect::Old }
    }
}

fn is_str8(item: &[u8]) -> bool {
    item.first() == Some(&Marker::Str8.to_u8())
}

pub fn put_array_header(out: &mut Vec<u8>, len: usize) {
    let _ = encode::write_array_len(out, len as u32);
}

pub fn put_map_header(out: &mut Vec<u8>, len: usize) {
    let _ = encode::write_map_len(out, len as u32);
}

pub fn put_string(out: &mut Vec<u8>, bytes: &[u8], dialect: Dialect) {
    if dialect == Dialect::Old
        && let Ok(len @ 32..) = u8::try_from(bytes.len())
    {
        out.extend([Marker::Str16.to_u8(), 0, len]);
    } else {
        let _ = encode::write_str_len(out, bytes.len() as u32);
    }
    out.extend(bytes);
}

pub fn put_bin(out: &mut Vec<u8>, bytes: &[u8]) {
    let _ = encode::write_bin(out, bytes);
}

pub fn put_extension(out: &mut Vec<u8>, kind: i8, data: &[u8]) {
    let _ = encode::write_ext_meta(out, data.len() as u32, kind);
    out.extend(data);
}

/// Appends an integer between `i64::MIN` and `u64::MAX`. If the replaced item `stored` has a
/// signed type, a signed type is used again, provided that the number fits.
pub fn put_integer(out: &mut Vec<u8>, number: i128, stored: &[u8]) {
    use Marker::{FixNeg, I8, I16, I32, I64, U8, U16, U32, U64};
    let bytes = number.to_be_bytes();
    let low_bytes = |width: usize| &bytes[bytes.len() - width..];
    // A fixint is its own marker.
    if (-32..128).contains(&number) {
        out.extend(low_bytes(1));
        return;
    }
    let marker = stored.first().copied().map(Marker::from_u8);
    let was_signed = matches!(marker, Some(FixNeg(_) | I8 | I16 | I32 | I64));
    let is_signed = number < 0 || (was_signed && i64::try_from(number).is_ok());
    let markers = if is_signed {
        [I8, I16, I32, I64]
    } else {
        [U8, U16, U32, U64]
    };
    for (marker, width) in markers.into_iter().zip([1, 2, 4, 8]) {
        let value_bits = 8 * width - usize::from(is_signed);
        // The number fits if only copies of its sign bit remain above the value bits.
        if matches!(number >> value_bits, 0 | -1) {
            out.push(marker.to_u8());
            out.extend(low_bytes(width));
            return;
        }
    }
}
