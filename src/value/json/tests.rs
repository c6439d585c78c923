//! Tests the indentation against jq's output, each style, and nearly valid JSON.

mod random;

use super::*;
use crate::splitmix::Rng;

const COMPACT: JsonStyle = JsonStyle { separators: Separators::Compact, newline: false };
const SPACED: JsonStyle = JsonStyle { separators: Separators::Spaced, newline: false };
const STYLES: [JsonStyle; 4] = [
    COMPACT,
    JsonStyle { newline: true, ..COMPACT },
    SPACED,
    JsonStyle { newline: true, ..SPACED },
];

/// Renders a value, and asserts the invariants of the rendering.
fn show(value: &[u8]) -> Option<(Vec<u8>, JsonStyle)> {
    let inspected = inspect(value);
    let mut out = b"before".to_vec();
    let rendered = render(value, &mut out);
    assert_eq!(inspected, rendered);
    let text = out.strip_prefix(b"before").expect("rendering only appends");
    let Some(shown) = rendered else {
        assert!(text.is_empty());
        return None;
    };
    assert_eq!(shown.len, text.len() as u64);
    assert!(
        collapse(text, shown.style).as_deref() == Some(value),
        "the text must collapse to the value"
    );
    Some((text.to_vec(), shown.style))
}

/// Compact values and what `jq .` (1.6) prints of them.
// Proves V1.
#[test]
fn looks_like_jq() {
    let table: &[(&str, &str)] = &[
        (r#"{}"#, "{}\n"),
        (r#"[]"#, "[]\n"),
        (r#"[1]"#, "[\n  1\n]\n"),
        (r#"{"a":1}"#, "{\n  \"a\": 1\n}\n"),
        (r#"[[]]"#, "[\n  []\n]\n"),
        (r#"[{}]"#, "[\n  {}\n]\n"),
        (r#"{"a":{}}"#, "{\n  \"a\": {}\n}\n"),
        (r#"{"a":[],"b":{}}"#, "{\n  \"a\": [],\n  \"b\": {}\n}\n"),
        (
            r#"[[],[[]],{"a":[{}]}]"#,
            "[\n  [],\n  [\n    []\n  ],\n  {\n    \"a\": [\n      {}\n    ]\n  }\n]\n",
        ),
        (
            r#"{"id":7,"peerURLs":["http://10.0.0.1:2380"],"name":"etcd-1","isLearner":true}"#,
            "{\n  \"id\": 7,\n  \"peerURLs\": [\n    \"http://10.0.0.1:2380\"\n  ],\n  \
             \"name\": \"etcd-1\",\n  \"isLearner\": true\n}\n",
        ),
        (
            r#"[true,false,null,-1,0,1.5,"x"]"#,
            "[\n  true,\n  false,\n  null,\n  -1,\n  0,\n  1.5,\n  \"x\"\n]\n",
        ),
        (r#"{"a b":" {[,:]} ","":""}"#, "{\n  \"a b\": \" {[,:]} \",\n  \"\": \"\"\n}\n"),
        (r#"["\"\\\n\t","日本 💩"]"#, "[\n  \"\\\"\\\\\\n\\t\",\n  \"日本 💩\"\n]\n"),
        (
            r#"{"a":[1,[2,{"b":[3,4]}],5],"c":{"d":{"e":null}}}"#,
            "{\n  \"a\": [\n    1,\n    [\n      2,\n      {\n        \
             \"b\": [\n          3,\n          \
             4\n        ]\n      }\n    ],\n    5\n  ],\n  \"c\": {\n    \
             \"d\": {\n      \"e\": null\n    }\n  }\n}\n",
        ),
    ];
    for (value, want) in table {
        let (text, style) = show(value.as_bytes()).expect(value);
        assert_eq!((String::from_utf8(text).as_deref(), style), (Ok(*want), COMPACT));
        for style in STYLES {
            let stored = collapse(want.as_bytes(), style).expect("valid");
            let (text, _) = show(&stored).expect(value);
            assert_eq!(text, want.as_bytes());
            assert_eq!(stored.ends_with(b"\n"), style.newline);
        }
    }
}

#[test]
fn styles() {
    let table: &[(&str, Option<JsonStyle>)] = &[
        (r#"{"a":1,"b":[2,3]}"#, Some(STYLES[0])),
        ("{\"a\":1,\"b\":[2,3]}\n", Some(STYLES[1])),
        (r#"{"a": 1, "b": [2, 3]}"#, Some(STYLES[2])),
        ("{\"a\": 1, \"b\": [2, 3]}\n", Some(STYLES[3])),
        (r#"{"a": 1}"#, Some(SPACED)),
        (r#"[1, 2]"#, Some(SPACED)),
        // Nothing tells the styles apart.
        ("{}", Some(STYLES[0])),
        ("[]\n", Some(STYLES[1])),
        ("[1]", Some(STYLES[0])),
        ("[[{}]]\n", Some(STYLES[1])),
        // White space of no known style.
        (r#"{"a":1, "b":2}"#, None),
        (r#"{"a": 1,"b": 2}"#, None),
        (r#"{"a": 1, "b":2}"#, None),
        (r#"{"a":1,"b": 2}"#, None),
        (r#"{"a" : 1}"#, None),
        (r#"{"a":  1}"#, None),
        ("{\"a\":\t1}", None),
        ("[1,\n2]", None),
        ("[ 1]", None),
        ("[1 ]", None),
        ("[1 ,2]", None),
        ("[ ]", None),
        ("{ }", None),
        (" []", None),
        ("\n[]", None),
        ("[] ", None),
        ("[]\n\n", None),
        ("[]\r\n", None),
        ("[]\r", None),
        ("{\n  \"a\": 1\n}\n", None),
        ("{\n  \"a\": 1\n}", None),
    ];
    for (value, want) in table {
        assert_eq!(show(value.as_bytes()).map(|(_, style)| style), *want, "{value:?}");
        let compact = collapse(value.as_bytes(), COMPACT).expect("all of these are JSON");
        assert!(show(&compact).is_some_and(|(_, style)| style == COMPACT));
    }
}

/// Tokens that parsing and printing would change.
// Proves V1.
#[test]
fn tokens_stay_as_they_are() {
    for value in [
        r#"{"id":10501334649042878790,"n":123456789012345678901234567890}"#,
        r#"[1e999,-1E-400,1.0,1.10,-0,-0.0,0e0,1E+2,1e-2,0.10e+01]"#,
        r#"{"a":1,"a":2,"a":1}"#,
        r#"{"b":1,"a":2,"2":3,"10":4}"#,
        r#"["\u0041\u00e9\/\u003c\u0026","\ud83d\udca9","\uD83D\uDCA9"]"#,
        r#"["\ud800","\udc00\ud800","\u0000"]"#,
        "[\"\u{7f}\u{85}\u{2028}\u{feff}\u{ffff}\u{10ffff}\"]",
        r#"{"":{"":[""]}}"#,
    ] {
        let (text, _) = show(value.as_bytes()).expect(value);
        let tokens = |bytes: &[u8]| -> Vec<u8> {
            bytes.iter().copied().filter(|b| !b" \n".contains(b)).collect()
        };
        assert_eq!(tokens(&text), value.as_bytes());
    }
}

/// Invalid JSON and scalars are shown as stored, and cannot be collapsed.
// Proves V2.
#[test]
fn near_misses() {
    #[rustfmt::skip]
    let table: &[&[u8]] = &[
        b"", b" ", b"\n", b"7", b"-7\n", b"true", b"null", b"\"a\"", b"hello", b"{", b"}", b"[",
        b"]", b"[[]", b"[]]", b"[}", b"{]", b"{[]}", b"[1,2", b"[1,2}", b"[,]", b"[1,]", b"[,1]",
        b"[1,,2]", b"[1 2]", b"[1:2]", b"{,}", b"{\"a\"}", b"{\"a\":}", b"{\"a\":1,}", b"{\"a\",1}",
        b"{\"a\"::1}", b"{:1}", b"{a:1}", b"{'a':1}", b"{1:1}", b"{null:1}", b"{\"a\":1 \"b\":2}",
        b"{\"a\":1,,\"b\":2}", b"{\"a\":1:2}", b"{[]:1}", b"{\"a\":1", b"{\"a\"", b"{\"a", b"[\"a]",
        b"[\"a\\\"]", b"[']", b"[nul]", b"[nulll]", b"[tru]", b"[True]", b"[NULL]", b"[fals]",
        b"[falsey]", b"[NaN]", b"[nan]", b"[Infinity]", b"[-Infinity]", b"[undefined]", b"[-]",
        b"[+1]", b"[01]", b"[-01]", b"[00]", b"[1.]", b"[.1]", b"[-.1]", b"[1.e1]", b"[1e]",
        b"[1e+]", b"[1E-]", b"[1e1.5]", b"[1ee1]", b"[0x10]", b"[1_000]", b"[1.2.3]", b"[--1]",
        b"[1-]", b"[1f]", b"[\"\\a\"]", b"[\"\\x41\"]", b"[\"\\u\"]", b"[\"\\u12\"]",
        b"[\"\\u123\"]", b"[\"\\u123g\"]", b"[\"\\U0041\"]", b"[\"\\", b"[\"\\u00",
        b"[\"\\ud800\\u\"]", b"[\"\\'\"]", b"[\"a\nb\"]", b"[\"a\tb\"]", b"[\"\0\"]", b"[\"\x1f\"]",
        b"[\"0123456\x01890\"]", b"[\"\xff\"]", b"[\"\xc3\"]", b"[\"\xc3(\"]",
        b"[\"\xed\xa0\x80\"]", b"[\"\xc0\xaf\"]", b"[\"\xf4\x90\x80\x80\"]",
        b"[\"0123456789abcdef\xe2\x82\"]", b"[\xc3\xa9]", b"[1,\xc2\xa02]", b"\xef\xbb\xbf[]",
        b"\xef\xbb\xbf{\"a\":1}", b"\xff\xfe[\0]\0", b"[]x", b"[]\0", b"{}\0", b"[][]", b"{}{}",
        b"{\"a\":1}\n{\"b\":2}\n", b"[]//c", b"[/**/]", b"[1,//c\n2]", b"[]#", b"[\x0c]",
        b"[\x0b1]", b"[1]\xff", b"(1)", b"<a/>", b"[\"a\",\n\"b\"", b"[*]", b"[\\n]",
        b"{\"a\":\"b\"}}", b"[\"x\"]]", b"[1]]", b"{\"a\":[}]", b"[{]}",
    ];
    for &value in table {
        assert_eq!(show(value), None, "{:?}", String::from_utf8_lossy(value));
        for style in STYLES {
            assert_eq!(collapse(value, style), None, "{:?}", String::from_utf8_lossy(value));
        }
    }
}

/// Strings are scanned eight bytes at a time, so each special byte is tried at every position.
#[test]
fn strings_of_every_length() {
    for len in 0..40 {
        let plain = vec![b'a'; len];
        let value = [b"[\"", &plain[..], b"\"]"].concat();
        assert!(show(&value).is_some());
        for at in 0..len {
            let with = |piece: &[u8]| {
                [b"[\"", &plain[..at], piece, &plain[at + 1..], b"\",\"b\"]"].concat()
            };
            for piece in [
                &b"\\\""[..],
                b"\\\\",
                b"\\u0041",
                "\u{7f}".as_bytes(),
                b" ",
                b"!",
                b"#",
                b"[",
                b"]",
                "é".as_bytes(),
                "💩".as_bytes(),
            ] {
                assert!(show(&with(piece)).is_some(), "{piece:?} at {at} of {len}");
            }
            for piece in [&b"\""[..], b"\x1f", b"\0", b"\n", b"\x80", b"\xff", b"\xc3", b"\\q"] {
                assert!(show(&with(piece)).is_none(), "{piece:?} at {at} of {len}");
            }
        }
    }
}

// Proves V2.
#[test]
fn limits() {
    let nested = |depth: usize, inner: &str| {
        [&b"[".repeat(depth)[..], inner.as_bytes(), &b"]".repeat(depth)[..]].concat()
    };
    for inner in ["", "1", "1,2"] {
        assert!(show(&nested(MAX_DEPTH, inner)).is_some());
        let deeper = nested(MAX_DEPTH + 1, inner);
        assert!(show(&deeper).is_none() && collapse(&deeper, COMPACT).is_none());
    }
    let objects = [&b"{\"a\":".repeat(MAX_DEPTH)[..], b"1", &b"}".repeat(MAX_DEPTH)[..]].concat();
    assert!(show(&objects).is_some());
    // A closing bracket must match its opening bracket, at every depth.
    let mut mixed = nested(MAX_DEPTH, "1");
    let last = mixed.len() - 1;
    for at in 0..MAX_DEPTH {
        mixed[last - at] = b'}';
        assert!(show(&mixed).is_none(), "at {at}");
        mixed[last - at] = b']';
    }
    // Excessive nesting and excessive length are both rejected.
    assert!(show(&b"[".repeat(1 << 20)).is_none());

    let string = |len: usize| [b"[\"", &b"a".repeat(len - 4)[..], b"\"]"].concat();
    assert!(show(&string(MAX_VALUE)).is_some());
    assert!(show(&string(MAX_VALUE + 1)).is_none());

    // Each "1," is shown on its own line: a line feed, the indentation, and those two bytes.
    let lines = |count: usize| nested(MAX_DEPTH, "1,".repeat(count).trim_end_matches(','));
    let line = 1 + 2 * MAX_DEPTH + 2;
    let bracket_lines_len = inspect(&lines(1)).expect("shown").len - line as u64;
    let max_lines = (MAX_SHOWN - bracket_lines_len) as usize / line;
    let len = |count| inspect(&lines(count)).map(|shown| shown.len);
    assert_eq!(len(max_lines), Some(bracket_lines_len + (max_lines * line) as u64));
    assert_eq!(len(max_lines + 1), None);
    assert!(show(&lines(max_lines + 1)).is_none());
}

#[test]
fn documents_are_found_between_any_bytes() {
    let found = |bytes: &'static [u8]| -> Vec<_> {
        documents(bytes).map(|document| str::from_utf8(document).unwrap()).collect()
    };
    assert_eq!(found(b"\x01{\"\xc3\xbc\":[1]}\xff[ 2 ] []"), ["{\"ü\":[1]}", "[ 2 ]"]);
    assert_eq!(found(br#"[{"a":[1]},{"b":2}"#), [r#"{"a":[1]}"#, r#"{"b":2}"#]);
    assert_eq!(found(br#"{{"a":1} ["{"b":2}"#), [r#"{"a":1}"#, r#"{"b":2}"#]);
    assert_eq!(found(br#"{"a":[1],"n":NaN,"b":[2]}"#), ["[1]", "[2]"]);
    let unclosed = [b"[".repeat(3 * MAX_DEPTH / 2), b"1,".repeat(1000), b"[7]".to_vec()].concat();
    assert_eq!(Vec::from_iter(documents(&unclosed)), [b"[7]"]);
}
