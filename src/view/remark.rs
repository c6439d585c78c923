//! Remarks on an edit: damage that it does, or a note on how its value is stored.
//!
//! Each has a [`Class`] and two forms: a few words for `.boltfs/pending`, and a sentence for the
//! report of a commit that also says what to do.

use std::borrow::Cow;

use os_display::Quotable;

use super::binary_number::{self, Layout};
use super::text::{Note, is_text};
use super::{broken, encoding, escapes, json, number};

/// A remark on one edit.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Remark {
    /// A new key or bucket has a name that editors give to files they leave behind.
    Leftover,
    /// A new key or bucket has the name of a tool's own file or directory, such as `.git`.
    ToolFile,
    /// The old value was JSON, and the new one is not.
    NoLongerJson,
    /// The old value was JSON, and the new one is JSON with this syntax error.
    BrokenJson(String),
    /// The old value was valid in another format, and the new one is not.
    NoLonger {
        /// The name of the format.
        format: &'static str,
        /// The location of the error: field names, or a byte offset.
        place: String,
        /// The length prefix of that field and its actual length, in bytes.
        lengths: Option<[usize; 2]>,
    },
    /// The old value was a protobuf message, and the new one is empty.
    EmptiedMessage,
    /// The content ended in a newline, which is not stored.
    NewlineLeftOff,
    /// The content was UTF-16 or had a byte order mark, and is stored as plain UTF-8.
    EncodingKept,
    /// The content had CRLF line endings, and is stored with LF.
    LineEndsKept,
    /// The new value is text that, unlike the old one, is not plain UTF-8.
    OtherEncoding,
    /// The value ends in a newline, and is new text or replaces a value without one.
    EndsInNewline,
    /// Content that looks like a copy from the mount is stored as compact JSON.
    StoredCompact,
    /// JSON without an earlier binary value is encoded like the values with the same fields.
    EncodedAlike,
    /// A new key with `{}` or `[]` and a newline is stored without the newline.
    EmptyJsonTrimmed,
    /// A new etcd key is stored without the lease that it, or the key it was copied from, had.
    LeaseLeftOff,
    /// A new etcd key is stored without its lease, which no longer exists.
    LeaseEnded,
    /// The texts differ only in carriage returns and line feeds.
    OnlyLineEnds,
    /// The binary values differ only in the bytes that a text editor takes for line endings.
    BinaryLineEnds,
    /// The JSON values differ only in the escapes in their strings.
    OnlyEscapes,
    /// A tool has rounded this number of the old value.
    Rounded(String),
    /// A bucket has a lower sequence than this one, which it or its original had.
    SequenceLost(u64),
    /// A new bucket has IDs up to this one, and its sequence was never set.
    SequenceMissing(u64),
    /// A new key is an ID that the bucket's sequence has not reached yet.
    AboveSequence {
        /// The ID.
        id: u64,
        /// The bucket's sequence.
        sequence: u64,
    },
    /// A new key has another form than the binary IDs in its bucket.
    UnlikeIds {
        /// Length of those IDs, in bytes.
        width: usize,
        /// The binary key of the number that the new key spells, if the IDs are big-endian uint64.
        intended: Option<IntendedKey>,
    },
    /// A binary number was replaced by text, or by a value of another length.
    NoLongerNumber {
        /// The layout in which the number was stored.
        layout: Layout,
        /// The new value, if it is a number in decimal.
        typed: Option<String>,
    },
    /// The application could not read the result, for this reason.
    Refused(String),
    /// The application could read the result, but would misread it, for this reason.
    Misread(String),
    /// The application could read the result, but may do something unintended, for this reason.
    Doubtful(String),
}

/// The binary key that a user probably meant by typing an ID in decimal.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct IntendedKey {
    /// The ID.
    pub id: u64,
    /// The path of the key from the root, as `boltfs mv` takes it.
    pub path: String,
    /// The key may exist already, so a rename could overwrite a record.
    pub exists: bool,
}

/// The consequence of a remark for a commit. The gravest sorts first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Class {
    /// The application would misread the edit. `--strict` refuses it, and a user is asked.
    Damage,
    /// The edit is valid, but has an effect that the user may not expect. The report lists it.
    Caution,
    /// The remark says how a value is stored. All such remarks share one line of the report.
    Note,
}

impl Remark {
    /// Returns true if the edit is refused without `--force`.
    pub fn is_refusal(&self) -> bool {
        matches!(self, Remark::Refused(_))
    }

    /// Returns true if the application would misread the edit.
    pub fn is_damage(&self) -> bool {
        self.class() == Class::Damage
    }

    /// Returns true if the key or bucket should not be in the database at all.
    pub fn is_leftover(&self) -> bool {
        matches!(self, Remark::Leftover | Remark::ToolFile)
    }

    /// Returns the class. This is the only definition of damage.
    pub fn class(&self) -> Class {
        match self {
            Remark::Leftover
            | Remark::ToolFile
            | Remark::NoLongerJson
            | Remark::BrokenJson(_)
            | Remark::NoLonger { .. }
            | Remark::EmptiedMessage
            | Remark::OtherEncoding
            | Remark::BinaryLineEnds
            | Remark::Rounded(_)
            | Remark::SequenceLost(_)
            | Remark::SequenceMissing(_)
            | Remark::AboveSequence { .. }
            | Remark::UnlikeIds { .. }
            | Remark::NoLongerNumber { .. }
            | Remark::Refused(_)
            | Remark::Misread(_) => Class::Damage,
            Remark::LeaseLeftOff | Remark::LeaseEnded | Remark::Doubtful(_) => Class::Caution,
            Remark::NewlineLeftOff
            | Remark::EncodingKept
            | Remark::LineEndsKept
            | Remark::EndsInNewline
            | Remark::StoredCompact
            | Remark::EncodedAlike
            | Remark::EmptyJsonTrimmed
            | Remark::OnlyLineEnds
            | Remark::OnlyEscapes => Class::Note,
        }
    }

    /// Returns the short form, for `.boltfs/pending`.
    pub fn short(&self) -> Cow<'static, str> {
        Cow::Borrowed(match self {
            Remark::Leftover => "looks like an editor's leftover",
            Remark::ToolFile => "looks like a tool's leftover",
            Remark::NoLongerJson => "no longer JSON",
            Remark::BrokenJson(why) => return format!("no longer JSON: {why}").into(),
            Remark::NoLonger { format, place, .. } => {
                return format!("no longer {format}: {place}").into();
            }
            Remark::EmptiedMessage => "emptied protobuf",
            Remark::EncodingKept => "stored as plain UTF-8",
            Remark::LineEndsKept => "line ends as before",
            Remark::OtherEncoding => "not plain UTF-8",
            Remark::NewlineLeftOff | Remark::EmptyJsonTrimmed => "final newline left off",
            Remark::EndsInNewline => "ends in a newline",
            Remark::StoredCompact => "stored as compact JSON",
            Remark::EncodedAlike => "encoded like similar values",
            Remark::LeaseLeftOff => "without its lease",
            Remark::LeaseEnded => "its lease has ended",
            Remark::OnlyLineEnds | Remark::BinaryLineEnds => "only line ends differ",
            Remark::OnlyEscapes => "only escapes differ",
            Remark::Rounded(number) => return format!("number {number} was rounded").into(),
            Remark::SequenceLost(was) => return format!("sequence number was {was}").into(),
            Remark::SequenceMissing(id) => return format!("IDs up to {id} but no sequence").into(),
            Remark::AboveSequence { id, sequence } => {
                return format!("ID {id} is above the sequence {sequence}").into();
            }
            Remark::UnlikeIds { width, .. } => {
                return format!("other keys are {width}-byte numbers").into();
            }
            Remark::NoLongerNumber { layout, .. } => {
                return format!("no longer a binary number of {}", bytes(layout.width)).into();
            }
            Remark::Refused(why) => return format!("cannot be read: {why}").into(),
            Remark::Misread(why) | Remark::Doubtful(why) => return why.clone().into(),
        })
    }

    /// Returns the long form, for the report of a commit: what happened and what to do.
    pub fn advice(&self) -> Cow<'static, str> {
        Cow::Borrowed(match self {
            Remark::Leftover => "looks like an editor's leftover; delete it if you did not mean it",
            Remark::ToolFile => "looks like a tool's leftover; delete it if you did not mean it",
            Remark::NoLongerJson => "was JSON and is not any more",
            Remark::BrokenJson(why) => {
                return format!("was JSON and is not any more: {why}; correct that").into();
            }
            Remark::NoLonger {
                format,
                place,
                lengths,
            } => return no_longer(format, place, *lengths).into(),
            Remark::EmptiedMessage => "was a protobuf message, and is empty now",
            Remark::EncodingKept => {
                "was saved as UTF-16 or with a byte order mark; it is stored as plain UTF-8, as \
                 before"
            }
            Remark::LineEndsKept => {
                "was saved with CRLF line endings; it is stored with LF, as before"
            }
            Remark::OtherEncoding => {
                "is not plain UTF-8, which programs expect: save it as UTF-8 without a byte order \
                 mark"
            }
            Remark::NewlineLeftOff => {
                "its final newline is not stored, since the previous value had none"
            }
            Remark::EndsInNewline => {
                "ends in a newline; if you did not mean it, write the value with printf"
            }
            Remark::StoredCompact => "indented JSON under a new key is stored compact",
            Remark::EncodedAlike => "is stored in the binary format of values with the same fields",
            Remark::EmptyJsonTrimmed => "empty JSON is stored without its final newline",
            Remark::LeaseLeftOff => {
                "is stored without its lease, so it does not expire; `cp -a` keeps the lease"
            }
            Remark::LeaseEnded => {
                "had a lease that no longer exists: it is stored without one, and does not expire"
            }
            Remark::OnlyLineEnds | Remark::BinaryLineEnds => {
                "only its line endings differ, which nano normalizes in any file; restore the old \
                 value if you changed nothing else"
            }
            Remark::OnlyEscapes => {
                "only escapes in its JSON strings differ, as jq rewrites \\u003c; restore the old \
                 value if you changed nothing else"
            }
            Remark::Rounded(number) => return rounded(number).into(),
            Remark::SequenceLost(was) => return sequence_lost(*was).into(),
            Remark::SequenceMissing(id) => return sequence_missing(*id).into(),
            Remark::AboveSequence { id, sequence } => return above_sequence(*id, *sequence).into(),
            Remark::UnlikeIds { width, intended } => {
                return unlike_ids(*width, intended.as_ref()).into();
            }
            Remark::NoLongerNumber { layout, typed } => {
                return no_longer_number(*layout, typed.as_deref()).into();
            }
            Remark::Refused(why) | Remark::Misread(why) | Remark::Doubtful(why) => {
                return why.clone().into();
            }
        })
    }
}

fn bytes(width: usize) -> String {
    super::plural::count(width as u64, "byte")
}

fn no_longer(format: &str, place: &str, lengths: Option<[usize; 2]>) -> String {
    let editor = match format {
        "gob" => "its application",
        _ => "--values json",
    };
    let why = lengths.map_or(String::new(), |[stored, now]| {
        format!(
            ", which is {now} bytes long, but its length prefix says {stored}; keep the \
             length, or edit the value with {editor}"
        )
    });
    format!("is no longer valid {format}: the error is at {place}{why}")
}

fn rounded(number: &str) -> String {
    format!("number {number} was rounded, as jq before 1.7 and JavaScript do; restore it")
}

fn sequence_lost(was: u64) -> String {
    format!(
        "has lost its sequence, {was}: the application may assign IDs twice and overwrite records"
    )
}

fn sequence_missing(id: u64) -> String {
    format!(
        "has IDs up to {id} but the sequence 0, as after a copy without extended attributes: the \
         application may assign these IDs again and overwrite the records"
    )
}

fn above_sequence(id: u64, sequence: u64) -> String {
    format!(
        "ID {id} is above the bucket's sequence, {sequence}: the application may assign this ID \
         again and overwrite the record"
    )
}

fn unlike_ids(width: usize, intended: Option<&IntendedKey>) -> String {
    let next = match intended {
        Some(IntendedKey { id, path, exists }) => match (exists, path.maybe_quote()) {
            (true, path) => format!(
                "ID {id} exists already as {path}, and a rename would overwrite that record: \
                 delete this key, or give it an unused ID"
            ),
            (false, path) => format!("rename it to {path} (boltfs name --int {id})"),
        },
        None => "give it a key of the same form".to_owned(),
    };
    format!(
        "the other keys in this bucket are binary numbers of {width} bytes, and the application \
         may crash on this one; {next}"
    )
}

fn no_longer_number(layout: Layout, typed: Option<&str>) -> String {
    format!(
        "was a binary number of {} and is not any more; write the output of: {}",
        bytes(layout.width),
        layout.command(typed.unwrap_or("NUMBER"))
    )
}

/// Returns the warnings about a key whose value changes from `old` (`None` for a new key) to `new`.
/// `note` is how `new` was derived from the saved content.
pub fn on_value(old: Option<&[u8]>, new: &[u8], note: Note) -> Vec<Remark> {
    if let Some(layout) = old.and_then(|old| binary_number::replaced(old, new)) {
        let typed = binary_number::typed_number(new).map(str::to_owned);
        return vec![Remark::NoLongerNumber { layout, typed }];
    }
    // One number replaces another: its bytes may look like a byte order mark or a newline.
    if old.is_some_and(|old| old.len() == new.len() && Layout::guess(old).is_some()) {
        return Vec::new();
    }
    let mut remarks = Vec::new();
    match note {
        Note::NoLongerJson => remarks.push(no_json(new)),
        Note::NewlineLeftOff => remarks.push(Remark::NewlineLeftOff),
        Note::JsonCompacted if matches!(new, b"{}" | b"[]") => {
            remarks.push(Remark::EmptyJsonTrimmed)
        }
        Note::JsonCompacted => remarks.push(Remark::StoredCompact),
        Note::EncodingKept => remarks.push(Remark::EncodingKept),
        Note::LineEndsKept => remarks.push(Remark::LineEndsKept),
        Note::AsWritten if has_odd_newline(old, new) => remarks.push(Remark::EndsInNewline),
        Note::AsWritten | Note::Unchanged | Note::JsonStyleKept => {}
    }
    let was_text = old.is_some_and(|old| !old.is_empty() && is_text(old));
    let is_marked = encoding::is_marked(new) && !old.is_some_and(encoding::is_marked);
    if is_marked || (was_text && encoding::is_of_code_page(new)) {
        remarks.push(Remark::OtherEncoding);
    }
    let Some(old) = old else {
        return remarks;
    };
    // With these notes, the conversion has parsed the content already.
    let is_parsed = matches!(note, Note::NoLongerJson | Note::JsonStyleKept);
    if !is_parsed && looks_like_json(old) && json::is_json(old) && !json::is_json(new) {
        remarks.push(no_json(new));
    }
    if only_line_ends_differ(old, new) {
        remarks.push(if was_text {
            Remark::OnlyLineEnds
        } else {
            Remark::BinaryLineEnds
        });
    }
    remarks.extend(on_numbers(old, new));
    if looks_like_json(old)
        && looks_like_json(new)
        && escapes::alone_differ(old, new)
        && json::is_json(old)
        && json::is_json(new)
    {
        remarks.push(Remark::OnlyEscapes);
    }
    remarks
}

/// Returns the remark on a number that `new` has only rounded. `old` is JSON, or a number alone.
pub fn on_numbers(old: &[u8], new: &[u8]) -> Option<Remark> {
    let is_digit = |byte: &u8| byte.is_ascii_digit() || *byte == b'-';
    let is_number = || old.trim_ascii().iter().all(is_digit);
    if !(looks_like_json(old) && looks_like_json(new) || is_number()) {
        return None;
    }
    number::rounded(old, new).map(|number| Remark::Rounded(number.to_owned()))
}

/// Returns true if the text `new` would be damage as an edit of some similar value.
pub fn could_be_damaged_text(new: &[u8]) -> bool {
    number::could_be_rounded(new) || (looks_like_json(new) && !json::is_json(new))
}

/// Returns the warning about `new`, which replaces JSON and is not JSON.
fn no_json(new: &[u8]) -> Remark {
    let why = looks_like_json(new).then(|| broken::why(new)).flatten();
    why.map_or(Remark::NoLongerJson, Remark::BrokenJson)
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
        let ends = |byte: &u8| matches!(byte, b'\r' | b'\n');
        value.split(ends).filter(|line| !line.is_empty())
    }
    let is_end = |byte: &&u8| matches!(byte, b'\r' | b'\n');
    old != new && old.iter().filter(is_end).count() > 1 && lines(old).eq(lines(new))
}

/// Guesses cheaply whether `value` is JSON. [`json::is_json`] confirms that where it matters.
fn looks_like_json(value: &[u8]) -> bool {
    let first = value.iter().find(|byte| !byte.is_ascii_whitespace());
    matches!(first, Some(b'{' | b'['))
}

#[cfg(test)]
mod tests;
