//! The input and the output of `boltfs query`.

use std::fs;

use super::{blog, with_values};
use crate::common::case::Case;
use crate::common::oracle::Bulk;
use crate::common::{Options, Oracle};

/// Returns about 3 MiB of orders in two levels of buckets, which is enough for threads.
pub fn orders(kind: &'static str) -> Case {
    let bulk = Bulk { kind, keys: 1500, buckets: 2, depth: 1, key: "binary", ..Bulk::default() };
    Case::with(|db| Oracle::shared().create_bulk(db, &bulk, Options::default()).unwrap())
}

// Proves Q1.
#[test]
fn no_value_is_skipped() {
    let case = with_values(&[("j/1", r#"{"s":1}"#), ("j/broken", r#"{"s":"#), ("j/empty", "")]);
    case.sh_ok(
        r#"printf '\377\376\375' | boltfs put --force db j/bytes
           [ "$(boltfs query -c db . j | xargs -d '\n')" = '{"s":1} "{\"s\":" "0xfffefd" ""' ]
           for key in broken bytes empty; do
               not boltfs query db .s j/$key 2>said; grep j/$key said; grep -F 'objects | .s' said
           done
           [ "$(boltfs query db 'objects | .s' j)" = 1 ]
           not boltfs rm db j/bytes --where true
           not boltfs update db '"text"' j/bytes
           not boltfs query db . j missing >out; [ ! -s out ]"#,
    );
}

#[test]
fn a_key_is_text_a_number_or_a_date() {
    let long = format!("b/{}", "x".repeat(300));
    let case = with_values(&[
        ("b/0x0000000000000007", "{}"),
        ("b/0x0000000067760225", "{}"),
        ("b/7", "{}"),
        ("b/a%2Fb%25", "{}"),
        (&long, "{}"),
    ]);
    let keys = |options| {
        case.sh_ok(&format!("boltfs query -c {options} db '$key' b | cut -c-30 | xargs -d '\\n'"))
            .text()
    };
    let texts = format!(r#""7" "a/b%" "{}"#, "x".repeat(29));
    assert_eq!(keys(""), format!("\"0x0000000000000007\" \"0x0000000067760225\" {texts}\n"));
    assert_eq!(keys("--int"), format!("7 1735787045 {texts}\n"));
    assert_eq!(keys("--int --names times"), format!("7 \"2025-01-02T03:04:05Z\" {texts}\n"));
    case.sh_ok(
        r#"for options in '' --int '--names times' '--names text'; do
               boltfs query -r $options db '$path' b | cmp - <(boltfs ls $options db b)
               boltfs update $options db '.n += 1' b
           done
           [ "$(boltfs query db .n b | xargs)" = '4 4 4 4 4' ]
           boltfs rm --int db b --where '$key | type == "string"'
           [ $(boltfs ls db b | wc -l) = 2 ]"#,
    );
}

#[test]
fn each_key_is_visited_once() {
    blog().sh_ok(
        r#"boltfs query -r db '$path' | sort | cmp - <(boltfs ls -R db | grep -v /$ | sort)
           [ $(boltfs query -s db length users/bob users 'user*' 'users/*') = 3 ]
           [ $(boltfs query -s db length / jobs) = $(boltfs query -s db length) ]"#,
    );
}

#[test]
#[ignore = "slow: scripts/test --all"]
fn threads_print_what_jq_prints() {
    for (kind, status, items) in
        [("json-orders", "status", "items"), ("gob-orders", "Status", "Items")]
    {
        orders(kind).sh_ok(&format!(
            r#"filter='select(.{status} == $wanted) | .{items} |= .[:2]'
               boltfs cat --values all db $(boltfs ls -R db bucket-000001/sub) |
                   jq -c --arg wanted open "$filter" >expected
               [ $(wc -l <expected) -gt 400 ]
               boltfs query -c --arg wanted open db "$filter" >all
               tail -n $(wc -l <expected) all | cmp - expected
               boltfs query -cn --arg wanted open db "inputs | $filter" | cmp - all"#
        ));
    }
}

// Proves Q2, Q3.
#[test]
fn damage_gives_no_partial_sum_and_no_commit() {
    let case = orders("json-orders");
    let mut file = fs::read(case.db()).unwrap();
    let record = file.windows(10).position(|text| text == br#"{"id":700,"#).unwrap();
    let page = record - record % 4096;
    file[page..page + 4096].fill(0);
    fs::write(case.db(), file).unwrap();
    let bucket =
        case.sh("boltfs ls -R db 2>&1 >/dev/null | grep -o 'bucket-00000.' | head -n 1").text();
    let bucket = bucket.trim();
    case.sh_ok(&format!(
        r#"not boltfs query -r db '$path' {bucket} >found
           (not boltfs ls -R db {bucket}) | grep -v /$ | sort | cmp - <(sort found)
           not boltfs query -s db length {bucket} >sum; [ ! -s sum ]
           not boltfs query -n db 'try ([inputs] | length) catch 0' {bucket} >sum; [ ! -s sum ]"#
    ));
    case.refuses(&["rm", "--force", "db", bucket, "--where", ".id == 1"]);
}

// Proves Q2.
#[test]
fn a_terminal_gets_no_control_characters() {
    with_values(&[("b/k", r#"{"a":"\u001b[2J\u009b"}"#)]).sh_ok(
        r#"script -qec 'boltfs query -r db ".a, ., error(.a)" b || true' /dev/null >shown
           grep -F '^[[2J<U+009B>' shown; not grep -e $'\e\[2J' -e $'\xc2\x9b' shown
           boltfs query -r db .a b | cmp - <(printf '\e[2J\xc2\x9b\n')"#,
    );
}
