//! Times in Go's and MessagePack's binary formats, as RFC 3339 and back.

use jiff::Timestamp;
use jiff::civil::DateTime;

use crate::value::decoded::numbers::{
    MSGPACK_SECONDS_BITS, UNIX_EPOCH, YEAR_1_TO_1970, civil_time, go_unix_time,
};

const NANOS_PER_SECOND: i128 = 1_000_000_000;
/// The position of the zone in a Go time, after the version, the seconds and the nanoseconds.
const ZONE_START: usize = 13;
/// The zone offset that stands for UTC.
const UTC: i16 = -1;
const MINUTES_PER_DAY: u16 = 24 * 60;

/// Formats the output of Go's `time.Time.MarshalBinary`. Version 2 has a zone offset with seconds,
/// which RFC 3339 cannot express: such a time is shown in UTC.
pub fn format_go(value: &[u8]) -> Option<String> {
    let (seconds, nanos) = go_unix_time(value)?;
    let (minutes, zone_seconds) = value.get(ZONE_START..)?.split_first_chunk()?;
    let minutes = i16::from_be_bytes(*minutes);
    if minutes.unsigned_abs() >= MINUTES_PER_DAY {
        return None;
    }
    if minutes == UTC || !zone_seconds.is_empty() {
        return Some(format!("{}Z", civil_time(seconds, nanos)?));
    }
    let local = civil_time(seconds.checked_add(i64::from(minutes) * 60)?, nanos)?;
    let sign = if minutes < 0 { '-' } else { '+' };
    let minutes = minutes.unsigned_abs();
    Some(format!("{local}{sign}{:02}:{:02}", minutes / 60, minutes % 60))
}

/// Encodes `text` in the version of the Go time `stored`. Version 2 keeps its zone.
pub fn encode_go(text: &str, stored: &[u8]) -> Option<Vec<u8>> {
    let (seconds, nanos) = unix_time(text)?;
    let version = *stored.first()?;
    let mut out = vec![version];
    out.extend(seconds.checked_add(YEAR_1_TO_1970)?.to_be_bytes());
    out.extend(nanos.to_be_bytes());
    if version == 1 {
        out.extend(zone(text)?.to_be_bytes());
    } else {
        out.extend(stored.get(ZONE_START..)?);
    }
    Some(out)
}

/// Encodes `text` as the data of the shortest MessagePack timestamp.
pub fn encode_msgpack(text: &str) -> Option<Vec<u8>> {
    let (seconds, nanos) = unix_time(text)?;
    if let Ok(seconds) = u32::try_from(seconds)
        && nanos == 0
    {
        return Some(seconds.to_be_bytes().to_vec());
    }
    if (0..1 << MSGPACK_SECONDS_BITS).contains(&seconds) {
        let both = u64::from(nanos) << MSGPACK_SECONDS_BITS | seconds.cast_unsigned();
        return Some(both.to_be_bytes().to_vec());
    }
    Some([&nanos.to_be_bytes()[..], &seconds.to_be_bytes()].concat())
}

/// Returns true if `text` is a time in RFC 3339.
pub fn is_time(text: &str) -> bool {
    zone(text).is_some() && unix_time(text).is_some()
}

/// Returns true for a time on the last two days of the year 9999, which [`Timestamp`] lacks.
pub fn is_extreme(text: &str) -> bool {
    text.parse::<Timestamp>().is_err()
}

/// Returns the seconds since 1970, rounded down, and the remaining nanoseconds.
fn unix_time(text: &str) -> Option<(i64, u32)> {
    let nanos = match text.parse::<Timestamp>() {
        Ok(time) => time.as_nanosecond(),
        // `Timestamp` lacks the last day of the year 9999.
        Err(_) => {
            let (zone_len, minutes) = match zone(text)? {
                UTC => ("Z".len(), 0),
                minutes => ("+hh:mm".len(), minutes),
            };
            let local = text.get(..text.len() - zone_len).filter(|local| local.contains(':'))?;
            let since_1970 = local.parse::<DateTime>().ok()?.duration_since(UNIX_EPOCH);
            since_1970.as_nanos() - i128::from(minutes) * 60 * NANOS_PER_SECOND
        }
    };
    Some((
        nanos.div_euclid(NANOS_PER_SECOND).try_into().ok()?,
        nanos.rem_euclid(NANOS_PER_SECOND).try_into().ok()?,
    ))
}

/// Returns the zone offset at the end of `text`, as Go stores it.
fn zone(text: &str) -> Option<i16> {
    if text.ends_with(['Z', 'z']) {
        return Some(UTC);
    }
    let start = text.len().checked_sub("+hh:mm".len())?;
    let (sign, offset) = text.get(start..)?.split_at_checked(1)?;
    let (hours, minutes) = offset.split_once(':')?;
    let number = |digits: &str| digits.parse::<u8>().ok().map(i16::from);
    let minutes = number(hours)? * 60 + number(minutes)?;
    let minutes = match sign {
        "+" => minutes,
        "-" => -minutes,
        _ => return None,
    };
    (minutes != UTC && minutes.unsigned_abs() < MINUTES_PER_DAY).then_some(minutes)
}
