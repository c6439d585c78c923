//! Writes the scalars and headers of MessagePack, each in its shortest form.

use rmp::Marker;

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

/// The markers that precede a length of 8, 16 and 32 bits.
type Markers = [Option<Marker>; 3];

/// Appends a header with the length `len`. The limit on the length of the JSON keeps it in 32 bits.
fn put_header(out: &mut Vec<u8>, markers: Markers, len: usize) {
    let bytes = (len as u64).to_be_bytes();
    for (marker, width) in markers.into_iter().zip([1, 2, 4]) {
        let (high, low) = bytes.split_at(8 - width);
        if let Some(marker) = marker
            && high.iter().all(|&byte| byte == 0)
        {
            out.push(marker.to_u8());
            out.extend(low);
            return;
        }
    }
}

pub fn put_array_header(out: &mut Vec<u8>, len: usize) {
    match u8::try_from(len) {
        Ok(len @ ..16) => out.push(Marker::FixArray(len).to_u8()),
        _ => put_header(
            out,
            [None, Some(Marker::Array16), Some(Marker::Array32)],
            len,
        ),
    }
}

pub fn put_map_header(out: &mut Vec<u8>, len: usize) {
    match u8::try_from(len) {
        Ok(len @ ..16) => out.push(Marker::FixMap(len).to_u8()),
        _ => put_header(out, [None, Some(Marker::Map16), Some(Marker::Map32)], len),
    }
}

pub fn put_string(out: &mut Vec<u8>, bytes: &[u8], dialect: Dialect) {
    let str8 = (dialect == Dialect::New).then_some(Marker::Str8);
    let markers = [str8, Some(Marker::Str16), Some(Marker::Str32)];
    match u8::try_from(bytes.len()) {
        Ok(len @ ..32) => out.push(Marker::FixStr(len).to_u8()),
        _ => put_header(out, markers, bytes.len()),
    }
    out.extend(bytes);
}

pub fn put_bin(out: &mut Vec<u8>, bytes: &[u8]) {
    let markers = [Marker::Bin8, Marker::Bin16, Marker::Bin32].map(Some);
    put_header(out, markers, bytes.len());
    out.extend(bytes);
}

pub fn put_extension(out: &mut Vec<u8>, kind: i8, data: &[u8]) {
    let markers = [Marker::Ext8, Marker::Ext16, Marker::Ext32].map(Some);
    match data.len() {
        1 => out.push(Marker::FixExt1.to_u8()),
        2 => out.push(Marker::FixExt2.to_u8()),
        4 => out.push(Marker::FixExt4.to_u8()),
        8 => out.push(Marker::FixExt8.to_u8()),
        16 => out.push(Marker::FixExt16.to_u8()),
        len => put_header(out, markers, len),
    }
    out.push(kind.cast_unsigned());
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
