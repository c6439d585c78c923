//! Dates that end after any field, and the keys that they cover.

use std::ops::Range;

use jiff::Span;
use jiff::civil::DateTime;

use super::unit::Unit;
use crate::value::difference::common_prefix_len;

/// The form of a whole date. A digit stands for any digit, and is the default of an omitted field.
const TEMPLATE: &[u8; 29] = b"0000-01-01T00:00:00.000000000";

const EPOCH: DateTime = DateTime::constant(1970, 1, 1, 0, 0, 0, 0);

/// A year, month, day, hour, minute, second or decimal fraction of a second in UTC.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Period {
    /// The first nanosecond, counted from 1970.
    start: i128,
    /// The first nanosecond after the period.
    end: i128,
}

impl Period {
    /// Parses the name of a time, or its start up to the end of any field, such as `2025-01`.
    pub fn parse(text: &[u8]) -> Option<Period> {
        let text = text.strip_suffix(b"Z%").or_else(|| text.strip_suffix(b"Z")).unwrap_or(text);
        let length = match text.len() {
            4 => Span::new().years(1),
            7 => Span::new().months(1),
            10 => Span::new().days(1),
            13 => Span::new().hours(1),
            16 => Span::new().minutes(1),
            19 => Span::new().seconds(1),
            len @ 21..=29 => Span::new().nanoseconds(10_i64.pow(29 - len as u32)),
            _ => return None,
        };
        let fits = |(&byte, &model): (&u8, &u8)| match model {
            b'0'..=b'9' => byte.is_ascii_digit(),
            b'T' => matches!(byte, b'T' | b' '),
            _ => byte == model,
        };
        if !text.iter().zip(TEMPLATE).all(fits) {
            return None;
        }
        let mut whole = *TEMPLATE;
        whole[..text.len()].copy_from_slice(text);
        let start = date_time(&whole)?;
        let since_epoch = |time: DateTime| time.duration_since(EPOCH).as_nanos();
        Some(Period { start: since_epoch(start), end: since_epoch(start.saturating_add(length)) })
    }

    /// Returns the length in nanoseconds.
    pub(super) fn nanos(self) -> i128 {
        self.end - self.start
    }

    /// Returns the lowest key in `unit` that is not before the period.
    pub fn first_key(self, unit: Unit) -> [u8; 8] {
        saturating_key((self.start + unit.nanos() - 1).div_euclid(unit.nanos()))
    }

    /// Returns the highest key in `unit` that is not after the period. For a period before 1970, the
    /// result sorts before all keys of 8 bytes.
    pub fn last_key(self, unit: Unit) -> Vec<u8> {
        if self.end <= 0 {
            return vec![0];
        }
        saturating_key((self.end - 1) / unit.nanos()).to_vec()
    }
}

/// Reads a date in the form of [`TEMPLATE`]. Unlike jiff's parser, refuses the second 60.
fn date_time(text: &[u8; TEMPLATE.len()]) -> Option<DateTime> {
    fn field<T: std::str::FromStr>(text: &[u8], at: Range<usize>) -> Option<T> {
        str::from_utf8(&text[at]).ok()?.parse().ok()
    }
    let (year, month, day) = (field(text, 0..4)?, field(text, 5..7)?, field(text, 8..10)?);
    let (hour, minute, second) = (field(text, 11..13)?, field(text, 14..16)?, field(text, 17..19)?);
    DateTime::new(year, month, day, hour, minute, second, field(text, 20..29)?).ok()
}

fn saturating_key(count: i128) -> [u8; 8] {
    u64::try_from(count.max(0)).unwrap_or(u64::MAX).to_be_bytes()
}

/// Returns prefixes, one of which every time has whose name starts with `start`. A prefix can be
/// empty.
///
/// For example, `2025-01-0` selects a part of January 2025. In nanoseconds, that month reaches from
/// `0x1816…` to `0x181f…`, so its prefix in that unit is `0x18`.
pub fn key_prefixes(start: &[u8]) -> Vec<Vec<u8>> {
    let longest = start.len().min(TEMPLATE.len());
    let Some(period) = (0..=longest).rev().find_map(|len| Period::parse(&start[..len])) else {
        let is_start_of_year = start.starts_with(b"2") && start.iter().all(u8::is_ascii_digit);
        return if is_start_of_year { vec![Vec::new()] } else { Vec::new() };
    };
    let prefix_in = |unit| {
        let mut last = period.last_key(unit);
        last.truncate(common_prefix_len(&period.first_key(unit), &last));
        last
    };
    Unit::EACH.into_iter().map(prefix_in).collect()
}
