//! Refuses two upper bounds that come from a mistake in a script, and would select a whole bucket.
//!
//! Both rules apply with `--exact`, where correct scripts rely on a comparison of bytes. So they are
//! narrow: `--to '~'`, `--to 9999` and `--from users/` all stay valid.

use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt;

use super::{FORCE_ADVICE, ListBound, SelectedEntries, mismatch_failure};
use crate::bolt::text::is_text;
use crate::host::failure::{Failure, Result};
use crate::host::terminal::message::Note;
use crate::host::text::quote::Quotable;
use crate::ops::direct::path::{PathEntry, is_exact};
use crate::ops::direct::range::sample_keys;
use crate::value::bound::{Mismatch, RangeEnd, is_text_above_number};

impl SelectedEntries<'_> {
    /// Verifies the upper bound, which the user has given as `typed`.
    ///
    /// # Errors
    /// The bound is the listed bucket itself. With `--exact`, also if the bound is a number, a date
    /// or `null` as text, and its range ends in a binary number.
    pub fn verify_upper_bound(
        &self,
        typed: &OsStr,
        [lower, upper]: &[Option<ListBound>; 2],
        is_reversed: bool,
    ) -> Result<()> {
        let Some(upper) = upper.as_ref().filter(|bound| !bound.is_path) else {
            return Ok(());
        };
        // A reversed listing starts at this bound, and the cursor of its first page is empty.
        if !is_reversed && self.lacks_last_name(typed, upper) {
            let what =
                format!("--to {} is the listed bucket, not a key in it", typed.maybe_quote());
            return Err(Failure::new(what, "is a variable empty?").with(Note::hint(FORCE_ADVICE)));
        }
        let is_plain_text = upper.key == typed.as_bytes() && is_text(&upper.key);
        if is_plain_text && is_exact(self.store) {
            self.verify_last_keys(typed, lower.as_ref())?;
        }
        Ok(())
    }

    /// Iterates over the stored buckets whose contents are listed, with the indexes of their parts.
    fn listed_buckets(&self) -> impl Iterator<Item = (usize, &PathEntry)> {
        let parts = self.parts.iter().enumerate();
        parts.filter(|(_, part)| self.shows_contents(part) && !part.attr.ino.is_in_key_tree())
    }

    /// Returns true if `typed` ends in a slash, names a listed bucket or the parent of a listed entry,
    /// and is the start of no listed key.
    ///
    /// For example, `--to "log/$day"` with an empty variable is the key `log/`, which is above every
    /// date. But the bucket `users` may have the keys `users/al` and `users/bo`.
    fn lacks_last_name(&self, typed: &OsStr, upper: &ListBound) -> bool {
        // `/log/` is a key that starts with a slash.
        if !typed.as_bytes().ends_with(b"/") || typed.as_bytes().starts_with(b"/") {
            return false;
        }
        let keys = self.path_keys(typed);
        let is_named = |(index, part): (usize, &PathEntry)| {
            let names_bucket = |path: &OsStr| {
                let listed = self.path_keys(path);
                // `log/2026-*` lists entries of the bucket `log` too.
                let is_parent = listed.split_last().is_some_and(|(_, parent)| parent == keys);
                is_parent || (listed == keys && self.shows_contents(part))
            };
            // The operand may spell the bucket in another way than the listing does.
            let operand = self.operands.partition_point(|(_, parts)| parts.end <= index);
            !part.attr.ino.is_in_key_tree()
                && (names_bucket(part.path.as_ref())
                    || names_bucket(self.operands[operand].0.typed))
        };
        if !self.parts.iter().enumerate().any(is_named) {
            return false;
        }
        !self.samples(&self.parts, &upper.key).flatten().any(|key| key.starts_with(&upper.key))
    }

    /// Compares the text `typed` with the last key of its range in each listed bucket.
    fn verify_last_keys(&self, typed: &OsStr, lower: Option<&ListBound>) -> Result<()> {
        let vfs = self.store.vfs();
        let text = typed.as_bytes();
        for (index, bucket) in self.listed_buckets() {
            if lower.is_some_and(|bound| bound.excludes_part(index)) {
                continue;
            }
            let range = lower.and_then(|bound| bound.key_in(index)).unwrap_or_default()..=text;
            let mut keys = sample_keys(&vfs, bucket, text);
            keys.retain(|key| range.contains(&key.as_slice()));
            if let Some(last) = keys.last()
                && is_text_above_number(text, last)
            {
                // The usual refusal has the better advice, if the other keys show their form.
                self.verify_form(typed, text, text, RangeEnd::Upper, &keys)?;
                let found = Mismatch { example: last, intended: None, is_little_endian: false };
                let problem = "is text, but the last key of its range is binary";
                return Err(mismatch_failure(typed, text, RangeEnd::Upper, problem, "", &found));
            }
        }
        Ok(())
    }
}
