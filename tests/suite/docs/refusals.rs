//! Compares the lists in docs/reference/refusals.md with the table of rules.

use std::fs;
use std::path::Path;

use boltfs::guard::rules::{self, Rule};

use super::read_page;

const PAGE: &str = "docs/reference/refusals.md";

/// The line that introduces each list, and the rules of that list.
const LISTS: [(&str, &[&Rule]); 2] = [
    ("boltfs recognizes these kinds of unsafe edits:\n\n", rules::UNSAFE_EDITS),
    ("Without `--force`, a commit is refused if:\n\n", rules::OF_COMMITS),
];

/// With `UPDATE=1`, rewrites the lists.
#[test]
fn the_lists_are_those_of_the_rules() {
    for (introduction, group) in LISTS {
        let page = read_page(PAGE);
        let (before, rest) = page.split_once(introduction).expect(introduction);
        let (listed, after) = rest.split_once("\n\n").expect("text follows the list");
        let expected = rules::list(group);
        if std::env::var_os("UPDATE").is_some() {
            let path = Path::new(env!("CARGO_MANIFEST_DIR")).join(PAGE);
            fs::write(path, format!("{before}{introduction}{expected}\n\n{after}")).unwrap();
        } else {
            assert_eq!(listed, expected, "to rewrite the list, run this test with UPDATE=1");
        }
    }
}
