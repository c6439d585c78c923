//! Compares filters with the real jq.

use super::with_values;
use crate::common::case::Case;
use crate::common::process::{Output, run};

const RECORD: &str = include_str!("record.json");

fn ours(case: &Case, filter: &str) -> Output {
    case.boltfs(&["query", "-c", "db", "--", filter, "b"])
}

fn of_jq(case: &Case, filter: &str) -> Output {
    run(case.command("jq").args([
        "-c",
        &format!("$record | {filter}"),
        "-n",
        "--argjson",
        "record",
        RECORD,
    ]))
}

// Proves Q6.
#[test]
#[ignore = "slow: scripts/test --all"]
fn everyday_filters_give_the_results_of_jq() {
    let case = with_values(&[("b/k", RECORD)]);
    let filters = include_str!("same.jq").lines().filter(|line| !line.starts_with('#'));
    let (mut results, mut errors) = (0, 0);
    for filter in filters {
        let (ours, theirs) = (ours(&case, filter), of_jq(&case, filter));
        if theirs.is_success() {
            assert_eq!(ours.expect_success().text(), theirs.text(), "{filter}");
            results += 1;
        } else {
            assert_eq!(ours.code(), Some(1), "{filter}: {ours}\njq: {theirs}");
            errors += 1;
        }
    }
    assert!(results >= 150 && errors >= 20, "{results} results, {errors} errors");
}

// Proves Q6.
#[test]
fn the_listed_differences_exist() {
    let case = with_values(&[("b/k", RECORD)]);
    for (filter, expected) in [
        ("9007199254740993 + 2", "9007199254740995"),
        (r#""[1.10]" | fromjson"#, "[1.10]"),
        (r#".name | index("n")"#, "5"),
        (r#""(!)" | @uri"#, r#""%28%21%29""#),
        ("[limit(0; 1)]", "[]"),
        ("1 + 2 as $x | $x * 2", "6"),
        ("1 / 100000", "0.00001"),
        (r#""2025-01-01T01:00:00.5+01:00" | fromdate"#, "1735689600.5"),
        (r#""a\n" | test("a$")"#, "false"),
        (
            r#"[pick(.id), (.neg | abs), (" a " | trim), if .ok then 1 end]"#,
            r#"[{"id":7},7,"a",1]"#,
        ),
    ] {
        assert_eq!(ours(&case, filter).expect_success().text().trim_end(), expected, "{filter}");
    }
    for filter in [
        "nan",
        "infinite",
        r#".mail | test("a(?=m)")"#,
        "$ENV",
        "$__loc__",
        ". as [$a] ?// $a | $a",
        "tostream",
        "leaf_paths",
        "input_line_number",
        "debug",
        "halt",
        ".none[1:]",
        r#".none | ltrimstr("a")"#,
        ".n[9] = 1",
        r#".mail | sub("e"; "a", "b")"#,
        "_member(99)",
        "inputs",
        r#"import "a" as a; ."#,
    ] {
        let output = ours(&case, filter);
        assert!(
            matches!(output.code(), Some(1 | 2)) && output.stdout.is_empty(),
            "{filter}: {output}"
        );
    }
}

#[test]
fn indented_output_is_that_of_jq() {
    let case = with_values(&[("b/k", RECORD)]);
    case.sh_ok(
        "boltfs query db '., [], {}, [[]]' b | cmp - <(boltfs cat db b/k | jq '., [], {}, [[]]')",
    );
}
