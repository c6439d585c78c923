//! Finds the warnings that follow from the old and the new bytes of one value.

use super::Warning;
use crate::value::binary_number::{self, NumberLayout};
use crate::value::difference::common_prefix_len;
use crate::value::model::{Model, ModelPlace, UnlikeModel, numeric_input};
use crate::value::text::{SaveRule, is_text};
use crate::value::{broken, encoding, escapes, json, number, retyped};

/// Returns a warning if a value that had content is empty now, whatever its format.
pub fn on_emptied(old: Option<&[u8]>, new: &[u8]) -> Option<Warning> {
    let old_len = old?.len();
    (new.is_empty() && old_len > 0).then_some(Warning::Emptied(old_len))
}

/// Returns the warnings about a key whose value changes from `old` (`None` for a new key) to `new`.
/// `note` is how `new` was derived from the saved content.
pub fn on_value(old: Option<&[u8]>, new: &[u8], note: SaveRule) -> Vec<Warning> {
    if let Some(old) = old
        && may_break_number(old, new)
        && let Some(model @ Model::Binary { .. }) = Model::of_value(old)
    {
        return vec![Warning::UnlikeModel(UnlikeModel::new(model, ModelPlace::OldValue, new))];
    }
    // One number replaces another: its bytes may look like a byte order mark or a newline.
    if let Some(old) = old
        && old.len() == new.len()
        && NumberLayout::guess(old).is_some()
    {
        return Vec::new();
    }
    let mut warnings = Vec::new();
    match note {
        SaveRule::NoLongerJson => warnings.push(invalid_json_warning(new)),
        SaveRule::NewlineLeftOff => warnings.push(Warning::NewlineLeftOff),
        SaveRule::JsonCompacted if matches!(new, b"{}" | b"[]") => {
            warnings.push(Warning::EmptyJsonTrimmed)
        }
        SaveRule::JsonCompacted => warnings.push(Warning::StoredCompact),
        SaveRule::EncodingKept => warnings.push(Warning::EncodingKept),
        SaveRule::LineEndsKept => warnings.push(Warning::LineEndsKept),
        SaveRule::AsWritten if has_odd_newline(old, new) => warnings.push(Warning::EndsInNewline),
        SaveRule::AsWritten | SaveRule::Unchanged | SaveRule::JsonStyleKept => {}
    }
    let was_text = old.is_some_and(|old| !old.is_empty() && is_text(old));
    let has_new_bom = encoding::is_marked(new) && !old.is_some_and(encoding::is_marked);
    if has_new_bom || (was_text && encoding::is_of_code_page(new)) {
        warnings.push(Warning::OtherEncoding);
    }
    let Some(old) = old else {
        return warnings;
    };
    // With these notes, the conversion has parsed the content already.
    let is_parsed = matches!(note, SaveRule::NoLongerJson | SaveRule::JsonStyleKept);
    if !is_parsed && looks_like_json(old) && !json::is_json(new) && json::is_json(old) {
        warnings.push(invalid_json_warning(new));
    }
    if only_line_ends_differ(old, new) {
        warnings.push(if was_text { Warning::OnlyLineEnds } else { Warning::BinaryLineEnds });
    }
    warnings.extend(on_numbers(old, new));
    if looks_like_json(old) && looks_like_json(new) {
        warnings.extend(retyped::member(old, new).map(Warning::Retyped));
    }
    if only_escapes_differ(old, new) {
        warnings.push(Warning::OnlyEscapes);
    }
    warnings
}

/// Returns true if an application that reads `old` as a binary number would probably misread `new`.
///
/// For example, `old` is the number 7 in 8 bytes, and `new` is the text `42`. The application
/// probably expects 8 bytes again. This conclusion is wrong if it stores values of any type under
/// this key.
fn may_break_number(old: &[u8], new: &[u8]) -> bool {
    if old.len() != new.len() && binary_number::is_likely_number(old) {
        // A binary number has a fixed width.
        return true;
    }
    // A number in text is misread even if it has the right length.
    numeric_input(new).is_some()
}

/// Returns a warning if a number in `old` is rounded in `new`. `old` is JSON, or a bare number.
pub fn on_numbers(old: &[u8], new: &[u8]) -> Option<Warning> {
    let is_digit = |byte: &u8| byte.is_ascii_digit() || *byte == b'-';
    let is_number = || old.trim_ascii().iter().all(is_digit);
    let are_json = looks_like_json(old) && looks_like_json(new);
    if !are_json && !is_number() {
        return None;
    }
    number::rounded(old, new).map(|number| Warning::Rounded(number.to_owned()))
}

/// Returns true if `new` has a number that may be rounded, or looks like broken JSON. Only a
/// comparison with its original can confirm that.
pub fn could_be_broken_text(new: &[u8]) -> bool {
    number::could_be_rounded(new) || (looks_like_json(new) && !json::is_json(new))
}

/// Returns a warning if `new`, a new value among JSON objects, starts like one and does not parse.
pub fn on_new_object(new: &[u8]) -> Option<Warning> {
    if !new.trim_ascii_start().starts_with(b"{") {
        return None;
    }
    broken::describe_syntax_error(new).map(Warning::InvalidJson)
}

/// Returns the warning about `new`, which replaces JSON and is not JSON.
fn invalid_json_warning(new: &[u8]) -> Warning {
    if !looks_like_json(new) {
        return Warning::NoLongerJson;
    }
    broken::describe_syntax_error(new).map_or(Warning::NoLongerJson, Warning::BrokenJson)
}

/// Returns true if `new` ends in a newline that `echo` or an editor may have added.
fn has_odd_newline(old: Option<&[u8]>, new: &[u8]) -> bool {
    if !new.ends_with(b"\n") {
        return false;
    }
    match old {
        None => is_text(new),
        Some(old) if old.ends_with(b"\n") => false,
        // One binary value in 256 ends in that byte by chance, so warn only if the length changed.
        Some(old) => is_text(old) || old.len() != new.len(),
    }
}

/// Returns true if `old` has at least two lines, and `new` differs only in their line endings.
fn only_line_ends_differ(old: &[u8], new: &[u8]) -> bool {
    fn lines(value: &[u8]) -> impl Iterator<Item = &[u8]> {
        let is_line_end = |byte: &u8| matches!(byte, b'\r' | b'\n');
        value.split(is_line_end).filter(|line| !line.is_empty())
    }
    let is_end = |byte: &&u8| matches!(byte, b'\r' | b'\n');
    let at = common_prefix_len(old, new);
    let differs_at_line_end = old.get(at).iter().chain(&new.get(at)).any(is_end);
    differs_at_line_end && old.iter().filter(is_end).count() > 1 && lines(old).eq(lines(new))
}

/// Returns true if both values are JSON, and differ only in the escapes in their strings.
fn only_escapes_differ(old: &[u8], new: &[u8]) -> bool {
    // The cheap tests come first.
    looks_like_json(old)
        && looks_like_json(new)
        && escapes::are_only_difference(old, new)
        && json::is_json(old)
        && json::is_json(new)
}

/// Guesses cheaply whether `value` is JSON. [`json::is_json`] confirms that where it matters.
fn looks_like_json(value: &[u8]) -> bool {
    let first = value.iter().find(|byte| !byte.is_ascii_whitespace());
    matches!(first, Some(b'{' | b'['))
}

#[cfg(test)]
mod tests;
