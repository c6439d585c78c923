//! Refuses a range of decimal text keys that selects other keys than the same range of numbers:
//! byte by byte, `100` is below `50`.

use std::cmp::Ordering;
use std::ops::ControlFlow;

use super::{DIGITS, FORCE_ADVICE, ListBound, Listing};
use crate::bolt::live::KeyRange;
use crate::host::command_line::CommandLine;
use crate::host::failure::{Failure, Result};
use crate::host::terminal::logging;
use crate::host::terminal::message::{Message, Note};
use crate::ops::direct::path::{PathEntry, path_components};
use crate::ops::direct::range::{for_each_in_range, sort_key};
use crate::value::int;

const CAUSE: &str = "the keys are decimal text, and a range compares bytes";

/// A key that is in the range of bytes or in the range of numbers, but not in both.
enum Misplaced {
    /// The bounds are numbers like the keys.
    Certainly(Vec<u8>),
    /// A bound is shorter than every key, and may be meant as a prefix.
    UnlessPrefix(Vec<u8>),
}

impl Listing<'_> {
    /// Verifies that the lower and the upper bound select the same decimal keys in both orders.
    /// Only warns if a bound may be a prefix.
    ///
    /// # Errors
    /// A key is in one of the two ranges only.
    pub fn verify_decimal_range(&self, bounds: &[Option<ListBound>; 2]) -> Result<()> {
        let mut start = 0;
        let mut warning = None;
        for group in self.parts.chunk_by(|a, b| self.are_siblings(a, b)) {
            let end = start + group.len();
            let limits_group = |bound: &&ListBound| {
                if bound.is_inside {
                    bound.parts.contains(&start)
                } else {
                    !self.shows_contents(&group[0])
                        && start <= bound.parts.start
                        && bound.parts.end <= end
                }
            };
            let [from, to] =
                bounds.each_ref().map(|it| Some(it.as_ref().filter(limits_group)?.key.clone()));
            let range = KeyRange { from, to, is_reversed: false, limit: None };
            let hints = || self.hints_on_decimals(&group[0], &range);
            match self.find_misplaced(group, &range) {
                Some(Misplaced::Certainly(key)) => {
                    let verb = if range.contains(&key) { "include" } else { "leave out" };
                    let what = format!("{CAUSE}: it would {verb} {}", key.escape_ascii());
                    return Err(Failure::of(what).with_all(hints()));
                }
                Some(Misplaced::UnlessPrefix(key)) if warning.is_none() => {
                    let verb = if range.contains(&key) { "includes" } else { "leaves out" };
                    let what = format!("{CAUSE}: it {verb} {}", key.escape_ascii());
                    warning = Some(Message::warning(what).with_all(hints()));
                }
                _ => {}
            }
            start = end;
        }
        warning.into_iter().for_each(logging::warn);
        Ok(())
    }

    /// Returns a key of `group` on which the two orders disagree. Every key that would be printed is
    /// tested. Of the others, a sample from both ends and around the bounds is.
    fn find_misplaced(&self, group: &[PathEntry], range: &KeyRange) -> Option<Misplaced> {
        let bounds = [&range.from, &range.to].into_iter().flatten().filter(|key| is_id(key));
        let mut places: Vec<_> = bounds.map(Vec::as_slice).collect();
        if !places.is_empty() && self.shows_contents(&group[0]) {
            places.extend(DIGITS.chunks(1));
        }
        let mut sample: Vec<_> =
            places.iter().flat_map(|key| self.samples(group, key)).flatten().collect();
        // Some hashes have only digits by chance.
        let all = sample.iter().filter(|key| key.first().is_some_and(u8::is_ascii_digit)).count();
        sample.retain(|key| is_number(key));
        if sample.len() * 2 <= all {
            return None;
        }
        let are_dates = sample.iter().all(|key| is_date(key));
        // A bound of fewer than `number_len` digits counts as a prefix.
        let is_misplaced = |key: &[u8], number_len: usize| {
            let number = &key[key.iter().take_while(|&&digit| digit == b'0').count()..];
            let number = if number.is_empty() { b"0" } else { number };
            let compare = |bound: &[u8]| {
                let is_prefix =
                    bound.len() < number_len || (are_dates && bound.get(..4).is_some_and(is_date));
                if is_id(bound) && !is_prefix {
                    (number.len(), number).cmp(&(bound.len(), bound))
                } else {
                    key.cmp(bound)
                }
            };
            let is_outside = range.from.as_deref().map(compare) == Some(Ordering::Less)
                || range.to.as_deref().map(compare) == Some(Ordering::Greater);
            is_number(key) && is_outside == range.contains(key)
        };
        // An ID is no prefix of a key that is padded with zeros.
        let shortest = sample.iter().filter(|key| is_id(key)).map(Vec::len).min().unwrap_or(0);
        let mut found = sample.iter().find(|key| is_misplaced(key, shortest)).cloned();
        if found.is_none() && self.shows_contents(&group[0]) {
            let vfs = self.store.vfs();
            // The listing reports damage.
            let _ = for_each_in_range(self.store, &group[0], range, &mut |entry| {
                found = Some(sort_key(&vfs, &entry)).filter(|key| is_misplaced(key, shortest));
                if found.is_some() { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
            });
        }
        found.map(Misplaced::Certainly).or_else(|| {
            sample.into_iter().find(|key| is_misplaced(key, 0)).map(Misplaced::UnlessPrefix)
        })
    }

    fn hints_on_decimals(&self, part: &PathEntry, range: &KeyRange) -> [Note; 2] {
        let next = match self.awk_filter(part, range) {
            Some(command) => Note::hint("to select by number").run(command),
            None => Note::hint("to select by number, filter the whole list"),
        };
        [next, Note::hint(FORCE_ADVICE)]
    }

    /// Returns a pipeline that lists the numbers in `range`, if awk can compare them exactly.
    fn awk_filter(&self, part: &PathEntry, range: &KeyRange) -> Option<String> {
        /// A double has this many exact digits.
        const MAX_DIGITS: usize = 15;
        let [(operand, _)] = &self.operands[..] else {
            return None;
        };
        let field =
            path_components(part.path.as_ref()).len() + usize::from(self.shows_contents(part));
        let mut condition = format!("${field} ~ /^[0-9]+$/");
        for (bound, operator) in [(&range.from, ">="), (&range.to, "<=")] {
            if let Some(bound) = bound {
                let number = int::parse(bound).filter(|_| bound.len() <= MAX_DIGITS)?;
                condition.push_str(&format!(" && ${field} {operator} {number}"));
            }
        }
        let ls =
            CommandLine::on("ls", self.store.path()).flag_if(self.is_flat, "-d").arg(operand.typed);
        Some(format!("{ls} | awk -F/ '{condition}'"))
    }
}

/// Returns true for digits, which may be padded with zeros.
fn is_number(key: &[u8]) -> bool {
    !key.is_empty() && key.iter().all(u8::is_ascii_digit)
}

fn is_id(key: &[u8]) -> bool {
    int::is_decimal(key) && !key.starts_with(b"-")
}

/// Returns true for digits that start with a year, and go on with a month and a day or end.
fn is_date(digits: &[u8]) -> bool {
    let pairs = [(b"19", b"20"), (b"00", b"99"), (b"01", b"12"), (b"01", b"31")];
    let fits = |(pair, (low, high)): (&[u8], (&[u8; 2], &[u8; 2]))| {
        pair.len() == 2 && (&low[..]..=&high[..]).contains(&pair)
    };
    digits.len() >= 4 && digits.chunks(2).zip(pairs).all(fits)
}
