//! Tests the conversion of saved content to a value: a row for each rule and its edge cases, and
//! properties over random contents.

use super::SaveRule::*;
use super::*;
use crate::splitmix::Rng;

const INDENTED: &[u8] = b"{\n  \"id\": 10501334649042878790,\n  \"isLearner\": true\n}\n";
const COMPACT: &[u8] = b"{\"id\":10501334649042878790,\"isLearner\":true}";
const SPACED: &[u8] = b"{\"id\": 10501334649042878790, \"isLearner\": true}";

/// The saved content, the previous value, the expected stored value, and the expected note.
type Row = (&'static [u8], Option<&'static [u8]>, &'static [u8], SaveRule);

const ROWS: &[Row] = &[
    // A new key.
    (b"", None, b"", AsWritten),
    (b"3.4.0\n", None, b"3.4.0\n", AsWritten),
    (b"\n", None, b"\n", AsWritten),
    (INDENTED, None, COMPACT, JsonCompacted),
    (COMPACT, None, COMPACT, AsWritten),
    (SPACED, None, SPACED, AsWritten),
    (b"{\"a\":1}\n", None, b"{\"a\":1}\n", AsWritten),
    (b"{\n  \"a\": 1\n}", None, b"{\n  \"a\": 1\n}", AsWritten),
    (b"{\n  \"a\": 1\n}\n\n", None, b"{\n  \"a\": 1\n}\n\n", AsWritten),
    (b"{\n    \"a\": 1\n}\n", None, b"{\n    \"a\": 1\n}\n", AsWritten),
    (b"{\n\t\"a\": 1\n}\n", None, b"{\n\t\"a\": 1\n}\n", AsWritten),
    (b"{\r\n  \"a\": 1\r\n}\r\n", None, b"{\r\n  \"a\": 1\r\n}\r\n", AsWritten),
    (b"{}\n", None, b"{}", JsonCompacted),
    (b"[]\n", None, b"[]", JsonCompacted),
    (b"[ ]\n", None, b"[ ]\n", AsWritten),
    (b"[\n]\n", None, b"[\n]\n", AsWritten),
    (b"7\n", None, b"7\n", AsWritten),
    (b"{\n  \"a\": 1,\n}\n", None, b"{\n  \"a\": 1,\n}\n", AsWritten),
    // An empty value. Only JSON as a mount shows it is stored as for a new key.
    (INDENTED, Some(b""), COMPACT, JsonCompacted),
    (b"{\n    \"a\": 1\n}\n", Some(b""), b"{\n    \"a\": 1\n}", NewlineLeftOff),
    (b"3.4.0\n", Some(b""), b"3.4.0", NewlineLeftOff),
    // A value that is shown indented.
    (INDENTED, Some(COMPACT), COMPACT, Unchanged),
    (COMPACT, Some(COMPACT), COMPACT, Unchanged),
    (SPACED, Some(COMPACT), COMPACT, Unchanged),
    (INDENTED, Some(SPACED), SPACED, Unchanged),
    (COMPACT, Some(SPACED), SPACED, Unchanged),
    (b"\t[ 1\r\n,2 ]", Some(b"[1, 2]\n"), b"[1, 2]\n", Unchanged),
    (b"[\n  1,\n  3\n]\n", Some(b"[1,2]"), b"[1,3]", JsonStyleKept),
    (b"[\n  1,\n  3\n]\n", Some(b"[1, 2]"), b"[1, 3]", JsonStyleKept),
    (b"[\n  1,\n  3\n]\n", Some(b"[1,2]\n"), b"[1,3]\n", JsonStyleKept),
    (b"[\n  1,\n  3\n]\n", Some(b"[1, 2]\n"), b"[1, 3]\n", JsonStyleKept),
    (b"[1,3]", Some(b"[1, 2]\n"), b"[1, 3]\n", JsonStyleKept),
    (b"[1, 3]\n", Some(b"{}"), b"[1,3]", JsonStyleKept),
    (b"{}", Some(COMPACT), b"{}", JsonStyleKept),
    (b"[1,3", Some(b"[1,2]"), b"[1,3", NoLongerJson),
    (b"[1,3]x\n", Some(b"[1,2]"), b"[1,3]x\n", NoLongerJson),
    (b"7\n", Some(b"[1,2]"), b"7\n", NoLongerJson),
    (b"text\n", Some(b"[1,2]"), b"text\n", NoLongerJson),
    (b"", Some(b"{}"), b"", NoLongerJson),
    (b"\xff", Some(b"{}\n"), b"\xff", NoLongerJson),
    // Text without a final newline.
    (b"3.4.0\n", Some(b"3.4.0"), b"3.4.0", Unchanged),
    (b"3.4.0", Some(b"3.4.0"), b"3.4.0", Unchanged),
    (b"3.5.0\n", Some(b"3.4.0"), b"3.5.0", NewlineLeftOff),
    (b"3.5.0", Some(b"3.4.0"), b"3.5.0", AsWritten),
    (b"3.5.0\n\n", Some(b"3.4.0"), b"3.5.0\n", NewlineLeftOff),
    (b"3.4.0\n\n", Some(b"3.4.0"), b"3.4.0\n", NewlineLeftOff),
    (b"\n", Some(b"3.4.0"), b"\n", AsWritten),
    (b"\r\n", Some(b"3.4.0"), b"\r\n", AsWritten),
    (b"3.4\n", Some(b"3.4"), b"3.4", Unchanged),
    // Shorter text plus an editor's newline has the length of the previous value.
    (b"3.9\n", Some(b"3.10"), b"3.9", NewlineLeftOff),
    (b"9\n", Some(b"10"), b"9", NewlineLeftOff),
    // Two bytes may be binary.
    (b"C\n", Some(b"AB"), b"C\n", AsWritten),
    (b"CD\n", Some(b"AB"), b"CD", NewlineLeftOff),
    (b"C\n", Some(b"ABC"), b"C", NewlineLeftOff),
    (b"\n", Some(b"A"), b"\n", AsWritten),
    (b"", Some(b"3.4.0"), b"", AsWritten),
    (b"a\nb\n", Some(b"a"), b"a\nb", NewlineLeftOff),
    (b"a\nb\n", Some(b"a\nc"), b"a\nb", NewlineLeftOff),
    ("né\n".as_bytes(), Some("é\t".as_bytes()), "né".as_bytes(), NewlineLeftOff),
    (b"42\n", Some(b"41"), b"42", NewlineLeftOff),
    (b"[\n  1\n]\n", Some(b"text"), b"[\n  1\n]", NewlineLeftOff),
    // Odd JSON is text like any other.
    (b"[ 1,2 ]\n", Some(b"[ 1,2 ]"), b"[ 1,2 ]", Unchanged),
    (b"[ 1,3 ]\n", Some(b"[ 1,2 ]"), b"[ 1,3 ]", NewlineLeftOff),
    // The empty value is text without a final newline.
    (b"", Some(b""), b"", Unchanged),
    (b"\n", Some(b""), b"", Unchanged),
    (b"x\n", Some(b""), b"x", NewlineLeftOff),
    (b"x", Some(b""), b"x", AsWritten),
    // Carriage returns.
    (b"a\r\n", Some(b"a"), b"a", Unchanged),
    (b"b\r\n", Some(b"a"), b"b", NewlineLeftOff),
    (b"a\r\nc\r\n", Some(b"a\r\nb"), b"a\r\nc", NewlineLeftOff),
    (b"a\r\n", Some(b"a\r"), b"a\r", Unchanged),
    (b"b\r\n", Some(b"a\r"), b"b\r", NewlineLeftOff),
    (b"a\r", Some(b"a"), b"a\r", AsWritten),
    // Text that ends in a newline, and bytes that are not text.
    (b"b\n", Some(b"a\n"), b"b\n", AsWritten),
    (b"b", Some(b"a\n"), b"b", AsWritten),
    (b"a\n\n", Some(b"a\n"), b"a\n\n", AsWritten),
    (b"a\n\n", Some(b"a\n\0"), b"a\n\n", AsWritten),
    (b"a\0\n", Some(b"a\0"), b"a\0", Unchanged),
    (b"a\0\r\n", Some(b"a\0"), b"a\0", Unchanged),
    (b"a\0\n\n", Some(b"a\0"), b"a\0\n\n", AsWritten),
    (b"\x01\n\n", Some(b"\x01\n"), b"\x01\n\n", AsWritten),
    (b"\xff\n", Some(b"\xff"), b"\xff", Unchanged),
    (b"\r\xff\r", Some(b"\r\xff"), b"\r\xff", Unchanged),
    (b"\xff\r", Some(b"\xff"), b"\xff\r", AsWritten),
    (b"\xff\xfea\0\n\0", Some(b"\xff\xfea\0"), b"\xff\xfea\0", Unchanged),
    (b"\xfe\xff\0a\0\n", Some(b"\xfe\xff\0a"), b"\xfe\xff\0a", Unchanged),
    (b"\xfea\0\n\0", Some(b"\xfea\0"), b"\xfea\0\n\0", AsWritten),
    (b"b\n", Some(b"a\0"), b"b\n", AsWritten),
    (b"b\n", Some(b"\xff"), b"b\n", AsWritten),
    (b"b\n", Some(b"\x1b[0m"), b"b\n", AsWritten),
    (b"b\n", Some(b"\x7f"), b"b\n", AsWritten),
    (b"b\n", Some("\u{85}".as_bytes()), b"b\n", AsWritten),
    (b"\0\n", Some(b"a"), b"\0\n", AsWritten),
    (b"\xff\n", Some(b"a"), b"\xff\n", AsWritten),
    (b"\x01\n", Some(b"\x01"), b"\x01", Unchanged),
    // As Notepad and PowerShell save it.
    (b"\xef\xbb\xbf3.4", Some(b"3.4"), b"3.4", Unchanged),
    (b"\xff\xfe3\0.\x005\0\r\0\n\0", Some(b"3.4"), b"3.5", EncodingKept),
    (b"\xfe\xff\x003\0.\x005", Some(b"3.4"), b"3.5", EncodingKept),
    (b"\xef\xbb\xbf[\r\n 1\r\n]\r\n", Some(b"[1]"), b"[1]", Unchanged),
    (b"\xff\xfe[\x003\0]\0", Some(b"[1]\n"), b"[3]\n", EncodingKept),
    (b"\xff\xfe[\x003\0", Some(b"[1]\n"), b"[3", NoLongerJson),
    (b"\xef\xbb\xbfa\r\nc\r\n", Some(b"a\nb\n"), b"a\nc\n", EncodingKept),
    (b"a\r\nc\r\n", Some(b"a\nb\n"), b"a\nc\n", LineEndsKept),
    (b"a\r\nc\r\n", Some(b"a\nb"), b"a\nc", LineEndsKept),
    (b"a\r\nb\r\n", Some(b"a\nb\n"), b"a\nb\n", Unchanged),
    (b"a\r\nc\n", Some(b"a\nb\n"), b"a\r\nc\n", AsWritten),
    // The previous value had that form already, or is not text.
    (b"a\nb\n", Some(b"a\r\nb\r\n"), b"a\nb\n", AsWritten),
    (b"\xef\xbb\xbfb", Some(b"\xef\xbb\xbfa"), b"\xef\xbb\xbfb", AsWritten),
    (b"\xef\xbb\xbfb", Some(b"\0"), b"\xef\xbb\xbfb", AsWritten),
    (b"\xff\xfe\0\0", Some(b"a"), b"\xff\xfe\0\0", AsWritten),
    (b"\xef\xbb\xbfa", None, b"\xef\xbb\xbfa", AsWritten),
];

// Proves V15.
#[test]
fn every_rule() {
    for &(content, previous, want, note) in ROWS {
        let text = String::from_utf8_lossy;
        let row = format!("{:?} over {:?}", text(content), previous.map(text));
        let got = stored(content, previous);
        assert_eq!((&*got.bytes, got.note), (want, note), "{row}");

        let raw = stored_raw(Cow::Borrowed(content), previous.map(Cow::Borrowed));
        let unchanged = previous == Some(content);
        assert_eq!(&*raw.bytes, content, "{row}");
        assert_eq!(raw.note, if unchanged { Unchanged } else { AsWritten }, "{row}");
    }
}

// Proves V2.
#[test]
fn only_json_in_a_known_style_is_indented() {
    assert_eq!(*shown(COMPACT), *INDENTED);
    assert_eq!(*shown(SPACED), *INDENTED);
    assert_eq!(shown_len(COMPACT), INDENTED.len() as u64);
    for value in [&b""[..], b"text", b"7", b"null", b"\"a\"", b"\xff\0", b"{", b"[1, 2,3]"] {
        assert!(matches!(shown(value), Cow::Borrowed(v) if v == value));
        assert_eq!(shown_len(value), value.len() as u64);
    }
}

// Proves V2.
#[test]
fn json_that_is_nested_too_deeply_is_shown_as_stored() {
    let deep = [vec![b'['; json::MAX_DEPTH + 1], vec![b']'; json::MAX_DEPTH + 1]].concat();
    assert!(*shown(&deep) == *deep);
    assert_eq!(stored(&deep, Some(b"[]")).note, SaveRule::NoLongerJson);
    assert!(*stored(&deep, Some(b"[]")).bytes == *deep);
}

/// Values of every kind that there is a rule for.
fn random_value(rng: &mut Rng) -> Vec<u8> {
    let pieces: &[&[u8]] = &[
        b"{",
        b"}",
        b"[",
        b"]",
        b",",
        b":",
        b"\"a\"",
        b"1",
        b"{}",
        b"[1,2]",
        b"{\"a\":[]}",
        b" ",
        b"  ",
        b"\n",
        b"\r\n",
        b"x",
        b"\0",
        b"\xff",
        b"\xef\xbb\xbf",
        "é".as_bytes(),
    ];
    (0..rng.below(6)).flat_map(|_| rng.pick(pieces).to_vec()).collect()
}

/// For any content: a file saved as it was read leaves the value unchanged, also with the newline
/// that an editor adds, and the stored value differs from the content by white space alone.
#[test]
#[ignore = "slow: scripts/test --all"]
fn invariants_hold_for_random_values() {
    let mut rng = Rng::new(20);
    let mut notes = std::collections::HashMap::new();
    for _ in 0..200_000 {
        let previous = random_value(&mut rng);
        let content = random_value(&mut rng);
        let text = shown(&previous);
        assert_eq!(shown_len(&previous), text.len() as u64);
        for read in [&*text, &*previous] {
            let back = stored(read, Some(&previous));
            assert_eq!((&*back.bytes, back.note), (&*previous, SaveRule::Unchanged));
        }
        if !previous.ends_with(b"\n") {
            let with_newline = [&*previous, b"\n"].concat();
            assert_eq!(stored(&with_newline, Some(&previous)).note, SaveRule::Unchanged);
        }
        for before in [None, Some(&*previous)] {
            let got = stored(&content, before);
            *notes.entry(format!("{:?}", got.note)).or_insert(0) += 1;
            match got.note {
                SaveRule::AsWritten => assert_eq!(*got.bytes, *content),
                SaveRule::NoLongerJson => assert!(content.ends_with(&got.bytes)),
                SaveRule::Unchanged => assert_eq!(Some(&*got.bytes), before),
                SaveRule::JsonCompacted => assert_eq!(*shown(&got.bytes), *content),
                SaveRule::NewlineLeftOff => {
                    assert!(content.starts_with(&got.bytes) && content.len() - got.bytes.len() <= 2)
                }
                SaveRule::JsonStyleKept => {
                    let style = |v: &[u8]| json::inspect(v).map(|shown| shown.style.newline);
                    assert_eq!(style(&got.bytes), before.and_then(style));
                    assert!(style(&got.bytes).is_some());
                }
                SaveRule::EncodingKept => assert!(content.starts_with(b"\xef\xbb\xbf")),
                SaveRule::LineEndsKept => {
                    assert!(content.contains(&b'\r') && !got.bytes.contains(&b'\r'))
                }
            }
            // Saving it again changes nothing.
            assert_eq!(stored(&shown(&got.bytes), Some(&got.bytes)).note, SaveRule::Unchanged);
        }
    }
    assert_eq!(notes.len(), 8, "{notes:?}");
    assert!(notes.values().all(|&n| n > 50), "{notes:?}");
}
