//! The text forms of `metav1.Time`, `metav1.MicroTime`, `metav1.Duration` and `resource.Quantity`.

use jiff::SignedDuration;
use jiff::civil::{Date, DateTime, Time};

use super::schema::WellKnownType;

/// The Unix times that RFC 3339 can represent: the years 0000 to 9999.
const RFC_3339_SECONDS: std::ops::RangeInclusive<i64> = -62_167_219_200..=253_402_300_799;
/// Go's zero time, the start of the year 1, which means "not set".
const GO_ZERO: i64 = -62_135_596_800;
/// The Unix epoch as a civil time. `jiff::Timestamp` ends a day before the end of the year 9999.
const EPOCH: DateTime = DateTime::constant(1970, 1, 1, 0, 0, 0, 0);
/// A second in nanoseconds.
const SECOND: i64 = 1_000_000_000;

/// The precision of a time.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Precision {
    /// `metav1.Time`
    Seconds,
    /// `metav1.MicroTime`
    Microseconds,
}

impl Precision {
    /// Returns the precision of a field that holds a time.
    pub fn of(time_type: WellKnownType) -> Precision {
        match time_type {
            WellKnownType::MicroTime => Precision::Microseconds,
            _ => Precision::Seconds,
        }
    }
}

/// Formats a time as Kubernetes does: to the second, or truncated to the microsecond (older servers
/// store nanoseconds in leases). Returns `None` if the time cannot be represented.
pub fn write_time(seconds: i64, nanos: i64, precision: Precision) -> Option<String> {
    let is_representable = RFC_3339_SECONDS.contains(&seconds) && seconds != GO_ZERO;
    if !is_representable || !(0..SECOND).contains(&nanos) {
        return None;
    }
    let fraction = match precision {
        Precision::Microseconds => format!(".{:06}", nanos / 1000),
        Precision::Seconds if nanos == 0 => String::new(),
        Precision::Seconds => return None,
    };
    let time = EPOCH.checked_add(SignedDuration::from_secs(seconds)).ok()?;
    Some(format!("{time}{fraction}Z"))
}

/// Parses an RFC 3339 time into seconds and nanoseconds. Returns `None` if the time is invalid, or
/// more precise than its type.
pub fn read_time(text: &str, precision: Precision) -> Option<(i64, i64)> {
    let (date, clock) = text.split_once('T')?;
    let (clock, offset) = split_zone(clock)?;
    let (clock, fraction) = clock.split_once('.').unwrap_or((clock, "0"));
    let [year, month, day] = parse_numbers(date, '-', [4, 2, 2])?;
    let [hour, minute, second] = parse_numbers(clock, ':', [2, 2, 2])?;
    if fraction.is_empty() {
        return None;
    }
    // Padded to nine digits, the fraction is a number of nanoseconds.
    let [nanos] = parse_numbers(&format!("{fraction:0<9}"), '.', [9])?;

    let to_i8 = |number: i64| i8::try_from(number).ok();
    let date = Date::new(i16::try_from(year).ok()?, to_i8(month)?, to_i8(day)?).ok()?;
    let clock = Time::new(to_i8(hour)?, to_i8(minute)?, to_i8(second)?, 0).ok()?;
    let seconds = date.to_datetime(clock).duration_since(EPOCH).as_secs() - offset;
    // Reject a time that could not be shown again.
    let is_exact = precision == Precision::Seconds || nanos % 1000 == 0;
    if !is_exact {
        return None;
    }
    write_time(seconds, nanos, precision)?;
    Some((seconds, nanos))
}

/// Splits `Z` or `+01:00` off the end of a time of day. Returns the offset from UTC in seconds.
fn split_zone(clock: &str) -> Option<(&str, i64)> {
    if let Some(clock) = clock.strip_suffix('Z') {
        return Some((clock, 0));
    }
    let zone_start = clock.len().checked_sub("+01:00".len())?;
    let (clock, zone) = clock.split_at_checked(zone_start)?;
    let sign = match zone.get(..1)? {
        "+" => 1,
        "-" => -1,
        _ => return None,
    };
    let [hours, minutes] = parse_numbers(zone.get(1..)?, ':', [2, 2])?;
    if hours >= 24 || minutes >= 60 {
        return None;
    }
    Some((clock, sign * (hours * 3600 + minutes * 60)))
}

/// Parses fixed-width decimal numbers that are separated by `separator`.
fn parse_numbers<const N: usize>(
    text: &str,
    separator: char,
    digits: [usize; N],
) -> Option<[i64; N]> {
    let mut numbers = [0; N];
    let mut parts = text.split(separator);
    for (number, digits) in numbers.iter_mut().zip(digits) {
        let part = parts.next()?;
        let is_number = part.len() == digits && part.bytes().all(|byte| byte.is_ascii_digit());
        if !is_number {
            return None;
        }
        *number = part.parse().ok()?;
    }
    parts.next().is_none().then_some(numbers)
}

/// Formats nanoseconds as Go's `Duration.String` does: `1h0m0s`, `1.5s`, `100ms`.
pub fn write_duration(nanos: i64) -> String {
    let sign = if nanos < 0 { "-" } else { "" };
    let magnitude = nanos.unsigned_abs();
    const SECOND: u64 = self::SECOND.unsigned_abs();
    let text = match magnitude {
        0 => return "0s".to_owned(),
        1..1_000 => format!("{magnitude}ns"),
        1_000..1_000_000 => format!("{}µs", format_decimal(magnitude, 1_000)),
        1_000_000..SECOND => format!("{}ms", format_decimal(magnitude, 1_000_000)),
        _ => {
            let minutes = magnitude / (60 * SECOND);
            let seconds = format_decimal(magnitude % (60 * SECOND), SECOND);
            match (minutes / 60, minutes % 60) {
                (0, 0) => format!("{seconds}s"),
                (0, minutes) => format!("{minutes}m{seconds}s"),
                (hours, minutes) => format!("{hours}h{minutes}m{seconds}s"),
            }
        }
    };
    format!("{sign}{text}")
}

/// Formats `size / unit` without trailing zeros. `unit` is a power of ten.
fn format_decimal(size: u64, unit: u64) -> String {
    let whole = size / unit;
    let rest = size % unit;
    if rest == 0 {
        return whole.to_string();
    }
    let width = unit.ilog10() as usize;
    let digits = format!("{rest:0width$}");
    format!("{whole}.{}", digits.trim_end_matches('0'))
}

/// Parses a duration into nanoseconds, as Go's `time.ParseDuration` does.
pub fn read_duration(text: &str) -> Option<i64> {
    let (sign, mut rest) = match text.strip_prefix('-') {
        Some(rest) => (-1, rest),
        None => (1, text.strip_prefix('+').unwrap_or(text)),
    };
    if rest == "0" {
        return Some(0);
    }
    if rest.is_empty() {
        return None;
    }
    const UNITS: [(&str, i128); 8] = [
        ("ns", 1),
        ("us", 1_000),
        ("µs", 1_000), // U+00B5, the micro sign
        ("μs", 1_000), // U+03BC, the Greek letter
        ("ms", 1_000_000),
        ("s", 1_000_000_000),
        ("m", 60_000_000_000),
        ("h", 3_600_000_000_000),
    ];
    let mut total: i128 = 0;
    while !rest.is_empty() {
        let end = rest.find(|c: char| !c.is_ascii_digit() && c != '.')?;
        let (number, after) = rest.split_at_checked(end)?;
        let (name, unit) = UNITS.iter().find(|(name, _)| after.starts_with(name))?;
        rest = after.get(name.len()..)?;
        let (whole, fraction) = number.split_once('.').unwrap_or((number, ""));
        // An i64 has at most 19 digits.
        if (whole.is_empty() && fraction.is_empty()) || whole.len() > 19 || fraction.contains('.') {
            return None;
        }
        let read = |digits: &str| match digits {
            "" => Some(0),
            digits => digits.parse::<i128>().ok(),
        };
        // Further digits are below the resolution of one nanosecond.
        let fraction = fraction.get(..fraction.len().min(15))?;
        let denominator = 10_i128.pow(fraction.len() as u32);
        total += read(whole)? * unit + read(fraction)? * unit / denominator;
    }
    i64::try_from(sign * total).ok()
}

/// Returns true if `text` is a valid quantity: a number with an optional suffix or exponent.
pub fn is_quantity(text: &str) -> bool {
    const UNITS: [&str; 16] =
        ["", "n", "u", "m", "k", "M", "G", "T", "P", "E", "Ki", "Mi", "Gi", "Ti", "Pi", "Ei"];
    let number = text.strip_prefix(['+', '-']).unwrap_or(text);
    let end = number.find(|c: char| !c.is_ascii_digit() && c != '.').unwrap_or(number.len());
    let (number, unit) = number.split_at_checked(end).unwrap_or_default();
    let points = number.bytes().filter(|&byte| byte == b'.').count();
    let has_digits = number.len() > points;
    if points > 1 || !has_digits {
        return false;
    }
    if UNITS.contains(&unit) {
        return true;
    }
    let Some(exponent) = unit.strip_prefix(['e', 'E']) else {
        return false;
    };
    let digits = exponent.strip_prefix(['+', '-']).unwrap_or(exponent);
    // Go parses the exponent as a 64-bit integer; real exponents are far smaller.
    !digits.is_empty() && digits.len() <= 9 && digits.bytes().all(|byte| byte.is_ascii_digit())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_round_trip() {
        for (text, precision) in [
            ("2026-11-28T11:42:00Z", Precision::Seconds),
            ("1969-12-31T23:59:59Z", Precision::Seconds),
            ("2026-11-28T11:00:00.123456Z", Precision::Microseconds),
            ("1969-12-31T23:59:59.500000Z", Precision::Microseconds),
            ("2024-02-29T00:00:00Z", Precision::Seconds),
            ("1900-03-01T00:00:00Z", Precision::Seconds),
            ("0000-01-01T00:00:00Z", Precision::Seconds),
            ("0001-01-01T00:00:01Z", Precision::Seconds),
            ("9999-12-31T23:59:59Z", Precision::Seconds),
        ] {
            let (seconds, nanos) = read_time(text, precision).expect(text);
            assert_eq!(write_time(seconds, nanos, precision).as_deref(), Some(text));
        }
        assert_eq!(
            read_time("2026-11-28T12:42:00+01:00", Precision::Seconds),
            read_time("2026-11-28T11:42:00Z", Precision::Seconds)
        );
    }

    #[test]
    fn nanoseconds_in_old_leases_are_not_shown() {
        let shown = write_time(1_766_495_533, 490_084_070, Precision::Microseconds);
        assert_eq!(shown.as_deref(), Some("2025-12-23T13:12:13.490084Z"));
        assert_eq!(write_time(0, 1, Precision::Seconds), None);
        assert_eq!(read_time("2025-12-23T13:12:13.490084070Z", Precision::Microseconds), None);
    }

    #[test]
    fn invalid_times_are_rejected() {
        for text in [
            "",
            "yesterday",
            "2026-11-28",
            "2026-11-28 11:42:00Z",
            "2026-11-28T11:42:00",
            "2026-13-28T11:42:00Z",
            "2026-11-28T25:42:00Z",
            "2026-11-28T11:42Z",
            "2026-11-28T11:42:00.5Z",
            "2026-11-28T11:42:60Z",
            "0001-01-01T00:00:00Z",
            "2026-11-28T11:42:00Z[UTC]",
            "12026-11-28T11:42:00Z",
            "2026-02-29T11:42:00Z",
            "1900-02-29T11:42:00Z",
            "2026-00-28T11:42:00Z",
            "2026-11-00T11:42:00Z",
            "2026-11-31T11:42:00Z",
            "2026-11-28T11:42:00.Z",
            "2026-11-28T11:42:00+1:00",
            "2026-11-28T11:42:00+24:00",
            "2026-11-28T11:42:00é",
            "9999-12-31T23:59:59-01:00",
            "2026-11-28t11:42:00z",
        ] {
            assert_eq!(read_time(text, Precision::Seconds), None, "{text}");
        }
    }

    #[test]
    fn durations_round_trip() {
        for (nanos, text) in [
            (0, "0s"),
            (1, "1ns"),
            (1_500, "1.5µs"),
            (100_000_000, "100ms"),
            (1_500_000_000, "1.5s"),
            (3_600_000_000_000, "1h0m0s"),
            (-90_000_000_000, "-1m30s"),
            (i64::MAX, "2562047h47m16.854775807s"),
            (i64::MIN, "-2562047h47m16.854775808s"),
        ] {
            assert_eq!(write_duration(nanos), text);
            assert_eq!(read_duration(text), Some(nanos), "{text}");
        }
        assert_eq!(read_duration("1h"), Some(3_600_000_000_000));
        for text in ["", "5", "1x", "1.2.3s", "-", ".s", "9999999999h", "1 s"] {
            assert_eq!(read_duration(text), None, "{text}");
        }
    }

    #[test]
    fn quantities_are_known_by_their_syntax() {
        for text in ["0", "1.5", "100m", "1Gi", "12e6", "1E", "1E3", ".5", "5.", "-1k", "+2"] {
            assert!(is_quantity(text), "{text}");
        }
        for text in ["", "1.5x", "1gb", "Gi", ".", "1 Gi", "1.2.3", "e3", "1e", "--1", "1KI", "0x1"]
        {
            assert!(!is_quantity(text), "{text}");
        }
    }
}
