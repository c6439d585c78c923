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
mod unit;

use jiff::Timestamp;

use crate::bolt::text::is_text;
pub use period::{Period, key_prefixes};
pub use unit::Unit;

/// The last byte of the name of a time.
pub const MARK: u8 = b'%';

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
