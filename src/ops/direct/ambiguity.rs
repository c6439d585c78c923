//! Reports the operands of a write that may mean another key than the one that is written.
//!
//! The write is refused if it is certainly wrong, unsafe if the stored keys contradict it, and gets
//! a warning if they cannot tell.

use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt;

use super::operand::{Operand, shown_paths};
use super::path::{PathEntry, find_exact};
use super::spelling::{DroppedSlash, Reading, SpelledAs, from_first_name};
use crate::bolt::text::is_text;
use crate::fs::program::is_tree;
use crate::fs::vfs::seek::Share;
use crate::guard::rules;
use crate::host::failure::{Failure, Result};
use crate::host::terminal::logging;
use crate::host::terminal::message::{Message, Note};
use crate::host::text::quote::Quotable;
use crate::value::dump::path::printed_key;
use crate::value::name::Parent;

/// Reports the other meanings of `operand`, which a command writes or deletes.
pub fn report(operand: &Operand<'_>) {
    warn_of_other_keys(operand.typed, operand.twins());
    if let Some(reading) = reading_in_buckets(operand) {
        for slash in reading.dropped_slashes() {
            report_dropped_slash(operand, reading, slash);
        }
    }
}

/// Warns that `typed` is written as a path, although it has the `spelled` readings.
pub fn warn_of_other_keys(typed: &OsStr, spelled: &[Reading]) {
    if !spelled.is_empty() {
        logging::warn(Message::warning(format!(
            "{} is taken as a path, but it also spells {}",
            typed.maybe_quote(),
            shown_paths(spelled, " and ")
        )));
    }
}

/// Returns the reading of `operand`, unless it leads to etcd's keys, which have their own rules.
fn reading_in_buckets<'a>(operand: &'a Operand<'_>) -> Option<&'a Reading> {
    let reading = operand.reading().ok()??;
    (!reading.segments.first().is_some_and(|top| is_tree(&top.key))).then_some(reading)
}

/// Reports a slash that the path drops, as in `pages//about` if there is no key `/about`. The write
/// is unsafe if all keys of the bucket start with a slash. It gets a warning if some keys do, or if
/// the bucket is empty.
fn report_dropped_slash(operand: &Operand<'_>, reading: &Reading, slash: DroppedSlash) {
    let (before, after) = reading.path.as_bytes().split_at(slash.offset);
    // The name has a slash of its own.
    if from_first_name(after).starts_with(b"%2F") {
        return;
    }
    let kept = [before, b"%2F", &after[1..]].concat();
    let advice = format!("to keep the slash, give {}", OsStr::from_bytes(&kept).maybe_quote());
    let typed = operand.typed.maybe_quote();
    let has_twins = !operand.twins().is_empty();
    match operand.store.vfs().share_of_prefix(&reading.keys(slash.depth), b"/") {
        Share::None => {}
        // A slash before a top-level bucket is usual.
        Share::OfNoKeys | Share::Some if slash.depth == 0 || has_twins => {}
        Share::OfNoKeys | Share::Some => {
            let warning = format!("{typed} has two slashes in a row, which count as one");
            logging::warn(Message::warning(warning).with(Note::hint(advice)));
        }
        // The wildcard matches the slash of each key.
        Share::All if from_first_name(after).starts_with(b"*") && !has_twins => {}
        Share::All => operand.store.add_unsafe(
            rules::DOUBTFUL_INPUT,
            [format!(
                "{typed} loses a slash, but all keys of that bucket start with one; {advice}"
            )],
        ),
    }
}

/// Makes the edit unsafe if `--int` has led a decimal to a text key, in a bucket that has numbers.
pub fn report_text_among_numbers(operand: &Operand<'_>, reading: &Reading) {
    let vfs = operand.store.vfs();
    for (depth, segment) in reading.segments.iter().enumerate() {
        if segment.spelled_as == SpelledAs::Decimal
            && is_text(&segment.key)
            && vfs.share_of_prefix(&reading.keys(depth), &[0]) == Share::Some
        {
            let digits = String::from_utf8_lossy(&segment.key);
            operand.store.add_unsafe(rules::DOUBTFUL_INPUT, [format!(
                "{} reaches the text key %3{digits} among numbers; for the number, first rename \
                 %3{digits} to {digits} with `boltfs mv --int`",
                operand.typed.maybe_quote()
            )]);
        }
    }
}

/// Refuses to take a whole bucket for an operand that also spells one entry of it, as `comments//`
/// spells the bucket `/`.
pub fn refuse_parent_of_twin(operand: &Operand<'_>) -> Result<()> {
    let Some(path) = reading_in_buckets(operand).filter(|it| it.missing().is_empty()) else {
        return Ok(());
    };
    let twin = operand.twins().iter().find(|twin| twin.segments.len() > path.segments.len());
    let (Some(twin), Some(bucket)) = (twin, find_exact(operand.store, &path.path)?) else {
        return Ok(());
    };
    let what = format!(
        "{} can mean {}, or all of {}",
        operand.typed.maybe_quote(),
        twin.path.maybe_quote(),
        bucket.display_path().maybe_quote()
    );
    Err(Failure::new(what, "give one of these paths; --force takes the second"))
}

/// Makes the move of `source`, which was typed as `from`, unsafe if `to` repeats its spelling for
/// another key, in a bucket that has no keys to show the right form.
pub fn report_respelled_move(from: &OsStr, source: &PathEntry, to: &Operand<'_>) {
    let Some(reading) = reading_in_buckets(to).filter(|it| !it.missing().is_empty()) else {
        return;
    };
    let vfs = to.store.vfs();
    let (from, name) = (without_final_slash(from.as_bytes()), without_final_slash(&reading.rest));
    let keeps_name = from.strip_suffix(name).is_some_and(|parent| parent.ends_with(b"/"));
    let new_key = printed_key(from_first_name(name), Parent::Other, vfs.options().view.names);
    if keeps_name
        && new_key.is_some_and(|key| Some(key) != vfs.key_of(source.attr.ino))
        && vfs.share_of_prefix(&reading.keys(usize::MAX), b"") == Share::OfNoKeys
    {
        to.store.add_unsafe(
            rules::DOUBTFUL_INPUT,
            [format!(
                "{} has other bytes than the key {}; to keep them, give the destination {}",
                to.typed.maybe_quote(),
                source.path.maybe_quote(),
                OsStr::from_bytes(reading.existing()).maybe_quote()
            )],
        );
    }
}

fn without_final_slash(path: &[u8]) -> &[u8] {
    path.strip_suffix(b"/").unwrap_or(path)
}
