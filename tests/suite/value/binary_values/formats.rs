//! The JSON of each format, the bytes that result from an edit, and the edits that are refused.

use boltfs::value::editable::{NoSearch, SaveOutcome, Values, save, shown};

const MEMBER: &[u8] = b"\x08\x01\x12\x0c\x12\x03one\x1a\x05a:820";
const NOON: &[u8] = b"\x01\0\0\0\x0e\xe1\x0f\xe5\xc0\0\0\0\0\xff\xff";

/// Returns the JSON of `value` without indentation.
fn compact_json(value: &[u8]) -> String {
    let text =
        String::from_utf8(shown(value, Values::Json).expect("the value is shown as JSON")).unwrap();
    text.lines().map(|line| line.trim().replace("\": ", "\":")).collect()
}

fn save_over(content: impl AsRef<[u8]>, stored: &[u8]) -> SaveOutcome {
    save(content.as_ref(), &[stored], Values::Json, &NoSearch)
}

/// Asserts that replacing `from` by `to` in the JSON of `stored` results in `expected`.
#[track_caller]
fn assert_edit(stored: &[u8], from: &str, to: &str, expected: &[u8]) {
    let text = compact_json(stored);
    assert!(text.contains(from), "{text}");
    let outcome = save_over(text.replace(from, to), stored);
    assert_eq!(outcome, SaveOutcome::Encoded(expected.to_vec()), "{text}");
}

// Proves V18.
#[test]
fn each_format_has_its_json() {
    let rows: [(&[u8], &str); 8] = [
        (MEMBER, r#"{"1":1,"2":{"2":"one","3":"a:820"}}"#),
        (b"\n\x03abc\n\x01d\x15\0\0\x80?", r#"{"1":["abc","d"],"2":"0x0000803f"}"#),
        // The eight bytes before this JSON end in its length, but are not a prefix.
        (b"\n\x04type\x12\x07{\"a\":1}", r#"{"1":"type","2":{"a":1}}"#),
        (b"\x22\0\0\0\0\0\0\0{\"a\":1.50}", r#"{"a":1.50}"#),
        (b"\x81\xa4Data\xa5\x02\x81\xa1k\xc0", r#"{"Data":{"k":null}}"#),
        (b"\x81\xa4Data\xa6\x01\n\x03abc", r#"{"Data":{"1":"abc"}}"#),
        (b"\x81\xa1n\xcf\xff\xff\xff\xff\xff\xff\xff\xff", r#"{"n":"18446744073709551615"}"#),
        (NOON, r#""2026-01-31T12:00:00Z""#),
    ];
    for (value, json) in rows {
        assert_eq!(compact_json(value), json);
    }
}

// Proves V18.
#[test]
fn values_that_json_cannot_restore_are_not_shown() {
    let many = [&b"\x81\xa1k\xdd\0\x04\0\0"[..], &[0; 1 << 18]].concat();
    let deep = [&b"\x81\xa1k".repeat(100_000)[..], b"\0"].concat();
    let values: [&[u8]; 8] = [
        b"plain text",
        b"x{\"a\":1}",
        b"\x08\x03\x10\x31",
        // A varint that is longer than necessary, and a field number that occurs in two places.
        b"\x08\x81\x00\x12\x03abc",
        b"\n\x03abc\x10\x01\n\x03def",
        b"\x82\xa1k\x01\xa1k\x02",
        &many,
        &deep,
    ];
    for value in values {
        assert_eq!(shown(value, Values::Json), None, "{:02x?}", &value[..4]);
    }
}

// Proves V19.
#[test]
fn unchanged_fields_keep_their_bytes_and_changed_ones_their_type() {
    // A wide integer stays wide until it is changed, and signed after that.
    let wide = b"\x82\xa1a\xd3\0\0\0\0\0\0\0\x05\xa1b\xca\x3f\x80\0\0";
    assert_edit(wide, "1.0", "2", b"\x82\xa1a\xd3\0\0\0\0\0\0\0\x05\xa1b\xca\x40\0\0\0");
    assert_edit(wide, "5", "200", b"\x82\xa1a\xd1\0\xc8\xa1b\xca\x3f\x80\0\0");
    assert_eq!(save_over(r#"{"b":1,"a":5}"#, wide), SaveOutcome::Encoded(wide.to_vec()));

    let long = "x".repeat(40);
    let new_dialect = [b"\x82\xa1a\xc4\x01b\xa1c\xd9\x28", long.as_bytes()].concat();
    assert_edit(b"\x82\xa1a\xc4\x01b\xa1c\xa1d", "d", &long, &new_dialect);
    assert_edit(b"\x81\xa1t\xd6\xff\0\0\0\0", "00Z", "09Z", b"\x81\xa1t\xd6\xff\0\0\0\x09");
    assert_edit(b"\x81\xa1e\xd4\x05\x01", "0x01", "0xAB0102", b"\x81\xa1e\xc7\x03\x05\xab\x01\x02");
    assert_edit(b"\x81\xa1m\x81\x01\xc0", "null", "1,\"2\":true", b"\x81\xa1m\x82\x01\x01\x02\xc3");
    // A renamed member keeps its type.
    assert_edit(b"\x81\xa1a\xa1\xff", "\"a\"", "\"b\"", b"\x81\xa1b\xa1\xff");

    let json = b"\x01{\"a\": \"<\\u00e9\", \"b\": [1.0, 2]}\n";
    let expected = b"\x01{\"a\": \"<\\u00e9\", \"b\": [1.0, 3]}\n";
    assert_eq!(save_over(r#"{"a":"<é","b":[1,3]}"#, json), SaveOutcome::Encoded(expected.to_vec()));

    let in_zone = b"\x01\0\0\0\x0e\xe1\x0f\xe5\xc0\0\0\0\x05\0\x78";
    assert_edit(NOON, "12:00:00Z", "14:00:00.000000005+02:00", in_zone);
    assert_eq!(compact_json(in_zone), r#""2026-01-31T14:00:00.000000005+02:00""#);
}

// Proves V19.
#[test]
fn protobuf_fields_can_be_added_and_repeated() {
    let voter = b"\x08\x01\x12\x0e\x08\x01\x12\x03one\x1a\x05a:820";
    assert_edit(MEMBER, "820\"", "820\",\"1\":true", voter);
    let two = [MEMBER, b"\x12\x05\x12\x03two"].concat();
    let json = r#"{"1":1,"2":[{"2":"one","3":"a:820"},{"2":"two"}]}"#;
    assert_eq!(save_over(json, MEMBER), SaveOutcome::Encoded(two));
    // A message that has lost its only text can still be edited.
    assert_eq!(save_over(r#"{"1":2}"#, b"\x08\x01"), SaveOutcome::Encoded(b"\x08\x02".to_vec()));
}

// Proves V19.
#[test]
fn line_endings_and_text_encodings_do_not_change_the_bytes() {
    let text =
        String::from_utf8(shown(MEMBER, Values::Json).unwrap()).unwrap().replace("one", "two");
    let utf16 = text.encode_utf16().flat_map(u16::to_le_bytes);
    let contents: [Vec<u8>; 4] = [
        text.replace('\n', "\r\n").into(),
        format!("\u{feff}{text}").into(),
        text.trim_end().into(),
        [0xff, 0xfe].into_iter().chain(utf16).collect(),
    ];
    let expected = b"\x08\x01\x12\x0c\x12\x03two\x1a\x05a:820";
    for content in contents {
        assert_eq!(save_over(content, MEMBER), SaveOutcome::Encoded(expected.to_vec()));
    }
    assert_eq!(save_over(expected, MEMBER), SaveOutcome::Other);
}

// Proves V20.
#[test]
fn an_edit_that_cannot_be_encoded_is_refused_with_the_field() {
    let map = b"\x82\xa2ID\xa1\xff\xa1n\x01";
    let rows: [(&[u8], &[u8], &str); 18] = [
        (MEMBER, br#"{"1":1,"2":{"2":7}}"#, "2.2: expected a string, found 7"),
        (MEMBER, br#"{"1":"one"}"#, "1: expected an integer"),
        (MEMBER, br#"{"1":1.5}"#, "1: expected an integer"),
        (MEMBER, br#"{"1":18446744073709551616}"#, "1: 18446744073709551616 is not in"),
        (MEMBER, br#"{"1":null}"#, "1: protobuf has no null"),
        (MEMBER, b"{\n\"2\":{\"id\":1}}", "line 2: 2.id: the name of a protobuf field"),
        (MEMBER, br#"{"9":"0xff"}"#, "9: this new string could be"),
        (MEMBER, br#"{"1":1,"1":2}"#, "1: duplicate key"),
        (MEMBER, br#"{"1":1"#, "this is not JSON"),
        (MEMBER, b"{\n\"3\":\"\xfc\"}", "line 2: this is not text"),
        (MEMBER, b"", "the file is empty"),
        (b"\x02{}", br#"{"a":1}"#, "may be a length prefix"),
        (b"\0\0\0\0\0\0\0\x02{}", br#"{"a":1}"#, "may be a length prefix"),
        // A protobuf message whose only string is too short to identify it.
        (b"\x08\x01\x10\x01\x18\x01\x22\x02{}", br#"{"a":1}"#, "may be a length prefix"),
        (map, b"null", "expected an object"),
        (map, br#"{"ID":"ff","n":1}"#, "ID: expected bytes"),
        (map, br#"{"ID":"0xff","n":[]}"#, "n: expected an integer, found an array"),
        (NOON, br#""2026-02-31T12:00:00Z""#, "expected a time"),
    ];
    for (stored, content, expected) in rows {
        let outcome = save_over(content, stored);
        let is_refused = matches!(&outcome, SaveOutcome::Refused(why) if why.contains(expected));
        assert!(is_refused, "{expected}: {outcome:?}");
    }
}

// Proves V20.
#[test]
fn a_guess_names_the_field_and_has_the_likely_bytes() {
    let path = "/usr/bin/nvidia-container-runtime";
    let options = [b"\n\x04runc\x12\x23\x32\x21", path.as_bytes()].concat();
    let rows: [(&[u8], &str, &str, &[u8]); 5] = [
        (b"\n\x03abc", r#"{"1":"abc","3":20}"#, "3: the stored value lacks", b"\n\x03abc\x18\x14"),
        (
            b"\n\x03abc\x10\x01",
            r#"{"2":-1}"#,
            "2: a negative number",
            b"\x10\xff\xff\xff\xff\xff\xff\xff\xff\xff\x01",
        ),
        (b"\n\x03abc", r#"{"1":"0x00"}"#, "1: the stored field is shown as text", b"\n\x040x00"),
        (&options, r#"{"2":"2!/bin"}"#, "2: the stored bytes may be a nested", b"\x12\x062!/bin"),
        (
            b"\n\x05\n\x03abc\n\x07\n\x03def\x10\x01",
            r#"{"1":{"1":"abc","2":"x"}}"#,
            "1.2: this field has another type",
            b"\n\x08\n\x03abc\x12\x01x",
        ),
    ];
    for (stored, content, message, expected) in rows {
        let outcome = save_over(content, stored);
        let is_expected = matches!(&outcome, SaveOutcome::Guessed { bytes, doubt }
            if doubt.contains(message) && bytes == expected);
        assert!(is_expected, "{content}: {outcome:?}");
    }
    // An edit that keeps the inner length is right for a string and for a message.
    let renamed = [b"\n\x04runc\x12\x23\x32\x21", path.replace("usr", "opt").as_bytes()].concat();
    assert_edit(&options, "usr", "opt", &renamed);
    // This address parses as a message with a fixed64, and has no inner length.
    assert_edit(b"\n\x09127.0.0.1", "127", "10", b"\n\x0810.0.0.1");
}
