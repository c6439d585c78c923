//! Times, integers, floats and UUIDs.

use std::fmt;

use jiff::civil::DateTime;
use jiff::{SignedDuration, Timestamp};

use super::out::Out;
use crate::value::binary_number::{ByteOrder, NumberLayout, timestamp_unit};
use crate::value::codec::{hex, varint};

/// In fewer bytes than this, small negative numbers are common by chance.
const MIN_SIGNED_LEN: usize = 4;

/// Seconds from Go's epoch, the year 1, to the Unix epoch.
pub(in crate::value) const YEAR_1_TO_1970: i64 = 62_135_596_800;

/// The number of low bits that hold the seconds in an 8-byte MessagePack timestamp.
pub(in crate::value) const MSGPACK_SECONDS_BITS: u32 = 34;

/// The start of Unix time.
pub(in crate::value) const UNIX_EPOCH: DateTime = DateTime::constant(1970, 1, 1, 0, 0, 0, 0);

/// A point in time up to the end of the year 9999. [`Timestamp`] ends a day earlier, and so lacks
/// the usual date for "never".
#[derive(Clone, Copy)]
pub(in crate::value) struct UtcTime(DateTime);

impl fmt::Display for UtcTime {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}Z", self.0)
    }
}

/// Returns the date and time of day that are `seconds` and `nanos` after the start of 1970.
pub(in crate::value) fn civil_time(seconds: i64, nanos: u32) -> Option<DateTime> {
    let nanos = SignedDuration::from_nanos(nanos.into());
    if nanos.as_secs() > 0 {
        return None;
    }
    UNIX_EPOCH.checked_add(SignedDuration::from_secs(seconds)).ok()?.checked_add(nanos).ok()
}

/// Returns the Unix seconds and the nanoseconds in the output of Go's `time.Time.MarshalBinary`:
/// version, seconds, nanoseconds, and the zone offset in minutes; version 2 adds the offset's
/// seconds.
pub(in crate::value) fn go_unix_time(value: &[u8]) -> Option<(i64, u32)> {
    if !matches!((value.first()?, value.len()), (1, 15) | (2, 16)) {
        return None;
    }
    let seconds = i64::from_be_bytes(value.get(1..9)?.try_into().ok()?);
    let nanos = u32::from_be_bytes(value.get(9..13)?.try_into().ok()?);
    Some((seconds.checked_sub(YEAR_1_TO_1970)?, nanos))
}

/// Parses a Go time, without its zone.
pub(in crate::value) fn parse_go_time(value: &[u8]) -> Option<UtcTime> {
    let (seconds, nanos) = go_unix_time(value)?;
    civil_time(seconds, nanos).map(UtcTime)
}

/// Parses a MessagePack timestamp: Unix seconds in 4 bytes; nanoseconds in 30 bits and seconds in
/// 34; or nanoseconds in 4 bytes and seconds in 8.
pub(in crate::value) fn parse_msgpack_time(value: &[u8]) -> Option<UtcTime> {
    let (seconds, nanos) = match value.len() {
        4 => (u32::from_be_bytes(value.try_into().ok()?).into(), 0),
        8 => {
            let both = u64::from_be_bytes(value.try_into().ok()?);
            let seconds = both & ((1 << MSGPACK_SECONDS_BITS) - 1);
            (seconds.cast_signed(), (both >> MSGPACK_SECONDS_BITS) as u32)
        }
        12 => {
            let (nanos, seconds) = value.split_first_chunk()?;
            let seconds = i64::from_be_bytes(seconds.try_into().ok()?);
            (seconds, u32::from_be_bytes(*nanos))
        }
        _ => return None,
    };
    civil_time(seconds, nanos).map(UtcTime)
}

/// Formats `value` as a UUID if it has a valid version and variant.
pub(in crate::value) fn format_uuid(value: &[u8]) -> Option<String> {
    let bytes: &[u8; 16] = value.try_into().ok()?;
    let version = bytes[6] >> 4;
    let variant = bytes[8] >> 6;
    if !matches!(version, 1..=8) || variant != 0b10 {
        return None;
    }
    let groups = [0..4, 4..6, 6..8, 8..10, 10..16].map(|group| hex::encode(&bytes[group]));
    Some(groups.join("-"))
}

/// Writes the readings of a value of one to eight bytes as a number, the likeliest first.
pub(in crate::value) fn write_fixed_width(out: &mut Out, value: &[u8]) {
    use ByteOrder::{BigEndian, LittleEndian};
    let guess = NumberLayout::guess(value);
    let mut orders = [(BigEndian, "big-endian"), (LittleEndian, "little-endian")];
    if guess.is_some_and(|guess| guess.order == LittleEndian) {
        orders.reverse();
    }
    let write_floats = |out: &mut Out| {
        for (order, name) in orders {
            if let Some(float) = order.read_float(value) {
                out.line(format_args!("can be a float64, {name}: {float}"));
            }
        }
    };
    let is_float = guess.is_some_and(|guess| guess.is_float);
    if is_float {
        write_floats(out);
    }
    let is_signed_likely = value.len() >= MIN_SIGNED_LEN;
    if is_signed_likely {
        write_negative(out, value, orders);
    }
    let bits = value.len() * 8;
    let [(likelier, first_order), (other, second_order)] = orders;
    let first = likelier.read(value);
    let second = other.read(value);
    if first == second {
        out.line(format_args!("can be a uint{bits}: {first}"));
    } else {
        // The second reading is a time only by chance.
        let first = format_with_time(first);
        out.line(format_args!("can be a uint{bits}, {first_order}: {first}"));
        out.line(format_args!("can be a uint{bits}, {second_order}: {second}"));
    }
    if !is_signed_likely {
        write_negative(out, value, orders);
    }
    if !is_float {
        write_floats(out);
    }
}

/// Writes the signed reading of `value` if that is a small negative number.
fn write_negative(out: &mut Out, value: &[u8], orders: [(ByteOrder, &str); 2]) {
    let bits = value.len() * 8;
    let order_matters = value.iter().ne(value.iter().rev());
    for (order, name) in orders {
        match small_negative(value, order) {
            Some(number) if order_matters => {
                out.line(format_args!("can be an int{bits}, {name}: {number}"));
            }
            Some(number) => return out.line(format_args!("can be an int{bits}: {number}")),
            None => {}
        }
    }
}

/// Reads 1, 2, 4 or 8 bytes in two's complement. Returns the number if it is negative and its
/// magnitude fits into half of the bytes, rounded up.
fn small_negative(bytes: &[u8], order: ByteOrder) -> Option<i64> {
    if !matches!(bytes.len(), 1 | 2 | 4 | 8) {
        return None;
    }
    // Shifting up and back down extends the sign.
    let unused_bits = 64 - 8 * bytes.len();
    let number = (order.read(bytes) << unused_bits).cast_signed() >> unused_bits;
    let magnitude_bits = 8 * bytes.len().div_ceil(2);
    let is_small = number.unsigned_abs() < (1 << magnitude_bits);
    (number < 0 && is_small).then_some(number)
}

/// Returns the likeliest reading of a binary key.
pub(in crate::value) fn describe_key(key: &[u8]) -> Option<String> {
    let format_number = |bytes| format_with_time(ByteOrder::BigEndian.read(bytes));
    if let Some(time) = parse_go_time(key) {
        return Some(format!("a time, as Go stores it: {time}"));
    }
    if let Some(uuid) = format_uuid(key) {
        return Some(format!("a UUID: {uuid}"));
    }
    // A timestamp with a counter, or a pair of IDs.
    if let (12 | 16, Some((first, second))) = (key.len(), key.split_at_checked(8)) {
        return Some(format!(
            "two numbers: {} and {}",
            format_number(first),
            format_number(second)
        ));
    }
    let layout = NumberLayout::guess(key)?;
    Some(match layout.order {
        order @ ByteOrder::BigEndian if layout.is_float => {
            format!("a float64: {}", order.read_float(key)?)
        }
        order @ ByteOrder::LittleEndian if !layout.is_float => {
            format!("a number, little-endian: {}", format_with_time(order.read(key)))
        }
        _ => match small_negative(key, ByteOrder::BigEndian) {
            Some(negative) if key.len() >= MIN_SIGNED_LEN => {
                format!("a number: {} ({negative})", format_number(key))
            }
            _ => format!("a number: {}", format_number(key)),
        },
    })
}

/// Reads a number as a recent Unix time, in any unit from seconds to nanoseconds.
fn as_unix_time(number: u64) -> Option<Timestamp> {
    let nanos = number.checked_mul(1_000_000_000 / timestamp_unit(number)?)?;
    Timestamp::from_nanosecond(nanos.into()).ok()
}

/// Formats a number, followed by the time if it is a plausible Unix time in any unit.
fn format_with_time(number: u64) -> String {
    match as_unix_time(number) {
        Some(time) => format!("{number} ({time})"),
        None => number.to_string(),
    }
}

/// Formats a nested number, followed by the time if it is a plausible Unix time in nanoseconds.
pub(in crate::value) fn format_with_nano_time(number: u64) -> String {
    match timestamp_unit(number) {
        Some(1_000_000_000) => format_with_time(number),
        _ => number.to_string(),
    }
}

/// Writes the reading as a varint: unsigned as in protobuf, and zigzag as in Go's `PutVarint`.
pub(in crate::value) fn write_varint(out: &mut Out, value: &[u8]) {
    let mut rest = value;
    if let Some(number) = varint::take(&mut rest)
        && rest.is_empty()
    {
        let signed = (number >> 1).cast_signed() ^ -(number & 1).cast_signed();
        out.line(format_args!("can be a varint: {number}; signed (zigzag): {signed}"));
    }
}
