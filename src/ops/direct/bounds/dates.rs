//! Bounds that are dates, among keys that are times.

use std::ffi::OsStr;
use std::ops::Range;

use super::{ListBound, PathPosition, SelectedEntries, flag};
use crate::host::failure::{Failure, Result};
use crate::host::terminal::message::Note;
use crate::host::text::quote::Quotable;
use crate::ops::direct::path::{PathEntry, find_exact, path_components, requires_bucket};
use crate::value::bound::RangeEnd;
use crate::value::name::NameStyle;
use crate::value::time_name::{self, Period, Unit};

/// Returns true if the key of the bound `typed` may depend on the unit of the listed times.
pub fn may_be_date(typed: &OsStr, style: NameStyle) -> bool {
    style.has_times() && path_components(typed).pop().and_then(Period::parse).is_some()
}

impl SelectedEntries<'_> {
    /// Returns the meaning of the bound `typed`, if it is a date and each bucket that it limits has
    /// times in one unit. `located` is the result of [`Self::locate`].
    pub(super) fn date_bound(
        &self,
        typed: &OsStr,
        located: Option<&(&[u8], PathPosition)>,
        end: RangeEnd,
    ) -> Option<ListBound> {
        let name = located.map_or(typed.as_encoded_bytes(), |(name, _)| name);
        let period = Period::parse(name).filter(|_| self.style.has_times())?;
        let parts = match located {
            None => 0..self.parts.len(),
            // The next page starts at a printed path, even at that of the text key `2025`.
            Some(_) if self.is_printed_path(typed) => return None,
            Some((_, PathPosition::Inside(parts))) => parts.clone(),
            Some((_, PathPosition::At(_))) => self.parts_beside(typed)?,
        };
        let unit = self.common_unit(&self.parts[parts.clone()])?;
        let key = match end {
            RangeEnd::Lower => period.first_key(unit).to_vec(),
            RangeEnd::Upper => period.last_key(unit),
        };
        let is_path = located.is_some();
        Some(ListBound { end, parts, key, is_inside: true, is_path, has_namesake_outside: false })
    }

    fn is_printed_path(&self, typed: &OsStr) -> bool {
        let entry = find_exact(self.store, typed).ok().flatten();
        entry.is_some_and(|entry| entry.is_bucket() == requires_bucket(typed))
    }

    /// Returns the adjacent parts that are listed themselves, and have the same parent as `path`.
    fn parts_beside(&self, path: &OsStr) -> Option<Range<usize>> {
        let parent_of = |path: &OsStr| {
            let mut keys = self.path_keys(path);
            keys.pop();
            keys
        };
        let parent = parent_of(path);
        let is_beside = |part: &PathEntry| {
            !self.shows_contents(part) && parent_of(part.path.as_ref()) == parent
        };
        let start = self.parts.iter().position(is_beside)?;
        let len = self.parts[start..].iter().take_while(|part| is_beside(part)).count();
        Some(start..start + len)
    }

    /// Returns the unit of the times in `parts`, if there is only one, and each bucket with keys has
    /// a time.
    fn common_unit(&self, parts: &[PathEntry]) -> Option<Unit> {
        let mut common = None;
        for bucket in parts.chunk_by(|a, b| self.are_siblings(a, b)) {
            let (mut has_keys, mut has_times) = (false, false);
            // Each unit has its own range of keys, which IDs before it and text after it can hide.
            for start in Unit::EACH.map(Unit::lowest_key) {
                for key in self.samples(bucket, &start).flatten() {
                    has_keys = true;
                    if let Some(unit) = Unit::of_key(&key) {
                        has_times = true;
                        if *common.get_or_insert(unit) != unit {
                            return None;
                        }
                    }
                }
            }
            if has_keys && !has_times {
                return None;
            }
        }
        common
    }

    /// Refuses a date that [`Self::date_bound`] has not converted, if its bytes would select the
    /// wrong keys of `sample`. `name` is the last name of `typed`.
    ///
    /// For example, every name in nanoseconds sorts after all times in seconds. And with `--int`,
    /// `2025` is a number that sorts before all times.
    pub(super) fn verify_date(
        &self,
        typed: &OsStr,
        name: &[u8],
        end: RangeEnd,
        sample: &[Vec<u8>],
    ) -> Result<()> {
        let units: Vec<_> = sample.iter().filter_map(|key| Unit::of_key(key)).collect();
        let (problem, next) = match time_name::key(name).and_then(|key| Unit::of_key(&key)) {
            Some(unit) if units.contains(&unit) => return Ok(()),
            Some(unit) if !units.is_empty() => (
                format!("counts {}, but the keys count {}", unit.noun(), units[0].noun()),
                format!("give the bound in the form {}", units[0].name_pattern()),
            ),
            Some(_) if sample.iter().any(|key| time_name::resembles_name(key)) => (
                "is a binary time, but the keys are text".to_owned(),
                "leave out the final %".to_owned(),
            ),
            None if may_be_date(typed, self.style)
                && !units.is_empty()
                && units.len() == sample.len() =>
            {
                (
                    "is a date, but the listed keys are not all times in one unit".to_owned(),
                    "list one bucket at a time, or select the keys with a wildcard".to_owned(),
                )
            }
            _ => return Ok(()),
        };
        let what = format!("{} {} {problem}", flag(end), typed.maybe_quote());
        // With `--force`, these bytes would select all times or none, so that option is not advised.
        Err(Failure::new(what, next))
    }

    /// Returns the hint for a refused bound `name` that would be a date among the times of `sample`.
    pub(super) fn advice_on_option(&self, name: &[u8], sample: &[Vec<u8>]) -> Option<Note> {
        let would_help = !self.style.has_times()
            && self.store.vfs().program().is_none()
            && Period::parse(name).is_some()
            && sample.iter().any(|key| time_name::is_time(key));
        would_help.then(|| Note::hint("to give bounds as dates, add --names times"))
    }
}
