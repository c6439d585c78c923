//! Fixed-width binary numbers, as Go's `encoding/binary` writes them into keys and values.

use super::encoding::is_text;
use crate::host::command_line::CommandLine;

/// The byte order of a binary number.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ByteOrder {
    /// Most significant byte first: the convention for bbolt keys, which then sort by number.
    BigEndian,
    /// Least significant byte first.
    LittleEndian,
}

impl ByteOrder {
    /// Reads up to eight bytes as an unsigned integer.
    pub fn read(self, bytes: &[u8]) -> u64 {
        let push = |number: u64, &byte: &u8| number << 8 | u64::from(byte);
        match self {
            ByteOrder::BigEndian => bytes.iter().fold(0, push),
            ByteOrder::LittleEndian => bytes.iter().rev().fold(0, push),
        }
    }

    /// Returns the lowest `width` bytes of `number`, at most eight.
    pub fn write(self, number: u64, width: usize) -> Vec<u8> {
        let mut bytes = number.to_le_bytes().to_vec();
        bytes.truncate(width);
        if self == ByteOrder::BigEndian {
            bytes.reverse();
        }
        bytes
    }

    /// Reads eight bytes as a float64 of an everyday magnitude. Integers and timestamps fall
    /// outside of that range.
    pub fn read_float(self, bytes: &[u8]) -> Option<f64> {
        let float = f64::from_bits(self.read(bytes));
        (bytes.len() == 8 && (1e-9..1e15).contains(&float.abs())).then_some(float)
    }
}

/// The binary layout of a stored number.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct NumberLayout {
    /// Length in bytes: 1, 2, 4 or 8.
    pub width: usize,
    /// The byte order.
    pub order: ByteOrder,
    /// A float64, not an integer.
    pub is_float: bool,
}

impl NumberLayout {
    /// Guesses the layout of `value`. Returns `None` for text and for a length that no number has.
    pub fn guess(value: &[u8]) -> Option<NumberLayout> {
        use ByteOrder::{BigEndian, LittleEndian};
        if !matches!(value.len(), 1 | 2 | 4 | 8) || is_text(value) {
            return None;
        }
        let big = BigEndian.read(value);
        let little = LittleEndian.read(value);
        let is_small = |number: u64| fits_lower_half(number, value.len());
        // The first plausible reading wins. A big-endian float comes first: a round one ends in
        // zeros, and would pass for a small little-endian integer. Timestamps and little-endian
        // floats count only if the reversed bytes are not a small integer.
        let (order, is_float) = if BigEndian.read_float(value).is_some() {
            (BigEndian, true)
        } else if is_timestamp(big) && !is_small(little) {
            (BigEndian, false)
        } else if is_timestamp(little) && !is_small(big) {
            (LittleEndian, false)
        } else if LittleEndian.read_float(value).is_some() && !is_small(big) {
            (LittleEndian, true)
        } else if little < big && is_small(little) {
            (LittleEndian, false)
        } else {
            (BigEndian, false)
        };
        Some(NumberLayout { width: value.len(), order, is_float })
    }

    /// Returns true for the layout in which `--int` stores a number.
    pub fn is_of_int(self) -> bool {
        self == NumberLayout { width: 8, order: ByteOrder::BigEndian, is_float: false }
    }

    /// Returns the `boltfs value` command that prints `number` in this layout. Without a valid
    /// `number`, the command has a placeholder.
    pub fn command(self, number: &str) -> CommandLine {
        let kind = if self.is_float { "--float" } else { "--int" };
        let is_valid = if self.is_float {
            number.parse::<f64>().is_ok()
        } else {
            number.parse::<i128>().is_ok()
        };
        let mut command = CommandLine::new("value");
        command = if is_valid {
            command.option(kind, number)
        } else {
            command.placeholder_option(kind, "NUMBER")
        };
        if self.width != 8 {
            command = command.option("--bytes", self.width);
        }
        command.flag_if(self.order == ByteOrder::LittleEndian, "--little-endian")
    }
}

/// Unix times from 2001 to 2096, in seconds.
const RECENT_UNIX_SECONDS: std::ops::Range<u64> = 1_000_000_000..4_000_000_000;

/// Returns how many units make a second if `number` is a recent Unix time in seconds, milliseconds,
/// microseconds or nanoseconds.
pub fn timestamp_unit(number: u64) -> Option<u64> {
    [1, 1_000, 1_000_000, 1_000_000_000]
        .into_iter()
        .find(|unit| RECENT_UNIX_SECONDS.contains(&(number / unit)))
}

/// Returns true if the upper half of a `number` of `width` bytes is zero. That is typical of
/// counters and IDs, and rare for other data or in the wrong byte order.
fn fits_lower_half(number: u64, width: usize) -> bool {
    let bits = width * 8;
    number >> (bits / 2) == 0
}

fn is_timestamp(number: u64) -> bool {
    timestamp_unit(number).is_some()
}

/// Returns true if `value` has a plausible reading as a number of 4 or 8 bytes. Short
/// variable-length encodings, such as protobuf, have these lengths by chance.
pub fn is_likely_number(value: &[u8]) -> bool {
    NumberLayout::guess(value).is_some_and(|NumberLayout { width, order, is_float }| {
        let number = order.read(value);
        width >= 4 && (is_float || is_timestamp(number) || fits_lower_half(number, width))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn advice(old: &[u8]) -> Option<String> {
        NumberLayout::guess(old).map(|layout| {
            layout.command("9").to_string().replace("boltfs value ", "").replace('9', "N")
        })
    }

    #[test]
    fn the_advised_command_keeps_the_layout() {
        let nanos = 1_700_000_000_000_000_000u64;
        for (old, wanted) in [
            (&7u64.to_be_bytes()[..], "--int N"),
            (&64u64.to_be_bytes(), "--int N"),
            (&20u64.to_be_bytes(), "--int N"),
            (&0u64.to_be_bytes(), "--int N"),
            (&nanos.to_be_bytes(), "--int N"),
            (&7u64.to_le_bytes(), "--int N --little-endian"),
            (&7u32.to_be_bytes(), "--int N --bytes 4"),
            (&[1], "--int N --bytes 1"),
            (&1.5f64.to_be_bytes(), "--float N"),
            (&0.1f64.to_le_bytes(), "--float N --little-endian"),
        ] {
            assert_eq!(advice(old).as_deref(), Some(wanted), "{old:?}");
        }
    }
}
