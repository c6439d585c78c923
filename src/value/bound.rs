//! Decides whether the bound of a range has the form of the keys that it is compared with.
//!
//! Keys are compared byte by byte, so the text `10` is above every small binary number. The form
//! of a bucket's keys is inferred from a sample.

use jiff::Timestamp;
use jiff::civil::DateTime;
use jiff::tz::Offset;

use super::binary_number::{ByteOrder, NumberLayout, timestamp_unit};
use super::codec::hex;
use super::decoded::numbers::{YEAR_1_TO_1970, go_unix_time};
use super::gob;
use crate::bolt::text::is_text;

const NANOS_PER_SECOND: u64 = 1_000_000_000;

/// The way in which a bound was typed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Spelling {
    /// As plain text.
    Text,
    /// In hex, or with escapes for bytes that are no text.
    Bytes,
}

/// The end of a range that a bound limits.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RangeEnd {
    /// The lowest key.
    Lower,
    /// The highest key.
    Upper,
}

/// A bound whose comparison with the keys would not select what it seems to.
#[derive(Debug, PartialEq, Eq)]
pub struct Mismatch<'a> {
    /// One of the keys.
    pub example: &'a [u8],
    /// The number or time of the bound, in the form of the keys.
    pub intended: Option<Vec<u8>>,
    /// The keys are little-endian, so their order is not that of their numbers.
    pub is_little_endian: bool,
}

/// Compares the form of `bound` with `sample`, which has the bound if that is an existing key.
///
/// For example, the keys are the IDs 1 to 500 as 8-byte big-endian numbers, and the bound is the
/// text `10`. Its bytes, `0x3130`, are above every ID, so the user probably means
/// `0x000000000000000a`. This conclusion is wrong if the bucket also has a few text keys such as
/// `10-old`, and the user means those.
pub fn mismatch<'a>(
    bound: &[u8],
    spelling: Spelling,
    end: RangeEnd,
    sample: &'a [Vec<u8>],
) -> Option<Mismatch<'a>> {
    if sample.iter().any(|key| key == bound) {
        return None;
    }
    if spelling == Spelling::Text && are_hashes(sample) {
        let example = sample.last()?;
        let intended = start_of_hash(bound).map(|key| pad(key, example.len(), end));
        return Some(Mismatch { example, intended, is_little_endian: false });
    }
    let meaning = BoundMeaning::of(bound, spelling, sample);
    let keys = sample.iter().map(Vec::as_slice);
    let numbers: Vec<_> = keys.filter(|key| is_number(key) || meaning.is_short_time(key)).collect();
    let example = *numbers.last()?;
    let is_wrong = match spelling {
        Spelling::Text => meaning.is_number || numbers.len() * 2 > sample.len(),
        Spelling::Bytes => has_other_width(bound, &numbers, sample),
    };
    if !is_wrong {
        return None;
    }

    let layout = if gob::json::compact(example).is_some() {
        // gob has its own encoding of numbers, without a fixed width.
        None
    } else {
        let width = if meaning.is_short_time(example) && !is_number(example) { 4 } else { 8 };
        NumberLayout::guess(example.get(..width).unwrap_or(example))
    };
    let intended =
        respell(bound, spelling, &numbers, layout).map(|key| pad(key, example.len(), end));
    let is_little_endian =
        example.len() <= 8 && layout.is_some_and(|layout| layout.order == ByteOrder::LittleEndian);
    Some(Mismatch { example, intended, is_little_endian })
}

/// Returns true if `key` is a binary number of 4 or 8 bytes, which the upper `bound` includes only
/// because the bound is text: a smaller decimal, a date, or the `null` that jq prints for no value.
///
/// For example, the bytes of the ID 30 are below both `10` and `9999`. Only `9999` includes that ID
/// as a number too.
pub fn is_text_above_number(bound: &[u8], key: &[u8]) -> bool {
    if !matches!(key.len(), 4 | 8) || is_text(key) {
        return false;
    }
    if bound == b"null" {
        return true;
    }
    // A key such as `2026` with a binary suffix is meant to be compared with text.
    if !starts_with_digit(bound) || key[0] >= b' ' {
        return false;
    }
    if !bound.iter().all(u8::is_ascii_digit) {
        return true;
    }
    let order = NumberLayout::guess(key).map_or(ByteOrder::BigEndian, |layout| layout.order);
    // A decimal that overflows is above every key.
    String::from_utf8_lossy(bound).parse().is_ok_and(|limit: u64| order.read(key) > limit)
}

/// Resizes `prefix` to `len` bytes, so that as this `end` of a range it includes all keys of that
/// length that start with it.
fn pad(mut prefix: Vec<u8>, len: usize, end: RangeEnd) -> Vec<u8> {
    prefix.resize(len, if end == RangeEnd::Upper { 0xff } else { 0 });
    prefix
}

/// The probable meaning of a bound, given a sample of the keys.
struct BoundMeaning {
    /// The bound is text that stands for a binary number.
    is_number: bool,
    /// The bound is a number in text or in binary, which could be a Unix time.
    may_be_time: bool,
    /// The bound is a date or a Unix time in text, and no key starts with a digit.
    is_time: bool,
}

impl BoundMeaning {
    fn of(bound: &[u8], spelling: Spelling, sample: &[Vec<u8>]) -> BoundMeaning {
        // Among IDs and a few names, a bound that starts with a digit can only mean an ID.
        let is_number = spelling == Spelling::Text
            && starts_with_digit(bound)
            && !sample.iter().any(|key| is_text(key) && starts_with_digit(key));
        let may_be_time = is_number || bound.starts_with(&[0]);
        let is_time = str::from_utf8(bound).ok().and_then(unix_nanos).is_some()
            && !sample.iter().any(|key| starts_with_digit(key));
        BoundMeaning { is_number, may_be_time, is_time }
    }

    /// Returns true if `key` counts as a Unix time in 32 bits, or starts with one. The first bytes
    /// of such a time are often letters: 1,700,000,000 is `0x6553f100`, which starts with `eS`. So
    /// the bound must suggest a time too.
    fn is_short_time(&self, key: &[u8]) -> bool {
        let Some((time, rest)) = key.split_first_chunk::<4>() else {
            return false;
        };
        if rest.is_empty() {
            return self.may_be_time && !is_text(key);
        }
        // The length of a longer key does not suggest a number, so more evidence is needed.
        self.is_time
            && !starts_with_text(key, 4)
            && timestamp_unit(ByteOrder::BigEndian.read(time)).is_some()
    }
}

/// Returns true if `sample` has hashes or random UUIDs. The keys around a text bound start with
/// text by chance, so the whole sample decides.
fn are_hashes(sample: &[Vec<u8>]) -> bool {
    let [first, .., last] = sample else {
        return false;
    };
    let with_text = sample.iter().filter(|key| starts_with_text(key, 1)).count();
    matches!(first.len(), 16 | 20 | 32 | 64)
        && sample.iter().all(|key| key.len() == first.len() && !is_text(key))
        && first[0].abs_diff(last[0]) > 0x20
        && with_text * 4 <= sample.len() * 3
}

/// Decodes the first hex digits of a hash or UUID. Returns `None` for digits that may be a date.
fn start_of_hash(bound: &[u8]) -> Option<Vec<u8>> {
    let text = str::from_utf8(bound).ok()?;
    let has_uuid_dashes = text.match_indices('-').all(|(at, _)| matches!(at, 8 | 13 | 18 | 23));
    let year = text.get(..4).and_then(|digits| digits.parse::<u16>().ok());
    let may_be_date = unix_nanos(text).is_some()
        || (matches!(year, Some(1970..2100)) && text.bytes().all(|byte| byte.is_ascii_digit()));
    if !has_uuid_dashes || may_be_date {
        return None;
    }
    hex::decode(text.to_lowercase().replace('-', ""))
}

fn starts_with_digit(text: &[u8]) -> bool {
    text.strip_prefix(b"-").unwrap_or(text).first().is_some_and(u8::is_ascii_digit)
}

/// Returns true if the text at the start of `key` has at least `len` bytes.
fn starts_with_text(key: &[u8], len: usize) -> bool {
    let text = key.utf8_chunks().next().map_or("", |chunk| chunk.valid());
    text.find(char::is_control).unwrap_or(text.len()) >= len
}

/// Returns true if `key` is a binary number, time or UUID, or starts with one.
fn is_number(key: &[u8]) -> bool {
    match key.len() {
        // 95 of the 256 byte values are printable, so a number often starts with one. Only two in a
        // row suggest text.
        4 | 8 => !starts_with_text(key, 2),
        _ if starts_with_text(key, 1) => false,
        1 | 2 | 16 => true,
        _ => {
            let is_time = |start| timestamp_unit(ByteOrder::BigEndian.read(start)).is_some();
            key.starts_with(&[0, 0])
                || key.get(..8).is_some_and(is_time)
                || go_unix_time(key).is_some()
                || gob::json::compact(key).is_some()
        }
    }
}

/// Returns true if `numbers`, the binary keys of `sample`, have one width, and `bound` is a number
/// of another. The first bytes of a time or of a hash are a proper bound. So are all `00`, all `ff`,
/// and a whole key followed by `00`.
fn has_other_width(bound: &[u8], numbers: &[&[u8]], sample: &[Vec<u8>]) -> bool {
    let width = numbers.first().map_or(0, |key| key.len());
    let is_uniform =
        matches!(width, 2 | 4 | 8) && sample.iter().all(|key| key.len() == width || is_text(key));
    let is_extreme = [0, 0xff].iter().any(|end| bound.iter().all(|byte| byte == end));
    let is_successor = bound.len() == width + 1 && bound.ends_with(&[0]);
    let is_name = numbers.len() < sample.len() && starts_with_text(bound, 2);
    if !is_uniform || bound.len() == width || is_extreme || is_successor || is_name {
        return false;
    }
    let is_misplaced = |key: &&[u8]| {
        let order = NumberLayout::guess(key).map_or(ByteOrder::BigEndian, |layout| layout.order);
        let number = order.read(key);
        if timestamp_unit(number).is_some() {
            return key.starts_with(&[0]) != bound.starts_with(&[0]);
        }
        // The highest byte of an ID is zero.
        number >> (8 * (width - 1)) == 0
    };
    numbers.iter().copied().filter(is_misplaced).count() * 2 > numbers.len()
}

/// Returns the number or time in `bound` as the first bytes of a key like `keys`. `layout` is that
/// of the last key.
fn respell(
    bound: &[u8],
    spelling: Spelling,
    keys: &[&[u8]],
    layout: Option<NumberLayout>,
) -> Option<Vec<u8>> {
    let text = str::from_utf8(bound).unwrap_or_default();
    let example = *keys.last()?;
    if go_unix_time(example).is_some() {
        return as_go_time(unix_nanos(text)?, keys);
    }
    let NumberLayout { width, order, .. } = layout.filter(|layout| !layout.is_float)?;
    let unit = timestamp_unit(order.read(example.get(..width)?));
    let number = match (spelling, unit) {
        (Spelling::Bytes, _) => (bound.len() <= 8).then(|| ByteOrder::BigEndian.read(bound))?,
        // A number of the keys' own magnitude needs no conversion, whatever it stands for.
        (Spelling::Text, Some(_)) if text.parse().ok().and_then(timestamp_unit) == unit => {
            text.parse().ok()?
        }
        (Spelling::Text, Some(unit)) => return as_unix_time(unix_nanos(text)?, unit, keys),
        // In a longer key, the width of the ID is only certain if it has four leading zeros.
        (Spelling::Text, None) if example.len() == width || example.starts_with(&[0; 4]) => {
            text.parse().ok()?
        }
        (Spelling::Text, None) => return None,
    };
    Some(order.write(number, width)).filter(|key| order.read(key) == number)
}

/// Encodes a time up to its zone, if all `keys` are plausible times as Go stores them.
fn as_go_time(nanos: u64, keys: &[&[u8]]) -> Option<Vec<u8>> {
    let is_plausible = |key: &&[u8]| {
        go_unix_time(key)
            .is_some_and(|(seconds, _)| timestamp_unit(seconds.cast_unsigned()) == Some(1))
    };
    if !keys.iter().all(is_plausible) {
        return None;
    }
    let version = keys.last()?.get(..1)?;
    let seconds = nanos / NANOS_PER_SECOND + YEAR_1_TO_1970.cast_unsigned();
    let fraction = ByteOrder::BigEndian.write(nanos % NANOS_PER_SECOND, 4);
    Some([version, &seconds.to_be_bytes(), &fraction].concat())
}

/// Encodes a time, if each of the sorted `keys` is nothing but a big-endian Unix time with `unit`
/// parts to a second. A time at the start of a longer key may count from any epoch, as in a KSUID.
fn as_unix_time(nanos: u64, unit: u64, keys: &[&[u8]]) -> Option<Vec<u8>> {
    let order = ByteOrder::BigEndian;
    let (first, last) = (*keys.first()?, *keys.last()?);
    let is_plain = |key: &&[u8]| {
        matches!(key.len(), 4 | 8)
            && key.len() == last.len()
            && timestamp_unit(order.read(key)) == Some(unit)
    };
    let number = nanos / (NANOS_PER_SECOND / unit);
    // Snowflake IDs read as nanoseconds too, but years away from the time that they stand for.
    let may_be_snowflakes =
        unit == NANOS_PER_SECOND && !(order.read(first)..=order.read(last)).contains(&number);
    if !keys.iter().all(is_plain) || may_be_snowflakes {
        return None;
    }
    Some(order.write(number, last.len())).filter(|key| order.read(key) == number)
}

/// Parses a Unix time in any unit, or a date with an optional time. The default zone is UTC.
fn unix_nanos(text: &str) -> Option<u64> {
    if let Ok(number) = text.parse::<u64>() {
        return number.checked_mul(NANOS_PER_SECOND / timestamp_unit(number)?);
    }
    let in_utc = |_| Offset::UTC.to_timestamp(text.parse::<DateTime>()?);
    text.parse::<Timestamp>().or_else(in_utc).ok()?.as_nanosecond().try_into().ok()
}
