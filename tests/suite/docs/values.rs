//! Compares the list of unsafe edits in docs/reference/values.md with the table of rules.

use std::fs;
use std::path::Path;

use boltfs::guard::rules;

use super::read_page;

const PAGE: &str = "docs/reference/values.md";
const INTRODUCTION: &str = "boltfs recognizes these kinds of unsafe edits:\n\n";

/// With `UPDATE=1`, rewrites the list.
#[test]
fn the_list_of_unsafe_edits_is_that_of_the_rules() {
    let page = read_page(PAGE);
    let (before, rest) = page.split_once(INTRODUCTION).expect("the page has the list");
    let (listed, after) = rest.split_once("\n\n").expect("text follows the list");
    let expected = rules::list(rules::UNSAFE_EDITS);
    if std::env::var_os("UPDATE").is_some() {
        let path = Path::new(env!("CARGO_MANIFEST_DIR")).join(PAGE);
        fs::write(path, format!("{before}{INTRODUCTION}{expected}\n\n{after}")).unwrap();
    } else {
        assert_eq!(listed, expected, "to rewrite the list, run this test with UPDATE=1");
    }
}
