//! The units of times, which the number of digits tells apart.

use crate::bolt::text::is_text;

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
    pub(super) fn fraction_digits(self) -> u32 {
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
    pub(super) fn nanos(self) -> i128 {
        10_i128.pow(9 - self.fraction_digits())
    }
}
