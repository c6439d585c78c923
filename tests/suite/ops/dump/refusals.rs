//! Invalid input is refused with its line number, and nothing is written.

use std::fs;

use super::load;
use crate::common::case::{Case, assert_failed};

/// Lines that are invalid after [`GOOD`], each with a part of the expected message.
#[rustfmt::skip]
const BAD: &[(&[u8], &str)] = &[
    (br#"{"path":"x/k","text":"again"}"#, "x/k is on line 1 already"),
    (br#"{"path":"x/0x6b","text":"again"}"#, "x/k is on line 1 already"),
    (br#"{"path":"x/k/below","text":""}"#, "is a bucket here, but a key on line 1"),
    (br#"{"path":"top","text":""}"#, "only buckets"),
    (br#"{"path":"x//k","text":""}"#, "empty name"),
    (br#"{"path":"x/../k","text":""}"#, "%2E"),
    (br#"{"path":"x/100%","text":""}"#, "%25"),
    (br#"{"path":"x/0xyz","text":""}"#, "%30x"),
    (br#"{"path":"x/a"}"#, "no value"),
    (br#"{"text":"a"}"#, "\"path\" is missing"),
    (br#"{"path":"x/a","txet":"a"}"#, "unknown member \"txet\""),
    (br#"{"path":"x/a","text":"a","text":"b"}"#, "twice"),
    (br#"{"path":"x/a","text":"a","json":1}"#, "\"json\" does not go with \"text\""),
    (br#"{"path":"x/a","text":"a","sequence":1}"#, "does not go with"),
    (br#"{"path":"x/a","text":1}"#, "must be a string"),
    (br#"{"path":"x/a","base64":"*"}"#, "base64"),
    (br#"{"path":"x","sequence":18446744073709551616}"#, "whole number"),
    (br#"{"path":"x","sequence":1.8e19}"#, "whole number"),
    (br#"{"path":"x/a","json":{"a":1,}}"#, "invalid JSON at byte 29"),
    (br#"{"path":"x/a","text":"a",}"#, "invalid JSON at byte 26"),
    (br#"{"path":"x/a","text":"a"} {}"#, "text follows"),
    (br#"{"path":"x/a","text":"a"#, "truncated"),
    (br#"{"path":"","format":3}"#, "newer boltfs"),
    (b"{", "jq -c"),
    (b"[{}]", "jq -c '.[]'"),
    (b"key=value", "not a JSON object"),
    (b"{\"path\":\"x/caf\xe9\",\"text\":\"\"}", "byte 15 is not UTF-8"),
    (b"\xff\xfe{\0", "UTF-16"),
];

const GOOD: &[u8] = b"{\"path\":\"x/k\",\"text\":\"v\"}\n\n";

fn assert_refused(case: &Case, database: &str, lines: &[u8], words: &[&str]) {
    let before = fs::read(case.join(database)).ok();
    let output = load(case, &[database], lines);
    for words in words {
        assert_failed(&output, 1, words);
    }
    assert!(fs::read(case.join(database)).ok() == before, "{output}");
}

// Proves U48.
#[test]
fn a_bad_line_is_refused_with_its_number() {
    let case = Case::new();
    let long = format!(r#"{{"path":"x/{}","text":""}}"#, "k".repeat(32_769));
    for (line, words) in BAD.iter().chain(&[(long.as_bytes(), "32768 bytes")]) {
        let lines = [GOOD, line, b"\n"].concat();
        for database in ["new", "db"] {
            assert_refused(&case, database, &lines, &["line 3 of in: ", words]);
        }
    }
    assert_eq!(case.sh("ls -A").text(), "db\nin\nmnt\n");
    let endless = case.boltfs(&["load", "new", "/dev/zero"]);
    assert_failed(&endless, 1, "line 1 of /dev/zero");
}

// Proves U48.
#[test]
fn a_contradiction_is_found_between_distant_lines_and_with_the_database() {
    let case = Case::rich();
    let between = br#"{"path":"z/k","text":""}
        {"path":"a/k","text":""}
        "#;
    for (last, words) in [
        (r#"{"path":"x/k","text":""}"#, "x/k is on line 1 already"),
        (r#"{"path":"x/k/l/m","text":""}"#, "but a key on line 1"),
        (r#"{"path":"c/deep","text":""}"#, "c/deep is a bucket in the"),
        (r#"{"path":"b/text/k","text":""}"#, "b/text is a key in the"),
    ] {
        let lines = [GOOD, between, last.as_bytes()].concat();
        assert_refused(&case, "db", &lines, &["line 5 of in: ", words]);
    }
    let sample = concat!(env!("CARGO_MANIFEST_DIR"), "/examples/cluster.db");
    fs::copy(sample, case.db()).unwrap();
    let view = br#"{"path":".etcd@5/k","text":""}"#;
    assert_refused(&case, "db", view, &["line 1 of in: ", "etcd's keys"]);
}

// Proves U48.
#[test]
#[ignore = "slow: scripts/test --all"]
fn a_truncated_dump_is_refused() {
    let case = Case::new();
    let dump = case.boltfs(&["dump", "db"]).expect_success().stdout;
    for len in 0..dump.len() - 1 {
        let words = if len == 0 { "is empty" } else { "truncated" };
        assert_refused(&case, "new", &dump[..len], &[words]);
    }
    let part = "boltfs dump db | sed '$d' | grep -v '\"format\"' | boltfs load new";
    case.sh_ok(part);
}

// Proves U48.
#[test]
fn utf_16_is_refused_and_the_advised_conversion_loads() {
    let lines = r#"for encoding in UTF-16 UTF-16LE UTF-16BE; do
            for start in '' ' ' '\n' '\r\n'; do
                printf "$start"'{"path":"b/k","text":"grün"}\n' | iconv -f UTF-8 -t $encoding >in
                not boltfs load new in 2>msgs
                # Run the iconv command from the error message. Without a mark, it needs the byte order.
                $(grep -o 'iconv .*' msgs | sed s/UTF-16/$encoding/) in | boltfs load new
                test "$(boltfs cat new b/k)" = grün
                rm new
            done
        done"#;
    Case::new().sh(lines).expect_success();
}
