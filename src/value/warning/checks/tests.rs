//! The warnings on changed values.

use super::*;

fn warnings(old: Option<&[u8]>, new: &[u8]) -> Vec<String> {
    on_value(old, new, SaveRule::AsWritten).iter().map(|warning| warning.short().into()).collect()
}

#[test]
fn an_added_final_newline_is_reported() {
    let warns = |old: Option<&[u8]>, new: &[u8]| !warnings(old, new).is_empty();
    // A new key.
    assert!(warns(None, b"v3\n"));
    assert!(!warns(None, b"v3"));
    assert!(!warns(None, b""));
    assert!(!warns(None, b"\x0a\x03abc\x00\n"), "no text");
    // etcd's consistent_index, by echo.
    assert!(warns(Some(&[0, 0, 0, 0, 0, 0, 0, 9]), b"12345678\n"));
    assert!(!warns(Some(&[0, 0, 0, 0, 0, 0, 0, 9]), b"\0\0\0\0\0\0\0\n"));
    assert!(!warns(Some(b"\x01\n"), b"\x01\x02\n"));
    // Text.
    assert!(warns(Some(b"AB"), b"C\n"));
    assert!(warns(Some(b"ABC"), b"\n"));
    assert!(!warns(Some(b"ABC\n"), b"\n"));
}

// Proves V6.
#[test]
fn normalized_line_endings_are_reported() {
    let old = b"\xff\r\x01\n\x02";
    assert_eq!(warnings(Some(old), b"\xff\r\x01\r\x02\r"), ["only line ends differ"]);
    assert_eq!(warnings(Some(b"a\r\nb\r\n"), b"a\nb\n"), ["only line ends differ"]);
    // A number.
    assert_eq!(warnings(Some(b"\0\0\0\r"), b"\0\0\0\n"), [""; 0]);
    assert_eq!(warnings(Some(b"a\nb\n"), b"a\nc\n"), [""; 0]);
}

#[test]
fn each_conversion_has_its_warning() {
    let warnings_for = |note| on_value(Some(b"y"), b"x", note);
    assert_eq!(warnings_for(SaveRule::NoLongerJson), [Warning::NoLongerJson]);
    assert_eq!(warnings_for(SaveRule::NewlineLeftOff), [Warning::NewlineLeftOff]);
    assert_eq!(warnings_for(SaveRule::JsonCompacted), [Warning::StoredCompact]);
    assert_eq!(warnings_for(SaveRule::JsonStyleKept), []);
    let both = on_value(Some(b"{ \"a\":1 }"), b"x", SaveRule::NewlineLeftOff);
    assert_eq!(both, [Warning::NewlineLeftOff, Warning::NoLongerJson]);
}

// Proves V6.
#[test]
fn broken_json_is_reported_with_its_cause() {
    let broken = ["no longer JSON: line 2: there is a comma before }"];
    assert_eq!(warnings(Some(b"{ \"a\":1 }"), b"{\"a\":1,\n}"), broken);
    assert_eq!(warnings(Some(b"[1 ]"), b"7"), ["no longer JSON"]);
    assert_eq!(warnings(Some(b"[1,"), b"[2,"), [""; 0]);
}

// Proves V15, V6.
#[test]
fn text_in_another_encoding_is_reported() {
    let marked = b"\xef\xbb\xbfa";
    for old in [None, Some(&b"b"[..]), Some(b"\0")] {
        assert_eq!(warnings(old, marked), ["not plain UTF-8"], "{old:?}");
    }
    assert_eq!(warnings(Some(b"\xff\xfeb\0"), marked), [""; 0]);
    assert_eq!(warnings(Some("ü".as_bytes()), b"\xfc"), ["not plain UTF-8"]);
    assert_eq!(warnings(Some(b"\xfe\xdf"), b"\xfc\xdf"), [""; 0]);
    assert_eq!(warnings(None, b"\xfc\xdf"), [""; 0]);
}

#[test]
fn rewritten_escapes_and_rounded_numbers_are_reported() {
    let go = br#"{"id":7,"url":"a\u003cb\u0026c"}"#;
    assert_eq!(warnings(Some(go), br#"{"id":7,"url":"a<b&c"}"#), ["only escapes differ"]);
    assert_eq!(warnings(Some(go), br#"{"id":8,"url":"a<b&c"}"#), [""; 0]);
    // Invalid JSON has no escapes.
    assert_eq!(warnings(Some(br#"["\u003c",]"#), br#"["<",]"#), [""; 0]);
    assert_eq!(
        warnings(Some(br#"["\u003c",9223940723929199765]"#), br#"["<",9223940723929200000]"#),
        ["number 9223940723929199765 was rounded"]
    );
}

#[test]
fn only_a_broken_number_is_reported() {
    let is_reported = |old: &[u8], new: &[u8]| {
        matches!(on_value(Some(old), new, SaveRule::AsWritten)[..], [Warning::UnlikeModel(_)])
    };
    let seven = 7u64.to_be_bytes();
    for new in [&b"12345678"[..], b"100,000\n", b"8\n", b"-1.5", b"\x08", b"", b"eight"] {
        assert!(is_reported(&seven, new), "{new:?}");
    }
    assert!(!is_reported(&seven, &10u64.to_be_bytes()));
    assert!(!is_reported(b"1234", b"8"));
    assert!(!is_reported(b"\x08\x01\x10\x02", b"\x08\x01"));
}
