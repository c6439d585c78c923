//! JSON and text values: saving the shown content restores the stored bytes, and an edit keeps the
//! style.
//!
//! The first bytes of the input split the rest into a value and the content that is saved over it.
//! They also select how the value is enlarged beyond the sizes that a fuzzer reaches.

use std::borrow::Cow;
use std::time::UNIX_EPOCH;

use boltfs::bolt::{Map, OpenOptions, Snapshot};
use boltfs::fs::overlay::{Form, Ino};
use boltfs::fs::vfs::{Vfs, VfsOptions};
use boltfs::value::encoding::to_plain_utf8 as plain_text;
use boltfs::value::json::{JsonStyle, MAX_SHOWN, Separators, collapse, inspect, render};
use boltfs::value::number::rounded;
use boltfs::value::text::{SaveRule, is_text, shown, shown_len, stored, stored_raw};

use super::common::build::{Build, paged, plain};
use super::input::Input;

// The bits of the first byte. `enlarged` reads the lowest three.
const EDIT_SHOWN_TEXT: u8 = 1 << 5;
const SAVE_SHOWN_FORM: u8 = 1 << 6;
const READ_IN_PIECES: u8 = 1 << 7;

pub fn run(input: &[u8]) {
    let mut input = Input::new(input);
    let mode = input.byte();
    let n = input.u16();
    let at = input.u16();
    let bytes = input.rest();
    let (value, content) = bytes.split_at(at.min(bytes.len()));
    let value = &*enlarged(value, mode, n);
    verify_render(value);
    super::filter::verify(value);
    let content = match mode & (EDIT_SHOWN_TEXT | SAVE_SHOWN_FORM) {
        // Replace a part of the shown text, as an editor does.
        EDIT_SHOWN_TEXT => {
            let mut text = shown(value).into_owned();
            let at = n % (text.len() + 1);
            let end = (at + n % 7).min(text.len());
            text.splice(at..end, content.iter().copied());
            text
        }
        SAVE_SHOWN_FORM => shown(content).into_owned(),
        _ => content.to_vec(),
    };
    verify_save(&content, Some(value));
    verify_save(&content, None);
    verify_save(&shown(value), Some(value));
    if str::from_utf8(value).is_ok()
        && let Some(number) = rounded(value, &content)
    {
        assert!(value.windows(number.len()).any(|at| at == number.as_bytes()));
    }
    if mode & READ_IN_PIECES != 0 {
        verify_partial_reads(value, n);
    }
}

/// Returns the value unchanged, repeated in an array, or deeply nested.
fn enlarged(value: &[u8], mode: u8, n: usize) -> Cow<'_, [u8]> {
    let comma: &[u8] = if mode & 4 == 0 { b"," } else { b", " };
    match mode & 3 {
        1 => {
            // Large enough to enter the text cache, but without megabytes of indentation.
            let most = if value.len() < 30 { 100_000 } else { 10_000 };
            let times = n.min(most / (value.len() + 2));
            Cow::Owned([b"[", &[value, comma].concat().repeat(times)[..], value, b"]"].concat())
        }
        2 => Cow::Owned([&b"[".repeat(n % 600), value, &b"]".repeat(n % 600)].concat()),
        3 => Cow::Owned([&br#"{"a":"#.repeat(n % 600), value, &b"}".repeat(n % 600)].concat()),
        _ => Cow::Borrowed(value),
    }
}

fn verify_render(value: &[u8]) {
    let mut text = b"before".to_vec();
    let known = render(value, &mut text);
    assert_eq!(known, inspect(value));
    assert_eq!(&text[..6], b"before");
    let text = &text[6..];
    assert_eq!(shown_len(value), shown(value).len() as u64);
    assert_eq!(*Form::Raw.shown(value), *value);
    let parsed = serde_json::from_slice::<serde_json::Value>(value).ok();
    let Some(known) = known else {
        assert!(text.is_empty());
        if parsed.is_some_and(|parsed| parsed.is_array() || parsed.is_object()) {
            let is_compact = collapse(value, COMPACT).as_deref() == Some(value);
            assert!(!is_compact, "compact JSON was not rendered");
        }
        return;
    };
    assert!(known.len == text.len() as u64 && known.len <= MAX_SHOWN);
    assert_eq!(collapse(text, known.style).as_deref(), Some(value));
    assert_eq!(*shown(value), *text);
    assert!(text.ends_with(b"\n"));
    if let Some(parsed) = parsed {
        let again: serde_json::Value = serde_json::from_slice(text).unwrap();
        assert_eq!(again, parsed);
    }
}

const COMPACT: JsonStyle = JsonStyle { separators: Separators::Compact, newline: false };

/// Verifies the value that is stored if `content` is saved over `previous`.
fn verify_save(content: &[u8], previous: Option<&[u8]>) {
    let raw = stored_raw(Cow::Borrowed(content), previous.map(Cow::Borrowed));
    assert_eq!(*raw.bytes, *content);
    let now = stored(content, previous);
    let value = &*now.bytes;
    match now.note {
        SaveRule::AsWritten => assert_eq!(value, content),
        SaveRule::Unchanged => assert_eq!(Some(value), previous),
        SaveRule::JsonStyleKept => {
            let style = inspect(previous.unwrap()).unwrap().style;
            assert_eq!(collapse(value, COMPACT), collapse(content, COMPACT));
            assert_eq!(collapse(value, style).as_deref(), Some(value));
        }
        SaveRule::JsonCompacted => assert_eq!(*shown(value), *content),
        SaveRule::NoLongerJson => {
            assert!(value == content || plain_text(content).as_deref() == Some(value));
            assert!(collapse(value, COMPACT).is_none());
        }
        SaveRule::NewlineLeftOff => {
            let end = content.strip_prefix(value).expect("the same up to the end");
            assert!(end == b"\n" || end == b"\r\n");
        }
        SaveRule::EncodingKept | SaveRule::LineEndsKept => {
            assert!(is_text(value) && is_text(previous.unwrap()));
        }
    }
    // Saving the shown form of the new value changes nothing.
    let again = stored(&shown(value), Some(value)).note;
    assert_eq!(again, SaveRule::Unchanged);
}

/// Asserts that reads in pieces give the same content as one conversion of `value`.
fn verify_partial_reads(value: &[u8], piece: usize) {
    let mut build = Build::new(4096);
    let leaf = build.leaf(&[plain(b"v", value)]);
    build.root = build.leaf(&[paged(b"b", leaf)]);
    let snapshot = Snapshot::open(Map::from(build.file()), OpenOptions::default());
    let vfs = Vfs::new(snapshot.unwrap(), VfsOptions::of_file(0, 0, 0o644, UNIX_EPOCH));
    let bucket = vfs.lookup(Ino::ROOT, b"b").unwrap().ino;
    let file = vfs.lookup(bucket, b"v").unwrap();
    let whole = shown(value);
    assert_eq!(file.size, whole.len() as u64);
    let piece = (piece % 5000).max(whole.len() / 16 + 1);
    let mut offset = 0;
    loop {
        let read = vfs.read(file.ino, offset as u64, piece, <[u8]>::to_vec).unwrap();
        let end = (offset + piece).min(whole.len());
        assert_eq!(read, whole[offset..end]);
        offset = end;
        if read.is_empty() {
            return;
        }
    }
}
