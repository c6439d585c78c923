//! Notices a text bound such as `H:500` that selects other keys than its number suggests.
//!
//! As bytes, `H:1000` precedes `H:500`. A refusal would also stop the ranges that mean this order,
//! such as `--from 2026-03-1 --to 2026-03-2`. Those print only numbers on one side of the bound, so
//! the sign of a mistake is a listing with numbers on both sides.

use super::ListBound;
use crate::bolt::text::is_text;
use crate::host::text::quote::Quotable;
use crate::value::bound::RangeEnd;
use crate::value::name::{NameStyle, Parent};

/// Watches the names that one bucket prints within a bound.
pub struct NumberWatch {
    /// The bound, as a name.
    bound: Vec<u8>,
    /// The length of `bound` without its final digits.
    prefix_len: usize,
    end: RangeEnd,
    has_name_within: bool,
    /// The first name whose number is beyond the bound's.
    name_beyond: Option<Vec<u8>>,
}

impl NumberWatch {
    /// Returns a watch if `bound` is text that ends in a number. The bound at which a listing starts
    /// gets none if a script resumes there: it is a printed path, or the listing `has_limit`.
    pub fn of(
        bound: &ListBound,
        is_reversed: bool,
        has_limit: bool,
        style: NameStyle,
    ) -> Option<NumberWatch> {
        let is_start = is_reversed == (bound.end == RangeEnd::Upper);
        if !is_text(&bound.key) || (is_start && (has_limit || bound.is_path)) {
            return None;
        }
        let digits = bound.key.iter().rev().position(|byte| !byte.is_ascii_digit())?;
        let mut name = Vec::new();
        style.encode_whole_into(&mut name, &bound.key, Parent::Other);
        let prefix_len = name.len().checked_sub(digits)?;
        is_number(&name[prefix_len..]).then_some(NumberWatch {
            bound: name,
            prefix_len,
            end: bound.end,
            has_name_within: false,
            name_beyond: None,
        })
    }

    /// Takes a printed `name`. Returns the warning once numbers on both sides have been printed.
    pub fn meet(&mut self, name: &[u8]) -> Option<String> {
        name.strip_prefix(&self.bound[..self.prefix_len]).filter(|rest| is_number(rest))?;
        // The name is within the bound as bytes, so only another length takes its number beyond.
        let is_beyond = match self.end {
            RangeEnd::Lower => name.len() < self.bound.len(),
            RangeEnd::Upper => name.len() > self.bound.len(),
        };
        if is_beyond {
            self.name_beyond.get_or_insert_with(|| name.to_vec());
        } else {
            self.has_name_within = true;
        }
        let beyond = self.name_beyond.as_ref().filter(|_| self.has_name_within)?;
        let [bound, beyond] = [&self.bound, beyond].map(|name| String::from_utf8_lossy(name));
        Some(format!(
            "{} {} includes {}: a range compares bytes, not numbers",
            super::flag(self.end),
            bound.maybe_quote(),
            beyond.maybe_quote()
        ))
    }
}

/// Returns true for digits without a leading zero. Padded numbers sort as their bytes do.
fn is_number(digits: &[u8]) -> bool {
    matches!(digits, [b'1'..=b'9', rest @ ..] if rest.iter().all(u8::is_ascii_digit))
}
