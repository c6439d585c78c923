//! Warnings about an edit that may be unintended, or that is not stored exactly as written.
//!
//! Each has two forms: a few words for `.boltfs/pending`, and a sentence for the report of a
//! commit that also says what to do.

use std::borrow::Cow;

use os_display::Quotable;

use super::binary_number::{self, Layout};
use super::text::{Note, is_text};
use super::{broken, encoding, escapes, json, number};

/// A warning about one edit.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Remark {
    /// A new key or bucket has a name that editors and tools give to files they leave behind.
    Leftover,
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
    /// A new key with `{}` or `[]` and a newline is stored without the newline.
    EmptyJsonTrimmed,
    /// A new etcd key is stored without the lease that it, or the key it was copied from, had.
    LeaseLeftOff,
    /// A new etcd key is stored without its lease, which no longer exists.
    LeaseEnded,
    /// The values differ only in carriage returns and line feeds.
    OnlyLineEnds,
    /// The JSON values differ only in the escapes in their strings.
    OnlyEscapes,
    /// A tool has rounded this number of the old value.
    Rounded(String),
    /// A new bucket has a lower sequence than this one of the bucket that it replaces.
    SequenceLost(u64),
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

impl Remark {
    /// Returns true if the edit is refused without `--force`.
    pub fn is_refusal(&self) -> bool {
        matches!(self, Remark::Refused(_))
    }

    /// Returns true if the edit has broken the format of a value.
    pub fn is_break(&self) -> bool {
        matches!(
            self,
            Remark::NoLongerJson
                | Remark::BrokenJson(_)
                | Remark::NoLonger { .. }
                | Remark::NoLongerNumber { .. }
        )
    }

    /// Returns the short form, for `.boltfs/pending`.
    pub fn short(&self) -> Cow<'static, str> {
        Cow::Borrowed(match self {
            Remark::Leftover => "looks like an editor's leftover",
            Remark::NoLongerJson => "no longer JSON",
            Remark::BrokenJson(why) => return format!("no longer JSON: {why}").into(),
            Remark::NoLonger { format, place, .. } => {
                return format!("no longer {format}: {place}").into();
            }
            Remark::EncodingKept => "stored as plain UTF-8",
            Remark::LineEndsKept => "line ends as before",
            Remark::OtherEncoding => "not plain UTF-8",
            Remark::NewlineLeftOff | Remark::EmptyJsonTrimmed => "final newline left off",
            Remark::EndsInNewline => "ends in a newline",
            Remark::StoredCompact => "stored as compact JSON",
            Remark::LeaseLeftOff => "without its lease",
            Remark::LeaseEnded => "its lease has ended",
            Remark::OnlyLineEnds => "only line ends differ",
            Remark::OnlyEscapes => "only escapes differ",
            Remark::Rounded(number) => return format!("number {number} was rounded").into(),
            Remark::SequenceLost(was) => return format!("sequence number was {was}").into(),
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
            Remark::Doubtful(why) => return why.clone().into(),
        })
    }

    /// Returns the long form, for the report of a commit: what happened and what to do.
    pub fn advice(&self) -> Cow<'static, str> {
        Cow::Borrowed(match self {
            Remark::Leftover => "looks like an editor's leftover; delete it if you did not mean it",
            Remark::NoLongerJson => "was JSON and is not any more",
            Remark::BrokenJson(why) => {
                return format!("was JSON and is not any more: {why}; correct that").into();
            }
            Remark::NoLonger {
                format,
                place,
                lengths,
            } => return no_longer(format, place, *lengths).into(),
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
            Remark::EmptyJsonTrimmed => "empty JSON is stored without its final newline",
            Remark::LeaseLeftOff => {
                "is stored without its lease, so it does not expire; `cp -a` keeps the lease"
            }
            Remark::LeaseEnded => {
                "had a lease that no longer exists: it is stored without one, and does not expire"
            }
            Remark::OnlyLineEnds => {
                "only its line endings differ, which nano normalizes in any file; restore the old \
                 value if you changed nothing else"
            }
            Remark::OnlyEscapes => {
                "only escapes in its JSON strings differ, as jq rewrites \\u003c; restore the old \
                 value if you changed nothing else"
            }
            Remark::Rounded(number) => return rounded(number).into(),
            Remark::SequenceLost(was) => return sequence_lost(*was).into(),
            Remark::AboveSequence { id, sequence } => return above_sequence(*id, *sequence).into(),
            Remark::UnlikeIds { width, intended } => {
                return unlike_ids(*width, intended.as_ref()).into();
            }
            Remark::NoLongerNumber { layout, typed } => {
                return no_longer_number(*layout, typed.as_deref()).into();
            }
            Remark::Refused(why) | Remark::Doubtful(why) => return why.clone().into(),
        })
    }
}

fn bytes(width: usize) -> String {
    super::plural::count(width as u64, "byte")
}

fn no_longer(format: &str, place: &str, lengths: Option<[usize; 2]>) -> String {
    let why = lengths.map_or(String::new(), |[stored, now]| {
        format!(
            ", which is {now} bytes long, but its length prefix says {stored}; keep the \
             length, or edit the value with its application"
        )
    });
    format!("is no longer valid {format}: the error is at {place}{why}")
}

fn rounded(number: &str) -> String {
    format!("number {number} was rounded, as jq before 1.7 and JavaScript do; restore it")
}

fn sequence_lost(was: u64) -> String {
    format!(
        "the previous bucket had the sequence number {was}: the application may assign IDs twice; \
         set it with setfattr -n user.bbolt.sequence -v {was}"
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
    if note == Note::AsWritten && looks_like_json(old) && json::is_json(old) && !json::is_json(new)
    {
        remarks.push(no_json(new));
    }
    if only_line_ends_differ(old, new) {
        remarks.push(Remark::OnlyLineEnds);
    }
    if looks_like_json(old) && looks_like_json(new) {
        remarks.extend(number::rounded(old, new).map(|n| Remark::Rounded(n.to_owned())));
        if escapes::alone_differ(old, new) && json::is_json(old) && json::is_json(new) {
            remarks.push(Remark::OnlyEscapes);
        }
    }
    remarks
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
mod tests {
    use super::*;

    fn remarks(old: Option<&[u8]>, new: &[u8]) -> Vec<String> {
        let found = on_value(old, new, Note::AsWritten);
        found.iter().map(|remark| remark.short().into()).collect()
    }

    #[test]
    fn a_newline_that_may_not_be_meant() {
        let said = |old: Option<&[u8]>, new: &[u8]| !remarks(old, new).is_empty();
        // A new key.
        assert!(said(None, b"v3\n"));
        assert!(!said(None, b"v3"));
        assert!(!said(None, b""));
        assert!(!said(None, b"\x0a\x03abc\x00\n"), "no text");
        // etcd's consistent_index, by echo.
        assert!(said(Some(&[0, 0, 0, 0, 0, 0, 0, 9]), b"12345678\n"));
        assert!(!said(Some(&[0, 0, 0, 0, 0, 0, 0, 9]), b"\0\0\0\0\0\0\0\n"));
        assert!(!said(Some(b"\x01\n"), b"\x01\x02\n"));
        // Text.
        assert!(said(Some(b"AB"), b"C\n"));
        assert!(said(Some(b"ABC"), b"\n"));
        assert!(!said(Some(b"ABC\n"), b"\n"));
    }

    // Proves V14.
    #[test]
    fn line_ends_that_an_editor_has_made_alike() {
        let old = b"\xff\r\x01\n\x02";
        assert_eq!(
            remarks(Some(old), b"\xff\r\x01\r\x02\r"),
            ["only line ends differ"]
        );
        assert_eq!(
            remarks(Some(b"a\r\nb\r\n"), b"a\nb\n"),
            ["only line ends differ"]
        );
        // A number.
        assert_eq!(remarks(Some(b"\0\0\0\r"), b"\0\0\0\n"), [""; 0]);
        assert_eq!(remarks(Some(b"a\nb\n"), b"a\nc\n"), [""; 0]);
    }

    #[test]
    fn what_happened_to_the_content() {
        let one = |note| on_value(Some(b"{}"), b"x", note);
        assert_eq!(one(Note::NoLongerJson), [Remark::NoLongerJson]);
        assert_eq!(one(Note::NewlineLeftOff), [Remark::NewlineLeftOff]);
        assert_eq!(one(Note::JsonCompacted), [Remark::StoredCompact]);
        assert_eq!(one(Note::JsonStyleKept), []);
    }

    // Proves V6.
    #[test]
    fn what_has_broken_json() {
        let broken = ["no longer JSON: line 2: there is a comma before }"];
        assert_eq!(remarks(Some(b"{ \"a\":1 }"), b"{\"a\":1,\n}"), broken);
        assert_eq!(remarks(Some(b"[1 ]"), b"7"), ["no longer JSON"]);
        assert_eq!(remarks(Some(b"[1,"), b"[2,"), [""; 0]);
    }

    #[test]
    fn text_that_is_not_plain() {
        let marked = b"\xef\xbb\xbfa";
        for old in [None, Some(&b"b"[..]), Some(b"\0")] {
            assert_eq!(remarks(old, marked), ["not plain UTF-8"], "{old:?}");
        }
        assert_eq!(remarks(Some(b"\xff\xfeb\0"), marked), [""; 0]);
        assert_eq!(remarks(Some("ü".as_bytes()), b"\xfc"), ["not plain UTF-8"]);
        assert_eq!(remarks(Some(b"\xfe\xdf"), b"\xfc\xdf"), [""; 0]);
        assert_eq!(remarks(None, b"\xfc\xdf"), [""; 0]);
    }

    #[test]
    fn what_a_tool_did_to_json() {
        let go = br#"{"id":7,"url":"a\u003cb\u0026c"}"#;
        assert_eq!(
            remarks(Some(go), br#"{"id":7,"url":"a<b&c"}"#),
            ["only escapes differ"]
        );
        assert_eq!(remarks(Some(go), br#"{"id":8,"url":"a<b&c"}"#), [""; 0]);
        // Invalid JSON has no escapes.
        assert_eq!(remarks(Some(br#"["\u003c",]"#), br#"["<",]"#), [""; 0]);
        assert_eq!(
            remarks(
                Some(br#"["\u003c",9223940723929199765]"#),
                br#"["<",9223940723929200000]"#
            ),
            ["number 9223940723929199765 was rounded"]
        );
    }
}
