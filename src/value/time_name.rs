//! Keys that are Unix times, and their names for `--names times`.
//!
//! A *time* is a big-endian key of 8 bytes that is not text, and whose positive int64 has 10, 13, 16
//! or 19 decimal digits: seconds, milliseconds, microseconds or nanoseconds since September 2001.
//! The rule looks at no other key, so a name never changes with its neighbors.
//!
//! The name is the date in UTC with 0, 3, 6 or 9 digits after the second, and a final `%`, as in
//! `2025-01-02T03:04:05.000Z%`. The digits give the unit, so the name alone gives the key. No text
//! key has such a name, because its `%` is escaped. A copy into a mount without the option therefore
//! fails, instead of storing the date as text.
//!
//! Composite keys, such as two IDs or a time with a suffix, deliberately have no layouts. Both ways
//! to name them lose data. Without a mark, a view that lacks the layout commits `7,4` as text. With
//! a mark, a part of the name is no longer the name of the key that it refers to, and the cleanup
//! `test -e orders/${f#*,} || rm $f` deletes every valid index entry.

mod period;

use jiff::Timestamp;

use crate::bolt::text::is_text;
pub use period::{Period, key_prefixes};

/// The last byte of the name of a time.
pub const MARK: u8 = b'%';

/// The unit in which a time counts.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Unit {
    /// The number has 10 digits.
    Seconds,
    /// The number has 13 digits.
    Milliseconds,
    /// The number has 16 digits.
    Microseconds,
    /// The number has 19 digits.
    Nanoseconds,
}

impl Unit {
    /// All units, in the order of their keys.
    pub const EACH: [Unit; 4] =
        [Unit::Seconds, Unit::Milliseconds, Unit::Microseconds, Unit::Nanoseconds];

    /// Returns the unit of `key`, if it is a time.
    pub fn of_key(key: &[u8]) -> Option<Unit> {
        let count = i64::from_be_bytes(key.try_into().ok()?);
        let unit = match count.checked_ilog10()? + 1 {
            10 => Unit::Seconds,
            13 => Unit::Milliseconds,
            16 => Unit::Microseconds,
            19 => Unit::Nanoseconds,
            _ => return None,
        };
        (!is_text(key)).then_some(unit)
    }

    /// Returns the number of digits that a name has after the second.
    fn fraction_digits(self) -> u32 {
        match self {
            Unit::Seconds => 0,
            Unit::Milliseconds => 3,
            Unit::Microseconds => 6,
            Unit::Nanoseconds => 9,
        }
    }

    /// Returns the plural noun for a message.
    pub fn noun(self) -> &'static str {
        match self {
            Unit::Seconds => "seconds",
            Unit::Milliseconds => "milliseconds",
            Unit::Microseconds => "microseconds",
            Unit::Nanoseconds => "nanoseconds",
        }
    }

    /// Returns the form of the names in this unit, for a hint.
    pub fn name_pattern(self) -> &'static str {
        match self {
            Unit::Seconds => "YYYY-MM-DDThh:mm:ssZ%",
            Unit::Milliseconds => "YYYY-MM-DDThh:mm:ss.000Z%",
            Unit::Microseconds => "YYYY-MM-DDThh:mm:ss.000000Z%",
            Unit::Nanoseconds => "YYYY-MM-DDThh:mm:ss.000000000Z%",
        }
    }

    /// Returns the lowest key that is a time in this unit.
    pub fn lowest_key(self) -> [u8; 8] {
        10_u64.pow(9 + self.fraction_digits()).to_be_bytes()
    }

    /// Returns the length of the unit in nanoseconds.
    fn nanos(self) -> i128 {
        10_i128.pow(9 - self.fraction_digits())
    }
}

/// Returns true if `key` is a time.
pub fn is_time(key: &[u8]) -> bool {
    Unit::of_key(key).is_some()
}

/// Returns true if `key` is text that may be a misspelled name of a time. All times lie between the
/// years 2001 and 2286.
pub fn resembles_name(key: &[u8]) -> bool {
    key.starts_with(b"2") && is_text(key)
}

/// Returns the date of `key` in RFC 3339, if it is a time. That is its name without the final `%`.
pub fn date(key: &[u8]) -> Option<String> {
    let unit = Unit::of_key(key)?;
    let count = i64::from_be_bytes(key.try_into().ok()?);
    let time = Timestamp::from_nanosecond(i128::from(count) * unit.nanos()).ok()?;
    Some(format!("{time:.*}", unit.fraction_digits() as usize))
}

/// Reverses [`date`]. Any other spelling of the same instant stands for no key.
pub fn key_of_date(text: &[u8]) -> Option<[u8; 8]> {
    let period = Period::parse(text)?;
    let unit = Unit::EACH.into_iter().find(|unit| unit.nanos() == period.nanos())?;
    let key = period.first_key(unit);
    (date(&key)?.as_bytes() == text).then_some(key)
}

/// Returns the name of `key`, if it is a time.
pub fn name(key: &[u8]) -> Option<String> {
    let mut name = date(key)?;
    name.push(MARK.into());
    Some(name)
}

/// Reverses [`name`].
pub fn key(name: &[u8]) -> Option<[u8; 8]> {
    key_of_date(name.strip_suffix(&[MARK])?)
}

/// Returns true if a tool can have made `name` from the name of a time, as in `NAME.bak`,
/// `.NAME.swp` and `#NAME#`.
pub fn is_derived(name: &[u8]) -> bool {
    let Some(mark) = name.iter().position(|&byte| byte == MARK) else {
        return false;
    };
    let prefix_len = name.iter().take_while(|byte| b".#~_".contains(byte)).count();
    let suffix = &name[mark + 1..];
    // A second mark or a final space is a slip in a format for date(1).
    let is_suffix = is_text(suffix)
        && !suffix.iter().any(|&byte| byte == MARK || byte == b'/')
        && !suffix.ends_with(b" ");
    let has_affix = is_suffix || (suffix.is_empty() && prefix_len > 0);
    has_affix && key(&name[prefix_len..=mark]).is_some()
}

#[cfg(test)]
mod tests;
